//! Loads a CSV file of numbers into memory, for callers that want its rows without a bus.
//!
//! *Label* columns, such as `anomaly`, annotate the rows, and are kept apart from the sensors'
//! *value* columns.

use std::path::Path;

use tidewire_csv::{Cell, Column, Options};

use super::columns::split_labels;
use super::feed::number;
use crate::error::SimError;

/// One line of the file.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The time in ns since the Unix epoch. Times without a zone count as UTC.
    pub time_ns: i64,
    /// One number for each value column. An empty cell is NaN.
    pub values: Vec<f64>,
    /// One number for each label column.
    pub labels: Vec<f64>,
}

/// A whole CSV file in memory.
#[derive(Clone, Debug, PartialEq)]
pub struct Table {
    /// Headers of the value columns.
    pub columns: Vec<String>,
    /// Headers of the label columns that the file has.
    pub labels: Vec<String>,
    /// The rows in time order.
    pub rows: Vec<Row>,
}

impl Table {
    /// Reads the file at `path`; `labels` are the headers to keep apart from the values.
    pub fn open(path: &Path, labels: &[String]) -> Result<Self, SimError> {
        let bytes = std::fs::read(path)
            .map_err(|source| SimError::File { path: path.to_owned(), source })?;
        Self::parse(path, &bytes, labels)
    }

    /// Reads CSV text; `path` is for messages only.
    pub fn parse(path: &Path, bytes: &[u8], labels: &[String]) -> Result<Self, SimError> {
        let file = tidewire_csv::Table::parse(path, bytes, &Options::default())?;
        let columns = file.columns();
        let (label_indices, value_indices) = split_labels(columns, labels);

        let mut rows = Vec::new();
        for row in file.rows()? {
            let row = row?;
            for &index in &value_indices {
                if matches!(row.cells[index], Cell::Text(_)) {
                    let what = format!("column `{}` holds text, not numbers", columns[index].name);
                    return Err(SimError::Row { path: path.to_owned(), line: row.line, what });
                }
            }
            rows.push(Row {
                time_ns: row.time_ns,
                values: numbers_at(&row.cells, &value_indices),
                labels: numbers_at(&row.cells, &label_indices),
            });
        }

        Ok(Self {
            columns: headers_at(columns, &value_indices),
            labels: headers_at(columns, &label_indices),
            rows,
        })
    }
}

fn headers_at(columns: &[Column], indices: &[usize]) -> Vec<String> {
    indices.iter().map(|&index| columns[index].name.clone()).collect()
}

fn numbers_at(cells: &[Cell], indices: &[usize]) -> Vec<f64> {
    indices.iter().map(|&index| number(&cells[index])).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Table, SimError> {
        Table::parse("a.csv".as_ref(), text.as_bytes(), &["anomaly".into()])
    }

    #[test]
    fn delimiters_and_times_are_told_apart() {
        for text in [
            "time,a\n2020-01-01T00:00:01Z,1\n",
            "timestamp;a\n2020-01-01 00:00:01;1\n",
            "t\ta\n1577836801\t1\n",
            "a|when\n1|2020-01-01 00:00:01.000\n",
        ] {
            let table = parse(text).unwrap();
            assert_eq!(table.rows[0].time_ns, 1_577_836_801_000_000_000, "{text}");
            assert_eq!(table.columns, ["a"]);
        }
    }

    #[test]
    fn a_bad_field_is_named_with_its_line() {
        let error = parse("time;a\n2020-01-01 00:00:01;1\n2020-01-01 00:00:02;x\n").unwrap_err();
        assert!(
            error.to_string().contains("a.csv:3: `x` in column `a` is not a number"),
            "{error}"
        );
    }

    #[test]
    fn a_file_without_times_says_what_is_looked_for() {
        let error = parse("a;b\n1;2\n").unwrap_err();
        assert!(error.to_string().contains("no column holds a time"), "{error}");
    }

    #[test]
    fn rows_come_in_time_order() {
        let table = parse("t;a\n2;20\n1;10\n").unwrap();
        assert_eq!(table.rows[0].values, [10.0]);
    }
}
