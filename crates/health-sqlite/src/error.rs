//! What SQLite's errors mean.

use health_connection::{ErrorKind, ServerError};
use sqlx::Error;

pub(crate) fn sqlite_error(error: Error) -> ServerError {
    match error.as_database_error() {
        Some(error) => {
            let kind = ErrorKind::Code(format!("error {}", error.code().unwrap_or_default()));
            ServerError::new(kind).quoting(error.message())
        }
        None => ServerError::new(ErrorKind::Other).quoting(error),
    }
}

/// SQLite's own words, without the prefix that sqlx adds.
pub(crate) fn message(error: &Error) -> String {
    let from_sqlite = error.as_database_error();
    from_sqlite.map_or_else(|| error.to_string(), |error| error.message().to_owned())
}

/// Whether another connection has the lock that is needed.
pub(crate) fn is_busy(error: &Error) -> bool {
    matches!(code(error), Some(5 | 6))
}

/// Whether a crashed transaction must be rolled back, which a read-only connection cannot do.
pub(crate) fn is_hot_journal(error: &Error) -> bool {
    const READONLY_ROLLBACK: u32 = 776;
    extended_code(error) == Some(READONLY_ROLLBACK)
}

/// Whether SQLite cannot open the file or its log.
pub(crate) fn cannot_open(error: &Error) -> bool {
    code(error) == Some(14)
}

/// Whether SQLite cannot run a valid statement, because the schema names a collation, function or
/// tokenizer that the connection lacks. Damage has other codes.
pub(crate) fn lacks_extension(error: &Error) -> bool {
    code(error) == Some(1)
}

/// Whether the error may be due to the connection, such as a stale descriptor, or the text encoding
/// of a database that was overwritten.
pub(crate) fn needs_new_connection(error: &Error) -> bool {
    matches!(code(error), None | Some(1 | 10 | 14))
}

/// Whether the error lasts until an operator acts: a wrong schema, a full disk, or a file that is
/// read-only, damaged or missing.
#[cfg(feature = "cluster")]
pub(crate) fn is_permanent(error: &Error) -> bool {
    matches!(code(error), Some(1 | 3 | 8 | 11 | 13 | 14 | 26))
}

/// Whether a table is missing. SQLite has no separate code for that.
#[cfg(feature = "cluster")]
pub(crate) fn is_missing_table(error: &Error) -> bool {
    let error = error.as_database_error();
    error.is_some_and(|error| error.message().starts_with("no such table"))
}

/// The [primary result code](https://www.sqlite.org/rescode.html), which is the low byte.
fn code(error: &Error) -> Option<u32> {
    Some(extended_code(error)? & 0xff)
}

fn extended_code(error: &Error) -> Option<u32> {
    error.as_database_error()?.code()?.parse().ok()
}
