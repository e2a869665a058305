//! Syntax errors, with messages that are safe to display.

/// Limits a message, which may quote what a client sent.
const MAX_MESSAGE_BYTES: usize = 1000;

/// A line is not line protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("column {column}: {what}")]
pub struct LineError {
    /// The position of the error, in characters from 1.
    pub column: usize,
    /// What is expected there.
    pub what: String,
}

/// Makes a client's text safe for a terminal: at most 1,000 bytes, control characters escaped.
///
/// ```
/// assert_eq!(tidewire_line::shown("a\x1b[2Jb\n"), r"a\u{1b}[2Jb\n");
/// ```
pub fn shown(text: impl Into<String>) -> String {
    let mut text = text.into();
    text.truncate(text.floor_char_boundary(MAX_MESSAGE_BYTES));
    if text.contains(char::is_control) {
        text = escape(&text);
        // Escaping has made the text longer.
        text.truncate(text.floor_char_boundary(MAX_MESSAGE_BYTES));
    }
    text
}

/// Escapes control characters as in Rust: `\n`, `\u{1b}`.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_shown_is_short_and_steers_no_terminal() {
        assert_eq!(shown("a\x1b[2Jb\r\nc\u{9b}d \u{7f}ä"), r"a\u{1b}[2Jb\r\nc\u{9b}d \u{7f}ä");
        assert_eq!(shown("ä".repeat(1000)).len(), MAX_MESSAGE_BYTES);
        let bells = shown("\x07".repeat(5000));
        assert!(bells.len() <= MAX_MESSAGE_BYTES && !bells.contains(char::is_control), "{bells}");
    }
}
