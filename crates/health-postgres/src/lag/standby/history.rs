//! Remembers across polls whether a standby has the history of its primary.

use health_lag::{Guarantee, Sample};

use super::state::StandbyState;
use crate::lag::stream::Stream;

/// The start times of a standby and of its primary, if the source has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Servers {
    pub(super) standby: String,
    pub(super) primary: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct History {
    stream: Option<Stream>,
    /// The servers of which the standby was ahead. It may keep replaying the log of another
    /// primary, so progress does not clear this. A rebuild or `pg_rewind` needs a restart.
    diverged: Option<Servers>,
}

impl History {
    /// Withdraws the guarantee of `sample` while the standby may have another history.
    pub(super) fn qualify(
        &mut self,
        servers: Servers,
        state: &StandbyState<'_>,
        sample: Sample,
    ) -> Sample {
        let has_primary = servers.primary.is_some();
        let end = has_primary.then_some(sample.leader).or(state.announced);
        let earlier = self.stream.take();
        self.stream = state.receiver.map(|pid| {
            let id = format!("{pid} {}", servers.standby);
            Stream::after(earlier, &id, state.applied, end)
        });

        // After a switch to a new file, the applied position can pass the flushed one for a moment.
        let is_ahead = has_primary && state.applied.min(state.streamed) > sample.leader;
        if is_ahead || self.diverged.as_ref() == Some(&servers) {
            self.diverged = Some(servers);
            return sample.guarantee(Guarantee::Diverged);
        }

        match &self.stream {
            // The sample of a disconnected standby already admits no read.
            _ if state.link_error.is_some() => sample,
            _ if state.is_cut_off => sample.guarantee(Guarantee::Nothing),
            Some(stream) => stream.qualify(sample),
            None => sample,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standby_that_was_ahead_has_diverged_until_a_server_is_replaced() {
        let mut history = History::default();
        for (event, [standby, primary], [streamed, applied, end], has_diverged) in [
            ("a switch of files", ["a", "p"], [90, 128, 100], false),
            ("ahead", ["a", "p"], [200, 200, 150], true),
            (
                "overtaken, with progress",
                ["a", "p"],
                [250, 250, 300],
                true,
            ),
            ("level by chance", ["a", "p"], [300, 300, 300], true),
            ("rebuilt", ["b", "p"], [300, 300, 300], false),
            (
                "ahead of a former primary",
                ["b", "p"],
                [400, 400, 300],
                true,
            ),
            ("the address has moved", ["b", "q"], [400, 400, 400], false),
        ] {
            let servers = Servers {
                standby: standby.to_owned(),
                primary: Some(primary.to_owned()),
            };
            let state = StandbyState {
                receiver: Some(7),
                streamed,
                applied,
                ..StandbyState::default()
            };
            let sample = history.qualify(servers, &state, Sample::new(end, applied));
            assert_eq!(
                sample.guarantee == Guarantee::Diverged,
                has_diverged,
                "{event}"
            );
        }
    }

    #[test]
    fn a_level_standby_is_not_proven_by_a_primary_without_standbys() {
        for is_cut_off in [false, true] {
            let servers = Servers {
                standby: "a".to_owned(),
                primary: Some("p".to_owned()),
            };
            let state = StandbyState {
                receiver: Some(7),
                applied: 100,
                is_cut_off,
                ..StandbyState::default()
            };
            let sample = History::default().qualify(servers, &state, Sample::new(100, 100));
            assert_eq!(sample.guarantee == Guarantee::Nothing, is_cut_off);
        }
    }
}
