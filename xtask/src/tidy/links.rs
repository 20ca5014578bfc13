//! Rule: a relative link in a Markdown file leads to a file of this repository.
//! External links and fragments are not checked.

use super::markdown;
use super::tree::Tree;
use super::violation::Violation;

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (path, text) in tree.ending(".md") {
        for (line, link) in markdown::links(text) {
            let target = link.split('#').next().unwrap_or_default();
            if target.is_empty() || target.contains(':') {
                continue;
            }
            let found = resolve(path, target).is_some_and(|file| tree.exists(&file));
            if !found {
                let message = format!(
                    "the target of the link `{link}` does not exist; correct or remove the link"
                );
                violations.push(Violation::new(path, line, message));
            }
        }
    }
    violations
}

/// Resolves a relative `link` in the file `from` to a path from the root; `None` if it is outside the root.
fn resolve(from: &str, link: &str) -> Option<String> {
    let mut parts: Vec<&str> = from.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_resolve_from_their_own_file() {
        for (from, link, expected) in [
            ("README.md", "docs/a.md", Some("docs/a.md")),
            ("docs/a.md", "../LICENSE-MIT", Some("LICENSE-MIT")),
            ("docs/a.md", "./images/b.svg", Some("docs/images/b.svg")),
            ("docs/decisions/c.md", "..", Some("docs")),
            ("README.md", "../x", None),
        ] {
            assert_eq!(resolve(from, link).as_deref(), expected, "{from} {link}");
        }
    }

    #[test]
    fn only_dead_relative_links_are_violations() {
        let readme = "[a](docs/a.md#part) [b](#here) [c](https://example.com/x)\n[d](docs/gone.md)";
        let tree = Tree::from_files(&[("README.md", readme), ("docs/a.md", "")]);
        let shown: Vec<_> = check(&tree).iter().map(ToString::to_string).collect();
        let expected = "README.md:2: the target of the link `docs/gone.md` does not exist; correct or remove the link";
        assert_eq!(shown, [expected]);
    }
}
