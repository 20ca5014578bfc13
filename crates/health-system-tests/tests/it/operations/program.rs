//! Runs another program, such as a proxy, until the end of the test.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use health_testkit::server::free_port;
pub(super) use health_testkit::target::tool;

use crate::process::{Directory, until};

/// A free loopback address, for programs that cannot select one themselves.
pub(super) fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// A running program. Its log is in the directory of the test.
pub(super) struct Program {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Program {
    pub(super) fn start(directory: &Directory, program: &str, arguments: &[&str]) -> Self {
        let name = program.rsplit('/').next().unwrap().to_owned();
        let log = directory.path(&format!("{name}.log"));
        let file = std::fs::File::create(&log).unwrap();
        let child = Command::new(program)
            .args(arguments)
            .current_dir(directory.path("."))
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn()
            .unwrap_or_else(|error| {
                panic!("{program}: {error}; run `cargo xtask ci test`, which installs it")
            });
        Self { name, child, log }
    }

    /// Waits until `holds` returns true. Fails if the program ends.
    pub(super) fn wait(&mut self, what: &str, mut holds: impl FnMut() -> bool) {
        let Self { name, child, log } = self;
        until(&format!("{what} ({name}, {})", log.display()), || {
            if let Some(status) = child.try_wait().unwrap() {
                let log = std::fs::read_to_string(&*log).unwrap();
                panic!("{name} ended with {status}:\n{log}");
            }
            holds()
        });
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // By SIGTERM, so that it also ends its children.
        let _ = Command::new("sh")
            .args(["-c", &format!("kill -TERM {}", self.child.id())])
            .status();
        for _ in 0..200 {
            if matches!(self.child.try_wait(), Ok(Some(_))) {
                return;
            }
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a program to its end. Returns whether it succeeded, and its output.
pub(super) fn run(program: &str, arguments: &[&str], input: &str) -> (bool, String) {
    use std::io::Write as _;
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap_or_else(|error| {
            panic!("{program}: {error}; run `cargo xtask ci test`, which installs it")
        });
    let mut stdin = child.stdin.take().unwrap();
    // The program may not read its input.
    let _ = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child.wait_with_output().unwrap();
    let text = [output.stdout, output.stderr].concat();
    (
        output.status.success(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

/// The status code and the body of a GET by curl; 0 if there was no answer.
pub(super) fn get(url: &str) -> (u16, String) {
    let arguments = ["-sS", "--max-time", "5", "-w", "\n%{http_code}", url];
    let (_, output) = run("curl", &arguments, "");
    let (body, code) = output.trim_end().rsplit_once('\n').unwrap_or_default();
    (code.parse().unwrap_or(0), body.to_owned())
}
