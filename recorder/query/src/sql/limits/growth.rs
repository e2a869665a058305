//! Estimates the size of a scalar function's result from its arguments, for one batch of rows.
//!
//! The estimates are rough: they have to stop a call such as `repeat('x', 1000000000000)` before it
//! allocates, and the real result is measured afterwards.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
};
use datafusion::logical_expr::ColumnarValue;

/// The least that an element of a list counts, and what a character of padding does.
const ELEMENT_BYTES: f64 = 4.0;

/// The size of an integer or a time. An argument that is left out counts the same.
const NUMBER_BYTES: f64 = 8.0;

/// What an array of string views takes for each row, besides the text.
const VIEW_BYTES: usize = 16;

/// A pattern may match everywhere. Replacements up to this size are not held to that worst case,
/// and count as at most [`SHORT_REPLACEMENT_WEIGHT`] bytes.
const MAX_SHORT_REPLACEMENT_BYTES: f64 = 64.0;
const SHORT_REPLACEMENT_WEIGHT: f64 = 2.0;

const DAY_NANOSECONDS: f64 = 86_400e9;

/// How a result's size follows from the arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Growth {
    /// The sum of the arguments.
    Sum,
    /// The first argument, as often as the second one says.
    Repeat,
    /// As many elements as the second argument says, of the size of the third.
    Resize,
    /// The values from the first argument to the second, in steps of the third.
    Range,
    /// The third argument in the place of each occurrence of the second in the first.
    Replace,
    /// The argument at this index, between all elements of the others.
    Separate(usize),
    /// The result is small, but each byte of the first argument is compared with each of the
    /// second.
    Compare,
}

impl Growth {
    /// The bytes that the function `name` would return, or for [`Self::Compare`] its comparisons.
    pub fn estimate(self, name: &str, arguments: &[ColumnarValue], rows: usize) -> f64 {
        let call = BatchCall { name, arguments, rows };
        match self {
            Self::Sum => call.input_bytes(),
            Self::Compare => call.comparisons(),
            Self::Repeat => call.repeated_bytes(),
            Self::Resize => call.resized_bytes(),
            Self::Range => call.range_bytes(),
            Self::Replace => call.replaced_bytes(),
            Self::Separate(separator) => call.separated_bytes(separator),
        }
    }
}

/// A call of a function for one batch of rows.
struct BatchCall<'a> {
    name: &'a str,
    arguments: &'a [ColumnarValue],
    rows: usize,
}

