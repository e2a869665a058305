//! Parses the head of a line for the fast path. The head is the measurement and the tags:
//! `cpu,host=a` in `cpu,host=a load=1`.

use tidewire_table::TIME;

/// The check for duplicate names is quadratic, so it would take too long with many more tags.
const MAX_FAST_TAGS: usize = 32;

/// A valid head without escapes.
pub struct PlainHead<'l> {
    pub measurement: &'l str,
    /// The name and the value of each tag.
    pub tags: Vec<(&'l str, &'l str)>,
}

impl<'l> PlainHead<'l> {
    /// Returns `None` if the head needs the slow path.
    pub fn parse(text: &'l [u8]) -> Option<Self> {
        let is_comment_or_indented = matches!(text.first()?, b'#' | b'\t');
        if is_comment_or_indented {
            return None;
        }

        let mut tags: Vec<(&str, &str)> = Vec::with_capacity(16);
        let mut token = HeadToken::read(std::str::from_utf8(text).ok()?, *b",");
        let measurement = token.text;
        while token.delimiter == Some(b',') {
            let name = HeadToken::read(token.rest, *b"=,");
            let value = HeadToken::read(name.rest, *b"=,");
            let is_pair =
                name.delimiter == Some(b'=') && !name.text.is_empty() && !value.text.is_empty();
            if !is_pair || name.text == TIME || tags.len() > MAX_FAST_TAGS {
                return None;
            }
            if tags.iter().any(|(earlier, _)| *earlier == name.text) {
                return None;
            }
            tags.push((name.text, value.text));
            token = value;
        }

        // A delimiter that is left over is a backslash, a NUL or a second `=`.
        let is_plain = token.delimiter.is_none() && !measurement.is_empty();
        is_plain.then_some(Self { measurement, tags })
    }
}

/// A measurement, or the name or the value of a tag.
struct HeadToken<'l> {
    text: &'l str,
    /// The byte after the token, unless the head ends there.
    delimiter: Option<u8>,
    /// The text after the delimiter.
    rest: &'l str,
}

impl<'l> HeadToken<'l> {
    /// Reads up to one of `delimiters`, a backslash or a NUL.
    #[inline]
    fn read<const N: usize>(text: &'l str, delimiters: [u8; N]) -> Self {
        let bytes = text.as_bytes();
        let ends_token = |byte: &u8| delimiters.contains(byte) || matches!(byte, b'\\' | 0);
        match bytes.iter().position(ends_token) {
            Some(end) => {
                Self { text: &text[..end], delimiter: Some(bytes[end]), rest: &text[end + 1..] }
            }
            None => Self { text, delimiter: None, rest: "" },
        }
    }
}

/// Returns the offset of the first unescaped space, unless the line begins with it or has none.
pub fn head_len(line: &[u8]) -> Option<usize> {
    let mut offset = 0;
    loop {
        offset += memchr::memchr2(b' ', b'\n', &line[offset..])?;
        if offset == 0 || line[offset] == b'\n' {
            return None;
        }
        if line[offset - 1] != b'\\' {
            return Some(offset);
        }
        offset += 1;
    }
}
