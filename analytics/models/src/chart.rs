//! Control charts: when a statistic leaves the range that training saw.
//!
//! Every learning detector reduces a window to a few statistics per field. A chart holds their
//! baseline (centre and scatter) for each series, smooths their deviations over consecutive windows
//! (an EWMA chart; Roberts, Technometrics 1959) and compares them with control limits that were
//! fixed on the training data. A *deviation* is the distance from the centre, in scatters. The
//! statistics of a window are ordered field by field, with one for each [`Watch`].
//!
//! ```
//! use std::collections::BTreeMap;
//! use tidewire_models::chart::{Chart, Side, Track, Watch};
//!
//! let calm: Vec<Vec<f64>> = (0..200).map(|i| vec![(i as f64 * 0.7).sin()]).collect();
//! let series = BTreeMap::from([("pump1".to_string(), calm)]);
//! let chart = Chart::fit(1, &[Watch { side: Side::Both, least: 0.0 }], 0.5, &series);
//! let base = chart.known("pump1").ok_or("pump1 was trained")?;
//! let mut track = Track::default();
//! assert!(chart.update(&base, &[0.3], &mut track).ratio() < 1.0);
//! for _ in 0..8 {
//!     chart.update(&base, &[30.0], &mut track);
//! }
//! assert!(chart.update(&base, &[30.0], &mut track).ratio() > 1.0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::numeric::{effective_size, mean_std, tail_limit, winsorised};

/// Probability with which one window of training-like data passes a limit.
const RISK: f64 = 1e-6;

/// Limits exceed the tail estimate by this factor: new data is never quite like the training data.
const MARGIN: f64 = 1.25;

/// The margin for the mean over all fields: the more there are, the less it scatters.
fn overall_margin(fields: usize) -> f64 {
    1.05 + 0.35 / fields.max(1) as f64
}

/// The overall limit is at least this share of a single field's limit, divided by the square root
/// of the number of fields.
const MIN_OVERALL_SHARE: f64 = 0.8;

/// One statistic alone must pass its limit this many times over.
const SINGLE_STATISTIC_FACTOR: f64 = 2.0;

/// No limit is tighter than this many deviations.
const MIN_LIMIT: f64 = 4.0;

/// An unseen series starts with the scatter of the trained ones, as if from this many windows.
const PRIOR_WINDOWS: f64 = 12.0;

/// The baseline follows a calm series no faster than over this many windows.
const MIN_BASELINE_WINDOWS: usize = 200;

/// The baseline moves at most this many limits from its trained position: it follows seasons, but
/// not wear.
const MAX_BASELINE_SHIFT: f64 = 2.0;

/// Below this share of its limit a series is calm.
const CALM_SHARE: f64 = 0.8;

/// Deviations are clipped to this before smoothing.
const CLIP: f64 = 60.0;

/// Deviations are also clipped to this many limits, so that a past fault is soon forgotten.
const CLIP_LIMITS: f64 = 4.0;

/// Which way a statistic must go to be suspicious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Side {
    /// Too high only.
    Upper,
    /// Too high or too low.
    Both,
}

/// How a statistic is watched.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Watch {
    /// Which way is suspicious.
    pub side: Side,
    /// The lower bound of its scatter, however calm training was.
    pub least: f64,
}

/// The baseline of one series: centre and scatter of every statistic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Base(pub Vec<(f64, f64)>);

/// The EWMA state of one series: smoothed deviations, and how far its baseline has moved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Track {
    /// The smoothed deviation of each statistic. It is not saved: a deviation before a restart must
    /// not raise an alarm after it.
    #[serde(skip)]
    smoothed: Vec<f64>,
    /// How far the centre of each statistic has moved since training, in scatters.
    moved: Vec<f64>,
    /// The total weight of the windows so far, where the newest counts 1.
    weight: f64,
}

/// A chart's result for one window.
#[derive(Clone, Debug, PartialEq)]
pub struct Reading {
    /// The mean over the fields of their shares of a limit or, when it is the more alarming, one
    /// statistic's deviation alone, in standard deviations of training.
    pub value: f64,
    /// The limit of `value`.
    pub limit: f64,
    /// For each field, its highest deviation over its limit.
    pub fields: Vec<f64>,
}

impl Reading {
    /// Above 1 means anomalous.
    pub fn ratio(&self) -> f64 {
        self.value / self.limit
    }
}

/// Limits for `fields x statistics` values per window, field by field, and one for all together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Chart {
    fields: usize,
    watches: Vec<Watch>,
    /// Weight of the newest window.
    alpha: f64,
    /// The baseline of each trained series.
    series: BTreeMap<String, Base>,
    /// Typical scatter within a series.
    scatter: Vec<f64>,
    /// The limit of each statistic's smoothed deviation.
    limits: Vec<f64>,
    /// Limit of the mean over the fields of their highest share of a limit.
    overall: f64,
    /// Windows over which the baseline follows a calm series.
    memory: f64,
}

