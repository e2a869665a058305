//! Writes the values of one point into the columns of a batch, for `RowBuilder`.
//!
//! A *field* is a name within a measurement, and has one *column* for each type of value that it
//! has held. Parsers identify a field by its *written form*, the bytes of its name in the input,
//! and get back its index in the measurement's [`Shape`]. Fields are numbered as they first appear,
//! so the next field of a point usually has the next index.

use std::borrow::Cow;
use std::convert::Infallible;

use hashbrown::HashMap;
use tidewire_table::{Kind, Rows, Value};

use crate::name::WrittenName;
use crate::number::{Literal, MAX_EXACT_INTEGER};

/// Stands for a column that is not in the batch yet.
const NO_COLUMN: usize = usize::MAX;

/// The number of variants of [`Kind`].
const KIND_COUNT: usize = 5;

/// What is known about one measurement in the current batch.
#[derive(Debug)]
pub struct Shape {
    /// The measurement in its written form.
    pub measurement: Box<[u8]>,
    /// The index of the measurement's rows in the batch.
    pub batch_index: usize,
    /// The table's ID in the registry.
    pub table: u32,
    pub untagged_series: Option<u32>,
    pub row_count: i64,
    pub column_count: i64,
    fields: Vec<ShapeField>,
    /// Indices into `fields`. Each field is here under its written forms, and under its decoded
    /// name with a NUL in front.
    field_by_name: HashMap<Box<[u8]>, usize>,
}

impl Shape {
    pub fn new(measurement: &[u8], batch_index: usize, table: u32) -> Self {
        Self {
            measurement: measurement.into(),
            batch_index,
            table,
            untagged_series: None,
            row_count: 0,
            column_count: 0,
            fields: Vec::new(),
            field_by_name: HashMap::new(),
        }
    }
}

#[derive(Debug)]
struct ShapeField {
    written: WrittenName,
    name: Box<str>,
    /// The type of the field's first column in the table, to which integers are coerced.
    first_kind: Option<Kind>,
    /// The indices of the field's columns, by [`Kind`].
    columns: [usize; KIND_COUNT],
    /// The number of the last point that had this field, which reveals duplicates.
    last_point: u64,
}

/// The progress of the point that is being read.
#[derive(Debug, Default)]
pub struct CurrentPoint {
    /// Counts attempts at points, from 1.
    number: u64,
    /// The predicted index of the next field.
    next_field: usize,
    /// The columns to clear if the point is rejected.
    pub set_columns: Vec<usize>,
    deferred: Vec<DeferredValue>,
}

impl CurrentPoint {
    #[inline]
    pub fn begin(&mut self) {
        self.number += 1;
        self.next_field = 0;
        self.set_columns.clear();
        self.deferred.clear();
    }

    #[inline]
    pub fn has_deferred_values(&self) -> bool {
        !self.deferred.is_empty()
    }
}

/// A value that needs a new column. It waits until its point is accepted, so that a rejected point
/// leaves no columns behind.
#[derive(Debug)]
struct DeferredValue {
    field: usize,
    value: OwnedValue,
}

#[derive(Debug)]
enum OwnedValue {
    Text(String),
    Other(Value<'static>),
}

/// Writes the values of one point into columns.
#[derive(Debug)]
pub struct RowWriter<'b> {
    pub rows: &'b mut Rows,
    shape: &'b mut Shape,
    point: &'b mut CurrentPoint,
    /// How many more cells the batch has room for.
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

    /// Returns the predicted field and the length of its written name, if `rest` begins with that
    /// name.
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
        let field = self.add_field(written, decode_name()?);
        self.point.next_field = field + 1;
        Ok(field)
    }

    /// Looks up or adds a field whose name is already decoded and valid.
    pub fn field_named(&mut self, written: &[u8], name: &str) -> usize {
        let Ok(field) = self.resolve_field::<Infallible>(written, || Ok(name.into()));
        field
    }

    fn add_field(&mut self, written: &[u8], name: Cow<'_, str>) -> usize {
        let Shape { fields, field_by_name, .. } = &mut *self.shape;
        // One name can have several written forms, such as `"a"` and `"\u0061"` in JSON.
        let decoded_key = [b"\0", name.as_bytes()].concat();
        let field = *field_by_name.entry(decoded_key.into()).or_insert_with(|| {
            fields.push(ShapeField {
                written: WrittenName::new(written),
                first_kind: self.rows.table().schema.read().kind(&name),
                name: name.into(),
                columns: [NO_COLUMN; KIND_COUNT],
                last_point: 0,
            });
            fields.len() - 1
        });
        field_by_name.insert(written.into(), field);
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
        let value = match value {
            Value::Text(text) => OwnedValue::Text(text.to_owned()),
            Value::Float(value) => OwnedValue::Other(Value::Float(value)),
            Value::Integer(value) => OwnedValue::Other(Value::Integer(value)),
            Value::Unsigned(value) => OwnedValue::Other(Value::Unsigned(value)),
            Value::Boolean(value) => OwnedValue::Other(Value::Boolean(value)),
        };
        self.point.deferred.push(DeferredValue { field, value });
    }

    /// Creates and fills the columns that this point is the first to have.
    #[cold]
    pub fn set_deferred_values(&mut self) {
        for DeferredValue { field, value } in std::mem::take(&mut self.point.deferred) {
            let value = match &value {
                OwnedValue::Text(text) => Value::Text(text),
                OwnedValue::Other(value) => *value,
            };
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
        field.first_kind = self.rows.table().schema.read().kind(&field.name);

        // The earlier rows get nulls in the new column.
        *self.cells_left -= self.shape.row_count;
        self.shape.column_count += 1;
        column
    }
}

/// Chooses the type of a number. An integer becomes a float, unless the field's first column holds
/// integers or a float cannot represent it.
#[inline(always)]
pub fn coerce(number: Literal, first_kind: impl FnOnce() -> Option<Kind>) -> Value<'static> {
    let (signed, magnitude) = match number {
        Literal::Float(number) => return Value::Float(number),
        Literal::Whole(number) => (i64::try_from(number).ok(), number),
        Literal::Negative(number) => (Some(number), number.unsigned_abs()),
    };
    let is_negative = matches!(number, Literal::Negative(_));
    match (first_kind(), signed) {
        (Some(Kind::Integer), Some(number)) => Value::Integer(number),
        (Some(Kind::Unsigned), _) if !is_negative => Value::Unsigned(magnitude),
        (_, Some(number)) if magnitude <= MAX_EXACT_INTEGER => Value::Float(number as f64),
        (_, Some(number)) => Value::Integer(number),
        (_, None) => Value::Unsigned(magnitude),
    }
}
