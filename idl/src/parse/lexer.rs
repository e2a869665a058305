//! The lexer, which turns one IDL text into tokens for the preprocessor.
//!
//! Comments and line breaks make no tokens. What later stages need of them is noted on the token
//! that follows: its documentation, whether it starts a line, and a `//@key` before it.

use std::rc::Rc;

use tidewire_text::Decimal;
use unicode_ident::{is_xid_continue, is_xid_start};

use super::read::SourceText;
use super::source::Span;

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TokenKind {
    Ident(Rc<str>),
    Int(i128),
    Float(f64),
    /// `1.5d`.
    Fixed(Decimal),
    Text(Rc<str>),
    Char(char),
    /// An operator or bracket.
    Punct(&'static str),
    /// A `#pragma keylist` line: type and keys.
    KeyList(Rc<str>),
    /// A lexical error. It is reported only if the preprocessor does not skip the text.
    LexError(Rc<LexError>),
    /// The end of input.
    End,
}

/// A lexical error and its remedy.
#[derive(Debug, PartialEq)]
pub(crate) struct LexError {
    pub message: String,
    pub help: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Token {
    pub kind: TokenKind,
    pub span: Span,
    /// Only such a token can begin a preprocessor directive, or end the one before it.
    pub starts_line: bool,
    /// Documentation comment before it.
    pub doc: Option<Rc<str>>,
    /// The line before it ends in `//@key`, as older IDL of RTI marks keys.
    pub follows_key_comment: bool,
}

impl Token {
    /// A token on a line of its own that the preprocessor adds.
    pub fn synthetic(kind: TokenKind, span: Span) -> Self {
        Self { kind, span, starts_line: true, doc: None, follows_key_comment: false }
    }

    pub fn is_punct(&self, punct: &str) -> bool {
        matches!(self.kind, TokenKind::Punct(found) if found == punct)
    }

    pub fn ident(&self) -> Option<&Rc<str>> {
        match &self.kind {
            TokenKind::Ident(name) => Some(name),
            _ => None,
        }
    }
}

/// The first match wins, so longer ones come first. `<<` and `>>` stay two tokens each, because
/// `sequence<sequence<long>>` closes two brackets.
const PUNCTUATION: &[&str] = &[
    "...", "::", "==", "!=", "&&", "||", "##", "{", "}", "(", ")", "[", "]", "<", ">", ";", ",",
    ":", "=", "@", "#", "+", "-", "*", "/", "%", "|", "^", "&", "~", "!", "?", ".",
];

/// Tokenises a whole text; invalid input becomes [`TokenKind::LexError`].
pub(crate) fn lex(file: u32, source: &SourceText<'_>) -> Vec<Token> {
    let text = &*source.text;
    let mut lexer = Lexer {
        file,
        text,
        encoding_is_guessed: source.encoding_is_guessed,
        position: 0,
        starts_line: true,
        doc: String::new(),
        follows_key_comment: false,
        errors: Vec::new(),
    };
    // A span's offsets have 32 bits.
    if text.len() > u32::MAX as usize {
        lexer.error(0, "the file is larger than 4 GiB", None);
        return lexer.errors;
    }

    let mut tokens = Vec::new();
    while let Some(token) = lexer.next() {
        tokens.push(token);
        tokens.append(&mut lexer.errors);
    }
    tokens.append(&mut lexer.errors);
    tokens
}

struct Lexer<'a> {
    file: u32,
    text: &'a str,
    encoding_is_guessed: bool,
    position: usize,
    /// This field and the next two collect what the next token will carry.
    starts_line: bool,
    doc: String,
    follows_key_comment: bool,
    /// The errors in the current token.
    errors: Vec<Token>,
}

impl<'a> Lexer<'a> {
    /// Records an error from `start` to here.
    fn error(&mut self, start: usize, message: impl Into<String>, help: Option<&str>) {
        let error = LexError { message: message.into(), help: help.map(str::to_owned) };
        let kind = TokenKind::LexError(error.into());
        let span = self.span(start);
        self.errors.push(Token {
            kind,
            span,
            starts_line: false,
            doc: None,
            follows_key_comment: false,
        });
    }

    fn rest(&self) -> &'a str {
        &self.text[self.position..]
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn span(&self, start: usize) -> Span {
        Span { file: self.file, start: start as u32, end: self.position as u32 }
    }

    /// Steps over characters while `accepts` holds, and returns them.
    fn eat_while(&mut self, accepts: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let end = rest.find(|c| !accepts(c)).unwrap_or(rest.len());
        self.position += end;
        &rest[..end]
    }

    fn next(&mut self) -> Option<Token> {
        self.skip_blanks();
        let start = self.position;
        let c = self.peek()?;
        let kind = if is_xid_start(c) || c == '_' {
            self.word(start)
        } else if c.is_ascii_digit()
            || (c == '.' && self.rest()[1..].starts_with(|c: char| c.is_ascii_digit()))
        {
            self.number(start)
        } else if c == '"' {
            TokenKind::Text(self.quoted(start, '"').into())
        } else if c == '\'' {
            self.character(start)
        } else {
            self.punctuation(c)
        };

        let starts_line = std::mem::take(&mut self.starts_line);
        let doc = std::mem::take(&mut self.doc);
        let doc = (!doc.is_empty()).then(|| doc.into());
        let follows_key_comment = std::mem::take(&mut self.follows_key_comment);
        Some(Token { kind, span: self.span(start), starts_line, doc, follows_key_comment })
    }

    /// Skips white space and comments.
    fn skip_blanks(&mut self) {
        loop {
            let rest = self.rest();
            if rest.starts_with('\n') {
                self.starts_line = true;
                self.position += 1;
            } else if rest.starts_with("\\\n") || rest.starts_with("\\\r\n") {
                // A continued line.
                self.position += if rest.starts_with("\\\n") { 2 } else { 3 };
            } else if rest.starts_with("//") {
                self.line_comment();
            } else if rest.starts_with("/*") {
                self.block_comment(rest);
            } else if rest.starts_with(|c: char| c.is_whitespace() || c == '\u{feff}') {
                self.position += rest.chars().next().map_or(1, char::len_utf8);
            } else {
                return;
            }
        }
    }

    fn line_comment(&mut self) {
        let line = self.take_line();

        // `//@key` counts only after a declaration on the same line.
        if !self.starts_line
            && let Some(rest) = line.strip_prefix("//@key")
            && (rest.is_empty() || rest.starts_with([' ', '\t', '\r']))
        {
            self.follows_key_comment = true;
        }

        // `////` is a plain comment, and Doxygen's `///<` describes what precedes it.
        if let Some(doc) = line.strip_prefix("///")
            && !doc.starts_with(['/', '<'])
        {
            self.doc.push_str(doc.trim());
            self.doc.push('\n');
        }
    }

    /// Takes the rest of the line, and the next one too if a backslash continues it.
    fn take_line(&mut self) -> &'a str {
        let rest = self.rest();
        let mut end = 0;
        loop {
            end += rest[end..].find('\n').unwrap_or(rest.len() - end);
            if end == rest.len() || !rest[..end].trim_end_matches('\r').ends_with('\\') {
                self.position += end;
                return &rest[..end];
            }
            end += 1;
        }
    }

    fn block_comment(&mut self, rest: &str) {
        let start = self.position;
        let Some(end) = rest[2..].find("*/") else {
            self.position += 2;
            let help = "add `*/`; everything up to the end of the file is in this comment";
            self.error(start, "unterminated comment", Some(help));

            // The error must not count as part of a directive on this line, which might ignore it.
            if let Some(token) = self.errors.last_mut() {
                token.starts_line = true;
            }
            self.position = self.text.len();
            return;
        };

        let body = &rest[2..2 + end];
        if let Some(doc) = body.strip_prefix('*')
            && !doc.starts_with('<')
        {
            for line in doc.lines() {
                let line = line.trim();
                self.doc.push_str(line.strip_prefix('*').unwrap_or(line).trim());
                self.doc.push('\n');
            }
        }

        // A block comment leaves `starts_line` as it is, even if it holds line breaks.
        self.position += end + 4;
    }

    fn word(&mut self, start: usize) -> TokenKind {
        let word = self.eat_while(is_xid_continue);
        if self.encoding_is_guessed && !word.is_ascii() {
            let message = format!("`{word}` has letters of an unknown code page");
            self.error(start, message, Some("save the file as UTF-8"));
        }

        // The prefix `L` marks a wide literal.
        match (word, self.peek()) {
            ("L", Some('"')) => TokenKind::Text(self.quoted(start, '"').into()),
            ("L", Some('\'')) => self.character(start),
            _ => TokenKind::Ident(word.into()),
        }
    }

    fn number(&mut self, start: usize) -> TokenKind {
        let rest = self.rest();
        if rest.starts_with("0x") || rest.starts_with("0X") {
            self.position += 2;
            let digits = self.eat_while(|c| c.is_ascii_alphanumeric());
            return match i128::from_str_radix(digits, 16) {
                Ok(number) if !digits.starts_with(['+', '-']) => TokenKind::Int(number),
                _ => self.bad_number(start, "a hexadecimal number"),
            };
        }

        let digits = self.eat_while(|c| c.is_ascii_digit());
        let has_fraction = self.eat_fraction();
        let has_exponent = self.eat_exponent();
        let is_float = has_fraction || has_exponent;
        let end = self.position;
        let suffix = self.eat_while(|c| c.is_ascii_alphanumeric() || c == '_');
        if matches!(suffix, "d" | "D") {
            return match Decimal::parse(&self.text[start..end]) {
                Some(number) => TokenKind::Fixed(number),
                None => self.bad_number(start, "a number of at most 31 digits"),
            };
        }

        let text = &self.text[start..end];
        if !is_valid_suffix(suffix, is_float) {
            return self.bad_number(start, "a number");
        }
        if is_float {
            return match text.parse() {
                Ok(number) => TokenKind::Float(number),
                Err(_) => self.bad_number(start, "a number"),
            };
        }

        let is_octal = digits.len() > 1 && digits.starts_with('0');
        match i128::from_str_radix(digits, if is_octal { 8 } else { 10 }) {
            Ok(number) => TokenKind::Int(number),
            Err(_) => self.bad_number(start, if is_octal { "an octal number" } else { "a number" }),
        }
    }

    fn eat_fraction(&mut self) -> bool {
        if !self.rest().starts_with('.') {
            return false;
        }
        self.position += 1;
        self.eat_while(|c| c.is_ascii_digit());
        true
    }

    fn eat_exponent(&mut self) -> bool {
        let Some(signed) = self.rest().strip_prefix(['e', 'E']) else { return false };
        let digits = signed.strip_prefix(['+', '-']).unwrap_or(signed);
        if !digits.starts_with(|c: char| c.is_ascii_digit()) {
            return false;
        }
        self.position = self.text.len() - digits.len();
        self.eat_while(|c| c.is_ascii_digit());
        true
    }

    /// Records an error, and returns a stand-in so that the parser can go on.
    fn bad_number(&mut self, start: usize, what: &str) -> TokenKind {
        let text: String = self.text[start..self.position].chars().take(40).collect();
        self.error(start, format!("`{text}` is not {what}"), None);
        TokenKind::Int(0)
    }

    fn character(&mut self, start: usize) -> TokenKind {
        let text = self.quoted(start, '\'');
        let mut chars = text.chars();
        match (chars.next(), chars.next()) {
            (Some(c), None) => TokenKind::Char(c),
            _ => {
                let message = "a character literal holds one character";
                self.error(start, message, Some("write a string in double quotes"));
                TokenKind::Char('\0')
            }
        }
    }

    /// The content of a quoted literal with its escapes resolved.
    fn quoted(&mut self, start: usize, quote: char) -> String {
        self.position += 1;
        let mut out = String::new();
        loop {
            match self.peek() {
                None | Some('\n') => {
                    let message = format!("unterminated literal: `{quote}` missing");
                    self.error(start, message, Some(&format!("add `{quote}`")));
                    return out;
                }
                Some(c) if c == quote => {
                    self.position += 1;
                    return out;
                }
                Some('\\') => {
                    self.position += 1;
                    self.escape(&mut out);
                }
                Some(c) => {
                    self.position += c.len_utf8();
                    out.push(c);
                }
            }
        }
    }

    /// An unknown escape stays as it is: rosidl copies comments with backslashes into its IDL.
    fn escape(&mut self, out: &mut String) {
        let rest = self.rest();
        let Some(c) = rest.chars().next() else { return };
        if let Some(line) = ["\n", "\r\n"].iter().find(|end| rest.starts_with(**end)) {
            // A continued line.
            self.position += line.len();
            return;
        }

        if let Some((escaped, length)) = numeric_escape(rest) {
            self.position += length;
            out.push(escaped);
            return;
        }

        self.position += c.len_utf8();
        match c {
            'n' => out.push('\n'),
            't' => out.push('\t'),
            'r' => out.push('\r'),
            'v' => out.push('\u{b}'),
            'b' => out.push('\u{8}'),
            'f' => out.push('\u{c}'),
            'a' => out.push('\u{7}'),
            '\\' | '?' | '\'' | '"' => out.push(c),
            _ => out.extend(['\\', c]),
        }
    }

    fn punctuation(&mut self, c: char) -> TokenKind {
        let rest = self.rest();
        if let Some(punct) = PUNCTUATION.iter().find(|punct| rest.starts_with(**punct)) {
            self.position += punct.len();
            return TokenKind::Punct(punct);
        }
        self.position += c.len_utf8();
        let message = format!("`{}` is not part of IDL", c.escape_debug());
        TokenKind::LexError(LexError { message, help: None }.into())
    }
}

