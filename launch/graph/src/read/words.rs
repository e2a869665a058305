//! Splits the text of a node's `run` into the program and its arguments.
//!
//! Blanks, quotes and backslashes work as in a shell. Nothing else is interpreted.

use std::str::Chars;

/// A mistake in a command line. The text completes the sentence "`run` has …".
#[derive(Debug, thiserror::Error)]
pub(super) enum SplitError {
    #[error("a `{0}` that is not closed")]
    UnclosedQuote(char),
    #[error("a `\\` at the end")]
    TrailingBackslash,
    #[error("a typographic quote: write `{replacement}`")]
    TypographicQuote { replacement: char },
    #[error("a long dash: write `-` or `--`")]
    LongDash,
}

pub(super) fn split(line: &str) -> Result<Vec<String>, SplitError> {
    let mut words = Vec::new();
    // This is `None` between words, which differs from the empty word `''`.
    let mut word: Option<String> = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match c {
            c if c.is_whitespace() => words.extend(word.take()),
            '\'' | '"' => read_quoted(&mut chars, c, word.get_or_insert_default())?,
            '\\' => {
                let escaped = chars.next().ok_or(SplitError::TrailingBackslash)?;
                word.get_or_insert_default().push(escaped);
            }
            // Office software substitutes these typographic characters. Within a word, an
            // apostrophe or a dash is ordinary text, as in `don’t` or `5–7`.
            '“' | '”' | '„' => return Err(SplitError::TypographicQuote { replacement: '"' }),
            '‘' | '’' if word.is_none() => {
                return Err(SplitError::TypographicQuote { replacement: '\'' });
            }
            '–' | '—' if word.is_none() => return Err(SplitError::LongDash),
            c => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    Ok(words)
}

/// Appends the text up to the closing `quote` to `word`.
fn read_quoted(chars: &mut Chars, quote: char, word: &mut String) -> Result<(), SplitError> {
    while let Some(c) = chars.next() {
        match c {
            c if c == quote => return Ok(()),
            // Between double quotes, a backslash escapes only the quote and itself.
            '\\' if quote == '"' => match chars.next().ok_or(SplitError::TrailingBackslash)? {
                escaped @ ('"' | '\\') => word.push(escaped),
                other => word.extend(['\\', other]),
            },
            c => word.push(c),
        }
    }
    Err(SplitError::UnclosedQuote(quote))
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn words_as_a_shell_sees_them() {
        assert_eq!(split("a  b\tc").unwrap(), ["a", "b", "c"]);
        assert_eq!(
            split(r#"x 'a b' "c \"d\"" e\ f '' "#).unwrap(),
            ["x", "a b", "c \"d\"", "e f", ""]
        );
        assert_eq!(split(r#"--x="1 2""#).unwrap(), ["--x=1 2"]);
        assert!(split("x “a b”").is_err() && split("x —rate 5").is_err());
        assert_eq!(split("x don’t 5–7 '–'").unwrap(), ["x", "don’t", "5–7", "–"]);
        assert!(split("'a").is_err() && split("\"a").is_err() && split("a\\").is_err());
    }
}
