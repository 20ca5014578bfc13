//! The check that runs an external command.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};
use tokio::sync::Semaphore;

use super::group::RunningCommand;
use super::plugin;
use super::program::{self, StartError};
use crate::clock;
use crate::duration::millis;
use crate::invalid::InvalidCheck;
use crate::path::absolute;

const NAME: &str = "command";
/// A command is not started more often than this.
const MIN_INTERVAL: Duration = Duration::from_secs(1);
/// How much of a run's time is reserved for killing and reaping the command, which takes a while on
/// a busy machine.
const KILL_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs an external command, such as a monitoring plugin.
///
/// No shell interprets the arguments. By the [Monitoring Plugins Development Guidelines], exit code 0
/// is healthy, 1 degraded, and 2 and 3 are unhealthy. So is any other code, and an end by a signal.
///
/// **Output.** The first line of stdout up to a `|` is the message. The performance data behind it
/// becomes details with the unit in the name: `time=0.2s` becomes `time_seconds`. Stderr goes to the
/// log if the command is not healthy. A command that writes more than 1 MiB is killed, and
/// unhealthy.
///
/// **Processes.** The command runs in its own process group. The group is killed when the command
/// exits, shortly before the deadline, and when the run is cancelled. A process that leaves the group,
/// as daemons, `setsid` and `timeout` without `--foreground` do, keeps running; the check does not wait
/// for it. A command that waits for a disk in the kernel, or runs as another user, cannot be killed.
/// Until it exits, the check times out and starts no other command.
///
/// **Containers.** Run the service under an init process, such as `tini` or `docker run --init`. It
/// reaps the processes that left the group, which would otherwise remain as zombies.
///
/// **Environment.** It contains only `PATH` (of the service, or `/usr/local/bin:/usr/bin:/bin`) and
/// `LC_ALL=C`. Stdin is empty.
///
/// Arguments and the values of variables are in no message, as they may be passwords. Other users of
/// the machine can read the arguments of a running command, but not its environment.
///
/// Registered as `command`, every 60 s (at least 1 s), with a timeout of 10 s, the default of the
/// guidelines. Give each command its own name.
///
/// [Monitoring Plugins Development Guidelines]: https://www.monitoring-plugins.org/doc/guidelines.html
///
/// # Examples
///
/// ```
/// use health_checks::process::CommandCheck;
/// use health_core::CheckExt;
///
/// let disks = CommandCheck::new("/usr/lib/nagios/plugins/check_disk")?
///     .args(["-w", "10%", "-c", "5%", "-p", "/"])?
///     .named("plugin-disks");
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone)]
#[must_use = "a check does nothing until it is registered"]
pub struct CommandCheck {
    program: PathBuf,
    args: Vec<OsString>,
    env: Vec<(OsString, OsString)>,
    directory: Option<PathBuf>,
}

impl CommandCheck {
    /// Runs `program`: a name to be found in `PATH`, or a path. A relative path starts from the
    /// current working directory. The program need not exist yet.
    ///
    /// # Errors
    ///
    /// Fails if `program` has no file name, or has a zero byte.
    pub fn new(program: impl Into<PathBuf>) -> Result<Self, InvalidCheck> {
        let program = program.into();
        let bytes = program.as_os_str().as_bytes();
        if program.file_name().is_none() || bytes.contains(&0) {
            return Err(invalid(format!(
                "cannot run the program `{}`; give a name or a path",
                program.display()
            )));
        }
        let program = if bytes.contains(&b'/') {
            absolute(NAME, program)?
        } else {
            program
        };
        Ok(Self {
            program,
            args: Vec::new(),
            env: Vec::new(),
            directory: None,
        })
    }

    /// Adds arguments.
    ///
    /// # Errors
    ///
    /// Fails if an argument has a zero byte.
    pub fn args<A: Into<OsString>>(
        mut self,
        args: impl IntoIterator<Item = A>,
    ) -> Result<Self, InvalidCheck> {
        self.args.extend(args.into_iter().map(Into::into));
        match self.args.iter().position(|arg| has_nul(arg)) {
            Some(at) => Err(invalid(format!(
                "argument {} contains a zero byte; remove it",
                at + 1
            ))),
            None => Ok(self),
        }
    }