/// C's suffixes for a number's type are accepted and have no effect.
fn is_valid_suffix(suffix: &str, is_float: bool) -> bool {
    let allowed: &[&str] =
        if is_float { &["", "f", "l"] } else { &["", "u", "l", "ul", "ll", "ull"] };
    allowed.iter().any(|allowed| suffix.eq_ignore_ascii_case(allowed))
}

/// Decodes `x41`, `u0041` or the octal `101` after a backslash, and says how many bytes it took.
fn numeric_escape(text: &str) -> Option<(char, usize)> {
    let (prefix_len, radix, max_digits) = match text.chars().next()? {
        'x' | 'X' => (1, 16, 2),
        'u' => (1, 16, 4),
        '0'..='7' => (0, 8, 3),
        _ => return None,
    };
    let digits: String =
        text[prefix_len..].chars().take(max_digits).take_while(|c| c.is_digit(radix)).collect();
    let code = u32::from_str_radix(&digits, radix).ok()?;
    Some((char::from_u32(code)?, prefix_len + digits.len()))
}

/// The source text of a token.
pub(crate) fn spell(kind: &TokenKind) -> String {
    match kind {
        TokenKind::Ident(word) | TokenKind::KeyList(word) => word.to_string(),
        TokenKind::Int(number) => number.to_string(),
        TokenKind::Float(number) => format!("{number:?}"),
        TokenKind::Fixed(number) => format!("{number}d"),
        TokenKind::Text(text) => format!("{text:?}"),
        TokenKind::Char(c) => format!("{c:?}"),
        TokenKind::Punct(punct) => (*punct).to_owned(),
        TokenKind::LexError(_) | TokenKind::End => String::new(),
    }
}
