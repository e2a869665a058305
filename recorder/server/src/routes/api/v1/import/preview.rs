//! The preview of an uploaded file, which was imported into a temporary recording: how it was read,
//! and its first rows.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use serde_json::Value;
use tidewire_files::rows::FOUND_TAG;
use tidewire_files::{FileImport, Report};
use tidewire_memory::Share;
use tidewire_query::{Engine, QueryError};
use tidewire_text::quote_identifier;

const SHOWN_ROWS: usize = 8;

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
    /// The columns that were found to name machines, and that an import would make tags.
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
    let mut tags = engine.table(&table.name)?.tags().unwrap_or_default();
    let name = quote_identifier(&table.name);
    let shown =
        engine.sql_blocking(&format!("SELECT * FROM {name} ORDER BY time LIMIT {SHOWN_ROWS}"))?;

    // The client may take these back, unlike the tags that the file's format prescribes.
    let found = imported.facts.iter().filter(|(name, _)| *name == FOUND_TAG);
    let suggested_tags: Vec<String> = found.map(|(_, tag)| tag.clone()).collect();
    tags.retain(|tag| !suggested_tags.contains(tag));
    Ok(Some(Preview {
        table: table.name.clone(),
        reading: imported.facts.iter().filter(|(name, _)| *name != FOUND_TAG).cloned().collect(),
        columns: shown.columns().to_vec(),
        tags,
        suggested_tags,
        rows: shown.rows().collect(),
    }))
}
