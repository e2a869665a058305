//! An array of objects, one row per line.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use serde_json::Value;

use super::cell::cell;

/// Writes batch by batch, so that an export need not fit into memory.
pub(crate) struct JsonWriter<W> {
    pub(crate) out: W,
    /// Names as JSON text, quoted and escaped once.
    names: Vec<String>,
    rows: u64,
}

impl<W: Write> JsonWriter<W> {
    pub(crate) fn new(mut out: W, names: &[String]) -> io::Result<Self> {
        out.write_all(b"[")?;
        Ok(Self::lines(out, names))
    }

    /// Rows alone, each in a line: without what makes them an array.
    pub(crate) fn lines(out: W, names: &[String]) -> Self {
        let names = names.iter().map(|n| Value::String(n.clone()).to_string()).collect();
        Self { out, names, rows: 0 }
    }

    pub(crate) fn batch(&mut self, batch: &RecordBatch) -> io::Result<()> {
        for row in 0..batch.num_rows() {
            self.out.write_all(if self.rows == 0 { "\n{" } else { ",\n{" }.as_bytes())?;
            self.rows += 1;
            self.row(batch, row)?;
        }
        Ok(())
    }

    /// A row with a line feed behind it.
    pub(crate) fn line(&mut self, batch: &RecordBatch, row: usize) -> io::Result<()> {
        self.out.write_all(b"{")?;
        self.row(batch, row)?;
        self.out.write_all(b"\n")
    }

    fn row(&mut self, batch: &RecordBatch, row: usize) -> io::Result<()> {
        for (column, name) in self.names.iter().enumerate() {
            let comma = if column > 0 { "," } else { "" };
            write!(self.out, "{comma}{name}:{}", cell(batch, column, row).json())?;
        }
        self.out.write_all(b"}")
    }

    /// Ends the array and gives back where it was written to.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        self.out.write_all(if self.rows == 0 { "]\n" } else { "\n]\n" }.as_bytes())?;
        Ok(self.out)
    }
}
