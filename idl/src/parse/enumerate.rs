//! Parses enumerations, `enum State { IDLE, @value(5) RUNNING }`, and bitmasks,
//! `bitmask Faults { HOT, @position(3) DRY }`.
//!
//! A literal or flag without a number takes the one after its predecessor's. `@bit_bound` limits
//! the numbers. A comma may follow the last item.

use std::rc::Rc;

use super::Constant;
use super::annotate::Annotations;
use super::cursor::{ParseResult, Parser};
use super::scope::Symbol;
use super::source::Span;
use crate::descriptor::{Definition, Extensibility};

/// The width of a type without `@bit_bound`.
const DEFAULT_BIT_BOUND: u16 = 32;

impl Parser<'_> {
    /// An enumeration after its keyword. Returns its scoped name.
    pub fn enumeration(
        &mut self,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<String> {
        let (name, span) = self.type_name("the enumeration's name")?;
        let full_name = self.declare(&name, span)?;
        self.expect("{")?;
        let bit_bound = annotations.bit_bound.map_or(DEFAULT_BIT_BOUND, |(bits, _)| bits);
        if let Some((bits @ 33.., value_span)) = annotations.bit_bound {
            let message = format!("an enumeration has at most 32 bits, not {bits}");
            return self.fail(value_span, message, None);
        }

        let mut literals = Vec::new();
        let mut default = None;
        while literals.is_empty() || !self.is_punct("}") {
            let literal_doc = self.doc();
            let literal_annotations = self.annotations()?;
            let (literal, value) =
                self.enum_literal(&full_name, bit_bound, &literal_annotations, &literals)?;
            if literal_annotations.default_literal {
                default = Some(literal.clone());
            }
            self.document(&format!("{full_name}::{literal}"), literal_doc);
            literals.push((literal, value));
            if !self.eat(",") {
                break;
            }
        }
        self.expect("}")?;

        self.note_extensibility(&annotations, &full_name);
        self.document(&full_name, doc);
        self.parsed
            .types
            .insert(full_name.clone(), Definition::Enum { bit_bound, literals, default });
        Ok(full_name)
    }

    /// Parses a literal after its annotations, and returns its name and number.
    fn enum_literal(
        &mut self,
        enumeration: &str,
        bit_bound: u16,
        annotations: &Annotations,
        earlier: &[(String, i32)],
    ) -> ParseResult<(String, i32)> {
        let (literal, name_span) = self.member_name("a literal", &[",", "}", "="])?;
        let next = earlier.last().map_or(0, |(_, value)| i128::from(*value) + 1);
        let (value, value_span) = self.explicit_value(annotations)?.unwrap_or((next, name_span));
        let value = self.check_literal_range(value, bit_bound, value_span)?;

        if let Some((other, _)) = earlier.iter().find(|(_, taken)| *taken == value) {
            let message = format!("`{literal}` has the value of `{other}`, {value}");
            return self.fail(value_span, message, None);
        }
        if earlier.iter().any(|(other, _)| **other == *literal) {
            let message = format!("`{}` is already defined", self.qualify(&literal));
            return self.fail(name_span, message, Some("rename one of them".to_owned()));
        }

        // A literal is a constant in the scope around its enumeration, as in C.
        let constant = Constant::Literal {
            enumeration: enumeration.to_owned(),
            name: literal.to_string(),
            value,
        };
        self.define(&literal, name_span, Symbol::Constant(constant))?;
        Ok((literal.to_string(), value))
    }

    /// The number from `@value(5)`, or from a following `= 5`, which is not IDL 4.2 but common.
    fn explicit_value(&mut self, annotations: &Annotations) -> ParseResult<Option<(i128, Span)>> {
        if annotations.value.is_some() {
            return Ok(annotations.value);
        }
        if !self.eat("=") {
            return Ok(None);
        }

        let start = self.span();
        let value = self.expression()?;
        let span = self.span_since(start);
        match value {
            Constant::Int(value) => Ok(Some((value, span))),
            _ => self.fail(span, "a literal's value must be a number", None),
        }
    }

    fn check_literal_range(
        &mut self,
        value: i128,
        bit_bound: u16,
        value_span: Span,
    ) -> ParseResult<i32> {
        // Literals are signed.
        let max_value = (1i128 << (bit_bound - 1)) - 1;
        match i32::try_from(value) {
            Ok(number) if value <= max_value && value >= -max_value - 1 => Ok(number),
            _ => {
                let help = Some("raise `@bit_bound`, or lower the value".to_owned());
                self.fail(
                    value_span,
                    format!("the literal's value {value} exceeds {max_value}"),
                    help,
                )
            }
        }
    }

    /// A bitmask after its keyword. Returns its scoped name.
    pub fn bitmask(
        &mut self,
        annotations: Annotations,
        doc: Option<Rc<str>>,
    ) -> ParseResult<String> {
        let (name, span) = self.type_name("the bitmask's name")?;
        let full_name = self.declare(&name, span)?;
        self.expect("{")?;
        let bit_bound = annotations.bit_bound.map_or(DEFAULT_BIT_BOUND, |(bits, _)| bits);

        let mut flags: Vec<(String, u16)> = Vec::new();
        let mut next = 0u16;
        while flags.is_empty() || !self.is_punct("}") {
            let doc = self.doc();
            let flag_annotations = self.annotations()?;
            let (flag, name_span) = self.member_name("a flag", &[",", "}"])?;
            let (position, value_span) = flag_annotations.position.unwrap_or((next, name_span));
            if position >= bit_bound {
                let help = Some("raise `@bit_bound`".to_owned());
                let message = format!("bit {position} is outside the {bit_bound} bits");
                return self.fail(value_span, message, help);
            }
            if flags.iter().any(|(other, taken)| *taken == position || **other == *flag) {
                return self.fail(value_span, format!("bit {position} or `{flag}` is taken"), None);
            }
            self.document(&format!("{full_name}::{flag}"), doc);
            flags.push((flag.to_string(), position));
            next = position + 1;
            if !self.eat(",") {
                break;
            }
        }
        self.expect("}")?;

        self.note_extensibility(&annotations, &full_name);
        self.document(&full_name, doc);
        self.parsed.types.insert(full_name.clone(), Definition::Bitmask { bit_bound, flags });
        Ok(full_name)
    }

    /// A definition does not keep the extensibility of an enumeration or bitmask. Unless that is
    /// final, the type is *inexact*: other vendors announce it with another type hash.
    fn note_extensibility(&mut self, annotations: &Annotations, full_name: &str) {
        if self.saw_default_nested
            || annotations.extensibility.is_some_and(|kind| kind != Extensibility::Final)
        {
            self.parsed.inexact.insert(full_name.to_owned());
        }
    }
}
