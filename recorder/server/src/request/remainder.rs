//! Carries an incomplete point from one chunk of a request body to the next.
//!
//! Chunks end anywhere, but a parser consumes only whole points. To avoid copying each chunk behind
//! what was left of the previous one, only its first line is copied, and the rest is parsed in
//! place.
//!
//! The parser is a function `consume(bytes, is_last)` that returns how many bytes it has used.

use crate::api_error::ApiError;

/// After a huge point, the buffer shrinks back to this size.
const MAX_IDLE_CAPACITY: usize = 256 << 10;

/// The bytes that the parser has not consumed yet.
#[derive(Default)]
pub struct Remainder {
    bytes: Vec<u8>,
    /// Parsing is not retried before this length is reached.
    retry_at_len: usize,
}

impl Remainder {
    pub fn pending_bytes(&self) -> usize {
        self.bytes.len()
    }

    pub fn feed(
        &mut self,
        mut chunk: &[u8],
        consume: &mut impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        if !self.bytes.is_empty() {
            // Usually the remainder is the start of a line, which the chunk's first line feed
            // completes.
            let end = memchr::memchr(b'\n', chunk).map_or(chunk.len(), |end| end + 1);
            self.bytes.extend_from_slice(&chunk[..end]);
            chunk = &chunk[end..];
            if self.bytes.len() >= self.retry_at_len && self.bytes.ends_with(b"\n") {
                let used = consume(&self.bytes, false)?;
                self.bytes.drain(..used);
                // A point that spans many lines is retried when its length has doubled, which keeps
                // the total work linear.
                self.retry_at_len = 2 * self.bytes.len();
            }
            if !self.bytes.is_empty() {
                self.bytes.extend_from_slice(chunk);
                return Ok(());
            }
        }

        let used = consume(chunk, false)?;
        self.bytes.shrink_to(MAX_IDLE_CAPACITY);
        self.bytes.extend_from_slice(&chunk[used..]);
        self.retry_at_len = 0;
        Ok(())
    }

    /// Passes what is left at the end of the body, even if that is nothing.
    pub fn finish(
        self,
        consume: &mut impl FnMut(&[u8], bool) -> Result<usize, ApiError>,
    ) -> Result<(), ApiError> {
        consume(&self.bytes, true).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits a text at every position. The consumer takes whole sentences, which end with a full
    /// stop and a line feed.
    #[test]
    fn what_is_not_used_comes_again() {
        let text = b"one.\ntwo\nlines.\nx.\nand\nmany\nmore\nlines.\nlast";
        for size in 1..text.len() {
            let (mut rest, mut seen) = (Remainder::default(), Vec::new());
            let mut consume = |bytes: &[u8], last: bool| {
                let end = bytes.windows(2).rposition(|pair| pair == b".\n").map_or(0, |at| at + 2);
                let used = if last { bytes.len() } else { end };
                seen.extend_from_slice(&bytes[..used]);
                Ok(used)
            };
            for chunk in text.chunks(size) {
                rest.feed(chunk, &mut consume).unwrap();
            }
            rest.finish(&mut consume).unwrap();
            assert_eq!(seen, text, "pieces of {size}");
        }
    }
}
