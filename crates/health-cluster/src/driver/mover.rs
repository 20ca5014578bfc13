//! Hands the leadership over when a job keeps failing on this member, at a moment without a round.

use health_core::integration::emit;
use health_core::integration::util::lock;
use tokio::time::{sleep, timeout};

use super::candidate::alternatives;
use crate::leader::leadership::{StopCause, TermState};
use crate::leader::moves::MoveTracker;
use crate::shared::Shared;

/// Watches the jobs in each term of this member.
pub(super) async fn run(shared: &Shared) {
    while let Some(epoch) = shared.leadership.next_term().await {
        let leader = shared.lock().leader.clone();
        let earlier = leader.map_or_default(|(record, _)| record.moves);
        let mut mover = Mover {
            shared,
            epoch,
            tracker: MoveTracker::new(earlier),
        };
        let _ = shared.leadership.during(epoch, mover.watch()).await;
    }
}

struct Mover<'a> {
    shared: &'a Shared,
    epoch: u64,
    tracker: MoveTracker,
}

impl Mover<'_> {
    async fn watch(&mut self) {
        let rounds = &self.shared.context.rounds;
        let poll = self.shared.timings.lease / 4;
        loop {
            sleep(poll).await;
            let mut closed = None;
            while self.due_job().is_some() {
                closed.get_or_insert_with(|| rounds.close());
                let _ = timeout(poll, rounds.when_idle(|| self.hand_over())).await;
            }
        }
    }

    /// Observes the jobs, and returns one that should move now.
    fn due_job(&mut self) -> Option<String> {
        let context = &self.shared.context;
        let now = context.clock.now();
        let jobs = context.jobs();
        let conditions = jobs
            .iter()
            .map(|(name, job)| (name.as_str(), job.condition(now), job.timeout));
        self.tracker.observe(conditions, now);
        let must_wait = jobs.values().any(|job| job.would_delay_move(now));
        drop(jobs);
        self.publish();

        let job = self.tracker.due(now).filter(|_| !must_wait)?;
        let is_leading = context.term_state(self.epoch) == TermState::Leading;
        (is_leading && !alternatives(self.shared).is_empty()).then(|| job.to_owned())
    }

    /// Begins the handover, unless the last round has succeeded.
    fn hand_over(&mut self) {
        let Some(job) = self.due_job() else {
            return;
        };
        emit::warn!(job, "handing over, because the job keeps failing here");

        let shared = self.shared;
        self.tracker
            .record_move(&shared.me.name, &alternatives(shared));
        self.publish();
        shared.leadership.step_down(StopCause::Planned);
    }

    /// Passes the moves to the election, which stores them in the lease.
    fn publish(&self) {
        *lock(&self.shared.context.moves) = Some((self.epoch, self.tracker.moves.clone()));
    }
}
