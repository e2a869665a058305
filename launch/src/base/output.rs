//! Output of the command line: text that fits the width, colours only on a terminal, and readable sizes and times.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::FileType;
use tidewire_qos::{Liveliness, Qos};

use super::table::{self, Column};
use super::wrap::wrap;

/// The width of help, and of output that goes to no terminal.
pub const DEFAULT_COLUMNS: usize = 80;

/// Who reads the output of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    Person,
    /// A program, with `--json`: standard output is not wrapped.
    Json,
    /// The launcher, which logs and parses the lines of its nodes: nothing is wrapped.
    Launcher,
}

static READER: OnceLock<Reader> = OnceLock::new();

/// Declares who reads the output. Only the first call counts.
pub fn set_reader(reader: Reader) {
    READER.get_or_init(|| reader);
}

pub fn reader() -> Reader {
    READER.get().copied().unwrap_or(Reader::Person)
}

/// The width of standard output.
pub fn columns() -> usize {
    columns_of(io::stdout())
}

/// The width of a stream: that of its terminal, else `COLUMNS`, else [`DEFAULT_COLUMNS`].
pub fn columns_of(stream: impl AsFd) -> usize {
    let terminal = rustix::termios::tcgetwinsize(stream).ok().map(|size| usize::from(size.ws_col));
    let named = || std::env::var("COLUMNS").ok()?.parse().ok().filter(|it| *it > 0);
    terminal.filter(|it| *it > 0).or_else(named).unwrap_or(DEFAULT_COLUMNS)
}

/// Whether standard error is a log, which has one line per message: a file, the journal's socket, or the launcher.
fn is_logged() -> bool {
    let kind = rustix::fs::fstat(io::stderr()).map(|stat| FileType::from_raw_mode(stat.st_mode));
    reader() == Reader::Launcher || matches!(kind, Ok(FileType::RegularFile | FileType::Socket))
}

/// Whether standard output is a terminal that wants colours (<https://no-color.org>).
pub fn coloured() -> bool {
    io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|v| v.is_empty())
}

/// Text in an ANSI style (`1` bold, `2` dim, `31` red, …) where colours are wanted.
pub fn paint(style: &str, text: &str) -> String {
    if coloured() { format!("\x1b[{style}m{text}\x1b[0m") } else { text.to_owned() }
}

/// See [`set_exit_code_is_result`].
static EXIT_CODE_IS_RESULT: AtomicBool = AtomicBool::new(false);

/// Whether the reader of standard output has gone.
static UNREAD: AtomicBool = AtomicBool::new(false);

/// Whether text is missing from standard output.
static INCOMPLETE: AtomicBool = AtomicBool::new(false);

/// See [`print_to_standard_error`].
static PRINTS_TO_STANDARD_ERROR: AtomicBool = AtomicBool::new(false);

/// Declares that standard output carries a file, which no text may get into.
pub fn print_to_standard_error() {
    PRINTS_TO_STANDARD_ERROR.store(true, Ordering::Relaxed);
}

/// Declares that the exit code is the command's result, so the command runs to its end even if its output cannot be written.
pub fn set_exit_code_is_result() {
    EXIT_CODE_IS_RESULT.store(true, Ordering::Relaxed);
}

/// Whether some output could not be written. That has been reported, and fails the command.
pub fn is_incomplete() -> bool {
    INCOMPLETE.load(Ordering::Relaxed)
}

/// Prints to standard output as it is. A closed pipe (`| head`) ends the program quietly, as is usual, and any
/// other error, such as a full disk, with exit code 1; but see [`set_exit_code_is_result`].
pub fn print(text: &str) {
    if UNREAD.load(Ordering::Relaxed) {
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
            UNREAD.store(true, Ordering::Relaxed);
        }
        Err(error) => {
            if !INCOMPLETE.swap(true, Ordering::Relaxed) {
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
    match reader() {
        Reader::Person => print(&prose(line)),
        Reader::Json | Reader::Launcher => print(&format!("{line}\n")),
    }
}

/// A line that is [wrapped](wrap) and ended, for a text that is printed as a whole.
pub fn prose(line: &str) -> String {
    wrap(line, columns()) + "\n"
}

/// Prints one of a stream of events or rows. Only a terminal gets it wrapped, so that a pipe has one line for each.
pub fn event(line: &str) {
    if io::stdout().is_terminal() { say(line) } else { print(&format!("{line}\n")) }
}

/// Prints to standard error, escaped by [`plain_lines`], and [wrapped](wrap) unless that is a log. A closed stream is ignored.
pub fn note(line: &str) {
    let columns = if is_logged() { usize::MAX } else { columns_of(io::stderr()) };
    let _ = writeln!(io::stderr().lock(), "{}", wrap(&plain_lines(line), columns));
}

/// Escapes control characters in untrusted text, such as a topic name. They could move the cursor or overwrite the terminal.
pub fn plain(text: &str) -> Cow<'_, str> {
    escaped(text, &[])
}

/// As [`plain`], of text that may have several lines.
pub fn plain_lines(text: &str) -> Cow<'_, str> {
    escaped(text, &['\n', '\t'])
}

