//! The layout of a table: its delimiter, its column names and units, and where its rows begin.
//!
//! [`detect()`] finds it from the beginning of a file. The layout keeps the first rows as a sample,
//! from which the time columns are chosen before the whole file is scanned.

mod data_start;
mod detect;
mod header;
mod split_line;
mod toa5;

pub(crate) use detect::{detect, detect_regular};

use crate::options::normal;
use crate::source::Dialect;

/// The candidates if no delimiter is given. The earlier one wins a tie.
pub(crate) const SEPARATORS: [u8; 4] = *b";,\t|";

/// How many rows of a file its layout keeps.
const SAMPLED_ROWS: usize = 500;

/// The layout, detected from the beginning of a file.
#[derive(Debug)]
pub(crate) struct Layout {
    pub dialect: Dialect,
    /// There is a name for each column, which is empty where the file has none.
    pub names: Vec<String>,
    /// The row of units below the header, if there is one.
    pub units: Vec<String>,
    /// The number of the line with the names, if there is one.
    pub header_line: Option<u64>,
    /// Another line above the rows may have the names.
    pub is_header_doubtful: bool,
    /// All lines above the first row, as they are written.
    pub lines_above: Vec<String>,
    /// The first cells of further lines that are no rows, and that concatenated files repeat.
    pub extra_header_lines: Vec<Vec<String>>,
    /// The first rows of data.
    pub rows: Vec<Vec<String>>,
}

impl Layout {
    /// A layout with nothing above its rows.
    pub fn new(dialect: Dialect, names: Vec<String>, rows: Vec<Vec<String>>) -> Self {
        Self {
            dialect,
            names,
            units: Vec::new(),
            header_line: None,
            is_header_doubtful: false,
            lines_above: Vec::new(),
            extra_header_lines: Vec::new(),
            rows,
        }
    }

    /// The cells of a column in the first rows, without the empty ones.
    pub fn cells(&self, column: usize) -> impl Iterator<Item = &str> {
        let cells = self.rows.iter().filter_map(move |row| row.get(column));
        cells.map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// The column that an option means: by its exact name, or else by its name without case and
    /// punctuation, or else by its number from 1, as in `3` or `column 3`.
    pub fn find_column(&self, wanted: &str) -> Option<usize> {
        if let Some(index) = self.names.iter().position(|name| name == wanted.trim()) {
            return Some(index);
        }
        let normalized = normal(wanted);
        if !normalized.is_empty()
            && let Some(index) = self.names.iter().position(|name| normal(name) == normalized)
        {
            return Some(index);
        }
        let number: usize = wanted.trim().trim_start_matches("column ").parse().ok()?;
        number.checked_sub(1).filter(|index| *index < self.names.len())
    }

    /// How many cells a row needs: those up to the last one with a name, or all if none has one.
    pub fn required_cells(&self) -> usize {
        let last_named = self.names.iter().rposition(|name| !name.is_empty());
        let named = last_named.map_or(self.names.len(), |index| index + 1);
        if !self.has_row_numbers() {
            return named;
        }

        // Loggers that number their rows leave out the last cells, which are for rare events.
        let mut lengths: Vec<usize> = self.rows.iter().map(Vec::len).collect();
        lengths.sort_unstable();
        lengths.get(lengths.len() / 2).map_or(named, |median| named.min(*median))
    }

    /// Whether the first of several columns is called `#`.
    fn has_row_numbers(&self) -> bool {
        let separator = char::from(self.dialect.separator);
        self.lines_above
            .iter()
            .any(|line| matches!(line.split_once(separator), Some(("#" | "\"#\"", _))))
    }

    /// What messages call a column.
    pub fn label(&self, column: usize) -> String {
        match self.names[column].as_str() {
            "" => format!("column {}", column + 1),
            name => name.to_owned(),
        }
    }

    /// The names or else the numbers of all columns, for a message that adds the outer backticks.
    pub fn name_list(&self) -> String {
        let names = self.names.iter().enumerate();
        let names = names.map(
            |(index, name)| if name.is_empty() { (index + 1).to_string() } else { name.clone() },
        );
        names.collect::<Vec<_>>().join("`, `")
    }

    pub fn header_lines(&self) -> HeaderLines {
        let mut lines = Vec::new();
        if self.header_line.is_some() {
            lines.push(self.names.clone());
        }
        lines.extend_from_slice(&self.extra_header_lines);
        HeaderLines(lines)
    }
}

/// The lines that are no rows wherever they stand, each by its first cells.
#[derive(Clone, Debug)]
pub(crate) struct HeaderLines(Vec<Vec<String>>);

impl HeaderLines {
    /// Whether a row repeats one of these lines, as happens in concatenated files.
    pub fn contains<'r>(&self, cell_at: &dyn Fn(usize) -> Option<&'r str>) -> bool {
        let is_same = |(index, name): (usize, &String)| {
            cell_at(index).is_some_and(|cell| cell.trim() == name)
        };
        self.0.iter().any(|line| !line.is_empty() && line.iter().enumerate().all(is_same))
    }
}
