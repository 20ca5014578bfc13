//! `cargo xtask ci`: runs the steps that a change must pass, and stops at the first failure.

mod api_server;
mod lint;
mod readme;
mod smoke;
mod test;

use std::fs::File;
use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use clap::builder::PossibleValuesParser;
use xshell::{Shell, cmd};

use crate::clock::{self, Stopwatch};
use crate::debian::{self, Need};
use crate::{fuzz, tidy, workspace};

#[derive(Args)]
pub(crate) struct Options {
    /// List the steps
    #[arg(long, exclusive = true)]
    list: bool,
    /// Run only these steps
    #[arg(value_parser = PossibleValuesParser::new(STEPS.iter().map(|step| step.name)))]
    steps: Vec<String>,
}

/// A step of CI.
struct Step {
    name: &'static str,
    about: &'static str,
    needs: &'static [&'static Need],
    /// The programs that its tests start.
    peers: &'static [&'static Need],
    run: fn(&Shell) -> Result<()>,
    /// Whether it runs beside the later steps, with the CPU time that they leave.
    is_background: bool,
}

impl Step {
    const fn in_background(mut self) -> Self {
        self.is_background = true;
        self
    }
}

/// Fast steps come first.
const STEPS: &[Step] = &[
    step("fmt", "the code is formatted", lint::format),
    Step {
        needs: &[&debian::GIT],
        ..step("tidy", "layers and links are right", tidy::run)
    },
    step("typos", "words are spelt right", lint::spelling),
    step(
        "deny",
        "licences, sources and versions of dependencies",
        lint::deny,
    ),
    building("clippy", "no warning with all features", lint::clippy),
    with_peers(
        "build",
        "the tests build, and their tools are installed",
        test::build,
    ),
    building(
        "doctest",
        "the examples in the documentation",
        test::doctest,
    ),
    building(
        "features",
        "no warning with each feature alone",
        lint::features,
    )
    .in_background(),
    building(
        "docs",
        "the documentation builds without a warning",
        lint::docs,
    )
    .in_background(),
    step("fuzz", "the fuzz targets build", fuzz::check).in_background(),
    with_peers("test", "unit and integration tests", test::test),
    building(
        "examples",
        "the examples start, answer, and end on SIGTERM",
        smoke::run,
    ),
    step(
        "readme",
        "the programs in the README, each in a project of its own",
        readme::run,
    ),
];

const fn step(name: &'static str, about: &'static str, run: fn(&Shell) -> Result<()>) -> Step {
    Step {
        name,
        about,
        needs: &[],
        peers: &[],
        run,
        is_background: false,
    }
}

/// A step that builds the whole workspace.
const fn building(name: &'static str, about: &'static str, run: fn(&Shell) -> Result<()>) -> Step {
    Step {
        needs: debian::BUILD,
        ..step(name, about, run)
    }
}

/// A step that also needs the servers and clients that tests start.
const fn with_peers(
    name: &'static str,
    about: &'static str,
    run: fn(&Shell) -> Result<()>,
) -> Step {
    Step {
        peers: debian::PEERS,
        ..building(name, about, run)
    }
}

/// The steps with these names, in the order of CI. Without names, all steps.
fn select(names: &[String]) -> Vec<&'static Step> {
    let wanted = |step: &&Step| names.is_empty() || names.iter().any(|name| name == step.name);
    STEPS.iter().filter(wanted).collect()
}

/// Runs the steps, and prints how long each took.
pub(crate) fn run(sh: &Shell, options: &Options) -> Result<()> {
    if options.list {
        for step in STEPS {
            println!("{:<12} {}", step.name, step.about);
        }
        return Ok(());
    }
    let steps = select(&options.steps);
    let watch = Stopwatch::start();
    if steps.len() == STEPS.len() {
        run_all(sh)?;
    } else {
        steps.iter().try_for_each(|step| run_step(sh, step))?;
    }
    let time = clock::display(watch.elapsed());
    println!("\n== {} steps ok after {time}", steps.len());
    if steps.iter().any(|step| step.name == "test") && !api_server::is_available(sh) {
        println!("{}", api_server::NOT_RUN);
    }
    Ok(())
}

/// The tests mostly wait for servers and timers. The background steps run meanwhile, in a process of low priority.
fn run_all(sh: &Shell) -> Result<()> {
    let mut steps = STEPS.iter().peekable();
    while let Some(step) = steps.next_if(|step| !step.is_background) {
        run_step(sh, step)?;
    }
    let (background, foreground): (Vec<&Step>, Vec<&Step>) =
        steps.partition(|step| step.is_background);
    let names = background.iter().map(|step| step.name);
    let command = cmd!(sh, "nice -n 19 cargo xtask ci {names...}");
    let log = workspace::target(sh)?.join("background.log");
    println!("\n$ {command} > {} 2>&1 &", log.display());
    let file = File::create(&log)?;
    let mut job = Command::from(command)
        .stdout(file.try_clone()?)
        .stderr(file)
        .spawn()?;
    let result = foreground.iter().try_for_each(|step| run_step(sh, step));
    // Waits after a failure too, so that no build outlives CI.
    println!("\nwaiting for the background steps");
    let status = job.wait()?;
    print!("{}", sh.read_file(log)?);
    result?;
    ensure!(status.success(), "a background step failed ({status})");
    Ok(())
}

fn run_step(sh: &Shell, step: &Step) -> Result<()> {
    let Step { name, about, .. } = step;
    println!("\n== {name}: {about}");
    let watch = Stopwatch::start();
    let result =
        debian::ensure(sh, &[step.needs, step.peers].concat()).and_then(|()| (step.run)(sh));
    let word = if result.is_ok() { "ok" } else { "failed" };
    let time = clock::display(watch.elapsed());
    println!("-- {name}: {word} after {time}");
    result.map_err(|error| {
        anyhow!("step `{name}`: {error:#}\nrun only this step: cargo xtask ci {name}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(asked: &[&str]) -> Vec<&'static str> {
        let asked: Vec<_> = asked.iter().map(ToString::to_string).collect();
        select(&asked).iter().map(|step| step.name).collect()
    }

    #[test]
    fn named_steps_run_once_and_in_the_order_of_ci() {
        assert_eq!(names(&["test", "fmt", "test"]), ["fmt", "test"]);
        assert_eq!(names(&[]).len(), STEPS.len());
    }

    #[test]
    fn no_two_steps_share_a_name() {
        let mut all = names(&[]);
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), STEPS.len());
    }
}
