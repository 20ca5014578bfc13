//! Remembers that a replica may have skipped transactions after a reset of its primary's log.
//!
//! After `RESET MASTER`, a primary uses its GTIDs again. A replica that keeps its position skips
//! the new transactions up to that position, without an error. Once it has applied a later one, the
//! GTIDs of both servers are those of a sound pair. So only a source that has seen the replica
//! beyond its primary knows of the gap.

use std::sync::Mutex;

use health_core::integration::lock;
use health_lag::SourceError;

use super::mariadb_gtids::{MariadbGtids, position};
use super::query::{explain, source_error};
use super::relay_log::RelayLog;
use super::topology::Server;
use super::transactions::Gtids;
use crate::availability::optional_rows;
use crate::connection::ConnectionSource;
use crate::replication::Channel;

pub(super) const SKIPPED: &str = "it may have skipped transactions, because the binary log of its primary was \
    reset or truncated; rebuild it, and point it at the primary again";
const COMMANDS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN \
    ('Com_change_master', 'Com_change_replication_source', 'Com_reset', 'Uptime')";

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

    // The commands lie between two statuses, so the later one shows the effect of each.
    let commands = Commands::query(replica).await?;
    let later = Server::query(replica).await?;
    observation.update(later.channel(Some(&channel.name))?, applied, written)?;
    Ok(lock(watch).observe(&observation, commands))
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
    /// The relay log before and after the [`Commands`] were read.
    relay_log: RelayLog,
    later_relay_log: RelayLog,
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
            relay_log: RelayLog::new(channel),
            later_relay_log: RelayLog::new(channel),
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

    /// Adds a later status of the `channel`.
    fn update(
        &mut self,
        channel: &Channel,
        applied: &Gtids,
        written: &Gtids,
    ) -> Result<(), SourceError> {
        self.later_relay_log = RelayLog::new(channel);
        // The first status is older than `applied`, so its counts may lack the transactions that
        // show a reset.
        if self.sign.is_none() {
            self.counts = Self::new(channel, applied, written)?.counts;
        }
        Ok(())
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
        Ok(channel.begun_transactions.map(|begun| Self {
            begun,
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

/// Counts the `CHANGE MASTER` and `RESET` statements that a replica has run since it started. An
/// operator runs them to rebuild a replica, or to point it at a primary.
///
/// The count includes refused statements, so it means nothing without a new [`RelayLog`]. That log
/// alone is not enough either: with GTIDs, MariaDB also starts it again after a plain `STOP SLAVE`
/// and `START SLAVE`, and then has the same status as after a `CHANGE MASTER`.
#[derive(Clone, Copy, Debug, Default)]
struct Commands {
    count: u64,
    uptime: u64,
}

impl Commands {
    async fn query(replica: &ConnectionSource) -> Result<Self, SourceError> {
        let rows = explain(replica, |deadline| {
            optional_rows(replica, COMMANDS, deadline)
        })
        .await;
        let mut commands = Self::default();
        for row in rows.map_err(source_error)? {
            let value: u64 = row.value(1).unwrap_or(0);
            if row.value::<String>(0).as_deref() == Some("Uptime") {
                commands.uptime = value;
            } else {
                commands.count = commands.count.saturating_add(value);
            }
        }
        Ok(commands)
    }

    fn has_restarted_since(self, earlier: Self) -> bool {
        self.uptime < earlier.uptime
    }

    fn has_run_since(self, earlier: Self) -> bool {
        if self.has_restarted_since(earlier) {
            self.count > 0
        } else {
            self.count > earlier.count
        }
    }
}

/// Follows a replica from the first sign of a reset until there is evidence that it is sound.
#[derive(Debug, Default)]
pub(super) struct ResetWatch(Option<Suspicion>);

#[derive(Debug, Default)]
struct Suspicion {
    is_certain: bool,
    /// An operator has rebuilt or repointed the replica.
    is_reconfigured: bool,
    /// The server that the replica followed at the last sign, unless that was the primary. After a
    /// failover, the primary's address may still lead to a server that has lost the end of its log.
    successor_id: Option<u64>,
    /// The sequence number of the last [`Sign::Possible`].
    number: u64,
    /// How many transactions the replica has begun since the last sign.
    begun: u64,
    /// The replica's counters at the previous poll.
    last_begun: u64,
    last_commands: Commands,
    last_relay_log: RelayLog,
}

impl ResetWatch {
    /// Whether this poll must call [`observe`](Self::observe). A sound pair saves that query.
    fn needs(&self, observation: &Observation) -> bool {
        self.0.is_some() || observation.sign.is_some()
    }

    /// Returns whether the replica may have skipped transactions.
    fn observe(&mut self, observation: &Observation, commands: Commands) -> bool {
        let suspicion = self.0.get_or_insert_with(|| Suspicion {
            last_commands: commands,
            last_relay_log: observation.relay_log,
            ..Suspicion::default()
        });
        suspicion.update(observation, commands);
        if observation.sign.is_none() && suspicion.is_refuted(observation) {
            self.0 = None;
        }
        self.0
            .as_ref()
            .is_some_and(|remaining| remaining.is_certain)
    }
}

impl Suspicion {
    fn update(&mut self, observation: &Observation, commands: Commands) {
        if observation.sign.is_some() && observation.applies {
            // The operator has finished, and the replica still has its old position.
            self.is_reconfigured = false;
        }
        let has_run_commands = commands.has_run_since(self.last_commands)
            && observation
                .later_relay_log
                .is_new_since(self.last_relay_log);
        self.is_reconfigured |= has_run_commands;
        if observation.sign.is_some() {
            self.successor_id =
                Some(observation.followed_id).filter(|id| *id != observation.primary_id);
        }

        if let Some(counts) = observation.counts {
            // A restart and `RESET SLAVE ALL` start the counter again. It also falls for a moment
            // when a parallel worker retries a transaction.
            let is_reset = has_run_commands && counts.begun < self.last_begun;
            if is_reset || commands.has_restarted_since(self.last_commands) {
                self.last_begun = 0;
            }
            let new = counts.begun.saturating_sub(self.last_begun);
            self.begun = self.begun.saturating_add(new);
            self.last_begun += new;
        }
        self.last_commands = commands;
        self.last_relay_log = observation.relay_log;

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
        self.is_reconfigured
            || self.successor_id == Some(observation.primary_id)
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
    use crate::lag::relay_log::tests::running;

    const RESET: Option<Sign> = Some(Sign::Certain);
    const PAST_25: Option<Sign> = Some(Sign::Possible(25));

    /// The sign, whether the SQL thread runs, the begun transactions, the received sequence number,
    /// the operator's commands, the uptime, and the offset in the relay log.
    type Poll = (Option<Sign>, bool, u64, u64, u64, u64, u64);

    fn observation(sign: Option<Sign>, begun: u64, received: u64, is_idle: bool) -> Observation {
        Observation {
            sign,
            applies: true,
            counts: Some(Counts {
                begun,
                received,
                is_idle,
            }),
            relay_log: RelayLog::default(),
            later_relay_log: RelayLog::default(),
            primary_id: 1,
            followed_id: 1,
        }
    }

    fn last_verdict(polls: impl IntoIterator<Item = (Observation, Commands)>) -> bool {
        let mut watch = ResetWatch::default();
        let mut verdict = false;
        for (observation, commands) in polls {
            verdict = watch.needs(&observation) && watch.observe(&observation, commands);
        }
        verdict
    }

    fn may_have_skipped(polls: &[Poll]) -> bool {
        last_verdict(polls.iter().map(|poll| {
            let &(sign, applies, begun, received, count, uptime, relayed) = poll;
            let observation = Observation {
                applies,
                relay_log: running(2, relayed),
                later_relay_log: running(2, relayed),
                ..observation(sign, begun, received, true)
            };
            (observation, Commands { count, uptime })
        }))
    }

    fn without_commands(observations: &[Observation]) -> bool {
        last_verdict(observations.iter().map(|seen| (*seen, Commands::default())))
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
            assert_eq!(without_commands(&polls), expected, "{case}");
        }
    }

    #[test]
    fn a_former_primary_that_lost_its_log_does_not_count_against_its_successor() {
        for (case, followed_id, primary_id, expected) in [
            ("the address moves to the successor", 2, 2, false),
            ("a cascade", 2, 1, true),
            ("another server answers", 1, 2, true),
        ] {
            let first = Observation {
                followed_id,
                ..observation(RESET, 25, 25, true)
            };
            let second = Observation {
                primary_id,
                followed_id,
                ..observation(None, 30, 30, true)
            };
            assert_eq!(without_commands(&[first, second]), expected, "{case}");
        }
    }

    #[test]
    fn a_reset_is_remembered_until_the_replica_is_repaired() {
        let reset = (RESET, true, 25, 25, 1, 90, 900);
        let cases: &[(&str, &[Poll], bool)] = &[
            (
                "the numbers pass",
                &[(None, true, 42, 42, 1, 91, 950)],
                true,
            ),
            ("a restart", &[(None, true, 17, 42, 0, 3, 600)], true),
            ("repointed", &[(None, true, 42, 42, 2, 91, 600)], false),
            (
                "a refused statement",
                &[(None, true, 42, 42, 2, 91, 950)],
                true,
            ),
            (
                "refused, and restarted later",
                &[
                    (None, true, 42, 42, 2, 91, 950),
                    (None, true, 42, 42, 2, 92, 600),
                ],
                true,
            ),
            ("rebuilt", &[(None, true, 0, 42, 1, 3, 600)], false),
            (
                "the whole new log",
                &[(None, true, 67, 42, 1, 91, 950)],
                false,
            ),
            (
                "repointed in two steps",
                &[
                    (RESET, false, 25, 25, 2, 91, 4),
                    (RESET, false, 25, 25, 2, 92, 4),
                    (None, true, 25, 9, 2, 93, 600),
                ],
                false,
            ),
            (
                "repointed in vain",
                &[
                    (RESET, false, 25, 25, 2, 91, 4),
                    (RESET, true, 25, 25, 2, 92, 4),
                    (None, true, 42, 42, 2, 93, 600),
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
            let first = (PAST_25, true, 25, 25, 1, 90, 900);
            let second = (None, true, 25 + begun, received, 1, 91, 950);
            assert_eq!(may_have_skipped(&[first, second]), expected, "{case}");
        }
    }
}
