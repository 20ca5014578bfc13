//! `cargo xtask ci`: runs the steps that a change must pass, and stops at the first failure.

mod lint;
mod probe;
mod readme;
mod smoke;
mod test;

use crate::clock::{self, Stopwatch};
use crate::debian::{self, Need};
use crate::failure::Failure;
use crate::invocation::Invocation;
use crate::workspace::{self, Workspace};
use crate::{fuzz, tidy};

/// A step of CI.
#[derive(Debug)]
pub(crate) struct Step {
    name: &'static str,
    about: &'static str,
    needs: &'static [&'static Need],
    /// The programs that its tests start.
    peers: &'static [&'static Need],
    run: fn(&Workspace) -> Result<(), Failure>,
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
        ..step("tidy", "the repository's own rules hold", |_| tidy::run())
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

const fn step(
    name: &'static str,
    about: &'static str,
    run: fn(&Workspace) -> Result<(), Failure>,
) -> Step {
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
const fn building(
    name: &'static str,
    about: &'static str,
    run: fn(&Workspace) -> Result<(), Failure>,
) -> Step {
    Step {
        needs: debian::BUILD,
        ..step(name, about, run)
    }
}

/// A step that also needs the servers and clients that tests start.
const fn with_peers(
    name: &'static str,
    about: &'static str,
    run: fn(&Workspace) -> Result<(), Failure>,
) -> Step {
    Step {
        peers: debian::PEERS,
        ..building(name, about, run)
    }
}

/// The steps with these names, in the order of CI. Without names, all steps.
pub(crate) fn select(names: &[String]) -> Result<Vec<&'static Step>, String> {
    let unknown = |name: &&String| STEPS.iter().all(|step| step.name != name.as_str());
    if let Some(name) = names.iter().find(unknown) {
        return Err(format!(
            "no step `{name}`; `cargo xtask ci --list` lists them"
        ));
    }
    let wanted = |step: &&Step| names.is_empty() || names.iter().any(|name| name == step.name);
    Ok(STEPS.iter().filter(wanted).collect())
}

/// Prints the name and the description of every step.
pub(crate) fn list() {
    for step in STEPS {
        println!("{:<12} {}", step.name, step.about);
    }
}

/// Runs the steps, and prints how long each took.
pub(crate) fn run(steps: &[&'static Step]) -> Result<(), Failure> {
    let workspace = workspace::load()?;
    let watch = Stopwatch::start();
    if steps.len() == STEPS.len() {
        run_all(&workspace)?;
    } else {
        steps
            .iter()
            .try_for_each(|step| run_step(step, &workspace))?;
    }
    let time = clock::display(watch.elapsed());
    println!("\n== {} steps ok after {time}", steps.len());
    Ok(())
}

/// The tests mostly wait for servers and timers. The background steps run meanwhile, in a process of low priority.
fn run_all(workspace: &Workspace) -> Result<(), Failure> {
    let mut steps = STEPS.iter().peekable();
    while let Some(step) = steps.next_if(|step| !step.is_background) {
        run_step(step, workspace)?;
    }
    let (background, foreground): (Vec<&Step>, Vec<&Step>) =
        steps.partition(|step| step.is_background);
    let names: Vec<_> = background.iter().map(|step| step.name).collect();
    let background = Invocation::new("nice", &["-n", "19", "cargo", "xtask", "ci"]).args(&names);
    let background = background.spawn(&workspace.target.join("background.log"))?;
    let result = foreground
        .iter()
        .try_for_each(|step| run_step(step, workspace));
    // Waits after a failure too, so that no build outlives CI.
    result.and(background.wait())
}

fn run_step(step: &Step, workspace: &Workspace) -> Result<(), Failure> {
    println!("\n== {}: {}", step.name, step.about);
    let watch = Stopwatch::start();
    let result =
        debian::ensure(&[step.needs, step.peers].concat()).and_then(|()| (step.run)(workspace));
    let word = if result.is_ok() { "ok" } else { "failed" };
    let time = clock::display(watch.elapsed());
    println!("-- {}: {word} after {time}", step.name);
    result.map_err(|cause| Failure::Step {
        name: step.name,
        cause: Box::new(cause),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(asked: &[&str]) -> Result<Vec<&'static str>, String> {
        let asked: Vec<_> = asked.iter().map(ToString::to_string).collect();
        Ok(select(&asked)?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn named_steps_run_once_and_in_the_order_of_ci() {
        assert_eq!(names(&["test", "fmt", "test"]).unwrap(), ["fmt", "test"]);
        assert_eq!(names(&[]).unwrap().len(), STEPS.len());
        assert!(names(&["fmt", "fnt"]).unwrap_err().contains("`fnt`"));
    }

    #[test]
    fn no_two_steps_share_a_name() {
        let mut all = names(&[]).unwrap();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), STEPS.len());
    }
}
