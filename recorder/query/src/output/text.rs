//! Aligned columns for people.

use std::io::{self, Write};

use super::Table;
use super::cell::Cell;

/// Wider cells are cut with an ellipsis: a payload or a JSON column must not push the rest away.
const MAX_WIDTH: usize = 60;

/// Goes over the rows twice, for their widths and then to write them: the text of all of them takes
/// many times the memory of the table.
pub(super) fn render(
    table: &Table,
    max_rows: Option<usize>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let total = table.len();
    let shown = max_rows.unwrap_or(total).min(total);
    let names: Vec<String> = table.columns().iter().map(|name| plain(name)).collect();
    let mut widths: Vec<usize> = names.iter().map(|name| name.chars().count()).collect();
    let mut right = vec![shown > 0; widths.len()];
    for row in table.cells().take(shown) {
        for (i, cell) in row.iter().enumerate() {
            let widest = lines(cell).iter().map(|line| line.chars().count()).max().unwrap_or(0);
            widths[i] = widths[i].max(widest);
            right[i] &= cell.is_number() || *cell == Cell::Null;
        }
    }
    write_row(out, &names, &widths, &right)?;
    let rule: Vec<String> = widths.iter().map(|w| "─".repeat(*w)).collect();
    write_row(out, &rule, &widths, &right)?;
    for row in table.cells().take(shown) {
        let cells: Vec<Vec<String>> = row.iter().map(lines).collect();
        for at in 0..cells.iter().map(Vec::len).max().unwrap_or(1) {
            let line = |cell: &Vec<String>| cell.get(at).cloned().unwrap_or_default();
            write_row(out, &cells.iter().map(line).collect::<Vec<_>>(), &widths, &right)?;
        }
    }
    let noun = if total == 1 { "row" } else { "rows" };
    if shown < total {
        writeln!(out, "({shown} of {total} {noun} shown)")?;
    } else {
        writeln!(out, "({total} {noun})")?;
    }
    table.notes().iter().try_for_each(|note| writeln!(out, "note: {}", plain(note)))
}

/// A cell's lines; text of one line is cut at [`MAX_WIDTH`].
fn lines(cell: &Cell<'_>) -> Vec<String> {
    let text = cell.text();
    if text.contains('\n') {
        return text.lines().map(plain).collect();
    }
    let mut out: String = text.chars().take(MAX_WIDTH).map(visible).collect();
    if text.chars().nth(MAX_WIDTH).is_some() {
        out.pop();
        out.push('…');
    }
    vec![out]
}

/// One line, safe to show: names of members and topics are whatever their writers sent, too.
fn plain(text: &str) -> String {
    text.chars().map(visible).collect()
}

/// A control character in a string must not move the terminal's cursor.
fn visible(c: char) -> char {
    if c.is_control() { '\u{fffd}' } else { c }
}

fn write_row(
    out: &mut dyn Write,
    texts: &[String],
    widths: &[usize],
    right: &[bool],
) -> io::Result<()> {
    let last = texts.len().saturating_sub(1);
    let mut line = String::new();
    for (i, text) in texts.iter().enumerate() {
        let pad = " ".repeat(widths[i] - text.chars().count());
        if i > 0 {
            line.push_str("  ");
        }
        if right[i] {
            line.push_str(&pad);
        }
        line.push_str(text);
        if !right[i] && i < last {
            line.push_str(&pad);
        }
    }
    line.push('\n');
    out.write_all(line.as_bytes())
}
