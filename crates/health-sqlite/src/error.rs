//! What the errors of SQLite mean.

use health_checks::server::{ErrorKind, ServerError};
use health_sqlx::v09::server_error;
use sqlx::error::{DatabaseError, Error};

pub(crate) fn sqlite_error(error: Error) -> ServerError {
    server_error(error, |error| classify(code(error)))
}

/// Whether another connection has the lock that is needed.
#[cfg(feature = "cluster")]
pub(crate) fn is_busy(error: &Error) -> bool {
    let error = error.as_database_error();
    error.is_some_and(|error| matches!(code(error), 5 | 6))
}

/// Whether the error lasts until an operator acts: a wrong schema, a full disk, or a file that is
/// read-only, damaged or missing.
#[cfg(feature = "cluster")]
pub(crate) fn is_permanent(error: &Error) -> bool {
    let error = error.as_database_error();
    error.is_some_and(|error| matches!(code(error), 1 | 3 | 8 | 11 | 13 | 14 | 26))
}

/// Whether a table is missing. SQLite has no separate code for that.
#[cfg(feature = "cluster")]
pub(crate) fn is_missing_table(error: &Error) -> bool {
    let error = error.as_database_error();
    error.is_some_and(|error| error.message().starts_with("no such table"))
}

/// The [primary result code](https://www.sqlite.org/rescode.html), which is the low byte.
fn code(error: &dyn DatabaseError) -> u32 {
    let code = error.code().and_then(|code| code.parse::<u32>().ok());
    code.unwrap_or_default() & 0xff
}

fn classify(code: u32) -> ErrorKind {
    ErrorKind::Specific(match code {
        5 | 6 => "is locked; find the process that keeps a transaction open",
        8 => "cannot write the file; check the permissions of the file and its directory",
        10 => "cannot read or write the file; check the disk, and see the log",
        11 => "finds damage in the file; restore a backup, and see the log",
        13 => "has no space left; free some, or enlarge the disk",
        14 => "cannot open the file; correct its path, and check its permissions",
        26 => "finds no database in the file; correct its path",
        _ => return ErrorKind::Other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes() {
        for (code, words) in [
            (5, "is locked"),
            (6, "is locked"),
            (8, "permissions"),
            (10, "check the disk"),
            (11, "restore a backup"),
            (13, "no space left"),
            (14, "cannot open the file"),
            (26, "no database in the file"),
        ] {
            let kind = classify(code);
            assert!(
                matches!(kind, ErrorKind::Specific(advice) if advice.contains(words)),
                "{kind:?}"
            );
        }
        assert_eq!(classify(1), ErrorKind::Other);
    }
}
