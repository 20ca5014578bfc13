//! The `node` example.

mod closing;
mod end;
pub(crate) use end::fill;
mod refusals;
mod remote;
mod states;
mod suspension;
