//! Extracts the README's cluster program for the example `readme_cluster`.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

const README: &str = "../../README.md";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={README}");
    let readme = fs::read_to_string(README)?;
    let mut blocks = readme.split("```").filter_map(|it| it.strip_prefix("rust"));
    let program = blocks.find(|code| code.contains("Cluster::builder"));
    let path = Path::new(&env::var("OUT_DIR")?).join("readme_cluster.rs");
    Ok(fs::write(
        path,
        program.ok_or("the README has no cluster program")?,
    )?)
}
