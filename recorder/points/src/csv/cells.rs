//! Splits CSV into rows and cells. A quoted cell may hold anything; `""` stands for a quote.

use std::borrow::Cow;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// At this line feed.
    Feed(usize),
    /// It may continue in the next chunk.
    Open,
    /// Inside an open quote.
    Quoted,
}

/// The end of the row that `bytes` begin with.
pub fn end(bytes: &[u8], separator: u8) -> End {
    let feed = memchr::memchr(b'\n', bytes);
    if memchr::memchr(b'"', &bytes[..feed.unwrap_or(bytes.len())]).is_none() {
        return feed.map_or(End::Open, End::Feed);
    }
    let mut at = 0;
    loop {
        if bytes.get(at) == Some(&b'"') {
            let Some(after) = quoted(bytes, at) else { return End::Quoted };
            at = after;
        }
        match memchr::memchr2(separator, b'\n', &bytes[at..]) {
            None => return End::Open,
            Some(len) if bytes[at + len] == b'\n' => return End::Feed(at + len),
            Some(len) => at += len + 1,
        }
    }
}

/// The offset after the quote that closes the one at `at`.
fn quoted(bytes: &[u8], at: usize) -> Option<usize> {
    let mut at = at + 1;
    loop {
        at += memchr::memchr(b'"', &bytes[at..])? + 1;
        if bytes.get(at) != Some(&b'"') {
            return Some(at);
        }
        at += 1;
    }
}

/// The cells of a row, with their offsets.
pub fn split(row: &str, separator: u8) -> Vec<(usize, Cow<'_, str>)> {
    let (mut cells, mut start) = (Vec::new(), 0);
    loop {
        let inner = if row.as_bytes().get(start) == Some(&b'"') {
            quoted(row.as_bytes(), start).or(Some(row.len()))
        } else {
            None
        };
        let after = inner.unwrap_or(start);
        let len = memchr::memchr(separator, &row.as_bytes()[after..]);
        let end = len.map_or(row.len(), |len| after + len);
        let cell = match inner {
            Some(after) => {
                let text =
                    row[start + 1..after].strip_suffix('"').unwrap_or(&row[start + 1..after]);
                Cow::Owned(text.replace("\"\"", "\"") + &row[after..end])
            }
            None => Cow::Borrowed(&row[start..end]),
        };
        cells.push((start, cell));
        if len.is_none() {
            return cells;
        }
        start = end + 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_end_and_fall_into_cells_as_quotes_say() {
        for (text, end_at, cells) in [
            ("a,b\nc", End::Feed(3), &["a", "b"][..]),
            ("a,\n", End::Feed(2), &["a", ""]),
            ("\n", End::Feed(0), &[""]),
            ("\"a,b\",c\n", End::Feed(7), &["a,b", "c"]),
            ("\"two\nlines\",\"say \"\"no\"\"\"\nx", End::Feed(24), &["two\nlines", "say \"no\""]),
            ("5\" pipe,x\n", End::Feed(9), &["5\" pipe", "x"]),
            ("\"a\"b,\"\"\n", End::Feed(7), &["ab", ""]),
        ] {
            let found = end(text.as_bytes(), b',');
            assert_eq!(found, end_at, "{text}");
            let End::Feed(feed) = found else { continue };
            let split = split(&text[..feed], b',');
            let split: Vec<&str> = split.iter().map(|(_, cell)| &**cell).collect();
            assert_eq!(split, cells, "{text}");
        }
        assert_eq!(end(b"a,b", b','), End::Open);
        assert_eq!(end(b"a,\"b\n", b','), End::Quoted);
        assert_eq!(end(b"\"a\"", b','), End::Open);
        assert_eq!(split("a;\"b", b';')[1].1, "b");
    }
}
