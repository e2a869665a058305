//! Parses the uses of types, such as `sequence<double, 3>`, `string<63>` or `geometry::Point`, and
//! the *declarators* after them: a name with its array dimensions. Typedefs are resolved on the
//! way.

use std::rc::Rc;

use super::Constant;
use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser};
use super::lexer::TokenKind;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Primitive, TypeRef};
use crate::fixed::FixedType;

/// The remedy for an unsupported type.
fn remedy_for_unsupported(word: &str) -> Option<&'static str> {
    Some(match word {
        "any" => "use a union of the types it may hold",
        "map" => "use a sequence of structs with a key and a value",
        "bitset" => "use a bitmask, or integers",
        "void" => "a member has a type",
        _ => return None,
    })
}

/// The primitive that a single word names. `long` and `unsigned` may be followed by more.
fn one_word_primitive(word: &str) -> Option<Primitive> {
    Some(match word {
        "boolean" => Primitive::Bool,
        "octet" => Primitive::Octet,
        "uint8" => Primitive::U8,
        "int8" => Primitive::I8,
        "short" | "int16" => Primitive::I16,
        "uint16" => Primitive::U16,
        "int32" => Primitive::I32,
        "uint32" => Primitive::U32,
        "int64" => Primitive::I64,
        "uint64" => Primitive::U64,
        "float" => Primitive::F32,
        "double" => Primitive::F64,
        "char" => Primitive::Char,
        "wchar" => Primitive::WChar,
        _ => return None,
    })
}

fn valid_fixed(digits: &Constant, scale: &Constant) -> Option<FixedType> {
    let Constant::Int(digits) = *digits else { return None };
    let Constant::Int(scale) = *scale else { return None };
    FixedType::new(u8::try_from(digits).ok()?, u8::try_from(scale).ok()?)
}

