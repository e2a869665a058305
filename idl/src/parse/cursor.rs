//! The state of the IDL parser, and its basic operations on the token stream.
//!
//! The rules of the grammar are methods of [`Parser`] in the neighbouring files. A rule that fails
//! adds its message to `problems` and returns [`Reported`]. The loop over definitions or members
//! then skips ahead with [`Parser::recover`], so that one run finds several errors.
//!
//! `is_*` tests the current token, `eat*` also takes it if it matches, and `expect*` requires it.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use super::ParsedSource;
use super::keylist::KeyList;
use super::lexer::{Token, TokenKind};
use super::scope::Symbol;
use super::source::{Problems, Span};
use crate::descriptor::Definition;
use crate::nearest;

/// The parser recurses for each module, sequence or bracket, so this bounds its stack.
pub(crate) const MAX_NESTING: usize = 48;

/// A diagnostic was reported; the caller recovers.
#[derive(Debug)]
pub(crate) struct Reported;

pub(crate) type ParseResult<T> = Result<T, Reported>;

pub(crate) struct Parser<'a> {
    tokens: Vec<Token>,
    /// The index of the current token. Rules that look ahead set it back.
    pub position: usize,
    pub problems: &'a mut Problems,
    /// Types of texts read before.
    pub known: &'a BTreeMap<String, Definition>,
    /// The names that enclose the current token: modules first, then structs and unions.
    pub scope: Vec<String>,
    /// How many names at the end of `scope` are structs and unions.
    pub open_types: usize,
    /// Everything that this text has declared so far, by scoped name.
    pub symbols: HashMap<String, Symbol>,
    pub parsed: ParsedSource,
    /// Where types, and their members (`Type::member`), were defined.
    pub definition_spans: BTreeMap<String, Span>,
    /// Whether the current struct or union uses a typedef, or an annotation that its definition
    /// does not keep. Other vendors then announce it with another type hash.
    pub type_is_inexact: bool,
    /// `@default_nested` is not kept either. Every type after it counts as inexact.
    pub saw_default_nested: bool,
    /// The `#pragma keylist` lines, which are applied when all types are defined.
    pub key_lists: Vec<KeyList>,
    /// The current depth of [`Self::nested`].
    pub nesting: usize,
}

impl<'a> Parser<'a> {
    pub fn new(
        tokens: Vec<Token>,
        known: &'a BTreeMap<String, Definition>,
        problems: &'a mut Problems,
    ) -> Self {
        Self {
            tokens,
            position: 0,
            problems,
            known,
            scope: Vec::new(),
            open_types: 0,
            symbols: HashMap::new(),
            parsed: ParsedSource::default(),
            definition_spans: BTreeMap::new(),
            type_is_inexact: false,
            saw_default_nested: false,
            key_lists: Vec::new(),
            nesting: 0,
        }
    }

    /// Beyond the end this is the last token, which is [`TokenKind::End`].
    fn token(&self, position: usize) -> Option<&Token> {
        self.tokens.get(position).or(self.tokens.last())
    }

    pub fn peek(&self) -> &TokenKind {
        self.token(self.position).map_or(&TokenKind::End, |token| &token.kind)
    }

    pub fn peek_at(&self, distance: usize) -> &TokenKind {
        self.token(self.position + distance).map_or(&TokenKind::End, |token| &token.kind)
    }

    pub fn previous(&self) -> &TokenKind {
        self.token(self.position.saturating_sub(1)).map_or(&TokenKind::End, |token| &token.kind)
    }

    pub fn span(&self) -> Span {
        self.token(self.position).map_or(Span::default(), |token| token.span)
    }

    /// The span of the previous token.
    pub fn last_span(&self) -> Span {
        match self.position.checked_sub(1) {
            Some(before) => self.token(before).map_or(Span::default(), |token| token.span),
            None => self.span(),
        }
    }

