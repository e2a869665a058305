//! Lays out a table within a given width. No cell is cut.

use super::wrap::{self, width};

const GAP: usize = 2;

/// The last column wraps in place if it gets at least this width.
const MIN_WRAPPED: usize = 24;

#[derive(Clone, Copy, Debug)]
pub struct Column<'a> {
    pub title: &'a str,
    /// Numbers are right-aligned, and are the last to leave their column.
    is_number: bool,
    /// Left out of a table that is too wide.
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

/// The lines of a table, the titles first. One that is wider than `limit` loses its optional columns, from the right. If that is not
/// enough, its last column wraps, or the columns that do not fit move below each row, as `title: value`.
pub fn lines(columns: &[Column<'_>], rows: &[Vec<String>], limit: usize) -> Vec<String> {
    let Layout { widths, shown, below } = Layout::new(columns, rows, limit);
    let line = |cells: &[&str]| {
        let padded = shown.iter().zip(cells).map(|(at, cell)| {
            let padding = " ".repeat(widths[*at].saturating_sub(width(cell)));
            if columns[*at].is_number { padding + *cell } else { format!("{cell}{padding}") }
        });
        padded.collect::<Vec<_>>().join(&" ".repeat(GAP)).trim_end().to_owned()
    };
    let mut out = vec![line(&shown.iter().map(|at| columns[*at].title).collect::<Vec<_>>())];
    for row in rows {
        let mut cells: Vec<&str> = shown.iter().map(|at| cell(row, *at)).collect();
        let room = shown.last().map_or(0, |at| widths[*at]);
        for part in wrap::lines(cells.pop().unwrap_or_default(), room, room) {
            out.push(line(&[&cells[..], &[part]].concat()));
            cells.fill("");
        }
        let moved = below.iter().map(|at| (columns[*at], cell(row, *at)));
        out.extend(labelled(moved, limit));
    }
    out
}

fn cell(row: &[String], at: usize) -> &str {
    row.get(at).map_or("", String::as_str)
}

/// Where the columns go, by their indices.
struct Layout {
    widths: Vec<usize>,
    shown: Vec<usize>,
    below: Vec<usize>,
}

impl Layout {
    fn new(columns: &[Column<'_>], rows: &[Vec<String>], limit: usize) -> Self {
        let cells = |at: usize| rows.iter().map(move |row| cell(row, at));
        let widest = |at| cells(at).map(width).fold(width(columns[at].title), usize::max);
        let mut widths: Vec<usize> = (0..columns.len()).map(widest).collect();
        let total = |shown: &[usize]| {
            shown.iter().map(|at| widths[*at] + GAP).sum::<usize>().saturating_sub(GAP)
        };
        let mut all: Vec<usize> = (0..columns.len()).collect();
        while total(&all) > limit
            && let Some(optional) = all.iter().rposition(|at| columns[*at].is_optional)
        {
            all.remove(optional);
        }
        let Some((&last, others)) = all.split_last().filter(|_| total(&all) > limit) else {
            return Self { widths, shown: all, below: Vec::new() };
        };
        let room = limit.saturating_sub(total(others) + GAP);
        let fits = |text| wrap::lines(text, room, room).iter().all(|part| width(part) <= room);
        if room >= MIN_WRAPPED && !columns[last].is_number && cells(last).all(fits) {
            widths[last] = room;
            return Self { widths, shown: all, below: Vec::new() };
        }
        all[1..].sort_by_key(|at| !columns[*at].is_number);
        let (mut shown, mut below) = (Vec::new(), Vec::new());
        for at in all {
            let fits = shown.is_empty() || total(&shown) + GAP + widths[at] <= limit;
            if fits { &mut shown } else { &mut below }.push(at);
        }
        shown.sort_unstable();
        below.sort_unstable();
        Self { widths, shown, below }
    }
}

/// The cells that are not empty, as indented `title: value`, as many in a line as fit.
fn labelled<'a>(cells: impl Iterator<Item = (Column<'a>, &'a str)>, limit: usize) -> Vec<String> {
    let mut out: Vec<String> = Vec::new();
    for (Column { title, is_name, .. }, value) in cells.filter(|(_, value)| width(value) > 0) {
        let title = if is_name { title.to_owned() } else { title.to_lowercase() };
        let colon = if title.is_empty() { "" } else { ": " };
        let item = format!("  {title}{colon}{value}");
        match out.last_mut() {
            Some(line) if width(line) + width(&item) <= limit => *line += &item,
            _ => {
                let parts = wrap::lines(&item, limit, limit.saturating_sub(4));
                out.push(parts[0].to_owned());
                out.extend(parts[1..].iter().map(|part| format!("    {part}")));
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(headers: &[&str], rows: &[&[&str]], limit: usize) -> Vec<String> {
        let columns: Vec<_> = headers.iter().map(|it| Column::marked(it)).collect();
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
