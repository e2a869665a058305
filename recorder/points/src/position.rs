//! Positions in text that arrives in chunks: line and column for error messages, and line ends.

/// The byte order mark, with which editors on Windows begin a UTF-8 file.
pub const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";

#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The line number, from 1.
    pub line: u64,
    /// The number of the character in the line, from 1.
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
        let Some(last_line_feed) = memchr::memrchr(b'\n', text) else {
            return Self { line: self.line, column: self.column + count_characters(text) };
        };
        let (whole_lines, last_line) = text.split_at(last_line_feed + 1);
        let line_count = memchr::memchr_iter(b'\n', whole_lines).count() as u64;
        Self { line: self.line + line_count, column: 1 + count_characters(last_line) }
    }
}

/// Counts the characters of UTF-8 text, without validating it.
fn count_characters(text: &[u8]) -> u64 {
    /// A run is short enough for a `u8` to hold its count, which vectorises well.
    const RUN_BYTES: usize = 192;

    // Continuation bytes are 0x80..=0xbf, which as signed numbers lie below all other bytes.
    let begins_character = |byte: &u8| *byte as i8 >= -0x40;
    let count_run = |run: &[u8]| run.iter().map(begins_character).map(u8::from).sum::<u8>();
    text.chunks(RUN_BYTES).map(count_run).map(u64::from).sum()
}

/// Returns the offset of the next line, if there is an LF or a CRLF at `offset`.
#[inline(always)]
pub fn skip_line_end(bytes: &[u8], offset: usize) -> Option<usize> {
    match (bytes.get(offset)?, bytes.get(offset + 1)) {
        (b'\n', _) => Some(offset + 1),
        (b'\r', Some(b'\n')) => Some(offset + 2),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_are_counted_in_lines_and_characters() {
        let position = Position::default().after("a\r\nbé\n東京".as_bytes());
        assert_eq!((position.line, position.column), (3, 3));
        let position = position.after(b"xy");
        assert_eq!((position.line, position.column), (3, 5));
    }
}
