//! Remembers that a replica may have skipped transactions after a reset of its primary's log.
//!
//! After `RESET MASTER`, a primary uses its GTIDs again. A replica that keeps its position skips
//! the new transactions up to that position, without an error. Once it has applied a later one, the
//! GTIDs of both servers are those of a sound pair. So only a source that has seen the replica
//! beyond its primary knows of the gap.

use std::sync::Mutex;

use health_core::integration::util::lock;
use health_lag::SourceError;

use super::channel_mark::{ChannelMark, start_time};
use super::mariadb_gtids::{MariadbGtids, position};
use super::topology::Server;
use super::transactions::Gtids;
use crate::connection::ConnectionSource;
use crate::replication::Channel;

pub(super) const SKIPPED: &str = "it may have skipped transactions, because the binary log of its primary was \
    reset or truncated; rebuild it, run RESET REPLICA ALL on it, and point it at the primary after the next poll";

/// Adds the GTIDs of one poll to `watch`, and returns whether the replica may have skipped
/// transactions. `applied` must have been read after `channel`, and before `written`.
pub(super) async fn may_have_skipped(
    watch: &Mutex<ResetWatch>,
    replica: &ConnectionSource,
    channel: &Channel,
    applied: &Gtids,
    written: &Gtids,
) -> Result<bool, SourceError> {
    let mut observation = Observation::new(channel, applied, written)?;
    if !lock(watch).needs(&observation) {
        return Ok(false);
    }
    if observation.counts.is_none() {
        return Ok(lock(watch).observe(&observation, ChannelMark::new(channel, None)));
    }

    // The status lies between two start times, so that it is known to be from that process.
    let started = start_time(replica).await?;
    let later = Server::query(replica).await?;
    let is_same_process = start_time(replica).await? == started;
    let later = later.channel(Some(&channel.name))?;
    let mark = ChannelMark::new(later, started.filter(|_| is_same_process));

    // The first status is older than `applied`, so its counts may lack the transactions that show a
    // reset.
    if observation.sign.is_none() {
        observation.counts = Observation::new(later, applied, written)?.counts;
    }
    Ok(lock(watch).observe(&observation, mark))
}

/// What the GTIDs of one poll show of a reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Sign {
    /// The replica has a transaction that the primary wrote, but no longer knows.
    Certain,
    /// MariaDB: the primary's log ends below this sequence number of the idle replica. The log of
    /// a successor also looks like that if it has only old local writes. The next sequence number
    /// then follows the replica's.
    Possible(u64),
}

/// MariaDB: the progress of a replica.
#[derive(Clone, Copy, Debug)]
struct Counts {
    /// The counter of transactions that the replica has begun to apply.
    begun: u64,
    /// The sum of the sequence numbers that it has received, in the domains of the primary's log.
    received: u64,
    /// It has applied all that it has received.
    is_idle: bool,
}

/// What one poll shows of a replica and its primary.
#[derive(Clone, Copy, Debug)]
struct Observation {
    sign: Option<Sign>,
    /// The SQL thread runs.
    applies: bool,
    counts: Option<Counts>,
    /// The id of the server that has answered as the primary.
    primary_id: u64,
    /// The id of the server that the replica follows.
    followed_id: u64,
}

impl Observation {
    fn new(channel: &Channel, applied: &Gtids, written: &Gtids) -> Result<Self, SourceError> {
        let mut observation = Self {
            sign: None,
            applies: channel.applies,
            counts: None,
            primary_id: written.server_id(),
            followed_id: channel.primary_id,
        };

        match (applied, written) {
            (Gtids::Mysql(applied), Gtids::Mysql(written)) => {
                observation.sign = applied.is_beyond(written).then_some(Sign::Certain);
            }
            (Gtids::Mariadb(applied), Gtids::Mariadb(written)) => {
                observation.counts = Counts::new(channel, applied, written)?;
                let waits_for_primary = is_idle(channel)
                    && channel.primary_id == written.server_id
                    && channel.received_gtids.is_some();
                if applied.is_beyond(written) {
                    observation.sign = Some(Sign::Certain);
                } else if waits_for_primary {
                    // A number that this channel has not received is from another channel.
                    let received = observation.counts.map_or(0, |counts| counts.received);
                    let number = applied.number_past_log_of(written);
                    observation.sign = number
                        .filter(|number| *number <= received)
                        .map(Sign::Possible);
                }
            }
            _ => {}
        }
        Ok(observation)
    }

    /// The id of the primary, if the replica follows it directly.
    fn followed_primary(&self) -> Option<u64> {
        (self.followed_id == self.primary_id).then_some(self.primary_id)
    }
}

