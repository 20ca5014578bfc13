//! One replication slot: its row in `pg_replication_slots`, and the reading that follows from it.

use std::time::Duration;

use health_lag::{FollowerReading, Guarantee, Sample, SourceError, Waitable};

use crate::connection::TextRow;
use crate::lag::{boolean, duration, number, position, text, unexpected_answer};

/// How often a logical consumer confirms by default: `pg_recvlogical`, the JDBC driver, and an idle
/// subscriber.
pub(super) const CONFIRM_INTERVAL: Duration = Duration::from_secs(10);

/// The name of a slot with which a subscriber copies a table.
macro_rules! copy_name {
    () => {
        "'^pg_[0-9]+_sync_[0-9]+_[0-9]+$'"
    };
}

/// Selects the slots that outlive a session. Columns that not every version has are read as JSON.
///
/// A copy does not hold its slot while it reads the table. Its connection has the name of the slot,
/// unless the subscription sets an `application_name`. It is then a sender with a snapshot and
/// without a slot.
///
/// `pg_conflict_detection` is an internal slot of PostgreSQL 19, which has no consumer.
pub(super) const SQL: &str = concat!(
    "SELECT s.slot_name, s.slot_type, s.active, s.restart_lsn, s.confirmed_flush_lsn, \
     pg_catalog.to_jsonb(s) ->> 'wal_status', pg_catalog.to_jsonb(s) ->> 'safe_wal_size', \
     s.plugin, extract(epoch FROM r.flush_lag)::float8, \
     pg_catalog.to_jsonb(s) ->> 'invalidation_reason', s.database, s.active_pid, \
     (SELECT r.sent_lsn FROM pg_catalog.pg_stat_get_activity(s.active_pid) a \
     WHERE a.pid = s.active_pid AND a.wait_event = 'WalSenderWriteData'), \
     CASE WHEN s.slot_type = 'logical' AND s.slot_name::text ~ ",
    copy_name!(),
    " THEN s.active OR EXISTS (SELECT 1 FROM pg_catalog.pg_stat_replication c \
     JOIN pg_catalog.pg_stat_activity a ON a.pid = c.pid AND a.datid = s.datoid \
     WHERE c.application_name = s.slot_name::text OR (c.application_name !~ ",
    copy_name!(),
    " AND a.backend_xmin IS NOT NULL AND NOT EXISTS \
     (SELECT 1 FROM pg_catalog.pg_replication_slots h WHERE h.active_pid = c.pid))) END \
     FROM pg_catalog.pg_replication_slots s \
     LEFT JOIN pg_catalog.pg_stat_replication r ON r.pid = s.active_pid \
     WHERE NOT s.temporary AND s.slot_name <> 'pg_conflict_detection'"
);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Physical,
    Logical,
    /// A logical slot with which a subscriber copies one table.
    Copy {
        is_connected: bool,
    },
}

pub(super) struct Slot<'a> {
    pub(super) name: &'a str,
    pub(super) kind: Kind,
    pub(super) database: Option<&'a str>,
    /// What the consumer has confirmed, or the standby has flushed.
    pub(super) position: Option<u64>,
    /// The process that serves the consumer.
    pub(super) sender: Option<u32>,
    /// How far that process has sent the log, while it waits for the consumer to read more.
    pub(super) waiting_at: Option<u64>,
    pub(super) is_active: bool,
    restart: Option<u64>,
    wal_status: Option<&'a str>,
    invalidation: Option<&'a str>,
    safe_bytes: Option<i64>,
    plugin: Option<&'a str>,
    reported_lag: Option<Duration>,
}

/// What a poll has read about the primary itself.
pub(super) struct Primary<'a> {
    pub(super) end: u64,
    pub(super) timeline: u64,
    /// How much log it keeps for a slot at most.
    pub(super) max_retained: Option<u64>,
    /// The database that the source is connected to.
    pub(super) database: &'a str,
    /// As `server_version_num`.
    pub(super) version: u32,
}

