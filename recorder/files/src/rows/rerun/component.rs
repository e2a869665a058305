//! Spreads a Rerun *component*, such as `Transform3D:translation`, over columns of a table.
//!
//! In each row a component has a list of values. A few numbers, alone or in vectors, get a column
//! each. A single value of another type gets one column, and all else becomes text.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, ListArray, RecordBatch, UInt64Array};
use arrow::compute::take;
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;

use crate::rows::arrow::plain::{PlainArray, to_strings};
use crate::rows::common;

/// Up to this many numbers of a component in one row get a column each.
const MAX_COMPONENT_COLUMNS: usize = 64;

/// A larger value in one row, such as an image or a point cloud, is left out.
const MAX_COMPONENT_BYTES: usize = 4096;

/// The values of a component in all rows of a chunk, one after the other.
pub struct FlatComponent {
    name: String,
    pub values: PlainArray,
    /// The offset of each row's values, and the end of the last. Without them each row has one
    /// value.
    offsets: Option<Vec<usize>>,
    /// Whether the numbers are parts of vectors.
    is_vector: bool,
}

impl FlatComponent {
    pub fn with_one_value_per_row(name: String, values: PlainArray) -> Self {
        Self { name, values, offsets: None, is_vector: false }
    }

    pub fn from_lists(name: String, lists: &ListArray) -> Result<Self, ArrowError> {
        let (elements, vector_length) = match lists.values().as_fixed_size_list_opt() {
            Some(vectors) => (vectors.values(), vectors.value_length() as usize),
            None => (lists.values(), 1),
        };
        let is_vector = vector_length > 1;
        let offsets: Vec<usize> =
            lists.value_offsets().iter().map(|offset| *offset as usize * vector_length).collect();
        let longest = longest_row(&offsets).unwrap_or(0);

        let has_few_numbers = elements.data_type().is_numeric() && longest <= MAX_COMPONENT_COLUMNS;
        if has_few_numbers && (longest > 1 || is_vector) {
            return Ok(Self {
                name,
                values: PlainArray::new(elements)?,
                offsets: Some(offsets),
                is_vector,
            });
        }
        if longest <= 1 && vector_length == 1 {
            // An empty list becomes a null.
            let indices: UInt64Array = offsets
                .windows(2)
                .map(|pair| (pair[1] > pair[0]).then_some(pair[0] as u64))
                .collect();
            let values = PlainArray::new(&take(elements, &indices, None)?)?;
            return Ok(Self::with_one_value_per_row(name, values));
        }
        let lists: ArrayRef = Arc::new(lists.clone());
        Ok(Self::with_one_value_per_row(name + "_list", PlainArray::Text(to_strings(&lists)?)))
    }

    /// Yields the names of the columns for a row's first value, its second, and so on.
    pub fn column_names(&self) -> impl Iterator<Item = String> {
        let count = self.offsets.as_deref().and_then(longest_row).unwrap_or(1);
        (0..count).map(|position| match position {
            // The first keeps its name, however many there are in other rows.
            0 if !self.is_vector => self.name.clone(),
            _ => format!("{}[{position}]", self.name),
        })
    }

    /// Returns where a row is in `values`.
    #[inline]
    pub fn range_of(&self, row: usize) -> Range<usize> {
        match &self.offsets {
            Some(offsets) => offsets[row]..offsets[row + 1],
            None => row..row + 1,
        }
    }
}

/// Names a component `translation`, or `Transform3D.translation` if the chunk has several such.
pub fn component_name(chunk: &RecordBatch, field: &Field) -> String {
    let fields = chunk.schema_ref().fields();
    let namesakes = fields.iter().filter(|other| short_name(other) == short_name(field)).count();
    let name = if namesakes > 1 { &full_name(field).replace(':', ".") } else { short_name(field) };
    common::column_name(name, 0)
}

/// Returns indices for [`take`] that keep each row in place, but make the large ones null.
pub fn small_rows(lists: &ListArray) -> UInt64Array {
    let is_small = |row| approximate_bytes(&lists.value(row)) <= MAX_COMPONENT_BYTES;
    (0..lists.len()).map(|row| is_small(row).then_some(row as u64)).collect()
}

fn longest_row(offsets: &[usize]) -> Option<usize> {
    offsets.windows(2).map(|pair| pair[1] - pair[0]).max()
}

fn full_name(field: &Field) -> &str {
    field.metadata().get("rerun:component").unwrap_or(field.name())
}

fn short_name(field: &Field) -> &str {
    full_name(field).rsplit(':').next().unwrap_or_default()
}

fn approximate_bytes(array: &ArrayRef) -> usize {
    match array.data_type() {
        DataType::List(_) => {
            array.as_list::<i32>().iter().flatten().map(|list| approximate_bytes(&list)).sum()
        }
        DataType::FixedSizeList(..) => approximate_bytes(array.as_fixed_size_list().values()),
        DataType::Struct(_) => array.as_struct().columns().iter().map(approximate_bytes).sum(),
        DataType::Binary => array.as_binary::<i32>().iter().flatten().map(<[u8]>::len).sum(),
        // Strings are kept, however long they are.
        other => array.len() * other.primitive_width().unwrap_or(8),
    }
}
