//! Keeps the values that a historian marks as bad out of their column.
//!
//! A bad value of `x` goes to `x_bad`, and any status but a good one to `x_quality`. `find` pairs columns by their names, and
//! `status` decides from the cells whether they are qualities.

mod find;
mod status;

use std::collections::HashSet;

use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_store::{Decimal, Value};

pub use find::{Candidate, candidates};

use super::error::Abort;
use super::sink::{Column, Sink, text};
use status::{Notation, Quality};

/// Passes rows on to a sink, with their bad values set apart.
#[derive(Default)]
pub struct QualityFilter {
    signals: Vec<Signal>,
    /// The two columns of each signal, and then the file's, whose number may grow.
    columns: Vec<Column>,
}

/// A column of values with one of qualities.
struct Signal {
    value: usize,
    status: usize,
    notation: Notation,
    /// The file's column is itself called `x_quality`.
    replaces_status: bool,
    /// The table has values of it that were imported without their quality.
    has_unmarked_rows: bool,
    bad: u64,
    uncertain: u64,
}

impl QualityFilter {
    /// Chooses among candidates that have seen the file's cells.
    pub fn new(candidates: &[Candidate], columns: &[Column], sink: &mut Sink<'_>) -> Self {
        let mut filter = Self::default();
        let mut taken = HashSet::new();
        for Candidate { status, value, is_expected, cells } in candidates {
            if taken.contains(value) {
                continue;
            }
            let name = &columns[*value].name;
            let source = &columns[*status];
            let bad = Column { name: format!("{name}{BAD_SUFFIX}"), is_tag: false };
            let quality = Column { name: format!("{name}{QUALITY_SUFFIX}"), is_tag: false };
            let is_known = sink.is_field(&bad.name);
            let is_name_free =
                *source == quality || columns.iter().all(|it| it.name != quality.name);
            let notation =
                if is_name_free { Notation::of(cells, *is_expected || is_known) } else { None };
            let Some(notation) = notation else {
                let has_bad = cells.iter().any(|cell| status::of_words(cell) == Some(Quality::Bad));
                if has_bad || *is_expected && cells.len() > 1 {
                    sink.about.notes.push(format!(
                        "`{}` is not clearly an OPC quality, so `{name}` keeps all its values",
                        source.name
                    ));
                }
                continue;
            };
            if sink.is_decimal(name) {
                sink.decimal(&bad, Decimal::MAX_DIGITS, 0);
            }
            taken.insert(*value);
            filter.signals.push(Signal {
                value: *value,
                status: *status,
                notation,
                replaces_status: *source == quality,
                has_unmarked_rows: sink.is_field(name) && !is_known,
                bad: 0,
                uncertain: 0,
            });
            filter.columns.extend([bad, quality]);
        }
        filter
    }

    /// As [`Sink::row`].
    pub fn row(
        &mut self,
        sink: &mut Sink<'_>,
        time: i64,
        columns: &[Column],
        cells: &[Option<Value<'_>>],
    ) -> Result<(), Abort> {
        if self.signals.is_empty() {
            return sink.row(time, columns, cells);
        }
        let added = 2 * self.signals.len();
        self.columns.extend_from_slice(&columns[self.columns.len() - added..]);
        let statuses: Vec<_> =
            self.signals.iter().map(|it| cells[it.status].as_ref().map(text)).collect();
        let mut all = vec![None; added];
        all.extend_from_slice(cells);
        for (index, (signal, status)) in self.signals.iter_mut().zip(&statuses).enumerate() {
            let Some(status) = status else { continue };
            if signal.replaces_status {
                all[added + signal.status] = None;
            }
            match signal.notation.read(status.trim()) {
                Quality::Good => continue,
                Quality::Uncertain => signal.uncertain += 1,
                Quality::Bad => {
                    signal.bad += 1;
                    all[2 * index] = all[added + signal.value].take();
                }
            }
            all[2 * index + 1] = Some(Value::Text(status));
        }
        sink.row(time, &self.columns, &all)
    }

    /// Says what was set apart.
    pub fn notes(&self, columns: &[Column]) -> Vec<String> {
        let marked = self.signals.iter().filter(|it| it.bad + it.uncertain > 0);
        marked.map(|signal| signal.note(columns)).collect()
    }
}

impl Signal {
    fn note(&self, columns: &[Column]) -> String {
        let name = &columns[self.value].name;
        let mut note = format!(
            "`{}` is read as the quality of `{name}`: {} bad, {} uncertain. Bad values are in `{name}_bad` instead, \
             and the status of both kinds is in `{name}_quality`",
            columns[self.status].name, self.bad, self.uncertain
        );
        if self.has_unmarked_rows {
            note += ". Rows that the table already had keep their values";
        }
        note
    }
}