impl Counts {
    fn new(
        channel: &Channel,
        replica: &MariadbGtids,
        primary: &MariadbGtids,
    ) -> Result<Option<Self>, SourceError> {
        // After a restart, the position is empty until the IO thread starts.
        let received = match channel.received_gtids.as_deref() {
            None | Some("") => replica.replicated.clone(),
            Some(text) => position(text)?,
        };
        let numbers = primary
            .last
            .iter()
            .map(|last| received.highest(last.domain));
        let received = numbers.fold(0, u64::saturating_add);
        Ok(channel.attempted_transactions.map(|attempts| Self {
            begun: attempts.saturating_sub(channel.retries),
            received,
            is_idle: is_idle(channel),
        }))
    }

    /// The most transactions that the replica can have begun since it was at this sequence number,
    /// if the numbers have continued.
    fn most_since(self, number: u64) -> u64 {
        // The replica begins a transaction before it has received its end.
        let incomplete = u64::from(!self.is_idle);
        self.received
            .saturating_sub(number)
            .saturating_add(incomplete)
    }
}

/// MariaDB: whether the replica has applied all that it has received.
fn is_idle(channel: &Channel) -> bool {
    channel.waits_for_events && channel.executed == channel.received
}

/// Follows a replica from the first sign of a reset until there is evidence that it is sound.
#[derive(Debug, Default)]
pub(super) struct ResetWatch(Option<Suspicion>);

#[derive(Debug, Default)]
struct Suspicion {
    is_certain: bool,
    /// An operator has set up the channel again.
    is_reconfigured: bool,
    /// The server that answered as the primary at the last sign.
    reset_id: u64,
    /// The replica still followed that server when the sign was gone, so it is past the gap.
    has_resumed: bool,
    /// The sequence number of the last [`Sign::Possible`].
    number: u64,
    /// How many transactions the replica has begun since the last sign.
    begun: u64,
    /// The replica's counters at the previous poll.
    last_begun: u64,
    last_mark: ChannelMark,
}

impl ResetWatch {
    /// Whether this poll must call [`observe`](Self::observe). A sound pair saves that query.
    fn needs(&self, observation: &Observation) -> bool {
        self.0.is_some() || observation.sign.is_some()
    }

    /// Notices that the doubted channel was removed from `replica`. Call it in each poll.
    pub(super) fn observe_channels(&mut self, replica: &Server) {
        if let Some(suspicion) = &mut self.0 {
            let channel = replica.channel(Some(&suspicion.last_mark.name));
            suspicion.is_reconfigured |= channel.is_err();
        }
    }

    /// Returns whether the replica may have skipped transactions.
    fn observe(&mut self, observation: &Observation, mark: ChannelMark) -> bool {
        let suspicion = self.0.get_or_insert_default();
        suspicion.update(observation, mark);
        if observation.sign.is_none() && suspicion.is_refuted(observation) {
            self.0 = None;
        }
        self.0
            .as_ref()
            .is_some_and(|remaining| remaining.is_certain)
    }
}

impl Suspicion {
    fn update(&mut self, observation: &Observation, mark: ChannelMark) {
        if observation.sign.is_some() && observation.applies {
            // The operator has finished, and the replica still has its old position.
            self.is_reconfigured = false;
        }
        let is_new = mark.is_new_since(&self.last_mark);
        self.is_reconfigured |= is_new;

        if observation.sign.is_some() {
            self.reset_id = observation.primary_id;
        } else if observation.followed_primary() == Some(self.reset_id) {
            self.has_resumed = true;
        }

        if let Some(counts) = observation.counts {
            // The counter also falls for a moment when a parallel worker retries a transaction.
            if is_new || mark.has_restarted_since(&self.last_mark) {
                self.last_begun = 0;
            }
            let new = counts.begun.saturating_sub(self.last_begun);
            self.begun = self.begun.saturating_add(new);
            self.last_begun += new;
        }
        self.last_mark = mark;

        match (observation.sign, observation.counts) {
            (Some(Sign::Certain), _) => {
                self.is_certain = true;
                self.begun = 0;
            }
            (Some(Sign::Possible(number)), _) => {
                self.number = number;
                self.begun = 0;
            }
            // More transactions than new sequence numbers show that the numbers have started again.
            (None, Some(counts)) => {
                self.is_certain |= self.begun > counts.most_since(self.number);
            }
            (None, None) => {}
        }
    }

