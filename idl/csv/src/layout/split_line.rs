//! The first lines of a file, split into cells, before it is known which are titles, header or
//! data.

use std::path::Path;

use crate::Options;
use crate::cell::{Appearance, appearance};
use crate::records::Records;
use crate::source::Dialect;

/// A line with at least one cell that is not empty.
pub(super) struct SplitLine {
    /// The line number in the file, from 1.
    pub number: u64,
    /// The cells, trimmed.
    pub cells: Vec<String>,
    /// What each of the cells looks like.
    pub appearances: Vec<Appearance>,
}

impl SplitLine {
    pub fn filled_cells(&self) -> usize {
        self.cells.iter().filter(|cell| !cell.is_empty()).count()
    }

    /// Whether the line fills more than half the width of a table. A header does, a title does not.
    pub fn fills_most_of(&self, table_width: usize) -> bool {
        self.filled_cells() * 2 > table_width
    }

    /// The number of cells up to the last non-empty one.
    pub fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |index| index + 1)
    }

    pub fn count(&self, wanted: Appearance) -> usize {
        self.appearances.iter().filter(|appearance| **appearance == wanted).count()
    }

    pub fn cell_is(&self, column: usize, wanted: Appearance) -> bool {
        self.appearances.get(column) == Some(&wanted)
    }
}

/// Splits `text`, which begins below the lines that the dialect skips.
pub(super) fn split_lines(
    path: &Path,
    text: &str,
    dialect: &Dialect,
    options: &Options,
) -> Vec<SplitLine> {
    let mut records = Records::new(path, text.as_bytes(), dialect);
    let mut lines = Vec::new();
    // Errors below the first rows are reported when the whole file is read.
    while let Ok(Some((number, record))) = records.next() {
        let cells: Vec<String> = record.iter().map(|cell| cell.trim().to_owned()).collect();
        let appearances = cells.iter().map(|cell| appearance(cell, &options.missing)).collect();
        lines.push(SplitLine { number, cells, appearances });
    }
    lines
}
