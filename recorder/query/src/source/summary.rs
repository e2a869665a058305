//! What the index knows of one block, so that SQL need not decode it.
//!
//! A block is the unit in which rows are stored and decoded. Scans convert the store's statistics
//! of a block into a [`BlockSummary`], which leaves out every figure that may be inexact.

/// Integers up to 2^53 are exact as floats.
pub(super) const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;

/// Describes exactly the rows that a scan would read of one block of one series.
#[derive(Clone, Debug)]
pub(crate) struct BlockSummary {
    pub series: u32,
    /// No row is before `first` or after `last`.
    pub first: i64,
    pub last: i64,
    pub rows: u64,
    /// One for each column that is read. `None` if nothing is known of it.
    pub columns: Vec<Option<ColumnSummary>>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ColumnSummary {
    /// The number of values that are not NULL.
    pub count: u64,
    /// The minimum and the maximum, if they are known exactly and no value is NaN.
    pub range: Option<(Number, Number)>,
    /// `None` if it is not finite, or if integers may have been rounded.
    pub sum: Option<Number>,
}

/// Numbers of one column are of one kind, and so compare by value. Times are integers.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd)]
pub(crate) enum Number {
    Integer(i128),
    Float(f64),
}

impl Number {
    pub fn to_f64(self) -> f64 {
        match self {
            Self::Integer(value) => value as f64,
            Self::Float(value) => value,
        }
    }
}

impl ColumnSummary {
    pub(super) fn of_times(rows: u64, first: i64, last: i64) -> Self {
        let range = (Number::Integer(first.into()), Number::Integer(last.into()));
        Self { count: rows, range: Some(range), sum: None }
    }

    pub(super) fn of_floats(count: u64, min: f64, max: f64, sum: f64) -> Self {
        // Only a finite sum proves that no value is NaN.
        if !sum.is_finite() {
            return Self { count, range: None, sum: None };
        }
        let range = (Number::Float(min), Number::Float(max));
        Self { count, range: Some(range), sum: Some(Number::Float(sum)) }
    }

    /// `sum` was added up in floats, so it is kept only if no step can have been rounded.
    pub(super) fn of_integers(count: u64, min: i128, max: i128, sum: f64) -> Self {
        let is_exact = min.abs().max(max.abs()) as f64 * (count as f64) < MAX_EXACT_INTEGER;
        let range = Some((Number::Integer(min), Number::Integer(max)));
        Self { count, range, sum: is_exact.then_some(Number::Integer(sum as i128)) }
    }
}
