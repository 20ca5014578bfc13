//! Finds links and headings in Markdown. Fenced blocks are skipped.

/// The targets of links and images, with their line numbers: inline, by reference, and of HTML's
/// `src` and `href`.
pub(super) fn links(text: &str) -> Vec<(usize, &str)> {
    let mut found = Vec::new();
    for (number, line) in prose(text) {
        let outside: Vec<&str> = line.split('`').step_by(2).collect();
        for part in outside {
            found.extend(between(part, "](", ')').map(|link| (number, link)));
            found.extend(between(part, "src=\"", '"').map(|link| (number, link)));
            found.extend(between(part, "href=\"", '"').map(|link| (number, link)));
        }
        if let Some((_, target)) = line.strip_prefix('[').and_then(|l| l.split_once("]: ")) {
            found.push((number, target));
        }
    }
    // A title may follow the target.
    let target = |link: &'_ str| link.find(' ').unwrap_or(link.len());
    found
        .into_iter()
        .filter_map(|(number, link)| Some((number, link.get(..target(link))?)))
        .collect()
}

/// The anchors that GitHub gives to the headings.
pub(super) fn anchors(text: &str) -> impl Iterator<Item = String> {
    prose(text).filter_map(|(_, line)| {
        let title = line.strip_prefix('#')?.trim_start_matches('#').trim();
        let mut anchor = title.to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        Some(anchor)
    })
}

/// The lines outside fenced blocks, numbered from 1.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut fenced = false;
    (1..).zip(text.lines()).filter(move |(_, line)| {
        let fence = line.trim_start().starts_with("```") || line.trim_start().starts_with("~~~");
        fenced ^= fence;
        !fenced && !fence
    })
}

fn between<'a>(text: &'a str, open: &'a str, close: char) -> impl Iterator<Item = &'a str> {
    let after = text.split(open).skip(1);
    after.filter_map(move |rest| Some(rest.split_once(close)?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_of_every_form_are_found_with_their_lines() {
        let text = "[a](b.md) and ![c](d.png \"title\")\n\n<img src=\"e.svg\"> `[no](code)`\n\
                    ```\n[no](fence)\n```\n[f]: g/h.md\n[open](";
        let expected = [(1, "b.md"), (1, "d.png"), (3, "e.svg"), (7, "g/h.md")];
        assert_eq!(links(text), expected);
    }

    #[test]
    fn headings_outside_fences_have_anchors() {
        let text = "# Details, page and `run_now`\ntext\n```sh\n# comment\n```\n### health-core";
        let found: Vec<_> = anchors(text).collect();
        assert_eq!(found, ["details-page-and-run_now", "health-core"]);
    }
}
