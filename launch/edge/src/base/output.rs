//! Prints the output of the command line, fitted to the width, and with colours only on a terminal.
//!
//! Results go to standard output ([`say`], [`event`], [`json`], [`print`]), and remarks go to
//! standard error ([`note`]). The functions that only turn values into text are re-exported here,
//! so that a command needs one import.

use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::FileType;

use super::edition::with_own_name;
pub use super::format::{
    bytes, count, micros, number, plain, plain_lines, policies, quoted, shell_word, time,
};
use super::table::{self, Column};
use super::wrap::wrap;

/// The width of help, and of output that goes to no terminal.
pub const DEFAULT_COLUMNS: usize = 80;

/// Who reads the output of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audience {
    Person,
    /// A program, with `--json`: standard output is not wrapped.
    Json,
    /// The launcher, which logs and parses the lines of its nodes: nothing is wrapped.
    Launcher,
}

static AUDIENCE: OnceLock<Audience> = OnceLock::new();

/// Declares who reads the output. Only the first call counts.
pub fn set_audience(audience: Audience) {
    AUDIENCE.get_or_init(|| audience);
}

pub fn audience() -> Audience {
    AUDIENCE.get().copied().unwrap_or(Audience::Person)
}

/// The width of standard output.
pub fn columns() -> usize {
    columns_of(io::stdout())
}

/// The width of a stream: that of its terminal, else `COLUMNS`, else [`DEFAULT_COLUMNS`].
pub fn columns_of(stream: impl AsFd) -> usize {
    if let Ok(window) = rustix::termios::tcgetwinsize(stream)
        && window.ws_col > 0
    {
        return usize::from(window.ws_col);
    }
    match std::env::var("COLUMNS").unwrap_or_default().parse() {
        Ok(columns) if columns > 0 => columns,
        _ => DEFAULT_COLUMNS,
    }
}

/// Whether standard error is a log, which has one line per message: a file, the journal's socket,
/// or the launcher.
fn is_logged() -> bool {
    let kind = rustix::fs::fstat(io::stderr()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    audience() == Audience::Launcher || matches!(kind, Ok(FileType::RegularFile | FileType::Socket))
}

/// Whether standard output is a terminal that wants colours (<https://no-color.org>).
pub fn coloured() -> bool {
    io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

// The ANSI styles that `paint` takes.
pub const BOLD: &str = "1";
pub const DIM: &str = "2";
pub const RED: &str = "31";
pub const GREEN: &str = "32";
pub const YELLOW: &str = "33";
pub const CYAN: &str = "36";

/// Puts text in an ANSI style such as [`RED`], if colours are wanted.
pub fn paint(style: &str, text: &str) -> String {
    if coloured() { format!("\x1b[{style}m{text}\x1b[0m") } else { text.to_owned() }
}

/// See [`set_exit_code_is_result`].
static EXIT_CODE_IS_RESULT: AtomicBool = AtomicBool::new(false);

/// Whether the reader of standard output has gone.
static IS_PIPE_CLOSED: AtomicBool = AtomicBool::new(false);

/// Whether text is missing from standard output.
static IS_INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// See [`print_to_standard_error`].
static PRINTS_TO_STANDARD_ERROR: AtomicBool = AtomicBool::new(false);

/// Declares that standard output carries a file, which no text may get into.
pub fn print_to_standard_error() {
    PRINTS_TO_STANDARD_ERROR.store(true, Ordering::Relaxed);
}

/// Declares that the exit code is the command's result, so the command runs to its end even if its
/// output cannot be written.
pub fn set_exit_code_is_result() {
    EXIT_CODE_IS_RESULT.store(true, Ordering::Relaxed);
}

/// Whether some output could not be written. That has been reported, and fails the command.
pub fn is_incomplete() -> bool {
    IS_INCOMPLETE.load(Ordering::Relaxed)
}

/// Prints to standard output as it is. A closed pipe (`| head`) ends the program quietly, as is
/// usual, and any other error, such as a full disk, with exit code 1; but see
/// [`set_exit_code_is_result`].
pub fn print(text: &str) {
    if IS_PIPE_CLOSED.load(Ordering::Relaxed) {
        return;
    }
    if PRINTS_TO_STANDARD_ERROR.load(Ordering::Relaxed) {
        let _ = io::stderr().write_all(text.as_bytes());
        return;
    }

    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
            if !EXIT_CODE_IS_RESULT.load(Ordering::Relaxed) {
                std::process::exit(0);
            }
            IS_PIPE_CLOSED.store(true, Ordering::Relaxed);
        }
        Err(error) => {
            let was_reported = IS_INCOMPLETE.swap(true, Ordering::Relaxed);
            if !was_reported {
                note(&format!("error: cannot write to standard output: {error}"));
            }
            if !EXIT_CODE_IS_RESULT.load(Ordering::Relaxed) {
                std::process::exit(1);
            }
        }
    }
}

