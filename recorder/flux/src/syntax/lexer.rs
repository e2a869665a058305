//! Splits a Flux query into tokens for the parser.
//!
//! Two things depend on context. A slash is a division after an operand, and begins a regular
//! expression elsewhere. And a string with interpolations is rewritten here, so the parser never
//! sees one: `"a${x}b"` gives the tokens of `("a" + string(v: (x)) + "b")`.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::Literal;
use crate::error::{Failure, QueryOffset, Result};
use crate::time::{Duration, parse_time};

const MAX_QUERY_BYTES: usize = 1 << 20;
/// Each regular expression may take some megabytes.
const MAX_PATTERNS: usize = 100;
/// The lexer recurses for each string within an interpolation.
const MAX_INTERPOLATION_DEPTH: usize = 8;
/// An error quotes only strings that are shorter than this.
const MAX_QUOTED_BYTES: usize = 30;

// In these shapes of a time literal's parts, `0` stands for any digit.
const DATE_SHAPE: &str = "0000-00-00";
const TIME_OF_DAY_SHAPE: &str = "T00:00:00";
const ZONE_SHAPES: [&str; 3] = ["Z", "+00:00", "-00:00"];

/// The first match wins, so longer marks come before their prefixes.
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
    fn value(value: Value) -> Self {
        Self::Literal(Literal::Value(value))
    }

    fn string(text: String) -> Self {
        Self::value(Value::Text(text.into()))
    }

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
            Self::Literal(Literal::Value(Value::Text(text))) if text.len() < MAX_QUOTED_BYTES => {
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
pub(super) fn tokenize(text: &str) -> Result<Vec<(Token, QueryOffset)>> {
    if text.len() > MAX_QUERY_BYTES {
        let message = format!("{} bytes are too long, {MAX_QUERY_BYTES} are allowed", text.len());
        return Err(Failure::new(QueryOffset::new(0), message));
    }
    let mut lexer =
        Lexer { text, offset: 0, tokens: Vec::new(), pattern_count: 0, interpolation_depth: 0 };
    lexer.read_tokens(None)?;
    lexer.push(text.len(), Token::End);
    Ok(lexer.tokens)
}

struct Lexer<'a> {
    text: &'a str,
    offset: usize,
    tokens: Vec<(Token, QueryOffset)>,
    pattern_count: usize,
    interpolation_depth: usize,
}

impl<'a> Lexer<'a> {
    fn push(&mut self, offset: usize, token: Token) {
        self.tokens.push((token, QueryOffset::new(offset)));
    }

    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    /// Reads to the end of the query, or past the brace that closes the `${` at
    /// `interpolation_start`.
    fn read_tokens(&mut self, interpolation_start: Option<usize>) -> Result<()> {
        let mut open_braces = 0;
        loop {
            self.skip_blanks();
            let start = self.offset;
            let Some(first) = self.rest().chars().next() else { break };
            if first == '"' {
                self.read_string()?;
                continue;
            }

            let token = self.read_token(first)?;
            match token {
                Token::Punct("{") => open_braces += 1,
                Token::Punct("}") if open_braces == 0 && interpolation_start.is_some() => {
                    return Ok(());
                }
                Token::Punct("}") => open_braces -= 1,
                _ => {}
            }
            self.push(start, token);
        }

        match interpolation_start {
            Some(start) => Err(failure(start, "this `${` is not closed")),
            None => Ok(()),
        }
    }

    /// Reads a token other than a string. `first` is its first character.
    fn read_token(&mut self, first: char) -> Result<Token> {
        let follows_operand = self.tokens.last().is_some_and(|(token, _)| token.is_operand());
        match first {
            '/' if !follows_operand => self.read_pattern(),
            '0'..='9' if has_shape(self.rest(), DATE_SHAPE) => self.read_time(),
            '0'..='9' => self.read_number_or_duration(),
            '.' if has_shape(self.rest(), ".0") => self.read_number_or_duration(),
            c if c == '_' || c.is_alphabetic() => {
                let word = self.take_while(|c| c == '_' || c.is_alphanumeric());
                Ok(Token::Word(word.into()))
            }
            _ => self.read_punctuation(first),
        }
    }

