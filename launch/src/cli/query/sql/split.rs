//! Where a statement ends, and where a command begins.

/// A complete statement or command.
#[derive(Debug, PartialEq, Eq)]
pub enum Typed {
    /// Without its semicolon.
    Statement(String),
    /// `\watch 2`, without the backslash, and the statement in front of it, which may be empty.
    Command { about: String, words: String },
}

/// Removes the complete statements and commands from the front of a text. A statement ends at `;`, a command with its line. In InfluxQL a
/// backslash starts a command only where a statement would begin.
pub fn split(text: &mut String, influxql: bool) -> Vec<Typed> {
    let (mut found, mut from, mut rest) = (Vec::new(), 0, 0);
    let bytes = text.as_bytes();
    while rest < bytes.len() {
        // Only called at character boundaries.
        let own = |from: usize| &text[from..rest];
        let next = match bytes[rest] {
            _ if has_end(text, rest) => behind(text, rest, influxql),
            b';' => {
                if !is_blank(own(from)) {
                    found.push(Typed::Statement(own(from).trim().to_owned()));
                }
                from = rest + 1;
                Some(from)
            }
            b'\\' if !influxql || is_blank(own(from)) => {
                let end = text[rest..].find('\n').map_or(text.len(), |at| rest + at);
                let about = if is_blank(own(from)) { "" } else { own(from).trim() }.to_owned();
                found.push(Typed::Command { about, words: text[rest + 1..end].trim().to_owned() });
                from = end;
                Some(end)
            }
            _ => Some(rest + 1),
        };
        // A quote or comment that continues on the next line.
        let Some(next) = next else { break };
        rest = next;
    }
    text.drain(..from);
    if is_blank(text) {
        text.clear();
    }
    found
}

/// The start of the quote or comment that is still open at the end of a text, if any.
pub fn open(text: &str, influxql: bool) -> Option<usize> {
    let (mut at, mut begun, mut ended) = (0, 0, 0);
    while at < text.len() {
        if !has_end(text, at) {
            at += 1;
            continue;
        }
        // A quote that is doubled stands for itself.
        if at == 0 || at != ended || !text[..at].ends_with(&text[at..=at]) {
            begun = at;
        }
        match behind(text, at, influxql) {
            Some(next) => (at, ended) = (next, next),
            None => return Some(begun),
        }
    }
    None
}

/// Whether a quote or a comment starts at `at`.
fn has_end(text: &str, at: usize) -> bool {
    let rest = &text.as_bytes()[at..];
    [&b"'"[..], b"\"", b"--", b"/*"].iter().any(|begin| rest.starts_with(begin))
}

/// The position after its end; `None` if it is still open.
fn behind(text: &str, at: usize, influxql: bool) -> Option<usize> {
    let skip = |end: &str| text[at + 1..].find(end).map(|found| at + 1 + found + end.len());
    match text.as_bytes()[at] {
        b'-' => skip("\n"),
        b'/' => skip("*/"),
        quote => closing(text.as_bytes(), at, quote, influxql),
    }
}

/// The position after the closing quote.
fn closing(bytes: &[u8], at: usize, quote: u8, escapes: bool) -> Option<usize> {
    let mut at = at + 1;
    while at < bytes.len() {
        match bytes[at] {
            b'\\' if escapes => at += 1,
            byte if byte == quote => return Some(at + 1),
            _ => {}
        }
        at += 1;
    }
    None
}

/// Whether a text is empty or has only comments.
fn is_blank(text: &str) -> bool {
    let mut text = text.trim_start();
    while let Some((end, from)) = match text {
        _ if text.starts_with("--") => Some(("\n", 2)),
        _ if text.starts_with("/*") => Some(("*/", 2)),
        _ => None,
    } {
        let Some(at) = text[from..].find(end) else { return end == "\n" };
        text = text[from + at + end.len()..].trim_start();
    }
    text.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(text: &str, influxql: bool) -> (Vec<Typed>, String) {
        let mut rest = text.to_owned();
        (split(&mut rest, influxql), rest)
    }

    fn statement(text: &str) -> Typed {
        Typed::Statement(text.into())
    }

    fn command(about: &str, words: &str) -> Typed {
        Typed::Command { about: about.into(), words: words.into() }
    }

    #[test]
    fn semicolons_in_quotes_and_comments_end_nothing() {
        let (found, rest) = all(
            "SELECT ';' AS \"ä;b\" -- no; not here\n, 1 /* nor ; here */;\nSELECT 'it''s;",
            false,
        );
        let one = "SELECT ';' AS \"ä;b\" -- no; not here\n, 1 /* nor ; here */";
        assert_eq!((found, &*rest), (vec![statement(one)], "\nSELECT 'it''s;"));
        assert_eq!(all(";;\n -- nothing;\n", false), (vec![], String::new()));
        assert_eq!(all("/* ; ", false), (vec![], "/* ; ".into()));
    }

    #[test]
    fn what_is_not_closed_has_a_place() {
        for (text, at) in [
            ("SELECT 'ü' \"a;\nb", Some(12)),
            ("SELECT 'it''s", Some(7)),
            ("SELECT /* ' \n", Some(7)),
            ("SELECT \"a\" -- it's\n", None),
        ] {
            assert_eq!(open(text, false), at, "{text}");
        }
        assert_eq!(open(r"SELECT 'it\'s'", true), None);
    }

    #[test]
    fn commands_end_with_their_line() {
        let found =
            vec![command("", "d pump"), command("SELECT 1", "watch 2"), statement("SELECT 2")];
        assert_eq!(all("\\d pump\nSELECT 1 \\watch 2\nSELECT 2;\n", false), (found, String::new()));
        let regex = r"SELECT * FROM /a\/b/ WHERE c = 'it\'s;'";
        assert_eq!(
            all(&format!("{regex};\\q"), true),
            (vec![statement(regex), command("", "q")], String::new())
        );
    }
}
