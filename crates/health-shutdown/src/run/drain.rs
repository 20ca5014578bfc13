//! Ends the requests and tasks that outlast their time: a last call, the cut, and a short wait for
//! their destructors.

use std::future::pending;
use std::mem;
use std::time::Duration;

use health_core::integration::emit;
use health_core::integration::requests::announce_cut;
use health_core::integration::util::lock;
use health_core::model::Phase;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout, timeout_at};

use super::with_progress_log;
use crate::clock;
use crate::plan::{TimeLeft, grace_period, time_before_notice};
use crate::progress::ShutdownProgress;
use crate::state::Inner;
use crate::tasks::{self, Origin};

/// How often the wait for the destructors tests its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Awaits `work`. In `DrainInFlight`, it tells the requests meanwhile when they are out of time.
pub(super) async fn with_last_call<F: Future>(
    shutdown: &Inner,
    left: TimeLeft,
    work: F,
) -> F::Output {
    let last_call = async {
        let time = left.limits(None, Some(Duration::MAX)).cancel;
        sleep(time_before_notice(time)).await;
        announce_cut(&shutdown.health);
        pending().await
    };
    tokio::select! {
        biased;
        output = work => output,
        never = last_call, if left.phase == Phase::DrainInFlight => never,
    }
}

/// Waits for the tasks of a phase. Then it ends the requests and tasks that remain, and waits until
/// they are dropped, because their destructors may send to a worker.
pub(super) async fn drain_tasks(shutdown: &Inner, progress: &ShutdownProgress, left: TimeLeft) {
    let last = if left.phase == Phase::DrainInFlight {
        shutdown.tasks.latest_origin()
    } else {
        Origin::LAST
    };
    let drains = (left.phase <= Phase::StopServices).then_some(Duration::MAX);
    let limit = left.limits(None, drains).abort;
    let ended = timeout(limit, shutdown.tasks.wait_up_to(last));
    let ended = with_last_call(shutdown, left, ended);
    let ended = with_progress_log(shutdown, progress, clock::instant() + limit, ended).await;

    // The sockets come first. An aborted task may end the response that it feeds, which would then
    // look complete.
    let mut servers = mem::take(&mut *lock(&shutdown.connections));
    servers.retain(|server| server.has_requests());
    for server in &servers {
        server.cut();
    }
    let tasks = match ended {
        Ok(()) => Vec::new(),
        Err(_) => tasks::abort(&shutdown.tasks, last, progress, &shutdown.log),
    };

    // A handler may block its thread, or ignore its WebSocket. The later steps pay for that wait.
    let limit = grace_period(shutdown.deadline.saturating_sub(progress.elapsed()));
    let end = (clock::instant() + limit).into();
    let dropped = async {
        while servers.iter().any(|server| server.has_requests())
            || !tasks.iter().all(AbortHandle::is_finished)
        {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout_at(end, dropped).await.is_err() && !limit.is_zero() {
        shutdown.log.write(|| {
            emit::warn!("some requests or tasks keep running although they were cut off");
        });
    }

    // A destructor cannot wait, so it may send from a new task. A slower task runs beside the workers.
    if left.phase == Phase::DrainInFlight {
        let _ = timeout_at(end, shutdown.tasks.wait_after_cut()).await;
    }
}