impl<'a> Slot<'a> {
    pub(super) fn read(row: &'a TextRow) -> Result<Self, SourceError> {
        let kind = match (text(row, 1)?, text(row, 13)?) {
            (Some("logical"), Some(_)) => Kind::Copy {
                is_connected: boolean(row, 13)?,
            },
            (Some("logical"), None) => Kind::Logical,
            _ => Kind::Physical,
        };
        let restart = position(row, 3)?;
        let confirmed = position(row, 4)?;

        Ok(Self {
            name: text(row, 0)?.ok_or_else(unexpected_answer)?,
            kind,
            database: text(row, 10)?,
            position: match kind {
                Kind::Physical => restart,
                Kind::Logical | Kind::Copy { .. } => confirmed,
            },
            sender: number(row, 11)?,
            waiting_at: position(row, 12)?,
            is_active: boolean(row, 2)?,
            restart,
            wal_status: text(row, 5)?,
            invalidation: text(row, 9)?,
            safe_bytes: number(row, 6)?,
            plugin: text(row, 7)?,
            reported_lag: duration(row, 8)?,
        })
    }

    pub(super) fn is_logical(&self) -> bool {
        self.kind != Kind::Physical
    }

    /// What the row alone says about the slot.
    pub(super) fn reading(&self, primary: &Primary<'_>, is_periodic: bool) -> FollowerReading {
        let kind = if self.is_logical() {
            "logical"
        } else {
            "physical"
        };
        let mut reading = FollowerReading::new(self.name, self.sample(primary, is_periodic))
            .detail("type", kind)
            .detail("active", self.is_active);
        if let Some(status) = self.wal_status {
            reading = reading.detail("wal_status", status);
        }
        if let Some(bytes) = self.safe_bytes {
            reading = reading.detail("safe_bytes", bytes);
        }
        if let Some(bytes) = self.retained(primary) {
            reading = reading.detail("retained_bytes", bytes);
        }

        reading.remark = self.remark(primary);
        reading
    }

    fn remark(&self, primary: &Primary<'_>) -> Option<String> {
        let retained = self.retained(primary)?;
        if self.wal_status == Some("unreserved") {
            return Some("the slot is about to lose its log".to_owned());
        }

        let mut remarks = Vec::new();
        if !self.is_active {
            let state = match self.kind {
                Kind::Copy { .. } => "the slot is left from the copy of a table",
                Kind::Physical | Kind::Logical => "the slot has no consumer",
            };
            remarks.push(format!(
                "{state}, and {retained} bytes of the log are kept for it"
            ));
        }
        if let Some(most) = primary.max_retained.filter(|most| retained >= most / 2) {
            remarks.push(format!(
                "`max_slot_wal_keep_size` drops its log beyond {most} bytes"
            ));
        }
        (!remarks.is_empty()).then(|| remarks.join("; "))
    }

    /// An invalidated slot may keep its position, but the server no longer keeps its log.
    fn retained(&self, primary: &Primary<'_>) -> Option<u64> {
        let restart = self.restart.filter(|_| self.loss().is_none())?;
        Some(primary.end.saturating_sub(restart))
    }

    /// The error of a slot that can no longer be used.
    fn loss(&self) -> Option<SourceError> {
        const LOST: &str = "the slot has lost its log";
        let message = match self.invalidation {
            None if self.wal_status != Some("lost") => return None,
            None | Some("wal_removed") => LOST.to_owned(),
            Some("idle_timeout") => format!("{LOST} after `idle_replication_slot_timeout`"),
            Some(reason) => format!("{LOST}: the server has invalidated it for `{reason}`"),
        };
        Some(SourceError::new(message))
    }

