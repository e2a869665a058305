//! Spells values as Rust expressions: the defaults of types, and the values of `@default`, which a
//! descriptor keeps as JSON.

use serde_json::Value as Json;

use super::name::variants;
use super::types::{ModuleGenerator, nest_in_arrays, rust_primitive};
use crate::descriptor::{Definition, Member, Primitive, TypeRef};
use crate::fixed::FixedType;

impl ModuleGenerator<'_> {
    /// A member's `@default`, or else the default of its type.
    pub fn member_default(&self, member: &Member) -> String {
        match &member.default {
            Some(json) => self.json_value(&member.ty, json),
            None => self.type_default(&member.ty),
        }
    }

    /// The default value of a type as an expression.
    pub fn type_default(&self, ty: &TypeRef) -> String {
        match ty {
            TypeRef::Primitive(Primitive::Bool) => "false".into(),
            TypeRef::Primitive(Primitive::Char | Primitive::WChar) => "'\\0'".into(),
            TypeRef::Primitive(primitive) => format!("0{}", rust_primitive(*primitive)),
            TypeRef::Array { element, dims } => {
                let element_default = self.type_default(element);
                if matches!(**element, TypeRef::Primitive(_)) {
                    return nest_in_arrays(element_default, dims);
                }

                // `[x; N]` would need an element that is `Copy`.
                dims.iter()
                    .rev()
                    .fold(element_default, |inner, _| format!("::std::array::from_fn(|_| {inner})"))
            }
            _ => "::std::default::Default::default()".into(),
        }
    }

    /// A member's `@default` (its JSON form) as an expression.
    pub fn json_value(&self, ty: &TypeRef, json: &Json) -> String {
        match (ty, json) {
            (
                TypeRef::Primitive(primitive @ (Primitive::F32 | Primitive::F64)),
                Json::Number(number),
            ) => {
                let value = number.as_f64().unwrap_or_default();
                format!("{value:?} as {}", rust_primitive(*primitive))
            }
            // JSON has NaN and the infinities as strings.
            (
                TypeRef::Primitive(primitive @ (Primitive::F32 | Primitive::F64)),
                Json::String(name),
            ) => {
                let float = rust_primitive(*primitive);
                match name.as_str() {
                    "NaN" => format!("{float}::NAN"),
                    "Infinity" => format!("{float}::INFINITY"),
                    _ => format!("-{float}::INFINITY"),
                }
            }
            (TypeRef::Primitive(_), Json::Number(number)) => number.to_string(),
            (TypeRef::Primitive(_), Json::Bool(flag)) => flag.to_string(),
            (TypeRef::Primitive(_), Json::String(text)) => {
                format!("{:?}", text.chars().next().unwrap_or('\0'))
            }
            (TypeRef::String { .. } | TypeRef::WString { .. }, Json::String(text)) => {
                format!("::std::string::String::from({text:?})")
            }
            (TypeRef::Named(name), Json::String(text))
                if let Some(fixed) = FixedType::named(name) =>
            {
                self.decimal(name, fixed.parse(text).unwrap_or_default().units)
            }
            (TypeRef::Named(name), Json::String(literal)) => self.variant_path(name, literal),
            (TypeRef::Named(name), Json::Number(number)) => {
                format!("{}({number})", self.path(name))
            }
            (TypeRef::Array { element, dims }, Json::Array(items)) => {
                // Each item is an array with one dimension less.
                let inner = match dims.split_first() {
                    Some((_, [])) | None => (**element).clone(),
                    Some((_, rest)) => {
                        TypeRef::Array { element: element.clone(), dims: rest.to_vec() }
                    }
                };
                let items: Vec<_> =
                    items.iter().map(|item| self.json_value(&inner, item)).collect();
                format!("[{}]", items.join(", "))
            }
            (TypeRef::Sequence { element, .. }, Json::Array(items)) => {
                let items: Vec<_> =
                    items.iter().map(|item| self.json_value(element, item)).collect();
                format!("vec![{}]", items.join(", "))
            }
            _ => self.type_default(ty),
        }
    }

    /// A value of the `fixed` of this name, as a constant expression. The parser has checked that
    /// it fits.
    pub fn decimal(&self, name: &str, units: i128) -> String {
        format!("<{}>::from_units({units}).unwrap()", self.path(name))
    }

    /// Path of an enumeration's variant.
    pub fn variant_path(&self, name: &str, literal: &str) -> String {
        let Some(Definition::Enum { literals, .. }) = self.definition(name) else {
            return self.type_default(&TypeRef::Named(name.to_owned()));
        };
        let variants = variants(literals.iter().map(|(known, _)| known.as_str()));
        let index = literals.iter().position(|(known, _)| known == literal).unwrap_or(0);
        let variant = variants.get(index).cloned().unwrap_or_default();
        format!("{}::{variant}", self.path(name))
    }
}
