//! Types that are defined where they are used, as in C: `typedef struct Tag { … } Name;`, or in a
//! member.
//!
//! The type is called `Tag`, as other vendors announce it, and without a tag `Name`. `Inner` in a
//! member of `Outer` is called `Outer_Inner`, as in IDL's mapping to C, and `Outer::Inner` refers
//! to it.

use std::rc::Rc;

use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::TypeRef;

impl Parser<'_> {
    /// Parses a struct, union, enum or bitmask from its keyword to its closing brace, and returns
    /// its scoped name.
    pub fn constructed(
        &mut self,
        keyword: &str,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<String> {
        self.advance();
        match keyword {
            "union" => self.union(annotations, doc),
            "enum" => self.enumeration(annotations, doc),
            "bitmask" => self.bitmask(annotations, doc),
            _ => self.structure(annotations, doc),
        }
    }

    /// Parses such a definition where a type is expected. Without a body, `struct Tag` only refers
    /// to a type.
    pub fn inline_type(
        &mut self,
        keyword: &str,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<TypeRef> {
        // A body follows either the keyword or a tag.
        if !self.begins_body(1) && !self.begins_body(2) {
            return self.tagged_reference(keyword);
        }

        let full_name = self.constructed(keyword, annotations, doc)?;
        if self.open_types > 0 {
            // Other vendors give it another name.
            self.parsed.nested.insert(full_name.clone());
            self.parsed.inexact.insert(full_name.clone());
        }
        self.type_is_inexact = true;
        Ok(TypeRef::Named(full_name))
    }

    /// Parses `struct Tag`. An unknown tag is thereby forward-declared, unless it is an enum's.
    fn tagged_reference(&mut self, keyword: &str) -> ParseResult<TypeRef> {
        self.advance();
        let start = self.position;
        let (name, span) = self.scoped_name("a type")?;
        if self.lookup(&name).is_none() && !name.contains("::") && keyword != "enum" {
            let full_name = self.qualify_in_module(&name);
            self.symbols.insert(full_name, Symbol::Forward(span));
        }

        self.position = start;
        self.named_type()
    }

    /// Whether the token at this distance is the `{`, `:` or `switch (` of a definition.
    fn begins_body(&self, distance: usize) -> bool {
        match (self.peek_at(distance), self.peek_at(distance + 1)) {
            (TokenKind::Punct("{" | ":"), _) => true,
            (TokenKind::Ident(word), TokenKind::Punct("(")) => word.eq_ignore_ascii_case("switch"),
            _ => false,
        }
    }

    /// The name of the type that is defined here. Without one it takes the name after its closing
    /// brace.
    pub fn type_name(&mut self, what: &str) -> ParseResult<(Rc<str>, Span)> {
        let start = self.position;
        if self.begins_body(0) {
            // This only looks ahead: the caller parses the body.
            self.skip_body();
            if matches!(self.peek(), TokenKind::Ident(_))
                && *self.previous() == TokenKind::Punct("}")
            {
                let name = self.identifier(what);
                self.position = start;
                return name;
            }
            self.position = start;
        }
        self.identifier(what)
    }

    fn skip_body(&mut self) {
        // A union's discriminator may have braces of its own, so it is skipped first.
        if self.is_word("switch") {
            while !self.at_end() && !self.is_punct(";") && !self.eat(")") {
                self.advance();
            }
        }
        self.recover();
    }

    /// Defines the name of a type, and returns its scoped name. Inside `Outer` it defines
    /// `Outer_Inner` in the module, and `Outer::Inner` as a typedef of that.
    pub fn declare(&mut self, name: &str, span: Span) -> ParseResult<String> {
        if self.open_types == 0 {
            return self.define(name, span, Symbol::Type);
        }

        // The enclosing types leave the scope for a moment, and must return even after an error.
        let outer_types = self.scope.split_off(self.scope.len() - self.open_types);
        let full_name =
            self.define(&format!("{}_{name}", outer_types.join("_")), span, Symbol::Type);
        self.scope.extend(outer_types);
        let full_name = full_name?;
        self.define(name, span, Symbol::Typedef(TypeRef::Named(full_name.clone())))?;
        Ok(full_name)
    }

    /// Runs `parse` in the scope of a struct or union.
    pub fn inside_type<T>(&mut self, name: &str, parse: impl FnOnce(&mut Self) -> T) -> T {
        self.scope.push(name.to_owned());
        self.open_types += 1;
        let result = parse(self);
        self.open_types -= 1;
        self.scope.pop();
        result
    }

    fn qualify_in_module(&self, name: &str) -> String {
        let modules = &self.scope[..self.scope.len() - self.open_types];
        modules.iter().map(|module| format!("{module}::")).collect::<String>() + name
    }
}
