//! Imports annotated CSV: the results of Flux queries, and the files that `influx write` reads.
//!
//! A file is a sequence of tables, each with annotations (rows that begin with `#`), a header and
//! rows. `records` splits the text, `columns` reads annotations and headers, `layout` gives each
//! column its role, and `datatype` and `time` parse cells.

mod columns;
mod datatype;
mod error;
mod layout;
mod records;
mod time;

use std::borrow::Cow;
use std::path::Path;

use tidewire_line::export::Context;
use tidewire_store::{Batch, TableName};

use super::{DatabaseSetup, Ddl};
use crate::rows::error::ReadAbort;
use crate::rows::sink::RowSink;
use crate::rows::{RowsError, Settings};
use columns::TableAnnotations;
use error::AnnotatedRowError;
use layout::{DataPoint, FLUX_ERROR_HEADER, FLUX_RESULT_HEADER, TableLayout};
use records::CsvRecords;

/// A batch is written when it reaches one of these sizes.
const BATCH_CELLS: usize = 1 << 20;
const BATCH_STRING_BYTES: usize = 16 << 20;
const BATCH_ROWS: usize = 100_000;

/// Whether a text begins with annotations, or with the header of a Flux result.
pub fn is_annotated(text: &str) -> bool {
    let lines = text.lines().map(|line| line.trim_start_matches(['\u{feff}', '"']));
    for line in lines.filter(|line| !line.trim().is_empty() && !line.starts_with("sep=")) {
        // The separator is not known yet.
        let words: Vec<&str> =
            line.split([',', ';', '\t', ' ', '"']).filter(|word| !word.is_empty()).collect();
        if !line.starts_with('#') {
            return is_annotated_header(&words);
        }
        if let [name, first_value, ..] = words[..]
            && (name.eq_ignore_ascii_case("#datatype") || name.eq_ignore_ascii_case("#constant"))
            && datatype::is_known(first_value)
        {
            return true;
        }
    }
    false
}

/// Recognises the header of a Flux result, and one with types such as `name|measurement`.
fn is_annotated_header(words: &[&str]) -> bool {
    let is_flux = words.starts_with(&FLUX_RESULT_HEADER)
        && words.iter().any(|word| ["_time", "_stop", "_value"].contains(word));
    is_flux || words.iter().any(|word| word.split('|').nth(1) == Some("measurement"))
}

pub fn read(path: &Path, settings: &Settings, sink: &mut RowSink<'_>) -> Result<(), ReadAbort> {
    // Each field of a point may have a row of its own.
    sink.may_repeat = true;
    let mut records = CsvRecords::open(path, &settings.reading)?;
    let file_table = sink.file_table();
    let mut import = AnnotatedImport::new(path, settings, sink)?;

    let mut annotations = TableAnnotations::default();
    // This is `None` while a header is expected.
    let mut layout: Option<TableLayout> = None;
    while let Some(line) = records.advance()? {
        let cells = records.cells();
        let at_line = |error| RowsError::at_line(path, line, error);
        if cells[0].starts_with('#') {
            let is_annotation = annotations.add(&cells).map_err(at_line)?;
            if is_annotation {
                layout = None;
            }
        } else if let Some(layout) = &mut layout
            && !layout.is_next_header(&cells)
        {
            if let Err(reason) = import.add_row(layout, &cells) {
                import.sink.rejects.add(line, reason.to_string(), &records.text())?;
            }
            import.after_row(layout, line)?;
        } else if cells.iter().filter(|cell| !cell.is_empty()).eq(&FLUX_ERROR_HEADER) {
            let what = read_query_failure(&mut records)?;
            // The rows so far are imported all the same.
            import.flush()?;
            return Err(RowsError::at_line(path, line, what).into());
        } else {
            let annotations = std::mem::take(&mut annotations);
            layout = Some(
                TableLayout::new(annotations, &cells, settings, &file_table).map_err(at_line)?,
            );
        }
    }
    Ok(import.finish()?)
}