    /// The span from `start` to the end of the previous token.
    pub fn span_since(&self, start: Span) -> Span {
        start.to(self.last_span())
    }

    fn starts_line(&self) -> bool {
        self.token(self.position).is_none_or(|token| token.starts_line)
    }

    /// The documentation comment before the current token.
    pub fn doc(&self) -> Option<Rc<str>> {
        self.token(self.position).and_then(|token| token.doc.clone())
    }

    /// Whether the line before ends in `//@key`.
    pub fn follows_key_comment(&self) -> bool {
        self.token(self.position).is_some_and(|token| token.follows_key_comment)
    }

    pub fn at_end(&self) -> bool {
        *self.peek() == TokenKind::End
    }

    pub fn advance(&mut self) {
        if self.position < self.tokens.len() {
            self.position += 1;
        }
    }

    pub fn is_punct(&self, punct: &str) -> bool {
        matches!(self.peek(), TokenKind::Punct(found) if *found == punct)
    }

    /// The current word, for comparison with keywords. Cyclone DDS takes these in any case, so the
    /// word is put in lower case unless it is a declared name or begins a scoped one.
    pub fn word(&self) -> Option<Rc<str>> {
        let TokenKind::Ident(word) = self.peek() else { return None };
        let may_be_keyword_in_other_case = word.contains(|c: char| c.is_ascii_uppercase())
            && *self.peek_at(1) != TokenKind::Punct("::")
            && self.lookup(word).is_none();
        if may_be_keyword_in_other_case {
            return Some(word.to_ascii_lowercase().into());
        }
        Some(word.clone())
    }

    pub fn is_word(&self, word: &str) -> bool {
        matches!(self.peek(), TokenKind::Ident(found) if found.eq_ignore_ascii_case(word))
            && self.word().is_some_and(|found| &*found == word)
    }

    pub fn eat(&mut self, punct: &str) -> bool {
        let found = self.is_punct(punct);
        if found {
            self.advance();
        }
        found
    }

    pub fn eat_word(&mut self, word: &str) -> bool {
        let found = self.is_word(word);
        if found {
            self.advance();
        }
        found
    }

    /// Describes the current token, for messages.
    pub fn describe_token(&self) -> String {
        match self.peek() {
            TokenKind::Ident(word) => format!("`{word}`"),
            TokenKind::Int(number) => format!("`{number}`"),
            TokenKind::Float(number) => format!("`{number}`"),
            TokenKind::Fixed(number) => format!("`{number}d`"),
            TokenKind::Text(_) => "a string".into(),
            TokenKind::Char(_) => "a character".into(),
            TokenKind::Punct(found) => format!("`{found}`"),
            TokenKind::KeyList(_) => "`#pragma keylist`".into(),
            TokenKind::LexError(error) => error.message.clone(),
            TokenKind::End => "the end of the file".into(),
        }
    }

    pub fn fail<T>(
        &mut self,
        span: Span,
        message: impl Into<String>,
        help: Option<String>,
    ) -> ParseResult<T> {
        self.problems.add(span, message, help);
        Err(Reported)
    }

    /// Reports that the current token is not the `expected` thing.
    pub fn fail_expected<T>(&mut self, expected: &str) -> ParseResult<T> {
        let found = self.describe_token();
        self.fail(self.span(), format!("expected {expected}, found {found}"), None)
    }

    pub fn expect(&mut self, punct: &'static str) -> ParseResult<()> {
        if self.eat(punct) {
            return Ok(());
        }
        let found = self.describe_token();
        // Report a missing token after the previous one, not at the start of the next line.
        if self.starts_line() && matches!(punct, ";" | "}" | ")" | "]" | ">") {
            let span = self.last_span().after();
            let help = Some(format!("add `{punct}` here"));
            return self.fail(span, format!("`{punct}` missing, found {found}"), help);
        }
        let span = self.span();
        self.fail(span, format!("expected `{punct}`, found {found}"), None)
    }

