//! A common trait for the three numeric types of fields, so that accumulators which keep many
//! values can keep plain numbers.

use std::cmp::Ordering;

use crate::source::Cells;
use crate::value::Value;

/// A number as columns hold it.
pub(crate) trait CellNumber: Copy + Default + PartialOrd + 'static {
    /// The cells if they are of this type, and else an empty slice.
    fn cells<'a>(cells: Cells<'a>) -> &'a [Self];

    fn into_value(self) -> Value;

    fn as_f64(self) -> f64;

    /// The closest number of this type.
    fn nearest(number: f64) -> Self;

    /// The midpoint between this and a greater number.
    fn midpoint_with(self, greater: Self) -> f64;

    /// A total order, in which NaN is the greatest.
    fn order(&self, other: &Self) -> Ordering {
        self.partial_cmp(other).unwrap_or(Ordering::Equal)
    }
}

impl CellNumber for f64 {
    fn nearest(number: f64) -> Self {
        number
    }

    fn cells<'a>(cells: Cells<'a>) -> &'a [Self] {
        if let Cells::Float(cells) = cells { cells } else { &[] }
    }

    fn into_value(self) -> Value {
        Value::Float(self)
    }

    fn as_f64(self) -> f64 {
        self
    }

    fn midpoint_with(self, greater: Self) -> f64 {
        self + (greater - self) / 2.0
    }

    fn order(&self, other: &Self) -> Ordering {
        // -0 and 0 are equal, unlike in `total_cmp`.
        self.partial_cmp(other).unwrap_or_else(|| self.is_nan().cmp(&other.is_nan()))
    }
}

impl CellNumber for i64 {
    fn nearest(number: f64) -> Self {
        number.round() as Self
    }

    fn cells<'a>(cells: Cells<'a>) -> &'a [Self] {
        if let Cells::Integer(cells) = cells { cells } else { &[] }
    }

    fn into_value(self) -> Value {
        Value::Integer(self)
    }

    fn as_f64(self) -> f64 {
        self as f64
    }

    fn midpoint_with(self, greater: Self) -> f64 {
        (i128::from(self) + i128::from(greater)) as f64 / 2.0
    }
}

impl CellNumber for u64 {
    fn nearest(number: f64) -> Self {
        number.round() as Self
    }

    fn cells<'a>(cells: Cells<'a>) -> &'a [Self] {
        if let Cells::Unsigned(cells) = cells { cells } else { &[] }
    }

    fn into_value(self) -> Value {
        Value::Unsigned(self)
    }

    fn as_f64(self) -> f64 {
        self as f64
    }

    fn midpoint_with(self, greater: Self) -> f64 {
        (u128::from(self) + u128::from(greater)) as f64 / 2.0
    }
}
