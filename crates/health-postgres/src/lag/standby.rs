//! The lag of a standby, read from the standby alone.

use std::time::Duration;

use async_trait::async_trait;
#[cfg(feature = "tokio-postgres")]
use health_checks::InvalidCheck;
use health_lag::{FollowerReading, LagSource, Readings, Sample, SourceError};

use super::{boolean, number, position, query, text, unexpected_answer};
use crate::connection::{ConnectionSource, Target, TextRow};

/// The applied position is read first, so that it cannot exceed the received one. Columns that not every
/// version has are read as JSON. The age of the last message is measured by the clock of the standby
/// alone.
const SQL: &str = "SELECT pg_catalog.pg_is_in_recovery(), \
    pg_catalog.pg_last_wal_replay_lsn(), \
    CASE WHEN pg_catalog.pg_is_in_recovery() THEN pg_catalog.pg_is_wal_replay_paused() END; \
    SELECT pg_catalog.pg_last_wal_receive_lsn(), w.pid, w.status, w.latest_end_lsn, \
    w.received_tli, coalesce(pg_catalog.to_jsonb(w) ->> 'flushed_lsn', \
    pg_catalog.to_jsonb(w) ->> 'received_lsn'), \
    extract(epoch FROM pg_catalog.clock_timestamp() - w.last_msg_receipt_time)::float8 \
    FROM (SELECT) one LEFT JOIN pg_catalog.pg_stat_wal_receiver w ON true";

/// The lag of one standby, under a name of your choice. Compares what the standby has applied with
/// the latest known position of its primary.
///
/// That position is what the standby has received, or `latest_end_lsn`: how far the primary had
/// written when it sent its last message. So a primary that is ahead of what it sends, or is cut off,
/// is not noticed at once; [`PostgresPrimary`](super::PostgresPrimary) notices it. There is no data
/// while the standby is not connected to its primary, or has had no message from it for a minute (an
/// idle primary sends one every half `wal_receiver_timeout`, 30 s). A standby that only restores from
/// an archive never has data. If replay is paused, a remark and the detail `paused` say so.
///
/// The user needs `pg_monitor`. Without it there is no data.
#[derive(Debug)]
pub struct PostgresStandby {
    name: String,
    source: ConnectionSource,
    silence: Duration,
}

impl PostgresStandby {
    /// Queries through a pool or client of the service: see [`ConnectionSource`].
    pub fn new(name: impl Into<String>, source: impl Into<ConnectionSource>) -> Self {
        Self {
            name: name.into(),
            source: source.into(),
            silence: Duration::from_mins(1),
        }
    }

    /// Queries through a connection of its own without TLS: see [`ConnectionSource::connect`].
    #[cfg(feature = "tokio-postgres")]
    pub fn connect(name: impl Into<String>, address: &str) -> Result<Self, InvalidCheck> {
        Ok(Self::new(name, ConnectionSource::connect(address)?))
    }

    /// How long the primary may send no message. It must be longer than half the
    /// `wal_receiver_timeout`.
    pub fn silence(mut self, limit: Duration) -> Self {
        self.silence = limit;
        self
    }

    fn reading(&self, rows: &[TextRow]) -> Result<FollowerReading, SourceError> {
        let [recovery, wal_receiver] = rows else {
            return Err(unexpected_answer());
        };
        let is_paused = text(recovery, 2)? == Some("t");
        let reading = FollowerReading::new(&self.name, self.sample(recovery, wal_receiver))
            .detail("paused", is_paused);
        Ok(if is_paused {
            reading.remark("replay is paused; resume it with pg_wal_replay_resume()")
        } else {
            reading
        })
    }

