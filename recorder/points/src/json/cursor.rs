//! A cursor in JSON text that validates no more than it must. `None` means that the text ends, is malformed, or has
//! something that no point needs.

use std::borrow::Cow;

#[derive(Clone, Copy, Debug)]
pub struct Text<'t> {
    pub bytes: &'t [u8],
    pub at: usize,
}

impl<'t> Text<'t> {
    /// Skips white space and returns the next byte.
    #[inline(always)]
    pub fn peek(&mut self) -> Option<u8> {
        match *self.bytes.get(self.at)? {
            byte if byte > b' ' => Some(byte),
            _ => self.skip_blanks(),
        }
    }

    fn skip_blanks(&mut self) -> Option<u8> {
        loop {
            match *self.bytes.get(self.at)? {
                b' ' | b'\n' | b'\r' | b'\t' => self.at += 1,
                byte => return Some(byte),
            }
        }
    }

    /// Consumes a byte, which must be the next one after white space.
    #[inline(always)]
    pub fn eat(&mut self, byte: u8) -> Option<()> {
        (self.peek()? == byte).then(|| self.at += 1)
    }

    /// Consumes a word, which must come next.
    #[inline(always)]
    pub fn eat_word<const N: usize>(&mut self, word: &[u8; N]) -> Option<()> {
        (self.rest().first_chunk() == Some(word)).then(|| self.at += N)
    }

    #[inline(always)]
    pub fn rest(&self) -> &'t [u8] {
        &self.bytes[self.at..]
    }

    /// Consumes a string and returns it as it is written, with its quotes.
    #[inline]
    pub fn string(&mut self) -> Option<&'t [u8]> {
        let start = self.at;
        if *self.bytes.get(start)? != b'"' {
            return None;
        }
        let mut end = start + 1;
        loop {
            match *self.bytes.get(end)? {
                b'"' => break,
                b'\\' => end += 2,
                ..b' ' => return None,
                _ => end += 1,
            }
        }
        self.at = end + 1;
        Some(&self.bytes[start..=end])
    }

    /// Skips a word or a number.
    fn word(&mut self) -> Option<()> {
        let is_end = |byte: &u8| matches!(byte, b',' | b'}' | b']' | b':' | ..=b' ');
        let len = self.rest().iter().position(is_end).filter(|len| *len > 0)?;
        self.at += len;
        Some(())
    }

    /// Skips any value and returns it as it is written. It may still be malformed.
    pub fn skip(&mut self) -> Option<&'t [u8]> {
        self.peek()?;
        let (start, mut depth) = (self.at, 0);
        loop {
            match self.peek()? {
                b'"' => drop(self.string()?),
                b'{' | b'[' => (self.at, depth) = (self.at + 1, depth + 1),
                b'}' | b']' if depth > 0 => (self.at, depth) = (self.at + 1, depth - 1),
                b',' | b':' if depth > 0 => self.at += 1,
                _ => self.word()?,
            }
            if depth == 0 {
                return Some(&self.bytes[start..self.at]);
            }
        }
    }

    /// Visits the members of an object, with a cursor at each value, until `find` returns something.
    pub fn members<T>(mut self, mut find: impl FnMut(&'t [u8], Self) -> Option<T>) -> Option<T> {
        self.eat(b'{')?;
        loop {
            self.peek()?;
            let name = self.string()?;
            self.eat(b':')?;
            self.peek()?;
            if let Some(found) = find(name, self) {
                return Some(found);
            }
            self.skip()?;
            self.eat(b',')?;
        }
    }
}

/// Unescapes a string that includes its quotes.
#[inline]
pub fn plain(written: &[u8]) -> Option<Cow<'_, str>> {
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
            let found = Text { bytes: text.as_bytes(), at: 0 }.skip();
            assert_eq!(found.map(|found| std::str::from_utf8(found).unwrap()), value, "{text}");
        }
    }

    #[test]
    fn strings_mean_what_serde_json_says() {
        assert_eq!(plain(br#""a b""#).as_deref(), Some("a b"));
        assert_eq!(plain(br#""\u00e9\n""#).as_deref(), Some("é\n"));
        assert_eq!(plain(br#""\x""#), None);
        assert_eq!(plain(b"\"\xff\""), None);
    }
}
