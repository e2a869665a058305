//! The top of the IDL grammar: a text is a list of definitions.
//!
//! Modules, typedefs and constants are parsed here, and the other kinds are dispatched by their
//! keyword. After an error the broken definition is skipped, and parsing goes on with the next.

use std::iter::successors;
use std::rc::Rc;

use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser, Reported};
use super::lexer::TokenKind;
use super::scope::Symbol;
use super::{Constant, NamedConstant};
use crate::cdr::plan::MAX_DEPTH;
use crate::descriptor::TypeRef;
use crate::fixed::FixedType;

/// The keywords that are suggested for a misspelt one.
const DEFINITION_KEYWORDS: &[&str] =
    &["module", "struct", "union", "enum", "bitmask", "typedef", "const", "native", "interface"];

impl Parser<'_> {
    /// Parses the whole text, which IDL calls a specification.
    pub fn specification(&mut self) {
        while !self.at_end() && !self.problems.is_full() {
            if self.is_punct("}") {
                let span = self.span();
                self.problems.add(span, "`}` closes nothing", Some("remove it".into()));
                self.advance();
                self.eat(";");
                continue;
            }
            self.definition_or_recover();
        }
    }

    fn definition_or_recover(&mut self) {
        let before = self.position;
        if let Err(Reported) = self.nested(Self::definition) {
            self.recover();
        }

        // The caller's loop must move on even if nothing could be parsed or skipped.
        if self.position == before {
            self.advance();
        }
    }

    fn definition(&mut self) -> ParseResult<()> {
        if let TokenKind::KeyList(text) = self.peek().clone() {
            let span = self.span();
            self.advance();
            self.add_key_list(&text, span);
            return Ok(());
        }
        if self.eat(";") {
            return Ok(());
        }

        // A documentation comment may stand before or after the annotations.
        let doc = self.doc();
        let annotations = self.annotations()?;
        let doc = doc.or_else(|| self.doc());

        // `@annotation Name { … };` was skipped among the annotations, and needs nothing after it.
        if self.at_end() || self.is_punct("}") || matches!(self.peek(), TokenKind::KeyList(_)) {
            return Ok(());
        }
        let span = self.span();
        let TokenKind::Ident(word) = self.peek().clone() else {
            return self.fail_expected("a definition");
        };
        match &*word.to_ascii_lowercase() {
            "module" => self.module()?,
            keyword @ ("struct" | "valuetype" | "union" | "enum" | "bitmask") => {
                self.constructed(keyword, annotations, doc)?;
            }
            "typedef" => self.typedef(annotations, doc)?,
            "const" => self.constant()?,
            "interface" | "component" | "exception" | "native" | "home" | "abstract" | "local"
            | "eventtype" | "porttype" | "connector" | "import" | "typeid" | "typeprefix" => {
                return self.skip_definition(&word);
            }
            "bitset" | "custom" => {
                let help = Some("remove it, or write it as a struct".to_owned());
                return self.fail(span, format!("`{word}` is not supported"), help);
            }
            _ => {
                let general =
                    "definitions begin with module, struct, union, enum, bitmask, typedef or const";
                let suggestion = Self::did_you_mean(&word, DEFINITION_KEYWORDS.iter().copied());
                let help = suggestion.unwrap_or_else(|| general.into());
                return self.fail(span, format!("unknown definition `{word}`"), Some(help));
            }
        }
        self.expect_semicolon();
        Ok(())
    }

    fn module(&mut self) -> ParseResult<()> {
        self.advance();
        let (name, span) = self.identifier("the module's name")?;
        self.define(&name, span, Symbol::Module)?;
        self.expect("{")?;

        self.scope.push(name.to_string());
        while !self.at_end() && !self.is_punct("}") && !self.problems.is_full() {
            self.definition_or_recover();
        }
        self.scope.pop();

        if self.at_end() {
            let help = Some("add `};` where the module ends".to_owned());
            return self.fail(span, format!("module `{name}` is not closed"), help);
        }
        self.expect("}")
    }

    /// Skips a definition that is no data type, as the compilers of RTI Connext and OpenSplice do.
    fn skip_definition(&mut self, keyword: &str) -> ParseResult<()> {
        let span = self.span();
        if self.recover() && *self.previous() == TokenKind::Punct(";") {
            return Ok(());
        }
        self.fail(span, format!("`{keyword}` has no end"), Some("add `};` or `;`".into()))
    }

    /// Parses `typedef long A, B[3];` up to its `;`. Later uses of the names are replaced by the
    /// type.
    fn typedef(&mut self, annotations: Annotations, doc: Option<Rc<str>>) -> ParseResult<()> {
        self.advance();
        let ty = self.annotated_type(annotations, doc)?;
        loop {
            let (name, span, ty) = self.declarator("the new type's name", ty.clone())?;
            let ty = limit_depth(ty);
            let alias = self.define(&name, span, Symbol::Typedef(ty.clone()))?;
            if let TypeRef::Named(target) = ty
                && target != alias
            {
                self.parsed.aliases.insert(alias, target);
            }
            if !self.eat(",") {
                return Ok(());
            }
        }
    }

    /// Parses `const long N = 2 * 3;` up to its `;`.
    fn constant(&mut self) -> ParseResult<()> {
        self.advance();
        let type_start = self.span();
        // `const fixed` takes its digits from its value.
        let is_bare_fixed = *self.peek_at(1) != TokenKind::Punct("<") && self.eat_word("fixed");
        let ty = if is_bare_fixed { None } else { Some(self.type_spec()?) };
        if matches!(ty, Some(TypeRef::Sequence { .. } | TypeRef::Array { .. })) {
            return self.fail(
                self.span_since(type_start),
                "a constant must be a single value",
                None,
            );
        }

        let (name, span) = self.identifier("the constant's name")?;
        self.expect("=")?;
        let value_start = self.span();
        let value = self.expression()?;
        let ty = match ty {
            Some(ty) => ty,
            None => self.use_fixed(fixed_type_of(&value)),
        };
        let value = self.convert(value, &ty, self.span_since(value_start))?;

        let full_name = self.define(&name, span, Symbol::Constant(value.clone()))?;
        self.parsed.constants.push(NamedConstant { name: full_name, ty, value });
        Ok(())
    }
}

/// Keeps only the innermost [`MAX_DEPTH`] sequences and arrays of a typedef's type.
///
/// Each typedef of a chain may wrap the one before it, and cloning or dropping a type recurses once
/// per level, so a long chain would overflow the stack. A shortened type never describes a sample:
/// it is still too deep for the codec, so a struct or union that uses it is reported. A typedef
/// that is not used is no error.
fn limit_depth(ty: TypeRef) -> TypeRef {
    let levels: Vec<&TypeRef> = successors(Some(&ty), |outer| element_type(outer)).collect();
    let depth = levels.len() - 1;
    if depth > MAX_DEPTH { levels[depth - MAX_DEPTH].clone() } else { ty }
}

fn element_type(ty: &TypeRef) -> Option<&TypeRef> {
    match ty {
        TypeRef::Sequence { element, .. } | TypeRef::Array { element, .. } => Some(element),
        _ => None,
    }
}

/// The smallest `fixed` for a value. If there is none, the conversion to the result reports it.
fn fixed_type_of(value: &Constant) -> FixedType {
    let number = value.decimal().unwrap_or_default();
    let max_digits = FixedType::MAX_DIGITS;
    let scale = number.scale.min(max_digits);
    let digits =
        (scale.max(1)..max_digits).find(|digits| number.fits(*digits)).unwrap_or(max_digits);
    FixedType::new(digits, scale).expect("the scale is among at most 31 digits")
}
