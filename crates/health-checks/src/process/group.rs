//! Runs a command in its own process group, and kills all processes that it started.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, WaitStatus, kill_process_group, waitid,
    waitpgid,
};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::descendants::Descendants;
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

/// A command that has ended. The processes that it started are killed, and reaped if they became
/// children of this process.
#[derive(Debug)]
pub(super) struct FinishedCommand {
    pub(super) exit: Exit,
    pub(super) output: io::Result<CapturedOutput>,
}

/// A running command. Dropping this kills it and the processes that it started.
#[derive(Debug)]
pub(super) struct RunningCommand {
    group: Arc<ProcessGroup>,
    ended: oneshot::Receiver<Result<FinishedCommand, StartError>>,
}

impl RunningCommand {
    /// Starts the command that `build` returns. `build` may block. `permit` is released when all
    /// processes have ended. That may be long after the drop: a process that waits for a disk in
    /// the kernel cannot be killed.
    pub(super) fn start(
        build: impl FnOnce() -> Result<Command, StartError> + Send + 'static,
        permit: OwnedSemaphorePermit,
    ) -> Result<Self, StartError> {
        let group = Arc::new(ProcessGroup::default());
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

    /// Kills the command and the processes that it started, also if it is still starting.
    pub(super) fn kill(&self) {
        self.group.kill();
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        self.group.kill();
    }
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Starting,
    /// The command is killed as soon as it has started.
    Cancelled,
    Running(Pid, Arc<Descendants>),
    Ended,
}

#[derive(Debug, Default)]
struct ProcessGroup(Mutex<State>);

impl ProcessGroup {
    fn kill(&self) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*state {
            State::Starting => *state = State::Cancelled,
            State::Running(leader, descendants) => {
                kill_group(*leader);
                // Killed here and not by the thread of the command, because this process may end
                // before that thread runs.
                descendants.kill();
            }
            State::Cancelled | State::Ended => {}
        }
    }

    fn started(&self, leader: Pid, descendants: Arc<Descendants>) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(*state, State::Cancelled) {
            kill_group(leader);
        }
        *state = State::Running(leader, descendants);
    }

    /// Must be called before the command is reaped. After that its pid may be reused, and another process
    /// would get the signal.
    fn ended(&self, leader: Pid) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kill_group(leader);
        *state = State::Ended;
    }
}

fn kill_group(leader: Pid) {
    // The processes may have ended.
    let _ = kill_process_group(leader, Signal::KILL);
}

/// Blocks until the command has ended.
fn run(command: Command, group: &Arc<ProcessGroup>) -> Result<FinishedCommand, StartError> {
    let program = Path::new(command.get_program()).to_owned();
    let (end_reader, end_writer) = io::pipe().map_err(StartError::Pipe)?;
    let (mut child, descendants) = Descendants::spawn(command, |command| {
        command
            .process_group(0)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
    })
    .map_err(|source| StartError::Spawn { program, source })?;
    let leader = Pid::from_child(&child);
    let descendants = Arc::new(descendants);
    group.started(leader, Arc::clone(&descendants));
    let observed = Arc::clone(group);
    let watcher = Builder::new()
        .name("health-command-end".to_owned())
        .spawn(move || {
            wait_for_end(leader);
            observed.ended(leader);
            drop(end_writer);
        });
    let watcher = match watcher {
        Ok(watcher) => watcher,
        Err(error) => {
            group.kill();
            reap(leader, &descendants);
            return Err(StartError::Thread(error));
        }
    };
    let output = streams::read(child.stdout.take(), child.stderr.take(), &end_reader);
    if !matches!(
        &output,
        Ok(CapturedOutput {
            is_too_long: false,
            ..
        })
    ) {
        group.kill();
    }
    let _ = watcher.join();
    let exit = reap(leader, &descendants);
    Ok(FinishedCommand { exit, output })
}

/// Waits until the leader has ended, without reaping it.
fn wait_for_end(leader: Pid) {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    while let Err(rustix::io::Errno::INTR) = waitid(WaitId::Pid(leader), options) {}
}

/// Kills the processes that the command started, reaps those that became children of this process,
/// and then the command itself.
fn reap(leader: Pid, descendants: &Descendants) -> Exit {
    descendants.kill();
    descendants.reap();
    let mut exit = Exit::Lost;
    loop {
        match waitpgid(leader, WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid == leader => exit = decode_status(status),
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(_) => return exit,
        }
    }
}

fn decode_status(status: WaitStatus) -> Exit {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => Exit::Code(code),
        (None, Some(signal)) => Exit::Signal(signal),
        (None, None) => Exit::Lost,
    }
}