    fn read_punctuation(&mut self, first: char) -> Result<Token> {
        if let Some(mark) = PUNCTUATION.into_iter().find(|mark| self.rest().starts_with(mark)) {
            self.offset += mark.len();
            return Ok(Token::Punct(mark));
        }
        let unexpected = failure(self.offset, format!("unexpected `{first}`"));
        Err(match first {
            '\'' | '“' | '”' | '`' => unexpected.help("strings are written in \"…\""),
            '|' => unexpected.help("functions follow each other by |>"),
            _ => unexpected,
        })
    }

    /// Consumes and returns the longest prefix whose characters all match.
    fn take_while(&mut self, matches: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let len = rest.find(|c| !matches(c)).unwrap_or(rest.len());
        self.offset += len;
        &rest[..len]
    }

    /// Skips white space and comments.
    fn skip_blanks(&mut self) {
        loop {
            self.take_while(char::is_whitespace);
            if !self.rest().starts_with("//") {
                return;
            }
            self.take_while(|c| c != '\n');
        }
    }

    /// Reads a string literal and pushes its tokens. One with `${…}` becomes a concatenation.
    fn read_string(&mut self) -> Result<()> {
        let start = self.offset;
        self.offset += 1;
        let mut text = String::new();
        let mut is_interpolated = false;
        loop {
            let char_start = self.offset;
            let Some(c) = self.rest().chars().next() else {
                return Err(failure(start, "unterminated string").help("put \" after it"));
            };
            self.offset += c.len_utf8();
            match c {
                '"' => break,
                '\\' => text.push(self.read_escape(char_start)?),
                '$' if self.rest().starts_with('{') => {
                    self.offset += 1;
                    self.push(char_start, Token::Punct(if is_interpolated { "+" } else { "(" }));
                    self.push(char_start, Token::string(std::mem::take(&mut text)));
                    self.read_interpolation(char_start)?;
                    is_interpolated = true;
                }
                c => text.push(c),
            }
        }

        if is_interpolated {
            self.push(start, Token::Punct("+"));
            self.push(start, Token::string(text));
            self.push(start, Token::Punct(")"));
        } else {
            self.push(start, Token::string(text));
        }
        Ok(())
    }

    /// Reads the rest of the `${x}` at `start`, and pushes the tokens of `+ string(v: (x))`.
    fn read_interpolation(&mut self, start: usize) -> Result<()> {
        self.push(start, Token::Punct("+"));
        self.push(start, Token::Word("string".into()));
        self.push(start, Token::Punct("("));
        self.push(start, Token::Word("v".into()));
        self.push(start, Token::Punct(":"));
        self.push(start, Token::Punct("("));

        self.interpolation_depth += 1;
        if self.interpolation_depth > MAX_INTERPOLATION_DEPTH {
            let message = format!("more than {MAX_INTERPOLATION_DEPTH} nested strings");
            return Err(failure(start, message));
        }
        self.read_tokens(Some(start))?;
        self.interpolation_depth -= 1;

        self.push(self.offset, Token::Punct(")"));
        self.push(self.offset, Token::Punct(")"));
        Ok(())
    }

    /// Reads what follows the backslash at `start`.
    fn read_escape(&mut self, start: usize) -> Result<char> {
        let rest = self.rest();
        let (character, len) = match rest.chars().next() {
            Some('n') => ('\n', 1),
            Some('r') => ('\r', 1),
            Some('t') => ('\t', 1),
            Some(c @ ('"' | '\\' | '$')) => (c, 1),
            Some('x') => match rest.get(1..3).and_then(|hex| u8::from_str_radix(hex, 16).ok()) {
                Some(byte) if byte.is_ascii() => (char::from(byte), 3),
                _ => {
                    return Err(failure(start, "`\\x` is not a character")
                        .help("write two hexadecimal digits up to 7f, or the character"));
                }
            },
            _ => {
                let help = "write \\\\ for a backslash";
                return Err(failure(start, "invalid escape sequence").help(help));
            }
        };
        self.offset += len;
        Ok(character)
    }

