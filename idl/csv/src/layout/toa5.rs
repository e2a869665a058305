//! The layout of TOA5, the format of Campbell Scientific's loggers, which needs no guessing.
//!
//! Four lines precede the rows: the station, the names, the units and the processing (`Avg`,
//! `Max`).

use std::path::Path;

use super::split_line::SplitLine;
use super::{Layout, SAMPLED_ROWS, SEPARATORS};
use crate::CsvError;
use crate::cell::Appearance;
use crate::source::Dialect;

/// The first cell of such a file.
pub(super) const SIGNATURE: &str = "TOA5";

const NAMES_INDEX: usize = 1;
const UNITS_INDEX: usize = 2;
const MAX_HEADER_LINES: usize = 4;

/// The delimiter behind the signature. The lines of this header differ in width, so the delimiter
/// cannot be found by how regular it makes them.
pub(super) fn separator(head: &str) -> Option<u8> {
    let rest = head.trim_start_matches('"').strip_prefix(SIGNATURE)?;
    let next = rest.trim_start_matches('"').bytes().next()?;
    SEPARATORS.contains(&next).then_some(next)
}

pub(super) fn layout(
    path: &Path,
    dialect: Dialect,
    lines: &[SplitLine],
) -> Result<Layout, CsvError> {
    // The line of the processing may be empty, and is then not among `lines`.
    let Some(first_row) = (UNITS_INDEX..lines.len()).find(|index| is_row(&lines[*index])) else {
        return Err(CsvError::at(path, lines.len() as u64, "no rows below the header"));
    };
    let header_end = first_row.min(MAX_HEADER_LINES);
    let names = &lines[NAMES_INDEX];
    let below_names = &lines[UNITS_INDEX..header_end];

    let mut units = below_names.first().map(|line| line.cells.clone()).unwrap_or_default();
    for unit in &mut units {
        // These mark the timestamp and the record number, and are no units.
        if matches!(unit.as_str(), "TS" | "RN") {
            unit.clear();
        }
    }

    let mut extra_header_lines: Vec<_> =
        below_names.iter().map(|line| line.cells.clone()).collect();
    extra_header_lines.push(vec![SIGNATURE.to_owned()]);

    let sample = lines[first_row..].iter().filter(|line| is_row(line)).take(SAMPLED_ROWS);
    Ok(Layout {
        is_header_doubtful: false,
        dialect: Dialect { skipped_lines: lines[header_end].number - 1, ..dialect },
        names: names.cells[..names.width()].to_vec(),
        units,
        header_line: Some(names.number),
        lines_above: Vec::new(),
        extra_header_lines,
        rows: sample.map(|line| line.cells.clone()).collect(),
    })
}

fn is_row(line: &SplitLine) -> bool {
    line.count(Appearance::Time) > 0 || line.cell_is(0, Appearance::Number)
}
