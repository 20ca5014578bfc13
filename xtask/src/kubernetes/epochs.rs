//! Checks the epochs that the leaders of `cluster_node` log while they work.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Seek};

use anyhow::{Context, Result, ensure};

/// The latest epoch and the path of its log. Fails if an epoch ever decreased, or is in two logs.
pub(super) fn latest(logs: &BTreeMap<String, File>) -> Result<(u64, &str)> {
    let mut texts = Vec::new();
    for (path, mut file) in logs {
        file.rewind()?;
        texts.push((path.as_str(), io::read_to_string(file)?));
    }
    check(&texts)
}

fn check<'a>(logs: &[(&'a str, String)]) -> Result<(u64, &'a str)> {
    let mut work = Vec::new();
    for (path, text) in logs {
        work.extend(
            text.lines()
                .filter_map(parse)
                .map(|(time, epoch)| (time, (epoch, *path))),
        );
    }
    work.sort_unstable();
    for [(_, old), (time, new)] in work.array_windows() {
        ensure!(new == old || new.0 > old.0, "{time}: {new:?} after {old:?}");
    }
    Ok(work.last().context("no leader has worked")?.1)
}

/// The time and the epoch in a line of containerd's log. Without the `Z`, times of any precision
/// sort as text.
fn parse(line: &str) -> Option<(&str, u64)> {
    let (time, rest) = line.split_once(" stdout F epoch ")?;
    Some((
        time.trim_end_matches('Z'),
        rest.split_once(':')?.0.parse().ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_leader_needs_a_higher_epoch() {
        let line = |time, epoch| format!("{time}Z stdout F epoch {epoch}: the leader works");
        for (epoch, expected) in [(6, Some((6, "b"))), (5, None), (4, None)] {
            let logs = [("b", line("01.15", epoch)), ("a", line("01.1", 5))];
            assert_eq!(check(&logs).ok(), expected);
        }
    }
}
