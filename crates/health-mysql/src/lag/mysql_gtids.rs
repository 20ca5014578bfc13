//! The GTIDs of a MySQL server.

use health_lag::SourceError;

use super::gtid_set::{GtidSet, uuid};
use super::query::{query, unexpected_answer, value};
use crate::connection::ConnectionSource;

pub(super) struct MysqlGtids {
    pub(super) executed: GtidSet,
    /// The transactions that are being committed. A replica may already have them. `None` if the
    /// server's format is unknown.
    committing: Option<GtidSet>,
    uuid: u128,
    pub(super) server_id: u64,
}

impl MysqlGtids {
    /// `None` unless all transactions have ids.
    pub(super) async fn query(source: &ConnectionSource) -> Result<Option<Self>, SourceError> {
        // The server reads the variables one by one. In this order, a transaction that commits
        // meanwhile is in at least one of the sets.
        let sql = "SELECT @@global.gtid_mode, @@global.gtid_owned, @@global.gtid_executed, \
            @@global.server_uuid, @@global.server_id";
        let row = query(source, sql).await?;
        if value::<String>(&row, 0)? != "ON" {
            return Ok(None);
        }
        Ok(Some(Self {
            committing: owned(&value::<String>(&row, 1)?),
            executed: set(&value::<String>(&row, 2)?)?,
            uuid: uuid(&value::<String>(&row, 3)?).ok_or_else(unexpected_answer)?,
            server_id: value(&row, 4)?,
        }))
    }

    /// Whether this replica has a transaction that `primary` wrote, but no longer knows.
    pub(super) fn is_beyond(&self, primary: &Self) -> bool {
        let replicated = self.executed.written_by(primary.uuid);
        let committing = primary.committing.as_ref();
        committing.is_some_and(|set| !set.union(&primary.executed).contains(&replicated))
    }
}

pub(super) fn set(text: &str) -> Result<GtidSet, SourceError> {
    GtidSet::parse(text).ok_or_else(unexpected_answer)
}

/// Parses `gtid_owned`, in which `#` and the id of a thread follow each transaction.
///
/// The UUID of the next source follows that id without a separator, and may start with a digit. So
/// it is found by its first hyphen.
fn owned(text: &str) -> Option<GtidSet> {
    const DIGITS_BEFORE_HYPHEN: usize = 8;
    let mut parts = text.split('#');
    let mut set = parts.next()?.to_owned();
    for part in parts {
        match part.find('-') {
            Some(hyphen) => {
                set.push(',');
                set.push_str(part.get(hyphen.checked_sub(DIGITS_BEFORE_HYPHEN)?..)?);
            }
            None => set.push_str(part.trim_start_matches(|c: char| c.is_ascii_digit())),
        }
    }
    GtidSet::parse(&set)
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    const B: &str = "896e7882-18fe-11ef-ab88-22222d34d411";

    fn gtids(executed: &str, committing: &str) -> MysqlGtids {
        let expand = |text: &str| text.replace('A', A).replace('B', B);
        MysqlGtids {
            executed: set(&expand(executed)).unwrap(),
            committing: owned(&expand(committing)),
            uuid: uuid(A).unwrap(),
            server_id: 1,
        }
    }

    #[test]
    fn a_replica_is_beyond_a_primary_that_has_forgotten_its_own_transactions() {
        for (case, executed, committing, replica, expected) in [
            ("a pair", "A:1-9", "", "A:1-7", false),
            ("local writes", "A:1-9", "", "A:1-9,B:1", false),
            ("commits", "A:1-7", "A:8#31:9#5,B:1#6", "A:1-9", false),
            ("a reset", "", "", "A:1-9", true),
            ("two sources", "A:1-7", "B:1#6A:8#31:9#5", "A:1-9", false),
            ("a reset beside them", "", "A:1#31B:1#6", "A:1-9", true),
            (
                "tags",
                "A:1-7",
                "A:8#7:9#9A:tag:4#10:3#8B:1#11",
                "A:1-9",
                false,
            ),
            ("a reset beside tags", "", "A:1#9A:tag:4#10", "A:1-9", true),
            ("writes since", "A:1-2", "A:3#31", "A:1-9", true),
        ] {
            let is_beyond = gtids(replica, "").is_beyond(&gtids(executed, committing));
            assert_eq!(is_beyond, expected, "{case}");
        }
    }
}
