//! The lexer.

use std::sync::Arc;

use jiff::Timestamp;
use tidewire_influxql::Value;

use super::Literal;
use crate::error::{Failure, Offset, Result};
use crate::time::Duration;

const MAX_QUERY_BYTES: usize = 1 << 20;
/// Each regular expression may take some megabytes.
const MAX_PATTERNS: usize = 100;
const MAX_INTERPOLATION_DEPTH: usize = 8;

/// Longer ones first.
const PUNCTUATION: [&str; 28] = [
    "|>", "=>", "==", "=~", "!=", "!~", "<=", ">=", "<-", "=", "<", ">", "(", ")", "[", "]", "{",
    "}", ",", ":", ".", "+", "-", "*", "/", "%", "^", "?",
];

#[derive(Clone, Debug)]
pub(super) enum Token {
    /// A name or a keyword.
    Word(Arc<str>),
    Literal(Literal),
    Punct(&'static str),
    End,
}

impl Token {
    /// Whether a slash after it is a division. Otherwise it begins a regular expression.
    fn is_operand(&self) -> bool {
        match self {
            Self::Word(word) => !is_keyword(word),
            Self::Literal(_) => true,
            Self::Punct(mark) => matches!(*mark, ")" | "]" | "}"),
            Self::End => false,
        }
    }

    pub fn describe(&self) -> String {
        match self {
            Self::Word(word) => format!("`{word}`"),
            Self::Literal(Literal::Value(Value::Text(text))) if text.len() < 30 => {
                format!("the string {text:?}")
            }
            Self::Literal(Literal::Value(Value::Text(_))) => "a string".to_owned(),
            Self::Literal(Literal::Value(Value::Time(_))) => "a time".to_owned(),
            Self::Literal(Literal::Value(_)) => "a number".to_owned(),
            Self::Literal(Literal::Duration(_)) => "a duration".to_owned(),
            Self::Literal(Literal::Pattern(pattern)) => format!("`/{}/`", pattern.text()),
            Self::Punct(mark) => format!("`{mark}`"),
            Self::End => "the end".to_owned(),
        }
    }
}

pub(super) fn is_keyword(word: &str) -> bool {
    const KEYWORDS: [&str; 13] = [
        "and", "or", "not", "exists", "if", "then", "else", "return", "import", "package",
        "option", "builtin", "testcase",
    ];
    KEYWORDS.contains(&word)
}

/// All tokens of a query with their offsets; the last is `End`.
pub(super) fn tokens(text: &str) -> Result<Vec<(Token, Offset)>> {
    if text.len() > MAX_QUERY_BYTES {
        let message = format!("{} bytes are too long, {MAX_QUERY_BYTES} are allowed", text.len());
        return Err(Failure::new(Offset::new(0), message));
    }
    let mut lexer = Lexer { text, at: 0, found: Vec::new(), patterns: 0, nested: 0 };
    lexer.until(None)?;
    lexer.push(text.len(), Token::End);
    Ok(lexer.found)
}

struct Lexer<'a> {
    text: &'a str,
    at: usize,
    found: Vec<(Token, Offset)>,
    patterns: usize,
    nested: usize,
}

