//! The slow path: the complete parser, which also locates errors. It wraps `tidewire_line`'s parser.

pub use tidewire_line::{FieldValue, Line, MAX_COLUMNS};
use tidewire_line::{Found, Search, parse};

/// A line without its terminator, and its parse result.
pub type Read<'b> = (&'b [u8], Result<Option<Line<'b>>, String>);

/// Reads lines one by one. An incomplete line is passed again with the bytes that follow, and what was already scanned
/// is skipped. So the work is linear in the length of the text, whatever its content and its chunk boundaries.
#[derive(Debug, Default)]
pub struct SlowParser {
    /// The length of the incomplete line.
    waiting: usize,
    /// Its first line feed, which may be inside a string.
    feed: Option<usize>,
    /// How far the end was searched for after that.
    search: Search,
    /// Bytes scanned so far, counting repeats.
    pub scanned: usize,
}

impl SlowParser {
    /// Whether another line may be complete now. `bytes` begin with the incomplete line.
    pub fn should_retry(&mut self, bytes: &[u8], last: bool) -> bool {
        if self.waiting > bytes.len() {
            self.forget();
        }
        let new = &bytes[self.waiting..];
        let is_worth_it = last || self.waiting == 0 || {
            self.scanned += new.len();
            memchr::memchr(b'\n', new).is_some()
        };
        self.waiting = if is_worth_it { 0 } else { bytes.len() };
        is_worth_it
    }

    /// Whether a string is open that may hold line feeds.
    pub fn is_string_open(&self) -> bool {
        self.feed.is_some()
    }

    /// Reads the line that `bytes` begin with; `None` if it is incomplete.
    pub fn read<'b>(&mut self, bytes: &'b [u8], last: bool) -> Option<Read<'b>> {
        let mut first = None;
        let feed = match self.feed {
            Some(feed) => feed,
            None => {
                let feed = memchr::memchr(b'\n', bytes);
                if feed.is_none() && !last {
                    self.waiting = bytes.len();
                    return None;
                }
                let feed = feed.unwrap_or(bytes.len());
                let line = &bytes[..feed];
                let read = self.parse(line);
                if read.is_ok() || !line.windows(2).any(|pair| pair == b"=\"") {
                    self.forget();
                    return Some((line, read));
                }
                first = Some(read);
                feed
            }
        };
        // There may be line feeds in a string.
        let before = self.search.looked();
        let found = self.search.line(bytes, usize::MAX, last);
        self.scanned += self.search.looked() - before;
        let end = match found {
            Found::Whole(end) => end,
            Found::Open | Found::Long if last => bytes.len(),
            Found::Open | Found::Long => {
                (self.waiting, self.feed) = (bytes.len(), Some(feed));
                return None;
            }
        };
        self.forget();
        let line = &bytes[..end];
        let read = first.filter(|_| end == feed).unwrap_or_else(|| self.parse(line));
        Some((line, read))
    }

    fn parse<'b>(&mut self, line: &'b [u8]) -> Result<Option<Line<'b>>, String> {
        self.scanned += 2 * line.len();
        let text = std::str::from_utf8(line).map_err(|error| {
            let before = String::from_utf8_lossy(&line[..error.valid_up_to()]);
            format!("column {}: expected UTF-8", before.chars().count() + 1)
        })?;
        parse(text).map_err(|error| error.to_string())
    }

    fn forget(&mut self) {
        (self.waiting, self.feed, self.search) = (0, None, Search::default());
    }
}
