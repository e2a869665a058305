//! Parses the argument of an annotation: the `(7)` of `@id(7)`.
//!
//! Errors need the annotation's `name` and `start`, the span of its `@`. Values are returned with
//! their own span.

use super::Constant;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::scope::unscoped;
use super::source::Span;

impl Parser<'_> {
    /// Parses the optional boolean of `@key`, `@key(TRUE)` or `@key(value=FALSE)`.
    pub fn flag_argument(&mut self) -> ParseResult<bool> {
        if !self.is_punct("(") {
            return Ok(true);
        }
        let start = self.span();
        match self.argument("key", start)? {
            (value, _) if let Some(value) = value.boolean() => Ok(value),
            (Constant::Int(value), _) => Ok(value != 0),
            (_, span) => self.fail(span, "expected TRUE or FALSE", None),
        }
    }

    /// The one argument in brackets: a constant, or `value=` and a constant.
    pub fn argument(&mut self, name: &str, start: Span) -> ParseResult<(Constant, Span)> {
        if !self.eat("(") {
            let help = Some(format!("write `@{name}(…)`"));
            return self.fail(self.span_since(start), format!("`@{name}` needs a value"), help);
        }
        if matches!(self.peek(), TokenKind::Ident(_)) && *self.peek_at(1) == TokenKind::Punct("=") {
            self.advance();
            self.advance();
        }
        let value_start = self.span();

        // rosidl writes `-inf` for that default of a `.msg` file, though IDL has no such constant.
        if self.is_punct("-")
            && matches!(self.peek_at(1), TokenKind::Ident(word) if &**word == "inf")
        {
            self.advance();
            self.advance();
            self.expect(")")?;
            return Ok((Constant::Float(f64::NEG_INFINITY), self.span_since(value_start)));
        }

        // An unknown word may be a literal of the member's enumeration without its scope. It is
        // kept until the member's type is known.
        let value = if let TokenKind::Ident(word) = self.peek().clone()
            && *self.peek_at(1) == TokenKind::Punct(")")
            && self.lookup(&word).is_none()
            && !matches!(&*word, "TRUE" | "FALSE")
        {
            self.advance();
            Constant::Literal { enumeration: String::new(), name: word.to_string(), value: 0 }
        } else {
            self.expression()?
        };
        let span = self.span_since(value_start);
        self.expect(")")?;
        Ok((value, span))
    }

    pub fn number_argument(&mut self, name: &str, start: Span) -> ParseResult<(i128, Span)> {
        match self.argument(name, start)? {
            (Constant::Int(value), span) => Ok((value, span)),
            (_, span) => self.fail(span, format!("`@{name}` takes a number"), None),
        }
    }

    /// Parses a name that is not looked up, such as `(MUTABLE)`, and drops its scope.
    pub fn word_argument(&mut self, name: &str) -> ParseResult<(String, Span)> {
        self.expect("(")?;
        let span = self.span();
        let (word, _) = self.scoped_name(&format!("the value of `@{name}`"))?;
        self.expect(")")?;
        Ok((unscoped(&word).to_owned(), span))
    }

    /// Skips a bracket and all in it.
    pub fn skip_arguments(&mut self) {
        if !self.is_punct("(") {
            return;
        }
        let start = self.span();
        let mut depth = 0usize;
        while !self.at_end() {
            match self.peek() {
                TokenKind::Punct("(") => depth += 1,
                TokenKind::Punct(")") => depth -= 1,
                _ => {}
            }
            self.advance();
            if depth == 0 {
                return;
            }
        }
        self.problems.add(start, "`(` is not closed", Some("add `)`".into()));
    }
}
