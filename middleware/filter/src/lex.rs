//! Cuts a filter expression into tokens, each with the range of bytes that it comes from.
//!
//! Strings keep their escapes, since `\%` means something else to LIKE than `%` does. [`unescape`]
//! resolves them later.

use std::ops::Range;

use unicode_ident::is_xid_continue;

use crate::error::Problem;

/// A symbol comes before the shorter ones that it begins with.
const SYMBOLS: [(&str, Token); 12] = [
    ("<>", Token::NotEqual),
    ("<=", Token::LessEqual),
    (">=", Token::GreaterEqual),
    ("::", Token::Scope),
    ("<", Token::Less),
    (">", Token::Greater),
    ("=", Token::Equal),
    ("(", Token::Open),
    (")", Token::Close),
    ("[", Token::OpenIndex),
    ("]", Token::CloseIndex),
    (".", Token::Dot),
];

const KEYWORDS: [(&str, Token); 7] = [
    ("and", Token::And),
    ("or", Token::Or),
    ("not", Token::Not),
    ("like", Token::Like),
    ("between", Token::Between),
    ("true", Token::Bool(true)),
    ("false", Token::Bool(false)),
];

/// Operators of other languages, with the help for each.
const FOREIGN_OPERATORS: [(&str, &str); 4] =
    [("==", "write `=`"), ("!=", "write `<>`"), ("&&", "write `AND`"), ("||", "write `OR`")];

/// This many hexadecimal digits make 64 bits.
const MAX_HEX_DIGITS: usize = 16;

/// Parameters go from `%0` to `%99`.
const MAX_PARAMETER_DIGITS: usize = 2;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    Name(String),
    And,
    Or,
    Not,
    Like,
    Between,
    Bool(bool),
    Integer(i128),
    Float(f64),
    /// A string without its quotes. Its escapes are valid, but not resolved.
    Text(String),
    Parameter(usize),
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
    Open,
    Close,
    OpenIndex,
    CloseIndex,
    Dot,
    Scope,
    End,
}

impl Token {
    /// Names the token in an error.
    pub fn describe(&self) -> String {
        match self {
            Self::Name(name) => format!("`{name}`"),
            Self::Bool(value) => format!("`{value}`").to_uppercase(),
            Self::Integer(value) => format!("`{value}`"),
            Self::Float(value) => format!("`{value}`"),
            Self::Text(_) => "a string".into(),
            Self::Parameter(number) => format!("`%{number}`"),
            Self::End => "the end".into(),
            Self::And => "`AND`".into(),
            Self::Or => "`OR`".into(),
            Self::Not => "`NOT`".into(),
            Self::Like => "`LIKE`".into(),
            Self::Between => "`BETWEEN`".into(),
            Self::Equal => "`=`".into(),
            Self::NotEqual => "`<>`".into(),
            Self::Less => "`<`".into(),
            Self::LessEqual => "`<=`".into(),
            Self::Greater => "`>`".into(),
            Self::GreaterEqual => "`>=`".into(),
            Self::Open => "`(`".into(),
            Self::Close => "`)`".into(),
            Self::OpenIndex => "`[`".into(),
            Self::CloseIndex => "`]`".into(),
            Self::Dot => "`.`".into(),
            Self::Scope => "`::`".into(),
        }
    }
}

/// Cuts a text into tokens; the last one is [`Token::End`].
pub(crate) fn tokens(text: &str) -> Result<Vec<(Token, Range<usize>)>, Problem> {
    let mut lexer = Lexer { text, offset: 0 };
    let mut out = Vec::new();
    loop {
        lexer.take_while(char::is_whitespace);
        let start = lexer.offset;
        let token = lexer.next_token()?;
        let done = token == Token::End;
        out.push((token, start..lexer.offset));
        if done {
            return Ok(out);
        }
    }
}

struct Lexer<'a> {
    text: &'a str,
    offset: usize,
}

