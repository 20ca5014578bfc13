//! A child process as a step: SIGTERM asks it to end, SIGKILL follows at the deadline.

use std::io;
use std::process::ExitStatus;

#[cfg(unix)]
use nix::errno::Errno;
#[cfg(unix)]
use nix::sys::signal::{Signal, kill, killpg};
#[cfg(unix)]
use nix::unistd::{Pid, getpgid};
use tokio::process::Child;

use crate::step::{Step, StepContext, StepError};

/// How often to check whether a process group has ended. The system sends no notification.
#[cfg(unix)]
const GROUP_INTERVAL: std::time::Duration = std::time::Duration::from_millis(10);

impl Step {
    /// Sends SIGTERM to a child process and waits for its end; SIGKILL follows at the deadline. On Windows
    /// the child is killed at once.
    ///
    /// The step succeeds if the child exits with 0 or because of the SIGTERM. If the child leads a process
    /// group, both signals go to the whole group, and the step waits for all its processes.
    ///
    /// The child does not outlive its step: if the step is skipped or aborted, or it is dropped, the
    /// child is killed.
    ///
    /// ```no_run
    /// use health_shutdown::Step;
    /// let mut command = tokio::process::Command::new("sh");
    /// let child = command.args(["-c", "producer | consumer"]).process_group(0).spawn()?;
    /// let step = Step::process("pipeline", child);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn process(name: impl Into<String>, child: Child) -> Self {
        let process = Process::new(child);
        Self::new(name, |cx| process.stop(cx))
    }
}

/// A child process that is killed when it is dropped.
struct Process {
    child: Child,
    /// The process group that the child leads.
    #[cfg(unix)]
    group: Option<Pid>,
}

impl Process {
    async fn stop(mut self, cx: StepContext) -> Result<(), StepError> {
        self.terminate()?;
        let ended = cx.token().run_until_cancelled(self.wait()).await;
        match ended.transpose()? {
            Some(status) if status.success() || ended_by_sigterm(status) => Ok(()),
            Some(status) => Err(format!("the process ended with {status}").into()),
            None => {
                self.kill()?;
                let status = self.child.wait().await?;
                Err(format!("the process was killed at the deadline ({status})").into())
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails if the process has ended.
        let _ = self.kill();
    }
}

#[cfg(unix)]
impl Process {
    fn new(child: Child) -> Self {
        let pid = pid(&child);
        let group = pid.filter(|pid| getpgid(Some(*pid)) == Ok(*pid));
        Self { child, group }
    }

    fn terminate(&self) -> io::Result<()> {
        let sent = match (self.group, pid(&self.child)) {
            (Some(group), _) => killpg(group, Signal::SIGTERM),
            (None, Some(pid)) => kill(pid, Signal::SIGTERM),
            (None, None) => Ok(()),
        };
        ignore_missing(sent)
    }

    fn kill(&mut self) -> io::Result<()> {
        match self.group {
            Some(group) => ignore_missing(killpg(group, Signal::SIGKILL)),
            None => self.child.start_kill(),
        }
    }

    /// Waits for the child and its group.
    async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = self.child.wait().await?;
        while let Some(group) = self.group {
            if killpg(group, None) == Err(Errno::ESRCH) {
                // The system may give the number to another group from now on.
                self.group = None;
            } else {
                tokio::time::sleep(GROUP_INTERVAL).await;
            }
        }
        Ok(status)
    }
}

/// The process id, unless the child has ended and its id may belong to another process.
#[cfg(unix)]
fn pid(child: &Child) -> Option<Pid> {
    child.id().map(|id| Pid::from_raw(id.cast_signed()))
}

#[cfg(unix)]
fn ignore_missing(result: nix::Result<()>) -> io::Result<()> {
    match result {
        Err(Errno::ESRCH) => Ok(()),
        result => Ok(result?),
    }
}

#[cfg(unix)]
fn ended_by_sigterm(status: ExitStatus) -> bool {
    use std::os::unix::process::ExitStatusExt;

    let signal = Signal::SIGTERM as i32;
    // A shell reports the signal of its child as 128 + its number.
    status.signal() == Some(signal) || status.code() == Some(128 + signal)
}

#[cfg(not(unix))]
impl Process {
    fn new(child: Child) -> Self {
        Self { child }
    }

    fn terminate(&mut self) -> io::Result<()> {
        self.kill()
    }

    fn kill(&mut self) -> io::Result<()> {
        self.child.start_kill()
    }

    async fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait().await
    }
}

#[cfg(not(unix))]
fn ended_by_sigterm(_status: ExitStatus) -> bool {
    true
}
