//! Why a call was refused.

use thiserror::Error;

use crate::model::spec::MAX_NAME;
use crate::sanitize::debug_as_sentence;

/// The reason why a [`Health`](crate::Health) refused a call. A refused call changes nothing.
#[derive(Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Error {
    /// A name or a tag is not allowed.
    #[error(
        "the name {0:?} is not allowed; use 1 to {MAX_NAME} of the characters a-z A-Z 0-9 - _ . : and not only dots"
    )]
    InvalidName(String),
    /// An option of a check or reporter is not allowed.
    #[error("check `{check}`: {problem}")]
    #[non_exhaustive]
    InvalidOption {
        /// The check or reporter.
        check: String,
        /// What is wrong with which option.
        problem: String,
    },
    /// There is a check, a group or an extension of this name.
    #[error("`{0}` is already registered")]
    Taken(String),
    /// No check has this name.
    #[error("no check `{0}` is registered")]
    UnknownCheck(String),
    /// A group lists a check that is not registered.
    #[error(
        "group `{group}` lists the check `{check}`, which is not registered; register it first"
    )]
    #[non_exhaustive]
    UnknownMember {
        /// The group.
        group: String,
        /// The check.
        check: String,
    },
    /// The check is disabled.
    #[error("check `{0}` is disabled; enable it first")]
    Disabled(String),
    /// The node has not been started, or has stopped.
    #[error("check `{0}` cannot run, because the node has not started yet, or has stopped")]
    NotRunning(String),
    /// The check gave no result in time, or was removed or disabled meanwhile.
    #[error("check `{0}` gave no result in time")]
    NoResult(String),
    /// There is no runtime to run tasks on.
    #[error("this call needs a tokio runtime")]
    NoRuntime,
}

debug_as_sentence!(Error);
