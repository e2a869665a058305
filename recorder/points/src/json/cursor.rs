//! A cursor in JSON text, for the fast path and for locating errors.
//!
//! It validates no more than it must. `None` means that the text ends, is malformed, or has
//! something that no point needs; the cursor may have moved by then. Copying a cursor saves its
//! position.

use std::borrow::Cow;

#[derive(Clone, Copy, Debug)]
pub struct JsonCursor<'t> {
    pub bytes: &'t [u8],
    pub offset: usize,
}

impl<'t> JsonCursor<'t> {
    /// Skips white space and returns the next byte.
    #[inline(always)]
    pub fn peek(&mut self) -> Option<u8> {
        match *self.bytes.get(self.offset)? {
            byte if byte > b' ' => Some(byte),
            _ => self.skip_blanks(),
        }
    }

    fn skip_blanks(&mut self) -> Option<u8> {
        loop {
            match *self.bytes.get(self.offset)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.offset += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes a byte, which must be the next one after white space.
    #[inline(always)]
    pub fn eat(&mut self, byte: u8) -> Option<()> {
        if self.peek()? != byte {
            return None;
        }
        self.offset += 1;
        Some(())
    }

    /// Consumes a word, which must come next.
    #[inline(always)]
    pub fn eat_word<const N: usize>(&mut self, word: &[u8; N]) -> Option<()> {
        if self.rest().first_chunk() != Some(word) {
            return None;
        }
        self.offset += N;
        Some(())
    }

    #[inline(always)]
    pub fn rest(&self) -> &'t [u8] {
        &self.bytes[self.offset..]
    }

    /// Consumes a string and returns it as it is written, with its quotes.
    #[inline]
    pub fn string(&mut self) -> Option<&'t [u8]> {
        let start = self.offset;
        if *self.bytes.get(start)? != b'"' {
            return None;
        }
        let mut end = start + 1;
        loop {
            match *self.bytes.get(end)? {
                b'"' => break,
                b'\\' => end += 2,
                // JSON forbids control characters in strings.
                ..b' ' => return None,
                _ => end += 1,
            }
        }
        self.offset = end + 1;
        Some(&self.bytes[start..=end])
    }

    /// Skips a word or a number.
    fn skip_word(&mut self) -> Option<()> {
        let is_end = |byte: &u8| matches!(byte, b',' | b'}' | b']' | b':' | ..=b' ');
        let len = self.rest().iter().position(is_end).filter(|len| *len > 0)?;
        self.offset += len;
        Some(())
    }

    /// Skips any value and returns it as it is written. It may still be malformed.
    pub fn skip_value(&mut self) -> Option<&'t [u8]> {
        self.peek()?;
        let start = self.offset;
        let mut depth = 0;
        loop {
            match self.peek()? {
                b'"' => {
                    self.string()?;
                }
                b'{' | b'[' => {
                    self.offset += 1;
                    depth += 1;
                }
                b'}' | b']' if depth > 0 => {
                    self.offset += 1;
                    depth -= 1;
                }
                b',' | b':' if depth > 0 => self.offset += 1,
                _ => self.skip_word()?,
            }
            if depth == 0 {
                return Some(&self.bytes[start..self.offset]);
            }
        }
    }

    /// Returns a cursor at the value of the first member of this object whose written name, with
    /// its quotes, is wanted.
    pub fn find_member(mut self, is_wanted: impl Fn(&[u8]) -> bool) -> Option<Self> {
        self.eat(b'{')?;
        loop {
            self.peek()?;
            let name = self.string()?;
            self.eat(b':')?;
            self.peek()?;
            if is_wanted(name) {
                return Some(self);
            }
            self.skip_value()?;
            self.eat(b',')?;
        }
    }
}

/// Unescapes a string that includes its quotes.
#[inline]
pub fn unescape(written: &[u8]) -> Option<Cow<'_, str>> {
    let inner = &written[1..written.len() - 1];
    if inner.contains(&b'\\') {
        return serde_json::from_slice(written).ok().map(Cow::Owned);
    }
    std::str::from_utf8(inner).ok().map(Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_end_where_they_end() {
        for (text, value) in [
            (r#" {"a": "}\"", "b": [1, {}]} , 5"#, Some(r#"{"a": "}\"", "b": [1, {}]}"#)),
            ("\"x\\\\\",", Some("\"x\\\\\"")),
            ("-1.5e3]", Some("-1.5e3")),
            ("null}", Some("null")),
            ("true", None),
            ("[1, 2", None),
            ("]", None),
            (",", None),
            ("\"a\nb\"", None),
            ("\"a\\", None),
        ] {
            let found = JsonCursor { bytes: text.as_bytes(), offset: 0 }.skip_value();
            assert_eq!(found.map(|found| std::str::from_utf8(found).unwrap()), value, "{text}");
        }
    }

    #[test]
    fn strings_mean_what_serde_json_says() {
        assert_eq!(unescape(br#""a b""#).as_deref(), Some("a b"));
        assert_eq!(unescape(br#""\u00e9\n""#).as_deref(), Some("é\n"));
        assert_eq!(unescape(br#""\x""#), None);
        assert_eq!(unescape(b"\"\xff\""), None);
    }
}
