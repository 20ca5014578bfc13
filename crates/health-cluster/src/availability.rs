//! Limits how many members are unready, and how many restart.

pub(crate) mod budget;
pub(crate) mod restart;
