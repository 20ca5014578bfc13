//! Computes the positions of a replica and its primary from their answers.

use health_lag::{FollowerReading, Readings, Sample, SourceError};

use super::binlog::Binlogs;
use super::gtid_position::GtidPosition;
use super::gtid_set::GtidSet;
use super::unexpected_answer;
use crate::replication::Channel;

const NO_LOG: &str = "the primary writes no binary log; set log_bin";

/// What a primary reports about itself.
#[derive(Clone, Debug, Default)]
pub(super) struct Primary {
    pub(super) id: u64,
    pub(super) has_binlog: bool,
    /// The transactions that it has written: a GTID position of MariaDB, or a GTID set of MySQL.
    pub(super) gtids: String,
}

/// The positions of a replica and its primary.
#[derive(Debug)]
pub(super) struct ReplicaProgress {
    channel: Channel,
    leader: u64,
    applied: u64,
    received: Option<u64>,
    /// The server id of the primary.
    epoch: u64,
    /// `leader` comes from the primary itself, not from what the replica has received.
    from_primary: bool,
}

impl ReplicaProgress {
    fn sample(&self) -> Result<Sample, SourceError> {
        let knows_leader = self.from_primary || self.channel.receives;
        let is_behind = knows_leader && self.applied < self.leader;
        match failure_reason(&self.channel) {
            Some(reason) if !is_behind => Err(SourceError::new(reason)),
            _ => Ok(Sample::new(self.leader, self.applied)
                .received(self.received)
                .epoch(self.epoch)),
        }
    }

    pub(super) fn readings(&self, name: &str) -> Readings {
        let mut reading = FollowerReading::new(name, self.sample())
            .detail("receives", self.channel.receives)
            .detail("applies", self.channel.applies);
        if let Some(seconds) = self.channel.seconds_behind {
            reading = reading.detail("seconds_behind", seconds);
        }
        if let Some(reason) = failure_reason(&self.channel) {
            reading = reading.remark(reason);
        }
        let readings = Readings::new().follower(reading);
        if self.from_primary {
            readings.leader(self.leader, self.epoch)
        } else {
            readings
        }
    }
}

/// Why replication does not proceed.
fn failure_reason(channel: &Channel) -> Option<&'static str> {
    match (channel.receives, channel.applies) {
        (true, true) => None,
        (true, false) => Some(
            "the replica does not apply (its SQL thread does not run); see SHOW REPLICA STATUS for its last error, and start it",
        ),
        (false, true) => Some(
            "the replica is not connected to its primary (its IO thread does not run); see SHOW REPLICA STATUS for its last error",
        ),
        (false, false) => {
            Some("replication is stopped on the replica; see its last error, and START REPLICA")
        }
    }
}

/// Transactions by their global ids.
pub(super) trait Transactions: Sized {
    /// How many there are.
    fn count(&self) -> u64;
    /// How many of them `leader` has too.
    fn count_in(&self, leader: &Self) -> u64;
    /// The transactions of either.
    fn union(&self, other: &Self) -> Self;
}

/// Computes the progress from a GTID position of MariaDB.
pub(super) fn by_gtid_position(
    channel: Channel,
    applied: &str,
    primary: Option<&Primary>,
) -> Result<ReplicaProgress, SourceError> {
    let parse = |text: &str| GtidPosition::parse(text).ok_or_else(unexpected_answer);
    let applied = parse(applied)?;
    let received = parse(channel.received_gtids.as_deref().unwrap_or_default())?;
    let received = Some(received).filter(|it| *it != GtidPosition::default());
    if primary.is_none() && received.is_none() {
        return Err(SourceError::new(
            "the replica does not replicate by GTID; CHANGE MASTER TO MASTER_USE_GTID=slave_pos, or give its primary",
        ));
    }
    by_transactions(channel, &applied, received.as_ref(), primary, parse)
}

