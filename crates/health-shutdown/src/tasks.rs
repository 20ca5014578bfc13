//! Tracks the tasks of [`Shutdown::spawn_task`](crate::Shutdown::spawn_task), so that the shutdown
//! can wait for them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use health_core::integration::emit;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::timeout;

use crate::log::BackgroundLog;
use crate::progress::ShutdownProgress;

/// How many names the report lists.
const MAX_NAMES: usize = 5;

/// The tasks that are running. Waiters are notified when the oldest one ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tasks(watch::Sender<Registry>);

#[derive(Debug, Default)]
struct Registry {
    /// By ID, so the oldest task comes first.
    running: BTreeMap<u64, Task>,
    next_id: u64,
}

#[derive(Debug)]
struct Task {
    name: Cow<'static, str>,
    /// `None` while the task is being spawned.
    handle: Option<AbortHandle>,
}

/// Removes a task from the registry when its future is dropped.
struct TaskGuard {
    tasks: Tasks,
    id: u64,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.tasks.0.send_if_modified(|registry| {
            let was_oldest = registry.oldest() == Some(self.id);
            registry.running.remove(&self.id);
            was_oldest
        });
    }
}

impl Registry {
    fn oldest(&self) -> Option<u64> {
        self.running.keys().next().copied()
    }
}

impl Tasks {
    pub(crate) fn spawn<F>(
        &self,
        runtime: &Handle,
        name: Cow<'static, str>,
        work: F,
    ) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        // The task is registered first, because it may end before `spawn` returns.
        let mut id = 0;
        self.update(|registry| {
            id = registry.next_id;
            registry.next_id += 1;
            registry.running.insert(id, Task { name, handle: None });
        });

        let tasks = self.clone();
        let guard = TaskGuard { tasks, id };
        let spawned = runtime.spawn(async move {
            let _guard = guard;
            work.await
        });

        self.update(|registry| {
            if let Some(task) = registry.running.get_mut(&id) {
                task.handle = Some(spawned.abort_handle());
            }
        });
        spawned
    }

    /// Waits for the tasks that have been spawned so far, but not for later ones.
    #[cfg(feature = "actix")]
    pub(crate) async fn wait_for_current(&self) {
        let end = self.0.borrow().next_id;
        self.wait_for_ids_below(end).await;
    }

    /// Names the running tasks for the report.
    pub(crate) fn describe(&self) -> Vec<String> {
        describe(self.0.borrow().running.values().map(|task| &*task.name))
    }

    async fn wait_for_ids_below(&self, end: u64) {
        let have_ended = |registry: &Registry| registry.oldest().is_none_or(|id| id >= end);
        let _ = self.0.subscribe().wait_for(have_ended).await;
    }

    /// Aborts and forgets the running tasks, and names them for the report.
    fn abort(&self) -> Vec<String> {
        let mut aborted = BTreeMap::new();
        self.0
            .send_modify(|registry| aborted = mem::take(&mut registry.running));

        for handle in aborted.values().filter_map(|task| task.handle.as_ref()) {
            handle.abort();
        }
        describe(aborted.values().map(|task| &*task.name))
    }

    /// Changes the registry without notifying the waiters.
    fn update(&self, change: impl FnOnce(&mut Registry)) {
        self.0.send_if_modified(|registry| {
            change(registry);
            false
        });
    }
}

/// Waits at most `limit` until no task is running. The remaining tasks are aborted, so that they
/// release the senders of the workers' queues.
pub(crate) async fn drain(
    tasks: &Tasks,
    limit: Duration,
    progress: &ShutdownProgress,
    log: &BackgroundLog,
) {
    let ended = timeout(limit, tasks.wait_for_ids_below(u64::MAX)).await;
    if ended.is_ok() {
        return;
    }

    for task in tasks.abort() {
        let task = progress.redact(&task);
        progress.update(|report, _| report.overrun_by([task.clone()]));
        log.write(move || emit::error!("aborted {task} for lack of time"));
    }
}

/// Counts the tasks of each name. The names of the oldest tasks come first.
fn describe<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let mut counts: Vec<(&str, usize)> = Vec::new();
    let mut others = 0_usize;
    for name in names {
        if let Some((_, count)) = counts.iter_mut().find(|(known, _)| *known == name) {
            *count += 1;
        } else if counts.len() < MAX_NAMES {
            counts.push((name, 1));
        } else {
            others += 1;
        }
    }

    let listed = counts.into_iter().map(|(name, count)| match count {
        1 => format!("the task `{name}`"),
        _ => format!("{count} tasks named `{name}`"),
    });
    let others = (others > 0).then(|| format!("{others} more of the tasks"));
    listed.chain(others).collect()
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[test]
    fn the_report_counts_the_tasks_of_the_first_names() {
        for (names, expected) in [
            ("", ""),
            ("mail", "the task `mail`"),
            ("mail audit mail", "2 tasks named `mail`; the task `audit`"),
            (
                "a b c d e f g a",
                "2 tasks named `a`; the task `b`; the task `c`; the task `d`; the task `e`; \
                 2 more of the tasks",
            ),
        ] {
            assert_eq!(describe(names.split_whitespace()).join("; "), expected);
        }
    }

    #[tokio::test]
    async fn a_task_leaves_nothing_behind_however_it_ends() {
        let tasks = Tasks::default();
        let runtime = Handle::current();
        let _stuck = tasks.spawn(&runtime, "stuck".into(), pending::<()>());

        for number in 0..10_000 {
            let done = tasks.spawn(&runtime, format!("mail {number}").into(), async {});
            done.await.unwrap();
        }
        let panics = tasks.spawn(&runtime, "panics".into(), async { panic!("in a task") });
        assert!(panics.await.is_err_and(|error| error.is_panic()));
        let aborted = tasks.spawn(&runtime, "aborted".into(), pending::<()>());
        aborted.abort();
        assert!(aborted.await.unwrap_err().is_cancelled());

        assert_eq!(tasks.describe(), ["the task `stuck`"]);
    }
}
