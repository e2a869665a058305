//! Remembers the fields of a measurement and their columns for the duration of a batch.
//!
//! The *written form* of a name is its bytes in the input, with quotes and escapes. Looking a field
//! up by that form saves decoding its name for each point.

use std::borrow::Cow;

use hashbrown::HashMap;
use tidewire_table::{Kind, Rows};

use crate::name::WrittenName;

/// Stands for a column that is not in the batch yet.
pub(super) const NO_COLUMN: usize = usize::MAX;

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
    /// The series of the points without tags, once one has been seen.
    pub untagged_series: Option<u32>,
    /// The counts of rows and columns are signed like the batch's budget of cells.
    pub row_count: i64,
    pub column_count: i64,
    pub(super) fields: Vec<ShapeField>,
    /// Indices into `fields`. Each field is here under its written forms, and under its decoded
    /// name with a NUL in front, which keeps the two kinds of keys apart.
    pub(super) field_by_name: HashMap<Box<[u8]>, usize>,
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

    /// Registers a new written form and returns its field, which is added if `name` is new too.
    pub(super) fn add_field(&mut self, written: &[u8], name: Cow<'_, str>, rows: &Rows) -> usize {
        let Self { fields, field_by_name, .. } = self;
        // One name can have several written forms, such as `"a"` and `"\u0061"` in JSON.
        let decoded_key = [b"\0", name.as_bytes()].concat();
        let field = *field_by_name.entry(decoded_key.into()).or_insert_with(|| {
            fields.push(ShapeField {
                written: WrittenName::new(written),
                first_kind: rows.table().schema.read().kind(&name),
                name: name.into(),
                columns: [NO_COLUMN; KIND_COUNT],
                last_point: 0,
            });
            fields.len() - 1
        });
        field_by_name.insert(written.into(), field);
        field
    }
}

/// A field of a measurement, and where its values go.
#[derive(Debug)]
pub(super) struct ShapeField {
    /// The first written form that was seen, with which predictions compare the input.
    pub(super) written: WrittenName,
    pub(super) name: Box<str>,
    /// The type of the field's first column in the table, to which integers are coerced.
    pub(super) first_kind: Option<Kind>,
    /// The indices of the field's columns, by [`Kind`], or [`NO_COLUMN`].
    pub(super) columns: [usize; KIND_COUNT],
    /// The number of the last point that had this field, which reveals duplicates.
    pub(super) last_point: u64,
}
