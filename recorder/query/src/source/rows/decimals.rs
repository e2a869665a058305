//! Joins the stored columns of a decimal field into one Arrow array.
//!
//! A field that was written with several decimal types, or also with plain numbers, has a stored
//! column for each. A row has a value in at most one of them.

use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, Decimal128Builder};
use datafusion::arrow::datatypes::DataType;
use tidewire_store::{Cells, DecimalType, Value, Values};

pub(super) struct DecimalBuilder {
    /// Each stored column's index among those that are read, and its type. A column without a type
    /// has plain numbers.
    inputs: Vec<(usize, Option<DecimalType>)>,
    scale: u8,
    values: Decimal128Builder,
    /// Whether a value was rounded, or is NULL because it does not fit.
    pub is_inexact: bool,
}

pub(super) fn data_type(ty: DecimalType) -> DataType {
    DataType::Decimal128(ty.precision, ty.scale as i8)
}

impl DecimalBuilder {
    pub fn new(ty: DecimalType, inputs: Vec<(usize, Option<DecimalType>)>) -> Self {
        let values = Decimal128Builder::new().with_data_type(data_type(ty));
        Self { inputs, scale: ty.scale, values, is_inexact: false }
    }

    /// Appends some rows. `cells` has all columns that are read.
    pub fn append(&mut self, cells: &[Option<&Cells>], rows: Range<usize>) {
        let columns: Vec<_> =
            self.inputs.iter().filter_map(|(input, ty)| Some((cells[*input]?, *ty))).collect();

        // A single column with the right scale and without NULLs needs no conversion.
        if let [(Cells { values: Values::Integer(units), valid: None }, Some(ty))] = columns[..]
            && ty.scale == self.scale
        {
            units[rows].iter().for_each(|units| self.values.append_value((*units).into()));
            return;
        }

        for row in rows {
            match columns.iter().rev().find_map(|(cells, ty)| Some((cells.get(row)?, *ty))) {
                Some((value, stored_type)) => self.append_rescaled(value, stored_type),
                None => self.values.append_null(),
            }
        }
    }

    fn append_rescaled(&mut self, value: Value<'_>, stored_type: Option<DecimalType>) {
        let number = match stored_type {
            Some(ty) => ty.read(value),
            None => value.to_decimal(),
        };
        let mut rescaled = number.and_then(|number| number.with_scale(self.scale));
        if rescaled.is_none() {
            self.is_inexact = true;
            rescaled = number.and_then(|number| number.rounded(self.scale));
        }
        self.values.append_option(rescaled.map(|number| number.units));
    }

    pub fn finish(&mut self) -> ArrayRef {
        std::sync::Arc::new(self.values.finish())
    }
}
