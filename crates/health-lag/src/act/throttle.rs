//! Paces bulk writers, so that the lag of the followers stays within a limit.

mod window;

use std::collections::HashMap;
use std::mem;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::model::Lifecycle;

use self::window::{Progress, Window};
use crate::act::selection::{Selection, is_within};
use crate::act::wait::{UnprovableLag, WaitError, WaitReason, wait_until};
use crate::monitor::LagMonitor;
use crate::monitor::follower::Snapshot;
use crate::monitor::shared::lock;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(300);
const SLOWEST_POLL: Duration = Duration::from_millis(100);
/// A wait that is this much longer than the limit is logged.
const LOG_AFTER: Duration = Duration::from_secs(5);

impl LagMonitor {
    /// Creates a [`Throttle`] that keeps the lag of all followers within `limit`. To exclude followers, see
    /// [`select`](Self::select).
    pub fn throttle(&self, limit: Duration) -> Throttle {
        self.select().throttle(limit)
    }
}

impl Selection {
    /// Creates a [`Throttle`] that keeps the lag of the selected followers within `limit`.
    pub fn throttle(&self, limit: Duration) -> Throttle {
        let gate = Gate {
            selection: self.clone(),
            limit,
            queue: tokio::sync::Mutex::new(()),
            state: Mutex::default(),
        };
        Throttle {
            gate: Arc::new(gate),
            timeout: DEFAULT_TIMEOUT,
            batch_start: None,
        }
    }
}

/// Paces a bulk writer, so that the lag of the followers stays within a limit.
///
/// Call [`ready`](Self::ready) before each batch. The batch counts as written at the next call, or when the handle is
/// dropped. Give each concurrent writer a clone: clones share the followers' capacity, in the order of their calls.
/// Drop the handle of a writer that has finished; otherwise it delays the others by up to four times the limit.
///
/// The throttle starts with one batch, and measures how fast each follower applies. It admits a batch that is expected
/// to be applied within half the limit. The other half is the reserve for a follower that slows down. Keep batches of
/// similar size, and small enough that a follower applies one in a quarter of the limit.
///
/// While the throttle is in use, sources are polled every 100 ms, or 20 times per limit if that is more often. If
/// positions are pushed, push at least four times per limit: fewer samples reduce the throughput.
///
/// # Examples
///
/// ```
/// # use std::time::Duration;
/// # async fn copy_rows(_: std::ops::Range<u64>) -> std::io::Result<()> { Ok(()) }
/// # async fn backfill(monitor: health_lag::LagMonitor) -> Result<(), Box<dyn std::error::Error>> {
/// let mut throttle = monitor.throttle(Duration::from_secs(2));
/// for first in (0..1_000_000).step_by(1_000) {
///     throttle.ready().await?;
///     copy_rows(first..first + 1_000).await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "a throttle does nothing until `ready` is called"]
pub struct Throttle {
    gate: Arc<Gate>,
    timeout: Duration,
    batch_start: Option<Duration>,
}

impl Throttle {
    /// Sets how long [`ready`](Self::ready) waits; 5 minutes by default. Later clones inherit it.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Waits until the next batch may be written. The first call waits for a new sample of each follower.
    ///
    /// An unknown, stale or unproven lag counts as too much. So the call also waits while there is no follower, while a
    /// follower is lost, and while a source fails. A wait that is 5 s longer than the limit is logged with its reason.
    ///
    /// # Errors
    ///
    /// - [`WaitError::Timeout`] with the reason, after the [`timeout`](Self::timeout).
    /// - [`WaitError::Unprovable`] if the source of a follower can never prove its lag.
    /// - [`WaitError::Shutdown`] once the node's shutdown has begun.
    ///
    /// # Cancel safety
    ///
    /// Cancel safe: a cancelled call admits no batch. It loses its place in the queue.
    pub async fn ready(&mut self) -> Result<(), WaitError> {
        self.end_batch();
        let Ok(start) = tokio::time::timeout(self.timeout, self.gate.admit()).await else {
            let queued = || WaitReason::new(None, "other writers are ahead in the queue");
            return Err(WaitError::Timeout(self.reason().unwrap_or_else(queued)));
        };
        self.batch_start = Some(start?);
        Ok(())
    }

    /// Why this throttle or a clone has been waiting since the last batch was admitted, for a progress report.
    pub fn reason(&self) -> Option<WaitReason> {
        lock(&self.gate.state).reason.clone()
    }

    fn end_batch(&mut self) {
        if let Some(start) = self.batch_start.take() {
            let mut state = lock(&self.gate.state);
            // The samples so far were taken before the end of this batch.
            self.gate.observe(&mut state);
            if let Some(index) = state.running.iter().position(|it| *it == start) {
                state.running.swap_remove(index);
            }
            state.written += 1;
            state.unfinished_since = None;
        }
    }
}

/// A handle for another writer.
impl Clone for Throttle {
    fn clone(&self) -> Self {
        Self {
            gate: Arc::clone(&self.gate),
            timeout: self.timeout,
            batch_start: None,
        }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.end_batch();
    }
}

/// What the clones of a throttle share.
#[derive(Debug)]
struct Gate {
    selection: Selection,
    limit: Duration,
    /// Orders the writers. Only the first one watches the samples.
    queue: tokio::sync::Mutex<()>,
    /// Locked before any lock of the monitor.
    state: Mutex<GateState>,
}

