//! The result of validating a check's options.

/// The first problem with the options of a check, if there is one.
pub type Validation = Result<(), String>;

/// Fails with `problem` unless `is_valid`.
///
/// # Errors
///
/// `is_valid` is false.
pub fn require(is_valid: bool, problem: impl Into<String>) -> Validation {
    if is_valid {
        Ok(())
    } else {
        Err(problem.into())
    }
}
