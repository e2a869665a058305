//! Transformations: functions of consecutive points, such as `derivative()` and `integral()`.
//!
//! Their input is the rows of a field, or an aggregate of each window. A `unit` is the duration in
//! nanoseconds that the result counts as 1.

use std::collections::VecDeque;

use crate::formula::{integer_value, subtract};
use crate::plan::node::Transform;
use crate::run::aggregate::Point;
use crate::run::window::WindowGrid;
use crate::value::Value;

/// Applies a transformation to points in result order, skipping nulls. An integral without windows
/// gets the time `range_start`.
pub(crate) fn apply(
    transform: Transform,
    mut points: Vec<Point>,
    grid: Option<&WindowGrid>,
    range_start: i64,
) -> Vec<Point> {
    points.retain(|point| !point.value.is_null());
    match transform {
        Transform::CumulativeSum => cumulative_sum(points),
        Transform::Derivative { unit, non_negative } => {
            changes(points, non_negative, |from, to| {
                let elapsed = from.time.abs_diff(to.time) as f64 / unit as f64;
                Value::Float(difference(from, to).as_f64().unwrap_or(f64::NAN) / elapsed)
            })
        }
        Transform::Difference { non_negative } => changes(points, non_negative, difference),
        Transform::Elapsed { unit } => points
            .windows(2)
            .map(|pair| {
                let elapsed = pair[1].time.saturating_sub(pair[0].time) / unit;
                Point::new(pair[1].time, Value::Integer(elapsed))
            })
            .collect(),
        Transform::MovingAverage(rows) => moving_average(points, rows),
        Transform::Integral { unit } => integral(points, unit, grid, range_start),
    }
}

fn difference(from: &Point, to: &Point) -> Value {
    subtract(&to.value, &from.value)
}

/// Computes the `change` between neighbouring points, and drops negative ones if `non_negative` is
/// set. Among several points at one instant the first wins.
fn changes(
    mut points: Vec<Point>,
    non_negative: bool,
    change: impl Fn(&Point, &Point) -> Value,
) -> Vec<Point> {
    points.dedup_by_key(|point| point.time);
    let is_negative = |value: &Value| value.as_f64().is_some_and(|value| value < 0.0);
    points
        .windows(2)
        .map(|pair| Point::new(pair[1].time, change(&pair[0], &pair[1])))
        .filter(|point| !(non_negative && is_negative(&point.value)))
        .collect()
}

/// A sum of floats or of integers, whichever the values are.
#[derive(Default)]
struct RunningSum {
    float: f64,
    integer: i128,
}

impl RunningSum {
    /// Adds a value if `sign` is 1, and takes it away if `sign` is -1.
    fn add(&mut self, value: &Value, sign: i8) {
        match value {
            Value::Float(value) => self.float += value * f64::from(sign),
            Value::Integer(value) => self.integer += i128::from(*value) * i128::from(sign),
            Value::Unsigned(value) => self.integer += i128::from(*value) * i128::from(sign),
            _ => {}
        }
    }
}

fn cumulative_sum(mut points: Vec<Point>) -> Vec<Point> {
    let mut sum = RunningSum::default();
    for point in &mut points {
        sum.add(&point.value, 1);
        point.value = match point.value {
            Value::Float(_) => Value::Float(sum.float),
            Value::Unsigned(_) => integer_value(sum.integer, true),
            _ => integer_value(sum.integer, false),
        };
    }
    points
}

fn moving_average(points: Vec<Point>, rows: usize) -> Vec<Point> {
    let mut sum = RunningSum::default();
    let mut recent: VecDeque<Value> = VecDeque::new();
    let mut averages = Vec::with_capacity(points.len());
    for point in points {
        sum.add(&point.value, 1);
        recent.push_back(point.value);
        if recent.len() > rows
            && let Some(oldest) = recent.pop_front()
        {
            sum.add(&oldest, -1);
        }
        if recent.len() == rows {
            let average = (sum.float + sum.integer as f64) / rows as f64;
            averages.push(Point::new(point.time, Value::Float(average)));
        }
    }
    averages
}

/// The trapezoidal integral of each window. The order of the points does not change its value.
fn integral(
    mut points: Vec<Point>,
    unit: i64,
    grid: Option<&WindowGrid>,
    range_start: i64,
) -> Vec<Point> {
    // Among several points at one instant the last wins, while `dedup` keeps the first.
    points.reverse();
    points.dedup_by_key(|point| point.time);
    points.reverse();

    let is_descending = matches!(&points[..], [first, second, ..] if first.time > second.time);
    if is_descending {
        points.reverse();
    }
    let mut areas = integrate_ascending(&points, unit, grid, range_start);
    if is_descending {
        areas.reverse();
    }
    areas
}

fn integrate_ascending(
    points: &[Point],
    unit: i64,
    grid: Option<&WindowGrid>,
    range_start: i64,
) -> Vec<Point> {
    let mut vertices = points.iter().map(CurveVertex::new);
    let Some(mut previous) = vertices.next() else { return Vec::new() };
    let window_around = |time| grid.map_or((range_start, i64::MAX), |grid| grid.around(time));
    let (mut window_start, mut window_end) = window_around(previous.time);
    let mut area = 0.0;
    let mut areas = Vec::new();

    for vertex in vertices {
        if vertex.time >= window_end {
            // The line is cut where it leaves the window. All the rest of it counts for the window
            // of `vertex`, even if empty windows lie between.
            if previous.time != window_end {
                let crossing = previous.interpolate(vertex, window_end);
                area += previous.area_until(crossing, unit);
                previous = crossing;
            }
            areas.push(Point::new(window_start, Value::Float(area)));
            (window_start, window_end) = window_around(vertex.time);
            area = 0.0;
        }
        area += previous.area_until(vertex, unit);
        previous = vertex;
    }

    // A row at the very start of a window has no area in it.
    if previous.time != window_start || grid.is_none() {
        areas.push(Point::new(window_start, Value::Float(area)));
    }
    areas
}

/// A corner of the curve that joins the points with straight lines.
#[derive(Clone, Copy)]
struct CurveVertex {
    time: i64,
    height: f64,
}

impl CurveVertex {
    fn new(point: &Point) -> Self {
        Self { time: point.time, height: point.value.as_f64().unwrap_or(f64::NAN) }
    }

    /// Where the line to `next` is at `time`.
    fn interpolate(self, next: Self, time: i64) -> Self {
        let fraction = (time - self.time) as f64 / (next.time - self.time) as f64;
        Self { time, height: self.height + (next.height - self.height) * fraction }
    }

    fn area_until(self, next: Self, unit: i64) -> f64 {
        0.5 * (self.height + next.height) * (next.time - self.time) as f64 / unit as f64
    }
}