    /// Takes the `;` that ends a definition. If it is missing at the end of a line, parsing goes on
    /// with the next line; elsewhere the rest of the definition is skipped.
    pub fn expect_semicolon(&mut self) {
        if self.expect(";").is_err() && !self.starts_line() {
            self.recover();
        }
    }

    /// Takes a name that is no keyword. `what` describes it in the error.
    pub fn identifier(&mut self, what: &str) -> ParseResult<(Rc<str>, Span)> {
        let span = self.span();
        let TokenKind::Ident(name) = self.peek().clone() else { return self.fail_expected(what) };

        // `_name` escapes a keyword (IDL 4.2, 7.2.3.2).
        let (escaped, name) = match name.strip_prefix('_') {
            Some(rest) if !rest.is_empty() => (true, Rc::from(rest)),
            _ => (false, name),
        };
        if !escaped && KEYWORDS.contains(&&*name) {
            let help = format!("choose another name, or write `_{name}`");
            return self.fail(span, format!("`{name}` is a keyword of IDL"), Some(help));
        }
        self.advance();
        Ok((name, span))
    }

    /// The name of a member, a literal or the like. No type can occur here, so any word is a name,
    /// even a keyword, if one of `ends` follows. That check only catches a type without a name.
    pub fn member_name(&mut self, what: &str, ends: &[&str]) -> ParseResult<(Rc<str>, Span)> {
        let span = self.span();
        match (self.peek().clone(), self.peek_at(1)) {
            (TokenKind::Ident(name), TokenKind::Punct(next))
                if ends.contains(next) && KEYWORDS.contains(&&*name) =>
            {
                self.advance();
                Ok((name, span))
            }
            _ => self.identifier(what),
        }
    }

    /// Error recovery: skips to the end of a broken definition, past its `;` or block, but not past
    /// an enclosing `}`. Returns whether it has an end.
    pub fn recover(&mut self) -> bool {
        let mut depth = 0usize;
        while !self.at_end() {
            match self.peek() {
                TokenKind::Punct("{") => depth += 1,
                TokenKind::Punct("}") if depth == 0 => return false,
                TokenKind::Punct("}") => {
                    depth -= 1;
                    if depth == 0 {
                        self.advance();
                        self.eat(";");
                        return true;
                    }
                }
                TokenKind::Punct(";") if depth == 0 => {
                    self.advance();
                    return true;
                }
                _ => {}
            }
            self.advance();
        }
        false
    }

    /// Runs `parse` one level deeper, unless that exceeds [`MAX_NESTING`].
    pub fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> ParseResult<T>) -> ParseResult<T> {
        if self.nesting >= MAX_NESTING {
            let span = self.span();
            let help = Some("split it with typedefs or constants".to_owned());
            return self.fail(span, format!("nested deeper than {MAX_NESTING}"), help);
        }
        self.nesting += 1;
        let result = parse(self);
        self.nesting -= 1;
        result
    }

    pub fn did_you_mean<'n>(
        name: &str,
        candidates: impl IntoIterator<Item = &'n str>,
    ) -> Option<String> {
        nearest(name, candidates).map(|near| format!("did you mean `{near}`?"))
    }
}

/// Words that begin a type or a definition, or are values. The other keywords of IDL 4.2 (table
/// 7-6) belong to interfaces and components, which no data type has: `port` and `local` are names
/// here, as they are to other IDL compilers for DDS.
pub(crate) const KEYWORDS: &[&str] = &[
    "any", "bitfield", "bitmask", "bitset", "boolean", "case", "char", "const", "default",
    "double", "enum", "FALSE", "fixed", "float", "int8", "int16", "int32", "int64", "long", "map",
    "module", "native", "octet", "sequence", "short", "string", "struct", "switch", "TRUE",
    "typedef", "uint8", "uint16", "uint32", "uint64", "union", "unsigned", "void", "wchar",
    "wstring",
];
