//! The fast path for machine-written tables: a header, commas, and nothing unusual in quotes.
//!
//! It spares the beginning of a streamed table the search for an encoding, a delimiter and a
//! header. On anything unexpected it returns `None`, and the general path decides or reports.

use std::path::Path;

use csv::StringRecord;

use crate::cell::{Appearance, appearance};
use crate::inference::{Inference, ScanMode};
use crate::layout::Layout;
use crate::source::{Dialect, Source};
use crate::time::TimeFormat;
use crate::{Options, Table};

const SAMPLED_ROWS: usize = 100;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Infers a simple table from its first rows, unless a later row could change the time format.
pub(crate) fn read(path: &Path, text: &[u8], options: &Options) -> Option<Table> {
    if !matches!(options.separator.as_str(), "" | ",") || !options.encoding.is_empty() {
        return None;
    }
    let lines = split_first_lines(text)?;
    let (header, rows) = lines.split_first()?;
    let layout = simple_layout(header, rows, &options.missing)?;

    let mut inference = Inference::new(path, &layout, options, ScanMode::Head).ok()?;
    // The header is line 1.
    for (line, row) in (2..).zip(rows) {
        inference.add_row(line, &StringRecord::from(row.as_slice())).ok()?;
    }
    let table = inference.finish(Source::empty(path)).ok()?;
    matches!(table.time_spec.format, TimeFormat::Iso | TimeFormat::Since1970(_)).then_some(table)
}

/// The cells of the header and of the sampled rows. `None` if a line needs a real CSV parser.
fn split_first_lines(text: &[u8]) -> Option<Vec<Vec<&str>>> {
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    let mut lines = Vec::new();
    for line in text.split(|byte| *byte == b'\n').take(SAMPLED_ROWS + 1) {
        let line = std::str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line)).ok()?;
        if line.is_empty() || line.starts_with('#') || line.contains('\r') {
            return None;
        }
        lines.push(line.split(',').map(unquote).collect::<Option<Vec<_>>>()?);
    }
    Some(lines)
}

/// The layout, if the header is all words, data follows it, and all rows are as wide as it is.
fn simple_layout(header: &[&str], rows: &[Vec<&str>], missing: &[String]) -> Option<Layout> {
    let is_words = |cell: &str| appearance(cell, missing) == Appearance::Words;
    // One of these characters could be the real delimiter.
    let is_name = |cell: &&str| is_words(cell) && !cell.contains([';', '\t', '|']);
    let is_data =
        |cell: &&str| matches!(appearance(cell, missing), Appearance::Number | Appearance::Time);

    let is_header = header.len() > 1 && header.iter().all(is_name);
    let is_rectangular = rows.iter().all(|row| row.len() == header.len());
    if !is_header || !is_rectangular || !rows.first()?.iter().any(is_data) {
        return None;
    }

    // `#7` is data where the first column holds words; otherwise it begins a comment.
    let has_comments = rows.iter().filter(|row| is_words(row[0])).count() * 2 < rows.len();
    let dialect = Dialect { separator: b',', has_comments, skipped_lines: 1 };
    let rows = rows.iter().map(|row| to_strings(row)).collect();
    Some(Layout { header_line: Some(1), ..Layout::new(dialect, to_strings(header), rows) })
}

fn to_strings(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| (*cell).to_owned()).collect()
}

/// A cell without its quotes; `None` if they hold a comma or a quote.
fn unquote(cell: &str) -> Option<&str> {
    let inner = match cell.strip_prefix('"') {
        Some(rest) => rest.strip_suffix('"')?,
        None => cell,
    };
    (!inner.contains('"')).then(|| inner.trim())
}
