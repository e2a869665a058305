//! Lays out a table within a given width. No cell is cut.
//!
//! A table that is too wide gives way in up to three steps:
//! 1. It loses its optional columns, from the right.
//! 2. Its last column wraps in place, if that makes it fit.
//! 3. Otherwise the columns that do not fit move below each row, as `title: value`.

use super::wrap::{self, width};

/// The spaces between two columns.
const GAP: usize = 2;

/// The last column wraps in place if it gets at least this width.
const MIN_WRAPPED_WIDTH: usize = 24;

#[derive(Clone, Copy, Debug)]
pub struct Column<'a> {
    pub title: &'a str,
    /// Numbers are right-aligned, and are the last to leave their column.
    is_number: bool,
    /// The column is left out of a table that is too wide.
    is_optional: bool,
    /// The title is the name of a user's column, whose case matters.
    is_name: bool,
}

impl<'a> Column<'a> {
    /// Reads a title with its marks: `>NUMBER`, `OPTIONAL?`.
    pub fn marked(header: &'a str) -> Self {
        Self {
            title: header.trim_start_matches('>').trim_end_matches('?'),
            is_number: header.starts_with('>'),
            is_optional: header.ends_with('?'),
            is_name: false,
        }
    }

    /// A column of users' data.
    pub fn named(title: &'a str, is_number: bool) -> Self {
        Self { title, is_number, is_optional: false, is_name: true }
    }
}

/// The lines of a table that should be at most `limit` wide. The first line has the titles.
pub fn lines(columns: &[Column<'_>], rows: &[Vec<String>], limit: usize) -> Vec<String> {
    let layout = TableLayout::new(columns, rows, limit);
    let last_width = layout.shown.last().map_or(0, |placed| placed.width);
    let titles: Vec<&str> = layout.shown.iter().map(|placed| placed.column.title).collect();

    let mut lines = vec![layout.aligned_line(&titles)];
    for row in rows {
        let mut cells: Vec<&str> = layout.shown.iter().map(|placed| placed.cell(row)).collect();
        let last_cell = cells.pop().unwrap_or_default();
        for part in wrap::lines(last_cell, last_width, last_width) {
            lines.push(layout.aligned_line(&[&cells[..], &[part]].concat()));
            // The further lines of a wrapped cell stand alone.
            cells.fill("");
        }
        lines.extend(layout.lines_below(row, limit));
    }
    lines
}

/// A column with the width that it gets.
struct PlacedColumn<'a> {
    column: Column<'a>,
    /// The position of its cell in each row.
    index: usize,
    width: usize,
}

impl PlacedColumn<'_> {
    /// A row that is too short has empty cells at its end.
    fn cell<'r>(&self, row: &'r [String]) -> &'r str {
        row.get(self.index).map_or("", String::as_str)
    }

    /// Whether every cell can be wrapped to `room`. A word that is wider prevents that.
    fn can_wrap(&self, rows: &[Vec<String>], room: usize) -> bool {
        if room < MIN_WRAPPED_WIDTH || self.column.is_number {
            return false;
        }
        let mut parts = rows.iter().flat_map(|row| wrap::lines(self.cell(row), room, room));
        parts.all(|part| width(part) <= room)
    }
}

/// The width of columns that stand side by side.
fn total_width(columns: &[PlacedColumn<'_>]) -> usize {
    let with_gaps: usize = columns.iter().map(|placed| placed.width + GAP).sum();
    with_gaps.saturating_sub(GAP)
}

struct TableLayout<'a> {
    /// The columns that stand side by side.
    shown: Vec<PlacedColumn<'a>>,
    /// The columns whose cells follow each row.
    below: Vec<PlacedColumn<'a>>,
}

