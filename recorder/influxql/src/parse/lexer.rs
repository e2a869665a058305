//! The lexer. It yields one token at a time, because only the parser knows whether a slash divides
//! or begins a regular expression. All offsets and lengths are in bytes of the query's text.

use std::ops::Range;

use crate::error::SyntaxError;
use crate::parse::duration;
use crate::statement::{Literal, Pattern, format_duration};

/// An error message does not repeat a longer string.
const MAX_SHOWN_CHARS: usize = 29;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    /// A keyword, or a name without quotes.
    Word(String),
    /// A name in double quotes.
    Quoted(String),
    /// A string, which is written in single quotes.
    Text(String),
    Integer(u64),
    Float(f64),
    Duration(i64),
    /// `$name`. The parser replaces it with a `Value`, a `Pattern` or a `Quoted` name.
    Parameter(String),
    /// The value of a parameter.
    Value(Literal),
    /// A parameter that is a regular expression.
    Pattern(Pattern),
    /// Operators, brackets and punctuation.
    Punct(&'static str),
    End,
}

impl Token {
    /// What an error message calls the token after "found".
    pub fn describe(&self) -> String {
        match self {
            Self::Word(word) => format!("`{word}`"),
            Self::Quoted(name) => format!("`\"{name}\"`"),
            Self::Text(text) if text.chars().count() <= MAX_SHOWN_CHARS => {
                format!("the string '{text}'")
            }
            Self::Text(_) => "a string".into(),
            Self::Integer(value) => format!("`{value}`"),
            Self::Float(value) => format!("`{value}`"),
            Self::Duration(ns) => format!("the duration {}", format_duration(*ns)),
            Self::Parameter(name) => format!("`${name}`"),
            Self::Value(value) => format!("`{value}`"),
            Self::Pattern(pattern) => format!("`/{}/`", pattern.text()),
            Self::Punct(mark) => format!("`{mark}`"),
            Self::End => "the end".into(),
        }
    }
}

/// The first match wins, so `<=` must come before `<`.
const PUNCTUATION: [&str; 25] = [
    "=~", "!~", "!=", "<>", "<=", ">=", "::", "=", "<", ">", "(", ")", ",", ";", ".", "+", "-",
    "*", "/", "%", "&", "|", "^", ":", "!",
];

/// The token that begins at or after `offset`, and its span.
pub(crate) fn token(text: &str, offset: usize) -> Result<(Token, Range<usize>), SyntaxError> {
    let start = skip_blanks(text, offset)?;
    let rest = &text[start..];
    let Some(first) = rest.chars().next() else { return Ok((Token::End, start..start)) };

    let is_fraction = rest.strip_prefix('.').is_some_and(|rest| rest.starts_with(is_digit));
    let (token, length) = match first {
        '0'..='9' => number(text, start)?,
        '.' if is_fraction => number(text, start)?,
        '\'' => quoted(text, start).map(|(body, length)| (Token::Text(body), length))?,
        '"' => quoted(text, start).map(|(body, length)| (Token::Quoted(body), length))?,
        '$' => parameter(text, start)?,
        c if is_name_char(c) => {
            let length = prefix_length(rest, is_name_char);
            (Token::Word(rest[..length].to_owned()), length)
        }
        c => match PUNCTUATION.into_iter().find(|mark| rest.starts_with(mark)) {
            Some(mark) => (Token::Punct(mark), mark.len()),
            None => return Err(unexpected_character(c, start)),
        },
    };
    Ok((token, start..start + length))
}

fn unexpected_character(c: char, offset: usize) -> SyntaxError {
    let error = SyntaxError::new(offset..offset + c.len_utf8(), format!("unexpected `{c}`"));
    match c {
        c if c.is_alphabetic() => {
            error.help("put names with other letters than a to z in double quotes")
        }
        '`' | '“' | '”' => error.help("write names in \"…\", strings in '…'"),
        _ => error,
    }
}

/// The offset of the next token, after white space and comments.
fn skip_blanks(text: &str, mut offset: usize) -> Result<usize, SyntaxError> {
    loop {
        let rest = &text[offset..];
        offset += rest.len() - rest.trim_start().len();
        let rest = &text[offset..];
        if rest.starts_with("--") {
            offset += rest.find('\n').unwrap_or(rest.len());
        } else if rest.starts_with("/*") {
            let Some(end) = rest.find("*/") else {
                return Err(SyntaxError::new(offset..offset + 2, "unterminated comment")
                    .help("comments are /* … */, or go from -- to the end of the line"));
            };
            offset += end + 2;
        } else {
            return Ok(offset);
        }
    }
}

fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// The length of the prefix whose characters satisfy `wanted`.
fn prefix_length(text: &str, wanted: impl Fn(char) -> bool) -> usize {
    text.find(|c| !wanted(c)).unwrap_or(text.len())
}

