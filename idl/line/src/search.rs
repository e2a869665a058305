//! Finds the end of a line: its line feed, but not one inside a string.
//!
//! An unbalanced quote must invalidate only its own line, not everything up to the next quote. So a
//! string with line feeds is accepted only if a valid byte follows its closing quote.

/// The lines of a text, without their ends.
///
/// ```
/// let text = b"log text=\"two\nlines\"\nlog text=\"open\nlog n=1";
/// let lines: Vec<&[u8]> = tidewire_line::lines(text).collect();
/// assert_eq!(lines, [&b"log text=\"two\nlines\""[..], b"log text=\"open", b"log n=1"]);
/// ```
pub fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let end = match Search::default().line(rest, usize::MAX, true) {
            Found::Whole(end) => end,
            Found::Open | Found::Long => rest.len(),
        };
        let line = &rest[..end];
        rest = rest.get(end + 1..).unwrap_or_default();
        Some(line)
    })
}

/// Searches incrementally for the end of one line: it resumes when more bytes have arrived.
///
/// ```
/// use tidewire_line::{Found, Search};
///
/// let mut search = Search::default();
/// assert_eq!(search.line(b"log text=\"two\nli", 1024, false), Found::Open);
/// assert_eq!(search.line(b"log text=\"two\nlines\"\nlog", 1024, false), Found::Whole(20));
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Search {
    /// The bytes scanned so far.
    at: usize,
    state: State,
    /// The first line feed in the string that is open, or was just closed.
    inside: Option<usize>,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// A line that ends with the line feed at this offset.
    Whole(usize),
    /// The line is too long.
    Long,
    /// The line is incomplete.
    Open,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// Before the measurement.
    #[default]
    Start,
    Comment,
    /// Measurement and tags.
    Names,
    /// Names of fields, values without quotes, the timestamp.
    Fields,
    /// After the `=` of a field.
    Value,
    String,
    /// After a closing quote.
    Closed,
}

impl Search {
    /// The offset of the line feed that ends the first line; `None` if it has not arrived yet.
    fn end(&mut self, bytes: &[u8]) -> Option<usize> {
        while let Some(&byte) = bytes.get(self.at) {
            if byte == b'\\' && self.state != State::Comment {
                // The escaped byte may not have arrived yet.
                let next = bytes.get(self.at + 1)?;
                let escaped: &[u8] = if self.state == State::String { b"\"\\" } else { b",= " };
                self.at += usize::from(escaped.contains(next));
            }
            self.state = match (self.state, byte) {
                (State::Closed, b',' | b' ' | b'\r') => {
                    self.inside = None;
                    State::Fields
                }
                // No string at all: the line ended at the first line feed since the quote.
                (State::Closed, _) if byte != b'\n' && self.inside.is_some() => return self.inside,
                (State::String, b'\n') => {
                    self.inside.get_or_insert(self.at);
                    State::String
                }
                (_, b'\n') => return Some(self.at),
                (State::String, b'"') => State::Closed,
                (State::String, _) => State::String,
                (State::Start, b' ' | b'\t') => State::Start,
                (State::Start, b'#') | (State::Comment, _) => State::Comment,
                (State::Names, b' ') => State::Fields,
                (State::Start | State::Names, _) => State::Names,
                (State::Value, b'"') => State::String,
                (_, b'=') => State::Value,
                _ => State::Fields,
            };
            self.at += 1;
        }
        None
    }

    /// Finds the first line of `bytes`, of at most `max` bytes. `bytes` must extend those of the
    /// previous call. If `hurried`, an open string ends at its first line feed.
    pub fn line(&mut self, bytes: &[u8], max: usize, hurried: bool) -> Found {
        let is_long = bytes.len() > max;
        let found = self.end(&bytes[..bytes.len().min(max.saturating_add(1))]);
        let given_up = || self.end_of_open().filter(|_| hurried || is_long);
        match found.or_else(given_up) {
            Some(end) => Found::Whole(end),
            None if is_long => Found::Long,
            None => Found::Open,
        }
    }

    /// How many bytes it has scanned.
    pub fn looked(&self) -> usize {
        self.at
    }

    /// Whether a string has reached a line feed, but not its closing quote.
    pub fn is_string_open(&self) -> bool {
        self.end_of_open().is_some()
    }

    /// Where the line ends at the end of input or the size limit: an unclosed string is ignored.
    fn end_of_open(&self) -> Option<usize> {
        self.inside.filter(|_| self.state == State::String)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(text: &str) -> Option<usize> {
        let mut search = Search::default();
        let whole = search.end(text.as_bytes()).or_else(|| search.end_of_open());
        // The same, however it comes.
        let mut search = Search::default();
        let found = (1..=text.len()).find_map(|upto| search.end(&text.as_bytes()[..upto]));
        assert_eq!(found.or_else(|| search.end_of_open()), whole, "{text:?}");
        whole
    }

    #[test]
    fn a_string_may_hold_line_feeds() {
        for line in [
            "a,b=c d=1",
            "a d=\"x\ny\"",
            "a d=\"x\n\n\",e=2 5\r",
            r#"a d="\"\\",e="""#,
            "a d=\"say \\\"\nno\\\"\" 7",
            "# it's \" a comment",
            "  # \"",
            "a\\ \"b d=1",
            "a,t=\" d=1",
            "a \"f=1",
            "",
        ] {
            assert_eq!(end(&format!("{line}\nm f=1\n")), Some(line.len()), "{line:?}");
            assert_eq!(end(line), None, "{line:?}");
        }
    }

    #[test]
    fn a_missing_quote_costs_one_line() {
        for line in ["a d=\"x", "a d=\"x,e=1 5", "a d=\"x\\\"", "a d=\"x\\"] {
            for next in ["m f=1\n", "m f=\"text\"\n", "m f=\"\",g=\"x\" 5\n", ""] {
                assert_eq!(end(&format!("{line}\n{next}")), Some(line.len()), "{line:?} {next:?}");
            }
        }
    }
}
