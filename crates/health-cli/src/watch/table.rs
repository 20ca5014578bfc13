//! Tracks the changes of the watched nodes, and draws them as a table.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use anstyle::{AnsiColor, Style};

use crate::columns::align;
use crate::report::{RemoteCheck, is_failing, is_healthy};
use crate::text::one_line;

/// How long a change is highlighted.
const HIGHLIGHT_TIME: Duration = Duration::from_secs(10);
/// Longer texts do not fit on any screen.
const MAX_CHARS: usize = 500;

/// A node, one of its checks, its maintenance, or the phase of its shutdown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WatchRow {
    node: String,
    /// Empty for the node itself.
    name: String,
    /// A check may have the name of one of the other rows.
    is_check: bool,
    pub(super) status: String,
    message: String,
    /// Whether the row is shown even if it has not changed recently.
    is_shown: bool,
    /// When its status changed.
    changed: Option<Instant>,
}

impl WatchRow {
    pub(super) fn for_node(node: &str, status: &str, message: &str) -> Self {
        Self {
            node: node.to_owned(),
            name: String::new(),
            is_check: false,
            status: one_line(status, MAX_CHARS),
            message: one_line(message, MAX_CHARS),
            is_shown: true,
            changed: None,
        }
    }

    pub(super) fn for_check(node: &str, check: &RemoteCheck) -> Self {
        let message = check.message.as_deref().unwrap_or_default();
        Self {
            name: check.name.clone(),
            is_check: true,
            is_shown: check.is_lag || !check.is_healthy(),
            ..Self::for_node(node, &check.status, message)
        }
    }

    pub(super) fn for_phase(node: &str, phase: &str, message: &str) -> Self {
        Self {
            name: "shutdown".to_owned(),
            ..Self::for_node(node, phase, message)
        }
    }

    pub(super) fn for_maintenance(node: &str, message: Option<&str>) -> Self {
        let status = if message.is_some() { "active" } else { "ended" };
        Self {
            name: "maintenance mode".to_owned(),
            is_shown: message.is_some(),
            ..Self::for_node(node, status, message.unwrap_or_default())
        }
    }

    /// Identifies the row among those of its node.
    fn key(&self) -> (bool, String) {
        (self.is_check, self.name.clone())
    }

    fn is_highlighted(&self, now: Instant) -> bool {
        let age = self.changed.map(|at| now.saturating_duration_since(at));
        age.is_some_and(|age| age < HIGHLIGHT_TIME)
    }

    fn is_visible(&self, now: Instant) -> bool {
        self.is_shown || self.is_highlighted(now)
    }

    fn label(&self) -> String {
        if self.name.is_empty() {
            return self.node.clone();
        }
        format!("  {}", self.name)
    }

    fn color(&self) -> AnsiColor {
        match self.status.as_str() {
            status if is_healthy(status) => AnsiColor::Green,
            status if is_failing(status) || status == "unreachable" => AnsiColor::Red,
            _ => AnsiColor::Yellow,
        }
    }
}

/// The rows of each node.
#[derive(Debug)]
pub(super) struct Table(Vec<Vec<WatchRow>>);

impl Table {
    pub(super) fn new(nodes: usize) -> Self {
        Self(vec![Vec::new(); nodes])
    }

    /// Replaces the rows of a node. Returns a line for each row whose status changed, and for each
    /// new row that is shown.
    pub(super) fn update(
        &mut self,
        node: usize,
        mut rows: Vec<WatchRow>,
        now: Instant,
    ) -> Vec<String> {
        let Some(node) = self.0.get_mut(node) else {
            return Vec::new();
        };
        let before: HashMap<_, _> = node.iter().map(|row| (row.key(), row)).collect();
        let mut changes = Vec::new();
        for row in &mut rows {
            let before = before.get(&row.key());
            let is_change = before.is_some_and(|before| before.status != row.status);
            row.changed = if is_change {
                Some(now)
            } else {
                before.and_then(|before| before.changed)
            };
            if is_change || (before.is_none() && row.is_shown) {
                let place = format!("{} {}", row.node, row.name);
                let place = place.trim_end();
                let colon = if row.message.is_empty() { "" } else { ": " };
                changes.push(format!("{place}: {}{colon}{}", row.status, row.message));
            }
        }
        *node = rows;
        changes
    }

