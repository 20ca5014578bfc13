//! Which members there are, and what each one publishes.

pub(crate) mod aggregates;
pub(crate) mod discovery;
pub(crate) mod event;
#[cfg(feature = "mdns")]
pub(crate) mod mdns;
pub(crate) mod member;
pub(crate) mod member_list;
#[cfg(feature = "peers")]
pub(crate) mod peers;
pub(crate) mod silence;
#[cfg(feature = "dns")]
pub(crate) mod srv;
pub(crate) mod transport;
