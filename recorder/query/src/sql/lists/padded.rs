//! Gives an empty or missing list one element that is NULL, so that `LEFT JOIN unnest` keeps its row.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt32Builder};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::{Result, internal_err};

use crate::sql::kernel::{CallTypes, Kernel};

pub(super) const NAME: &str = "list_or_null_element";

pub(super) static PADDED: Kernel = Kernel::new(NAME, "a list", call_types, pad);

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    use DataType::{FixedSizeList, LargeList, List};
    let [List(item) | LargeList(item) | FixedSizeList(item, _)] = types else { return None };
    let result = List(Field::clone(item).with_nullable(true).into());
    Some(CallTypes::new([List(item.clone())], result))
}

fn pad(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    let DataType::List(item) = result else { return internal_err!("{NAME} returns a list") };
    let lists = arrays[0].as_list::<i32>();
    let mut indices = UInt32Builder::new();
    let mut lengths = Vec::with_capacity(lists.len());
    for (row, bounds) in lists.offsets().windows(2).enumerate() {
        let elements = bounds[0] as u32..bounds[1] as u32;
        if lists.is_null(row) || elements.is_empty() {
            lengths.push(1);
            indices.append_null();
        } else {
            lengths.push(elements.len());
            indices.extend(elements.map(Some));
        }
    }
    let elements = take(lists.values(), &indices.finish(), None)?;
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(Arc::new(ListArray::try_new(item.clone(), offsets, elements, None)?))
}
