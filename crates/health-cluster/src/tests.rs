//! Tests that span several modules.

pub(crate) mod golden;
