//! Transformations: functions of consecutive rows.

use std::collections::VecDeque;

use crate::formula::{binary, fit};
use crate::plan::node::Transform;
use crate::run::fold::Point;
use crate::run::window::Grid;
use crate::statement::Op;
use crate::value::Value;

/// Applies a function to rows in result order. Null rows are skipped. `start` is the time of values that have none.
pub(crate) fn apply(
    stream: Transform,
    mut points: Vec<Point>,
    grid: Option<&Grid>,
    start: i64,
) -> Vec<Point> {
    points.retain(|point| !point.value.is_null());
    match stream {
        Transform::CumulativeSum => cumulative_sum(points),
        Transform::Derivative { unit, positive } => changes(points, positive, |from, to| {
            let elapsed = from.time.abs_diff(to.time) as f64 / unit as f64;
            Value::Float(difference(from, to).as_f64().unwrap_or(f64::NAN) / elapsed)
        }),
        Transform::Difference { positive } => changes(points, positive, difference),
        Transform::Elapsed { unit } => points
            .windows(2)
            .map(|pair| {
                let elapsed = pair[1].time.saturating_sub(pair[0].time) / unit;
                Point::new(pair[1].time, Value::Integer(elapsed))
            })
            .collect(),
        Transform::MovingAverage(rows) => moving_average(points, rows),
        Transform::Integral { unit } => integral(points, unit, grid, start),
    }
}

fn difference(from: &Point, to: &Point) -> Value {
    binary(Op::Subtract, &to.value, &from.value, true)
}

/// Applies a function to neighbouring rows. Of several rows at one instant the first wins.
fn changes(
    mut points: Vec<Point>,
    positive: bool,
    change: impl Fn(&Point, &Point) -> Value,
) -> Vec<Point> {
    points.dedup_by_key(|point| point.time);
    let falls = |value: &Value| value.as_f64().is_some_and(|value| value < 0.0);
    points
        .windows(2)
        .map(|pair| Point::new(pair[1].time, change(&pair[0], &pair[1])))
        .filter(|point| !(positive && falls(&point.value)))
        .collect()
}

/// A sum of floats or of integers, whichever the values are.
#[derive(Default)]
struct Sum {
    float: f64,
    whole: i128,
}

impl Sum {
    fn add(&mut self, value: &Value, sign: i8) {
        match value {
            Value::Float(value) => self.float += value * f64::from(sign),
            Value::Integer(value) => self.whole += i128::from(*value) * i128::from(sign),
            Value::Unsigned(value) => self.whole += i128::from(*value) * i128::from(sign),
            _ => {}
        }
    }
}

fn cumulative_sum(mut points: Vec<Point>) -> Vec<Point> {
    let mut sum = Sum::default();
    for point in &mut points {
        sum.add(&point.value, 1);
        point.value = match point.value {
            Value::Float(_) => Value::Float(sum.float),
            Value::Unsigned(_) => fit(sum.whole, true),
            _ => fit(sum.whole, false),
        };
    }
    points
}

fn moving_average(points: Vec<Point>, rows: usize) -> Vec<Point> {
    let mut sum = Sum::default();
    let mut recent: VecDeque<Value> = VecDeque::new();
    let mut averages = Vec::with_capacity(points.len());
    for point in points {
        sum.add(&point.value, 1);
        recent.push_back(point.value);
        if recent.len() > rows
            && let Some(old) = recent.pop_front()
        {
            sum.add(&old, -1);
        }
        if recent.len() == rows {
            let average = (sum.float + sum.whole as f64) / rows as f64;
            averages.push(Point::new(point.time, Value::Float(average)));
        }
    }
    averages
}

/// The trapezoidal integral, split at window boundaries.
fn integral(mut points: Vec<Point>, unit: i64, grid: Option<&Grid>, start: i64) -> Vec<Point> {
    // Of several rows at one instant the last wins.
    points.reverse();
    points.dedup_by_key(|point| point.time);
    points.reverse();
    let descending = points.windows(2).next().is_some_and(|pair| pair[0].time > pair[1].time);
    if descending {
        points.reverse();
    }
    let Some(first) = points.first() else { return Vec::new() };
    let around = |time| grid.map_or((start, i64::MAX), |grid| grid.around(time));
    let (mut start, mut end) = around(first.time);
    let (mut at, mut height) = (first.time, number(first));
    let mut area = 0.0;
    let mut areas = Vec::new();
    for point in &points[1..] {
        let value = number(point);
        if point.time >= end {
            if at != end {
                let part = (end - at) as f64 / (point.time - at) as f64;
                let edge = height + (value - height) * part;
                area += 0.5 * (height + edge) * (end - at) as f64 / unit as f64;
                (at, height) = (end, edge);
            }
            areas.push(Point::new(start, Value::Float(area)));
            (start, end) = around(point.time);
            area = 0.0;
        }
        area += 0.5 * (height + value) * (point.time - at) as f64 / unit as f64;
        (at, height) = (point.time, value);
    }
    // A row at the very start of a window has no area in it.
    if at != start || grid.is_none() {
        areas.push(Point::new(start, Value::Float(area)));
    }
    if descending {
        areas.reverse();
    }
    areas
}

fn number(point: &Point) -> f64 {
    point.value.as_f64().unwrap_or(f64::NAN)
}
