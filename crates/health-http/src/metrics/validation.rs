//! Removes the metrics of extensions that would make Prometheus reject a scrape.

use std::collections::{BTreeMap, HashSet};

use health_core::extension::{Metric, MetricSample};

/// Merges metrics of the same name and type, and removes invalid, reserved and duplicate series.
///
/// Returns the valid metrics, and the names of the metrics that lost a series.
pub(super) fn validate(
    metrics: Vec<Metric>,
    is_reserved: impl Fn(&str) -> bool,
) -> (Vec<Metric>, Vec<&'static str>) {
    let mut merged = BTreeMap::<_, Metric>::new();
    let mut rejected = Vec::new();
    for metric in metrics {
        let name = metric.name;
        match merged.get_mut(name) {
            Some(first) if first.kind == metric.kind => first.samples.extend(metric.samples),
            // Unlike the name of a label, that of a metric may contain colons.
            None if is_identifier(&name.replace(':', "_")) && !is_reserved(name) => {
                merged.insert(name, metric);
            }
            _ => rejected.push(name),
        }
    }
    for Metric { name, samples, .. } in merged.values_mut() {
        let count = samples.len();
        let mut seen = HashSet::new();
        samples.retain(|sample| series_key(sample).is_some_and(|key| seen.insert(key)));
        if samples.len() < count {
            rejected.push(name);
        }
    }
    (merged.into_values().collect(), rejected)
}

/// The labels by which Prometheus identifies the series; `None` if they are invalid.
fn series_key(sample: &MetricSample) -> Option<BTreeMap<&'static str, String>> {
    let mut labels: BTreeMap<_, _> = sample.labels.iter().cloned().collect();
    let has_duplicates = labels.len() < sample.labels.len();
    if has_duplicates || !labels.keys().all(|name| is_label_name(name)) {
        return None;
    }
    labels.retain(|_, value| !value.is_empty());
    Some(labels)
}

/// Prometheus reserves the names that begin with two underscores.
fn is_label_name(name: &str) -> bool {
    is_identifier(name) && !name.starts_with("__")
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_and_distinct_series_are_kept() {
        let named = |name| Metric::gauge(name, "").value(1);
        let series =
            |labels, values: [&str; 2]| Metric::gauge("a", "").series(labels, [(values, 1.0)]);
        for (metric, is_kept) in [
            (named("job:b"), true),
            (series(["x", "y"], ["1", "3"]), true),
            (named(""), false),
            (named("1b"), false),
            (named("b c"), false),
            (named("reserved"), false),
            (named("a"), false),
            (
                Metric::counter("a", "").series(["z"], [(["1"], 1.0)]),
                false,
            ),
            (series(["y", "x"], ["2", "1"]), false),
            (series(["x", "y"], ["", ""]), false),
            (series(["x", "x"], ["1", "2"]), false),
            (series(["x", "y-z"], ["1", "2"]), false),
            (series(["x", "__name__"], ["1", "2"]), false),
        ] {
            let first = series(["x", "y"], ["1", "2"]).value(1);
            let (valid, rejected) =
                validate(vec![first, metric.clone()], |name| name == "reserved");
            let samples = valid.iter().flat_map(|metric| &metric.samples).count();
            assert_eq!(samples, 2 + usize::from(is_kept), "{metric:?}");
            assert_eq!(rejected.is_empty(), is_kept, "{metric:?}");
        }
    }
}
