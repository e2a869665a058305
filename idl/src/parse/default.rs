//! Converts the value of `@default(…)` to the JSON in which a descriptor keeps it.
//!
//! The annotation precedes the member's type, so a *bare word* in it, one that names nothing in
//! scope, is resolved only here. It arrives as a literal whose enumeration is empty.

use serde_json::Value as Json;

use super::annotate::Annotations;
use super::constant::boolean;
use super::cursor::{ParseResult, Parser};
use super::source::Span;
use super::{Constant, ros};
use crate::descriptor::{Definition, Primitive, TypeRef};

impl Parser<'_> {
    /// A member's `@default`, if it has one, checked against its type.
    pub fn default_json(
        &mut self,
        annotations: &Annotations,
        ty: &TypeRef,
    ) -> ParseResult<Option<Json>> {
        let Some((mut value, span)) = annotations.default.clone() else { return Ok(None) };

        // rosidl writes the default of a list as a string.
        if let Constant::Text(text) = &value
            && matches!(ty, TypeRef::Array { .. } | TypeRef::Sequence { .. })
        {
            return self.list_default(text, ty, span).map(Some);
        }

        if let Constant::Literal { enumeration, name: word, .. } = &value
            && enumeration.is_empty()
        {
            match ty {
                TypeRef::Named(type_name) => value = self.resolve_literal(word, type_name, span)?,
                TypeRef::Primitive(Primitive::F32 | Primitive::F64)
                    if word == "nan" || word == "inf" =>
                {
                    return Ok(ros::float(word));
                }
                // The conversion below understands `true` and `false` in any case.
                _ if boolean(word).is_some() => {}
                _ => return self.fail(span, format!("unknown constant `{word}`"), None),
            }
        }

        let value = self.convert(value, ty, span)?;
        Ok(to_json(value, ty))
    }

    fn list_default(&mut self, text: &str, ty: &TypeRef, span: Span) -> ParseResult<Json> {
        if let Some(list) = ros::literal(text, ty) {
            return Ok(list);
        }
        let help = Some("write it like \"(1, 2, 3)\"".to_owned());
        self.fail(span, format!("`{text}` is not a valid list for this member"), help)
    }

    fn resolve_literal(
        &mut self,
        word: &str,
        type_name: &str,
        span: Span,
    ) -> ParseResult<Constant> {
        if let Some(literal) = self.literal_constant(type_name, word) {
            return Ok(literal);
        }
        let Some(Definition::Enum { literals, .. }) = self.definition_of(type_name) else {
            return self.fail(span, format!("unknown constant `{word}`"), None);
        };
        let help = Self::did_you_mean(word, literals.iter().map(|(name, _)| name.as_str()));
        self.fail(span, format!("`{word}` is not a literal of `{type_name}`"), help)
    }
}

/// The JSON form of a value that fits its type.
fn to_json(value: Constant, ty: &TypeRef) -> Option<Json> {
    Some(match value {
        Constant::Int(number) => match i64::try_from(number) {
            Ok(signed) => signed.into(),
            Err(_) => (number as u64).into(),
        },
        Constant::Float(number) => {
            let is_single = *ty == TypeRef::Primitive(Primitive::F32);
            let rounded = if is_single { f64::from(number as f32) } else { number };
            ros::float(&rounded.to_string())?
        }
        Constant::Fixed(number) => number.to_string().into(),
        Constant::Bool(flag) => flag.into(),
        Constant::Text(text) => text.into(),
        Constant::Char(character) => character.to_string().into(),
        Constant::Literal { name, .. } => name.into(),
    })
}
