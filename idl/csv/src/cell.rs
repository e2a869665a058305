//! Classifies a single cell, without regard to the rest of its column.
//!
//! [`classify`] serves the inference of types and the parsing of values. [`appearance`] also
//! recognises times, and serves the search for the header and for the time columns.

use crate::number::{self, NumberShape};
use crate::time::datetime;

/// Programs and spreadsheets write these for a missing value. Their case does not matter.
const MISSING_MARKERS: [&str; 22] = [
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

/// No marker, boolean or number in letters is longer than `-nan(ind)` and `-infinity`.
const MAX_KEYWORD_BYTES: usize = 9;

/// The type of the value in one cell.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum CellKind {
    Empty,
    /// A marker of a missing value.
    Missing,
    Number(NumberShape),
    Flag(bool),
    Text,
}

/// Classifies a cell. `missing` are the user's own markers of a missing value.
pub(crate) fn classify(cell: &str, missing: &[String]) -> CellKind {
    let cell = cell.trim();
    if cell.is_empty() {
        return CellKind::Empty;
    }
    // The user's markers come first, because they may be numbers such as `-9999`.
    if missing.iter().any(|marker| marker.trim() == cell) {
        return CellKind::Missing;
    }
    if let Some(shape) = number::shape(cell) {
        return CellKind::Number(shape);
    }
    if cell.len() > MAX_KEYWORD_BYTES {
        return CellKind::Text;
    }

    if MISSING_MARKERS.iter().any(|marker| marker.eq_ignore_ascii_case(cell)) {
        CellKind::Missing
    } else if cell.eq_ignore_ascii_case("false") {
        CellKind::Flag(false)
    } else if cell.eq_ignore_ascii_case("true") {
        CellKind::Flag(true)
    } else if cell.parse::<f64>().is_ok() {
        // This is `inf` or the like, which has no decimal sign.
        CellKind::Number(NumberShape::Whole)
    } else {
        CellKind::Text
    }
}

/// What a cell looks like, to distinguish data from headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appearance {
    /// The cell is empty, or marks a missing value.
    Nothing,
    /// A number or a boolean.
    Number,
    /// A date, a time of day, or both.
    Time,
    Words,
}

/// What a cell looks like. `missing` are the user's own markers of a missing value.
pub(crate) fn appearance(cell: &str, missing: &[String]) -> Appearance {
    match classify(cell, missing) {
        CellKind::Empty | CellKind::Missing => Appearance::Nothing,
        CellKind::Number(_) | CellKind::Flag(_) => Appearance::Number,
        CellKind::Text if datetime::parse(cell).is_some() || is_standard_time(cell) => {
            Appearance::Time
        }
        CellKind::Text => Appearance::Words,
    }
}

/// Recognises the rarer forms of ISO 8601, which only a full parser reads.
fn is_standard_time(cell: &str) -> bool {
    let cell = cell.trim();
    cell.starts_with(|c: char| c.is_ascii_digit())
        && (cell.parse::<jiff::Timestamp>().is_ok()
            || cell.parse::<jiff::civil::DateTime>().is_ok())
}
