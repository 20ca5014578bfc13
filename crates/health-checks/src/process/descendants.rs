//! Kills all processes that a command started, also those in another process group or session.
//!
//! Each command gets a unique marker, which its descendants inherit as a resource limit. Unlike the
//! environment, the limit can still be read when a process is a zombie. A shell waits until the limit is set,
//! and then executes the command.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{
    Pid, PidfdFlags, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, kill_process,
    pidfd_open, pidfd_send_signal, prlimit, waitid,
};

/// The environment variable that also holds the marker, for systems on which the limit cannot be set.
const VARIABLE: &str = "HEALTH_CHECKS_COMMAND";
/// Waits for a line on stdin, and then executes its arguments.
const SHELL: [&str; 3] = ["/bin/sh", "-c", r#"read -r _ && exec "$0" "$@""#];

#[derive(Debug)]
pub(super) struct Descendants {
    marker: u64,
    /// The processes that must not be killed by the search: the command itself, and all that ran
    /// before it.
    others: HashSet<Pid>,
    /// The processes that got SIGKILL.
    killed: Mutex<HashMap<Pid, Option<OwnedFd>>>,
}

impl Descendants {
    /// Starts `command` with a new marker. `configure` sets its output and process group.
    pub(super) fn spawn(
        mut command: Command,
        configure: impl Fn(&mut Command),
    ) -> io::Result<(Child, Self)> {
        let mut descendants = Self {
            // At least 2^62: as a limit in microseconds, more than 100,000 years.
            marker: 1 << 62 | RandomState::new().hash_one(VARIABLE) >> 2,
            others: processes().collect(),
            killed: Mutex::default(),
        };
        command.env(VARIABLE, descendants.marker.to_string());
        configure(&mut command);
        let waiting = wrap_in_shell(&command).map(|mut shell| {
            configure(&mut shell);
            shell.stdin(Stdio::piped()).spawn()
        });
        let mut child = match waiting {
            Some(Ok(child)) => child,
            // An image without a shell has no scripts that leave processes behind.
            _ => command.stdin(Stdio::null()).spawn()?,
        };
        let leader = Pid::from_child(&child);
        descendants.others.insert(leader);
        descendants.set_limit(leader);
        if let Some(mut stdin) = child.stdin.take() {
            // Fails if the shell was killed.
            let _ = stdin.write_all(b"\n");
        }
        Ok((child, descendants))
    }

    /// Marks a process by `RLIMIT_RTTIME`. The limit affects only real-time processes, and the
    /// marker is so high that none reaches it.
    fn set_limit(&self, pid: Pid) {
        let limit = Rlimit {
            current: Some(self.marker),
            maximum: getrlimit(Resource::Rttime).maximum,
        };
        let _ = prlimit(Some(pid), Resource::Rttime, limit);
    }

    /// Repeats the search until it finds no new process, because each may start others until it is
    /// killed.
    pub(super) fn kill(&self) {
        let mut killed = self.killed();
        loop {
            let before = killed.len();
            for pid in self.candidates() {
                if killed.contains_key(&pid) || !self.is_marked(pid) {
                    continue;
                }
                let process = pidfd_open(pid, PidfdFlags::empty()).ok();
                // Checked again, because another process may have got the same pid.
                if self.is_marked(pid) {
                    // The process may have ended.
                    let _ = match &process {
                        Some(process) => pidfd_send_signal(process, Signal::KILL),
                        None => kill_process(pid, Signal::KILL),
                    };
                    killed.insert(pid, process);
                }
            }
            if killed.len() == before {
                return;
            }
        }
    }

    /// Waits until the killed processes have ended, and reaps those that are now children of this
    /// process. Orphans become its children if it is the first process of a container.
    pub(super) fn reap(&self) {
        let killed = std::mem::take(&mut *self.killed());
        for process in killed.values().flatten() {
            // A process of another user cannot be killed, for example one that `sudo` started.
            if pidfd_send_signal(process, Signal::KILL) == Err(Errno::PERM) {
                continue;
            }
            let mut end = [PollFd::new(process, PollFlags::IN)];
            while let Err(Errno::INTR) = poll(&mut end, None) {}
        }
        // Reaped after all have ended, because only then are their children orphans.
        for process in killed.values().flatten() {
            let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG;
            // Fails for children of other processes.
            let _ = waitid(WaitId::PidFd(process.as_fd()), options);
        }
    }

    fn killed(&self) -> MutexGuard<'_, HashMap<Pid, Option<OwnedFd>>> {
        self.killed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn candidates(&self) -> impl Iterator<Item = Pid> {
        processes().filter(|pid| !self.others.contains(pid))
    }

    fn is_marked(&self, pid: Pid) -> bool {
        ["limits", "environ"].into_iter().any(|file| {
            fs::read(format!("/proc/{}/{file}", pid.as_raw_nonzero()))
                .is_ok_and(|text| String::from_utf8_lossy(&text).contains(&self.marker.to_string()))
        })
    }
}

/// Wraps `command` in [`SHELL`]. Returns `None` if the command is neither a script with an interpreter nor a
/// binary: a shell would run such a file itself, and an empty one would pass.
fn wrap_in_shell(command: &Command) -> Option<Command> {
    let [shell, arguments @ ..] = SHELL;
    let mut magic = [0; 4];
    let read = fs::File::open(command.get_program()).and_then(|mut file| file.read(&mut magic));
    let is_program = read.is_ok() && (magic.starts_with(b"#!") || magic == *b"\x7fELF");
    if !is_program {
        return None;
    }
    let mut waiting = Command::new(shell);
    waiting
        .args(arguments)
        .arg(command.get_program())
        .args(command.get_args())
        .env_clear()
        .envs(
            command
                .get_envs()
                .filter_map(|(key, value)| Some((key, value?))),
        );
    if let Some(directory) = command.get_current_dir() {
        waiting.current_dir(directory);
    }
    Some(waiting)
}

fn processes() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}
