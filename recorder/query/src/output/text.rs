//! Renders a result as aligned columns for a terminal, followed by its row count and notes.

use std::io::{self, Write};

use super::Table;
use super::cell::Cell;

/// Wider cells are cut with an ellipsis: a payload or a JSON column must not push the rest away.
const MAX_WIDTH: usize = 60;

/// How one column is aligned.
struct ColumnLayout {
    /// The width in characters.
    width: usize,
    is_right_aligned: bool,
}

/// Goes over the rows twice, for their widths and then to write them: the text of all of them takes
/// many times the memory of the table.
pub(super) fn render(
    table: &Table,
    max_rows: Option<usize>,
    out: &mut dyn Write,
) -> io::Result<()> {
    let total = table.len();
    let shown = max_rows.unwrap_or(total).min(total);
    let names: Vec<String> = table.columns().iter().map(|name| printable(name)).collect();
    let columns = measure(table, &names, shown);

    let rule: Vec<String> = columns.iter().map(|column| "─".repeat(column.width)).collect();
    write_line(out, &names, &columns)?;
    write_line(out, &rule, &columns)?;
    for row in table.cells().take(shown) {
        write_row(out, &row, &columns)?;
    }

    let noun = if total == 1 { "row" } else { "rows" };
    if shown < total {
        writeln!(out, "({shown} of {total} {noun} shown)")?;
    } else {
        writeln!(out, "({total} {noun})")?;
    }
    table.notes().iter().try_for_each(|note| writeln!(out, "note: {}", printable(note)))
}

/// Fits the columns to their names and the first `shown` rows. Numbers are aligned to the right.
fn measure(table: &Table, names: &[String], shown: usize) -> Vec<ColumnLayout> {
    let mut columns: Vec<_> = names
        .iter()
        .map(|name| ColumnLayout { width: name.chars().count(), is_right_aligned: shown > 0 })
        .collect();
    for row in table.cells().take(shown) {
        for (column, cell) in columns.iter_mut().zip(&row) {
            let widest = lines(cell).iter().map(|line| line.chars().count()).max().unwrap_or(0);
            column.width = column.width.max(widest);
            column.is_right_aligned &= cell.is_number() || *cell == Cell::Null;
        }
    }
    columns
}

/// A cell's lines; text of one line is cut at [`MAX_WIDTH`].
fn lines(cell: &Cell<'_>) -> Vec<String> {
    let text = cell.text();
    if text.contains('\n') {
        return text.lines().map(printable).collect();
    }
    let mut out: String = text.chars().take(MAX_WIDTH).map(printable_char).collect();
    if text.chars().nth(MAX_WIDTH).is_some() {
        out.pop();
        out.push('…');
    }
    vec![out]
}

/// Makes a line safe to show. Even the names of members and topics are whatever a writer has sent.
fn printable(text: &str) -> String {
    text.chars().map(printable_char).collect()
}

/// A control character in a string must not move the terminal's cursor.
fn printable_char(c: char) -> char {
    if c.is_control() { '\u{fffd}' } else { c }
}

/// Writes a row, which takes as many lines as its tallest cell.
fn write_row(out: &mut dyn Write, row: &[Cell<'_>], columns: &[ColumnLayout]) -> io::Result<()> {
    let cells: Vec<Vec<String>> = row.iter().map(lines).collect();
    let height = cells.iter().map(Vec::len).max().unwrap_or(1);
    for line in 0..height {
        let texts: Vec<String> =
            cells.iter().map(|cell| cell.get(line).cloned().unwrap_or_default()).collect();
        write_line(out, &texts, columns)?;
    }
    Ok(())
}

fn write_line(out: &mut dyn Write, texts: &[String], columns: &[ColumnLayout]) -> io::Result<()> {
    let last = texts.len().saturating_sub(1);
    let mut line = String::new();
    for (index, (text, column)) in texts.iter().zip(columns).enumerate() {
        let padding = " ".repeat(column.width - text.chars().count());
        if index > 0 {
            line.push_str("  ");
        }
        if column.is_right_aligned {
            line.push_str(&padding);
        }
        line.push_str(text);
        if !column.is_right_aligned && index < last {
            line.push_str(&padding);
        }
    }
    line.push('\n');
    out.write_all(line.as_bytes())
}
