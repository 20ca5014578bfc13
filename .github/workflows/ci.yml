name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  xtask:
    name: ${{ github.event_name == 'schedule' && 'soak' || 'ci' }}
    runs-on: ubuntu-latest
    timeout-minutes: 180
    # The tests install their servers from Debian 12, and create network namespaces and mounts.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged --shm-size=512m
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          apt-get update
          apt-get install -y python3-venv chrony
          # The runner's AppArmor profile applies by path, and would hide the tests' configuration from chronyd.
          mv /usr/sbin/chronyd /usr/local/sbin/ && ln -s /usr/local/sbin/chronyd /usr/sbin/
      - uses: Swatinem/rust-cache@v2
      # Provides kube-apiserver.
      - uses: mamba-org/setup-micromamba@v3
      - if: github.event_name != 'schedule'
        run: cargo xtask ci
      - if: github.event_name == 'schedule'
        run: cargo xtask soak

  # Pinned releases of the databases, newer than those of Debian 12.
  servers:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: rust:1.100-bookworm
      options: --init --privileged --shm-size=512m
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - uses: mamba-org/setup-micromamba@v3
      - run: cargo xtask servers

  features:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup component add clippy
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask release-check features

  # The oldest and the newest versions of the dependencies.
  dependencies:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: Swatinem/rust-cache@v2
      - run: cargo xtask release-check oldest newest

  # Also runs on the schedule, because an advisory can appear without a change of ours.
  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    container: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny
      - run: cargo deny check advisories

  # The default members, whose tests need only a Rust toolchain and a C compiler.
  test:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@v2
      - run: cargo +1.100 test --locked --no-fail-fast
