//! A child process as a step: SIGTERM asks it to exit, SIGKILL follows at the deadline.

use std::io;
use std::process::ExitStatus;

use process_wrap::tokio::{ChildWrapper, CommandWrap};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};

use crate::step::{Step, StepContext, StepError};

impl Step {
    /// Sends SIGTERM to a child's process group, and waits for all its processes; SIGKILL follows at the
    /// deadline. On Windows they are killed at once.
    ///
    /// The step succeeds if the child exits with 0 or because of the SIGTERM. If the step is skipped,
    /// aborted or dropped, the group is killed.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// use health_shutdown::{ChildProcess, Step};
    ///
    /// let mut command = tokio::process::Command::new("sh");
    /// command.args(["-c", "producer | consumer"]);
    /// let step = Step::process("pipeline", ChildProcess::spawn(command)?);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn process(name: impl Into<String>, child: ChildProcess) -> Self {
        Self::new(name, |cx| child.stop(cx))
    }
}

/// A child in its own process group (on Windows, a job object), for [`Step::process`].
///
/// Dropping it kills the group. The group does not receive the terminal's Ctrl-C, and cannot read from
/// the terminal. In a container, run the service under an init process, such as `tini` or
/// `docker run --init`, which reaps orphaned processes.
#[derive(Debug)]
#[must_use = "dropping it kills the process"]
pub struct ChildProcess {
    /// The child's stdin, if it is piped.
    pub stdin: Option<ChildStdin>,
    /// The child's stdout, if it is piped.
    pub stdout: Option<ChildStdout>,
    /// The child's stderr, if it is piped.
    pub stderr: Option<ChildStderr>,
    group: Box<dyn ChildWrapper>,
    /// The system may reuse the id of a group that has exited.
    has_exited: bool,
}

impl ChildProcess {
    /// Starts `command`. Must be called within a tokio runtime.
    ///
    /// # Errors
    ///
    /// The program cannot be started.
    pub fn spawn(command: Command) -> io::Result<Self> {
        let mut command = CommandWrap::from(command);
        #[cfg(unix)]
        command.wrap(process_wrap::tokio::ProcessGroup::leader());
        #[cfg(windows)]
        command.wrap(process_wrap::tokio::JobObject);
        let mut group = command.spawn()?;
        Ok(Self {
            stdin: group.stdin().take(),
            stdout: group.stdout().take(),
            stderr: group.stderr().take(),
            group,
            has_exited: false,
        })
    }

    async fn stop(mut self, cx: StepContext) -> Result<(), StepError> {
        // The child may be waiting for the end of its input.
        self.stdin = None;
        let Some(failure) = cx
            .token()
            .run_until_cancelled(self.terminate())
            .await
            .transpose()?
        else {
            self.group.start_kill()?;
            let status = self.group.wait().await?;
            return Err(format!("the process was killed at the deadline ({status})").into());
        };
        self.has_exited = true;
        match failure {
            Some(status) => Err(format!("the process ended with {status}").into()),
            None => Ok(()),
        }
    }

    /// Stops the group, and waits for it. Returns the child's status if that is a failure.
    #[cfg(unix)]
    async fn terminate(&mut self) -> io::Result<Option<ExitStatus>> {
        use std::os::unix::process::ExitStatusExt;

        use nix::{libc::SIGTERM, sys::signal::killpg, unistd::Pid};

        let id = self.group.id().map(|id| Pid::from_raw(id.cast_signed()));
        // On macOS this fails if the child has exited. Other failures are reported at the deadline.
        let _ = self.group.signal(SIGTERM);
        let status = self.group.wait().await?;
        // The system reports only the exits of direct children.
        while id.is_some_and(|id| killpg(id, None).is_ok()) {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        // A shell reports the signal of its child as 128 + its number.
        let by_sigterm = status.signal() == Some(SIGTERM) || status.code() == Some(128 + SIGTERM);
        Ok((!status.success() && !by_sigterm).then_some(status))
    }

    #[cfg(not(unix))]
    async fn terminate(&mut self) -> io::Result<Option<ExitStatus>> {
        self.group.start_kill()?;
        self.group.wait().await.map(|_| None)
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        if !self.has_exited {
            // This fails if all processes have exited.
            let _ = self.group.start_kill();
        }
    }
}
