//! Builds an Arrow array from single values of any type.

use datafusion::arrow::array::ArrayRef;
use datafusion::common::{Result, ScalarValue};

/// Does what [`ScalarValue::iter_to_array`] does: there must be a value, and all must have one type.
///
/// That function has code for each type of Arrow, which is compiled again for each type of
/// iterator. So it only ever gets a trait object.
pub(super) fn array_of(values: impl IntoIterator<Item = ScalarValue>) -> Result<ArrayRef> {
    let erased: &mut dyn Iterator<Item = ScalarValue> = &mut values.into_iter();
    ScalarValue::iter_to_array(erased)
}
