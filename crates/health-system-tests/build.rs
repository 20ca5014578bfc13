//! Extracts the code of the README and the guides that tests run.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    extract("README.md", "Cluster::builder", "readme_cluster.rs")?;
    extract("docs/databases.md", "r2d2", "diesel.rs")
}

/// Writes the first Rust block of `document` that contains `marker` to `file`.
fn extract(document: &str, marker: &str, file: &str) -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=../../{document}");
    let text = fs::read_to_string(format!("../../{document}"))?;
    let mut blocks = text.split("```").filter_map(|it| it.strip_prefix("rust"));
    let code = blocks.find(|code| code.contains(marker));
    let code = code.ok_or_else(|| format!("{document} has no code with `{marker}`"))?;
    Ok(fs::write(
        Path::new(&env::var("OUT_DIR")?).join(file),
        code,
    )?)
}