/// Computes the progress from the GTID sets of MySQL.
pub(super) fn by_gtid_set(
    channel: Channel,
    primary: Option<&Primary>,
) -> Result<ReplicaProgress, SourceError> {
    let parse = |text: &str| GtidSet::parse(text).ok_or_else(unexpected_answer);
    let set = |text: &Option<String>| parse(text.as_deref().ok_or_else(unexpected_answer)?);
    let retrieved = set(&channel.retrieved_gtid_set)?;
    let executed = set(&channel.executed_gtid_set)?;
    by_transactions(channel, &executed, Some(&retrieved), primary, parse)
}

fn by_transactions<T: Transactions>(
    channel: Channel,
    applied: &T,
    received: Option<&T>,
    primary: Option<&Primary>,
    parse: impl Fn(&str) -> Result<T, SourceError>,
) -> Result<ReplicaProgress, SourceError> {
    let written = match primary {
        Some(primary) => {
            check_follows(&channel, primary)?;
            Some(parse(&primary.gtids)?)
        }
        None => None,
    };
    let received = received.map(|received| applied.union(received));
    let leader = written
        .as_ref()
        .or(received.as_ref())
        .ok_or_else(unexpected_answer)?;
    Ok(ReplicaProgress {
        leader: leader.count(),
        applied: applied.count_in(leader),
        received: received.as_ref().map(|it| it.count_in(leader)),
        epoch: primary.map_or(channel.primary_id, |it| it.id),
        from_primary: primary.is_some(),
        channel,
    })
}

/// Computes the progress from the files of the binary log, with their sizes on the primary.
pub(super) fn by_file(
    channel: Channel,
    primary: &Primary,
    files: &[(String, u64)],
    binlogs: &mut Binlogs,
) -> Result<ReplicaProgress, SourceError> {
    let leader = binlogs.update(files);
    let leader = leader.ok_or_else(|| SourceError::new(NO_LOG))?;
    let applied = binlogs
        .position(&channel.applied.0, channel.applied.1)
        .ok_or_else(|| {
            SourceError::new(
                "the replica applies a file of the log that its primary no longer has; check whether it follows this primary",
            )
        })?;
    Ok(ReplicaProgress {
        leader,
        applied,
        received: binlogs.position(&channel.received.0, channel.received.1),
        epoch: primary.id,
        from_primary: true,
        channel,
    })
}

