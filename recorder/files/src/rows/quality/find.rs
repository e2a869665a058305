//! Finds the columns that may hold the quality of another one, by their names.
//!
//! A historian (a plant's process database) exports a *status* such as `Good` or `192` beside each
//! value. Many other columns are called `status` or `quality`, too, so a name only makes a
//! candidate.

use std::collections::{BTreeSet, HashMap};

use tidewire_csv::historian::{is_series_name, is_tag_name, is_value_name};
use tidewire_csv::normal;

use crate::rows::sink::FileColumn;

/// The name of a status column ends like this. If a value has several, the first that holds
/// qualities counts.
const STATUS_SUFFIXES: [&str; 8] = [
    "opcquality",
    "qualitycode",
    "dataquality",
    "statuscode",
    "quality",
    "qualität",
    "status",
    VALIDITY,
];

/// The logs of WinCC call it so, beside `VarName` and `VarValue`.
const VALIDITY: &str = "validity";

/// A column with more distinct cells is judged by these.
const MAX_DISTINCT_CELLS: usize = 256;
/// A longer cell is not taken for a status.
const MAX_STATUS_BYTES: usize = 200;

/// A column that is named like the quality of another.
pub struct QualityCandidate {
    pub status_column: usize,
    pub(super) value_column: usize,
    /// The names are those of a historian's export, so the cells have less to prove.
    pub(super) is_expected: bool,
    /// It is the validity in a log of WinCC, which has codes of its own.
    pub(super) is_validity: bool,
    /// The distinct cells of the status column.
    pub(super) cells: BTreeSet<String>,
}

impl QualityCandidate {
    /// Takes a cell of the status column as evidence.
    pub fn observe(&mut self, cell: &str) {
        let cell = cell.trim();
        let is_status = (1..=MAX_STATUS_BYTES).contains(&cell.len()) && cell != "NULL";
        if is_status && self.cells.len() < MAX_DISTINCT_CELLS && !self.cells.contains(cell) {
            self.cells.insert(cell.to_owned());
        }
    }
}

pub fn candidates(columns: &[FileColumn]) -> Vec<QualityCandidate> {
    // Names are compared without case and punctuation.
    let names: Vec<String> = columns.iter().map(|column| normal(&column.name)).collect();
    let indices: HashMap<&str, usize> = names.iter().map(String::as_str).zip(0..).collect();
    let only_value = names.iter().position(|name| is_value_name(name));
    let has_tag_names = names.iter().any(|name| is_tag_name(name));
    let has_series = names.iter().any(|name| is_series_name(name));

    let mut candidates = Vec::new();
    for suffix in STATUS_SUFFIXES {
        for (status_column, name) in names.iter().enumerate() {
            let Some(signal) = name.strip_suffix(suffix) else { continue };
            let is_validity = suffix == VALIDITY;
            if is_validity && !(signal.is_empty() && indices.contains_key("varvalue")) {
                continue;
            }
            let mut is_expected = suffix == "opcquality";
            let value_column = if signal.is_empty() {
                // The pair is `Value` and `Quality`. Historians capitalise their columns, but a
                // list of inspected items need not be theirs.
                let is_export = has_series
                    && columns[status_column].name == "Quality"
                    && !indices.contains_key("item");
                is_expected |= has_tag_names || is_export;
                only_value
            } else if let Some(index) = indices.get(format!("{signal}value").as_str()) {
                // The pair is `Flow.Value` and `Flow.Quality`.
                is_expected = true;
                Some(*index)
            } else {
                // The pair is `Flow` and `Flow Quality`.
                indices.get(signal).copied()
            };
            let Some(value_column) = value_column else { continue };

            // An export of Tidewire has its bad values apart already.
            let has_bad_column =
                indices.contains_key(format!("{}bad", names[value_column]).as_str());
            if !columns[value_column].is_tag && !has_bad_column {
                candidates.push(QualityCandidate {
                    status_column,
                    value_column,
                    is_expected,
                    is_validity,
                    cells: BTreeSet::new(),
                });
            }
        }
    }
    candidates
}
