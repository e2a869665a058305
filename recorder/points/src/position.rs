//! Helpers for text that arrives in chunks: the current position, and when to retry an incomplete point.

#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// From 1.
    pub line: u64,
    /// In characters, from 1.
    pub column: u64,
}

impl Default for Position {
    fn default() -> Self {
        Self { line: 1, column: 1 }
    }
}

impl Position {
    /// The position after a text that begins here.
    pub fn after(self, text: &[u8]) -> Self {
        let (before, last) = match memchr::memrchr(b'\n', text) {
            Some(feed) => text.split_at(feed + 1),
            None => (&[][..], text),
        };
        let characters = characters(last);
        match memchr::memchr_iter(b'\n', before).count() as u64 {
            0 => Self { column: self.column + characters, ..self },
            feeds => Self { line: self.line + feeds, column: 1 + characters },
        }
    }
}

/// Counts characters: UTF-8 continuation bytes are skipped.
fn characters(text: &[u8]) -> u64 {
    // In runs short enough for a byte to count them, which vectorises well.
    let count = |few: &[u8]| few.iter().map(|byte| u8::from(*byte as i8 >= -0x40)).sum::<u8>();
    text.chunks(192).map(|few| u64::from(count(few))).sum()
}

/// An incomplete point is passed again with each chunk, and parsed from its start. Retries are rationed so that the
/// total work stays linear.
#[derive(Debug, Default)]
pub struct RetryBudget {
    bytes: usize,
    /// Bytes that were parsed in vain.
    scanned: usize,
}

impl RetryBudget {
    /// Whether to parse `bytes`, which begin with the incomplete point. `end` is a byte that it needs at least.
    pub fn should_retry(&self, bytes: &[u8], end: u8, last: bool) -> bool {
        let new = bytes.get(self.bytes..).unwrap_or(bytes);
        self.bytes == 0
            || last
            || self.scanned <= 8 * bytes.len() && memchr::memchr(end, new).is_some()
    }

    /// Records a failed attempt on this many bytes.
    pub fn wait(&mut self, bytes: usize) {
        *self = Self { bytes, scanned: self.scanned + bytes };
    }

    pub fn forget(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_counted_in_lines_and_characters() {
        let index = Position::default().after("a\r\nbé\n東京".as_bytes());
        assert_eq!((index.line, index.column), (3, 3));
        let index = index.after(b"xy");
        assert_eq!((index.line, index.column), (3, 5));
    }

    #[test]
    fn long_waits_cost_little() {
        let (mut waiting, mut scanned) = (RetryBudget::default(), 0);
        let text = "}".repeat(100_000);
        for end in 1..text.len() {
            if waiting.should_retry(&text.as_bytes()[..end], b'}', false) {
                waiting.wait(end);
                scanned += end;
            }
        }
        assert!(scanned < 10 * text.len(), "{scanned}");
    }
}
