//! Notifies systemd that the service is ready, alive or stopping, as `sd_notify(3)` describes.
//!
//! The `sd-notify` crate is not used, because its socket blocks, and it cannot address the abstract
//! sockets that containers use.

use std::ffi::OsStr;
use std::fmt::Write;
#[cfg(target_os = "android")]
use std::os::android::net::SocketAddrExt;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
#[cfg(any(target_os = "linux", target_os = "android"))]
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Mutex;
use std::time::Duration;
use std::{env, io, process};

use health_core::integration::peek;
use health_core::integration::util::lock;
use health_core::model::Phase;
use health_core::{Health, Probe};

use crate::report::ShutdownReport;

/// How often the state is sent if it has changed.
const INTERVAL: Duration = Duration::from_secs(1);
/// The watchdog of this crate ends the process at the deadline. systemd may do so this much later.
const MARGIN: Duration = Duration::from_secs(5);

/// The connection to systemd.
#[derive(Debug)]
pub(crate) struct SystemdNotifier {
    /// Non-blocking. A message that systemd does not accept is sent again later.
    socket: UnixDatagram,
    address: SocketAddr,
    /// The interval in which systemd expects `WATCHDOG=1`.
    watchdog: Option<Duration>,
    sent: Mutex<ServiceState>,
}

/// The state of the service that is reported to systemd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ServiceState {
    ready: bool,
    /// The deadline of the shutdown that has begun.
    stopping: Option<Duration>,
    status: String,
}

impl SystemdNotifier {
    /// `None` outside of systemd.
    pub(crate) fn from_env() -> io::Result<Option<Self>> {
        let Some(address) = env::var_os("NOTIFY_SOCKET").filter(|path| !path.is_empty()) else {
            return Ok(None);
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Some(Self {
            socket,
            address: parse_address(&address)?,
            watchdog: watchdog_interval(
                env::var("WATCHDOG_USEC").ok(),
                env::var("WATCHDOG_PID").ok(),
            ),
            sent: Mutex::default(),
        }))
    }

    /// Sends what has changed, and `WATCHDOG=1` if `is_alive`.
    pub(crate) fn notify(
        &self,
        health: &Health,
        report: impl FnOnce() -> Option<ShutdownReport>,
        deadline: Duration,
        is_alive: bool,
    ) -> io::Result<()> {
        let mut sent = lock(&self.sent);
        // Read under the lock, so that `READY=1` never follows `STOPPING=1`.
        let state = ServiceState::current(health, report(), deadline);
        let mut message = state.changes(&sent);
        if is_alive && self.watchdog.is_some() {
            message.push_str("WATCHDOG=1\n");
        }
        if !message.is_empty() {
            self.socket
                .send_to_addr(message.as_bytes(), &self.address)?;
            *sent = state;
        }
        Ok(())
    }

    /// How often to notify: three times in each interval of the watchdog, so that one message may
    /// be late.
    pub(crate) fn interval(&self) -> Duration {
        let interval = self.watchdog.map_or(INTERVAL, |watchdog| watchdog / 3);
        interval.clamp(Duration::from_millis(1), INTERVAL)
    }
}

impl ServiceState {
    fn current(health: &Health, report: Option<ShutdownReport>, deadline: Duration) -> Self {
        let Some(report) = report else {
            let verdict = peek::verdict(health, Probe::Health);
            return Self {
                ready: health.verdict(Probe::Startup).passing,
                stopping: None,
                status: health.redact(&format!("{}: {}", verdict.status, verdict.message)),
            };
        };
        let phase = report.phase.unwrap_or(Phase::Announce);
        let left = report.steps_left();
        let all = report.steps.len();
        Self {
            ready: false,
            stopping: Some(deadline),
            status: format!("stopping: phase {phase}, {left} of {all} steps left"),
        }
    }

    /// The variables that tell systemd what has changed since `sent`.
    fn changes(&self, sent: &Self) -> String {
        let mut message = String::new();
        if self.ready && !sent.ready {
            message.push_str("READY=1\n");
        }
        if let (Some(deadline), None) = (self.stopping, sent.stopping) {
            // systemd waits this long for the end of the service, also beyond `TimeoutStopSec=`
            // (sd_notify(3)). The service ends before that, at its deadline.
            let timeout = (deadline + MARGIN).as_micros();
            let _ = write!(message, "STOPPING=1\nEXTEND_TIMEOUT_USEC={timeout}\n");
        }
        if self.status != sent.status {
            // A line break would begin another variable.
            let _ = writeln!(message, "STATUS={}", self.status.replace('\n', " "));
        }
        message
    }
}

/// Parses `NOTIFY_SOCKET`: a path or, on Linux, an abstract name after an `@`.
fn parse_address(address: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(any(target_os = "linux", target_os = "android"))]
    if let Some(name) = address.as_bytes().strip_prefix(b"@") {
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(address)
}

/// The interval of systemd's watchdog, if it is on for this process.
fn watchdog_interval(usec: Option<String>, pid: Option<String>) -> Option<Duration> {
    let is_for_this_process = pid.is_none_or(|pid| pid == process::id().to_string());
    let usec = usec.filter(|_| is_for_this_process)?.parse().ok()?;
    (usec > 0).then(|| Duration::from_micros(usec))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn each_change_is_sent_once() {
        let state = |ready, stopping: Option<u64>, status: &str| ServiceState {
            ready,
            stopping: stopping.map(Duration::from_secs),
            status: status.to_owned(),
        };
        let mut sent = ServiceState::default();
        for (state, expected) in [
            (state(false, None, "starting"), "STATUS=starting\n"),
            (state(true, None, "healthy"), "READY=1\nSTATUS=healthy\n"),
            (state(true, None, "healthy"), ""),
            (
                state(false, Some(25), "stopping"),
                "STOPPING=1\nEXTEND_TIMEOUT_USEC=30000000\nSTATUS=stopping\n",
            ),
            (state(false, Some(25), "stopping"), ""),
        ] {
            assert_eq!(state.changes(&sent), expected);
            sent = state;
        }
    }

    #[test]
    fn the_environment_of_systemd_is_parsed() {
        let path = parse_address(OsStr::new("/run/systemd/notify")).unwrap();
        assert_eq!(
            path.as_pathname().unwrap().to_str(),
            Some("/run/systemd/notify")
        );
        let name = parse_address(OsStr::new("@/org/freedesktop/n")).unwrap();
        assert_eq!(name.as_abstract_name(), Some(&b"/org/freedesktop/n"[..]));
        let own = process::id().to_string();
        for (usec, pid, expected) in [
            (None, None, None),
            (Some("0"), None, None),
            (Some("3000000"), None, Some(Duration::from_secs(3))),
            (
                Some("3000000"),
                Some(own.as_str()),
                Some(Duration::from_secs(3)),
            ),
            (Some("3000000"), Some("1"), None),
        ] {
            let interval = watchdog_interval(usec.map(str::to_owned), pid.map(str::to_owned));
            assert_eq!(interval, expected, "{usec:?} {pid:?}");
        }
    }
}
