//! A command to run. It is displayed as it can be typed in a shell at the root.

use std::fmt;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::failure::Failure;

/// A program, its arguments, and additional environment variables.
#[derive(Debug, Clone)]
pub(crate) struct Invocation {
    program: String,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
}

impl Invocation {
    /// `program` with its arguments.
    pub(crate) fn new<S: AsRef<str>>(program: &str, arguments: &[S]) -> Self {
        Self {
            program: program.to_owned(),
            arguments: Vec::new(),
            environment: Vec::new(),
        }
        .args(arguments)
    }

    /// `cargo` with its arguments.
    pub(crate) fn cargo<S: AsRef<str>>(arguments: &[S]) -> Self {
        Self::new("cargo", arguments)
    }

    /// Adds arguments.
    pub(crate) fn args<S: AsRef<str>>(mut self, arguments: &[S]) -> Self {
        let further = arguments
            .iter()
            .map(|argument| argument.as_ref().to_owned());
        self.arguments.extend(further);
        self
    }

    /// Adds an environment variable.
    pub(crate) fn env(mut self, key: &str, value: &str) -> Self {
        self.environment.push((key.to_owned(), value.to_owned()));
        self
    }

    /// Prints the command and runs it on this terminal.
    pub(crate) fn run(&self) -> Result<(), Failure> {
        println!("$ {self}");
        let status = self.command().status().map_err(|e| self.not_started(e))?;
        if status.success() {
            Ok(())
        } else {
            Err(self.failed(status))
        }
    }

    /// Prints the command and starts it. Its output goes to the file `log`.
    pub(crate) fn spawn(self, log: &Path) -> Result<Job, Failure> {
        println!("\n$ {self} > {} 2>&1 &", log.display());
        let child = File::create(log).and_then(|file| {
            self.command()
                .stdout(file.try_clone()?)
                .stderr(file)
                .spawn()
        });
        Ok(Job {
            child: child.map_err(|e| self.not_started(e))?,
            log: log.to_owned(),
            invocation: self,
        })
    }

    /// Runs the command and returns its standard output.
    pub(crate) fn output(&self) -> Result<String, Failure> {
        let output = self
            .command()
            .stderr(Stdio::inherit())
            .output()
            .map_err(|e| self.not_started(e))?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(self.failed(output.status))
        }
    }

    /// Whether the command can be started and succeeds. Its output is discarded.
    pub(crate) fn succeeds(&self) -> bool {
        self.command()
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .is_ok_and(|status| status.success())
    }

    /// The command as a [`Command`].
    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        let pairs = self.environment.iter().map(|(key, value)| (key, value));
        command
            .args(&self.arguments)
            // A build from scratch is faster without incremental data.
            .env("CARGO_INCREMENTAL", "0")
            .envs(pairs)
            .stdin(Stdio::null());
        command
    }

    /// The failure to start it.
    pub(crate) fn not_started(&self, source: std::io::Error) -> Failure {
        Failure::Start {
            command: self.to_string(),
            source,
        }
    }

    fn failed(&self, status: std::process::ExitStatus) -> Failure {
        Failure::Exit {
            command: self.to_string(),
            status,
        }
    }
}

/// A command that runs in the background.
#[derive(Debug)]
pub(crate) struct Job {
    invocation: Invocation,
    child: Child,
    log: PathBuf,
}

impl Job {
    /// Waits for the end of the command, and prints its output.
    pub(crate) fn wait(mut self) -> Result<(), Failure> {
        println!("\nwaiting for: {}", self.invocation);
        let status = self
            .child
            .wait()
            .map_err(|e| self.invocation.not_started(e))?;
        let output = fs::read(&self.log).unwrap_or_default();
        print!("{}", String::from_utf8_lossy(&output));
        if status.success() {
            Ok(())
        } else {
            Err(self.invocation.failed(status))
        }
    }
}

impl fmt::Display for Invocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (key, value) in &self.environment {
            write!(f, "{key}={} ", quoted(value))?;
        }
        f.write_str(&quoted(&self.program))?;
        for argument in &self.arguments {
            write!(f, " {}", quoted(argument))?;
        }
        Ok(())
    }
}

/// `word`, quoted for a POSIX shell.
fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_=./:,+@%".contains(c);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_in_the_background_reports_its_failure() {
        for (program, succeeds) in [("true", true), ("false", false)] {
            let job = Invocation::new::<&str>(program, &[]).spawn(Path::new("/dev/null"));
            assert_eq!(job.unwrap().wait().is_ok(), succeeds);
        }
    }

    #[test]
    fn it_reads_as_typed() {
        let invocation = Invocation::cargo(&["test", "--workspace"])
            .args(&["it's"])
            .env("RUSTFLAGS", "--cfg fuzzing");
        assert_eq!(
            invocation.to_string(),
            r"RUSTFLAGS='--cfg fuzzing' cargo test --workspace 'it'\''s'"
        );
    }

    #[test]
    fn a_program_that_does_not_exist_is_a_failure_that_names_it() {
        let invocation = Invocation::new("no-such-program-here", &["now"]);
        assert!(!invocation.succeeds());
        let message = invocation.output().unwrap_err().to_string();
        assert!(message.ends_with("no-such-program-here now"), "{message}");
    }

    #[test]
    fn a_failing_program_is_a_failure_and_a_good_one_yields_its_output() {
        assert!(Invocation::new("sh", &["-c", "exit 3"]).output().is_err());
        let printed = Invocation::new("sh", &["-c", "echo $WORD"]).env("WORD", "yes");
        assert_eq!(printed.output().unwrap(), "yes\n");
    }
}
