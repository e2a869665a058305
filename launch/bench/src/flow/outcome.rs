//! What one run finds, and the results over all runs.

use serde::Serialize;

use super::program::Usage;
use super::route::Route;
use super::tally::Faults;
use crate::{Figure, median};

/// What one run on one route found. A quantity that its load does not measure is zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Run {
    pub samples_per_second: f64,
    pub latency: Latency,
    pub ms_until_all_flow: f64,
    /// `None` where they cannot be counted.
    pub faults: Option<Faults>,
    pub usage: Usage,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Latency {
    pub median_us: f64,
    pub p99_us: f64,
}

impl Latency {
    /// The latency of a typical second.
    pub fn over_seconds(seconds: &[Self]) -> Self {
        Self {
            median_us: median_of(seconds, |second| second.median_us),
            p99_us: median_of(seconds, |second| second.p99_us),
        }
    }
}

/// A value of a run that is compared with the baseline's.
pub struct Quantity {
    /// It ends the name of a measurement.
    suffix: &'static str,
    unit: &'static str,
    value: fn(&Run) -> f64,
}

pub const THROUGHPUT: [Quantity; 1] =
    [Quantity { suffix: "", unit: "1/s", value: |run| run.samples_per_second }];

pub const LATENCY: [Quantity; 2] = [
    Quantity { suffix: ", median", unit: "µs", value: |run| run.latency.median_us },
    Quantity { suffix: ", 99th percentile", unit: "µs", value: |run| run.latency.p99_us },
];

pub const MANY_TOPICS: [Quantity; 2] = [
    Quantity { suffix: ", rate", unit: "1/s", value: |run| run.samples_per_second },
    Quantity { suffix: ", until all flow", unit: "ms", value: |run| run.ms_until_all_flow },
];

impl Quantity {
    pub fn name(&self, load: &str, route: Route) -> String {
        format!("{load}, {}{}", route.name(), self.suffix)
    }
}

/// A figure beside the direct route's, and what its runs lost and cost. The fields' names are keys
/// of the JSON output.
#[derive(Clone, Debug, Serialize)]
pub struct Outcome {
    #[serde(flatten)]
    pub figure: Figure,
    /// `direct`, `record`, `replay`, `bridge in memory` or `bridge on disk`.
    pub route: &'static str,
    /// Reliable samples lost in all runs together, since a median would hide a rare loss. `None`
    /// for a replay, whose loop repeats the samples' numbers.
    pub lost: Option<u64>,
    /// Samples that arrived after a later one of their instance, counted like `lost`.
    pub out_of_order: Option<u64>,
    /// The median CPU time of a run: that of Tidewire's processes together, or on the direct route
    /// the reader's.
    pub cpu_seconds: f64,
    /// The median peak memory of the largest of these processes.
    pub peak_mib: f64,
}

impl Outcome {
    pub(super) fn of_runs(
        load: &str,
        route: Route,
        quantity: &Quantity,
        runs: &[Run],
        baseline: &[Run],
    ) -> Self {
        let ours: Vec<f64> = runs.iter().map(quantity.value).collect();
        let theirs: Vec<f64> = baseline.iter().map(quantity.value).collect();
        let name = quantity.name(load, route);
        Self {
            figure: Figure::of_runs(name, quantity.unit, &ours, Route::Direct.name(), &theirs),
            route: route.name(),
            lost: runs.iter().map(|run| Some(run.faults?.lost)).sum(),
            out_of_order: runs.iter().map(|run| Some(run.faults?.out_of_order)).sum(),
            cpu_seconds: median_of(runs, |run| run.usage.cpu_seconds),
            peak_mib: median_of(runs, |run| run.usage.peak_mib),
        }
    }
}

/// For each of Tidewire's routes with several sizes: the geometric mean over them, and the size
/// with the worst ratio.
pub fn summaries(throughputs: &[Outcome]) -> Vec<Outcome> {
    let mut summaries = Vec::new();
    for route in Route::ALL.into_iter().filter(|route| *route != Route::Direct).map(Route::name) {
        let sizes: Vec<&Outcome> = throughputs.iter().filter(|size| size.route == route).collect();
        let worst = sizes.iter().copied().min_by(|a, b| a.figure.ratio.total_cmp(&b.figure.ratio));
        if let Some(worst) = worst
            && sizes.len() > 1
        {
            let mut worst = worst.clone();
            worst.figure.name = format!("throughput, worst, {route}");
            summaries.extend([mean_over(&sizes), worst]);
        }
    }
    summaries
}

/// Losses add up, and the memory is the highest.
fn mean_over(sizes: &[&Outcome]) -> Outcome {
    let first = sizes[0];
    let figure = Figure {
        name: format!("throughput, geometric mean, {}", first.route),
        ours: geometric_mean(sizes, |size| size.figure.ours),
        theirs: geometric_mean(sizes, |size| size.figure.theirs),
        ratio: geometric_mean(sizes, |size| size.figure.ratio),
        ratio_range: [0, 1].map(|end| geometric_mean(sizes, |size| size.figure.ratio_range[end])),
        ..first.figure
    };
    Outcome {
        figure,
        route: first.route,
        lost: sizes.iter().map(|size| size.lost).sum(),
        out_of_order: sizes.iter().map(|size| size.out_of_order).sum(),
        cpu_seconds: geometric_mean(sizes, |size| size.cpu_seconds),
        peak_mib: sizes.iter().map(|size| size.peak_mib).fold(0.0, f64::max),
    }
}

fn geometric_mean(sizes: &[&Outcome], value: impl Fn(&Outcome) -> f64) -> f64 {
    let logarithms: f64 = sizes.iter().map(|size| value(size).ln()).sum();
    (logarithms / sizes.len() as f64).exp()
}

fn median_of<T>(items: &[T], value: impl Fn(&T) -> f64) -> f64 {
    median(&items.iter().map(value).collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(samples_per_second: f64, lost: u64) -> Run {
        Run { samples_per_second, faults: Some(Faults { lost, out_of_order: 0 }), ..Run::default() }
    }

    fn recorded(runs: &[Run]) -> Outcome {
        Outcome::of_runs("throughput", Route::Record, &THROUGHPUT[0], runs, &[run(100.0, 0); 3])
    }

    #[test]
    fn a_loss_in_one_run_of_three_shows() {
        let outcome = recorded(&[run(50.0, 0), run(10.0, 7), run(60.0, 0)]);
        assert_eq!((outcome.figure.ratio, outcome.lost), (0.5, Some(7)));
    }

    #[test]
    fn sizes_are_summarised_by_their_geometric_mean_and_the_worst() {
        let sizes = [recorded(&[run(80.0, 1)]), recorded(&[run(20.0, 2)])];
        let [mean, worst] = &summaries(&sizes)[..] else { panic!("one route has two summaries") };
        assert!((mean.figure.ratio - 0.4).abs() < 1e-9, "{mean:?}");
        assert_eq!(mean.lost, Some(3));
        assert_eq!((&*worst.figure.name, worst.figure.ratio), ("throughput, worst, record", 0.2));
        assert!(summaries(&sizes[..1]).is_empty());
    }
}
