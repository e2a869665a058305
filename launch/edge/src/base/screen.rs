//! Text that is redrawn in place on a terminal, and simply printed elsewhere.
//!
//! A redraw moves the cursor up and erases from there. That would also erase a log line that was
//! printed in between, so the logger writes through [`log_writer`], which tells the screen about
//! it.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use crossterm::{cursor, queue, terminal};

use super::edition::with_own_name;
use super::output;
use super::wrap::{width, wrap};

/// The height of a terminal that does not report one.
const DEFAULT_ROWS: u16 = 40;

/// Whether something was logged below what is drawn.
static HAS_LOGGED_BELOW: AtomicBool = AtomicBool::new(false);

/// Standard error for a log line. On a terminal that line is wrapped and stays, and the next text
/// is drawn below it.
pub fn log_writer() -> impl Write {
    HAS_LOGGED_BELOW.store(io::stderr().is_terminal(), Ordering::Relaxed);
    LogWriter
}

struct LogWriter;

impl Write for LogWriter {
    /// The logger writes each event in one call.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let mut stderr = io::stderr().lock();
        let columns = if stderr.is_terminal() { output::columns_of(&stderr) } else { usize::MAX };
        let text = String::from_utf8_lossy(event);
        // The logger would report a failure on the same stream, and panic if that is closed.
        let _ = stderr.write_all(wrap(&with_own_name(&text), columns).as_bytes());
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// The lower part of standard output.
pub struct Screen {
    live: bool,
    /// How many rows of the terminal the previous text takes.
    drawn_rows: u16,
}

impl Default for Screen {
    fn default() -> Self {
        Self::new()
    }
}

impl Screen {
    pub fn new() -> Self {
        Self { live: io::stdout().is_terminal(), drawn_rows: 0 }
    }

    /// Whether it redraws in place.
    pub fn live(&self) -> bool {
        self.live
    }

    /// Replaces the previous text. A closed terminal is ignored; for a closed pipe see
    /// [`output::print`].
    pub fn put(&mut self, text: &str) {
        if self.live {
            let _ = self.draw(text);
        } else {
            output::print(text);
        }
    }

    pub fn clear(&mut self) {
        if self.live {
            self.put("");
        }
    }

    fn draw(&mut self, text: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        let height = match terminal::size() {
            Ok((_, rows)) if rows > 0 => rows,
            _ => DEFAULT_ROWS,
        };

        let has_logged_below = HAS_LOGGED_BELOW.swap(false, Ordering::Relaxed);
        if !has_logged_below && self.drawn_rows > 0 {
            queue!(out, cursor::MoveToPreviousLine(self.drawn_rows))?;
        }
        queue!(out, terminal::Clear(terminal::ClearType::FromCursorDown))?;

        // Lines that scroll out of the window could not be erased.
        let (shown, rows) = visible(text, output::columns(), usize::from(height - 1));
        out.write_all(shown.as_bytes())?;
        self.drawn_rows = rows as u16;
        out.flush()
    }
}

/// The wrapped lines of `text` that fit into a window, and the rows that they take.
fn visible(text: &str, columns: usize, height: usize) -> (String, usize) {
    let mut shown = String::new();
    let mut rows = 0;
    for line in wrap(text, columns).lines() {
        // The terminal itself breaks a word that is wider than the window.
        let needed = width(line).div_ceil(columns).max(1);
        if rows + needed > height {
            break;
        }
        rows += needed;
        shown.extend([line, "\n"]);
    }
    (shown, rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rows_that_are_drawn_are_counted() {
        assert_eq!(visible("ab cd\n\n1234567\n", 4, 9), ("ab\n  cd\n\n1234567\n".to_owned(), 5));
        assert_eq!(visible("ab\n1234567\n", 4, 2), ("ab\n".to_owned(), 1));
    }
}