impl Lexer<'_> {
    fn push(&mut self, at: usize, token: Token) {
        self.found.push((token, Offset::new(at)));
    }

    fn rest(&self) -> &str {
        &self.text[self.at..]
    }

    /// Reads to the end, or past the brace that closes the `${` at `open`.
    fn until(&mut self, open: Option<usize>) -> Result<()> {
        let mut braces = 0;
        loop {
            self.skip();
            let at = self.at;
            let Some(first) = self.rest().chars().next() else {
                return match open {
                    Some(open) => Err(Failure::new(Offset::new(open), "this `${` is not closed")),
                    None => Ok(()),
                };
            };
            let divides = self.found.last().is_some_and(|(token, _)| token.is_operand());
            let token = match first {
                '"' => {
                    self.quoted()?;
                    continue;
                }
                '/' if !divides => self.pattern()?,
                '0'..='9' => self.number()?,
                '.' if self.rest()[1..].starts_with(|c: char| c.is_ascii_digit()) => {
                    self.number()?
                }
                c if c == '_' || c.is_alphabetic() => {
                    let in_name = |c: char| c == '_' || c.is_alphanumeric();
                    let end = self.rest().find(|c| !in_name(c)).unwrap_or(self.rest().len());
                    let word = self.rest()[..end].into();
                    self.at += end;
                    Token::Word(word)
                }
                c => {
                    let Some(mark) =
                        PUNCTUATION.into_iter().find(|mark| self.rest().starts_with(mark))
                    else {
                        let invalid = Failure::new(Offset::new(at), format!("unexpected `{c}`"));
                        return Err(match c {
                            '\'' | '“' | '”' | '`' => {
                                invalid.help("strings are written in \"…\"")
                            }
                            '|' => invalid.help("functions follow each other by |>"),
                            _ => invalid,
                        });
                    };
                    self.at += mark.len();
                    match mark {
                        "{" => braces += 1,
                        "}" if braces == 0 && open.is_some() => return Ok(()),
                        "}" => braces -= 1,
                        _ => {}
                    }
                    Token::Punct(mark)
                }
            };
            self.push(at, token);
        }
    }

    /// Skips white space and comments.
    fn skip(&mut self) {
        loop {
            self.at += self.rest().len() - self.rest().trim_start().len();
            if !self.rest().starts_with("//") {
                return;
            }
            self.at += self.rest().find('\n').unwrap_or(self.rest().len());
        }
    }

    /// A string literal. One with `${…}` becomes a concatenation.
    fn quoted(&mut self) -> Result<()> {
        let start = self.at;
        self.at += 1;
        let mut body = String::new();
        let mut parts = 0;
        loop {
            let at = self.at;
            let Some(c) = self.rest().chars().next() else {
                let invalid = Failure::new(Offset::new(start), "unterminated string");
                return Err(invalid.help("put \" after it"));
            };
            self.at += c.len_utf8();
            match c {
                '"' => break,
                '\\' => self.escape(at, &mut body)?,
                '$' if self.rest().starts_with('{') => {
                    self.at += 1;
                    let marks = if parts == 0 { &["("][..] } else { &["+"] };
                    marks.iter().for_each(|mark| self.push(at, Token::Punct(mark)));
                    let before = std::mem::take(&mut body);
                    self.push(at, Token::Literal(Literal::Value(Value::Text(before.into()))));
                    // ${x} is + string(v: (x))
                    self.push(at, Token::Punct("+"));
                    self.push(at, Token::Word("string".into()));
                    self.push(at, Token::Punct("("));
                    self.push(at, Token::Word("v".into()));
                    self.push(at, Token::Punct(":"));
                    self.push(at, Token::Punct("("));
                    self.nested += 1;
                    if self.nested > MAX_INTERPOLATION_DEPTH {
                        let message = format!("more than {MAX_INTERPOLATION_DEPTH} nested strings");
                        return Err(Failure::new(Offset::new(at), message));
                    }
                    self.until(Some(at))?;
                    self.nested -= 1;
                    self.push(self.at, Token::Punct(")"));
                    self.push(self.at, Token::Punct(")"));
                    parts += 1;
                }
                c => body.push(c),
            }
        }
        if parts > 0 {
            self.push(start, Token::Punct("+"));
        }
        self.push(start, Token::Literal(Literal::Value(Value::Text(body.into()))));
        if parts > 0 {
            self.push(start, Token::Punct(")"));
        }
        Ok(())
    }

    fn escape(&mut self, at: usize, body: &mut String) -> Result<()> {
        let rest = self.rest();
        let (c, length) = match rest.chars().next() {
            Some('n') => ('\n', 1),
            Some('r') => ('\r', 1),
            Some('t') => ('\t', 1),
            Some(c @ ('"' | '\\' | '$')) => (c, 1),
            Some('x') => match rest.get(1..3).and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
                Some(byte @ 0..0x80) => (char::from(byte), 3),
                _ => {
                    let invalid = Failure::new(Offset::new(at), "`\\x` is not a character");
                    return Err(
                        invalid.help("write two hexadecimal digits up to 7f, or the character")
                    );
                }
            },
            _ => {
                let invalid = Failure::new(Offset::new(at), "invalid escape sequence");
                return Err(invalid.help("write \\\\ for a backslash"));
            }
        };
        body.push(c);
        self.at += length;
        Ok(())
    }

    fn pattern(&mut self) -> Result<Token> {
        let start = Offset::new(self.at);
        let mut escaped = false;
        let end = self.rest()[1..].find(|c| {
            let ends = c == '\n' || c == '/' && !escaped;
            escaped = c == '\\' && !escaped;
            ends
        });
        let Some(end) = end.filter(|end| self.rest()[1 + end..].starts_with('/')) else {
            return Err(Failure::new(start, "unterminated regular expression")
                .help("put / after it; a division needs an operand before the slash"));
        };
        self.patterns += 1;
        if self.patterns > MAX_PATTERNS {
            let message = format!("more than {MAX_PATTERNS} regular expressions");
            return Err(Failure::new(start, message).help("join them: /a|b|c/"));
        }
        let body = &self.rest()[1..1 + end];
        let pattern = body
            .parse()
            .map_err(|why| Failure::new(start, format!("invalid regular expression: {why}")))?;
        self.at += end + 2;
        Ok(Token::Literal(Literal::Pattern(pattern)))
    }

    /// A number, a duration or a time.
    fn number(&mut self) -> Result<Token> {
        let start = Offset::new(self.at);
        let rest = self.rest();
        let length = date(rest);
        if length > 0 {
            let text = &rest[..length];
            let whole = if length == 10 { format!("{text}T00:00:00Z") } else { text.to_owned() };
            let time = whole.parse::<Timestamp>().ok();
            let time = time.and_then(|time| i64::try_from(time.as_nanosecond()).ok());
            let Some(time) = time else {
                let invalid = Failure::new(start, format!("`{text}` is not a time"));
                return Err(invalid.help("write 2026-05-01T12:00:00Z"));
            };
            self.at += length;
            return Ok(Token::Literal(Literal::Value(Value::Time(time))));
        }
        let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let whole = digits(rest);
        if rest[whole..].starts_with('.') {
            let length = whole + 1 + digits(&rest[whole + 1..]);
            let value = rest[..length].parse().unwrap_or(f64::NAN);
            self.at += length;
            return Ok(Token::Literal(Literal::Value(Value::Float(value))));
        }
        if rest[whole..].starts_with(|c: char| c.is_alphabetic()) {
            let length = rest.find(|c: char| !c.is_alphanumeric()).unwrap_or(rest.len());
            let Some(duration) = Duration::parse(&rest[..length]) else {
                let invalid = format!("`{}` is not a duration", &rest[..length]);
                let help = "the units are ns, us, ms, s, m, h, d, w, mo and y, such as 1h30m";
                return Err(Failure::new(start, invalid).help(help));
            };
            self.at += length;
            return Ok(Token::Literal(Literal::Duration(duration)));
        }
        let Ok(value) = rest[..whole].parse() else {
            let message = format!("`{}` is too large", &rest[..whole]);
            return Err(Failure::new(start, message).help("write it with a decimal point: 1.0"));
        };
        self.at += whole;
        Ok(Token::Literal(Literal::Value(Value::Integer(value))))
    }
}

/// The length of a leading time literal: `2026-05-01`, perhaps with `T12:00:00.5Z`. 0 if there is none.
fn date(text: &str) -> usize {
    let like = |text: &[u8], shape: &[u8]| {
        text.len() >= shape.len()
            && text.iter().zip(shape).all(|(byte, shape)| match shape {
                b'0' => byte.is_ascii_digit(),
                shape => byte == shape,
            })
    };
    let bytes = text.as_bytes();
    if !like(bytes, b"0000-00-00") {
        return 0;
    }
    if !like(&bytes[10..], b"T00:00:00") {
        return 10;
    }
    let mut end = 19;
    if like(&bytes[end..], b".0") {
        end += 1 + bytes[end + 1..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    }
    match &bytes[end..] {
        [b'Z', ..] => end + 1,
        zone if like(zone, b"+00:00") || like(zone, b"-00:00") => end + 6,
        _ => end,
    }
}