impl<'a> TableLayout<'a> {
    fn new(columns: &[Column<'a>], rows: &[Vec<String>], limit: usize) -> Self {
        let mut shown = Vec::new();
        for (index, &column) in columns.iter().enumerate() {
            let mut placed = PlacedColumn { column, index, width: width(column.title) };
            for row in rows {
                placed.width = placed.width.max(width(placed.cell(row)));
            }
            shown.push(placed);
        }

        while total_width(&shown) > limit
            && let Some(optional) = shown.iter().rposition(|placed| placed.column.is_optional)
        {
            shown.remove(optional);
        }

        if total_width(&shown) > limit
            && let Some((last, others)) = shown.split_last_mut()
        {
            let room = limit.saturating_sub(total_width(others) + GAP);
            if !last.can_wrap(rows, room) {
                return Self::with_columns_below(shown, limit);
            }
            last.width = room;
        }
        Self { shown, below: Vec::new() }
    }

    /// Keeps the first column, and gives the remaining width to numbers before text.
    fn with_columns_below(mut columns: Vec<PlacedColumn<'a>>, limit: usize) -> Self {
        columns[1..].sort_by_key(|placed| !placed.column.is_number);

        let mut shown = Vec::new();
        let mut below = Vec::new();
        for placed in columns {
            if shown.is_empty() || total_width(&shown) + GAP + placed.width <= limit {
                shown.push(placed);
            } else {
                below.push(placed);
            }
        }

        shown.sort_by_key(|placed| placed.index);
        below.sort_by_key(|placed| placed.index);
        Self { shown, below }
    }

    /// Pads one cell for each shown column, and joins them.
    fn aligned_line(&self, cells: &[&str]) -> String {
        let padded = self.shown.iter().zip(cells).map(|(placed, cell)| {
            let padding = " ".repeat(placed.width.saturating_sub(width(cell)));
            if placed.column.is_number { padding + *cell } else { format!("{cell}{padding}") }
        });
        let line = padded.collect::<Vec<_>>().join(&" ".repeat(GAP));
        line.trim_end().to_owned()
    }

    /// The moved cells of a row that are not empty, as indented `title: value`, as many in a line
    /// as fit.
    fn lines_below(&self, row: &[String], limit: usize) -> Vec<String> {
        const CONTINUATION: &str = "    ";

        let mut lines: Vec<String> = Vec::new();
        for placed in &self.below {
            let value = placed.cell(row);
            if width(value) == 0 {
                continue;
            }
            let Column { title, is_name, .. } = placed.column;
            let title = if is_name { title.to_owned() } else { title.to_lowercase() };
            let colon = if title.is_empty() { "" } else { ": " };
            let item = format!("  {title}{colon}{value}");

            match lines.last_mut() {
                Some(line) if width(line) + width(&item) <= limit => *line += &item,
                _ => {
                    let parts = wrap::lines(&item, limit, limit.saturating_sub(CONTINUATION.len()));
                    lines.push(parts[0].to_owned());
                    lines.extend(parts[1..].iter().map(|part| format!("{CONTINUATION}{part}")));
                }
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(headers: &[&str], rows: &[&[&str]], limit: usize) -> Vec<String> {
        let columns: Vec<_> = headers.iter().map(|header| Column::marked(header)).collect();
        let owned = |row: &&[&str]| row.iter().map(ToString::to_string).collect();
        lines(&columns, &rows.iter().map(owned).collect::<Vec<_>>(), limit)
    }

    #[test]
    fn cells_are_aligned_whatever_their_styles() {
        let lines = table(&["NODE", ">N"], &[&["\x1b[31ma\x1b[0m", "10"], &["温度", "5"]], 80);
        assert_eq!(lines, ["NODE   N", "\x1b[31ma\x1b[0m     10", "温度   5"]);
    }

    #[test]
    fn optional_columns_go_first_and_only_as_needed() {
        let (headers, row) = (["NODE", "PID?", ">CPU?"], ["pump", "17", "3"]);
        assert_eq!(table(&headers, &[&row], 14)[1], "pump  17     3");
        assert_eq!(table(&headers, &[&row], 13), ["NODE  PID", "pump  17"]);
    }

    #[test]
    fn the_last_column_wraps_in_place() {
        let lines = table(&["ID", "TEXT"], &[&["a1", "the bearing of pump 1 is too hot"]], 30);
        assert_eq!(lines, ["ID  TEXT", "a1  the bearing of pump 1 is", "    too hot"]);
    }

    #[test]
    fn text_moves_below_its_row_before_numbers_do() {
        let headers = ["TOPIC", "TYPE", ">SAMPLES", "POINTS"];
        let rows: [&[&str]; 2] =
            [&["imu", "sensor_msgs/msg/Imu", "1,000", "arm1, arm2"], &["log", "Log", "3", ""]];
        let expected = [
            "TOPIC  SAMPLES  POINTS",
            "imu      1,000  arm1, arm2",
            "  type: sensor_msgs/msg/Imu",
            "log          3",
            "  type: Log",
        ];
        assert_eq!(table(&headers, &rows, 30), expected);
        for limit in 0..60 {
            let lines = table(&headers, &rows, limit);
            let words = rows.iter().flat_map(|row| row.iter()).flat_map(|cell| cell.split(' '));
            words.for_each(|word| assert!(lines.concat().contains(word), "{lines:#?}"));
            assert!(lines.iter().all(|line| width(line) <= limit.max(23)), "{lines:#?}");
        }
    }
}
