//! Writes rows as JSON objects, one per line: either within an array, or bare as JSON Lines.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use serde_json::Value;

use super::cell::cell;

/// Writes batch by batch, so that an export need not fit into memory.
pub(crate) struct JsonWriter<W> {
    pub(crate) out: W,
    /// Names as JSON text, quoted and escaped once.
    names: Vec<String>,
    /// How many rows the array has so far.
    rows: u64,
}

impl<W: Write> JsonWriter<W> {
    /// Begins an array. Continue with [`Self::write_batch`], and end with [`Self::finish`].
    pub(crate) fn new(mut out: W, names: &[String]) -> io::Result<Self> {
        out.write_all(b"[")?;
        Ok(Self::lines(out, names))
    }

    /// Creates a writer of JSON Lines, for [`Self::write_line`].
    pub(crate) fn lines(out: W, names: &[String]) -> Self {
        let names = names.iter().map(|name| Value::String(name.clone()).to_string()).collect();
        Self { out, names, rows: 0 }
    }

    pub(crate) fn write_batch(&mut self, batch: &RecordBatch) -> io::Result<()> {
        for row in 0..batch.num_rows() {
            self.out.write_all(if self.rows == 0 { "\n" } else { ",\n" }.as_bytes())?;
            self.rows += 1;
            self.write_object(batch, row)?;
        }
        Ok(())
    }

    /// Writes a row and a line feed.
    pub(crate) fn write_line(&mut self, batch: &RecordBatch, row: usize) -> io::Result<()> {
        self.write_object(batch, row)?;
        self.out.write_all(b"\n")
    }

    fn write_object(&mut self, batch: &RecordBatch, row: usize) -> io::Result<()> {
        self.out.write_all(b"{")?;
        for (column, name) in self.names.iter().enumerate() {
            let comma = if column > 0 { "," } else { "" };
            write!(self.out, "{comma}{name}:{}", cell(batch, column, row).json())?;
        }
        self.out.write_all(b"}")
    }

    /// Ends the array, and returns the output.
    pub(crate) fn finish(mut self) -> io::Result<W> {
        self.out.write_all(if self.rows == 0 { "]\n" } else { "\n]\n" }.as_bytes())?;
        Ok(self.out)
    }
}