fn is_name_char(c: char) -> bool {
    is_xid_continue(c) || c == '$'
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.offset..]
    }

    /// Takes characters as long as they are wanted.
    fn take_while(&mut self, wanted: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|c| !wanted(c)).unwrap_or(rest.len());
        self.offset += end;
        &rest[..end]
    }

    fn next_token(&mut self) -> Result<Token, Problem> {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else { return Ok(Token::End) };

        let foreign = FOREIGN_OPERATORS.iter().find(|(symbol, _)| rest.starts_with(symbol));
        if let Some((symbol, help)) = foreign {
            let span = self.offset..self.offset + symbol.len();
            return Err(
                Problem::new(span, format!("`{symbol}` is not a filter operator")).help(*help)
            );
        }

        // Numbers are tried before symbols, since one may begin with a point.
        if starts_with_number(rest) {
            return self.number();
        }
        match first {
            '\'' | '`' => return self.string(),
            '%' => return self.parameter(),
            c if is_name_char(c) => return Ok(keyword_or_name(self.take_while(is_name_char))),
            _ => {}
        }
        for (symbol, token) in SYMBOLS {
            if rest.starts_with(symbol) {
                self.offset += symbol.len();
                return Ok(token);
            }
        }

        let problem = Problem::new(
            self.offset..self.offset + first.len_utf8(),
            format!("unexpected `{first}`"),
        );
        Err(match first {
            '"' => problem.help("strings need single quotes: 'text'"),
            '!' => problem.help("write `NOT`"),
            ';' => problem.help("an expression has no terminator: remove it"),
            _ => problem.help("see the grammar of DDS 1.4, annex B"),
        })
    }

    fn number(&mut self) -> Result<Token, Problem> {
        let start = self.offset;
        let sign = self.take_while(|c| matches!(c, '+' | '-'));
        let negative = sign == "-";
        if self.rest().starts_with("0x") || self.rest().starts_with("0X") {
            self.offset += "0x".len();
            let digits = self.take_while(is_name_char);
            let value = if digits.len() <= MAX_HEX_DIGITS {
                i128::from_str_radix(digits, 16).ok()
            } else {
                None
            };
            return self.integer(start, value, negative);
        }

        let whole = self.take_while(|c| c.is_ascii_digit());
        let has_fraction = self.skip_fraction();
        let has_exponent = self.skip_exponent();
        if self.rest().starts_with(is_name_char) {
            self.take_while(is_name_char);
            let text = &self.text[start..self.offset];
            return Err(Problem::new(start..self.offset, format!("`{text}` is not a number"))
                .help("write 42, 0x2a or 1.5e3; names begin with a letter"));
        }

        if !has_fraction && !has_exponent {
            return self.integer(start, whole.parse().ok(), negative);
        }
        let text = &self.text[start..self.offset];
        match text.parse::<f64>() {
            Ok(value) if value.is_finite() => Ok(Token::Float(value)),
            _ => Err(Problem::new(start..self.offset, format!("`{text}` is out of range"))
                .help("a double goes up to about 1.8e308")),
        }
    }

    /// Steps over a point and its digits, and returns whether there was one.
    fn skip_fraction(&mut self) -> bool {
        if !self.rest().starts_with('.') {
            return false;
        }
        self.offset += 1;
        self.take_while(|c| c.is_ascii_digit());
        true
    }

    /// Steps over an exponent, and returns whether there was one. An `e` without digits is none.
    fn skip_exponent(&mut self) -> bool {
        let Some(signed) = self.rest().strip_prefix(['e', 'E']) else { return false };
        let digits = signed.strip_prefix(['+', '-']).unwrap_or(signed);
        if !digits.starts_with(|c: char| c.is_ascii_digit()) {
            return false;
        }
        self.offset = self.text.len() - digits.len();
        self.take_while(|c| c.is_ascii_digit());
        true
    }

    /// Checks the range of the integer that was read from `start` on. `value` is its magnitude, or
    /// `None` if the digits could not be parsed.
    fn integer(&self, start: usize, value: Option<i128>, negative: bool) -> Result<Token, Problem> {
        let value = value.map(|value| if negative { -value } else { value });
        let range = i128::from(i64::MIN)..=i128::from(u64::MAX);
        match value {
            Some(value) if range.contains(&value) => Ok(Token::Integer(value)),
            _ => {
                let text = &self.text[start..self.offset];
                Err(Problem::new(start..self.offset, format!("`{text}` is not a 64-bit integer"))
                    .help("integers go from -9223372036854775808 to 18446744073709551615"))
            }
        }
    }

    /// Reads a string. It may begin with a backtick, but always ends with a single quote.
    fn string(&mut self) -> Result<Token, Problem> {
        let body_start = self.offset + 1;
        let Some(length) = find_closing_quote(&self.text[body_start..]) else {
            return Err(Problem::new(self.offset..body_start, "unterminated string").help(
                "a string ends with a single quote on the same line; write '' for a quote inside",
            ));
        };
        let body = &self.text[body_start..body_start + length];
        self.offset = body_start + length + 1;

        if let Err(escape_offset) = unescape(body) {
            let backslash = body_start + escape_offset;
            let problem = Problem::new(backslash..backslash + 2, "unknown escape in a string");
            return Err(problem.help(r"write \\ for a backslash; there are \' \n \r \t \% \_"));
        }
        Ok(Token::Text(body.to_owned()))
    }

    fn parameter(&mut self) -> Result<Token, Problem> {
        let start = self.offset;
        self.offset += 1;
        let digits = self.take_while(is_name_char);
        match digits.parse::<usize>() {
            Ok(number) if digits.len() <= MAX_PARAMETER_DIGITS => Ok(Token::Parameter(number)),
            _ => Err(Problem::new(start..self.offset, format!("`%{digits}` is not a parameter"))
                .help(
                    "parameters are %0 to %99; `%` as a wildcard belongs in a string: LIKE 'a%'",
                )),
        }
    }
}

