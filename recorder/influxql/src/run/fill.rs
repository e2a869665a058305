//! `fill(…)`: rows for empty windows.

use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::run::fold::Point;
use crate::run::window::Grid;
use crate::statement::{Fill, Number};
use crate::value::{FieldType, Value};

/// Adds a row for each empty window of a range. `range` is aligned to windows; `max_rows` limits the rows.
pub(crate) fn fill(
    points: Vec<Point>,
    fill: Fill,
    kind: FieldType,
    grid: &Grid,
    range: RangeInclusive<i64>,
    max_rows: usize,
) -> Result<Vec<Point>, QueryError> {
    if fill == Fill::None || points.is_empty() {
        return Ok(points);
    }
    let windows = (range.end().saturating_sub(*range.start()) / grid.every()) as usize;
    if windows > max_rows {
        return Err(QueryError::TooLarge { most: max_rows });
    }
    let mut filled: Vec<Point> = Vec::with_capacity(windows + 1);
    let mut points = points.into_iter().peekable();
    // The index of the last real row.
    let mut last = None;
    let mut start = *range.start();
    while start <= *range.end() {
        let end = grid.around(start).1;
        let mut found = false;
        while let Some(point) = points.next_if(|point| point.time < end) {
            last = Some(filled.len());
            filled.push(point);
            found = true;
        }
        if !found {
            let before = last.map(|at: usize| &filled[at]);
            let value = match fill {
                Fill::Null | Fill::None => Value::Null,
                Fill::Number(number) => constant(number, kind),
                Fill::Previous => before.map_or(Value::Null, |before| before.value.clone()),
                Fill::Linear => match (before, points.peek()) {
                    (Some(before), Some(after)) => interpolate(before, after, start, grid.every()),
                    _ => Value::Null,
                },
            };
            filled.push(Point::new(start, value));
        }
        if end <= start {
            break;
        }
        start = end;
    }
    filled.extend(points);
    Ok(filled)
}

/// The number of `fill(0)` in a column's type; what does not fit is the type's zero.
pub(crate) fn constant(number: Number, kind: FieldType) -> Value {
    let number = plain(number);
    number.cast(kind).unwrap_or_else(|| match kind {
        FieldType::String => Value::from(""),
        FieldType::Boolean => Value::Boolean(false),
        _ => number,
    })
}

/// The number of `fill(0)` as it is written.
pub(crate) fn plain(number: Number) -> Value {
    match number {
        Number::Integer(value) => Value::Integer(value),
        Number::Float(value) => Value::Float(value),
    }
}

/// Interpolates linearly between two rows. Integers are truncated.
fn interpolate(before: &Point, after: &Point, time: i64, every: i64) -> Value {
    let (Some(from), Some(to)) = (before.value.as_f64(), after.value.as_f64()) else {
        return Value::Null;
    };
    let steps = (after.time / every - before.time / every) as f64;
    let value = (to - from) / steps * (time / every - before.time / every) as f64 + from;
    match before.value {
        Value::Integer(_) => Value::Integer(value as i64),
        Value::Unsigned(_) => Value::Unsigned(value as u64),
        _ => Value::Float(value),
    }
}
