//! Reads the first objects of a JSON file as rows of text, from which `tidewire-csv` can detect the
//! time and the types of the members.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::path::Path;

use serde_json::Value as Json;

use super::object::FlatObject;
use super::stream::visit_values;
use crate::rows::error::ReadAbort;
use crate::rows::{Options, RowsError};

const SAMPLE_ROWS: usize = 1000;
/// The rows are held in memory, so fewer are taken if their text is longer than this.
const SAMPLE_BYTES: usize = 16 << 20;

#[derive(Default)]
pub struct JsonSample {
    /// This knows the names of the members.
    pub object: FlatObject,
    /// Each row has a cell for each member.
    pub rows: Vec<Vec<String>>,
    /// The members with a real number in some row. The text does not tell `123` from `"123"`.
    pub members_with_numbers: HashSet<usize>,
}

impl JsonSample {
    /// Skips invalid lines, and fails if there are no others.
    pub fn read(path: &Path, options: &Options) -> Result<Self, ReadAbort> {
        let mut sample = Self::default();
        let mut bytes = 0;
        let mut first_error = None;
        visit_values(path, options, &mut |line, text, parsed| {
            match parsed.and_then(|value| sample.object.load(value)) {
                Ok(()) => {
                    bytes += text.len();
                    sample.keep_loaded_object();
                }
                Err(why) => {
                    first_error.get_or_insert_with(|| format!("; line {line}: {why}"));
                }
            }
            let is_full = sample.rows.len() >= SAMPLE_ROWS || bytes >= SAMPLE_BYTES;
            Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;

        if sample.rows.is_empty() {
            let example = r#"{"time": "2026-05-01T12:00:00Z", "level": 1.5}"#;
            let cause = first_error.unwrap_or_default();
            let what = format!("no line of it is an object such as `{example}`{cause}");
            return Err(RowsError::file(path, what).into());
        }
        // Early rows lack the members that appeared later.
        for row in &mut sample.rows {
            row.resize(sample.object.names.len(), String::new());
        }
        Ok(sample)
    }

    fn keep_loaded_object(&mut self) {
        let mut row = Vec::with_capacity(self.object.cells.len());
        for (member, cell) in self.object.cells.iter().enumerate() {
            if let Some(Json::Number(_)) = cell {
                self.members_with_numbers.insert(member);
            }
            row.push(self.object.cell_text(member));
        }
        self.rows.push(row);
    }
}
