//! Rule: an example of one file uses only documented API, so that a user can copy it.

use super::links::Files;

/// The crates that are not for users.
const INTERNAL_CRATES: [&str; 3] = ["health_connection", "health_examples", "health_testkit"];

/// Describes each name that breaks the rule.
pub(super) fn check(files: &Files) -> Vec<String> {
    let roots = files.iter().filter(|(path, _)| is_crate_root(path));
    let hidden: Vec<_> = roots.flat_map(|(_, text)| hidden_names(text)).collect();

    let mut violations = Vec::new();
    for (path, text) in files.iter().filter(|(path, text)| stands_alone(path, text)) {
        for statement in text.split(';') {
            let ours = statement.find("health_").and_then(|at| statement.get(at..));
            let is_import = statement.contains("use health_");
            let paths = ours.unwrap_or_default().split_whitespace();
            let paths = paths.filter(|path| is_import || path.contains("health_"));
            for name in paths.flat_map(words) {
                if INTERNAL_CRATES.contains(&name) || hidden.contains(&name) {
                    violations.push(format!("{path}: `{name}` is not documented API"));
                }
            }
        }
    }
    violations
}

fn is_crate_root(path: &str) -> bool {
    path.starts_with("crates/") && path.ends_with("/src/lib.rs")
}

fn stands_alone(path: &str, text: &str) -> bool {
    path.starts_with("examples/") && text.contains("fn main(") && !text.contains("\nmod ")
}

/// The modules and the re-exports that a crate root hides from its documentation.
fn hidden_names(root: &str) -> impl Iterator<Item = &str> {
    let items = root.split("#[doc(hidden)]").skip(1);
    let items = items.filter_map(|item| item.split(';').next());
    items.flat_map(|item| item.split(',').filter_map(|path| words(path).last()))
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_example_of_one_file_must_avoid_hidden_names() {
        let root = "#[doc(hidden)]\npub mod integration;\npub mod model;\n\
                    #[doc(hidden)]\npub use {builder::DEADLINE, platform::delay};";
        for (code, violations) in [
            ("use health_core::integration::duration;", 1),
            ("use health_core::{\n    Health,\n    DEADLINE,\n};", 1),
            ("let time = health_core::delay();", 1),
            ("use health_examples::fail;", 1),
            ("use health_core::model::Phase; let delay = 1;", 0),
            ("use health_examples::fail;\nmod flags;", 0),
        ] {
            let files = [
                ("crates/health-core/src/lib.rs".to_owned(), root.to_owned()),
                ("examples/a.rs".to_owned(), format!("{code} fn main() {{}}")),
            ];
            assert_eq!(check(&files.into()).len(), violations, "{code}");
        }
    }
}
