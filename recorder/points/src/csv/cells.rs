//! Splits CSV into rows and cells, for the slow path.
//!
//! A cell that begins with a quote may hold anything, including separators and line feeds, and `""`
//! in it stands for a quote. A quote elsewhere is an ordinary character.

use std::borrow::Cow;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowEnd {
    /// The row ends with the line feed at this offset.
    LineFeed(usize),
    /// The input ends first. The row may continue in the next chunk.
    Unterminated,
    /// The input ends inside a quoted cell.
    InsideQuotes,
}

/// The end of the row that `bytes` begin with.
pub fn find_row_end(bytes: &[u8], separator: u8) -> RowEnd {
    let line_feed = memchr::memchr(b'\n', bytes);
    if memchr::memchr(b'"', &bytes[..line_feed.unwrap_or(bytes.len())]).is_none() {
        return line_feed.map_or(RowEnd::Unterminated, RowEnd::LineFeed);
    }

    // The first line has quotes, so its line feed may be inside a cell. Go cell by cell.
    let mut offset = 0;
    loop {
        if bytes.get(offset) == Some(&b'"') {
            let Some(after) = skip_quoted(bytes, offset) else { return RowEnd::InsideQuotes };
            offset = after;
        }
        match memchr::memchr2(separator, b'\n', &bytes[offset..]) {
            None => return RowEnd::Unterminated,
            Some(len) if bytes[offset + len] == b'\n' => return RowEnd::LineFeed(offset + len),
            Some(len) => offset += len + 1,
        }
    }
}

/// The offset after the quote that closes the one at `offset`.
fn skip_quoted(bytes: &[u8], offset: usize) -> Option<usize> {
    let mut offset = offset + 1;
    loop {
        offset += memchr::memchr(b'"', &bytes[offset..])? + 1;
        if bytes.get(offset) != Some(&b'"') {
            return Some(offset);
        }
        offset += 1;
    }
}

pub struct RawCell<'r> {
    /// Where the cell begins in its row.
    pub offset: usize,
    /// The content without quoting.
    pub text: Cow<'r, str>,
}

/// Splits a row into its cells. A quote that is never closed reaches to the end of the row.
/// `width` is how many are expected.
pub fn split(row: &str, separator: u8, width: usize) -> Vec<RawCell<'_>> {
    let bytes = row.as_bytes();
    let mut cells = Vec::with_capacity(width);
    let mut start = 0;
    while start <= row.len() {
        // A cell is an optional quoted part, followed by plain text up to the separator.
        let is_quoted = bytes.get(start) == Some(&b'"');
        let plain_start =
            if is_quoted { skip_quoted(bytes, start).unwrap_or(row.len()) } else { start };
        let plain_len = bytes[plain_start..].iter().position(|byte| *byte == separator);
        let end = plain_len.map_or(row.len(), |len| plain_start + len);
        let plain = &row[plain_start..end];

        let text = if is_quoted {
            let quoted = &row[start + 1..plain_start];
            let quoted = quoted.strip_suffix('"').unwrap_or(quoted);
            Cow::Owned(quoted.replace("\"\"", "\"") + plain)
        } else {
            Cow::Borrowed(plain)
        };
        cells.push(RawCell { offset: start, text });
        start = end + 1;
    }
    cells
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_end_and_fall_into_cells_as_quotes_say() {
        for (text, end_at, cells) in [
            ("a,b\nc", RowEnd::LineFeed(3), &["a", "b"][..]),
            ("a,\n", RowEnd::LineFeed(2), &["a", ""]),
            ("\n", RowEnd::LineFeed(0), &[""]),
            ("\"a,b\",c\n", RowEnd::LineFeed(7), &["a,b", "c"]),
            (
                "\"two\nlines\",\"say \"\"no\"\"\"\nx",
                RowEnd::LineFeed(24),
                &["two\nlines", "say \"no\""],
            ),
            ("5\" pipe,x\n", RowEnd::LineFeed(9), &["5\" pipe", "x"]),
            ("\"a\"b,\"\"\n", RowEnd::LineFeed(7), &["ab", ""]),
        ] {
            let found = find_row_end(text.as_bytes(), b',');
            assert_eq!(found, end_at, "{text}");
            let RowEnd::LineFeed(line_feed) = found else { continue };
            let split = split(&text[..line_feed], b',', 2);
            let split: Vec<&str> = split.iter().map(|cell| &*cell.text).collect();
            assert_eq!(split, cells, "{text}");
        }
        assert_eq!(find_row_end(b"a,b", b','), RowEnd::Unterminated);
        assert_eq!(find_row_end(b"a,\"b\n", b','), RowEnd::InsideQuotes);
        assert_eq!(find_row_end(b"\"a\"", b','), RowEnd::Unterminated);
        assert_eq!(split("a;\"b", b';', 2)[1].text, "b");
    }
}
