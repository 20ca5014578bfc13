//! Extracts the code of the README and the guides that tests run.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

/// How the tested program differs from that of the README.
const README_CHANGES: [(&str, &str); 3] = [
    (r#""0.0.0.0:8080""#, r#"std::env::var("ADDRESS")?"#),
    ("fn main", "fn with_toolkit"),
    ("Router::new()", "service(pool, &shutdown)?"),
];

fn main() -> Result<(), Box<dyn Error>> {
    let out = env::var("OUT_DIR")?;
    let write = |file: &str, code: String| fs::write(Path::new(&out).join(file), code);
    let mut readme = block("README.md", "fn main")?;
    for (shown, tested) in README_CHANGES {
        if !readme.contains(shown) {
            return Err(format!("the README's program no longer contains `{shown}`").into());
        }
        readme = readme.replace(shown, tested);
    }
    write("readme.rs", readme)?;
    write("clean_up.rs", block("docs/shutdown.md", "fn clean_up")?)?;
    let chain = block("docs/shutdown.md", "fn spawn_chain")?;
    write("chain.rs", export(&chain))?;
    let keep_open = block("docs/axum.md", "fn keep_open")?;
    write("keep_open.rs", export(&keep_open))?;
    write(
        "after_release.rs",
        block("docs/databases.md", "after_release")?,
    )?;
    write("adopt.rs", block("docs/shutdown.md", "fn adopt")?)?;
    write("tracker.rs", block("docs/shutdown.md", "TaskTracker")?)?;
    write("cluster_guide.rs", block("docs/cluster.md", "fn main")?)?;
    write(
        "budget_guide.rs",
        block("docs/readiness-budget.md", "fn main")?,
    )?;
    write("invoices.rs", block("docs/cluster.md", "fn invoices")?)?;
    write("diesel.rs", block("docs/databases.md", "r2d2")?)?;
    write("opentelemetry.rs", block("docs/metrics.md", "Meter")?)?;
    Ok(())
}

/// Makes the functions of `code` visible outside of the module that includes it.
fn export(code: &str) -> String {
    code.replace("\nfn ", "\npub(super) fn ")
        .replace("\nasync fn ", "\npub(super) async fn ")
}

/// The first Rust block of `document` that contains `marker`.
fn block(document: &str, marker: &str) -> Result<String, Box<dyn Error>> {
    println!("cargo::rerun-if-changed=../../{document}");
    let text = fs::read_to_string(format!("../../{document}"))?;
    let blocks = text.split("```").filter_map(|block| block.split_once('\n'));
    let mut rust = blocks.filter(|(language, _)| language.starts_with("rust"));
    let found = rust.find(|(_, code)| code.contains(marker));
    let (_, code) = found.ok_or_else(|| format!("{document} has no code with `{marker}`"))?;
    Ok(code.to_owned())
}
