//! Reads a whole file leniently: the caller gets every row, and every invalid line among them.
//!
//! Invalid lines at the end of a file, such as `end of file` or a legend, are a *footer* and no
//! errors. A line that could belong to one is therefore held back until it is clear what follows.

use crate::error::counted;
use crate::{CsvError, Reading, Row};

/// A longer run of invalid lines is reported as errors, which also bounds what is held back.
const MAX_FOOTER_LINES: usize = 1000;

/// A line of a file, as parsed.
#[derive(Debug)]
pub enum Line<'a> {
    /// A row, and its cells as they are written.
    Row(Row, &'a [&'a str]),
    /// A line that should be a row, but is invalid.
    Wrong {
        /// Lines are numbered from 1.
        line: u64,
        /// What is wrong with it.
        what: String,
        /// The whole line.
        text: String,
    },
}

impl Reading {
    /// Passes each row of the file to `take`, and each invalid line between rows. A footer below
    /// the table is not an error: the result describes it.
    ///
    /// ```
    /// use tidewire_csv::{CsvError, Line, Options, Reading};
    ///
    /// let file = tempfile::NamedTempFile::new()?;
    /// std::fs::write(&file, "time,level\n2026-05-01,1.5\n2026-05-02,low\n2026-05-03,2.5\nend of file\n")?;
    /// let mut rows = 0;
    /// let mut wrong = Vec::new();
    /// let below = Reading::open(file.path(), &Options::default())?.each(&mut |line| {
    ///     match line {
    ///         Line::Row(..) => rows += 1,
    ///         Line::Wrong { line, .. } => wrong.push(line),
    ///     }
    ///     Ok::<_, CsvError>(())
    /// })?;
    /// assert_eq!((rows, wrong), (2, vec![3]));
    /// assert!(below.is_some_and(|note| note.starts_with("skipped from line 5 on: 1 line")));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// The file cannot be read any more, or `take` fails.
    pub fn each<E: From<CsvError>>(
        &mut self,
        take: &mut dyn FnMut(Line<'_>) -> Result<(), E>,
    ) -> Result<Option<String>, E> {
        let mut lines = self.lines()?;
        let separator = char::from(self.separator()).to_string();
        let mut held_back = Vec::new();
        while let Some((line, cells)) = lines.read()? {
            match self.row(line, &cells) {
                Ok(Some(row)) => {
                    // A row shows that the invalid lines above it were no footer.
                    held_back.drain(..).try_for_each(&mut *take)?;
                    take(Line::Row(row, &cells))?;
                }
                Ok(None) => {}
                Err(row_error) => {
                    let text = cells.join(&separator);
                    held_back.push(Line::Wrong { line, what: row_error.what, text });
                    let may_be_footer = row_error.is_below && held_back.len() <= MAX_FOOTER_LINES;
                    if !may_be_footer {
                        held_back.drain(..).try_for_each(&mut *take)?;
                    }
                }
            }
        }
        Ok(footer_note(&held_back))
    }
}

fn footer_note(footer: &[Line<'_>]) -> Option<String> {
    let Some(Line::Wrong { line, what, .. }) = footer.first() else { return None };
    let lines = counted(footer.len() as u64, "line");
    Some(format!("skipped from line {line} on: {lines} below the table ({what})"))
}