/// Reads the row of the table with which Flux reports an error.
fn read_query_failure(records: &mut CsvRecords<'_>) -> Result<String, RowsError> {
    records.advance()?;
    let message = records.cells().into_iter().find(|cell| !cell.is_empty());
    let message = tidewire_line::shown(message.unwrap_or_default());
    Ok(format!("the export is incomplete, as its query failed: {message}"))
}

struct AnnotatedImport<'i, 'a> {
    sink: &'i mut RowSink<'a>,
    databases: DatabaseSetup<'i>,
    /// The database and the policy stay, and each row sets the name.
    table: TableName,
    pending: PendingBatch,
    rows_without_value: u64,
}

impl<'i, 'a> AnnotatedImport<'i, 'a> {
    fn new(
        path: &'i Path,
        settings: &Settings,
        sink: &'i mut RowSink<'a>,
    ) -> Result<Self, RowsError> {
        let mut databases = DatabaseSetup::new(path, sink.store, sink.access);
        let mut ddl = Ddl::new(settings.database.clone());
        let Context { database, policy } = databases.destination(&mut ddl, &Context::default())?;
        let table = TableName::of(database, policy, "");
        let pending = PendingBatch::new(sink.new_batch());
        Ok(Self { sink, databases, table, pending, rows_without_value: 0 })
    }

    fn add_row(
        &mut self,
        layout: &mut TableLayout,
        cells: &[Cow<'_, str>],
    ) -> Result<(), AnnotatedRowError> {
        let point = layout.read_point(cells)?;
        if point.fields.is_empty() {
            self.rows_without_value += 1;
            return Ok(());
        }
        point.measurement.as_ref().clone_into(&mut self.table.name);
        self.pending.add(&self.table, &point)
    }

    /// Collects what the layout has learnt from a row, and writes the batch if it is full.
    fn after_row(&mut self, layout: &mut TableLayout, line: u64) -> Result<(), RowsError> {
        for note in layout.notes.drain(..) {
            self.databases.note(note);
        }
        let has_time_fact = self.sink.facts.iter().any(|(name, _)| *name == "time");
        if !has_time_fact && let Some(fact) = layout.time_fact() {
            self.sink.facts.push(("time", fact));
        }

        if self.pending.is_full() {
            self.flush()?;
            self.sink.report_progress(line);
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), RowsError> {
        let filled = std::mem::replace(&mut self.pending, PendingBatch::new(self.sink.new_batch()));
        self.databases.before_write(&filled.batch)?;
        self.sink.write_batch(filled.batch)
    }

    fn finish(mut self) -> Result<(), RowsError> {
        self.flush()?;
        self.databases.note_type_changes()?;
        self.sink.notes.extend(self.databases.into_notes());
        if self.rows_without_value > 0 {
            let note = format!("rows without a value are skipped: {}", self.rows_without_value);
            self.sink.notes.push(note);
        }
        Ok(())
    }
}

/// The batch that is being filled, with an estimate of its size.
struct PendingBatch {
    batch: Batch,
    rows: usize,
    /// The most columns of a table: each has a cell in each row.
    width: usize,
    string_bytes: usize,
}

impl PendingBatch {
    fn new(batch: Batch) -> Self {
        Self { batch, rows: 0, width: 0, string_bytes: 0 }
    }

    fn is_full(&self) -> bool {
        self.rows >= BATCH_ROWS
            || self.rows * self.width >= BATCH_CELLS
            || self.string_bytes >= BATCH_STRING_BYTES
    }

    fn add(&mut self, table: &TableName, point: &DataPoint<'_>) -> Result<(), AnnotatedRowError> {
        let rows = self.batch.rows_if_room(table);
        let tags = point.tags.iter().map(|(name, tag)| (*name, &**tag));
        rows.table().admit(tags.clone())?;
        rows.table().admit_fields(point.fields.iter().map(|(name, _)| &**name))?;

        for (name, cell) in &point.fields {
            let value = cell.value();
            let column = rows.column(name, value.kind());
            rows.set(column, value);
            self.string_bytes += cell.string_bytes();
        }
        let series = rows.series(tags);
        rows.end(series, point.time);

        self.rows += 1;
        self.width = self.width.max(rows.columns().len());
        Ok(())
    }
}