    fn sample(&self, primary: &Primary<'_>, is_periodic: bool) -> Result<Sample, SourceError> {
        if let Some(loss) = self.loss() {
            return Err(loss);
        }
        let position = self.position;
        let position = position.ok_or_else(|| SourceError::new("the slot was never used"))?;

        let is_streamed = !self.is_logical() || self.plugin == Some("pgoutput");
        // The server keeps reporting the last lag for a while after the consumer has caught up.
        let reported_lag = self.reported_lag.filter(|_| position < primary.end);
        let sample = Sample::new(primary.end, position)
            .retained(self.retained(primary))
            .max_retained(primary.max_retained)
            .reported_lag(reported_lag)
            .stopped(is_streamed && !self.is_active && !is_periodic)
            .logical(self.is_logical())
            .epoch(primary.timeline);

        Ok(match self.kind {
            Kind::Physical => sample.guarantee(Guarantee::LowerBound(Waitable::Never)),
            Kind::Logical => sample
                .guarantee(Guarantee::Log)
                .report_interval(CONFIRM_INTERVAL),
            Kind::Copy { .. } => sample.guarantee(Guarantee::Copying(Waitable::Never)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lag::tests::row;

    const PRIMARY: Primary<'static> = Primary {
        end: 0x100,
        timeline: 2,
        max_retained: None,
        database: "shop",
        version: 150_000,
    };

    /// Name, type, active, restart, confirmed, status, safe size.
    type Columns = [&'static str; 7];

    fn read(columns: Columns) -> Result<FollowerReading, SourceError> {
        let slot = [row(&columns), row(&[""; 7])].concat();
        Ok(Slot::read(&slot)?.reading(&PRIMARY, false))
    }

    #[test]
    fn slots() {
        for (columns, applied, remark) in [
            (
                ["a", "logical", "t", "0/80", "0/A0", "reserved", ""],
                Ok(0xA0),
                "",
            ),
            (
                ["a", "logical", "f", "0/80", "0/A0", "extended", "9"],
                Ok(0xA0),
                "128 bytes",
            ),
            (
                ["a", "logical", "t", "0/80", "0/A0", "unreserved", "-9"],
                Ok(0xA0),
                "about to lose",
            ),
            (
                ["a", "logical", "f", "", "0/A0", "lost", ""],
                Err("has lost its log"),
                "",
            ),
            (
                ["a", "logical", "f", "0/80", "0/A0", "lost", ""],
                Err("has lost its log"),
                "",
            ),
            (
                ["a", "physical", "t", "0/80", "", "reserved", ""],
                Ok(0x80),
                "",
            ),
            (
                ["a", "physical", "f", "0/100", "", "", ""],
                Ok(0x100),
                "has no consumer",
            ),
            (
                ["a", "physical", "f", "", "", "", ""],
                Err("never used"),
                "",
            ),
        ] {
            let reading = read(columns).unwrap();
            match (&reading.sample, applied) {
                (Ok(sample), Ok(applied)) => {
                    assert_eq!(
                        (sample.leader, sample.applied, sample.epoch),
                        (0x100, applied, 2)
                    );
                    assert_eq!(sample.is_unproven(), columns[1] == "physical");
                    assert_eq!(sample.stopped, columns[1..3] == ["physical", "f"]);
                    assert_eq!(*sample, sample.logical(columns[1] == "logical"));
                }
                (Err(error), Err(words)) => assert!(error.message().contains(words), "{error}"),
                other => panic!("{columns:?}: {other:?}"),
            }

            let actual = reading.remark.as_deref().unwrap_or_default();
            assert!(actual.contains(remark), "{actual}");
            assert_eq!(actual.is_empty(), remark.is_empty(), "{actual}");
        }

        let reading = read(["a", "logical", "f", "0/80", "0/A0", "extended", "-9"]).unwrap();
        let details = &reading.details;
        for (key, value) in [
            ("type", "\"logical\""),
            ("active", "false"),
            ("retained_bytes", "128"),
            ("wal_status", "\"extended\""),
            ("safe_bytes", "-9"),
        ] {
            assert_eq!(details[key].to_string(), value, "{key}");
        }
    }

    #[test]
    fn only_a_periodic_slot_may_be_without_its_consumer() {
        let columns = ["a", "logical", "f", "0/80", "0/A0", "", "", "pgoutput"];
        let row = [row(&columns), row(&[""; 6])].concat();
        for is_periodic in [true, false] {
            let reading = Slot::read(&row).unwrap().reading(&PRIMARY, is_periodic);
            assert_eq!(reading.sample.unwrap().stopped, !is_periodic);
        }
    }

    #[test]
    fn unexpected_answers_are_errors() {
        for columns in [
            ["", "logical", "t", "0/80", "0/A0", "", ""],
            ["a", "logical", "", "0/80", "0/A0", "", ""],
            ["a", "logical", "t", "80", "0/A0", "", ""],
            ["a", "logical", "t", "0/80", "0/A0", "", "much"],
        ] {
            let error = read(columns).unwrap_err();
            assert!(error.message().contains("unexpected response"), "{error}");
        }
    }
}
