#!/bin/sh
# Replaces a C compiler and an archiver for `cargo check`. The `cc` crate only requires that an archive exists.
for argument; do
    case $argument in *.a) touch "${argument#-out:}" ;; esac
done