fn escaped<'a>(text: &'a str, but: &[char]) -> Cow<'a, str> {
    let escapes = |c: char| c.is_control() && !but.contains(&c);
    if !text.contains(escapes) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if escapes(c) { out.extend(c.escape_default()) } else { out.push(c) }
    }
    Cow::Owned(out)
}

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

/// An endpoint's main QoS policies, and the data that it announces.
pub fn policies(qos: &Qos) -> String {
    let mut text = format!("{}, {}, {}", qos.reliability, qos.durability, qos.history);
    if qos.partition.iter().any(|name| !name.is_empty()) {
        let names: Vec<String> =
            qos.partition.iter().map(|name| format!("`{}`", plain(name))).collect();
        text += &format!(", partition {}", names.join(" "));
    }
    if qos.liveliness != Liveliness::default() {
        text += &format!(", {}", qos.liveliness);
    }
    for (name, data) in
        [("user", &qos.user_data), ("topic", &qos.topic_data), ("group", &qos.group_data)]
    {
        match data.len() {
            0 => {}
            1..=64 => text += &format!(", {name} data \"{}\"", data.escape_ascii()),
            // All of it is in `--json`.
            len => text += &format!(", {name} data of {}", bytes(len as u64)),
        }
    }
    text
}

pub use tidewire_text::quote_identifier as quoted;
pub use tidewire_text::size::format_size as bytes;

/// A count with thousands separated by commas.
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// A count of things: `1 row`, `2,000 rows`.
pub fn number(number: u64, thing: &str) -> String {
    format!("{} {thing}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Microseconds in the unit that suits them.
pub fn micros(us: f64) -> String {
    match us.abs() {
        v if v < 1_000.0 => format!("{us:.0} µs"),
        v if v < 1_000_000.0 => format!("{:.1} ms", us / 1e3),
        _ => format!("{:.1} s", us / 1e6),
    }
}

/// A time in ns since the Unix epoch as UTC text.
pub fn time(ns: i64) -> String {
    jiff::Timestamp::from_nanosecond(i128::from(ns))
        .map_or_else(|_| ns.to_string(), |t| format!("{t:.3}"))
}

/// A table without frames that [fits](table::lines) standard output. A header that starts with `>` marks numbers, and one that ends with
/// `?` a column that may be left out. Cells are made [`plain`].
pub fn table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let plain = |row: Vec<String>| row.iter().map(|cell| plain(cell).into_owned()).collect();
    painted_table(headers, rows.into_iter().map(plain))
}

/// As [`table`], for cells that may have styles. The caller passes untrusted text through [`plain`].
pub fn painted_table(headers: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let marked: Vec<_> = headers.iter().map(|header| Column::marked(header)).collect();
    table_of(&marked, &rows.into_iter().collect::<Vec<_>>())
}

/// As [`painted_table`], for [named](Column::named) columns.
pub fn table_of(titles: &[Column<'_>], rows: &[Vec<String>]) -> String {
    let lines = table::lines(titles, rows, columns());
    let style = |(at, line): (usize, String)| if at == 0 { paint("1", &line) } else { line } + "\n";
    lines.into_iter().enumerate().map(style).collect()
}

/// Quotes a word for a shell, if it needs quotes.
pub fn shell_word(text: &str) -> String {
    let plain = |c: char| c.is_alphanumeric() || "_-./:=@%+,".contains(c);
    if !text.is_empty() && text.chars().all(plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', "'\\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_default_policies_are_listed() {
        let mut qos = Qos::event();
        assert_eq!(policies(&qos), "RELIABLE, TRANSIENT_LOCAL, KEEP_LAST(64)");
        qos.partition = vec!["plant/east".into(), "plant/n*".into()];
        qos.user_data = b"serial 7\0".to_vec();
        qos.group_data = vec![1; 3000];
        let suffix = ", partition `plant/east` `plant/n*`, user data \"serial 7\\x00\", group data of 2.9 KiB";
        assert!(policies(&qos).ends_with(suffix), "{}", policies(&qos));
    }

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

    #[test]
    fn numbers_read_well() {
        assert_eq!(bytes(999), "999 B");
        assert_eq!(bytes(1536), "1.5 KiB");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(count(12), "12");
        assert_eq!([1, 2000].map(|rows| number(rows, "row")), ["1 row", "2,000 rows"]);
        assert_eq!(micros(12.3), "12 µs");
        assert_eq!(micros(12_345.0), "12.3 ms");
        assert_eq!(time(0), "1970-01-01T00:00:00.000Z");
    }
}
