//! Lets rounds that may be crashing their member run one at a time, so that a crash is blamed on
//! one of them.

use std::collections::BTreeSet;
use std::mem::DropGuard;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::sleep;

/// A job's place in the queue, which is ordered by these fields.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// When the job's latest attempt of this term started. A job that has just had one goes behind
    /// those that wait.
    pub(super) last_attempt: Option<Duration>,
    /// The shortest timeout goes first, because it keeps the others waiting least.
    pub(super) timeout: Duration,
    pub(super) name: String,
}

#[derive(Debug, Default)]
pub(crate) struct Turns(watch::Sender<Queue>);

#[derive(Debug, Default)]
struct Queue {
    waiting: BTreeSet<Place>,
    running: Option<Place>,
}

impl Queue {
    /// Gives the turn to `place` if that is the first in the queue, and no round is running.
    fn admit(&mut self, place: &Place) -> bool {
        let is_next = self.running.is_none() && self.waiting.first() == Some(place);
        if is_next {
            self.running = self.waiting.pop_first();
        }
        is_next
    }
}

impl Turns {
    /// Waits for the turn of a job. The other jobs get `delay` to read their records and join the
    /// queue. Dropping the result passes the turn on. Cancel safe.
    pub(super) async fn take(&self, place: Place, delay: Duration) -> impl Drop {
        let turn = DropGuard::new(place, |place| {
            self.0.send_modify(|queue| {
                queue.waiting.remove(&place);
                queue.running.take_if(|running| *running == place);
            });
        });
        let mut changes = self.0.subscribe();
        self.0.send_modify(|queue| {
            queue.waiting.insert(Place::clone(&turn));
        });
        sleep(delay).await;
        while !self.0.send_if_modified(|queue| queue.admit(&turn)) {
            // The channel stays open, because `self` has the sender.
            let _ = changes.changed().await;
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::timeout;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn the_shortest_timeout_goes_first_and_a_cancelled_wait_blocks_no_other() {
        let turns = Turns::default();
        let journal = RefCell::new(Vec::new());
        let run = async |name: &'static str, limit: u32| {
            let place = Place {
                last_attempt: None,
                timeout: SECOND * limit,
                name: name.to_owned(),
            };
            let _turn = turns.take(place, SECOND).await;
            journal.borrow_mut().push(name);
            sleep(SECOND * limit).await;
            journal.borrow_mut().push(name);
        };
        let cancelled = timeout(SECOND * 5, run("cancelled", 20));
        let ((), cancelled, ()) = tokio::join!(run("long", 30), cancelled, run("short", 10));
        assert!(cancelled.is_err());
        assert_eq!(*journal.borrow(), ["short", "short", "long", "long"]);
    }
}
