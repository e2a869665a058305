//! Finds the columns that may hold the quality of another one, by their names.

use std::collections::{BTreeSet, HashMap};

use tidewire_csv::historian::{is_series_name, is_tag_name, is_value_name};
use tidewire_csv::normal;

use crate::rows::sink::Column;

/// The names of such a column, or their ends. If a table has several, the first that holds qualities counts.
const NAMES: [&str; 7] =
    ["opcquality", "qualitycode", "dataquality", "statuscode", "quality", "qualität", "status"];

/// A column with more distinct cells is judged by these.
const MAX_DISTINCT_CELLS: usize = 256;
const MAX_STATUS_BYTES: usize = 200;

/// A column that is named like the quality of another.
pub struct Candidate {
    pub status: usize,
    pub(super) value: usize,
    /// The columns are those of a historian's export.
    pub(super) is_expected: bool,
    pub(super) cells: BTreeSet<String>,
}

impl Candidate {
    /// Takes a cell of the column `status`.
    pub fn look_at(&mut self, cell: &str) {
        let cell = cell.trim();
        let is_status = (1..=MAX_STATUS_BYTES).contains(&cell.len()) && cell != "NULL";
        if is_status && self.cells.len() < MAX_DISTINCT_CELLS && !self.cells.contains(cell) {
            self.cells.insert(cell.to_owned());
        }
    }
}

pub fn candidates(columns: &[Column]) -> Vec<Candidate> {
    let names: Vec<String> = columns.iter().map(|column| normal(&column.name)).collect();
    let indices: HashMap<&str, usize> = names.iter().map(String::as_str).zip(0..).collect();
    let only_value = names.iter().position(|name| is_value_name(name));
    let has_tag_names = names.iter().any(|name| is_tag_name(name));
    let has_series = names.iter().any(|name| is_series_name(name));
    let mut all = Vec::new();
    for suffix in NAMES {
        for (status, name) in names.iter().enumerate() {
            let Some(signal) = name.strip_suffix(suffix) else { continue };
            // The forms are `Value, Quality`, then `Flow.Value, Flow.Quality`, then `Flow, Flow Quality`.
            let (value, is_expected) = if signal.is_empty() {
                // Historians capitalise their columns. A list of inspected items need not be theirs.
                let is_export = has_series
                    && columns[status].name == "Quality"
                    && !indices.contains_key("item");
                (only_value, has_tag_names || is_export)
            } else if let Some(value) = indices.get(format!("{signal}value").as_str()) {
                (Some(*value), true)
            } else {
                (indices.get(signal).copied(), false)
            };
            let Some(value) = value.filter(|at| !columns[*at].is_tag) else { continue };
            // An export of Tidewire has its bad values apart already.
            if !indices.contains_key(format!("{}bad", names[value]).as_str()) {
                let is_expected = is_expected || suffix == "opcquality";
                all.push(Candidate { status, value, is_expected, cells: BTreeSet::new() });
            }
        }
    }
    all
}