    fn is_refuted(&self, observation: &Observation) -> bool {
        // In a failover, the former primary may have lost the end of its log.
        let successor = observation.followed_primary();
        let has_moved = !self.has_resumed && successor.is_some_and(|id| id != self.reset_id);
        self.is_reconfigured
            || has_moved
            || observation.counts.is_some_and(|counts| {
                let has_whole_log = self.begun >= counts.received;
                let numbers_have_continued = counts.is_idle && counts.received > self.number;
                has_whole_log || (numbers_have_continued && !self.is_certain)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RESET: Option<Sign> = Some(Sign::Certain);
    const PAST_25: Option<Sign> = Some(Sign::Possible(25));

    /// The sign, whether the SQL thread runs, the begun transactions, the received sequence number,
    /// and the start time of the server.
    type Poll = (Option<Sign>, bool, u64, u64, u64);

    fn observation(sign: Option<Sign>, begun: u64, received: u64, is_idle: bool) -> Observation {
        Observation {
            sign,
            applies: true,
            counts: Some(Counts {
                begun,
                received,
                is_idle,
            }),
            primary_id: 1,
            followed_id: 1,
        }
    }

    fn last_verdict(polls: impl IntoIterator<Item = (Observation, ChannelMark)>) -> bool {
        let mut watch = ResetWatch::default();
        let mut verdict = false;
        for (observation, mark) in polls {
            verdict = watch.needs(&observation) && watch.observe(&observation, mark);
        }
        verdict
    }

    fn may_have_skipped(polls: &[Poll]) -> bool {
        last_verdict(polls.iter().map(|poll| {
            let &(sign, applies, begun, received, started) = poll;
            let observation = Observation {
                applies,
                ..observation(sign, begun, received, true)
            };
            let channel = Channel {
                attempted_transactions: Some(begun),
                ..Channel::default()
            };
            (observation, ChannelMark::new(&channel, Some(started)))
        }))
    }

    fn on_one_channel(observations: &[Observation]) -> bool {
        last_verdict(
            observations
                .iter()
                .map(|seen| (*seen, ChannelMark::default())),
        )
    }

    #[test]
    fn a_busy_replica_of_a_successor_is_not_doubted() {
        for (case, busy, expected) in [
            ("half a transaction", vec![(11, 25)], false),
            ("a retry", vec![(14, 29), (13, 29)], false),
            ("the numbers have started again", vec![(12, 4)], true),
        ] {
            let mut polls = vec![observation(PAST_25, 10, 25, true)];
            for (begun, received) in busy {
                polls.push(observation(None, begun, received, false));
            }
            assert_eq!(on_one_channel(&polls), expected, "{case}");
        }
    }

    #[test]
    fn a_former_primary_that_lost_its_log_does_not_count_against_its_successor() {
        /// The followed server and the primary, at the sign and afterwards.
        type Servers = [(u64, u64)];
        let cases: &[(&str, &Servers, bool)] = &[
            (
                "the address moves to the successor",
                &[(2, 1), (2, 2)],
                false,
            ),
            ("it moves late", &[(2, 1), (2, 1), (2, 2)], false),
            ("a cascade", &[(2, 1), (2, 1)], true),
            ("another server answers", &[(1, 1), (1, 2)], true),
            ("repointed", &[(1, 1), (1, 2), (2, 2)], false),
            ("repointed after the gap", &[(1, 1), (1, 1), (2, 2)], true),
        ];
        for (case, servers, expected) in cases {
            let mut polls = vec![observation(None, 30, 30, true); servers.len()];
            polls[0] = observation(RESET, 25, 25, true);
            for (poll, servers) in polls.iter_mut().zip(*servers) {
                (poll.followed_id, poll.primary_id) = *servers;
            }
            assert_eq!(on_one_channel(&polls), *expected, "{case}");
        }
    }

    #[test]
    fn a_reset_is_remembered_until_the_replica_is_repaired() {
        let reset = (RESET, true, 25, 25, 1);
        let cases: &[(&str, &[Poll], bool)] = &[
            ("the numbers pass", &[(None, true, 42, 42, 1)], true),
            ("a restart", &[(None, true, 17, 42, 9)], true),
            ("rebuilt", &[(None, true, 0, 42, 1)], false),
            ("the whole new log", &[(None, true, 67, 42, 1)], false),
            (
                "the same after a restart",
                &[(None, true, 42, 42, 9)],
                false,
            ),
            (
                "rebuilt in two steps",
                &[
                    (RESET, false, 0, 25, 1),
                    (RESET, false, 0, 25, 1),
                    (None, true, 0, 9, 1),
                ],
                false,
            ),
            (
                "repointed in vain",
                &[
                    (RESET, false, 0, 25, 1),
                    (RESET, true, 0, 25, 1),
                    (None, true, 17, 42, 1),
                ],
                true,
            ),
        ];
        for (case, later, expected) in cases {
            let polls = [&[reset], *later].concat();
            assert_eq!(may_have_skipped(&polls), *expected, "{case}");
        }
    }

    #[test]
    fn the_next_transactions_show_whether_a_successor_was_reset() {
        for (case, begun, received, expected) in [
            ("no write yet", 0, 25, false),
            ("the numbers continue", 3, 28, false),
            ("nothing was skipped", 3, 3, false),
            ("two were skipped", 1, 3, true),
            ("the numbers have passed since", 40, 42, true),
        ] {
            let first = (PAST_25, true, 25, 25, 1);
            let second = (None, true, 25 + begun, received, 1);
            assert_eq!(may_have_skipped(&[first, second]), expected, "{case}");
        }
    }
}
