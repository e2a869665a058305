//! Finds the line of column names, and the line of units below it, among the lines above the data.
//!
//! The header is either an ordinary line or a comment such as `# time,level`. Throughout, `width`
//! is the number of cells that most rows of data fill.

use std::collections::HashSet;
use std::path::Path;

use super::Layout;
use super::split_line::{SplitLine, split_lines};
use crate::Options;
use crate::cell::Appearance;
use crate::source::Dialect;
use crate::time::names::mentions_time;

/// A header in a comment may be followed by two more: the units and a rule.
const MAX_HEADER_COMMENTS: usize = 3;

/// Common units, in lower case.
const UNITS: [&str; 44] = [
    "s", "ms", "us", "ns", "min", "h", "hz", "khz", "mhz", "v", "mv", "kv", "a", "ma", "w", "kw",
    "mw", "kwh", "mwh", "va", "var", "k", "c", "degc", "deg", "f", "pa", "hpa", "kpa", "mpa",
    "bar", "mbar", "psi", "m", "mm", "cm", "km", "kg", "g", "n", "nm", "rpm", "l", "ppm",
];

/// A cell of up to [`MAX_UNIT_CHARS`] with one of these symbols counts as a unit, too.
const UNIT_SYMBOLS: [char; 9] = ['°', '%', '/', '²', '³', 'µ', 'μ', 'ω', '^'];
const MAX_UNIT_CHARS: usize = 12;

/// A line with one of these holds names, even if the others look like units: `time,a,v`.
const TIME_NAMES: [&str; 4] = ["time", "date", "timestamp", "datetime"];

pub(super) struct TableHeader<'l> {
    pub names: &'l SplitLine,
    pub units: Option<&'l SplitLine>,
    /// Another line may have the names.
    pub is_doubtful: bool,
}

/// The header that the user has chosen by its line. Its units may be in any line below it.
pub(super) fn at_line<'l>(
    above: &'l [SplitLine],
    comments: &'l [SplitLine],
    number: u64,
) -> Option<TableHeader<'l>> {
    let lines = || above.iter().chain(comments);
    let names = lines().find(|line| line.number == number)?;
    let units = lines().find(|line| line.number > number && holds_units(line));
    Some(TableHeader { names, units, is_doubtful: false })
}

/// Finds the header among the ordinary lines `above` the data and the [`last_comments`].
/// `first_row_cells` counts the cells of the first row of data, including the empty ones.
pub(super) fn find<'l>(
    above: &'l [SplitLine],
    comments: &'l [SplitLine],
    width: usize,
    first_row_cells: usize,
) -> Option<TableHeader<'l>> {
    let ordinary = ordinary_header(above, width).map(|header| with_distinct_names(header, above));
    let ordinary_names = ordinary.as_ref().map(|header| header.names);
    let Some(names) = commented_names(comments, ordinary_names, width, first_row_cells) else {
        return ordinary;
    };
    let next_line = comments.iter().chain(above).find(|line| line.number == names.number + 1);
    Some(TableHeader {
        names,
        units: next_line.filter(|line| holds_units(line)),
        is_doubtful: false,
    })
}

/// The first full line with units below it, or else the last full line with words.
fn ordinary_header(above: &[SplitLine], width: usize) -> Option<TableHeader<'_>> {
    for (names, units) in above.iter().zip(above.iter().skip(1)) {
        if holds_units(units) && names.fills_most_of(width) {
            return Some(TableHeader { names, units: Some(units), is_doubtful: false });
        }
    }
    let names = above
        .iter()
        .rfind(|line| line.fills_most_of(width) && line.count(Appearance::Words) > 0)?;
    Some(TableHeader { names, units: None, is_doubtful: false })
}