    /// Sets an environment variable. The name consists of letters, digits and `_`, as POSIX recommends.
    ///
    /// # Errors
    ///
    /// Fails if the name is malformed, or the value has a zero byte.
    pub fn env(
        mut self,
        key: impl Into<OsString>,
        value: impl Into<OsString>,
    ) -> Result<Self, InvalidCheck> {
        let (key, value) = (key.into(), value.into());
        if !is_identifier(key.as_bytes()) || has_nul(&value) {
            // The part behind a `=` may be a password.
            let name = key.as_bytes().split(|byte| *byte == b'=').next();
            return Err(invalid(format!(
                "cannot set the variable `{}`; give a name of letters, digits and `_`, and no zero bytes",
                OsStr::from_bytes(name.unwrap_or_default()).display()
            )));
        }
        self.env.push((key, value));
        Ok(self)
    }

    /// Copies a variable of the service, if it is set.
    ///
    /// # Errors
    ///
    /// As for [`env`](Self::env).
    pub fn inherit_env(self, key: impl Into<OsString>) -> Result<Self, InvalidCheck> {
        let key = key.into();
        match std::env::var_os(&key) {
            Some(value) => self.env(key, value),
            None => Ok(self),
        }
    }

    /// Sets the working directory of the command; by default that of the service.
    ///
    /// # Errors
    ///
    /// Fails if the path is relative, or has a zero byte.
    pub fn current_dir(mut self, directory: impl Into<PathBuf>) -> Result<Self, InvalidCheck> {
        let directory = directory.into();
        if !directory.is_absolute() || has_nul(directory.as_os_str()) {
            return Err(invalid(format!(
                "cannot work in `{}`; give an absolute path",
                directory.display()
            )));
        }
        self.directory = Some(directory);
        Ok(self)
    }

    /// Builds the command. May block while it searches for the program.
    fn build(&self) -> Result<Command, StartError> {
        let own = self.env.iter().rev().find(|(key, _)| key == "PATH");
        let path = own
            .map(|(_, path)| path.clone())
            .or_else(|| std::env::var_os("PATH"))
            .unwrap_or_else(|| program::DEFAULT_PATH.into());
        let mut command = Command::new(program::find(&self.program, &path)?);
        command
            .args(&self.args)
            .env_clear()
            .env("LC_ALL", "C")
            .env("PATH", path)
            .envs(self.env.iter().map(|(key, value)| (key, value)));
        if let Some(directory) = &self.directory {
            command.current_dir(directory);
        }
        Ok(command)
    }
}

impl From<CommandCheck> for Registration {
    fn from(check: CommandCheck) -> Self {
        let run = CommandRunner {
            name: file_name(&check.program),
            command: Arc::new(check),
            permits: Arc::new(Semaphore::new(1)),
        };
        Registration::new(NAME, run)
            .description("an external command")
            .min_interval(MIN_INTERVAL)
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(10))
    }
}

/// Omits arguments and the values of variables, which may be passwords.
impl fmt::Debug for CommandCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let env: Vec<_> = self.env.iter().map(|(key, _)| key).collect();
        f.debug_struct("CommandCheck")
            .field("program", &self.program)
            .field("args", &self.args.len())
            .field("env", &env)
            .field("directory", &self.directory)
            .finish()
    }
}

struct CommandRunner {
    /// The program's name, for messages.
    name: String,
    command: Arc<CommandCheck>,
    /// The one permit is held by a command until it is reaped.
    permits: Arc<Semaphore>,
}

