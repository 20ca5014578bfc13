//! Counts checks by impact and status, and sums their scores.

use crate::model::status::{Impact, Status};

/// How many checks have which impact and status. An [`Aggregation`](crate::Aggregation) makes a status of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tallies {
    counts: [[u32; 4]; 3],
    score: u64,
    weight: u64,
}

/// A score of 1.0 as fixed point, so that sums stay exact.
pub(crate) const SCORE_ONE: u64 = 1_000_000;

const STATUSES: [Option<Status>; 4] = [
    Some(Status::Healthy),
    Some(Status::Degraded),
    Some(Status::Unhealthy),
    None,
];

fn column(status: Option<Status>) -> usize {
    status.map_or(3, |known| known as usize)
}

/// Converts the score of a check. It is 0 if the status is unknown.
#[allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a score is in 0..=1"
)]
fn fixed_point(status: Option<Status>, score: f64) -> u64 {
    status.map_or(0, |_| (score * SCORE_ONE as f64).round() as u64)
}

#[allow(
    clippy::indexing_slicing,
    reason = "both indices come from enums of that size"
)]
impl Tallies {
    /// No checks at all.
    pub(crate) const EMPTY: Self = Self {
        counts: [[0; 4]; 3],
        score: 0,
        weight: 0,
    };

    /// How many checks of `impact` have `status` (`None`: unknown).
    pub(crate) fn count(&self, impact: Impact, status: Option<Status>) -> u32 {
        self.counts[impact as usize][column(status)]
    }

    /// How many checks that count have `status` (`None`: unknown); informational ones do not.
    pub(crate) fn counted(&self, status: Option<Status>) -> u32 {
        self.count(Impact::Critical, status) + self.count(Impact::NonCritical, status)
    }

    /// How many checks count at all.
    pub(crate) fn total(&self) -> u32 {
        STATUSES.iter().map(|status| self.counted(*status)).sum()
    }

    /// The counts above 0, each with its impact and status.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Impact, Option<Status>, u32)> + '_ {
        Impact::ALL.iter().flat_map(move |impact| {
            STATUSES
                .iter()
                .map(move |status| (*impact, *status, self.count(*impact, *status)))
                .filter(|cell| cell.2 > 0)
        })
    }

    /// The mean score of the checks, weighted by impact, in 0..=1; 1 when there are none.
    #[allow(
        clippy::cast_precision_loss,
        reason = "a ratio for display; 52 bits are plenty"
    )]
    pub(crate) fn score(&self) -> f64 {
        if self.weight == 0 {
            return 1.0;
        }
        self.score as f64 / (self.weight as f64 * SCORE_ONE as f64)
    }

    /// These tallies and one more check.
    pub(crate) fn with(mut self, impact: Impact, status: Option<Status>) -> Self {
        self.add(impact, status, f64::from(status == Some(Status::Healthy)));
        self
    }

    /// Counts all checks of `impact` as unknown. Adds one more, because a check with an overdue first result is not
    /// counted yet.
    ///
    /// Only the total score is known, so the highest possible score of those checks is subtracted.
    pub(crate) fn with_all_unknown(mut self, impact: Impact) -> Self {
        let [healthy, degraded, unhealthy, unknown] = self.counts[impact as usize];
        let known = healthy + degraded + unhealthy;
        self.counts[impact as usize] = [0, 0, 0, unknown + known];
        let max = u64::from(known) * impact.weight() * SCORE_ONE;
        self.score = self.score.saturating_sub(max);
        self.with(impact, None)
    }

    pub(crate) fn add(&mut self, impact: Impact, status: Option<Status>, score: f64) {
        self.counts[impact as usize][column(status)] += 1;
        self.weight += impact.weight();
        self.score += impact.weight() * fixed_point(status, score);
    }

    pub(crate) fn remove(&mut self, impact: Impact, status: Option<Status>, score: f64) {
        let cell = &mut self.counts[impact as usize][column(status)];
        debug_assert!(
            *cell > 0,
            "removed a check that was not added: {impact} {status:?}"
        );
        *cell = cell.saturating_sub(1);
        self.weight = self.weight.saturating_sub(impact.weight());
        let score = impact.weight() * fixed_point(status, score);
        self.score = self.score.saturating_sub(score);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn add_and_remove_cancel() {
        let mut tallies = Tallies::EMPTY.with(Impact::Critical, None);
        let before = tallies;
        tallies.add(Impact::NonCritical, Some(Status::Degraded), 0.5);
        assert_eq!(tallies.total(), 2);
        assert!(
            (tallies.score() - 1.0 / 6.0).abs() < 1e-9,
            "{}",
            tallies.score()
        );
        tallies.remove(Impact::NonCritical, Some(Status::Degraded), 0.5);
        assert_eq!(tallies, before);
    }

    #[test]
    fn unknown_checks_have_no_score() {
        let (critical, other) = (Impact::Critical, Impact::NonCritical);
        let tallies = Tallies::EMPTY
            .with(critical, Some(Status::Healthy))
            .with(critical, Some(Status::Unhealthy))
            .with(other, Some(Status::Healthy));
        let unknown = tallies.with_all_unknown(critical);
        assert_eq!(unknown.count(critical, None), 3, "and one more");
        assert_eq!(unknown.counted(Some(Status::Healthy)), 1);
        assert!(unknown.score() <= 1.0 / 7.0, "{}", unknown.score());
        let healthy = Tallies::EMPTY.with(critical, Some(Status::Healthy));
        let healthy = healthy.with(critical, Some(Status::Healthy));
        assert!(healthy.with_all_unknown(critical).score() < f64::EPSILON);
        let mut stale = Tallies::EMPTY;
        stale.add(critical, None, 1.0);
        assert!(stale.score() < f64::EPSILON, "stale");
    }

    #[test]
    fn informational_is_in_no_total() {
        let tallies = Tallies::EMPTY.with(Impact::Informational, Some(Status::Unhealthy));
        assert_eq!((tallies.total(), tallies.iter().count()), (0, 1));
        assert!((tallies.score() - 1.0).abs() < f64::EPSILON);
    }
}
