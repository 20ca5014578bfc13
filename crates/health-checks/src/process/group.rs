//! Runs a command in its own process group, on a dedicated thread: starting and reaping it may block.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Builder;

use process_wrap::std::{ChildWrapper, CommandWrap, ProcessGroup};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::program::StartError;
use super::streams::{self, CapturedOutput};

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exit {
    Code(i32),
    Signal(i32),
    /// Another part of this process reaped it, or ignores SIGCHLD.
    Lost,
}

impl From<ExitStatus> for Exit {
    fn from(status: ExitStatus) -> Self {
        let signal = status.signal().map_or(Self::Lost, Self::Signal);
        status.code().map_or(signal, Self::Code)
    }
}

/// A command that has exited, and whose process group was killed.
#[derive(Debug)]
pub(super) struct FinishedCommand {
    pub(super) exit: Exit,
    pub(super) output: io::Result<CapturedOutput>,
}

/// A running command. Dropping this kills its process group.
#[derive(Debug)]
pub(super) struct RunningCommand {
    group: Arc<Mutex<Group>>,
    ended: oneshot::Receiver<Result<FinishedCommand, StartError>>,
}

impl RunningCommand {
    /// Starts the command that `build` returns. `build` may block. `permit` is released when the
    /// command has been reaped. That may be long after the drop: a process that waits for a disk in
    /// the kernel cannot be killed.
    pub(super) fn start(
        build: impl FnOnce() -> Result<Command, StartError> + Send + 'static,
        permit: OwnedSemaphorePermit,
    ) -> Result<Self, StartError> {
        let group = Arc::default();
        let (sender, ended) = oneshot::channel();
        let owned = Arc::clone(&group);
        Builder::new()
            .name("health-command".to_owned())
            .spawn(move || {
                let ended = build().and_then(|command| run(command, &owned));
                drop(permit);
                // The receiver is gone if the run was dropped.
                let _ = sender.send(ended);
            })
            .map_err(StartError::Thread)?;
        Ok(Self { group, ended })
    }

    /// Waits until the command has ended; `None` if its thread panicked. Cancel safe.
    pub(super) async fn ended(&mut self) -> Option<Result<FinishedCommand, StartError>> {
        (&mut self.ended).await.ok()
    }

    /// Kills the process group, also if the command is still starting.
    pub(super) fn kill(&self) {
        lock(&self.group).kill();
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The run kills the group directly, because the service may exit before the command's thread wakes.
#[derive(Debug, Default)]
struct Group {
    /// `None` before the start, and once the group's id may be reused.
    child: Option<Box<dyn ChildWrapper>>,
    is_killed: bool,
}

impl Group {
    fn kill(&mut self) {
        self.is_killed = true;
        if let Some(child) = &mut self.child {
            // This fails if all processes have exited.
            let _ = child.start_kill();
        }
    }

    /// Whether the command itself is running, and may continue.
    fn is_running(&mut self) -> bool {
        let status = self.child.as_mut().map(|it| it.inner_mut().try_wait());
        !self.is_killed && matches!(status, Some(Ok(None)))
    }
}

fn lock(group: &Mutex<Group>) -> MutexGuard<'_, Group> {
    group.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Blocks until the command has exited.
fn run(mut command: Command, group: &Mutex<Group>) -> Result<FinishedCommand, StartError> {
    let program = command.get_program().into();
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = CommandWrap::from(command)
        .wrap(ProcessGroup::leader())
        .spawn()
        .map_err(|source| StartError::Spawn { program, source })?;
    let (stdout, stderr) = (child.stdout().take(), child.stderr().take());
    lock(group).child = Some(child);
    let output = streams::read(stdout, stderr, || lock(group).is_running());
    lock(group).kill();
    let child = lock(group).child.take();
    let status = child.and_then(|mut child| child.wait().ok());
    let exit = status.map_or(Exit::Lost, Exit::from);
    Ok(FinishedCommand { exit, output })
}
