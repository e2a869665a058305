//! Keeps the values that a historian (a plant's process database) marks as bad out of their column.
//!
//! A *signal* is a column of values `x` with a column of *statuses*, each of which is good,
//! uncertain or bad. A bad value goes to `x_bad`, and any status but a good one to `x_quality`.
//! `find` pairs columns by their names, and `status` decides from the cells whether they are
//! qualities.

mod find;
mod status;

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_store::Value;

pub use find::{QualityCandidate, candidates};

use super::error::ReadAbort;
use super::sink::{FileColumn, RowSink, value_text};
use super::typed::WIDEST_DECIMAL;
use status::{OpcQuality, StatusNotation};

/// Each signal adds `x_bad` and `x_quality`, in this order.
const COLUMNS_PER_SIGNAL: usize = 2;

/// Passes rows on to a sink, with their bad values set apart.
#[derive(Default)]
pub struct QualityFilter {
    signals: Vec<QualifiedSignal>,
    /// The added columns come before the file's, because the number of those may grow.
    columns: Vec<FileColumn>,
}

struct QualifiedSignal {
    /// These are indices into the file's columns.
    value_column: usize,
    status_column: usize,
    notation: StatusNotation,
    /// The file's column is itself called `x_quality`.
    replaces_status: bool,
    /// The table has values of it that were imported without their quality.
    has_unmarked_rows: bool,
    bad: u64,
    uncertain: u64,
}

impl QualityFilter {
    /// Chooses among candidates that have seen the file's cells.
    pub fn new(
        candidates: &[QualityCandidate],
        columns: &[FileColumn],
        sink: &mut RowSink<'_>,
    ) -> Self {
        let mut filter = Self::default();
        let mut qualified_columns = HashSet::new();
        for candidate in candidates {
            if qualified_columns.contains(&candidate.value_column) {
                continue;
            }
            let is_added = filter.try_add_signal(candidate, columns, sink);
            if is_added {
                qualified_columns.insert(candidate.value_column);
            } else {
                sink.notes.extend(doubt_note(candidate, columns));
            }
        }
        filter
    }

    fn try_add_signal(
        &mut self,
        candidate: &QualityCandidate,
        columns: &[FileColumn],
        sink: &mut RowSink<'_>,
    ) -> bool {
        let name = &columns[candidate.value_column].name;
        let bad = FileColumn::field(format!("{name}{BAD_SUFFIX}"));
        let quality = FileColumn::field(format!("{name}{QUALITY_SUFFIX}"));
        let replaces_status = columns[candidate.status_column] == quality;
        if !replaces_status && columns.iter().any(|column| column.name == quality.name) {
            return false;
        }

        // If an earlier import has found qualities here, this file has less to prove.
        let was_filtered = sink.is_stored_field(&bad.name);
        let is_expected = candidate.is_expected || was_filtered;
        let notation = if candidate.is_validity {
            Some(StatusNotation::Validity)
        } else {
            StatusNotation::detect(&candidate.cells, is_expected)
        };
        let Some(notation) = notation else { return false };

        if sink.is_decimal(name) {
            sink.declare_decimal(&bad, WIDEST_DECIMAL);
        }
        self.signals.push(QualifiedSignal {
            value_column: candidate.value_column,
            status_column: candidate.status_column,
            notation,
            replaces_status,
            has_unmarked_rows: sink.is_stored_field(name) && !was_filtered,
            bad: 0,
            uncertain: 0,
        });
        self.columns.extend([bad, quality]);
        true
    }

    /// Takes the place of [`RowSink::add_row`].
    pub fn add_row(
        &mut self,
        sink: &mut RowSink<'_>,
        time: i64,
        columns: &[FileColumn],
        cells: &[Option<Value<'_>>],
    ) -> Result<(), ReadAbort> {
        if self.signals.is_empty() {
            return sink.add_row(time, columns, cells);
        }
        let added_count = COLUMNS_PER_SIGNAL * self.signals.len();
        let known_file_columns = self.columns.len() - added_count;
        self.columns.extend_from_slice(&columns[known_file_columns..]);

        let statuses: Vec<_> = self
            .signals
            .iter()
            .map(|signal| cells[signal.status_column].as_ref().map(value_text))
            .collect();
        let mut row = vec![None; added_count];
        row.extend_from_slice(cells);
        let (added_cells, file_cells) = row.split_at_mut(added_count);
        let (added_cells, _) = added_cells.as_chunks_mut::<COLUMNS_PER_SIGNAL>();

        for (index, signal) in self.signals.iter_mut().enumerate() {
            let Some(status) = &statuses[index] else { continue };
            let [bad_cell, quality_cell] = &mut added_cells[index];
            if signal.replaces_status {
                file_cells[signal.status_column] = None;
            }
            match signal.notation.read(status.trim()) {
                OpcQuality::Good => continue,
                OpcQuality::Uncertain => signal.uncertain += 1,
                OpcQuality::Bad => {
                    signal.bad += 1;
                    *bad_cell = file_cells[signal.value_column].take();
                }
            }
            *quality_cell = Some(Value::Text(status));
        }
        sink.add_row(time, &self.columns, &row)
    }

    /// Says what was set apart. `columns` are those of the file.
    pub fn notes(&self, columns: &[FileColumn]) -> Vec<String> {
        let marked = self.signals.iter().filter(|signal| signal.bad + signal.uncertain > 0);
        marked.map(|signal| signal.note(columns)).collect()
    }
}

/// Warns of a refused candidate that the user may expect to have been applied.
fn doubt_note(candidate: &QualityCandidate, columns: &[FileColumn]) -> Option<String> {
    let has_bad =
        candidate.cells.iter().any(|cell| status::from_words(cell) == Some(OpcQuality::Bad));
    let is_doubtful = has_bad || (candidate.is_expected && candidate.cells.len() > 1);
    let status = &columns[candidate.status_column].name;
    let name = &columns[candidate.value_column].name;
    is_doubtful.then(|| {
        format!("`{status}` is not clearly an OPC quality, so `{name}` keeps all its values")
    })
}

impl QualifiedSignal {
    fn note(&self, columns: &[FileColumn]) -> String {
        let name = &columns[self.value_column].name;
        let mut note = format!(
            "`{}` is read as the quality of `{name}`: {} bad, {} uncertain. Bad values are in \
             `{name}_bad` instead, and the status of both kinds is in `{name}_quality`",
            columns[self.status_column].name, self.bad, self.uncertain
        );
        if self.has_unmarked_rows {
            note += ". Rows that the table already had keep their values";
        }
        note
    }
}
