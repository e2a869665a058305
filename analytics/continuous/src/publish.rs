//! Publishes the result rows of a continuous query as lines of line protocol, which a recorder
//! stores as a table.
//!
//! The key column `point` becomes the line's collection point, the other keys become its tags, and
//! the remaining columns its fields. Nulls and empty texts are left out.

use serde_json::Value;
use tidewire_bus::{WriteError, Writer};
use tidewire_types::line::{self, Cell, Scalar, TagsError, write_tags};

use crate::Row;

#[derive(Debug, thiserror::Error)]
pub(crate) enum PublishError {
    #[error(transparent)]
    Tags(#[from] TagsError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// Writes a row, with the start of its window as the source time.
pub(crate) fn publish(writer: &Writer<line::Row>, row: &Row) -> Result<(), PublishError> {
    let keys = sorted_keys(row);
    let point = keys.iter().find(|(name, _)| *name == "point");
    let tags = keys.iter().filter(|(name, _)| *name != "point");
    let line = line::Row {
        point: point.map(|(_, point)| point.clone()).unwrap_or_default(),
        tags: write_tags(tags.map(|(name, value)| (*name, value.as_str())))?,
        fields: fields(row),
    };
    Ok(writer.write_at(&line, row.time)?)
}

/// The names and texts of the keys. They are sorted so that a series has one string of tags.
fn sorted_keys(row: &Row) -> Vec<(&str, String)> {
    let mut keys = Vec::new();
    for (name, value) in &row.keys {
        if let Some(text) = to_text(value) {
            keys.push((name.as_str(), text));
        }
    }
    keys.sort_unstable();
    keys
}

fn fields(row: &Row) -> Vec<Cell> {
    let mut fields = Vec::new();
    for (name, value) in &row.values {
        if let Some(value) = to_scalar(value) {
            fields.push(Cell { name: name.clone(), value });
        }
    }
    if fields.is_empty() {
        // A row of a table needs at least one field.
        fields.push(Cell { name: "rows".into(), value: Scalar::Integer(1) });
    }
    fields
}

fn to_scalar(value: &Value) -> Option<Scalar> {
    match value {
        Value::Bool(flag) => Some(Scalar::Flag(*flag)),
        Value::Number(number) => Some(match (number.as_i64(), number.as_u64()) {
            (Some(signed), _) => Scalar::Integer(signed),
            (None, Some(unsigned)) => Scalar::UnsignedInteger(unsigned),
            (None, None) => Scalar::Number(number.as_f64().unwrap_or(f64::NAN)),
        }),
        other => to_text(other).map(Scalar::Text),
    }
}

fn to_text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) if text.is_empty() => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}
