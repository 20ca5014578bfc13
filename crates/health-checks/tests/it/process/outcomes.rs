//! How commands end, their environment, and the messages.

use std::time::Duration;

use health_checks::process::CommandCheck;
use health_core::{CheckExt, CheckStatus, Registration, model::Cause};

use crate::harness::result;
use crate::support::detail;

/// A command that runs a shell script.
fn script(text: &str) -> CommandCheck {
    CommandCheck::new("/bin/sh")
        .unwrap()
        .args(["-c", text])
        .unwrap()
}

#[tokio::test]
async fn exit_codes_have_the_meaning_of_plugins() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    for (text, status, message) in [
        ("echo fine", Healthy, "fine"),
        ("echo hm; exit 1", Degraded, "hm"),
        ("echo bad; exit 2", Unhealthy, "bad"),
        ("echo what; exit 3", Unhealthy, "what"),
        (
            "exit 4",
            Unhealthy,
            "sh ended with code 4; plugins end with 0 to 3",
        ),
        ("kill -SEGV $$", Unhealthy, "sh was killed by signal 11"),
        ("echo 'ok|a=1s'; echo more", Healthy, "ok"),
    ] {
        let state = result(script(text)).await;
        assert_eq!((state.status, &*state.message), (status, message), "{text}");
        assert!(detail(&state, "latency_ms").is_f64(), "{state:?}");
    }
}

#[tokio::test]
async fn a_command_that_does_not_start_has_a_reason() {
    let directory = tempfile::TempDir::new().unwrap();
    // Another process writes the files, because a file that is open for writing cannot be executed.
    let made = std::process::Command::new("/bin/sh")
        .args([
            "-c",
            "touch plain empty; echo '#!/no/such/interpreter' > lost; chmod +x empty lost",
        ])
        .current_dir(directory.path())
        .status()
        .unwrap();
    assert!(made.success());
    let file = |name: &str| directory.path().join(name);
    for (program, word) in [
        ("no-such-program".into(), "install it"),
        ("/no/such/program".into(), "install it"),
        (file("plain"), "not executable"),
        (file("lost"), "interpreter"),
        // A shell would run this file, and it would pass.
        (file("empty"), "cannot be started"),
    ] {
        let state = result(CommandCheck::new(&program).unwrap()).await;
        assert_eq!(state.status, CheckStatus::Unhealthy, "{state:?}");
        assert!(state.message.contains(word), "{state:?}");
        let directory = directory.path().to_string_lossy();
        assert!(!state.message.contains(&*directory), "{state:?}");
    }
    let elsewhere = script("true").current_dir("/no/such").unwrap();
    assert!(
        result(elsewhere)
            .await
            .message
            .contains("working directory")
    );
}

#[tokio::test]
async fn arguments_are_not_interpreted() {
    let text = "$(id) `id` ; id > /dev/null & * | ' \"";
    let check = CommandCheck::new("echo").unwrap().args([text]).unwrap();
    let state = result(check).await;
    // The text after the bar is performance data, as for plugins.
    assert_eq!(state.message, text.split(" |").next().unwrap());
}

#[tokio::test]
async fn only_the_given_environment_is_passed() {
    let names = "env | cut -d= -f1 | sort | tr '\\n' ' '";
    // The shell sets some variables itself.
    let state = result(script(names)).await;
    let names = state.message.trim_end();
    assert_eq!(names, "LC_ALL PATH PWD");
    let given = script("echo $A $LC_ALL $PWD; cat")
        .env("A", "b")
        .and_then(|check| check.env("LC_ALL", "C.UTF-8"))
        .and_then(|check| check.inherit_env("NO_SUCH_VARIABLE"))
        .and_then(|check| check.current_dir("/usr"))
        .unwrap();
    // `cat` ends at once, because the standard input is empty.
    assert_eq!(result(given).await.message, "b C.UTF-8 /usr");
}

#[tokio::test]
async fn long_output_is_read_and_endless_output_ends_the_command() {
    let both = "echo first; i=0; while [ $i -lt 300 ]; do i=$((i+1)); \
                printf '%01000d\\n' 0; printf '%01000d\\n' 0 >&2; done; exit 1";
    let state = result(script(both)).await;
    assert_eq!(state.message, "first");
    assert_eq!(state.status, CheckStatus::Degraded);
    for endless in ["yes", "yes >&2", "cat /dev/zero"] {
        let state = result(script(endless)).await;
        assert_eq!(state.cause, Cause::Reported, "{state:?}");
        assert!(state.message.contains("1 MiB"), "{state:?}");
    }
}

#[tokio::test]
async fn passwords_are_not_shown() {
    let check = script("echo oops >&2; exit 9")
        .args(["hunter2"])
        .and_then(|check| check.env("PASSWORD", "hunter3"))
        .unwrap();
    let state = result(check).await;
    assert!(!format!("{state:?}").contains("hunter"), "{state:?}");
}

#[test]
fn defaults_can_be_overridden() {
    let registration: Registration = script("true").into();
    let spec = registration.spec();
    assert_eq!(spec.name, "command");
    assert_eq!(spec.interval, Duration::from_secs(60));
    assert_eq!(spec.timeout, Duration::from_secs(10));
    let too_frequent = registration.interval(Duration::from_millis(1));
    assert_eq!(too_frequent.spec().interval, Duration::from_secs(1));
}
