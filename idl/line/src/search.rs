//! Finds the end of a line: its line feed, but not one inside a string.
//!
//! An unbalanced quote must invalidate only its own line, not everything up to the next quote. So a
//! string with line feeds is accepted only if a valid byte follows its closing quote.

use crate::escape::{IN_NAME, IN_STRING};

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
    /// How many bytes have been scanned.
    offset: usize,
    section: LineSection,
    /// The offset of the first line feed in the string that is open, or was just closed. The line
    /// ends there if this turns out to be no string.
    quoted_line_feed: Option<usize>,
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

/// Where in a line the search is. It matters because a quote opens a string only as a field's
/// value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LineSection {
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
    AfterString,
}

impl Search {
    /// Finds the first line of `bytes`, of at most `max` bytes. `bytes` must extend those of the
    /// previous call. With `give_up_on_string`, the caller will not wait for a closing quote, and
    /// an open string ends at its first line feed.
    pub fn line(&mut self, bytes: &[u8], max: usize, give_up_on_string: bool) -> Found {
        // The line feed does not count towards `max`.
        let searched = &bytes[..bytes.len().min(max.saturating_add(1))];
        if let Some(end) = self.find_end(searched) {
            return Found::Whole(end);
        }

        let is_long = bytes.len() > max;
        match self.end_in_open_string() {
            Some(end) if give_up_on_string || is_long => Found::Whole(end),
            _ if is_long => Found::Long,
            _ => Found::Open,
        }
    }

    /// How many bytes it has scanned.
    pub fn looked(&self) -> usize {
        self.offset
    }

    /// Whether a string has reached a line feed, but not its closing quote.
    pub fn is_string_open(&self) -> bool {
        self.end_in_open_string().is_some()
    }

    /// Where the line ends if the string that is open never closes.
    fn end_in_open_string(&self) -> Option<usize> {
        if self.section == LineSection::String { self.quoted_line_feed } else { None }
    }

    /// The offset of the line feed that ends the first line; `None` if it has not arrived yet.
    fn find_end(&mut self, bytes: &[u8]) -> Option<usize> {
        use LineSection::{AfterString, Comment, Fields, Names, Start, String, Value};
        while let Some(&byte) = bytes.get(self.offset) {
            if byte == b'\\' && self.section != Comment {
                // The escaped byte may not have arrived yet.
                let next = bytes.get(self.offset + 1)?;
                let special = if self.section == String { IN_STRING } else { IN_NAME };
                // An escaped byte is skipped, and its backslash counts as an ordinary one below.
                self.offset += usize::from(special.contains(next));
            }

            self.section = match (self.section, byte) {
                (AfterString, b',' | b' ' | b'\r') => {
                    self.quoted_line_feed = None;
                    Fields
                }
                // This byte cannot follow a string, so the quote before it belongs to a later line.
                (AfterString, _) if byte != b'\n' && self.quoted_line_feed.is_some() => {
                    return self.quoted_line_feed;
                }
                (String, b'\n') => {
                    self.quoted_line_feed.get_or_insert(self.offset);
                    String
                }
                (_, b'\n') => return Some(self.offset),
                (String, b'"') => AfterString,
                (String, _) => String,
                (Start, b' ' | b'\t') => Start,
                (Start, b'#') | (Comment, _) => Comment,
                (Names, b' ') => Fields,
                (Start | Names, _) => Names,
                (Value, b'"') => String,
                (_, b'=') => Value,
                _ => Fields,
            };
            self.offset += 1;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn end(text: &str) -> Option<usize> {
        let mut search = Search::default();
        let whole = search.find_end(text.as_bytes()).or_else(|| search.end_in_open_string());
        // The same, however it comes.
        let mut search = Search::default();
        let found = (1..=text.len()).find_map(|upto| search.find_end(&text.as_bytes()[..upto]));
        assert_eq!(found.or_else(|| search.end_in_open_string()), whole, "{text:?}");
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
