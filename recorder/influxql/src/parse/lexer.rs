//! The lexer. It yields one token at a time, since the meaning of a slash depends on what precedes it.

use std::ops::Range;

use crate::error::SyntaxError;
use crate::parse::duration;
use crate::statement::{Literal, Pattern};

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    /// Without quotes: a name or a keyword.
    Word(String),
    /// In double quotes.
    Quoted(String),
    /// In single quotes.
    Text(String),
    Integer(u64),
    Float(f64),
    Duration(i64),
    /// `$name`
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
    /// For error messages.
    pub fn describe(&self) -> String {
        match self {
            Self::Word(word) => format!("`{word}`"),
            Self::Quoted(name) => format!("`\"{name}\"`"),
            Self::Text(text) if text.chars().count() < 30 => format!("the string '{text}'"),
            Self::Text(_) => "a string".into(),
            Self::Integer(value) => format!("`{value}`"),
            Self::Float(value) => format!("`{value}`"),
            Self::Duration(ns) => format!("the duration {}", crate::statement::duration(*ns)),
            Self::Parameter(name) => format!("`${name}`"),
            Self::Value(value) => format!("`{value}`"),
            Self::Pattern(pattern) => format!("`/{}/`", pattern.text()),
            Self::Punct(mark) => format!("`{mark}`"),
            Self::End => "the end".into(),
        }
    }
}

/// Longer ones first.
const PUNCTUATION: [&str; 25] = [
    "=~", "!~", "!=", "<>", "<=", ">=", "::", "=", "<", ">", "(", ")", ",", ";", ".", "+", "-",
    "*", "/", "%", "&", "|", "^", ":", "!",
];

/// The token that begins at or after `at`, and its span.
pub(crate) fn token(text: &str, at: usize) -> Result<(Token, Range<usize>), SyntaxError> {
    let start = skip(text, at)?;
    let rest = &text[start..];
    let Some(first) = rest.chars().next() else { return Ok((Token::End, start..start)) };
    let after_point = rest.strip_prefix('.').is_some_and(|rest| rest.starts_with(digit));
    let (token, length) = match first {
        '0'..='9' => number(text, start)?,
        '.' if after_point => number(text, start)?,
        '\'' => quoted(text, start).map(|(body, length)| (Token::Text(body), length))?,
        '"' => quoted(text, start).map(|(body, length)| (Token::Quoted(body), length))?,
        '$' => parameter(text, start)?,
        c if in_name(c) => {
            let length = run(rest, in_name);
            (Token::Word(rest[..length].to_owned()), length)
        }
        c => match PUNCTUATION.into_iter().find(|mark| rest.starts_with(mark)) {
            Some(mark) => (Token::Punct(mark), mark.len()),
            None => {
                let syntax_error =
                    SyntaxError::new(start..start + c.len_utf8(), format!("unexpected `{c}`"));
                return Err(match c {
                    c if c.is_alphabetic() => syntax_error
                        .help("put names with other letters than a to z in double quotes"),
                    '`' | '“' | '”' => {
                        syntax_error.help("write names in \"…\", strings in '…'")
                    }
                    _ => syntax_error,
                });
            }
        },
    };
    Ok((token, start..start + length))
}

/// The offset of the next token, after white space and comments.
pub(crate) fn skip(text: &str, mut at: usize) -> Result<usize, SyntaxError> {
    loop {
        let rest = &text[at..];
        at += rest.len() - rest.trim_start().len();
        let rest = &text[at..];
        if rest.starts_with("--") {
            at += rest.find('\n').unwrap_or(rest.len());
        } else if rest.starts_with("/*") {
            let Some(end) = rest.find("*/") else {
                return Err(SyntaxError::new(at..at + 2, "unterminated comment")
                    .help("comments are /* … */, or go from -- to the end of the line"));
            };
            at += end + 2;
        } else {
            return Ok(at);
        }
    }
}

fn digit(c: char) -> bool {
    c.is_ascii_digit()
}

fn in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// The length of the prefix whose characters satisfy `wanted`.
fn run(text: &str, wanted: impl Fn(char) -> bool) -> usize {
    text.find(|c| !wanted(c)).unwrap_or(text.len())
}

fn parameter(text: &str, start: usize) -> Result<(Token, usize), SyntaxError> {
    let rest = &text[start + 1..];
    if rest.starts_with('"') {
        let (name, length) = quoted(text, start + 1)?;
        return Ok((Token::Parameter(name), length + 1));
    }
    match run(rest, in_name) {
        0 => Err(SyntaxError::new(start..start + 1, "`$` without the name of a parameter")
            .help("write $name and give its value with the query")),
        length => Ok((Token::Parameter(rest[..length].to_owned()), length + 1)),
    }
}

/// A number or a duration, and its length.
fn number(text: &str, start: usize) -> Result<(Token, usize), SyntaxError> {
    let rest = &text[start..];
    let whole = run(rest, digit);
    let mut length = whole;
    if rest[length..].starts_with('.') {
        length += 1;
        length += run(&rest[length..], digit);
    }
    let exponent = &rest[length..];
    if exponent.starts_with(['e', 'E']) {
        let sign = usize::from(exponent[1..].starts_with(['+', '-']));
        match run(&exponent[1 + sign..], digit) {
            0 => {}
            digits => length += 1 + sign + digits,
        }
    }
    let units = run(&rest[length..], |c| in_name(c) || matches!(c, 'µ' | 'μ'));
    let body = &rest[..length + units];
    let invalid = |message: String| SyntaxError::new(start..start + body.len(), message);
    if units > 0 {
        return match duration::parse(body) {
            Some(ns) => Ok((Token::Duration(ns), body.len())),
            None => Err(invalid(format!("`{body}` is neither a number nor a duration")).help(
                "durations are integers with a unit: 500ms, 10s, 1h30m; names that begin \
                       with a digit need double quotes",
            )),
        };
    }
    if length == whole {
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

/// The content of a quoted token, and its length with the quotes.
fn quoted(text: &str, start: usize) -> Result<(String, usize), SyntaxError> {
    let quote = if text[start..].starts_with('"') { '"' } else { '\'' };
    let mut body = String::new();
    let mut chars = text[start + 1..].char_indices();
    while let Some((at, c)) = chars.next() {
        match c {
            c if c == quote => return Ok((body, at + 2)),
            '\n' => break,
            '\\' => match chars.next() {
                Some((_, 'n')) => body.push('\n'),
                Some((_, c @ ('\\' | '"' | '\''))) => body.push(c),
                _ => {
                    let at = start + 1 + at;
                    return Err(SyntaxError::new(at..at + 1, "unknown escape")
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

/// The body of a regular expression that begins with a slash at `start`, and its length with both slashes.
pub(crate) fn pattern(text: &str, start: usize) -> Result<(String, usize), SyntaxError> {
    let mut body = String::new();
    let mut chars = text[start + 1..].char_indices().peekable();
    while let Some((at, c)) = chars.next() {
        match c {
            '/' => return Ok((body, at + 2)),
            '\n' => break,
            '\\' if chars.peek().is_some_and(|(_, c)| *c == '/') => {
                chars.next();
                body.push('/');
            }
            '\\' => {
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
