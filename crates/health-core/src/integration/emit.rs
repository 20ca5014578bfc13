//! The macros through which all of our crates log.
//!
//! They are those of `tracing`, except that a panic of the subscriber or logger is caught.
//! `tracing_subscriber::fmt` panics while it can write to neither stdout nor stderr, as on a full
//! disk, and that must not end the calling task. A line keeps its caller's target and location.

pub use tracing;

#[doc(hidden)]
#[macro_export]
macro_rules! __emit_error {
    ($($line:tt)*) => {
        $crate::integration::util::ignore_panic(|| $crate::integration::emit::tracing::error!($($line)*))
    };
}
pub use __emit_error as error;

#[doc(hidden)]
#[macro_export]
macro_rules! __emit_warn {
    ($($line:tt)*) => {
        $crate::integration::util::ignore_panic(|| $crate::integration::emit::tracing::warn!($($line)*))
    };
}
pub use __emit_warn as warn;

#[doc(hidden)]
#[macro_export]
macro_rules! __emit_info {
    ($($line:tt)*) => {
        $crate::integration::util::ignore_panic(|| $crate::integration::emit::tracing::info!($($line)*))
    };
}
pub use __emit_info as info;

#[doc(hidden)]
#[macro_export]
macro_rules! __emit_debug {
    ($($line:tt)*) => {
        $crate::integration::util::ignore_panic(|| $crate::integration::emit::tracing::debug!($($line)*))
    };
}
pub use __emit_debug as debug;

#[doc(hidden)]
#[macro_export]
macro_rules! __emit_trace {
    ($($line:tt)*) => {
        $crate::integration::util::ignore_panic(|| $crate::integration::emit::tracing::trace!($($line)*))
    };
}
pub use __emit_trace as trace;
