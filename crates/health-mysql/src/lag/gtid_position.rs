//! MariaDB's GTIDs, which name the last transaction of a domain.

use super::gtid_set::GtidSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Gtid {
    pub(super) domain: u32,
    pub(super) server: u64,
    pub(super) sequence: u64,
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

    pub(super) fn iter(&self) -> impl Iterator<Item = Gtid> {
        self.0.iter().copied()
    }

    /// The GTIDs of both positions.
    pub(super) fn join(&self, other: &Self) -> Self {
        Self(self.iter().chain(other.iter()).collect())
    }

    /// The GTID of `domain`, in a position that has one for each domain.
    pub(super) fn of_domain(&self, domain: u32) -> Option<Gtid> {
        self.iter().find(|gtid| gtid.domain == domain)
    }

    /// The highest sequence number in `domain`, or 0.
    pub(super) fn highest(&self, domain: u32) -> u64 {
        let gtids = self.iter().filter(|gtid| gtid.domain == domain);
        gtids.map(|gtid| gtid.sequence).max().unwrap_or(0)
    }

    /// Whether this history has `gtid`, or a later one of the same domain and server.
    pub(super) fn covers(&self, gtid: Gtid) -> bool {
        self.last_like(&gtid) >= gtid.sequence
    }

    /// All transactions up to these.
    pub(super) fn transactions(&self) -> GtidSet {
        GtidSet::of_domains(self.0.iter().map(|gtid| (gtid.domain, gtid.sequence)))
    }

    /// The GTIDs that these servers wrote.
    pub(super) fn written_by(&self, servers: &[u64]) -> Self {
        self.filter(|gtid| servers.contains(&gtid.server))
    }

    pub(super) fn not_written_by(&self, server: u64) -> Self {
        self.filter(|gtid| gtid.server != server)
    }

    /// The GTIDs that `history` does not reach.
    pub(super) fn missing_in(&self, history: &Self) -> Self {
        self.filter(|gtid| !history.covers(*gtid))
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
        Self(self.iter().filter(keep).collect())
    }

    /// The last sequence number with the domain and server of `gtid`, or 0.
    pub(super) fn last_like(&self, gtid: &Gtid) -> u64 {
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
