//! Finds the stops in a history, which training leaves out.
//!
//! A field *rests* while it is at the lower end of its *span*, the range of nearly all its values,
//! and *runs* while it is above. A *stop* is a rest although the field's *driver*, another field
//! that it follows, asks for more: no power in strong wind. Rows are given by their indices in the
//! training examples.
//!
//! A prediction from all other fields cannot find stops. If speed and power both fall to 0, each
//! explains the other, and the stop looks like an operating mode. So a field is compared with one
//! other field at a time, by a *curve* of medians that the stops cannot bend.

use std::ops::Range;

use super::examples::Examples;
use super::habits::{is_habit, row_count};
use super::sizes::Span;
use crate::numeric::quantile;

/// A field rests while it is within this share of its span from the lower end.
const REST_SHARE: f64 = 0.02;
/// A resting field has stopped if its curve is higher by this share of its span.
const DEMAND_SHARE: f64 = 0.08;
/// A stop is clear if the curve has risen by this share of its own span.
const LOADED_SHARE: f64 = 0.25;
/// A curve is close if it misses nine in ten of the running rows by less than this share of the
/// span.
const MAX_ERROR_SHARE: f64 = 0.12;
const CLOSE_ROWS_SHARE: f64 = 0.9;
/// A close curve must also leave at most this share of the error that a flat line has.
const MAX_ERROR_LEFT: f64 = 0.35;
/// A curve has so many points, and is drawn from at most so many rows.
const CURVE_POINTS: usize = 32;
const MAX_CURVE_ROWS: usize = 1600;
/// Shorter rests are rather the delays of a start.
const MIN_STOP_ROWS: usize = 3;
/// A flag commands a field if it tells the stops from the running rows in this share of each.
const COMMAND_SHARE: f64 = 0.9;

/// The examples of one series in which a field has stopped.
pub fn find_stops(examples: &Examples, series: &Range<usize>, field: usize) -> Vec<Range<usize>> {
    let history = FieldHistory::new(examples, series, field);
    if !history.has_rests() || examples.flag_step(field).is_some() {
        return Vec::new();
    }

    // The fields that fall with this one ask for nothing, so the one that shows the most stops is
    // the cause of its load.
    let others = (0..examples.fields()).filter(|other| *other != field);
    let stops =
        others.map(|driver| history.stops_against(driver)).max_by_key(|stops| row_count(stops));
    let stops = stops.unwrap_or_default();
    if is_habit(examples, series, &stops) || history.is_commanded(&stops) {
        Vec::new()
    } else {
        stops
    }
}

/// One field in the examples of one series.
struct FieldHistory<'a> {
    examples: &'a Examples,
    field: usize,
    span: Span,
    /// The examples in which the field rests.
    resting: Vec<usize>,
    /// An even sample of the examples in which the field runs.
    running: Vec<usize>,
}

impl<'a> FieldHistory<'a> {
    fn new(examples: &'a Examples, series: &Range<usize>, field: usize) -> Self {
        let span = Span::of(series.clone().map(|row| examples.value(row, field)).collect());
        let rest = span.low + REST_SHARE * span.width();
        let (mut resting, running): (Vec<usize>, Vec<usize>) =
            series.clone().partition(|row| examples.value(*row, field) <= rest);
        // A value far below the lower end is a fault of another kind.
        resting.retain(|row| examples.value(*row, field) >= span.low - REST_SHARE * span.width());

        let stride = running.len().div_ceil(MAX_CURVE_ROWS).max(1);
        let running = running.into_iter().step_by(stride).collect();
        Self { examples, field, span, resting, running }
    }

    /// Whether the field has a lasting rest, and has run for long enough to draw a curve.
    fn has_rests(&self) -> bool {
        self.running.len() >= CURVE_POINTS * MIN_STOP_ROWS
            && lasting_runs(&self.resting).next().is_some()
    }

    /// The rests during which `driver` asks for more. There are none unless the field follows it
    /// closely.
    fn stops_against(&self, driver: usize) -> Vec<Range<usize>> {
        let Some(curve) = self.close_curve(driver) else { return Vec::new() };
        let demand = self.span.low + DEMAND_SHARE * self.span.width();

        let mut stops = Vec::new();
        let mut clear_stops = Vec::new();
        for rest in lasting_runs(&self.resting) {
            // A calm before or after the stop is healthy.
            let is_asked = |row: &usize| curve.asks_for(self.examples.value(*row, driver), demand);
            let asked: Vec<usize> = rest.iter().copied().filter(is_asked).collect();
            if asked.len() < MIN_STOP_ROWS {
                continue;
            }

            let stop = asked[0]..asked[asked.len() - 1] + 1;
            if asked.iter().any(|row| curve.is_loaded(self.examples.value(*row, driver))) {
                clear_stops.push(stop.clone());
            }
            stops.push(stop);
        }

        // In a calm the wind rests and the power does too, which says nothing about how low the
        // wind should be. So stops at a low load count only for a field that mostly has clear ones.
        if 2 * row_count(&clear_stops) > row_count(&stops) { stops } else { clear_stops }
    }

