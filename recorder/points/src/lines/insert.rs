//! The second half of the slow path: checks a parsed line against its table, and adds it as a row.
//!
//! On the way it records the line's fields in the measurement's *shape*, and its *head*
//! (measurement and tags) in the series cache. The fast path needs these to read the next such
//! line.

use tidewire_line::{FieldValue, Line};
use tidewire_table::{Column, Kind, LogicalType, SeriesRefusal, TIME, Table, Value};

use super::head::head_len;
use super::shape::LineShape;
use super::{Lines, TableShape};
use crate::Refusal;
use crate::heads::NewHead;

/// Why a line with valid syntax is not added.
enum InsertError {
    TimeOverflow,
    TooOld,
    /// A tag or a field is called `time`.
    ReservedName {
        is_tag: bool,
    },
    Series(SeriesRefusal),
    /// The line needs `column`, but the table has that field with the type `known`.
    TypeConflict {
        column: Column,
        known: Kind,
    },
}

impl InsertError {
    fn into_refusal(self, line: u64, text: &[u8], measurement: String) -> Refusal {
        match self {
            Self::TimeOverflow => {
                let reason = "its time is beyond 64 bits of nanoseconds: is `precision` right?";
                Refusal::unparsable(line, text, reason.into())
            }
            Self::TooOld => Refusal::TooOld { line },
            Self::ReservedName { is_tag } => Refusal::Name { line, measurement, is_tag },
            Self::Series(SeriesRefusal::TooManyTags) => Refusal::Tags { line, measurement },
            // Programs match on all variants of `Refusal`, so it cannot get one for this.
            Self::Series(refusal) => Refusal::unparsable(line, text, refusal.to_string()),
            Self::TypeConflict { column, known } => Refusal::Conflict {
                line,
                measurement,
                field: column.name.to_string(),
                found: column.kind,
                known,
            },
        }
    }
}

/// A field of the line that the shape lacks, or has with another type.
struct NewField<'w> {
    written_name: &'w [u8],
    column: Column,
}

impl Lines<'_> {
    /// Adds `line`, which was parsed from `text`, or reports why it is rejected.
    pub(super) fn insert(&mut self, text: &[u8], line: &Line<'_>) {
        if let Err(error) = self.try_insert(text, line) {
            self.report.refuse_line(|| {
                error.into_refusal(self.line_number, text, line.measurement.to_string())
            });
        }
    }

    fn try_insert(&mut self, text: &[u8], line: &Line<'_>) -> Result<(), InsertError> {
        let time = self.check_time(line)?;
        let is_tag = line.tags.iter().any(|(name, _)| name == TIME);
        if is_tag || line.fields.iter().any(|(name, _)| name == TIME) {
            return Err(InsertError::ReservedName { is_tag });
        }

        let batch_index = self.batch.place_if_room(&self.target.table(&line.measurement));
        let table = self.batch.at(batch_index).table().clone();
        let tags = line.tags.iter().map(|(name, value)| (&**name, &**value));
        table.admit(tags.clone()).map_err(InsertError::Series)?;

        let shape = self.find_or_add_shape(table.id, batch_index, &line.measurement);
        let written_names: Vec<_> =
            line.fields.iter().map(|(name, _)| written_name(name)).collect();
        let new_fields = find_new_fields(&self.shapes[shape], line, &written_names);
        self.add_fields(&table, shape, &new_fields)?;

        let shape = &mut self.shapes[shape];
        let rows = self.batch.at(batch_index);
        for (written_name, (_, value)) in written_names.iter().zip(&line.fields) {
            let Some(field) = shape.find(written_name) else { continue };
            rows.set(shape.fields[field].column, table_value(value));
        }
        let series = rows.series(tags);
        rows.end(series, time);
        shape.row_count += 1;
        self.cells_left -= shape.fields.len() as i64;
        self.report.taken += 1;

        let text = text.trim_ascii_start();
        if let Some(len) = head_len(text) {
            let tag_count = line.tags.len() as u32;
            let head = NewHead { text: 0..len, table: table.id, series, tag_count };
            self.heads.add(self.namespace, text, [head]);
        }
        Ok(())
    }

    /// Returns the line's time in nanoseconds, if the retention policy keeps it.
    fn check_time(&mut self, line: &Line<'_>) -> Result<i64, InsertError> {
        let time = match line.timestamp {
            Some(timestamp) => self.target.time(timestamp).ok_or(InsertError::TimeOverflow)?,
            None => self.target.now,
        };
        if time < self.target.since {
            self.oldest_expired = Some(self.oldest_expired.map_or(time, |oldest| oldest.min(time)));
            return Err(InsertError::TooOld);
        }
        Ok(time)
    }

    fn find_or_add_shape(&mut self, table: u32, batch_index: usize, measurement: &str) -> usize {
        if let Some(shape) = self.shape_by_table.get(&table) {
            return *shape;
        }
        let shape = self.shapes.len();
        self.shapes.push(LineShape::new(batch_index));
        self.shape_by_table.insert(table, shape);
        self.shape_by_measurement.insert(measurement.to_owned(), TableShape { table, shape });
        shape
    }

    /// Adds fields to the table's schema, to the batch and to the shape.
    fn add_fields(
        &mut self,
        table: &Table,
        shape: usize,
        fields: &[NewField<'_>],
    ) -> Result<(), InsertError> {
        // Another recorder may have fixed the type of a field that is new here.
        self.batch.fetch_columns(table, fields.iter().map(|field| &*field.column.name));
        let names = fields.iter().map(|field| &*field.column.name);
        table.admit_fields(names).map_err(InsertError::Series)?;
        if !self.may_change_types {
            extend_schema(table, fields)?;
        }

        let shape = &mut self.shapes[shape];
        let rows = self.batch.at(shape.batch_index);
        let cells_before = shape.cell_count();
        for NewField { written_name, column } in fields {
            let column_index = rows.column(&column.name, column.kind);
            shape.add(written_name, column_index, column.kind);
        }
        self.cells_left -= shape.cell_count() - cells_before;
        Ok(())
    }
}

