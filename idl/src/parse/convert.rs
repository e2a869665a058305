//! Converts a constant to the type that a `const`, a case label or a `@default` requires, and
//! checks its range.

use super::Constant;
use super::constant::describe;
use super::cursor::{ParseResult, Parser};
use super::source::Span;
use crate::descriptor::{Definition, Primitive, TypeRef};
use crate::fixed::FixedType;

/// The converted value, or what the type takes instead.
type Conversion = Result<Constant, ExpectedValue>;

/// The words that follow "expected" in the error.
struct ExpectedValue(String);

fn expected(description: impl Into<String>) -> Conversion {
    Err(ExpectedValue(description.into()))
}

impl Parser<'_> {
    /// Converts a value to a type, or reports at `span` that it does not fit.
    pub fn convert(&mut self, value: Constant, ty: &TypeRef, span: Span) -> ParseResult<Constant> {
        let found = describe(&value);
        let conversion = match ty {
            TypeRef::Primitive(primitive) => convert_to_primitive(value, *primitive),
            TypeRef::String { bound } | TypeRef::WString { bound } => {
                convert_to_string(value, ty, *bound)
            }
            TypeRef::Named(name) => match FixedType::named(name) {
                Some(fixed) => convert_to_fixed(value, fixed),
                None => self.convert_to_named(value, name),
            },
            TypeRef::Sequence { .. } | TypeRef::Array { .. } => expected("no value"),
        };
        match conversion {
            Ok(value) => Ok(value),
            Err(ExpectedValue(expected)) => {
                self.fail(span, format!("expected {expected}, found {found}"), None)
            }
        }
    }

    /// Only enumerations and bitmasks have constants.
    fn convert_to_named(&self, value: Constant, type_name: &str) -> Conversion {
        match &value {
            Constant::Literal { enumeration, .. } if enumeration == type_name => Ok(value),
            // Two enumerations share the literal's name, and the lookup found the other one's.
            Constant::Literal { name, .. }
                if let Some(literal) = self.literal_constant(type_name, name) =>
            {
                Ok(literal)
            }
            Constant::Int(bits) => match self.definition_of(type_name) {
                Some(Definition::Bitmask { bit_bound, .. }) => {
                    // From 127 bits on the shift would overflow, and every `i128` is small enough.
                    let fits = *bits >= 0 && (*bit_bound >= 127 || *bits < 1i128 << *bit_bound);
                    if fits { Ok(value) } else { expected(format!("{bit_bound} bits")) }
                }
                _ => expected(format!("a literal of `{type_name}`")),
            },
            _ => expected(format!("a value of `{type_name}`")),
        }
    }
}

fn convert_to_primitive(value: Constant, primitive: Primitive) -> Conversion {
    use Primitive::{Bool, Char, F32, F64, WChar};
    match (primitive, &value) {
        (F32 | F64, Constant::Int(number)) => Ok(Constant::Float(*number as f64)),
        (F32 | F64, Constant::Float(_)) => Ok(value),
        (F32 | F64, Constant::Fixed(number)) => Ok(Constant::Float(number.to_f64())),
        (Bool, _) if let Some(flag) = value.boolean() => Ok(Constant::Bool(flag)),
        (Bool, Constant::Int(number @ (0 | 1))) => Ok(Constant::Bool(*number == 1)),
        (Char | WChar, Constant::Char(_)) => Ok(value),
        (_, Constant::Int(number)) => match integer_range(primitive) {
            Some((low, high)) if (low..=high).contains(number) => Ok(value),
            Some((low, high)) => expected(format!("a number between {low} and {high}")),
            None => expected("another kind of value"),
        },
        (Bool, _) => expected("TRUE or FALSE"),
        (Char | WChar, _) => expected("a character"),
        _ => expected("a number"),
    }
}

fn convert_to_string(value: Constant, ty: &TypeRef, bound: Option<u32>) -> Conversion {
    let Constant::Text(text) = &value else { return expected("a string") };
    match bound {
        Some(bound) if string_length(text, ty) > bound as usize => {
            expected(format!("at most {bound} characters"))
        }
        _ => Ok(value),
    }
}

fn convert_to_fixed(value: Constant, fixed: FixedType) -> Conversion {
    let number = match value {
        Constant::Float(number) => fixed.of_float(number).ok(),
        _ => value.decimal().and_then(|number| fixed.fit(number)),
    };
    match number {
        Some(number) => Ok(Constant::Fixed(number)),
        None => expected(fixed.expected()),
    }
}

/// A text's length as the bound of its type counts: bytes, or UTF-16 units of a `wstring`.
pub(crate) fn string_length(text: &str, ty: &TypeRef) -> usize {
    match ty {
        TypeRef::WString { .. } => text.encode_utf16().count(),
        _ => text.len(),
    }
}

/// Lowest and highest value of an integer type.
pub(crate) fn integer_range(primitive: Primitive) -> Option<(i128, i128)> {
    Some(match primitive {
        Primitive::U8 | Primitive::Octet => (0, u8::MAX.into()),
        Primitive::I8 => (i8::MIN.into(), i8::MAX.into()),
        Primitive::I16 => (i16::MIN.into(), i16::MAX.into()),
        Primitive::U16 => (0, u16::MAX.into()),
        Primitive::I32 => (i32::MIN.into(), i32::MAX.into()),
        Primitive::U32 => (0, u32::MAX.into()),
        Primitive::I64 => (i64::MIN.into(), i64::MAX.into()),
        Primitive::U64 => (0, u64::MAX.into()),
        _ => return None,
    })
}
