//! Uses of types: `sequence<double, 3>`, `string<63>`, `geometry::Point`.

use std::rc::Rc;

use super::Constant;
use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser};
use super::lexer::Tok;
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Primitive, TypeRef};
use crate::fixed::FixedType;

/// The remedy for an unsupported type.
fn unsupported(word: &str) -> Option<&'static str> {
    Some(match word {
        "any" => "use a union of the types it may hold",
        "map" => "use a sequence of structs with a key and a value",
        "bitset" => "use a bitmask, or integers",
        "void" => "a member has a type",
        _ => return None,
    })
}

impl Parser<'_> {
    /// Any type; typedefs are resolved.
    pub fn type_spec(&mut self) -> ParseResult<TypeRef> {
        self.annotated_type(Annotations::default(), None)
    }

    /// The same, with what precedes the declaration: that applies to a type that is defined here.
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

    fn simple_type(&mut self) -> ParseResult<TypeRef> {
        let span = self.span();
        let Some(word) = self.word() else {
            if self.is("::") {
                return self.named_type();
            }
            let found = self.describe();
            return self.fail(span, format!("expected a type, found {found}"), None);
        };
        use Primitive as P;
        let primitive = match &*word {
            "boolean" => P::Bool,
            "octet" => P::Octet,
            "uint8" => P::U8,
            "int8" => P::I8,
            "short" | "int16" => P::I16,
            "uint16" => P::U16,
            "int32" => P::I32,
            "uint32" => P::U32,
            "int64" => P::I64,
            "uint64" => P::U64,
            "float" => P::F32,
            "double" => P::F64,
            "char" => P::Char,
            "wchar" => P::WChar,
            "long" => {
                self.step();
                if self.eat_second_word("long") {
                    return Ok(TypeRef::Primitive(P::I64));
                }
                if self.eat_second_word("double") {
                    let whole = span.to(self.last_span());
                    let help = Some("use `double`".to_owned());
                    return self.fail(whole, "`long double` is not supported", help);
                }
                return Ok(TypeRef::Primitive(P::I32));
            }
            "unsigned" => {
                self.step();
                if self.eat_word("short") {
                    return Ok(TypeRef::Primitive(P::U16));
                }
                if self.eat_word("long") {
                    let wide = self.eat_second_word("long");
                    return Ok(TypeRef::Primitive(if wide { P::U64 } else { P::U32 }));
                }
                let found = self.describe();
                let message = format!("expected `short` or `long` after `unsigned`, found {found}");
                let span = self.span();
                return self.fail(span, message, Some("`octet` is the unsigned byte".into()));
            }
            "string" | "wstring" => {
                self.step();
                let mut bound = None;
                if self.eat("<") {
                    bound = self.bound("a string's bound")?;
                    self.expect(">")?;
                }
                return Ok(match &*word {
                    "string" => TypeRef::String { bound },
                    _ => TypeRef::WString { bound },
                });
            }
            "sequence" => {
                self.step();
                self.expect("<")?;
                let element = Box::new(self.type_spec()?);
                let mut bound = None;
                if self.eat(",") {
                    bound = self.bound("a sequence's bound")?;
                }
                self.expect(">")?;
                return Ok(TypeRef::Sequence { element, bound });
            }
            "fixed" => return self.fixed_type(),
            other => {
                if let Some(help) = unsupported(other) {
                    let message = format!("`{other}` is not supported");
                    return self.fail(span, message, Some(help.into()));
                }
                return self.named_type();
            }
        };
        self.step();
        Ok(TypeRef::Primitive(primitive))
    }

    /// Takes the last word of `long long` or `long double`. In `long Long;` it is the member's
    /// name.
    fn eat_second_word(&mut self, word: &str) -> bool {
        let is_name = !matches!(self.tok(), Tok::Ident(own) if &**own == word)
            && matches!(self.tok_before(), Tok::Ident(first) if &**first == "long")
            && matches!(self.tok_after(1), Tok::Punct(";" | "," | "[" | "="));
        !is_name && self.eat_word(word)
    }

    /// `fixed<10, 2>`.
    fn fixed_type(&mut self) -> ParseResult<TypeRef> {
        let start = self.span();
        self.step();
        let mut numbers = [None; 2];
        if self.eat("<") {
            for (number, end) in numbers.iter_mut().zip([",", ">"]) {
                if let Constant::Int(value) = self.expression()? {
                    *number = u8::try_from(value).ok();
                }
                self.expect(end)?;
            }
        }
        match numbers[0].zip(numbers[1]).and_then(|(digits, scale)| FixedType::new(digits, scale)) {
            Some(fixed) => Ok(self.use_fixed(fixed)),
            None => {
                let message = "`fixed` needs 1 to 31 digits, and a scale of at most that many";
                let help = Some("write `fixed<10, 2>` for 12345678.90".to_owned());
                self.fail(start.to(self.last_span()), message, help)
            }
        }
    }

    /// Defines a `fixed`, and refers to it.
    pub fn use_fixed(&mut self, fixed: FixedType) -> TypeRef {
        self.out.types.insert(fixed.to_string(), fixed.definition());
        TypeRef::Named(fixed.to_string())
    }

    pub fn named_type(&mut self) -> ParseResult<TypeRef> {
        let (name, span) = self.scoped_name("a type")?;
        match self.lookup(&name) {
            Some((full, Symbol::Type | Symbol::Forward(_))) => Ok(TypeRef::Named(full)),
            Some((_, Symbol::Typedef(ty))) => {
                self.aliased = true;
                Ok(ty)
            }
            Some((full, Symbol::Module)) => {
                let help = Some(format!("write `{full}::Name`"));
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
        let start = self.at;
        if self.expression()? == Constant::Int(0) {
            return Ok(None);
        }
        self.at = start;
        self.positive(what).map(Some)
    }

    /// A constant expression that must be a positive 32-bit number.
    pub fn positive(&mut self, what: &str) -> ParseResult<u32> {
        let start = self.span();
        let value = self.expression()?;
        let span = start.to(self.last_span());
        match value {
            Constant::Int(v) if (1..=i128::from(u32::MAX)).contains(&v) => Ok(v as u32),
            _ => {
                let help = Some("write a number between 1 and 4294967295".to_owned());
                self.fail(span, format!("{what} must be a positive number"), help)
            }
        }
    }

    /// A name and its array dimensions.
    pub fn declarator(&mut self, what: &str, ty: TypeRef) -> ParseResult<(String, Span, TypeRef)> {
        let (name, span) = self.member_name(what, &[";", ",", "["])?;
        let mut dims = Vec::new();
        while self.eat("[") {
            dims.push(self.positive("an array's dimension")?);
            self.expect("]")?;
            if dims.len() > super::cursor::MAX_NESTING {
                return self.fail(span, "too many dimensions", None);
            }
        }
        let ty = match dims.is_empty() {
            true => ty,
            false => TypeRef::Array { element: Box::new(ty), dims },
        };
        Ok((name.to_string(), span, ty))
    }
}