    /// Returns the lines for a screen of this size. A `*` marks recent changes. If not all lines
    /// fit, failing nodes come first.
    pub(super) fn draw(
        &self,
        (columns, height): (usize, usize),
        has_colors: bool,
        now: Instant,
    ) -> Vec<String> {
        let mut nodes: Vec<&Vec<WatchRow>> = self.0.iter().collect();
        let all = self.0.iter().flatten();
        if all.filter(|row| row.is_visible(now)).count() >= height {
            nodes.sort_by_key(|rows| match rows.first().map(WatchRow::color) {
                Some(AnsiColor::Red) => 0,
                Some(AnsiColor::Yellow) => 1,
                _ => 2,
            });
        }
        let rows: Vec<&WatchRow> = nodes
            .into_iter()
            .flatten()
            .filter(|row| row.is_visible(now))
            .collect();
        let mut names = 0;
        let mut statuses = 0;
        for row in &rows {
            names = names.max(row.label().chars().count());
            statuses = statuses.max(row.status.chars().count());
        }
        let names = names.min(columns / 3).max("NODE".len());
        let statuses = statuses.clamp("STATUS".len(), 15);
        let messages = columns.saturating_sub(names + statuses + 4);

        let mut lines = vec!["  NODE\tSTATUS\tMESSAGE".to_owned()];
        lines.extend(rows.iter().map(|row| {
            let is_highlighted = row.is_highlighted(now);
            let mark = if is_highlighted { '*' } else { ' ' };
            let style = match Style::new().fg_color(Some(row.color().into())) {
                _ if !has_colors => Style::new(),
                style if is_highlighted => style.invert(),
                style => style,
            };
            let label = fit(&row.label(), names);
            let status = fit(&row.status, statuses);
            let message = fit(&row.message, messages);
            format!("{mark} {label}\t{style}{status}{style:#}\t{message}")
        }));
        let mut lines = align(&lines, 1);
        if lines.len() > height {
            let hidden = lines.len() + 1 - height;
            lines.truncate(height.saturating_sub(1));
            lines.push(format!("  … and {hidden} more"));
        }
        lines
    }
}

/// Truncates `text` to `width` columns.
fn fit(text: &str, width: usize) -> String {
    if text.chars().count() <= width {
        return text.to_owned();
    }
    let start = text.chars().take(width.saturating_sub(1));
    start.chain(['…']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    fn check(name: &str, status: &str, message: &str) -> WatchRow {
        let check = RemoteCheck {
            name: name.to_owned(),
            status: status.to_owned(),
            message: Some(message.to_owned()),
            is_lag: name.starts_with("lag"),
        };
        WatchRow::for_check("a:80", &check)
    }

    #[test]
    fn changes_are_listed_and_highlighted_for_a_while() {
        let rows = |status: &str, disk: &str| {
            vec![
                WatchRow::for_node("a:80", status, "1 of 3"),
                check("disk", disk, "full\x1b[2J\nnow"),
                check("lag:b", "healthy", "lag 2 s"),
                check("memory", "healthy", ""),
            ]
        };
        let start = clock::now();
        let mut table = Table::new(2);
        let mut first = table.update(0, rows("healthy", "healthy"), start);
        let unreachable = vec![WatchRow::for_node("b:80", "unreachable", "refused")];
        first.extend(table.update(1, unreachable, start));
        let expected = [
            "a:80: healthy: 1 of 3",
            "a:80 lag:b: healthy: lag 2 s",
            "b:80: unreachable: refused",
        ];
        assert_eq!(first, expected);
        assert_eq!(table.update(0, rows("healthy", "healthy"), start), [""; 0]);
        let changes = table.update(0, rows("degraded", "unhealthy"), start);
        assert_eq!(
            changes,
            [
                "a:80: degraded: 1 of 3",
                "a:80 disk: unhealthy: full[2J now"
            ]
        );
        let expected = [
            "  NODE    STATUS      MESSAGE",
            "* a:80    degraded    1 of 3",
            "*   disk  unhealthy   full[2J now",
            "    lag:b healthy     lag 2 s",
            "  b:80    unreachable refused",
        ];
        assert_eq!(table.draw((80, 24), false, start), expected);

        table.update(0, rows("healthy", "healthy"), start);
        let lines = table.draw((80, 24), false, start);
        assert!(lines[2].starts_with("*   disk  healthy"), "{lines:?}");
        let later = start + HIGHLIGHT_TIME;
        table.update(0, rows("healthy", "healthy"), later);
        let lines = table.draw((80, 24), false, later);
        assert!(lines.iter().all(|line| !line.starts_with('*')), "{lines:?}");
        assert_eq!(lines.len(), 4, "healthy checks are hidden: {lines:?}");
    }

    #[test]
    fn the_table_fits_on_the_screen() {
        let now = clock::now();
        let mut table = Table::new(9);
        let long = "é".repeat(200);
        for node in 0..9 {
            table.update(node, vec![WatchRow::for_node(&long, &long, &long)], now);
        }
        for (columns, height) in [(80, 5), (120, 5), (20, 24)] {
            let lines = table.draw((columns, height), false, now);
            assert_eq!(lines.len(), height.min(10));
            for line in &lines[1..] {
                assert!(line.chars().count() <= columns.max(28), "{line}");
            }
        }
    }

    #[test]
    fn nodes_that_fail_come_first_if_not_all_fit() {
        let now = clock::now();
        let mut table = Table::new(4);
        for (index, (node, status)) in [
            ("a", "healthy"),
            ("b", "degraded"),
            ("c", "healthy"),
            ("d", "unreachable"),
        ]
        .into_iter()
        .enumerate()
        {
            table.update(index, vec![WatchRow::for_node(node, status, "")], now);
        }
        let nodes = |height| {
            let lines = table.draw((80, height), false, now);
            let nodes = lines[1..].iter().filter_map(|line| line.chars().nth(2));
            nodes.collect::<String>()
        };
        assert_eq!(nodes(5), "abcd");
        assert_eq!(nodes(4), "db…");
    }
}
