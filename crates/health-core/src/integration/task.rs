//! Converts what a task of the service returns into a result.

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// What a task, a server, a worker or a leader's job returns: `()`, or a `Result` whose error, of any type, is reported.
pub trait TaskOutput {
    #[doc(hidden)]
    fn into_result(self) -> Result<(), BoxError>;
}

impl TaskOutput for () {
    fn into_result(self) -> Result<(), BoxError> {
        Ok(())
    }
}

impl<T, E: Into<BoxError>> TaskOutput for Result<T, E> {
    fn into_result(self) -> Result<(), BoxError> {
        self.map(drop).map_err(Into::into)
    }
}

/// An endless `loop` has the type `!`.
impl TaskOutput for <fn() -> ! as never::Function>::Output {
    fn into_result(self) -> Result<(), BoxError> {
        self
    }
}

/// Stable Rust can name `!` only as the return type of a function.
mod never {
    pub trait Function {
        type Output;
    }

    impl<T> Function for fn() -> T {
        type Output = T;
    }
}