impl BatchCall<'_> {
    fn input_bytes(&self) -> f64 {
        self.arguments.iter().map(|argument| total_bytes(argument, self.rows)).sum()
    }

    fn comparisons(&self) -> f64 {
        let left = self.sizes(0);
        let right = self.sizes(1);
        self.sum_over_rows(|row| left.get(row) * right.get(row))
    }

    fn repeated_bytes(&self) -> f64 {
        let size = self.sizes(0);
        let count = self.numbers(1).unwrap_or(PerRow::ZERO);
        // Empty strings add nothing to a string, but each is an element in a list.
        let min_size = if self.name == "repeat" { 0.0 } else { ELEMENT_BYTES };
        self.sum_over_rows(|row| size.get(row).max(min_size) * count.get(row))
    }

    fn resized_bytes(&self) -> f64 {
        let count = self.numbers(1).unwrap_or(PerRow::ZERO);
        let size = if self.name == "array_resize" {
            self.sizes(2)
        } else {
            PerRow::constant(ELEMENT_BYTES)
        };
        self.sum_over_rows(|row| size.get(row).max(ELEMENT_BYTES) * count.get(row))
    }

    fn range_bytes(&self) -> f64 {
        let (from, to) = match (self.numbers(0), self.numbers(1)) {
            (Some(from), Some(to)) => (from, to),
            // A single argument is the end of a range from 0.
            (to, _) => (PerRow::ZERO, to.unwrap_or(PerRow::ZERO)),
        };
        let step = self.numbers(2).unwrap_or(PerRow::constant(1.0));
        self.sum_over_rows(|row| {
            // The function itself refuses a step of 0.
            if step.get(row) == 0.0 {
                return 0.0;
            }
            let count = (to.get(row) - from.get(row)) / step.get(row);
            NUMBER_BYTES * count
        })
    }

    fn replaced_bytes(&self) -> f64 {
        let Some(length) = self.lengths(0) else { return self.input_bytes() };
        // Only a plain text tells how long its matches are.
        let pattern = if self.name == "replace" { self.sizes(1) } else { PerRow::ZERO };
        let replacement = self.sizes(2);
        let inserted = self.sum_over_rows(|row| {
            let max_matches = length.get(row) / pattern.get(row).max(1.0);
            let mut size = replacement.get(row);
            if size <= MAX_SHORT_REPLACEMENT_BYTES {
                size = size.min(SHORT_REPLACEMENT_WEIGHT);
            }
            max_matches * size
        });
        self.input_bytes() + inserted / 2.0
    }

    fn separated_bytes(&self, separator: usize) -> f64 {
        // `array_to_string(list, separator)` joins elements, and `concat_ws(separator, …)`
        // arguments.
        let elements = if separator > 0 { self.lengths(0) } else { None };
        let count = elements.unwrap_or(PerRow::constant(self.arguments.len() as f64));
        let size = self.sizes(separator);
        self.input_bytes() + self.sum_over_rows(|row| count.get(row) * size.get(row))
    }

    /// A negative term, as from a negative count, adds nothing.
    fn sum_over_rows(&self, term: impl Fn(usize) -> f64) -> f64 {
        (0..self.rows).map(|row| term(row).max(0.0)).sum()
    }

    /// An argument as an array, which has a single row if it is a constant.
    fn array(&self, argument: usize) -> Option<ArrayRef> {
        self.arguments.get(argument)?.to_array(1).ok()
    }

    /// The values of an argument: counts, or times and intervals in nanoseconds.
    fn numbers(&self, argument: usize) -> Option<PerRow> {
        let array = self.array(argument)?;
        if let Some(intervals) = array.as_primitive_opt::<IntervalMonthDayNanoType>() {
            let intervals = intervals.iter().map(Option::unwrap_or_default);
            return Some(PerRow(intervals.map(approximate_nanoseconds).collect()));
        }
        let unit = if *array.data_type() == DataType::Date32 { DAY_NANOSECONDS } else { 1.0 };
        let numbers = cast(&array, &DataType::Int64).ok()?;
        let numbers = numbers.as_primitive::<Int64Type>().iter();
        Some(PerRow(numbers.map(|number| number.unwrap_or(0) as f64 * unit).collect()))
    }

    /// The bytes of an argument's strings, or the elements of its lists.
    fn lengths(&self, argument: usize) -> Option<PerRow> {
        let lengths = length(&self.array(argument)?).ok()?;
        let lengths = cast(&lengths, &DataType::Float64).ok()?;
        let lengths = lengths.as_primitive::<Float64Type>().iter();
        Some(PerRow(lengths.map(Option::unwrap_or_default).collect()))
    }

    /// The bytes of an argument's values: exact for strings, and the mean for other types.
    fn sizes(&self, argument: usize) -> PerRow {
        let Some(value) = self.arguments.get(argument) else {
            return PerRow::constant(NUMBER_BYTES);
        };
        if value.data_type().is_string()
            && let Some(lengths) = self.lengths(argument)
        {
            return lengths;
        }
        PerRow::constant(total_bytes(value, self.rows) / self.rows.max(1) as f64)
    }
}

fn approximate_nanoseconds(interval: IntervalMonthDayNano) -> f64 {
    let days = f64::from(interval.months) * 30.0 + f64::from(interval.days);
    days * DAY_NANOSECONDS + interval.nanoseconds as f64
}

/// The bytes of a value for all rows. A constant counts once for each row.
pub(super) fn total_bytes(value: &ColumnarValue, rows: usize) -> f64 {
    let bytes = |array: &ArrayRef| match array.data_type() {
        DataType::Utf8View => {
            array.as_string_view().lengths().map(|length| length as usize + VIEW_BYTES).sum()
        }
        // For lists, this counts what other slices share, too.
        _ => array.to_data().get_slice_memory_size().unwrap_or(0),
    };
    match value {
        ColumnarValue::Array(array) => bytes(array) as f64,
        ColumnarValue::Scalar(value) => {
            (value.to_array().map_or(0, |array| bytes(&array)) * rows) as f64
        }
    }
}

/// One number for each row, or one for all.
struct PerRow(Vec<f64>);

impl PerRow {
    const ZERO: Self = Self(Vec::new());

    fn constant(value: f64) -> Self {
        Self(vec![value])
    }

    fn get(&self, row: usize) -> f64 {
        self.0.get(row).or(self.0.first()).copied().unwrap_or(0.0)
    }
}
