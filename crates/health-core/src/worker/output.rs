//! Converts what a task of the service returns into a result.

use crate::BoxError;

/// The value that a step, a worker, an attempt, a startup task or a server returns: `()`, or a
/// `Result` whose error is reported. This trait is sealed.
///
/// The error is a [`BoxError`] by default, so `?` works in an async block without a type
/// annotation. A server may return any error `E`.
#[diagnostic::on_unimplemented(
    message = "expected `()` or `Result<(), BoxError>`, found `{Self}`",
    note = "end an async block with `the_last_call().await?; Ok(())`",
    note = "an endless `loop` must return when it is asked to stop"
)]
pub trait TaskOutput<E = BoxError>: sealed::Sealed {
    #[doc(hidden)]
    fn into_result(self) -> Result<(), BoxError>;
}

impl TaskOutput for () {
    fn into_result(self) -> Result<(), BoxError> {
        Ok(())
    }
}

impl<E: Into<BoxError>> TaskOutput<E> for Result<(), E> {
    fn into_result(self) -> Result<(), BoxError> {
        self.map_err(Into::into)
    }
}

mod sealed {
    pub trait Sealed {}

    impl Sealed for () {}
    impl<E> Sealed for Result<(), E> {}
}
