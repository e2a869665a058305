//! Iterates over the rows of a [`Table`] in time order, by reading its file a second time.
//!
//! The first pass has validated the cells, counted the rows and seen whether they are in order.
//! If they are, they are streamed; otherwise all are read and sorted in memory first.

use std::io::BufReader;

use crate::records::Records;
use crate::source::DecodedText;
use crate::time::TimeParser;
use crate::{Cell, CsvError, Table};

/// Files that are out of time order are sorted in memory up to this size.
const MAX_SORTED_BYTES: u64 = 1 << 30;

/// The time and the values of one row.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The line on which the row starts, from 1.
    pub line: u64,
    /// The time in nanoseconds since 1970.
    pub time_ns: i64,
    /// A value for each of the table's columns.
    pub cells: Vec<Cell>,
}

/// The rows of a [`Table`].
pub struct Rows<'t> {
    table: &'t Table,
    records: Records<BufReader<DecodedText>>,
    time_parser: TimeParser,
    /// How many of the rows that the first pass has counted are still to be read from the file.
    unread_rows: u64,
    /// All remaining rows, if the file is out of time order.
    sorted: Option<std::vec::IntoIter<Row>>,
}

impl<'t> Rows<'t> {
    pub(crate) fn new(table: &'t Table) -> Result<Self, CsvError> {
        let records = table.source.records(&table.dialect)?;
        let mut rows = Self {
            table,
            records,
            time_parser: TimeParser::default(),
            unread_rows: table.row_count,
            sorted: None,
        };
        if let Some(line) = table.first_unordered_line {
            rows.sorted = Some(rows.read_sorted(line)?.into_iter());
        }
        Ok(rows)
    }

    fn read_sorted(&mut self, first_unordered_line: u64) -> Result<Vec<Row>, CsvError> {
        let file_size = self.table.source.size();
        let mut rows = Vec::new();
        while let Some(row) = self.read_row()? {
            rows.push(row);
            // The size of a compressed file says little, so the decoded bytes count, too.
            if file_size.max(self.records.position()) > MAX_SORTED_BYTES {
                let what = "time goes back here, and the file is too large to be sorted while it \
                            is read; sort it by its time first";
                return Err(CsvError::at(&self.table.source.path, first_unordered_line, what));
            }
        }
        rows.sort_by_key(|row| row.time_ns);
        Ok(rows)
    }

    /// The next row in file order.
    fn read_row(&mut self) -> Result<Option<Row>, CsvError> {
        let table = self.table;
        // Neither the footer nor what a logger has appended since the scan is a row.
        if self.unread_rows == 0 {
            return Ok(None);
        }
        while let Some((line, row)) = self.records.next()? {
            let cell_at = |index| row.get(index);
            if table.header_lines.contains(&cell_at) {
                continue;
            }

            let text = table.time_spec.columns.text(&cell_at);
            let parsed = self.time_parser.parse_next(&table.time_spec, &text, &cell_at);
            let time_ns = parsed.map_err(|error| {
                CsvError::at(&table.source.path, line, format!("`{text}` {error}"))
            })?;

            let cells = table.columns.iter().map(|column| {
                column.parse_or_nan(cell_at(column.cell_index).unwrap_or_default(), &table.missing)
            });
            self.unread_rows -= 1;
            return Ok(Some(Row { line, time_ns, cells: cells.collect() }));
        }
        Ok(None)
    }
}

impl Iterator for Rows<'_> {
    type Item = Result<Row, CsvError>;

    fn next(&mut self) -> Option<Self::Item> {
        match &mut self.sorted {
            Some(rows) => rows.next().map(Ok),
            None => self.read_row().transpose(),
        }
    }
}
