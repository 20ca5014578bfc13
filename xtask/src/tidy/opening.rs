//! Rule: every Rust file begins with a module comment.

use super::tree::Tree;
use super::violation::Violation;

pub(super) fn check(tree: &Tree) -> Vec<Violation> {
    tree.ending(".rs")
        .filter(|(_, text)| {
            let first = text.lines().find(|line| !line.trim().is_empty());
            !first.is_some_and(|line| line.starts_with("//! "))
        })
        .map(|(path, _)| {
            Violation::new(
                path,
                1,
                "begin the file with `//!` and what the module does",
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_must_be_a_module_comment() {
        for (text, count) in [
            ("//! A job.\nfn a() {}", 0),
            ("\n//! A job.", 0),
            ("#![no_main]\n//! Late.", 1),
            ("// A comment.", 1),
            ("//!", 1),
            ("", 1),
        ] {
            assert_eq!(
                check(&Tree::from_files(&[("a.rs", text)])).len(),
                count,
                "{text:?}"
            );
        }
        assert!(check(&Tree::from_files(&[("a.md", "text")])).is_empty());
    }
}