impl Chart {
    /// Fits to the statistics of each series' windows in time order (`fields x watches.len()`
    /// values per window). Centres and scatters come from the first 70 % of each series, limits
    /// from all of it: the last 30 % stand for the future.
    pub fn fit(
        fields: usize,
        watches: &[Watch],
        alpha: f64,
        series: &BTreeMap<String, Vec<Vec<f64>>>,
    ) -> Self {
        let count = fields * watches.len();
        let longest = series.values().map(Vec::len).max().unwrap_or(0);
        let mut chart = Self {
            fields,
            watches: watches.to_vec(),
            alpha,
            series: BTreeMap::new(),
            scatter: vec![0.0; count],
            limits: vec![f64::INFINITY; count],
            overall: f64::INFINITY,
            memory: longest.max(MIN_BASELINE_WINDOWS) as f64,
        };

        // The order matters: the overall score is made of shares of the single limits.
        chart.fit_baselines(series);
        chart.limits = chart.single_limits(series);
        chart.overall = chart.overall_limit(series);
        chart
    }

    /// Sets the baseline of each series, and pools their scatters by their numbers of windows.
    fn fit_baselines(&mut self, series: &BTreeMap<String, Vec<Vec<f64>>>) {
        let mut squares = vec![0.0; self.width()];
        let mut total_windows: f64 = 0.0;
        for (name, windows) in series {
            let count = (windows.len() * 7 / 10).max(1).min(windows.len());
            let base = self.baseline_of(&windows[..count]);
            for (sum, (_, scatter)) in squares.iter_mut().zip(&base.0) {
                *sum += count as f64 * scatter * scatter;
            }
            total_windows += count as f64;
            self.series.insert(name.clone(), base);
        }
        self.scatter = squares.iter().map(|sum| (sum / total_windows.max(1.0)).sqrt()).collect();
    }

    fn baseline_of(&self, windows: &[Vec<f64>]) -> Base {
        let base = (0..self.width()).map(|statistic| {
            let (centre, scatter) = winsorised(&column(windows, statistic));
            (centre, scatter.max(self.min_scatter(statistic, centre)))
        });
        Base(base.collect())
    }

    fn single_limits(&self, series: &BTreeMap<String, Vec<Vec<f64>>>) -> Vec<f64> {
        let by_statistic = self.replay(series, |track| {
            (0..self.width()).map(|statistic| self.magnitude(statistic, track)).collect()
        });
        by_statistic
            .iter()
            .map(|scores| (MARGIN * tail_limit(scores, RISK)).max(MIN_LIMIT))
            .collect()
    }

    fn overall_limit(&self, series: &BTreeMap<String, Vec<Vec<f64>>>) -> f64 {
        let columns = self.replay(series, |track| vec![self.overall_score(track)]);
        let Some(scores) = columns.first() else { return f64::INFINITY };

        // Correlated fields do not average out, and a short training leaves their baseline
        // uncertain by a standard error.
        let (mean, _) = mean_std(scores);
        let error = mean / effective_size(scores).max(1.0).sqrt();
        let tail = tail_limit(scores, RISK);
        let limit = (overall_margin(self.fields) * tail).max(tail + error);
        limit.max(MIN_OVERALL_SHARE / (self.fields.max(1) as f64).sqrt())
    }

    /// Replays the training data through the chart, and collects `scores` after each window, in one
    /// column for each score.
    fn replay(
        &self,
        series: &BTreeMap<String, Vec<Vec<f64>>>,
        scores: impl Fn(&Track) -> Vec<f64>,
    ) -> Vec<Vec<f64>> {
        let mut columns: Vec<Vec<f64>> = Vec::new();
        for (name, windows) in series {
            let Some(base) = self.known(name) else { continue };
            let mut track = Track::default();
            for window in windows {
                self.smooth(&base, window, &mut track);
                let values = scores(&track);
                columns.resize(values.len(), Vec::new());
                for (column, value) in columns.iter_mut().zip(values) {
                    column.push(value);
                }
                self.move_baseline(&mut track);
            }
        }
        columns
    }

    /// Whether it can score this many fields, with `watches` statistics each. The chart of a
    /// damaged file may not.
    pub(crate) fn is_valid_for(&self, fields: usize, watches: usize) -> bool {
        let width = self.width();
        // Deviations are clamped to a multiple of their limit, which panics if that is negative.
        let has_positive_limits = self.limits.iter().all(|limit| *limit > 0.0);
        has_positive_limits
            && self.fields == fields
            && self.watches.len() == watches
            && fields.checked_mul(watches) == Some(width)
            && self.scatter.len() == width
            && self.series.values().all(|base| base.0.len() == width)
    }