#[derive(Debug, Default)]
struct GateState {
    /// By the name of the follower.
    windows: HashMap<Arc<str>, Window>,
    /// When each running batch was admitted.
    running: Vec<Duration>,
    /// The first admission since a batch last ended.
    unfinished_since: Option<Duration>,
    /// The number of batches that have ended.
    written: u64,
    reason: Option<WaitReason>,
}

impl GateState {
    /// The number of batches that have ended, or still count as running.
    ///
    /// A running batch expires, because its writer may have finished without dropping its handle. But the writer may
    /// also wait for a lock, and commit later. So the expiry backs off exponentially while no batch ends.
    fn started(&self, limit: Duration, now: Duration) -> u64 {
        let running = self.running.iter().filter(|start| {
            let backoff = start.saturating_sub(self.unfinished_since.unwrap_or(now));
            now.saturating_sub(**start) < backoff.clamp(limit / 4, limit.saturating_mul(4))
        });
        self.written + running.count() as u64
    }
}

impl Gate {
    /// Waits until a batch may start, and returns that time.
    async fn admit(&self) -> Result<Duration, WaitError> {
        let _turn = self.queue.lock().await;
        let monitor = &self.selection.monitor;
        let mut now = monitor.now();
        let log_at = self.limit.saturating_add(now + LOG_AFTER);
        let mut has_logged = false;
        let interval = SLOWEST_POLL.min(self.limit / 20);
        wait_until(&monitor.shared, |lifecycle| {
            if matches!(lifecycle, Lifecycle::Stopping | Lifecycle::Stopped) {
                return Err(WaitError::Shutdown);
            }
            self.selection.request_poll(interval);
            now = monitor.now();
            let reason = self.try_admit(now)?;
            if let Some(reason) = &reason
                && now >= log_at
                && !mem::replace(&mut has_logged, true)
            {
                tracing::warn!(%reason, "writes are waiting for replication");
            }
            Ok(reason.is_none())
        })
        .await?;
        if has_logged {
            tracing::info!("writes are no longer waiting for replication");
        }
        Ok(now)
    }

    /// Admits a batch, or returns the reason to wait.
    fn try_admit(&self, now: Duration) -> Result<Option<WaitReason>, UnprovableLag> {
        let mut reason = self.incomplete_source();
        let mut state = lock(&self.state);
        let snapshots = self.observe(&mut state);
        let started = state.started(self.limit, now);

        for snapshot in &snapshots {
            if !is_within(snapshot, self.limit)? {
                reason.get_or_insert_with(|| beyond_limit(snapshot, self.limit));
            }
        }
        if snapshots.is_empty() {
            let message = "there is no follower";
            reason.get_or_insert_with(|| WaitReason::new(None, message));
        }
        if let Some((name, _)) = state.windows.iter().find(|(_, it)| !it.has_room(started)) {
            let message = "no sample shows yet that it has applied enough of the earlier writes";
            reason.get_or_insert_with(|| WaitReason::new(Some(name), message));
        }
        if reason.is_none() {
            state.running.push(now);
            state.unfinished_since.get_or_insert(now);
        }
        state.reason.clone_from(&reason);
        Ok(reason)
    }

    /// Adds new samples to the windows, and returns the snapshots. A follower without a proven lag loses its window.
    fn observe(&self, state: &mut GateState) -> Vec<Snapshot> {
        let now = self.selection.monitor.now();
        let mut earlier = mem::take(&mut state.windows);
        let mut snapshots = Vec::new();
        for follower in self.selection.followers() {
            let Some(snapshot) = follower.snapshot() else {
                continue;
            };
            let status = &snapshot.status;
            if let (Some(last), Some(lag)) = (snapshot.last, status.lag_duration())
                && status.is_proven()
            {
                let progress = Progress {
                    at: last.at,
                    lag,
                    applied: if last.has_positions { last.applied } else { 0 },
                    behind: if last.has_positions { last.behind } else { 0 },
                    epoch: last.epoch,
                };
                let new = || Window::new(self.limit, progress, state.written, now);
                let mut window = earlier.remove(follower.name()).unwrap_or_else(new);
                window.observe(progress, state.written, now);
                state.windows.insert(Arc::clone(&status.follower), window);
            }
            snapshots.push(snapshot);
        }
        snapshots
    }

    /// Finds a source that may have followers which the monitor does not know.
    fn incomplete_source(&self) -> Option<WaitReason> {
        let mut sources = self.selection.monitor.sources();
        sources.retain(|it| self.selection.has_leader(Some(&it.leader)));
        sources.iter().find_map(|source| {
            let state = source.state.borrow();
            let problem = match &state.error {
                None if state.polls == 0 => "no response yet; polling starts with the node",
                Some(error) if state.followers.is_empty() => error.message(),
                _ if state.unmonitored > 0 => "the monitor refused a follower; see the check",
                _ => return None,
            };
            let message = format!("source of {}: {problem}", source.leader);
            Some(WaitReason::new(None, message))
        })
    }
}

fn beyond_limit(Snapshot { status, age, .. }: &Snapshot, limit: Duration) -> WaitReason {
    let explanation = status.explain();
    let message = if status.is_proven() {
        format!("{explanation}, as of {age:.1?} ago; the limit is {limit:?}")
    } else {
        explanation
    };
    WaitReason::new(Some(&status.follower), message)
}
