//! Counts and splits the lines of a text in line protocol.
//!
//! A *point* is a line that is neither empty nor a comment. A string field may contain line feeds,
//! so only [`tidewire_line::lines`] can tell where a line ends.

/// The points of a text, without their line endings.
pub(crate) fn points(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    tidewire_line::lines(text)
        .map(|line| line.strip_suffix(b"\r").unwrap_or(line))
        .filter(|line| is_point(line))
}

fn is_point(line: &[u8]) -> bool {
    !matches!(line.trim_ascii_start().first(), None | Some(b'#'))
}

pub(crate) fn count_points(text: &[u8]) -> u64 {
    points(text).count() as u64
}

/// Counts all line feeds, also those in strings, as the line numbers in a server's errors do.
pub(crate) fn count_line_feeds(text: &[u8]) -> u64 {
    text.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Returns `None` for an empty line, a comment or a malformed line.
pub(crate) fn parse_point(line: &[u8]) -> Option<tidewire_line::Line<'_>> {
    let line = std::str::from_utf8(line).ok()?;
    tidewire_line::parse(line).ok()?
}

/// The offset at which to split a text in two: before the first point of its second half, or else
/// before its last point. Each part gets a point, so it returns `None` for fewer than two.
pub(crate) fn split_offset(text: &[u8]) -> Option<usize> {
    let mut offset = None;
    let mut has_earlier_point = false;
    let mut line_start = 0;
    for line in tidewire_line::lines(text) {
        if is_point(line) {
            if has_earlier_point {
                offset = Some(line_start);
                if line_start >= text.len() / 2 {
                    break;
                }
            }
            has_earlier_point = true;
        }
        line_start += line.len() + 1;
    }
    offset
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_halved_between_lines() {
        let halves = |text: &str| {
            let at = split_offset(text.as_bytes())?;
            Some([&text[..at], &text[at..]].map(str::to_owned))
        };
        let pair = |a: &str, b: &str| Some([a.to_owned(), b.to_owned()]);
        assert_eq!(
            halves("a f=1\nb f=1\nc f=1\nd f=1\n"),
            pair("a f=1\nb f=1\n", "c f=1\nd f=1\n")
        );
        assert_eq!(halves("a f=1\nb f=\"much\nlonger\""), pair("a f=1\n", "b f=\"much\nlonger\""));
        assert_eq!(halves("b f=\"much\nlonger\"\na f=1"), pair("b f=\"much\nlonger\"\n", "a f=1"));
        assert_eq!(halves("a f=1\n"), None);
        assert_eq!(halves(""), None);
    }

    #[test]
    fn comments_and_empty_lines_do_not_prevent_a_split() {
        for (first, second) in [
            ("# a comment that fills half of the text\na f=1\n", "b f=1\n"),
            ("a f=1\n", "b f=1\n# a comment that fills half of the text\n"),
            ("a f=1\n", "b f=\"much longer\"\n\n"),
        ] {
            let text = format!("{first}{second}");
            assert_eq!(split_offset(text.as_bytes()), Some(first.len()), "{text}");
        }
        assert_eq!(split_offset(b"# one point\na f=1\n\n"), None);
    }
}
