//! The fast path for machine-written tables: a header, commas, and nothing unusual in quotes.

use std::path::Path;

use csv::StringRecord;

use crate::cell::{Appearance, look};
use crate::inference::{Inference, Scan};
use crate::layout::Layout;
use crate::source::{Dialect, Source};
use crate::time::Format;
use crate::{Options, Table};

const SAMPLED_ROWS: usize = 100;

/// Infers a simple table from its first rows, unless a later row could change the time format.
pub(crate) fn read(path: &Path, text: &[u8], options: &Options) -> Option<Table> {
    let (layout, rows) = find(text, options)?;
    let mut inference = Inference::new(path, &layout, options, Scan::Head).ok()?;
    for (line, row) in (2..).zip(&rows) {
        inference.take(line, row).ok()?;
    }
    let table = inference.finish(Source::memory(path, b"", None)).ok()?;
    matches!(table.clock.format, Format::Iso | Format::Since(_)).then_some(table)
}

fn find(text: &[u8], options: &Options) -> Option<(Layout, Vec<StringRecord>)> {
    if !matches!(options.separator.as_str(), "" | ",") || !options.encoding.is_empty() {
        return None;
    }
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    let mut lines = Vec::new();
    for line in text.split(|byte| *byte == b'\n').take(SAMPLED_ROWS + 1) {
        let line = std::str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line)).ok()?;
        if line.is_empty() || line.starts_with('#') || line.contains('\r') {
            return None;
        }
        lines.push(line.split(',').map(plain).collect::<Option<Vec<_>>>()?);
    }
    let (header, rows) = lines.split_first()?;
    let look = |cell: &&str| look(cell, &options.missing);
    let is_header = header.len() > 1
        && header
            .iter()
            .all(|cell| look(cell) == Appearance::Words && !cell.contains([';', '\t', '|']));
    let is_data = |cell: &&str| matches!(look(cell), Appearance::Number | Appearance::Time);
    let is_table = rows.iter().all(|row| row.len() == header.len());
    if !is_header || !is_table || !rows.first()?.iter().any(is_data) {
        return None;
    }
    let words = rows.iter().filter(|row| look(&row[0]) == Appearance::Words).count();
    let owned = |row: &Vec<&str>| row.iter().map(|cell| (*cell).to_owned()).collect();
    let layout = Layout {
        dialect: Dialect { separator: b',', comments: words * 2 < rows.len(), skip: 1 },
        names: owned(header),
        units: Vec::new(),
        header: Some(1),
        titles: Vec::new(),
        preamble: Vec::new(),
        rows: rows.iter().map(owned).collect(),
    };
    Some((layout, rows.iter().map(|row| StringRecord::from(row.clone())).collect()))
}

/// A cell without its quotes; `None` if they hold a comma or a quote.
fn plain(cell: &str) -> Option<&str> {
    let inner = match cell.strip_prefix('"') {
        Some(rest) => rest.strip_suffix('"')?,
        None => cell,
    };
    (!inner.contains('"')).then(|| inner.trim())
}
