//! Summarizes the rounds of a benchmark.

use std::iter::zip;

use crate::chart::grouped;

pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    (sorted[(sorted.len() - 1) / 2] + sorted[sorted.len() / 2]) / 2.0
}

/// Formats a number with two decimals if it is small, and with none otherwise.
pub fn rounded(value: f64) -> String {
    if value < 10.0 {
        format!("{value:.2}")
    } else {
        grouped(value.round() as u64)
    }
}

/// Formats values as `MEDIAN (MIN–MAX)`. A single value has no range.
pub fn spread(values: &[f64]) -> String {
    let median = rounded(median(values));
    if values.len() == 1 {
        return median;
    }
    let min = values.iter().copied().fold(f64::INFINITY, f64::min);
    let max = values.iter().copied().fold(0.0, f64::max);
    format!("{median} ({}–{})", rounded(min), rounded(max))
}

/// The [`spread`] of the ratios within each round. Drift between rounds cancels out in them.
pub fn ratio_spread(numerators: &[f64], denominators: &[f64]) -> String {
    let ratios = zip(numerators, denominators).map(|(above, below)| above / below);
    spread(&Vec::from_iter(ratios))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spread_is_the_median_and_the_range() {
        assert_eq!(spread(&[1_200.0, 1.0, 2.0, 3.0]), "2.50 (1.00–1,200)");
        assert_eq!(spread(&[0.5]), "0.50");
    }

    #[test]
    fn ratios_pair_the_values_of_a_round() {
        let ratios = ratio_spread(&[2.0, 30.0, 400.0], &[1.0, 10.0, 400.0]);
        assert_eq!(ratios, "2.00 (1.00–3.00)");
    }
}