    fn sample(&self, recovery: &TextRow, wal_receiver: &TextRow) -> Result<Sample, SourceError> {
        let no_data = |reason: &'static str| Err(SourceError::new(reason));
        if !boolean(recovery, 0)? {
            return no_data(
                "postgres is a primary where a standby is expected; check whether it failed over, or correct the address",
            );
        }
        let process = text(wal_receiver, 1)?;
        match text(wal_receiver, 2)? {
            _ if process.is_none() => {
                return no_data(
                    "the standby is not connected to its primary, whose position is not known; check primary_conninfo, the primary and the network",
                );
            }
            Some("streaming") => {}
            Some(_) => {
                return no_data(
                    "the standby is connecting to its primary, whose position is not known yet",
                );
            }
            None => {
                return no_data(
                    "postgres hides its WAL receiver from this user; GRANT pg_monitor TO it",
                );
            }
        }
        let (Some(applied), Some(primary), Some(timeline)) = (
            position(recovery, 1)?,
            position(wal_receiver, 3)?,
            number(wal_receiver, 4)?,
        ) else {
            return no_data("the primary has not sent its position yet");
        };
        let last_message: Option<f64> = number(wal_receiver, 6)?;
        if last_message.is_some_and(|age| age > self.silence.as_secs_f64()) {
            return Err(SourceError::new(format!(
                "the standby has had no message from its primary for more than {:?}; check whether the primary hangs, or is cut off",
                self.silence
            )));
        }
        // After a restore from an archive more is applied than was received.
        let received = position(wal_receiver, 0)?.unwrap_or(applied).max(applied);
        Ok(Sample::new(primary.max(received), applied)
            .received(received)
            .flushed(position(wal_receiver, 5)?)
            .epoch(timeline))
    }
}

#[async_trait]
impl LagSource for PostgresStandby {
    async fn poll(&self) -> Result<Readings, SourceError> {
        let rows = query(&self.source, SQL, Target::Standby).await?;
        Ok(Readings::new().follower(self.reading(&rows)?))
    }
}

#[cfg(test)]
#[cfg(feature = "tokio-postgres")]
mod tests {
    use super::*;
    use crate::lag::tests::row;

    fn read(recovery: &[&str], receiver: &[&str]) -> Result<FollowerReading, SourceError> {
        let source = PostgresStandby::connect("s", "host=db02").unwrap();
        source.reading(&[row(recovery), row(receiver)])
    }

    #[test]
    fn positions() {
        let streaming = |received, end| [received, "7", "streaming", end, "2", "0/B0", "1.5"];
        for (applied, received, end, expected) in [
            // The primary is ahead of what has arrived.
            (
                "0/A0",
                "0/C0",
                "0/100",
                Sample::new(0x100, 0xA0).received(0xC0),
            ),
            // More has arrived since the primary reported its position.
            (
                "0/A0",
                "0/C0",
                "0/B0",
                Sample::new(0xC0, 0xA0).received(0xC0),
            ),
            // Restored from an archive.
            (
                "0/F0",
                "0/C0",
                "0/B0",
                Sample::new(0xF0, 0xF0).received(0xF0),
            ),
            ("0/A0", "", "0/B0", Sample::new(0xB0, 0xA0).received(0xA0)),
        ] {
            let reading = read(&["t", applied, "f"], &streaming(received, end)).unwrap();
            let expected = expected.flushed(0xB0).epoch(2);
            assert_eq!(reading.sample.unwrap(), expected);
            assert_eq!(reading.remark, None);
        }
        let paused = read(&["t", "0/A0", "t"], &streaming("0/C0", "0/C0")).unwrap();
        assert!(paused.remark.unwrap().contains("pg_wal_replay_resume"));
        assert_eq!(paused.sample.unwrap().behind(), 0x20);
    }

    #[test]
    fn no_data() {
        let standby = ["t", "0/A0", "f"];
        for (recovery, receiver, words) in [
            (["f", "", ""], ["", "", "", "", "", "", ""], "is a primary"),
            (
                standby,
                ["0/C0", "", "", "", "", "", ""],
                "not connected to its primary",
            ),
            (
                standby,
                ["0/C0", "7", "", "", "", "", ""],
                "GRANT pg_monitor",
            ),
            (
                standby,
                ["0/C0", "7", "waiting", "", "2", "", ""],
                "is connecting",
            ),
            (
                standby,
                ["0/C0", "7", "streaming", "", "2", "", "1"],
                "its position yet",
            ),
            (
                standby,
                ["0/C0", "7", "streaming", "0/C0", "2", "", "61.2"],
                "for more than 60s",
            ),
            (
                ["x", "0/A0", "f"],
                ["0/C0", "", "", "", "", "", ""],
                "correct its address",
            ),
            (
                standby,
                ["0/C0", "7", "streaming", "0/C0", "two", "", ""],
                "correct its address",
            ),
        ] {
            let error = read(&recovery, &receiver).unwrap().sample.unwrap_err();
            assert!(error.message().contains(words), "{error}");
        }
    }
}
