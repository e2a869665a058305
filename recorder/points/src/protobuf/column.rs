//! Decodes a `Column` of `points.proto`: the values of one field for the rows of a series.
//!
//! A column has a value for each row, or is *sparse* and lists the rows that have one. Numbers stay
//! encoded until [`ColumnValues`] hands them out row by row.

use std::borrow::Cow;

use tidewire_table::{Kind, Value};

use super::error::Wrong;
use super::schema::column::{BOOLS, DOUBLES, INTS, NAME, ROWS, STRINGS, UINTS};
use super::wire::{Wire, WireValue, put_varint};
use super::{decode_string, finite_value};
use crate::row_builder::check_column_name;

#[derive(Debug, Default)]
pub struct ColumnMessage<'b> {
    name: &'b str,
    /// The type of the values, if there are any.
    kind: Option<Kind>,
    /// The values, unless they are strings.
    numbers: PackedNumbers<'b>,
    texts: Vec<&'b str>,
    /// The indices of the rows that have a value. It is empty unless the column is sparse.
    sparse_rows: PackedNumbers<'b>,
}

impl<'b> ColumnMessage<'b> {
    pub fn decode(message: &'b [u8]) -> Result<Self, Wrong> {
        let mut column = Self::default();
        let mut has_mixed_kinds = false;
        let mut wire = Wire::new(message);
        while let Some((field, value)) = wire.next()? {
            column.add_field(field, value)?;
            if let Some(kind) = kind_of_field(field) {
                has_mixed_kinds |= column.kind.is_some_and(|earlier| earlier != kind);
                column.kind = Some(kind);
            }
        }

        check_column_name(column.name)
            .map_err(|error| Wrong::name("columns", column.name, error))?;
        if has_mixed_kinds {
            return Err(Wrong::new(column.path(), "expected values of one type"));
        }
        Ok(column)
    }

    fn add_field(&mut self, field: u32, value: WireValue<'b>) -> Result<(), Wrong> {
        match field {
            NAME => self.name = decode_string(value, "columns")?,
            DOUBLES => self.numbers.add_fixed(value, &self.path())?,
            INTS | UINTS | BOOLS => self.numbers.add_varints(value, &self.path())?,
            STRINGS => match decode_string(value, "") {
                Ok(text) => self.texts.push(text),
                Err(error) => return Err(Wrong::new(self.path(), error.reason)),
            },
            ROWS => self.sparse_rows.add_varints(value, &self.path())?,
            _ => {}
        }
        Ok(())
    }

    /// How errors refer to this column.
    fn path(&self) -> String {
        format!("columns.{}", self.name)
    }

    /// Checks that the values fit a series of `row_count` rows, and returns a cursor over them.
    /// Returns `None` for a column without values.
    pub fn values(&self, row_count: usize) -> Result<Option<ColumnValues<'_>>, Wrong> {
        let Some(kind) = self.kind else { return Ok(None) };
        let is_sparse = !self.sparse_rows.bytes.is_empty();
        let expected = if is_sparse { self.sparse_rows.varint_count() } else { row_count };
        let found = match kind {
            Kind::Float => self.numbers.as_fixed().len(),
            Kind::Text => self.texts.len(),
            Kind::Integer | Kind::Unsigned | Kind::Boolean => self.numbers.varint_count(),
        };
        if found != expected {
            let reason = format!("expected {expected} values, one for each row, found {found}");
            return Err(Wrong::new(self.path(), reason));
        }

        let sparse_rows = if is_sparse {
            self.check_sparse_rows(row_count)?;
            let mut later = Wire::new(&self.sparse_rows.bytes);
            let next = later.varint()?;
            Some(SparseRows { next, later })
        } else {
            None
        };
        Ok(Some(ColumnValues {
            name: self.name,
            kind,
            numbers: Wire::new(&self.numbers.bytes),
            texts: self.texts.iter(),
            sparse_rows,
        }))
    }

    fn check_sparse_rows(&self, row_count: usize) -> Result<(), Wrong> {
        let mut previous = None;
        let mut wire = Wire::new(&self.sparse_rows.bytes);
        while !wire.is_at_end() {
            let row = wire.varint()?;
            if previous.is_some_and(|previous| previous >= row) || row >= row_count as u64 {
                let reason =
                    format!("expected its rows ascending and below {row_count}, found {row}");
                return Err(Wrong::new(self.path(), reason));
            }
            previous = Some(row);
        }
        Ok(())
    }
}

