//! MariaDB's GTIDs, which name the last transaction of a domain.

use super::gtid_set::GtidSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Gtid {
    domain: u32,
    server: u64,
    sequence: u64,
}

impl Gtid {
    /// Whether the sequence number is at least that of its domain in `position`.
    fn reaches(&self, position: &GtidPosition) -> bool {
        position
            .0
            .iter()
            .any(|other| other.domain == self.domain && other.sequence <= self.sequence)
    }
}

/// The value of a variable such as `gtid_slave_pos` or `gtid_binlog_state`.
#[derive(Clone, Debug, Default)]
pub(super) struct GtidPosition(Vec<Gtid>);

impl GtidPosition {
    /// Parses `domain-server-sequence`, separated by commas.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let gtids = text
            .split(',')
            .map(str::trim)
            .filter(|gtid| !gtid.is_empty());
        let gtids = gtids.map(|gtid| {
            let mut parts = gtid.splitn(3, '-');
            Some(Gtid {
                domain: parts.next()?.parse().ok()?,
                server: parts.next()?.parse().ok()?,
                sequence: parts.next()?.parse().ok()?,
            })
        });
        gtids.collect::<Option<_>>().map(Self)
    }

    /// All transactions up to these.
    pub(super) fn transactions(&self) -> GtidSet {
        GtidSet::of_domains(self.0.iter().map(|gtid| (gtid.domain, gtid.sequence)))
    }

    /// The GTIDs that these servers wrote.
    pub(super) fn written_by(&self, servers: &[u64]) -> Self {
        self.filter(|gtid| servers.contains(&gtid.server))
    }

    /// The GTIDs that `history` does not reach.
    pub(super) fn missing_in(&self, history: &Self) -> Self {
        self.filter(|gtid| history.last_like(gtid) < gtid.sequence)
    }

    /// Each GTID, lowered to the last one of its server that `history` has.
    pub(super) fn shared_with(&self, history: &Self) -> Self {
        let shared = self.0.iter().map(|gtid| Gtid {
            sequence: gtid.sequence.min(history.last_like(gtid)),
            ..*gtid
        });
        Self(shared.collect())
    }

    /// Whether a sequence number is at least that of its domain in `leader`.
    pub(super) fn reaches(&self, leader: &Self) -> bool {
        self.0.iter().any(|gtid| gtid.reaches(leader))
    }

    /// The GTIDs that are in `leader`, or do not reach the sequence number of their domain there.
    pub(super) fn not_beyond(&self, leader: &Self) -> Self {
        self.filter(|gtid| leader.0.contains(gtid) || !gtid.reaches(leader))
    }

    fn filter(&self, keep: impl Fn(&Gtid) -> bool) -> Self {
        Self(self.0.iter().copied().filter(keep).collect())
    }

    /// The last sequence number with the domain and server of `gtid`, or 0.
    fn last_like(&self, gtid: &Gtid) -> u64 {
        let same = self
            .0
            .iter()
            .filter(|other| (other.domain, other.server) == (gtid.domain, gtid.server));
        same.map(|other| other.sequence).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions() {
        for (text, expected) in [
            ("", Some(0)),
            ("0-1-0", Some(0)),
            ("0-1-100,0-2-50", Some(100)),
            ("0-1-100,\n1-2-50", Some(150)),
            ("4294967295-4294967295-18446744073709551615", Some(u64::MAX)),
            ("0-1-18446744073709551615,1-1-1", Some(u64::MAX)),
            ("0-1", None),
            ("0-1-2-3", None),
            ("0-1--2", None),
            ("0-x-2", None),
            ("4294967296-1-2", None),
            ("3E11FA47-71CA-11E1-9E33-C80AA9429562:1-5", None),
        ] {
            let position =
                GtidPosition::parse(text).map(|position| position.transactions().count());
            assert_eq!(position, expected, "{text}");
        }
    }
}