/// A header of several lines may end with one that has the kind of each signal, such as `Analog`.
/// The names are then in the nearest line above it whose cells differ from each other.
fn with_distinct_names<'l>(header: TableHeader<'l>, above: &'l [SplitLine]) -> TableHeader<'l> {
    let distinct_cells = |line: &SplitLine| {
        line.cells.iter().filter(|cell| !cell.is_empty()).collect::<HashSet<_>>().len()
    };
    let filled_cells = header.names.filled_cells();
    if 2 * distinct_cells(header.names) > filled_cells {
        return header;
    }

    let mut earlier = above.iter().filter(|line| line.number < header.names.number);
    match earlier.rfind(|line| distinct_cells(line) >= filled_cells) {
        Some(names) => TableHeader { names, is_doubtful: true, ..header },
        None => header,
    }
}

/// The comment that holds the names, unless the `ordinary` line is a better header.
fn commented_names<'l>(
    comments: &'l [SplitLine],
    ordinary: Option<&SplitLine>,
    width: usize,
    first_row_cells: usize,
) -> Option<&'l SplitLine> {
    let fits_data = |line: &&SplitLine| {
        // The first cell is empty where `#` itself was the name of a column.
        line.cells.len() >= width
            && (line.width() <= first_row_cells.max(width) || line.cells[0].is_empty())
            && line.count(Appearance::Time) == 0
    };
    let naming_time = comments.iter().filter(fits_data).find(|line| names_time(line));
    let Some(ordinary) = ordinary else {
        return naming_time.or(comments.first().filter(fits_data));
    };

    let is_title = ordinary.cells.len() < width;
    let is_units = holds_units(ordinary) && !names_time(ordinary);
    if is_title || is_units { naming_time } else { None }
}

fn names_time(line: &SplitLine) -> bool {
    line.cells.iter().any(|cell| mentions_time(cell))
}

/// The last comments above the data, without their `#`, the last one first. `skipped` lines of the
/// file precede [`Layout::lines_above`].
pub(super) fn last_comments(
    path: &Path,
    layout: &Layout,
    options: &Options,
    skipped: u64,
) -> Vec<SplitLine> {
    let comments = layout.lines_above.iter().enumerate().filter(|(_, line)| line.starts_with('#'));
    let mut lines = Vec::new();
    for (index, comment) in comments.rev().take(MAX_HEADER_COMMENTS) {
        let text = format!("{}\n", comment.trim_start_matches(['#', ' ']));
        let skipped_lines = skipped + index as u64;
        let dialect = Dialect { has_comments: false, skipped_lines, ..layout.dialect };
        let Some(mut line) = split_lines(path, &text, &dialect, options).pop() else { continue };

        // A tab after the `#` is mere spacing, unless `#` is the name of the first column.
        if text.starts_with('\t') && layout.rows.iter().all(|row| row.len() < line.width()) {
            line.cells.remove(0);
            line.appearances.remove(0);
        }
        lines.push(line);
    }
    lines
}

/// Whether at least half of a line's entries are units.
fn holds_units(line: &SplitLine) -> bool {
    if line.cells.iter().any(|cell| TIME_NAMES.contains(&cell.to_lowercase().as_str())) {
        return false;
    }
    // Campbell's loggers write `TS` and `RN` below the timestamp and the record number.
    let entries = line.cells.iter().filter(|cell| !matches!(cell.as_str(), "" | "-" | "TS" | "RN"));
    let units = entries.clone().filter(|cell| is_unit(cell)).count();
    units > 0 && units * 2 >= entries.count()
}

fn is_unit(cell: &str) -> bool {
    let bare = cell.trim_matches(['[', ']', '(', ')', ' ']).to_lowercase();
    let has_symbol = bare.chars().count() <= MAX_UNIT_CHARS && bare.contains(UNIT_SYMBOLS);
    let is_bracketed = matches!(cell.as_bytes(), [b'[', _, .., b']'] | [b'(', _, .., b')']);
    UNITS.contains(&bare.as_str()) || has_symbol || is_bracketed
}
