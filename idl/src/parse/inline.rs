//! Types that are defined where they are used, as in C: `typedef struct Tag { … } Name;`, or in a
//! member.
//!
//! The type is called `Tag`, as other vendors announce it, and without a tag `Name`. `Inner` in a
//! member of `Outer` is called `Outer_Inner`, as in IDL's mapping to C, and `Outer::Inner` refers
//! to it.

use std::rc::Rc;

use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser};
use super::lexer::Tok;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::TypeRef;

impl Parser<'_> {
    /// A struct, union, enum or bitmask, from its keyword to its closing brace. Returns its scoped
    /// name.
    pub fn constructed(
        &mut self,
        keyword: &str,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<String> {
        self.step();
        match keyword {
            "union" => self.union(annotations, doc),
            "enum" => self.enumeration(annotations, doc),
            "bitmask" => self.bitmask(annotations, doc),
            _ => self.structure(annotations, doc),
        }
    }

    /// The same in the place of a type, where `struct Tag` may also just refer to one.
    pub fn inline_type(
        &mut self,
        keyword: &str,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<TypeRef> {
        if !self.begins_body(1) && !self.begins_body(2) {
            self.step();
            let start = self.at;
            let (name, span) = self.scoped_name("a type")?;
            if self.lookup(&name).is_none() && !name.contains("::") && keyword != "enum" {
                let full = self.qualify_in_module(&name);
                self.symbols.insert(full, Symbol::Forward(span));
            }
            self.at = start;
            return self.named_type();
        }
        let full = self.constructed(keyword, annotations, doc)?;
        if self.open_types > 0 {
            // Other vendors give it another name.
            self.out.nested.insert(full.clone());
            self.out.inexact.insert(full.clone());
        }
        self.aliased = true;
        Ok(TypeRef::Named(full))
    }

    /// Whether what follows a type's name in its definition is `n` tokens ahead.
    fn begins_body(&self, n: usize) -> bool {
        match (self.tok_after(n), self.tok_after(n + 1)) {
            (Tok::Punct("{" | ":"), _) => true,
            (Tok::Ident(word), Tok::Punct("(")) => word.eq_ignore_ascii_case("switch"),
            _ => false,
        }
    }

    /// The name of the type that is defined here. Without one it takes the name after its closing
    /// brace.
    pub fn type_name(&mut self, what: &str) -> ParseResult<(Rc<str>, Span)> {
        let start = self.at;
        if self.begins_body(0) {
            // The discriminator may have braces of its own.
            let is_union = self.is_word("switch");
            while is_union && !self.at_end() && !self.is(";") && !self.eat(")") {
                self.step();
            }
            self.recover();
            if matches!(self.tok(), Tok::Ident(_)) && *self.tok_before() == Tok::Punct("}") {
                let name = self.identifier(what);
                self.at = start;
                return name;
            }
            self.at = start;
        }
        self.identifier(what)
    }

    /// Defines the name of a type, and returns its scoped name.
    pub fn declare(&mut self, name: &str, span: Span) -> ParseResult<String> {
        if self.open_types == 0 {
            return self.define(name, span, Symbol::Type);
        }
        let outer = self.scope.split_off(self.scope.len() - self.open_types);
        let full = self.define(&format!("{}_{name}", outer.join("_")), span, Symbol::Type);
        self.scope.extend(outer);
        let full = full?;
        self.define(name, span, Symbol::Typedef(TypeRef::Named(full.clone())))?;
        Ok(full)
    }

    /// Runs `f` in the scope of a struct or union.
    pub fn inside<T>(&mut self, name: &str, f: impl FnOnce(&mut Self) -> T) -> T {
        self.scope.push(name.to_owned());
        self.open_types += 1;
        let result = f(self);
        self.open_types -= 1;
        self.scope.pop();
        result
    }

    fn qualify_in_module(&self, name: &str) -> String {
        let modules = &self.scope[..self.scope.len() - self.open_types];
        modules.iter().map(|module| format!("{module}::")).collect::<String>() + name
    }
}
