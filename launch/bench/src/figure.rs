//! The result of a benchmark, and the order of its runs. A *side* is Tidewire or a *peer* that it
//! is compared with. In each *round*, every side has one run.

use serde::Serialize;

/// One measured quantity, ours beside a peer's. The fields' names are keys of the JSON output.
#[derive(Clone, Debug, Serialize)]
pub struct Figure {
    /// What was measured, with the size.
    pub name: String,
    /// The unit of `ours` and `theirs`, such as `ns` or `1/s`.
    pub unit: &'static str,
    /// Median of our runs. Without runs it is NaN, and so are the ratios.
    pub ours: f64,
    pub peer: &'static str,
    /// Median of the peer's runs.
    pub theirs: f64,
    /// ours / theirs, the median over pairs of runs of the same round: below 1 is better for times
    /// and sizes, above 1 for rates. A temporarily slow machine affects both runs of a pair.
    pub ratio: f64,
    /// The lower and upper quartile of the pairs' ratios.
    pub ratio_range: [f64; 2],
}

impl Figure {
    /// Computes it from runs; those with the same index belong to one round.
    pub fn of_runs(
        name: impl Into<String>,
        unit: &'static str,
        ours: &[f64],
        peer: &'static str,
        theirs: &[f64],
    ) -> Self {
        let ratios: Vec<f64> = ours.iter().zip(theirs).map(|(our, their)| our / their).collect();
        Self {
            name: name.into(),
            unit,
            ours: median(ours),
            peer,
            theirs: median(theirs),
            ratio: median(&ratios),
            ratio_range: [quantile(&ratios, 0.25), quantile(&ratios, 0.75)],
        }
    }
}

/// The middle value; the mean of the two middle ones for an even count. NaN for none.
pub fn median(values: &[f64]) -> f64 {
    quantile(values, 0.5)
}

/// The value below which the given part of `values` lies, interpolated linearly between neighbours.
pub(crate) fn quantile(values: &[f64], part: f64) -> f64 {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    let Some(last) = values.len().checked_sub(1) else { return f64::NAN };
    let place = part * last as f64;
    let below = values[place.floor() as usize];
    let above = values[place.ceil() as usize];
    // Interpolating between two equal infinities would give NaN.
    if below == above { below } else { below + (above - below) * place.fract() }
}

/// This is Tidewire's index among the sides.
pub(crate) const OURS: usize = 0;

/// The rounds and sides (0: ours, 1: the peer's) of interleaved runs. The sides take turns to go
/// first.
pub(crate) fn interleaved(runs: usize) -> impl Iterator<Item = (usize, usize)> {
    rotated(runs, 2)
}

/// Works like [`interleaved`] for any number of sides. Each round begins with the side that came
/// second in the one before.
pub(crate) fn rotated(runs: usize, sides: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..runs).flat_map(move |round| (0..sides).map(move |turn| (round, (round + turn) % sides)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_of_runs_that_were_neighbours() {
        // The machine was ten times slower from the third run on, for us only in the last.
        let figure =
            Figure::of_runs("x", "ns", &[2.0, 4.0, 20.0, 210.0], "peer", &[1.0, 2.0, 10.0, 10.0]);
        assert_eq!((figure.ours, figure.theirs), (12.0, 6.0));
        assert_eq!(figure.ratio, 2.0);
        assert_eq!(figure.ratio_range, [2.0, 6.75]);
    }

    #[test]
    fn a_side_without_runs_is_not_a_number() {
        let figure = Figure::of_runs("x", "ns", &[1.0], "peer", &[]);
        assert!(figure.theirs.is_nan() && figure.ratio.is_nan() && figure.ratio_range[0].is_nan());
        assert_eq!(figure.ours, 1.0);
        let json = serde_json::to_value(figure).unwrap();
        assert_eq!(json["ratio_range"], serde_json::json!([null, null]));
    }

    #[test]
    fn the_sides_take_turns_to_go_first() {
        assert!(interleaved(2).eq([(0, 0), (0, 1), (1, 1), (1, 0)]));
        assert!(rotated(2, 3).eq([(0, 0), (0, 1), (0, 2), (1, 1), (1, 2), (1, 0)]));
    }

    #[test]
    fn the_middle_of_an_even_count_lies_between() {
        assert_eq!(median(&[4.0, 1.0, 3.0, 2.0]), 2.5);
        assert_eq!(median(&[3.0, 1.0, 2.0]), 2.0);
    }
}