#[async_trait]
impl Check for CommandRunner {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::instant();
        let until = tokio::time::Instant::from_std(clock::shortly_before(
            begin,
            cx.deadline(),
            KILL_TIMEOUT,
        ));
        let Ok(Ok(permit)) =
            tokio::time::timeout_at(until, Arc::clone(&self.permits).acquire_owned()).await
        else {
            return Outcome::timeout(format!(
                "{}: an earlier command was killed, but has not ended; it may wait for a disk",
                self.name
            ));
        };
        let command = Arc::clone(&self.command);
        let mut running = match RunningCommand::start(move || command.build(), permit) {
            Ok(running) => running,
            Err(error) => return plugin::not_started(&self.name, error),
        };
        let in_time = tokio::time::timeout_at(until, running.ended()).await;
        let killed = in_time.is_err();
        let ended = if let Ok(ended) = in_time {
            ended
        } else {
            running.kill();
            running.ended().await
        };
        let taken = clock::instant().saturating_duration_since(begin);
        match ended {
            Some(Ok(ended)) if killed => plugin::killed(&self.name, taken.as_secs_f64(), &ended),
            Some(Ok(ended)) => {
                plugin::outcome(&self.name, ended).detail("latency_ms", millis(taken))
            }
            Some(Err(error)) => plugin::not_started(&self.name, error),
            None => Outcome::unhealthy(format!("{}: its thread panicked", self.name)),
        }
    }
}

fn file_name(program: &std::path::Path) -> String {
    let name = program.file_name().unwrap_or(program.as_os_str());
    name.to_string_lossy().into_owned()
}

fn is_identifier(name: &[u8]) -> bool {
    !name.first().is_none_or(u8::is_ascii_digit)
        && name
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

fn has_nul(text: &OsStr) -> bool {
    text.as_bytes().contains(&0)
}

fn invalid(problem: String) -> InvalidCheck {
    InvalidCheck::new(NAME, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_commands_are_refused() {
        for (program, good) in [
            ("true", true),
            ("/bin/true", true),
            ("./plugin", true),
            ("", false),
            ("/", false),
            ("..", false),
            ("a\0b", false),
        ] {
            assert_eq!(CommandCheck::new(program).is_ok(), good, "{program:?}");
        }
        let check = CommandCheck::new("true").unwrap();
        let refused = check.clone().args(["secret", "se\0cret"]).unwrap_err();
        assert_eq!(
            refused.to_string(),
            "command: argument 2 contains a zero byte; remove it"
        );
        for (key, value, name) in [
            ("A", "", None),
            ("A", "b=c", None),
            ("", "hunter2", Some("")),
            ("A=hunter2", "", Some("A")),
            ("A=hunter2=hunter2", "hunter2", Some("A")),
            ("=hunter2", "hunter2", Some("")),
            ("A\0", "hunter2", Some("A\u{fffd}")),
            ("a.b", "hunter2", Some("a.b")),
            ("1", "hunter2", Some("1")),
            ("_1", "", None),
            ("A", "hunter2\0", Some("A")),
        ] {
            let refused = check.clone().env(key, value).err();
            let expected = name.map(|name| {
                format!("command: cannot set the variable `{name}`; give a name of letters, digits and `_`, and no zero bytes")
            });
            assert_eq!(
                refused.map(|refused| refused.to_string()),
                expected,
                "{key:?} {value:?}"
            );
        }
        for (directory, good) in [("/", true), ("data", false), ("", false)] {
            let set = check.clone().current_dir(directory);
            assert_eq!(set.is_ok(), good, "{directory:?}");
        }
    }

    #[test]
    fn paths_become_absolute_and_names_do_not() {
        assert!(CommandCheck::new("./plugin").unwrap().program.is_absolute());
        assert!(!CommandCheck::new("plugin").unwrap().program.is_absolute());
    }

    #[test]
    fn debug_output_has_no_secrets() {
        let check = CommandCheck::new("/opt/check_login")
            .and_then(|check| check.args(["-p", "hunter2"]))
            .and_then(|check| check.env("TOKEN", "hunter3"))
            .unwrap();
        let printed = format!("{check:?}");
        assert!(printed.contains("check_login") && printed.contains("TOKEN"));
        assert!(!printed.contains("hunter"), "{printed}");
    }
}
