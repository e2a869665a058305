//! The heads of lines: measurement and tags.

use tidewire_table::TIME;

/// With more tags, the check for duplicate names would take too long.
const MAX_FAST_TAGS: usize = 32;

/// An uncached head without escapes.
pub struct Head<'l> {
    pub measurement: &'l str,
    pub tags: Vec<(&'l str, &'l str)>,
}

impl<'l> Head<'l> {
    /// Parses a head; `None` if it needs the slow path.
    pub fn read(text: &'l [u8]) -> Option<Self> {
        if matches!(text.first()?, b'#' | b'\t') {
            return None;
        }
        let mut tags: Vec<(&str, &str)> = Vec::with_capacity(16);
        let (measurement, mut stop, mut rest) = cut(std::str::from_utf8(text).ok()?, [b',', b',']);
        while stop == Some(b',') {
            let (name, equals, after) = cut(rest, [b'=', b',']);
            let value;
            (value, stop, rest) = cut(after, [b'=', b',']);
            let is_known =
                tags.len() > MAX_FAST_TAGS || tags.iter().any(|(known, _)| *known == name);
            let is_usual = equals == Some(b'=') && !name.is_empty() && !value.is_empty();
            if !is_usual || is_known || name == TIME {
                return None;
            }
            tags.push((name, value));
        }
        let is_usual = stop.is_none() && !measurement.is_empty();
        is_usual.then_some(Self { measurement, tags })
    }
}

/// Splits at one of two delimiters, a backslash or a NUL. Returns the text before it, the byte, and the rest.
#[inline]
fn cut(text: &str, marks: [u8; 2]) -> (&str, Option<u8>, &str) {
    let is_stop = |byte: &u8| marks.contains(byte) || matches!(byte, b'\\' | 0);
    match text.as_bytes().iter().position(is_stop) {
        Some(end) => (&text[..end], Some(text.as_bytes()[end]), &text[end + 1..]),
        None => (text, None, ""),
    }
}

/// The end of measurement and tags: the first unescaped space.
pub fn end(line: &[u8]) -> Option<usize> {
    let mut at = 0;
    loop {
        at += memchr::memchr2(b' ', b'\n', &line[at..])?;
        if at == 0 || line[at] == b'\n' {
            return None;
        }
        if line[at - 1] != b'\\' {
            return Some(at);
        }
        at += 1;
    }
}
