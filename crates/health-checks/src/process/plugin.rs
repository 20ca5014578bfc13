//! Turns the exit code and the output of a command into an outcome, by the Monitoring Plugins
//! Development Guidelines: <https://www.monitoring-plugins.org/doc/guidelines.html>.

use health_core::integration::truncate;
use health_core::{Outcome, Status};

use super::group::{Exit, FinishedCommand};
use super::perfdata;
use super::program::StartError;
use super::streams::CapturedOutput;

/// How many bytes of the output are in the message.
const MAX_LINE: usize = 512;

pub(super) fn outcome(program: &str, ended: FinishedCommand) -> Outcome {
    let output = match ended.output {
        Ok(output) => output,
        Err(error) => {
            return Outcome::unhealthy(format!("{program}: its output cannot be read"))
                .with_error(error);
        }
    };
    let stderr = stderr(&output);
    if output.is_too_long {
        return Outcome::unhealthy(format!(
            "{program} wrote more than 1 MiB and was killed; let it write one line"
        ));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let (line, values) = split(&text);
    let outcome = match ended.exit {
        Exit::Code(code) => exit_code_outcome(program, code, line).detail("exit_code", code),
        Exit::Signal(signal) => {
            Outcome::unhealthy(format!("{program} was killed by signal {signal}"))
                .detail("signal", signal)
        }
        Exit::Lost => Outcome::unhealthy(format!(
            "{program}: its exit code is lost; no other part of the service may reap its \
             children or ignore SIGCHLD"
        )),
    };
    // The check's own details are added last, so that performance data cannot replace them.
    let own = outcome.details().clone();
    let mut outcome = perfdata::add_details(outcome, &values);
    for (key, value) in own {
        outcome = outcome.detail(key, value);
    }
    match stderr {
        Some(stderr) if outcome.status() > Status::Healthy => outcome.with_error(stderr),
        _ => outcome,
    }
}

/// The outcome of a program that was killed at its deadline.
pub(super) fn killed(program: &str, seconds: f64, ended: &FinishedCommand) -> Outcome {
    let outcome = Outcome::timeout(format!(
        "{program} did not end within {seconds:.1} s and was killed"
    ));
    match ended.output.as_ref().ok().and_then(stderr) {
        Some(stderr) => outcome.with_error(stderr),
        None => outcome,
    }
}

pub(super) fn not_started(program: &str, error: StartError) -> Outcome {
    let advice = match &error {
        StartError::NotFound(_) => "not found; install it, or give its path",
        StartError::NotExecutable(_) => "not executable for the service; correct its permissions",
        StartError::Spawn { source, .. } => match source.kind() {
            std::io::ErrorKind::NotFound => {
                "cannot be started; its interpreter or its working directory is missing"
            }
            std::io::ErrorKind::PermissionDenied => {
                "not executable for the service; correct its permissions"
            }
            _ => "cannot be started; the log says why",
        },
        StartError::Thread(_) => "cannot be started; the service has used up its threads",
    };
    Outcome::unhealthy(format!("{program}: {advice}")).with_error(error)
}

fn exit_code_outcome(program: &str, code: i32, line: &str) -> Outcome {
    // UNKNOWN proves nothing, so it is not healthy.
    let (status, state) = match code {
        0 => (Status::Healthy, "ok"),
        1 => (Status::Degraded, "warning"),
        2 => (Status::Unhealthy, "critical"),
        3 => (Status::Unhealthy, "unknown"),
        _ => {
            let advice = match code {
                126 => "it or a program that it calls cannot be executed; the log says why",
                127 => "its interpreter or a program that it calls is missing",
                _ => "plugins end with 0 to 3",
            };
            let what = format!("{program} ended with code {code}; {advice}");
            return Outcome::unhealthy(if line.is_empty() {
                what
            } else {
                format!("{what}: {line}")
            });
        }
    };
    let message = if line.is_empty() {
        format!("{program} reports {state} without a message")
    } else {
        line.to_owned()
    };
    Outcome::new(status, message)
}

/// The first line up to its `|`, and the performance data: the rest of that line, and the text
/// behind the next `|`.
fn split(text: &str) -> (&str, String) {
    let text = text.trim_start();
    let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
    let (line, mut values) = match first.split_once('|') {
        Some((line, values)) => (line, values.to_owned()),
        None => (first, String::new()),
    };
    if let Some((_, more)) = rest.split_once('|') {
        values.push('\n');
        values.push_str(more);
    }
    (truncate(line.trim_end(), MAX_LINE), values)
}

/// Formats stderr for the log; `None` if it is empty.
fn stderr(output: &CapturedOutput) -> Option<String> {
    let text = String::from_utf8_lossy(&output.stderr);
    let text = text.trim();
    (!text.is_empty()).then(|| format!("stderr: {text}"))
}

/// Converts arbitrary output into an outcome.
#[cfg(fuzzing)]
pub fn fuzz(code: i32, stdout: &[u8], stderr: &[u8]) -> Outcome {
    let output = CapturedOutput {
        stdout: stdout.to_vec(),
        stderr: stderr.to_vec(),
        is_too_long: false,
    };
    outcome(
        "fuzz",
        FinishedCommand {
            exit: Exit::Code(code),
            output: Ok(output),
        },
    )
}

#[cfg(test)]
mod tests {
    use std::io;

    use health_core::model::Cause;

    use super::*;

    fn ended(exit: Exit, stdout: &str, stderr: &str) -> FinishedCommand {
        let output = CapturedOutput {
            stdout: stdout.into(),
            stderr: stderr.into(),
            is_too_long: false,
        };
        FinishedCommand {
            exit,
            output: Ok(output),
        }
    }

    #[test]
    fn exit_codes_have_a_status() {
        use Exit::{Code, Lost, Signal};
        use Status::{Degraded, Healthy, Unhealthy};
        for (exit, stdout, status, message) in [
            (Code(0), "DISK OK\n", Healthy, "DISK OK"),
            (Code(1), "LOAD WARNING - 9\n", Degraded, "LOAD WARNING - 9"),
            (Code(2), "CRITICAL\r\nmore\n", Unhealthy, "CRITICAL"),
            (
                Code(3),
                "UNKNOWN - bad host\n",
                Unhealthy,
                "UNKNOWN - bad host",
            ),
            (Code(0), "", Healthy, "p reports ok without a message"),
            (
                Code(2),
                " \n",
                Unhealthy,
                "p reports critical without a message",
            ),
            (Code(0), "\n\nlate\n", Healthy, "late"),
            (
                Code(3),
                "| a=1",
                Unhealthy,
                "p reports unknown without a message",
            ),
            (
                Code(4),
                "",
                Unhealthy,
                "p ended with code 4; plugins end with 0 to 3",
            ),
            (
                Code(127),
                "gone",
                Unhealthy,
                "p ended with code 127; its interpreter or a program that it calls is missing: gone",
            ),
            (Signal(11), "OK", Unhealthy, "p was killed by signal 11"),
        ] {
            let outcome = outcome("p", ended(exit, stdout, ""));
            let result = (outcome.status(), outcome.message());
            assert_eq!(result, (status, message), "{exit:?} {stdout:?}");
        }
        let lost = outcome("p", ended(Lost, "OK", ""));
        assert_eq!(lost.status(), Unhealthy);
        assert!(lost.message().contains("SIGCHLD"), "{lost:?}");
    }

    #[test]
    fn performance_data_follows_a_bar() {
        for (stdout, line, keys) in [
            ("OK | a=1 b=2", "OK", "a b exit_code"),
            (
                "OK|a=1\nlong text\nmore | b=2\nc=3\n",
                "OK",
                "a b c exit_code",
            ),
            ("OK\nlong a=1 text\n", "OK", "exit_code"),
            ("OK | exit_code=7", "OK", "exit_code"),
        ] {
            let outcome = outcome("p", ended(Exit::Code(0), stdout, ""));
            assert_eq!(outcome.message(), line);
            let names: Vec<&str> = outcome.details().keys().map(String::as_str).collect();
            assert_eq!(names.join(" "), keys, "{stdout:?}");
            assert_eq!(outcome.details()["exit_code"], 0);
        }
    }

    #[test]
    fn invalid_utf_8_is_replaced_and_long_lines_are_cut() {
        let mut bytes = ended(Exit::Code(1), "", "");
        bytes.output.as_mut().unwrap().stdout = vec![b'a', 0xff, b'b'];
        assert_eq!(outcome("p", bytes).message(), "a\u{fffd}b");
        let long = "ä".repeat(MAX_LINE);
        let shown = outcome("p", ended(Exit::Code(1), &long, ""));
        assert_eq!(shown.message().len(), MAX_LINE);
    }

    #[test]
    fn stderr_is_only_logged() {
        for (exit, logged) in [
            (Exit::Code(2), true),
            (Exit::Signal(9), true),
            (Exit::Code(0), false),
        ] {
            let outcome = outcome("p", ended(exit, "", "password hunter2\n"));
            assert_eq!(outcome.error().is_some(), logged, "{exit:?}");
            assert!(!outcome.message().contains("hunter2"));
            assert!(!format!("{:?}", outcome.details()).contains("hunter2"));
        }
        let killed = killed("p", 9.94, &ended(Exit::Signal(9), "", "stuck at x"));
        assert_eq!(
            killed.message(),
            "p did not end within 9.9 s and was killed"
        );
        assert_eq!(killed.cause(), Cause::Timeout);
        assert_eq!(killed.error().unwrap().to_string(), "stderr: stuck at x");
    }

    #[test]
    fn a_flood_and_unreadable_output_are_unhealthy() {
        let mut flood = ended(Exit::Code(0), "OK", "");
        flood.output.as_mut().unwrap().is_too_long = true;
        let mut broken = ended(Exit::Code(0), "", "");
        broken.output = Err(io::Error::other("x"));
        for (end, word) in [(flood, "1 MiB"), (broken, "cannot be read")] {
            let outcome = outcome("p", end);
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert!(outcome.message().contains(word), "{outcome:?}");
        }
    }

    #[test]
    fn a_failure_to_start_names_the_remedy() {
        let spawn = |kind: io::ErrorKind| StartError::Spawn {
            program: "/private/p".into(),
            source: kind.into(),
        };
        for (error, word) in [
            (StartError::NotFound("/private/p".into()), "install it"),
            (
                StartError::NotExecutable("/private/p".into()),
                "permissions",
            ),
            (spawn(io::ErrorKind::NotFound), "interpreter"),
            (spawn(io::ErrorKind::PermissionDenied), "permissions"),
            (spawn(io::ErrorKind::Other), "the log says why"),
            (StartError::Thread(io::Error::other("x")), "threads"),
        ] {
            let outcome = not_started("p", error);
            assert_eq!(outcome.status(), Status::Unhealthy);
            assert!(outcome.message().contains(word), "{}", outcome.message());
            assert!(!outcome.message().contains("private"));
            assert!(outcome.error().is_some());
        }
    }
}
