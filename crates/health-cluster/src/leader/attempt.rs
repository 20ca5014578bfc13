//! Decides how an attempt has ended, from what the job did and from what its member was doing.
//! Pure.

use super::leadership::{StopCause, TermState};
use super::schedule::Ending;

/// What ended a call of a job.
#[derive(Debug)]
pub(super) enum Exit {
    /// A round returned `Ok`.
    Done,
    /// An endless job returned `Ok`.
    Returned,
    Error(String),
    Panic(String),
    /// The job ran out of time. The text says which time.
    Timeout(String),
    /// The job was dropped, because a handover could not wait any longer.
    Dropped,
    /// The job was dropped, because the term is over.
    TermOver,
}

impl Exit {
    /// How the attempt has ended, given the state of the term right afterwards.
    pub(super) fn ending(&self, term_state: TermState) -> Ending {
        match (self, term_state) {
            (Self::Done, _) => Ending::Succeeded,
            (Self::TermOver, _)
            | (_, TermState::Over | TermState::Stopping(StopCause::Failure)) => Ending::Lost,
            // A request to stop excuses an error, but not a panic or a timeout.
            (Self::Panic(_) | Self::Timeout(_), _) | (_, TermState::Leading) => Ending::Failed,
            (_, TermState::Stopping(StopCause::Planned)) => Ending::HandedOver,
        }
    }

    /// What happened, as the end of a sentence that begins with the job.
    pub(super) fn describe(&self) -> &str {
        match self {
            Self::Done => "succeeded",
            Self::Returned => "returned without a request to stop",
            Self::Error(_) => "returned an error",
            Self::Panic(_) => "panicked",
            Self::Timeout(what) => what,
            Self::Dropped | Self::TermOver => "was cancelled",
        }
    }

    /// The text of the error or the panic, which only the log shows.
    pub(super) fn error(&self) -> Option<&str> {
        match self {
            Self::Error(text) | Self::Panic(text) => Some(text),
            _ => None,
        }
    }
}

/// One call of a job that has ended.
#[derive(Debug)]
pub(super) struct Attempt {
    pub(super) exit: Exit,
    pub(super) ending: Ending,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_for_a_stop_decides_the_ending() {
        use Ending::{Failed, HandedOver, Lost, Succeeded};
        let term_states = [
            TermState::Leading,
            TermState::Stopping(StopCause::Planned),
            TermState::Stopping(StopCause::Failure),
            TermState::Over,
        ];
        for (exit, expected) in [
            (Exit::Done, [Succeeded; 4]),
            (Exit::Returned, [Failed, HandedOver, Lost, Lost]),
            (Exit::Error(String::new()), [Failed, HandedOver, Lost, Lost]),
            (Exit::Dropped, [Failed, HandedOver, Lost, Lost]),
            (Exit::Panic(String::new()), [Failed, Failed, Lost, Lost]),
            (Exit::Timeout(String::new()), [Failed, Failed, Lost, Lost]),
            (Exit::TermOver, [Lost; 4]),
        ] {
            let endings = term_states.map(|term_state| exit.ending(term_state));
            assert_eq!(endings, expected, "{exit:?}");
        }
    }
}