/// Whether a digit comes next, perhaps after a sign and a point.
fn starts_with_number(rest: &str) -> bool {
    let rest = rest.strip_prefix(['+', '-']).unwrap_or(rest);
    let rest = rest.strip_prefix('.').unwrap_or(rest);
    rest.starts_with(|c: char| c.is_ascii_digit())
}

/// The offset of the quote that ends a string; `None` if the line ends first.
fn find_closing_quote(body: &str) -> Option<usize> {
    let mut chars = body.char_indices();
    while let Some((offset, c)) = chars.next() {
        let escapes_next = c == '\\' || body[offset..].starts_with("''");
        if escapes_next {
            chars.next();
        } else if c == '\'' {
            return Some(offset);
        } else if c == '\n' {
            return None;
        }
    }
    None
}

fn keyword_or_name(text: &str) -> Token {
    for (keyword, token) in KEYWORDS {
        if text.eq_ignore_ascii_case(keyword) {
            return token;
        }
    }
    Token::Name(text.to_owned())
}

/// A character of a string literal, and whether it was escaped.
pub(crate) struct Letter {
    pub char: char,
    pub escaped: bool,
}

/// Resolves the escapes of a string literal.
///
/// # Errors
/// The offset of an unknown escape.
pub(crate) fn unescape(text: &str) -> Result<Vec<Letter>, usize> {
    let mut out = Vec::with_capacity(text.len());
    let mut chars = text.char_indices();
    while let Some((offset, c)) = chars.next() {
        let (char, escaped) = match c {
            '\'' => {
                // A bare quote within a string is always doubled.
                chars.next();
                ('\'', false)
            }
            '\\' => match chars.next() {
                Some((_, 'n')) => ('\n', true),
                Some((_, 'r')) => ('\r', true),
                Some((_, 't')) => ('\t', true),
                Some((_, c @ ('\'' | '\\' | '%' | '_'))) => (c, true),
                _ => return Err(offset),
            },
            c => (c, false),
        };
        out.push(Letter { char, escaped });
    }
    Ok(out)
}
