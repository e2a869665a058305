//! The *hidden columns* that a view can read beside its fields.
//!
//! Read as a field, a decimal is converted to a float and a timestamp to a string. A reader that
//! wants the exact values asks for the field's stored columns instead. The arrival numbers of an
//! event table, which belong to no field, are a hidden column too.
//!
//! Readers ask for both by *index*: the fields come first, and the hidden columns follow them.

use hashbrown::HashMap;

use super::{MISSING_COLUMN, TableView};
use crate::cells::Kind;
use crate::decimal::DecimalType;
use crate::events::{ARRIVAL, ARRIVAL_FIELD};
use crate::logical::{Conversion, LogicalType};
use crate::schema::{Field, Schema};

#[derive(Clone, Debug, Default)]
pub(super) struct HiddenColumns {
    /// The columns are in the order of their fields, and the arrival numbers come last.
    columns: Vec<HiddenColumn>,
    /// The logical type of each field that has one, by the field's index.
    types: HashMap<usize, LogicalType>,
    /// The conversion of each column that needs one, by the column's number.
    conversions: HashMap<u32, Conversion>,
}

#[derive(Clone, Debug)]
struct HiddenColumn {
    /// A field of only this column, in its stored kind, so that it is read like any other.
    as_field: Field,
    /// The index of the field that it stores. Arrival numbers have none.
    owner: Option<usize>,
}

/// What a merge of overlapping layers must know about the columns that are read.
#[derive(Default)]
pub(super) struct MergeFields {
    /// An id for each column. Columns with the same id store one field, so a newer value in one
    /// replaces an older value in another. The list is empty if all columns are independent.
    pub field_of_columns: Vec<u32>,
    /// The number of the arrival column, if the reader has not asked for it. The merge needs it to
    /// keep events apart, so it is read after the wanted columns.
    pub extra_arrival_column: Option<u32>,
}

impl HiddenColumns {
    /// Finds the hidden columns of a view. `stored` is the table's schema, and `shown` the one that
    /// the view presents. `fields` are those of `shown`, with the column numbers of `stored`.
    pub fn new(fields: &[Field], stored: &Schema, shown: &Schema) -> Self {
        let mut hidden = Self::default();
        if !stored.has_special_columns() && !shown.has_special_columns() {
            return hidden;
        }

        for (index, field) in fields.iter().enumerate() {
            hidden.add_field(index, field, shown.logical_type(&field.name), stored);
        }
        if stored.arrival().is_some() || shown.arrival().is_some() {
            let columns = vec![stored.arrival().unwrap_or(MISSING_COLUMN)];
            let as_field = Field { name: ARRIVAL.into(), kind: Kind::Integer, columns };
            hidden.columns.push(HiddenColumn { as_field, owner: None });
        }
        hidden
    }

    fn add_field(&mut self, index: usize, field: &Field, ty: Option<LogicalType>, stored: &Schema) {
        let is_converted = matches!(ty, Some(LogicalType::Decimal(_) | LogicalType::Timestamp));
        if let Some(ty) = ty {
            self.types.insert(index, ty);
        }
        for &number in &field.columns {
            let Some(column) = stored.columns().get(number as usize) else { continue };
            if let Some(conversion) = Conversion::of(column) {
                self.conversions.insert(number, conversion);
            }
            if is_converted {
                let as_field =
                    Field { name: column.name.clone(), kind: column.kind, columns: vec![number] };
                self.columns.push(HiddenColumn { as_field, owner: Some(index) });
            }
        }
    }

    fn conversion(&self, column: u32) -> Option<Conversion> {
        self.conversions.get(&column).copied()
    }

    fn decimal(&self, column: u32) -> Option<DecimalType> {
        match self.conversion(column)? {
            Conversion::DecimalsToFloats(ty) => Some(ty),
            Conversion::TimestampsToTexts => None,
        }
    }
}

impl TableView {
    /// A field or a hidden column, by its index in
    /// [`ReadRequest::fields`](super::ReadRequest::fields).
    pub fn field(&self, index: usize) -> &Field {
        self.fields
            .get(index)
            .unwrap_or_else(|| &self.hidden.columns[index - self.fields.len()].as_field)
    }

    /// The index of the arrival numbers, if it is an event table.
    pub fn arrival(&self) -> Option<usize> {
        let position = self.hidden.columns.iter().position(|column| column.owner.is_none())?;
        Some(self.fields.len() + position)
    }

    /// The logical type of a field. Read by its own index, the field has floats or strings.
    pub fn logical_type(&self, field: usize) -> Option<&LogicalType> {
        self.hidden.types.get(&field)
    }

    /// The type of a field that holds exact decimals.
    pub fn decimal(&self, field: usize) -> Option<DecimalType> {
        match self.logical_type(field)? {
            LogicalType::Decimal(ty) => Some(*ty),
            _ => None,
        }
    }

    /// The indices of the columns of a decimal or timestamp field, as they are stored. A row has a
    /// value in at most one of them.
    pub fn stored_columns(&self, field: usize) -> Vec<usize> {
        // The columns are in the order of their fields, and the arrival numbers come last.
        let columns = &self.hidden.columns;
        let start =
            columns.partition_point(|column| column.owner.is_some_and(|owner| owner < field));
        let count = columns[start..].partition_point(|column| column.owner == Some(field));
        (self.fields.len() + start..).take(count).collect()
    }

    /// The [stored columns](Self::stored_columns) of a decimal field, each with its type. A column
    /// without a type has plain numbers.
    pub fn decimal_columns(&self, field: usize) -> Vec<(usize, Option<DecimalType>)> {
        let columns = self.stored_columns(field).into_iter();
        columns.map(|index| (index, self.hidden.decimal(self.field(index).columns[0]))).collect()
    }

    /// How the cells of a column become those of a field, unless they are the same.
    pub(super) fn conversion(&self, field: &Field, column: u32) -> Option<Conversion> {
        // A hidden column has its stored kind, and is therefore not converted.
        self.hidden.conversion(column).filter(|conversion| conversion.kind() == field.kind)
    }

    /// Prepares the merge of layers for a read of the indices `wanted`.
    pub(super) fn merge_fields(&self, wanted: &[usize]) -> MergeFields {
        if self.real_fields.is_empty() && self.hidden.columns.is_empty() {
            return MergeFields::default();
        }

        let mut merge = MergeFields {
            field_of_columns: wanted.iter().map(|index| self.merge_id(*index)).collect(),
            extra_arrival_column: None,
        };
        if !merge.field_of_columns.contains(&ARRIVAL_FIELD)
            && let Some(column) = self.arrival_column()
        {
            merge.field_of_columns.push(ARRIVAL_FIELD);
            merge.extra_arrival_column = Some(column);
        }
        merge
    }

    /// The id in [`MergeFields::field_of_columns`] of a field or a hidden column.
    fn merge_id(&self, index: usize) -> u32 {
        let field_count = self.fields.len();
        if index < field_count {
            // Only a view that shows each column as a field has `real_fields`.
            return self.real_fields.get(index).copied().unwrap_or(index as u32);
        }
        match self.hidden.columns[index - field_count].owner {
            // The stored columns of a field replace each other, but not the converted field.
            Some(owner) => (field_count + owner) as u32,
            None => ARRIVAL_FIELD,
        }
    }

    /// The number of the arrival column, whether the view hides it or shows it as a field.
    fn arrival_column(&self) -> Option<u32> {
        if let Some(index) = self.arrival() {
            return Some(self.field(index).columns[0]);
        }
        let number = self.real_fields.iter().position(|field| *field == ARRIVAL_FIELD)?;
        Some(number as u32)
    }
}
