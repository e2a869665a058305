//! Writes the values of one point into the columns of a batch, for `RowBuilder`.
//!
//! A *field* is a name within a measurement, and has one *column* for each type of value that it
//! has held. Parsers identify a field by its *written form*, the bytes of its name in the input,
//! and get back its index in the measurement's [`Shape`]. Fields are numbered as they first appear,
//! so the next field of a point usually has the next index.
//!
//! A point goes through three steps:
//!
//! 1. The parser gets each field's index from [`RowWriter::predict_field`], or, if the prediction
//!    fails, from the slower [`RowWriter::resolve_field`].
//! 2. [`RowWriter::set`] puts the value straight into its column. If the batch has no such column
//!    yet, the value is *deferred*, so that a rejected point leaves no empty column behind.
//! 3. An accepted point ends with [`RowWriter::set_deferred_values`], and a rejected one with
//!    [`RowWriter::roll_back`].

mod coercion;
mod current_point;
mod shape;

use std::borrow::Cow;
use std::convert::Infallible;

use tidewire_table::{Kind, Rows, SeriesRefusal, Value};

use crate::number::Literal;
use current_point::{DeferredValue, OwnedValue};
use shape::NO_COLUMN;

pub use coercion::coerce;
pub use current_point::CurrentPoint;
pub use shape::Shape;

/// Writes the values of one point into columns.
#[derive(Debug)]
pub struct RowWriter<'b> {
    /// The batch's rows of the point's measurement.
    pub rows: &'b mut Rows,
    shape: &'b mut Shape,
    point: &'b mut CurrentPoint,
    /// How many more cells (rows times columns) the batch has room for. It can become negative.
    cells_left: &'b mut i64,
}

impl<'b> RowWriter<'b> {
    #[inline]
    pub fn new(
        rows: &'b mut Rows,
        shape: &'b mut Shape,
        point: &'b mut CurrentPoint,
        cells_left: &'b mut i64,
    ) -> Self {
        Self { rows, shape, point, cells_left }
    }

    /// Returns the predicted field and the length of its written name, if the unread input `rest`
    /// begins with that name.
    #[inline]
    pub fn predict_field(&mut self, rest: &[u8]) -> Option<(usize, usize)> {
        let field = self.point.next_field;
        let name = &self.shape.fields.get(field)?.written;
        if !name.is_prefix_of(rest) {
            return None;
        }
        self.point.next_field = field + 1;
        Some((field, name.len()))
    }

    /// Looks up a field by its written form.
    pub fn find_field(&mut self, written: &[u8]) -> Option<usize> {
        let field = *self.shape.field_by_name.get(written)?;
        self.point.next_field = field + 1;
        Some(field)
    }

    /// Looks up a field by its written form, or adds it. `decode_name` is only called for a new
    /// form.
    pub fn resolve_field<'n, E>(
        &mut self,
        written: &[u8],
        decode_name: impl FnOnce() -> Result<Cow<'n, str>, E>,
    ) -> Result<usize, E> {
        if let Some(field) = self.find_field(written) {
            return Ok(field);
        }
        let field = self.shape.add_field(written, decode_name()?, self.rows);
        self.point.next_field = field + 1;
        Ok(field)
    }

    /// Looks up or adds a field whose name is already decoded and valid.
    pub fn field_named(&mut self, written: &[u8], name: &str) -> usize {
        let Ok(field) = self.resolve_field::<Infallible>(written, || Ok(name.into()));
        field
    }

    pub fn field_name(&self, field: usize) -> &str {
        &self.shape.fields[field].name
    }

    /// Records that the current point has this field. Returns `false` if it had the field already.
    #[inline]
    pub fn claim(&mut self, field: usize) -> bool {
        let point = self.point.number;
        let previous_point = std::mem::replace(&mut self.shape.fields[field].last_point, point);
        previous_point != point
    }

    /// Whether the current point has a value of this field.
    #[cold]
    pub fn has_value(&self, field: usize) -> bool {
        // The current point follows the rows that have been ended.
        let row = self.rows.places().len();
        let columns = self.shape.fields[field].columns;
        columns
            .into_iter()
            .any(|column| column != NO_COLUMN && self.rows.get(column, row).is_some())
            || self.point.deferred.iter().any(|deferred| deferred.field == field)
    }

    /// Removes the current point's value of one field.
    pub fn clear(&mut self, field: usize) {
        self.point.deferred.retain(|deferred| deferred.field != field);
        for column in self.shape.fields[field].columns {
            if column != NO_COLUMN {
                self.rows.unset(column);
            }
        }
    }

    /// Removes all values of the current point.
    pub fn roll_back(&mut self) {
        for column in self.point.set_columns.drain(..) {
            self.rows.unset(column);
        }
        self.point.deferred.clear();
    }

    /// Sets a field of the current point, or defers the value if its column does not exist yet.
    #[inline(always)]
    pub fn set(&mut self, field: usize, value: Value<'_>) {
        match self.shape.fields[field].columns[value.kind() as usize] {
            NO_COLUMN => self.defer(field, value),
            column => {
                self.rows.set(column, value);
                self.point.set_columns.push(column);
            }
        }
    }

    /// Sets a field to a number, coerced to the field's type.
    #[inline(always)]
    pub fn set_number(&mut self, field: usize, number: Literal) {
        let first_kind = self.shape.fields[field].first_kind;
        self.set(field, coerce(number, || first_kind));
    }

    #[cold]
    fn defer(&mut self, field: usize, value: Value<'_>) {
        self.point.deferred.push(DeferredValue { field, value: OwnedValue::new(value) });
    }

    /// Checks that the table has room for the columns of the deferred values.
    #[cold]
    pub fn admit_deferred(&self) -> Result<(), SeriesRefusal> {
        let fields = self.point.deferred.iter().map(|deferred| self.field_name(deferred.field));
        self.rows.table().admit_fields(fields)
    }

    /// Creates and fills the columns that this point is the first to have.
    #[cold]
    pub fn set_deferred_values(&mut self) {
        for DeferredValue { field, value } in std::mem::take(&mut self.point.deferred) {
            let value = value.as_value();
            let column = self.column(field, value.kind());
            self.rows.set(column, value);
        }
    }

    /// The index of a field's column, which is created if necessary.
    #[inline]
    pub fn column(&mut self, field: usize, kind: Kind) -> usize {
        match self.shape.fields[field].columns[kind as usize] {
            NO_COLUMN => self.add_column(field, kind),
            column => column,
        }
    }

    #[cold]
    fn add_column(&mut self, field: usize, kind: Kind) -> usize {
        let field = &mut self.shape.fields[field];
        let column = self.rows.column(&field.name, kind);
        field.columns[kind as usize] = column;
        // This may be the field's first column in the table.
        field.first_kind = self.rows.table().schema.read().kind(&field.name);

        // The earlier rows get nulls in the new column.
        *self.cells_left -= self.shape.row_count;
        self.shape.column_count += 1;
        column
    }
}