/// Returns an error if the replica does not follow this primary.
pub(super) fn check_follows(channel: &Channel, primary: &Primary) -> Result<(), SourceError> {
    if !primary.has_binlog {
        return Err(SourceError::new(NO_LOG));
    }
    // The id is 0 until the first connection.
    if channel.primary_id != 0 && channel.primary_id != primary.id {
        return Err(SourceError::new(format!(
            "the replica follows server {}, but the configured primary is server {}; check whether it failed over, or correct an address",
            channel.primary_id, primary.id
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn channel(receives: bool, applies: bool) -> Channel {
        Channel {
            receives,
            applies,
            primary_id: 7,
            received: ("log.2".to_owned(), 30),
            applied: ("log.1".to_owned(), 90),
            received_gtids: Some("0-7-100".to_owned()),
            ..Channel::default()
        }
    }

    fn primary(gtids: &str) -> Primary {
        Primary {
            id: 7,
            has_binlog: true,
            gtids: gtids.to_owned(),
        }
    }

    fn positions(progress: &ReplicaProgress) -> (u64, u64, Option<u64>) {
        (progress.leader, progress.applied, progress.received)
    }

    #[test]
    fn broken_replication_is_never_a_lag_of_zero() {
        for ((receives, applies), applied, from_primary, expected) in [
            ((true, true), 100, true, Ok(0)),
            ((true, true), 90, false, Ok(10)),
            ((true, false), 90, true, Ok(10)),
            ((true, false), 90, false, Ok(10)),
            ((true, false), 100, true, Err("SQL thread")),
            ((true, false), 100, false, Err("SQL thread")),
            ((false, true), 90, true, Ok(10)),
            ((false, true), 90, false, Err("IO thread")),
            ((false, true), 100, true, Err("IO thread")),
            ((false, false), 90, false, Err("is stopped")),
            ((false, false), 90, true, Ok(10)),
        ] {
            let progress = ReplicaProgress {
                channel: channel(receives, applies),
                leader: 100,
                applied,
                received: None,
                epoch: 7,
                from_primary,
            };
            match (progress.sample(), expected) {
                (Ok(sample), Ok(behind)) => assert_eq!(sample.behind(), behind),
                (Err(error), Err(words)) => assert!(error.message().contains(words), "{error}"),
                other => panic!("{other:?}"),
            }
        }
    }

    #[test]
    fn files() {
        let mut binlogs = Binlogs::default();
        let mut progress = |files: &[(&str, u64)]| {
            let files = files.iter().map(|(file, size)| ((*file).to_owned(), *size));
            let files: Vec<_> = files.collect();
            by_file(channel(true, true), &primary(""), &files, &mut binlogs)
        };
        let found = progress(&[("log.1", 100), ("log.2", 50)]).unwrap();
        assert_eq!(positions(&found), (150, 90, Some(130)));
        for (files, words) in [(&[][..], "log_bin"), (&[("x.1", 9)], "no longer has")] {
            let error = progress(files).unwrap_err();
            assert!(error.message().contains(words), "{error}");
        }
    }

    #[test]
    fn gtid_positions() {
        let applied = "0-7-90,3-1-5000";
        let progress = by_gtid_position(channel(true, true), applied, None).unwrap();
        assert_eq!(positions(&progress), (5_100, 5_090, Some(5_100)));
        let without_gtid = Channel {
            received_gtids: None,
            ..channel(true, true)
        };
        let error = by_gtid_position(without_gtid.clone(), applied, None).unwrap_err();
        assert!(error.message().contains("MASTER_USE_GTID"), "{error}");
        let progress = by_gtid_position(without_gtid, applied, Some(&primary("0-7-95")));
        assert_eq!(positions(&progress.unwrap()), (95, 90, None));
    }

    #[test]
    fn gtid_sets() {
        const A: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
        let sets = |retrieved: &str, executed: &str| Channel {
            retrieved_gtid_set: Some(retrieved.replace('A', A)),
            executed_gtid_set: Some(executed.replace('A', A)),
            ..channel(true, true)
        };
        for (retrieved, executed, written, expected) in [
            ("A:1-100", "A:1-90", None, (100, 90, Some(100))),
            // A new relay log has only the latest transactions.
            ("A:95-100", "A:1-94", None, (100, 94, Some(100))),
            ("", "A:1-94", None, (94, 94, Some(94))),
            (
                "A:1-95",
                "A:1-90,\n896e7882-18fe-11ef-ab88-22222d34d411:1-7",
                Some("A:1-100"),
                (100, 90, Some(95)),
            ),
            ("", "", Some("A:1-100:tag:1"), (101, 0, Some(0))),
            // Parallel workers may apply a later transaction first.
            (
                "A:1-100",
                "A:1-40:42-50",
                Some("A:1-100"),
                (100, 49, Some(100)),
            ),
        ] {
            let primary = written.map(|written| primary(&written.replace('A', A)));
            let progress = by_gtid_set(sets(retrieved, executed), primary.as_ref()).unwrap();
            assert_eq!(positions(&progress), expected, "{retrieved} {executed}");
        }
        for (channel, written) in [
            (sets("no", ""), ""),
            (sets("", "no"), ""),
            (sets("", ""), "0-1-5"),
            (channel(true, true), ""),
        ] {
            let error = by_gtid_set(channel, Some(&primary(written))).unwrap_err();
            assert!(
                error.message().contains("gives an unexpected answer"),
                "{error}"
            );
        }
    }

    #[test]
    fn the_replica_must_follow_this_primary() {
        let follows = |primary_id, primary: &Primary| {
            let channel = Channel {
                primary_id,
                ..channel(false, true)
            };
            check_follows(&channel, primary)
        };
        let seven = primary("");
        assert!(follows(7, &seven).is_ok() && follows(0, &seven).is_ok());
        let without_binlog = Primary {
            has_binlog: false,
            ..seven.clone()
        };
        for (error, words) in [
            (
                follows(8, &seven),
                "follows server 8, but the configured primary is server 7",
            ),
            (follows(7, &without_binlog), "log_bin"),
        ] {
            let error = error.unwrap_err();
            assert!(error.message().contains(words), "{error}");
        }
    }
}
