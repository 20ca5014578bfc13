//! Rule: every path that `docs/ARCHITECTURE.md` names exists.
//! A code span with a slash counts as a path, unless it looks like something else. The first column of a table
//! lists files in the folder that its heading names.

use super::markdown;
use super::tree::Tree;
use super::violation::Violation;

const PAGE: &str = "docs/ARCHITECTURE.md";
/// The first part of a media type, which looks like a path.
const MEDIA: &[&str] = &[
    "application",
    "audio",
    "image",
    "multipart",
    "text",
    "video",
];

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let Some(text) = tree.text(PAGE) else {
        return vec![Violation::new(PAGE, 1, "is missing; write it")];
    };
    let mut violations = Vec::new();
    let mut folder = "";
    for (line, span) in markdown::code_spans(text) {
        let row = text.lines().nth(line - 1).unwrap_or_default();
        let is_in_first_cell = row
            .split('|')
            .nth(1)
            .is_some_and(|cell| cell.contains(span));
        let path = if row.starts_with("| in ") {
            folder = span;
            span.to_owned()
        } else if is_in_first_cell {
            format!("{folder}/{span}")
        } else {
            span.to_owned()
        };
        if is_path(&path) && !tree.exists(before_pattern(&path)) {
            let message = format!("`{path}` does not exist; write the path from the root");
            violations.push(Violation::new(PAGE, line, message));
        }
    }
    violations
}

/// Excludes paths of requests (`/ready`), URLs, commands, types and media types.
fn is_path(span: &str) -> bool {
    let Some((first, _)) = span.split_once('/') else {
        return false;
    };
    let path_like = |c: char| c.is_alphanumeric() || "-_./*".contains(c);
    !first.is_empty() && span.chars().all(path_like) && !MEDIA.contains(&first)
}

/// The folder before a `*`.
fn before_pattern(path: &str) -> &str {
    let fixed = path.split('*').next().unwrap_or(path);
    match (fixed.len() == path.len(), fixed.rfind('/')) {
        (true, _) => path,
        (false, Some(slash)) => fixed.get(..slash).unwrap_or(fixed),
        (false, None) => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_are_taken_for_paths() {
        for span in ["crates/health-core/src/engine.rs", "docs/", "crates/*"] {
            assert!(is_path(span), "{span}");
        }
        for span in [
            "/health/checks",
            "https://x/y",
            "text/plain",
            "cargo run a/b",
            "Result<A/B>",
            "Cargo.toml",
        ] {
            assert!(!is_path(span), "{span}");
        }
    }

    #[test]
    fn a_table_lists_the_files_of_a_folder() {
        let page = "| in `a/src` | job |\n|---|---|\n| `lib.rs`, `old.rs` | `Type` |";
        let violations = check(&Tree::from_files(&[(PAGE, page), ("a/src/lib.rs", "")]));
        assert_eq!(violations.len(), 1);
        assert!(violations[0].to_string().contains("`a/src/old.rs`"));
    }

    #[test]
    fn missing_paths_are_violations() {
        let page = "`crates/a/src/lib.rs` `crates/*` `crates/*/fuzz`\n\n`crates/b/` `none/*`";
        let tree = Tree::from_files(&[(PAGE, page), ("crates/a/src/lib.rs", "")]);
        let shown: Vec<_> = check(&tree).iter().map(ToString::to_string).collect();
        assert_eq!(shown.len(), 2, "{shown:?}");
        assert!(shown[0].starts_with("docs/ARCHITECTURE.md:3: `crates/b/` does not exist"));
        assert!(shown[1].contains("`none/*`"));
        assert_eq!(check(&Tree::from_files(&[])).len(), 1);
    }
}
