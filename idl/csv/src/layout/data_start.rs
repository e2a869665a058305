//! Finds the first row of data, below any titles and the header.
//!
//! The lower half of a file's first lines is taken to be data, and shows which columns hold times
//! and numbers. The first line that matches these columns, and is no title, begins the data.

use super::split_line::SplitLine;
use crate::cell::Appearance::{self, Number, Time, Words};

/// How many lines below a possible title are searched for a header.
const HEADER_LOOKAHEAD: usize = 3;

/// The index of the first line of data, in a table that is `width` cells wide.
pub(super) fn find(lines: &[SplitLine], width: usize) -> Option<usize> {
    let profile = DataProfile::new(lines, width);
    lines.iter().enumerate().position(|(index, line)| {
        line.cells.len() > width / 2
            && profile.is_data(line)
            && !profile.is_title(line, &lines[index + 1..])
    })
}

/// What the rows of a table look like.
struct DataProfile {
    width: usize,
    time_columns: Vec<usize>,
    /// The columns with times or numbers.
    typed_columns: Vec<usize>,
}

impl DataProfile {
    fn new(lines: &[SplitLine], width: usize) -> Self {
        let wide: Vec<_> = lines.iter().filter(|line| line.cells.len() * 2 > width).collect();
        let lower_half = &wide[wide.len() / 2..];
        let columns_with = |wanted: &[Appearance]| {
            (0..width).filter(|column| holds_mostly(lower_half, *column, wanted)).collect()
        };
        Self {
            width,
            time_columns: columns_with(&[Time]),
            typed_columns: columns_with(&[Time, Number]),
        }
    }

    fn is_data(&self, line: &SplitLine) -> bool {
        if !self.time_columns.is_empty() {
            return self.time_columns.iter().any(|column| line.cell_is(*column, Time));
        }

        let count = |wanted| {
            self.typed_columns.iter().filter(|column| line.cell_is(**column, wanted)).count()
        };
        let typed = count(Number) + count(Time);
        let words = count(Words);
        // The first cell breaks a tie.
        typed > words || (typed > 0 && typed == words && line.cell_is(0, Number))
    }

    fn is_header(&self, line: &SplitLine) -> bool {
        !self.is_data(line) && line.fills_most_of(self.width) && line.cells.len() > 1
    }

    /// A title such as `Exported,2026-06-01` looks like data, but a header follows it.
    fn is_title(&self, line: &SplitLine, below: &[SplitLine]) -> bool {
        let mut below = below.iter().take(HEADER_LOOKAHEAD);
        if !line.fills_most_of(self.width) {
            return below.any(|next| self.is_header(next));
        }

        // A full line needs more evidence: it begins with words, and the very next is all words.
        let Some(next) = below.find(|next| next.filled_cells() > 0) else { return false };
        line.cell_is(0, Words) && self.is_header(next) && next.count(Words) == next.filled_cells()
    }
}

/// Whether a column has `wanted` cells, and at least as many of them as cells with words.
fn holds_mostly(lines: &[&SplitLine], column: usize, wanted: &[Appearance]) -> bool {
    let count = |appearance| lines.iter().filter(|line| line.cell_is(column, appearance)).count();
    let matching: usize = wanted.iter().copied().map(count).sum();
    matching > 0 && matching >= count(Words)
}