fn find_new_fields<'w>(
    shape: &LineShape,
    line: &Line<'_>,
    written_names: &'w [Box<[u8]>],
) -> Vec<NewField<'w>> {
    let mut new_fields = Vec::new();
    for (written_name, (name, value)) in written_names.iter().zip(&line.fields) {
        let kind = table_value(value).kind();
        let known_kind = shape.find(written_name).map(|field| shape.fields[field].kind);
        if known_kind != Some(kind) {
            let column = Column { name: (**name).into(), kind };
            new_fields.push(NewField { written_name, column });
        }
    }
    new_fields
}

/// Adds the columns of all fields to a table, or none if the type of one conflicts.
fn extend_schema(table: &Table, fields: &[NewField<'_>]) -> Result<(), InsertError> {
    let schema = table.schema.read();
    if fields.iter().all(|field| schema.find(&field.column).is_some()) {
        return Ok(());
    }
    drop(schema);

    // Two writers may add the same new field at once, and the second must see the first. So the
    // check and the change share one lock.
    let mut schema = table.schema.write();
    let is_convertible = |column: &Column| match schema.logical_type(&column.name) {
        Some(LogicalType::Decimal(_)) => column.kind.is_number(),
        Some(_) => column.kind == Kind::Text,
        None => false,
    };
    // For a table with a write hook, the hook decides conflicts.
    if !table.is_watched() {
        for NewField { column, .. } in fields {
            if schema.find(column).is_none()
                && let Some(known) = schema.kind(&column.name)
                && !is_convertible(column)
            {
                return Err(InsertError::TypeConflict { column: column.clone(), known });
            }
        }
    }

    for field in fields {
        schema.add(&field.column);
    }
    Ok(())
}

/// A field's name as lines write it: escaped, and with the `=`.
fn written_name(name: &str) -> Box<[u8]> {
    let mut written = Vec::with_capacity(name.len() + 1);
    for byte in name.bytes() {
        if matches!(byte, b',' | b'=' | b' ') {
            written.push(b'\\');
        }
        written.push(byte);
    }
    written.push(b'=');
    written.into()
}

fn table_value<'v>(value: &'v FieldValue<'_>) -> Value<'v> {
    match value {
        FieldValue::Float(value) => Value::Float(*value),
        FieldValue::Integer(value) => Value::Integer(*value),
        FieldValue::Unsigned(value) => Value::Unsigned(*value),
        FieldValue::Boolean(value) => Value::Boolean(*value),
        FieldValue::String(text) => Value::Text(text),
    }
}