fn kind_of_field(field: u32) -> Option<Kind> {
    match field {
        DOUBLES => Some(Kind::Float),
        INTS => Some(Kind::Integer),
        UINTS => Some(Kind::Unsigned),
        STRINGS => Some(Kind::Text),
        BOOLS => Some(Kind::Boolean),
        _ => None,
    }
}

/// A cursor over the values of a valid column.
pub struct ColumnValues<'b> {
    pub name: &'b str,
    pub kind: Kind,
    numbers: Wire<'b>,
    texts: std::slice::Iter<'b, &'b str>,
    sparse_rows: Option<SparseRows<'b>>,
}

struct SparseRows<'b> {
    /// The next row that has a value, or `u64::MAX` after the last.
    next: u64,
    later: Wire<'b>,
}

impl ColumnValues<'_> {
    /// Returns the value of a row, unless it is missing, NaN or infinite. It must be called once
    /// for each row, in order.
    #[inline]
    pub fn next_value(&mut self, row: u64) -> Option<Value<'_>> {
        if let Some(rows) = &mut self.sparse_rows {
            if row != rows.next {
                return None;
            }
            rows.next = rows.later.varint().unwrap_or(u64::MAX);
        }
        match self.kind {
            Kind::Float => {
                let bits = self.numbers.rest().first_chunk()?;
                self.numbers.offset += size_of::<f64>();
                finite_value(f64::from_le_bytes(*bits))
            }
            Kind::Integer => self.numbers.varint().ok().map(|number| Value::Integer(number as i64)),
            Kind::Unsigned => self.numbers.varint().ok().map(Value::Unsigned),
            Kind::Boolean => self.numbers.varint().ok().map(|number| Value::Boolean(number != 0)),
            Kind::Text => self.texts.next().map(|text| Value::Text(text)),
        }
    }
}

/// The encoded numbers of a repeated field, back to back. An encoder may send them one by one or
/// packed into runs; the usual single run is borrowed from the message.
#[derive(Debug, Default)]
pub struct PackedNumbers<'b> {
    bytes: Cow<'b, [u8]>,
}

impl<'b> PackedNumbers<'b> {
    /// Adds numbers of eight bytes each; `member` names them in errors.
    pub fn add_fixed(&mut self, value: WireValue<'b>, member: &str) -> Result<(), Wrong> {
        match value {
            WireValue::Fixed64(number) => {
                self.bytes.to_mut().extend_from_slice(&number.to_le_bytes())
            }
            WireValue::Bytes(run) if run.len() % 8 == 0 => self.add_run(run),
            _ => return Err(Wrong::wire_type(member)),
        }
        Ok(())
    }

    fn add_varints(&mut self, value: WireValue<'b>, member: &str) -> Result<(), Wrong> {
        match value {
            WireValue::Varint(number) => put_varint(self.bytes.to_mut(), number),
            WireValue::Bytes(run) => {
                // They are validated here, so that reading them later cannot fail.
                let mut wire = Wire::new(run);
                while !wire.is_at_end() {
                    wire.varint()?;
                }
                self.add_run(run);
            }
            _ => return Err(Wrong::wire_type(member)),
        }
        Ok(())
    }

    fn add_run(&mut self, run: &'b [u8]) {
        if self.bytes.is_empty() {
            self.bytes = Cow::Borrowed(run);
        } else {
            self.bytes.to_mut().extend_from_slice(run);
        }
    }

    pub fn as_fixed(&self) -> &[[u8; 8]] {
        self.bytes.as_chunks().0
    }

    fn varint_count(&self) -> usize {
        // Only the last byte of a varint has its top bit clear.
        self.bytes.iter().filter(|byte| **byte < 0x80).count()
    }
}
