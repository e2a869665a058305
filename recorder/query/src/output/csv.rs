//! CSV as in RFC 4180, but with Unix line ends, which `tail`, `read` and a shell's `$(…)` expect.
//!
//! A spreadsheet runs a string that begins with `=`, `+`, `-` or `@` as a formula. Such a string
//! gets a leading apostrophe.

use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;

use super::cell::{Cell, cell};

/// Writes batch by batch, so that an export need not fit into memory.
pub(crate) struct CsvWriter<W> {
    pub(crate) out: W,
}

impl<W: Write> CsvWriter<W> {
    /// Writes the header line.
    pub(crate) fn new(mut out: W, names: &[String]) -> io::Result<Self> {
        for (column, name) in names.iter().enumerate() {
            if column > 0 {
                out.write_all(b",")?;
            }
            write_text(&mut out, name)?;
        }
        out.write_all(b"\n")?;
        Ok(Self { out })
    }

    pub(crate) fn write_batch(&mut self, batch: &RecordBatch) -> io::Result<()> {
        for row in 0..batch.num_rows() {
            for column in 0..batch.num_columns() {
                if column > 0 {
                    self.out.write_all(b",")?;
                }
                match cell(batch, column, row) {
                    Cell::Text(value) => write_text(&mut self.out, &value)?,
                    other => write_field(&mut self.out, &other.text())?,
                }
            }
            self.out.write_all(b"\n")?;
        }
        Ok(())
    }
}

/// Writes untrusted text, so that no spreadsheet runs it.
fn write_text(out: &mut impl Write, text: &str) -> io::Result<()> {
    if is_formula(text) { write_field(out, &format!("'{text}")) } else { write_field(out, text) }
}

/// A lone sign and a plain number such as `-2.5` are harmless.
fn is_formula(text: &str) -> bool {
    text.len() > 1
        && text.starts_with(['=', '+', '-', '@', '\t', '\r'])
        && text.parse::<f64>().is_err()
}

/// Writes one field, in quotes if it needs them.
fn write_field(out: &mut impl Write, text: &str) -> io::Result<()> {
    if text.contains(['"', ',', '\r', '\n']) {
        out.write_all(b"\"")?;
        out.write_all(text.replace('"', "\"\"").as_bytes())?;
        out.write_all(b"\"")
    } else {
        out.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_only_what_needs_quotes() {
        let names = ["plain", "a,b", "say \"hi\"", "two\nlines"].map(String::from);
        let mut out = Vec::new();
        CsvWriter::new(&mut out, &names).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert_eq!(text, "plain,\"a,b\",\"say \"\"hi\"\"\",\"two\nlines\"\n");
    }

    #[test]
    fn texts_are_no_formulas() {
        let mut out = Vec::new();
        for value in ["=1+1", "+A1", "-2+3", "@SUM(A1)", "-", "-2.5", "a=b", "=\"a\",1"] {
            write_text(&mut out, value).unwrap();
            out.push(b'\n');
        }
        let expected = "'=1+1\n'+A1\n'-2+3\n'@SUM(A1)\n-\n-2.5\na=b\n\"'=\"\"a\"\",1\"\n";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
