//! Percentiles.

/// The smallest value that at least `percent` % of the values do not exceed; NaN if there are none.
pub(crate) fn percentile(values: &[f64], percent: usize) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied().unwrap_or(f64::NAN)
}

pub(crate) fn median(values: &[f64]) -> f64 {
    percentile(values, 50)
}

/// The smallest and the largest value, for the details of a row.
pub(crate) fn range(values: &[f64]) -> String {
    let [least, most] = [0, 100].map(|percent| percentile(values, percent));
    format!("{least:.2} to {most:.2}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_one_of_the_values() {
        let values: Vec<_> = (1..=200).rev().map(f64::from).collect();
        for (percent, expected) in [(0, 1.0), (50, 100.0), (99, 198.0), (100, 200.0)] {
            let found = percentile(&values, percent);
            assert!(
                (found - expected).abs() < f64::EPSILON,
                "{percent}: {found}"
            );
        }
        assert!(median(&[]).is_nan());
    }
}