    /// Reads a regular expression between slashes.
    fn read_pattern(&mut self) -> Result<Token> {
        let start = self.offset;
        let Some(body) = pattern_body(&self.rest()[1..]) else {
            return Err(failure(start, "unterminated regular expression")
                .help("put / after it; a division needs an operand before the slash"));
        };
        self.pattern_count += 1;
        if self.pattern_count > MAX_PATTERNS {
            let message = format!("more than {MAX_PATTERNS} regular expressions");
            return Err(failure(start, message).help("join them: /a|b|c/"));
        }

        let pattern = body
            .parse()
            .map_err(|error| failure(start, format!("invalid regular expression: {error}")))?;
        self.offset += body.len() + "//".len();
        Ok(Token::Literal(Literal::Pattern(pattern)))
    }

    /// Reads `2026-05-01`, which means midnight in UTC, or `2026-05-01T12:00:00.5Z`.
    fn read_time(&mut self) -> Result<Token> {
        let start = self.offset;
        self.offset += DATE_SHAPE.len();
        let has_time_of_day = has_shape(self.rest(), TIME_OF_DAY_SHAPE);
        if has_time_of_day {
            self.offset += TIME_OF_DAY_SHAPE.len();
            if has_shape(self.rest(), ".0") {
                self.offset += 1;
                self.take_while(|c| c.is_ascii_digit());
            }
            if let Some(zone) = ZONE_SHAPES.iter().find(|zone| has_shape(self.rest(), zone)) {
                self.offset += zone.len();
            }
        }

        let text = &self.text[start..self.offset];
        let time = if has_time_of_day {
            parse_time(text)
        } else {
            parse_time(&format!("{text}T00:00:00Z"))
        };
        let Some(time) = time else {
            let message = format!("`{text}` is not a time");
            return Err(failure(start, message).help("write 2026-05-01T12:00:00Z"));
        };
        Ok(Token::value(Value::Time(time)))
    }

    /// Reads a float, a duration or an integer, depending on what follows the first digits.
    fn read_number_or_duration(&mut self) -> Result<Token> {
        let start = self.offset;
        let digits = self.take_while(|c| c.is_ascii_digit());

        if self.rest().starts_with('.') {
            self.offset += 1;
            self.take_while(|c| c.is_ascii_digit());
            let float = self.text[start..self.offset].parse().unwrap_or(f64::NAN);
            return Ok(Token::value(Value::Float(float)));
        }

        if self.rest().starts_with(char::is_alphabetic) {
            self.take_while(char::is_alphanumeric);
            let text = &self.text[start..self.offset];
            let Some(duration) = Duration::parse(text) else {
                let help = "the units are ns, us, ms, s, m, h, d, w, mo and y, such as 1h30m";
                return Err(failure(start, format!("`{text}` is not a duration")).help(help));
            };
            return Ok(Token::Literal(Literal::Duration(duration)));
        }

        let Ok(integer) = digits.parse() else {
            let message = format!("`{digits}` is too large");
            return Err(failure(start, message).help("write it with a decimal point: 1.0"));
        };
        Ok(Token::value(Value::Integer(integer)))
    }
}

/// Returns the text before the first unescaped slash, which must be in the same line.
fn pattern_body(text: &str) -> Option<&str> {
    let mut is_escaped = false;
    for (offset, c) in text.char_indices() {
        match c {
            '\n' => return None,
            '/' if !is_escaped => return Some(&text[..offset]),
            _ => is_escaped = c == '\\' && !is_escaped,
        }
    }
    None
}

/// Whether `text` begins like `shape`, in which `0` stands for any digit.
fn has_shape(text: &str, shape: &str) -> bool {
    text.len() >= shape.len()
        && text.bytes().zip(shape.bytes()).all(|(byte, expected)| match expected {
            b'0' => byte.is_ascii_digit(),
            _ => byte == expected,
        })
}

fn failure(offset: usize, message: impl Into<String>) -> Failure {
    Failure::new(QueryOffset::new(offset), message)
}
