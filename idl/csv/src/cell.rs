//! Classifies a single cell.

use crate::number::{self, Shape};
use crate::time::parse;

/// Markers of a missing value, besides an empty cell.
const MISSING: [&str; 22] = [
    "nan",
    "-nan",
    "nan(ind)",
    "-nan(ind)",
    "1.#qnan",
    "-1.#ind",
    "null",
    "\\n",
    "none",
    "nil",
    "na",
    "n/a",
    "-",
    "--",
    "---",
    "?",
    "#n/a",
    "#div/0!",
    "#value!",
    "#ref!",
    "#num!",
    "#null!",
];

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum CellKind {
    Empty,
    /// A marker of a missing value.
    Missing,
    Number(Shape),
    Flag(bool),
    Text,
}

/// Classifies a cell. `missing` are further markers of a missing value.
pub(crate) fn sort(cell: &str, missing: &[String]) -> CellKind {
    let cell = cell.trim();
    if cell.is_empty() {
        return CellKind::Empty;
    }
    if missing.iter().any(|word| word.trim() == cell) {
        return CellKind::Missing;
    }
    if let Some(shape) = number::shape(cell) {
        return CellKind::Number(shape);
    }
    let is = |word: &&str| word.eq_ignore_ascii_case(cell);
    if cell.len() <= 9 {
        if MISSING.iter().any(is) {
            return CellKind::Missing;
        }
        if let Some(value) = ["false", "true"].iter().position(is) {
            return CellKind::Flag(value == 1);
        }
        // `inf` and the like.
        if cell.parse::<f64>().is_ok() {
            return CellKind::Number(Shape::Whole);
        }
    }
    CellKind::Text
}

/// What a cell looks like, to distinguish data from headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appearance {
    Nothing,
    Number,
    Time,
    Words,
}

pub(crate) fn look(cell: &str, missing: &[String]) -> Appearance {
    match sort(cell, missing) {
        CellKind::Empty | CellKind::Missing => Appearance::Nothing,
        CellKind::Number(_) | CellKind::Flag(_) => Appearance::Number,
        CellKind::Text if parse::read(cell).is_some() || is_standard_time(cell) => Appearance::Time,
        CellKind::Text => Appearance::Words,
    }
}

fn is_standard_time(cell: &str) -> bool {
    let cell = cell.trim();
    cell.starts_with(|c: char| c.is_ascii_digit())
        && (cell.parse::<jiff::Timestamp>().is_ok()
            || cell.parse::<jiff::civil::DateTime>().is_ok())
}
