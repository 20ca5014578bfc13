//! `cargo xtask tidy`: checks the rules of the repository, and prints all violations. Each rule is a function
//! in its own module.

mod changelog;
mod layers;
mod links;
mod markdown;
mod members;
mod opening;
mod paths;
mod tree;
mod violation;
mod words;

use anyhow::{Result, ensure};
use xshell::Shell;

use crate::workspace::{self, Workspace};
use tree::Tree;
use violation::Violation;

/// Checks the work tree.
pub(crate) fn run(sh: &Shell) -> Result<()> {
    let violations = check(&tree::read(sh)?, &workspace::load(sh)?);
    for violation in &violations {
        eprintln!("{violation}");
    }
    let count = violations.len();
    ensure!(count == 0, "tidy: {count} violations");
    println!("tidy: no violation");
    Ok(())
}

fn check(tree: &Tree, workspace: &Workspace) -> Vec<Violation> {
    let rules = [
        changelog::check(tree, workspace),
        layers::check(tree, workspace),
        links::check(tree),
        members::check(tree, workspace),
        opening::check(tree),
        paths::check(tree),
        words::check(tree),
    ];
    let mut violations: Vec<_> = rules.into_iter().flatten().collect();
    violations.sort();
    violations.dedup();
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_violations_are_sorted() {
        let tree = Tree::from_files(&[("src/util.rs", "fn nothing() {}"), ("README.md", "[x](y)")]);
        let workspace = Workspace {
            target: "target".into(),
            packages: Vec::new(),
        };
        let shown: Vec<_> = check(&tree, &workspace)
            .iter()
            .map(|violation| violation.path().to_owned())
            .collect();
        let expected = [
            "CHANGELOG.md",
            "README.md",
            "docs/ARCHITECTURE.md",
            "src/util.rs",
        ];
        assert_eq!(shown, expected);
    }
}
