//! The preview of an uploaded file, which was imported into a temporary recording: how it was read,
//! and its first rows.
//!
//! If the file has no tags, the preview also suggests the columns that appear to tell several
//! machines apart.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use serde_json::Value;
use tidewire_csv::{Cell, Kind, LABELS};
use tidewire_files::rows::Survey;
use tidewire_files::{FileImport, Report};
use tidewire_memory::Share;
use tidewire_query::{Engine, QueryError, Table};
use tidewire_text::quote_identifier;

const SHOWN_ROWS: usize = 8;

/// The search for machines holds its rows in memory, so a wide table gets fewer of them.
const MAX_SURVEYED_CELLS: usize = 200_000;

/// A preview runs beside the server's own queries, and must not take their memory.
const QUERY_MEMORY: Share = Share::one_in(8).at_most(256 << 20);

/// The beginning of a file's first table.
#[derive(Serialize)]
pub struct Preview {
    table: String,
    /// What was detected, as `tidewire import` prints it.
    reading: BTreeMap<&'static str, String>,
    columns: Vec<String>,
    tags: Vec<String>,
    /// The fields that appear to name machines.
    suggested_tags: Vec<String>,
    rows: Vec<Vec<Value>>,
}

/// Returns `None` for a file of messages, which has no columns to choose from.
pub fn describe(
    report: &Report<FileImport>,
    recording: &Path,
) -> Result<Option<Preview>, QueryError> {
    let first = report.parts.iter().find_map(|part| match &part.result {
        Ok(FileImport::Rows(imported)) => Some((imported, imported.tables.first()?)),
        _ => None,
    });
    let Some((imported, table)) = first else { return Ok(None) };

    let engine = Engine::open_within(recording, QUERY_MEMORY.bytes())?;
    let tags = engine.table(&table.name)?.tags().unwrap_or_default();
    let name = quote_identifier(&table.name);
    let shown =
        engine.sql_blocking(&format!("SELECT * FROM {name} ORDER BY time LIMIT {SHOWN_ROWS}"))?;

    let mut suggested_tags = Vec::new();
    if tags.is_empty() {
        let limit = MAX_SURVEYED_CELLS / shown.columns().len();
        let surveyed = engine.sql_blocking(&format!("SELECT * FROM {name} LIMIT {limit}"))?;
        suggested_tags = machine_columns(&surveyed);
    }
    Ok(Some(Preview {
        table: table.name.clone(),
        reading: imported.facts.iter().cloned().collect(),
        columns: shown.columns().to_vec(),
        tags,
        suggested_tags,
        rows: shown.rows().collect(),
    }))
}

/// The columns that appear to name machines. The table's first column must be the time.
fn machine_columns(table: &Table) -> Vec<String> {
    let fields = table.schema().fields().iter().skip(1);
    let columns = fields.map(|field| {
        let kind = if field.data_type().is_numeric() { Kind::Number } else { Kind::Text };
        (field.name().as_str(), kind)
    });

    // Labels of anomalies are no candidates.
    let mut survey = Survey::new(columns, None, |name| !LABELS.contains(&name));
    for row in table.float_rows() {
        if let Some(time) = nanoseconds(&row[0]) {
            let cells: Vec<Cell> = row.into_iter().skip(1).map(cell).collect();
            survey.push(time, &cells);
        }
    }
    survey.name_columns(&[])
}

fn nanoseconds(time: &Value) -> Option<i64> {
    let time: jiff::Timestamp = time.as_str()?.parse().ok()?;
    time.as_nanosecond().try_into().ok()
}

fn cell(value: Value) -> Cell {
    match value {
        Value::String(text) => Cell::Text(text),
        Value::Null => Cell::Text(String::new()),
        other => Cell::Number(other.as_f64().unwrap_or(f64::NAN)),
    }
}