/// The `$name` or `$"name"` that begins at `start`, and its length.
fn parameter(text: &str, start: usize) -> Result<(Token, usize), SyntaxError> {
    let rest = &text[start + 1..];
    if rest.starts_with('"') {
        let (name, length) = quoted(text, start + 1)?;
        return Ok((Token::Parameter(name), length + 1));
    }
    match prefix_length(rest, is_name_char) {
        0 => Err(SyntaxError::new(start..start + 1, "`$` without the name of a parameter")
            .help("write $name and give its value with the query")),
        length => Ok((Token::Parameter(rest[..length].to_owned()), length + 1)),
    }
}

/// A number or a duration, and its length.
fn number(text: &str, start: usize) -> Result<(Token, usize), SyntaxError> {
    let rest = &text[start..];
    let integer_length = prefix_length(rest, is_digit);
    let mut length = integer_length;
    if rest[length..].starts_with('.') {
        length += 1;
        length += prefix_length(&rest[length..], is_digit);
    }
    length += exponent_length(&rest[length..]);

    // Letters directly after the digits make it a duration.
    let suffix_length =
        prefix_length(&rest[length..], |c| is_name_char(c) || matches!(c, 'µ' | 'μ'));

    let body = &rest[..length + suffix_length];
    let invalid = |message: String| SyntaxError::new(start..start + body.len(), message);
    if suffix_length > 0 {
        return match duration::parse(body) {
            Some(ns) => Ok((Token::Duration(ns), body.len())),
            None => Err(invalid(format!("`{body}` is neither a number nor a duration")).help(
                "durations are integers with a unit: 500ms, 10s, 1h30m; names that begin \
                       with a digit need double quotes",
            )),
        };
    }

    if length == integer_length {
        return match body.parse() {
            Ok(value) => Ok((Token::Integer(value), length)),
            Err(_) => Err(invalid(format!("`{body}` is not a 64-bit integer"))
                .help("write it with a decimal point")),
        };
    }
    match body.parse::<f64>() {
        Ok(value) if value.is_finite() => Ok((Token::Float(value), length)),
        _ => Err(invalid(format!("`{body}` is out of range"))),
    }
}

/// The length of the exponent, such as `e-3`, that `text` begins with. It is 0 if there is
/// none.
fn exponent_length(text: &str) -> usize {
    let Some(after_e) = text.strip_prefix(['e', 'E']) else { return 0 };
    let sign_length = usize::from(after_e.starts_with(['+', '-']));
    match prefix_length(&after_e[sign_length..], is_digit) {
        0 => 0,
        digits => 1 + sign_length + digits,
    }
}

/// The content of a quoted token, and its length with the quotes.
fn quoted(text: &str, start: usize) -> Result<(String, usize), SyntaxError> {
    let quote = if text[start..].starts_with('"') { '"' } else { '\'' };
    let mut body = String::new();
    let mut chars = text[start + 1..].char_indices();
    while let Some((offset, c)) = chars.next() {
        match c {
            c if c == quote => return Ok((body, offset + 2)),
            '\n' => break,
            '\\' => match chars.next() {
                Some((_, 'n')) => body.push('\n'),
                Some((_, c @ ('\\' | '"' | '\''))) => body.push(c),
                _ => {
                    let offset = start + 1 + offset;
                    return Err(SyntaxError::new(offset..offset + 1, "unknown escape")
                        .help(r#"write \\ for a backslash; there are \' \" \n"#));
                }
            },
            c => body.push(c),
        }
    }
    Err(SyntaxError::new(start..start + 1, format!("this {quote} is not closed")).help(format!(
        "close it in the same line; write \\{quote} for one inside and \\n for a line feed"
    )))
}

/// The body of a regular expression that begins with a slash at `start`, and its length with both
/// slashes.
pub(crate) fn pattern(text: &str, start: usize) -> Result<(String, usize), SyntaxError> {
    let mut body = String::new();
    let mut chars = text[start + 1..].char_indices().peekable();
    while let Some((offset, c)) = chars.next() {
        match c {
            '/' => return Ok((body, offset + 2)),
            '\n' => break,
            '\\' if chars.peek().is_some_and(|(_, c)| *c == '/') => {
                chars.next();
                body.push('/');
            }
            '\\' => {
                // Other escapes belong to the regular expression. Both characters are taken at
                // once, so that `\\/` ends it.
                body.push('\\');
                if let Some((_, c)) = chars.next_if(|(_, c)| *c != '\n') {
                    body.push(c);
                }
            }
            c => body.push(c),
        }
    }
    Err(SyntaxError::new(start..start + 1, "unterminated regular expression")
        .help(r"it ends with a slash in the same line; write \/ for a slash inside"))
}
