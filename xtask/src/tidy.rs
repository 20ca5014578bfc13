//! `cargo xtask tidy`: checks the layers of the crates, their log lines, the imports of the examples
//! and the links in the documents, and prints all violations.

mod examples;
mod layers;
mod links;
mod log_lines;

use anyhow::{Result, ensure};
use xshell::{Shell, cmd};

use crate::workspace;

/// Checks the work tree.
pub(crate) fn run(sh: &Shell) -> Result<()> {
    let files = read_files(sh)?;
    let mut violations = layers::check(&workspace::load(sh)?.packages);
    violations.extend(log_lines::check(&files));
    violations.extend(examples::check(&files));
    violations.extend(links::check(&files));

    for violation in &violations {
        eprintln!("{violation}");
    }
    let count = violations.len();
    ensure!(count == 0, "tidy: {count} violations");
    println!("tidy: no violation");
    Ok(())
}

/// Reads the files of the repository, including new ones. Ignored files are left out.
fn read_files(sh: &Shell) -> Result<links::Files> {
    let paths = cmd!(sh, "git ls-files -z --cached --others --exclude-standard").read()?;
    // Git also lists deleted files and nested repositories, which cannot be read.
    let files = paths.split_terminator('\0').filter_map(|path| {
        let text = String::from_utf8(sh.read_binary_file(path).ok()?);
        Some((path.to_owned(), text.unwrap_or_default()))
    });
    Ok(files.collect())
}
