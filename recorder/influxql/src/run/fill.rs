//! `fill(…)`: adds values for the windows in which an aggregate has found no rows.

use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::run::aggregate::Point;
use crate::run::window::WindowGrid;
use crate::statement::{Fill, Number};
use crate::value::{FieldType, Value};

/// Adds a point for each empty window. `points` are in time order, and `range` goes from the start
/// of the first window to that of the last. If there are no points at all, none is added.
pub(crate) fn fill_empty_windows(
    points: Vec<Point>,
    fill: Fill,
    value_type: FieldType,
    grid: &WindowGrid,
    range: RangeInclusive<i64>,
    max_rows: usize,
) -> Result<Vec<Point>, QueryError> {
    if fill == Fill::None || points.is_empty() {
        return Ok(points);
    }
    let window_count = (range.end().saturating_sub(*range.start()) / grid.interval()) as usize;
    if window_count > max_rows {
        return Err(QueryError::TooLarge { most: max_rows });
    }

    let mut filled: Vec<Point> = Vec::with_capacity(window_count + 1);
    let mut points = points.into_iter().peekable();
    // This is the index in `filled` of the last point that comes from rows.
    let mut last_real = None;
    let mut start = *range.start();
    while start <= *range.end() {
        let end = grid.end_of(start);
        let mut has_point = false;
        while let Some(point) = points.next_if(|point| point.time < end) {
            last_real = Some(filled.len());
            filled.push(point);
            has_point = true;
        }

        if !has_point {
            let before = last_real.map(|index: usize| &filled[index]);
            let value = match fill {
                Fill::Null | Fill::None => Value::Null,
                Fill::Number(number) => typed_fill_value(number, value_type),
                Fill::Previous => before.map_or(Value::Null, |before| before.value.clone()),
                Fill::Linear => match (before, points.peek()) {
                    (Some(before), Some(after)) => {
                        interpolate(before, after, start, grid.interval())
                    }
                    _ => Value::Null,
                },
            };
            filled.push(Point::new(start, value));
        }

        // The end of a window saturates at the end of time.
        if end <= start {
            break;
        }
        start = end;
    }
    filled.extend(points);
    Ok(filled)
}

/// The number of `fill(0)` in a column's type; what does not fit is the type's zero.
fn typed_fill_value(number: Number, value_type: FieldType) -> Value {
    let number = fill_value(number);
    number.cast(value_type).unwrap_or_else(|| match value_type {
        FieldType::String => Value::from(""),
        FieldType::Boolean => Value::Boolean(false),
        _ => number,
    })
}

/// The number of `fill(0)` as it is written.
pub(crate) fn fill_value(number: Number) -> Value {
    match number {
        Number::Integer(value) => Value::Integer(value),
        Number::Float(value) => Value::Float(value),
    }
}

/// Interpolates linearly between two rows. Integers are truncated.
fn interpolate(before: &Point, after: &Point, time: i64, interval: i64) -> Value {
    let (Some(from), Some(to)) = (before.value.as_f64(), after.value.as_f64()) else {
        return Value::Null;
    };
    let windows_between = (after.time / interval - before.time / interval) as f64;
    let windows_passed = (time / interval - before.time / interval) as f64;
    let value = (to - from) / windows_between * windows_passed + from;
    match before.value {
        Value::Integer(_) => Value::Integer(value as i64),
        Value::Unsigned(_) => Value::Unsigned(value as u64),
        _ => Value::Float(value),
    }
}