    /// The curve of the running field over another, if it follows that closely.
    fn close_curve(&self, driver: usize) -> Option<MedianCurve> {
        let points = self.running.iter().map(|row| CurvePoint {
            driver: self.examples.value(*row, driver),
            value: self.examples.value(*row, self.field),
        });
        let mut points: Vec<CurvePoint> = points.collect();
        let curve = MedianCurve::through(&mut points);

        let error = usual_error(&points, |driver| curve.at(driver));
        let level = CurvePoint::median_of(&points).value;
        let is_close = error < MAX_ERROR_SHARE * self.span.width()
            && error < MAX_ERROR_LEFT * usual_error(&points, |_| level);
        is_close.then_some(curve)
    }

    /// Whether a flag, such as the switch of a pump, says when the field stops.
    fn is_commanded(&self, stops: &[Range<usize>]) -> bool {
        let stopped: Vec<usize> = stops.iter().cloned().flatten().collect();
        let Some(typical) = stopped.get(stopped.len() / 2) else { return false };
        let fields = 0..self.examples.fields();
        fields.filter(|field| self.examples.flag_step(*field).is_some()).any(|flag| {
            let off = self.examples.value(*typical, flag);
            self.share_with(&stopped, flag, off) >= COMMAND_SHARE
                && self.share_with(&self.running, flag, off) <= 1.0 - COMMAND_SHARE
        })
    }

    /// The share of `rows` in which the field `flag` has this value.
    fn share_with(&self, rows: &[usize], flag: usize, value: f64) -> f64 {
        let count = rows.iter().filter(|row| self.examples.value(**row, flag) == value).count();
        count as f64 / rows.len() as f64
    }
}

/// The sequences of adjacent rows that are long enough for a stop.
fn lasting_runs(rows: &[usize]) -> impl Iterator<Item = &[usize]> {
    rows.chunk_by(|row, next| row + 1 == *next).filter(|run| run.len() >= MIN_STOP_ROWS)
}

fn usual_error(points: &[CurvePoint], predict: impl Fn(f64) -> f64) -> f64 {
    let errors = points.iter().map(|point| (point.value - predict(point.driver)).abs());
    quantile(&Vec::from_iter(errors), CLOSE_ROWS_SHARE)
}

#[derive(Clone, Copy)]
struct CurvePoint {
    driver: f64,
    value: f64,
}

impl CurvePoint {
    fn median_of(points: &[Self]) -> Self {
        Self {
            driver: quantile(&Vec::from_iter(points.iter().map(|point| point.driver)), 0.5),
            value: quantile(&Vec::from_iter(points.iter().map(|point| point.value)), 0.5),
        }
    }
}

/// A field's typical value as a piecewise linear function of its driver.
struct MedianCurve {
    /// The corners of the curve, in ascending order of the driver.
    medians: Vec<CurvePoint>,
    /// The values of the driver at which the field has run.
    known: Span,
}

impl MedianCurve {
    /// Sorts the points, and takes the medians of equal parts of them. There must be a point.
    fn through(points: &mut [CurvePoint]) -> Self {
        points.sort_unstable_by(|a, b| a.driver.total_cmp(&b.driver));
        let parts = points.chunks(points.len().div_ceil(CURVE_POINTS));
        let known = Span::of(points.iter().map(|point| point.driver).collect());
        Self { medians: parts.map(CurvePoint::median_of).collect(), known }
    }

    /// Interpolates between the medians. Beyond them, the curve is flat.
    fn at(&self, driver: f64) -> f64 {
        let next = self.medians.partition_point(|point| point.driver <= driver);
        let left = self.medians[next.saturating_sub(1)];
        let Some(right) = self.medians.get(next).filter(|right| right.driver > left.driver) else {
            return left.value;
        };
        let share = (driver - left.driver) / (right.driver - left.driver);
        left.value + share * (right.value - left.value)
    }

    /// Whether the curve is well above its own lowest point there.
    fn is_loaded(&self, driver: f64) -> bool {
        let values = Span::of(self.medians.iter().map(|point| point.value).collect());
        self.at(driver) > values.low + LOADED_SHARE * values.width()
    }

    /// Whether the curve exceeds `demand`. Where the field has never run, as in a storm or below a
    /// pump's lowest speed, it is right to rest.
    fn asks_for(&self, driver: f64, demand: f64) -> bool {
        (self.known.low..=self.known.high).contains(&driver) && self.at(driver) > demand
    }
}