    /// Values per window.
    pub fn width(&self) -> usize {
        self.limits.len()
    }

    /// The trained baseline of a series.
    pub fn known(&self, name: &str) -> Option<Base> {
        self.series.get(name).cloned()
    }

    /// A baseline for a series unseen in training, from its first windows: their own centres, and a
    /// scatter between their own and that of the trained series.
    pub fn calibrate(&self, windows: &[Vec<f64>]) -> Base {
        let count = windows.len() as f64;
        let base = (0..self.width()).map(|statistic| {
            let (centre, scatter) = mean_std(&column(windows, statistic));
            let prior = self.scatter[statistic];
            let variance = (PRIOR_WINDOWS * prior * prior + count * scatter * scatter)
                / (PRIOR_WINDOWS + count);
            (centre, variance.sqrt().max(self.min_scatter(statistic, centre)))
        });
        Base(base.collect())
    }

    /// Scores the statistics of a series' next window: all fields together, and each alone.
    pub fn update(&self, base: &Base, window: &[f64], track: &mut Track) -> Reading {
        self.smooth(base, window, track);

        let mut reading = Reading {
            value: self.overall_score(track),
            limit: self.overall,
            fields: vec![0.0; self.fields],
        };
        for (statistic, limit) in self.limits.iter().enumerate() {
            let value = self.magnitude(statistic, track);
            let ratio = value / limit;
            let field = statistic / self.watches.len();
            reading.fields[field] = reading.fields[field].max(ratio);
            if ratio / SINGLE_STATISTIC_FACTOR > reading.ratio() {
                reading.value = value;
                reading.limit = SINGLE_STATISTIC_FACTOR * limit;
            }
        }

        if reading.ratio() < CALM_SHARE {
            self.move_baseline(track);
        }
        reading
    }

    /// Moves the baseline a little towards a calm series' current level.
    fn move_baseline(&self, track: &mut Track) {
        for ((moved, smoothed), limit) in
            track.moved.iter_mut().zip(&mut track.smoothed).zip(&self.limits)
        {
            let furthest = MAX_BASELINE_SHIFT * limit;
            let before = *moved;
            *moved = (*moved + *smoothed / self.memory).clamp(-furthest, furthest);
            // Smoothed values are relative to the baseline.
            *smoothed -= *moved - before;
        }
    }

    /// Adds the deviations of a window to the track's moving averages.
    fn smooth(&self, base: &Base, window: &[f64], track: &mut Track) {
        track.smoothed.resize(self.width(), 0.0);
        track.moved.resize(self.width(), 0.0);

        // A young track is a plain mean, so that its first window does not count for everything.
        track.weight = (1.0 - self.alpha) * track.weight + 1.0;
        let newest_share = 1.0 / track.weight;

        let deviations =
            window.iter().zip(&base.0).map(|(value, (centre, scatter))| (value - centre) / scatter);
        for (statistic, (from_trained, limit)) in deviations.zip(&self.limits).enumerate() {
            let clip = CLIP.min(CLIP_LIMITS * limit);
            let deviation = (from_trained - track.moved[statistic]).clamp(-clip, clip);
            let smoothed = &mut track.smoothed[statistic];
            *smoothed += newest_share * (deviation - *smoothed);
        }
    }

    /// The minimum scatter of a statistic: the configured bound, and more than rounding noise.
    fn min_scatter(&self, statistic: usize, centre: f64) -> f64 {
        self.watches[statistic % self.watches.len()].least.max(1e-6 * centre.abs().max(1.0))
    }

    /// How far a statistic's smoothed deviation goes in a suspicious direction.
    fn magnitude(&self, statistic: usize, track: &Track) -> f64 {
        match self.watches[statistic % self.watches.len()].side {
            Side::Upper => track.smoothed[statistic].max(0.0),
            Side::Both => track.smoothed[statistic].abs(),
        }
    }

    /// Mean over the fields of each one's highest share of its limits: many fields that are a
    /// little off say as much as one that is far off.
    fn overall_score(&self, track: &Track) -> f64 {
        let sum: f64 = (0..self.fields).map(|field| self.highest_share(field, track)).sum();
        sum / self.fields.max(1) as f64
    }

    fn highest_share(&self, field: usize, track: &Track) -> f64 {
        let per_field = self.watches.len();
        (field * per_field..(field + 1) * per_field)
            .map(|statistic| self.magnitude(statistic, track) / self.limits[statistic])
            .fold(0.0, f64::max)
    }
}

/// One statistic of each window.
fn column(windows: &[Vec<f64>], statistic: usize) -> Vec<f64> {
    windows.iter().map(|window| window[statistic]).collect()
}
