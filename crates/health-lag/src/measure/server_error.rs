//! Converts the errors of the server crates into errors of a source.

/// Defines `source_error`, which converts a `ServerError` of the server called `$name` into a
/// [`SourceError`](crate::SourceError).
///
/// It is a macro because `ServerError` belongs to `health-checks`, on which this crate must not
/// depend.
#[doc(hidden)]
#[macro_export]
macro_rules! define_source_error {
    ($visibility:vis $error:ty, $name:expr) => {
        $visibility fn source_error(error: $error) -> $crate::SourceError {
            let is_permanent = error.kind().is_permanent();
            let (message, private) = error.into_parts($name);
            let error = $crate::SourceError::new(message).permanent(is_permanent);
            match private {
                Some(private) => error.with_error(private),
                None => error,
            }
        }
    };
}
