//! Detects from a dedicated thread that the application's runtime is blocked.

use std::sync::atomic::Ordering;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use tokio::runtime::Handle;

use crate::driver::Shared;
use crate::health::Health;
use crate::log::{LogTarget, PendingLogs};
use crate::model::status::Lifecycle;
use crate::sync::{lock, spawn_thread};

const TICK: Duration = Duration::from_secs(1);
/// How many changes may wait for a blocked log. Later ones are not logged.
const MAX_PENDING_LOGS: usize = 64;

/// Watches `runtime` until the node stops or is dropped. Only the first successful call for a
/// node has an effect.
///
/// A thread spawns an empty task on the runtime once a second. If that task has not run for 3 s
/// while the node is running, readiness fails; after 10 s liveness fails too. The thread counts its
/// own ticks, so a suspended process is not mistaken for a stall.
///
/// The task also wakes a parked thread of the runtime. Otherwise one task that blocks its thread
/// can stop all timers of an idle runtime (tokio-rs/tokio#4730).
///
/// # Errors
///
/// The system refuses a thread.
pub fn watch_runtime(health: &Health, runtime: Handle) -> io::Result<()> {
    let shared = health.shared();
    let mut is_watched = lock(&shared.is_runtime_watched);
    if *is_watched {
        return Ok(());
    }

    // The log may block for the same reason as the application.
    let (logs, pending) = sync_channel::<PendingLogs>(MAX_PENDING_LOGS);
    let log = LogTarget::current();
    spawn_thread("health-stall-log", move || {
        for lines in pending {
            log.in_scope(|| lines.write());
        }
    })?;

    let shared = Arc::downgrade(shared);
    spawn_thread("health-stall", move || watch(&shared, &runtime, &logs))?;
    *is_watched = true;
    Ok(())
}

/// How long the [watched](watch_runtime) runtime has not responded, in whole seconds. Zero if none
/// is watched.
pub fn runtime_stall(health: &Health) -> Duration {
    TICK * health.shared().stalled_ticks.load(Ordering::Relaxed)
}

fn watch(shared: &Weak<Shared>, runtime: &Handle, logs: &SyncSender<PendingLogs>) {
    let mut probe = runtime.spawn(async {});
    // The application may block while it starts. Those ticks do not count for the probes.
    let mut ticks_while_running = 0;
    loop {
        thread::sleep(TICK);
        let Some(shared) = shared.upgrade() else {
            return;
        };
        let lifecycle = shared.verdicts.load().lifecycle;
        if lifecycle == Lifecycle::Stopped {
            return;
        }
        if probe.is_finished() {
            probe = runtime.spawn(async {});
            shared.stalled_ticks.store(0, Ordering::Relaxed);
            ticks_while_running = 0;
        } else {
            shared.stalled_ticks.fetch_add(1, Ordering::Relaxed);
            ticks_while_running += u32::from(lifecycle == Lifecycle::Running);
        }
        let stall = TICK * ticks_while_running;
        let lines = shared.update_deferring_logs(|engine, now| engine.set_stall(stall, now));
        if !lines.0.is_empty() {
            let _ = logs.try_send(lines);
        }
    }
}
