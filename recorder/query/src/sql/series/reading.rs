//! Readings, from which totals such as `integral` are computed, and their form in Arrow columns.
//!
//! A *signal* is a value that changes over time, usually a field of one series. A *reading* is its
//! value at one time. Readings come from rows, or from the rollups that stand for expired rows. A
//! rollup keeps only some readings, so each has a *link* that says what was left out after it.

use std::sync::Arc;

use crate::sql::scalars::array_of;
use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, ListArray, StructArray, new_empty_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Float32Type, Float64Type};
use datafusion::common::{Result, ScalarValue};

/// What lies between a reading and the next one. All links but `Direct` come from rollups.
///
/// A row with a link but no value says that the signal is unknown from there on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Link {
    /// No other reading.
    #[default]
    Direct,
    /// Readings of the same value, at most this many ns apart.
    Steady { longest_gap: i64 },
    /// Readings that had the same total as a whole, but not in its parts.
    Summary { longest_gap: i64 },
    /// Readings whose total is not known.
    Estimate,
    /// A counter goes on from the next reading, without having grown.
    Rebase,
}

impl Link {
    /// The low bits of a code tell the variant, and the others hold the gap.
    const VARIANT_BITS: u32 = 3;

    /// The link as a number, in which form a column holds it.
    pub fn code(self) -> i64 {
        let variant = match self {
            Self::Direct => 0,
            Self::Steady { .. } => 1,
            Self::Summary { .. } => 2,
            Self::Estimate => 3,
            Self::Rebase => 4,
        };
        self.longest_gap() << Self::VARIANT_BITS | variant
    }

    pub fn from_code(code: i64) -> Self {
        let longest_gap = code >> Self::VARIANT_BITS;
        match code - (longest_gap << Self::VARIANT_BITS) {
            0 => Self::Direct,
            1 => Self::Steady { longest_gap },
            2 => Self::Summary { longest_gap },
            3 => Self::Estimate,
            _ => Self::Rebase,
        }
    }

    /// Reads a row of a column of codes, in which NULL stands for [`Self::Direct`].
    #[inline]
    pub fn from_column(codes: &Int64Array, row: usize) -> Self {
        if codes.is_valid(row) { Self::from_code(codes.value(row)) } else { Self::Direct }
    }

    pub fn longest_gap(self) -> i64 {
        match self {
            Self::Steady { longest_gap } | Self::Summary { longest_gap } => longest_gap,
            Self::Direct | Self::Estimate | Self::Rebase => 0,
        }
    }

    /// Whether the signal really went from the one value to the other.
    pub fn is_exact(self) -> bool {
        matches!(self, Self::Direct | Self::Steady { .. })
    }
}

#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub time: i64,
    /// The order of arrival, which breaks ties between the readings of one time.
    pub arrival: i64,
    pub link: Link,
    pub value: ScalarValue,
}

/// Marks the rows that are neither NULL nor NaN.
pub(crate) fn rows_with_value(values: &ArrayRef) -> BooleanBuffer {
    let rows = values.len();
    let numbers = match values.data_type() {
        DataType::Float64 => {
            let floats = values.as_primitive::<Float64Type>().values();
            BooleanBuffer::collect_bool(rows, |row| !floats[row].is_nan())
        }
        DataType::Float32 => {
            let floats = values.as_primitive::<Float32Type>().values();
            BooleanBuffer::collect_bool(rows, |row| !floats[row].is_nan())
        }
        _ => BooleanBuffer::new_set(rows),
    };
    match values.logical_nulls() {
        Some(valid) => &numbers & valid.inner(),
        None => numbers,
    }
}

/// A view of a column that has a list of readings in each row. The arrays hold the readings of all
/// rows one after the other, and [`Self::indices_of_row`] gives the indices into them.
pub(super) struct ReadingLists<'a> {
    lists: &'a ListArray,
    pub times: &'a Int64Array,
    pub arrivals: &'a Int64Array,
    pub links: &'a Int64Array,
    pub values: &'a ArrayRef,
}

impl<'a> ReadingLists<'a> {
    pub fn new(column: &'a ArrayRef) -> Self {
        let lists = column.as_list();
        let readings = lists.values().as_struct();
        Self {
            lists,
            times: readings.column(0).as_primitive(),
            arrivals: readings.column(1).as_primitive(),
            links: readings.column(2).as_primitive(),
            values: readings.column(3),
        }
    }

    /// The indices of the readings of a row.
    pub fn indices_of_row(&self, row: usize) -> std::ops::Range<usize> {
        let offsets = self.lists.value_offsets();
        offsets[row] as usize..offsets[row + 1] as usize
    }

    pub fn reading(&self, index: usize) -> Result<Reading> {
        Ok(Reading {
            time: self.times.value(index),
            arrival: self.arrivals.value(index),
            link: Link::from_code(self.links.value(index)),
            value: ScalarValue::try_from_array(self.values, index)?,
        })
    }

    /// The type of such a column, for values of the type `value`.
    pub fn data_type(value: &DataType) -> DataType {
        DataType::new_list(DataType::Struct(Self::fields(value)), true)
    }

    /// The inverse of [`Self::data_type`].
    pub fn value_type(lists: &DataType) -> DataType {
        ReadingLists::new(&new_empty_array(lists)).values.data_type().clone()
    }

    fn fields(value: &DataType) -> Fields {
        let numbers =
            ["time", "arrival", "link"].map(|name| Field::new(name, DataType::Int64, true));
        numbers.into_iter().chain([Field::new("value", value.clone(), true)]).collect()
    }

    /// Builds such a column, with a row for each list.
    pub fn build(lists: Vec<Vec<Reading>>, value_type: &DataType) -> Result<ArrayRef> {
        let offsets = OffsetBuffer::from_lengths(lists.iter().map(Vec::len));
        let readings: Vec<Reading> = lists.into_iter().flatten().collect();
        let times = Int64Array::from_iter_values(readings.iter().map(|reading| reading.time));
        let arrivals = Int64Array::from_iter_values(readings.iter().map(|reading| reading.arrival));
        let links =
            Int64Array::from_iter_values(readings.iter().map(|reading| reading.link.code()));
        let values = if readings.is_empty() {
            new_empty_array(value_type)
        } else {
            array_of(readings.into_iter().map(|reading| reading.value))?
        };

        let columns = vec![Arc::new(times), Arc::new(arrivals), Arc::new(links), values];
        let structs = StructArray::try_new(Self::fields(value_type), columns, None)?;
        let item = Field::new_list_field(structs.data_type().clone(), true);
        Ok(Arc::new(ListArray::try_new(item.into(), offsets, Arc::new(structs), None)?))
    }
}
