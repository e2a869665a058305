//! Chooses the windows that fine-tuning learns from and is judged on.
//!
//! A *window* splits a series at its *origin*: the model reads the *context* before that, and
//! should predict the *future* from there on. Values that are not finite are missing.

use std::ops::Range;

use rand::Rng;
use rand::rngs::StdRng;

use super::config::BoltConfig;
use super::context::SeriesContext;

/// The other two parts each get one window for this many training windows.
const TRAINING_WINDOWS_PER_TEST: usize = 8;

/// A training context has the model's full length, or a half, a quarter or an eighth of it. Shorter
/// ones cost less, and keep the model good at short histories.
const CONTEXT_HALVINGS: Range<i32> = 0..4;

/// The parts into which each series is split in time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SeriesPart {
    Training,
    /// This part chooses the epoch.
    Validation,
    /// This part decides whether the result is kept.
    HeldBack,
}

impl SeriesPart {
    /// The indices that the futures of this part's windows lie in.
    fn range(self, series: &[f64]) -> Range<usize> {
        let percent = match self {
            // The first values serve only as context.
            Self::Training => 5..70,
            Self::Validation => 70..85,
            Self::HeldBack => 85..100,
        };
        series.len() * percent.start / 100..series.len() * percent.end / 100
    }
}

pub(super) struct TuningWindow<'a> {
    pub context: SeriesContext<'a>,
    pub future: &'a [f64],
}

/// The series that are not constant, each from its first to its last finite value.
pub(super) fn varying_series<'a>(series: &[&'a [f64]]) -> Vec<&'a [f64]> {
    series
        .iter()
        .map(|values| trim(values))
        .filter(|values| varying_context(values, values.len()).is_some())
        .collect()
}

fn trim(series: &[f64]) -> &[f64] {
    let start = series.iter().position(|value| value.is_finite()).unwrap_or(0);
    let end = series.iter().rposition(|value| value.is_finite()).map_or(0, |last| last + 1);
    &series[start..end]
}

fn varying_context(history: &[f64], length: usize) -> Option<SeriesContext<'_>> {
    SeriesContext::new(history, length).filter(|context| !context.scale.is_constant())
}

/// Windows whose futures lie within one part, spread evenly over all series. Each series must have
/// [`MIN_STEPS`](super::MIN_STEPS).
pub(super) fn sample_windows<'a>(
    series: &[&'a [f64]],
    part: SeriesPart,
    training_windows: usize,
    config: &BoltConfig,
    rng: &mut StdRng,
) -> Vec<TuningWindow<'a>> {
    let is_training = part == SeriesPart::Training;
    let wanted =
        if is_training { training_windows } else { training_windows / TRAINING_WINDOWS_PER_TEST };
    let total = origins(series, part).count();
    let picks = pick_evenly(total.min(wanted), total, rng);

    let mut windows = Vec::new();
    for (index, (values, origin)) in origins(series, part).enumerate() {
        if picks.binary_search(&index).is_err() {
            continue;
        }
        let halvings = if is_training { rng.random_range(CONTEXT_HALVINGS) } else { 0 };
        let length = config.chronos.context_length >> halvings;
        let Some(context) = varying_context(&values[..origin], length) else { continue };

        let end = part.range(values).end.min(origin + config.chronos.prediction_length);
        let future = &values[origin..end];
        if future.iter().any(|value| value.is_finite()) {
            windows.push(TuningWindow { context, future });
        }
    }
    windows
}

/// Every possible origin, with its series. A forecast begins after a value, and not within a gap.
fn origins<'a>(series: &[&'a [f64]], part: SeriesPart) -> impl Iterator<Item = (&'a [f64], usize)> {
    series.iter().flat_map(move |&values| {
        part.range(values)
            .filter(move |origin| values[origin - 1].is_finite())
            .map(move |origin| (values, origin))
    })
}

/// One random index from each of `count` equal shares of `0..total`, in ascending order. A fixed
/// stride could be a multiple of the season.
fn pick_evenly(count: usize, total: usize, rng: &mut StdRng) -> Vec<usize> {
    (0..count)
        .map(|share| rng.random_range(share * total / count..(share + 1) * total / count))
        .collect()
}
