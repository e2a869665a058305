//! The readings of one signal, and how a plan carries them.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, ListArray, StructArray, new_empty_array,
};
use datafusion::arrow::buffer::{BooleanBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Float32Type, Float64Type};
use datafusion::common::{Result, ScalarValue};

/// What lies between a reading and the next one. All but the first come from rollups.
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
    /// It orders the readings of one time.
    pub arrival: i64,
    pub link: Link,
    pub value: ScalarValue,
}

/// The rows that have a value. NaN is none.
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

/// A column that has a list of readings in each row.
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
    pub fn of_row(&self, row: usize) -> std::ops::Range<usize> {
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

    pub fn build(lists: Vec<Vec<Reading>>, value: &DataType) -> Result<ArrayRef> {
        let offsets = OffsetBuffer::from_lengths(lists.iter().map(Vec::len));
        let all: Vec<Reading> = lists.into_iter().flatten().collect();
        let times = Int64Array::from_iter_values(all.iter().map(|it| it.time));
        let arrivals = Int64Array::from_iter_values(all.iter().map(|it| it.arrival));
        let links = Int64Array::from_iter_values(all.iter().map(|it| it.link.code()));
        let values = if all.is_empty() {
            new_empty_array(value)
        } else {
            ScalarValue::iter_to_array(all.into_iter().map(|it| it.value))?
        };
        let columns = vec![Arc::new(times), Arc::new(arrivals), Arc::new(links), values];
        let readings = StructArray::try_new(Self::fields(value), columns, None)?;
        let item = Field::new_list_field(readings.data_type().clone(), true);
        Ok(Arc::new(ListArray::try_new(item.into(), offsets, Arc::new(readings), None)?))
    }
}
