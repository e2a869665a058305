//! Splits the input of the SQL shell into statements and backslash commands.
//!
//! A semicolon or a backslash means nothing inside a *span*: a string (`'…'`), a quoted name
//! (`"…"`) or a comment (`-- …`, `/* … */`). The text is scanned byte by byte, and sliced only next
//! to these ASCII marks, which is always at a character boundary.

/// A complete statement or command.
#[derive(Debug, PartialEq, Eq)]
pub enum ShellInput {
    /// A statement, without its semicolon.
    Statement(String),
    /// In `SELECT 1 \watch 2` these are `SELECT 1` and `watch 2`. The statement may be empty.
    Command { statement: String, words: String },
}

/// Removes the complete statements and commands from the front of a text. A statement ends at `;`,
/// a command with its line. In InfluxQL a backslash starts a command only where a statement would
/// begin.
pub fn split(text: &mut String, is_influxql: bool) -> Vec<ShellInput> {
    let mut inputs = Vec::new();
    // All that is before this index has become a part of `inputs`.
    let mut consumed = 0;
    let mut position = 0;
    while position < text.len() {
        if starts_span(text, position) {
            // A span that is still open continues on the next line.
            let Some(end) = span_end(text, position, is_influxql) else { break };
            position = end;
            continue;
        }
        match text.as_bytes()[position] {
            b';' => {
                let statement = &text[consumed..position];
                if !is_blank(statement) {
                    inputs.push(ShellInput::Statement(statement.trim().to_owned()));
                }
                position += 1;
                consumed = position;
            }
            b'\\' if !is_influxql || is_blank(&text[consumed..position]) => {
                let before = &text[consumed..position];
                let statement = if is_blank(before) { "" } else { before.trim() };
                let line_end =
                    text[position..].find('\n').map_or(text.len(), |offset| position + offset);
                let words = text[position + 1..line_end].trim();
                inputs.push(ShellInput::Command {
                    statement: statement.to_owned(),
                    words: words.to_owned(),
                });
                position = line_end;
                consumed = position;
            }
            _ => position += 1,
        }
    }

    text.drain(..consumed);
    if is_blank(text) {
        text.clear();
    }
    inputs
}

/// The start of the span that is still open at the end of a text, if there is one.
pub fn unclosed_start(text: &str, is_influxql: bool) -> Option<usize> {
    let mut position = 0;
    let mut span_start = 0;
    let mut previous_end = None;
    while position < text.len() {
        if !starts_span(text, position) {
            position += 1;
            continue;
        }
        // A doubled quote stands for itself, so `'it''s` is one span and not two.
        let continues_previous = previous_end == Some(position)
            && text[..position].ends_with(&text[position..=position]);
        if !continues_previous {
            span_start = position;
        }
        let Some(end) = span_end(text, position, is_influxql) else { return Some(span_start) };
        position = end;
        previous_end = Some(end);
    }
    None
}

fn starts_span(text: &str, position: usize) -> bool {
    let rest = &text.as_bytes()[position..];
    ["'", "\"", "--", "/*"].iter().any(|mark| rest.starts_with(mark.as_bytes()))
}

/// The position after the span that begins at `start`, or `None` if the span is still open.
fn span_end(text: &str, start: usize, is_influxql: bool) -> Option<usize> {
    let closing_mark = match text.as_bytes()[start] {
        b'-' => "\n",
        b'/' => "*/",
        _ => return quote_end(text.as_bytes(), start, is_influxql),
    };
    let offset = text[start + 1..].find(closing_mark)?;
    Some(start + 1 + offset + closing_mark.len())
}

/// The position after the quote that closes the one at `start`.
fn quote_end(bytes: &[u8], start: usize, backslash_escapes: bool) -> Option<usize> {
    let quote = bytes[start];
    let mut position = start + 1;
    while position < bytes.len() {
        match bytes[position] {
            b'\\' if backslash_escapes => position += 2,
            byte if byte == quote => return Some(position + 1),
            _ => position += 1,
        }
    }
    None
}

/// Whether a text has only white space and comments. An open `/*` is not blank: the shell has to
/// keep it until it is closed.
fn is_blank(mut text: &str) -> bool {
    loop {
        text = text.trim_start();
        if let Some(comment) = text.strip_prefix("--") {
            let Some((_, rest)) = comment.split_once('\n') else { return true };
            text = rest;
        } else if let Some(comment) = text.strip_prefix("/*") {
            let Some((_, rest)) = comment.split_once("*/") else { return false };
            text = rest;
        } else {
            return text.is_empty();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inputs_and_rest(text: &str, influxql: bool) -> (Vec<ShellInput>, String) {
        let mut rest = text.to_owned();
        (split(&mut rest, influxql), rest)
    }

    fn statement(text: &str) -> ShellInput {
        ShellInput::Statement(text.into())
    }

    fn command(statement: &str, words: &str) -> ShellInput {
        ShellInput::Command { statement: statement.into(), words: words.into() }
    }

    #[test]
    fn semicolons_in_quotes_and_comments_end_nothing() {
        let (found, rest) = inputs_and_rest(
            "SELECT ';' AS \"ä;b\" -- no; not here\n, 1 /* nor ; here */;\nSELECT 'it''s;",
            false,
        );
        let one = "SELECT ';' AS \"ä;b\" -- no; not here\n, 1 /* nor ; here */";
        assert_eq!((found, &*rest), (vec![statement(one)], "\nSELECT 'it''s;"));
        assert_eq!(inputs_and_rest(";;\n -- nothing;\n", false), (vec![], String::new()));
        assert_eq!(inputs_and_rest("/* ; ", false), (vec![], "/* ; ".into()));
    }

    #[test]
    fn what_is_not_closed_has_a_place() {
        for (text, start) in [
            ("SELECT 'ü' \"a;\nb", Some(12)),
            ("SELECT 'it''s", Some(7)),
            ("SELECT /* ' \n", Some(7)),
            ("SELECT \"a\" -- it's\n", None),
        ] {
            assert_eq!(unclosed_start(text, false), start, "{text}");
        }
        assert_eq!(unclosed_start(r"SELECT 'it\'s'", true), None);
    }

    #[test]
    fn commands_end_with_their_line() {
        let found =
            vec![command("", "d pump"), command("SELECT 1", "watch 2"), statement("SELECT 2")];
        assert_eq!(
            inputs_and_rest("\\d pump\nSELECT 1 \\watch 2\nSELECT 2;\n", false),
            (found, String::new())
        );
        let regex = r"SELECT * FROM /a\/b/ WHERE c = 'it\'s;'";
        assert_eq!(
            inputs_and_rest(&format!("{regex};\\q"), true),
            (vec![statement(regex), command("", "q")], String::new())
        );
    }
}