impl Parser<'_> {
    /// Parses any type.
    pub fn type_spec(&mut self) -> ParseResult<TypeRef> {
        self.annotated_type(Annotations::default(), None)
    }

    /// Parses a type. The annotations and documentation that precede the declaration apply to the
    /// type if it is defined in place.
    pub fn annotated_type(
        &mut self,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<TypeRef> {
        // Annotations on element types (`@external`) change nothing on the wire.
        let annotations = self.more_annotations(annotations)?;
        self.nested(|parser| match parser.word().as_deref() {
            Some(keyword @ ("struct" | "union" | "enum" | "bitmask")) => {
                parser.inline_type(keyword, annotations, doc)
            }
            _ => parser.simple_type(),
        })
    }

    /// Parses a type that is not defined in place.
    fn simple_type(&mut self) -> ParseResult<TypeRef> {
        if self.is_punct("::") {
            return self.named_type();
        }
        let Some(word) = self.word() else { return self.fail_expected("a type") };
        if let Some(primitive) = one_word_primitive(&word) {
            self.advance();
            return Ok(TypeRef::Primitive(primitive));
        }
        if let Some(help) = remedy_for_unsupported(&word) {
            return self.fail(self.span(), format!("`{word}` is not supported"), Some(help.into()));
        }

        // Each of these rules begins by taking the word.
        match &*word {
            "long" => self.long_type().map(TypeRef::Primitive),
            "unsigned" => self.unsigned_type().map(TypeRef::Primitive),
            "string" => Ok(TypeRef::String { bound: self.string_bound()? }),
            "wstring" => Ok(TypeRef::WString { bound: self.string_bound()? }),
            "sequence" => self.sequence_type(),
            "fixed" => self.fixed_type(),
            _ => self.named_type(),
        }
    }

    fn long_type(&mut self) -> ParseResult<Primitive> {
        let start = self.span();
        self.advance();
        if self.eat_second_word("long") {
            return Ok(Primitive::I64);
        }
        if self.eat_second_word("double") {
            let help = Some("use `double`".to_owned());
            return self.fail(self.span_since(start), "`long double` is not supported", help);
        }
        Ok(Primitive::I32)
    }

    fn unsigned_type(&mut self) -> ParseResult<Primitive> {
        self.advance();
        if self.eat_word("short") {
            return Ok(Primitive::U16);
        }
        if self.eat_word("long") {
            let is_long_long = self.eat_second_word("long");
            return Ok(if is_long_long { Primitive::U64 } else { Primitive::U32 });
        }
        let found = self.describe_token();
        let message = format!("expected `short` or `long` after `unsigned`, found {found}");
        self.fail(self.span(), message, Some("`octet` is the unsigned byte".into()))
    }

    fn string_bound(&mut self) -> ParseResult<Option<u32>> {
        self.advance();
        if !self.eat("<") {
            return Ok(None);
        }
        let bound = self.bound("a string's bound")?;
        self.expect(">")?;
        Ok(bound)
    }

    fn sequence_type(&mut self) -> ParseResult<TypeRef> {
        self.advance();
        self.expect("<")?;
        let element = Box::new(self.type_spec()?);
        let bound = if self.eat(",") { self.bound("a sequence's bound")? } else { None };
        self.expect(">")?;
        Ok(TypeRef::Sequence { element, bound })
    }

    /// Takes the last word of `long long` or `long double`. In `long Long;` it is the member's
    /// name.
    fn eat_second_word(&mut self, word: &str) -> bool {
        let is_name = !matches!(self.peek(), TokenKind::Ident(written) if &**written == word)
            && matches!(self.previous(), TokenKind::Ident(first) if &**first == "long")
            && matches!(self.peek_at(1), TokenKind::Punct(";" | "," | "[" | "="));
        !is_name && self.eat_word(word)
    }

    /// `fixed<10, 2>`.
    fn fixed_type(&mut self) -> ParseResult<TypeRef> {
        let start = self.span();
        self.advance();
        if self.eat("<") {
            let digits = self.expression()?;
            self.expect(",")?;
            let scale = self.expression()?;
            self.expect(">")?;
            if let Some(fixed) = valid_fixed(&digits, &scale) {
                return Ok(self.use_fixed(fixed));
            }
        }

        let message = "`fixed` needs 1 to 31 digits, and a scale of at most that many";
        let help = Some("write `fixed<10, 2>` for 12345678.90".to_owned());
        self.fail(self.span_since(start), message, help)
    }

    /// A `fixed` is kept as a named type. This adds its definition, and returns a reference to it.
    pub fn use_fixed(&mut self, fixed: FixedType) -> TypeRef {
        self.parsed.types.insert(fixed.to_string(), fixed.definition());
        TypeRef::Named(fixed.to_string())
    }

    pub fn named_type(&mut self) -> ParseResult<TypeRef> {
        let (name, span) = self.scoped_name("a type")?;
        match self.lookup(&name) {
            Some((full_name, Symbol::Type | Symbol::Forward(_))) => Ok(TypeRef::Named(full_name)),
            Some((_, Symbol::Typedef(ty))) => {
                // Other vendors hash the typedef itself, which is not kept here.
                self.type_is_inexact = true;
                Ok(ty)
            }
            Some((full_name, Symbol::Module)) => {
                let help = Some(format!("write `{full_name}::Name`"));
                self.fail(span, format!("`{name}` is a module, not a type"), help)
            }
            Some((_, Symbol::Constant(_))) => {
                self.fail(span, format!("`{name}` is a constant, not a type"), None)
            }
            None => {
                let help = self.suggest_type(&name);
                self.fail(span, format!("unknown type `{name}`"), help)
            }
        }
    }

    /// The bound of a string or sequence. 0 means none, as in Cyclone DDS and in TypeObjects.
    fn bound(&mut self, what: &str) -> ParseResult<Option<u32>> {
        let start = self.position;
        if self.expression()? == Constant::Int(0) {
            return Ok(None);
        }

        // Any other value is parsed again, now with the check of its range.
        self.position = start;
        self.positive_number(what).map(Some)
    }

    /// A constant expression that must be a positive 32-bit number.
    pub fn positive_number(&mut self, what: &str) -> ParseResult<u32> {
        let start = self.span();
        let value = self.expression()?;
        let span = self.span_since(start);
        match value {
            Constant::Int(number) if (1..=i128::from(u32::MAX)).contains(&number) => {
                Ok(number as u32)
            }
            _ => {
                let help = Some("write a number between 1 and 4294967295".to_owned());
                self.fail(span, format!("{what} must be a positive number"), help)
            }
        }
    }

    /// Parses a name and its array dimensions. Returns the name, its span, and `ty` with the
    /// dimensions applied.
    pub fn declarator(&mut self, what: &str, ty: TypeRef) -> ParseResult<(String, Span, TypeRef)> {
        let (name, span) = self.member_name(what, &[";", ",", "["])?;
        let mut dims = Vec::new();
        while self.eat("[") {
            dims.push(self.positive_number("an array's dimension")?);
            self.expect("]")?;
            if dims.len() > super::cursor::MAX_NESTING {
                return self.fail(span, "too many dimensions", None);
            }
        }
        let ty = if dims.is_empty() { ty } else { TypeRef::Array { element: Box::new(ty), dims } };
        Ok((name.to_string(), span, ty))
    }
}