/// Prints a line to standard output, [wrapped](wrap) unless a program reads it. See [`print`].
pub fn say(line: &str) {
    match audience() {
        Audience::Person => print(&prose(line)),
        Audience::Json | Audience::Launcher => print(&format!("{line}\n")),
    }
}

/// A line that is [wrapped](wrap) and ended, for a text that is printed as a whole.
pub fn prose(line: &str) -> String {
    wrap(&with_own_name(line), columns()) + "\n"
}

/// Prints one of a stream of events or rows. Only a terminal gets it wrapped, so that a pipe has
/// one line for each.
pub fn event(line: &str) {
    if io::stdout().is_terminal() && audience() == Audience::Person {
        print(&(wrap(line, columns()) + "\n"));
    } else {
        print(&format!("{line}\n"));
    }
}

/// Prints to standard error, escaped by [`plain_lines`], and [wrapped](wrap) unless that is a log.
/// A closed stream is ignored.
pub fn note(line: &str) {
    let columns = if is_logged() { usize::MAX } else { columns_of(io::stderr()) };
    let _ = writeln!(io::stderr().lock(), "{}", wrap(&plain_lines(&with_own_name(line)), columns));
}

/// Prints a value as indented JSON.
pub fn json<T: serde::Serialize>(value: &T) -> anyhow::Result<()> {
    print(&(serde_json::to_string_pretty(value)? + "\n"));
    Ok(())
}

/// Prints one value as indented JSON, several as one line each.
pub fn json_lines(values: &[serde_json::Value]) -> anyhow::Result<()> {
    if let [value] = values {
        return json(value);
    }
    for value in values {
        print(&(serde_json::to_string(value)? + "\n"));
    }
    Ok(())
}

/// A table without frames that [fits](table::lines) standard output. A header that starts with `>`
/// marks numbers, and one that ends with `?` a column that may be left out. Cells are made
/// [`plain`].
pub fn table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let escape = |row: Vec<String>| row.iter().map(|cell| plain(cell).into_owned()).collect();
    painted_table(headers, rows.into_iter().map(escape))
}

/// Lays out a [`table`] whose cells may have styles. The caller passes untrusted text through
/// [`plain`].
pub fn painted_table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let marked: Vec<_> = headers.iter().map(|header| Column::marked(header)).collect();
    table_of(&marked, &rows.into_iter().collect::<Vec<_>>())
}

/// Lays out a [`painted_table`] from columns that the caller has built, such as
/// [named](Column::named) ones.
pub fn table_of(titles: &[Column<'_>], rows: &[Vec<String>]) -> String {
    let mut lines = table::lines(titles, rows, columns());
    if let Some(header) = lines.first_mut() {
        *header = paint(BOLD, header);
    }
    lines.into_iter().map(|line| line + "\n").collect()
}

#[cfg(test)]
mod tests {
    use tidewire_qos::Qos;

    use super::*;

    #[test]
    fn control_characters_of_others_do_not_reach_a_terminal() {
        assert_eq!(plain("plant/pump 1, ü"), "plant/pump 1, ü");
        assert_eq!(plain("a\x1b[2Jb\nc\u{9b}m\x7f"), "a\\u{1b}[2Jb\\nc\\u{9b}m\\u{7f}");
        assert_eq!(plain_lines("two\n\tlines\r"), "two\n\tlines\\r");
        let table = table(&["TOPIC"], [vec!["x\x1b]0;y\x07\nz".to_owned()]]);
        assert!(table.contains("x\\u{1b}]0;y\\u{7}\\nz"), "{table:?}");
        let qos = Qos { partition: vec!["\x1b[1m".into()], ..Qos::event() };
        assert!(!policies(&qos).contains('\x1b'), "{:?}", policies(&qos));
    }
}
