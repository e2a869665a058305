//! Generates enumerations, bitmasks and constants.
//!
//! `full_name` is the scoped name in IDL, and `name` the identifier in Rust. The templates spell
//! all paths in full, because the user's IDL may define an `Option` or a `Result` of its own.

use super::name::{doc, ident, quote, variants};
use super::types::{IDL, ModuleGenerator};
use crate::cdr::enumerated::{bitmask_bytes, enum_bytes};
use crate::descriptor::{Definition, Primitive, TypeRef};
use crate::parse::Constant;

/// A literal with one of these names gets no constant, as the enum has such an item already.
const RESERVED_ITEMS: [&str; 4] = ["ALL", "name", "from_i32", "default"];

/// A literal of an enumeration, and the Rust variant that it becomes.
struct EnumMember<'a> {
    literal: &'a str,
    value: i32,
    variant: String,
}

impl ModuleGenerator<'_> {
    /// An enumeration becomes a Rust enum with the same numbers.
    pub fn enumeration(&self, full_name: &str, short_name: &str) -> String {
        let Some(Definition::Enum { bit_bound, literals, default }) = self.definition(full_name)
        else {
            return String::new();
        };
        let names = variants(literals.iter().map(|(literal, _)| literal.as_str()));
        let name = ident(short_name);
        let members: Vec<_> = std::iter::zip(literals, names)
            .map(|((literal, value), variant)| EnumMember { literal, value: *value, variant })
            .collect();

        let mut out = String::new();
        out += &self.enum_declaration(full_name, &name, &members);

        let default = default.as_ref().or(literals.first().map(|(literal, _)| literal));
        let default =
            default.map_or(String::new(), |literal| self.variant_path(full_name, literal));
        emit_line!(
            out,
            "impl ::std::default::Default for {name} {{\n    \
             fn default() -> Self {{ {default} }}\n\
             }}"
        );
        out += &enum_inherent_impl(&name, &members);
        emit_line!(
            out,
            "impl ::std::fmt::Display for {name} {{\n    \
             fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {{ \
             f.pad(self.name()) }}\n\
             }}"
        );
        out += &enum_cdr_impl(full_name, &name, enum_bytes(*bit_bound));
        emit_line!(out, "{IDL}::big_array_element!({name});");
        out
    }

    fn enum_declaration(&self, full_name: &str, name: &str, members: &[EnumMember<'_>]) -> String {
        let mut out = String::new();
        out += &self.type_doc("enum", full_name);
        emit_line!(
            out,
            "#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, \
             {IDL}::serde::Serialize, {IDL}::serde::Deserialize)]\n\
             #[serde(crate = \"{IDL}::serde\")]\n\
             #[repr(i32)]\n\
             pub enum {name} {{"
        );
        for EnumMember { literal, value, variant } in members {
            let text = self.member_doc(full_name, literal);
            out += &doc(text.unwrap_or(&format!("`{literal}`.")), "    ");
            emit_line!(out, "    #[serde(rename = {})]", quote(literal));
            emit_line!(out, "    {variant} = {value},");
        }
        out += "}\n";
        out
    }

    /// A bitmask becomes a wrapped integer, with a constant for each flag.
    pub fn bitmask(&self, full_name: &str, short_name: &str) -> String {
        let Some(Definition::Bitmask { bit_bound, flags }) = self.definition(full_name) else {
            return String::new();
        };
        let name = ident(short_name);
        let bytes = bitmask_bytes(*bit_bound);
        let integer = format!("u{}", bytes * 8);
        let mut out = String::new();
        out += &self.type_doc("bitmask", full_name);
        emit_line!(
            out,
            "#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, \
             {IDL}::serde::Serialize, {IDL}::serde::Deserialize)]\n\
             #[serde(crate = \"{IDL}::serde\", transparent)]\n\
             #[repr(transparent)]\n\
             pub struct {name}(pub {integer});\n\
             impl {name} {{"
        );
        for (flag, position) in flags {
            let text = self.member_doc(full_name, flag);
            out += &doc(text.unwrap_or(&format!("Bit {position}.")), "    ");

            // The type has a method of this name.
            let flag = if flag == "contains" { "contains_".to_owned() } else { ident(flag) };
            emit_line!(out, "    pub const {flag}: Self = Self(1 << {position});");
        }
        emit_line!(
            out,
            "    /// Whether all bits of `other` are set.\n    \
             pub const fn contains(self, other: Self) -> bool {{ self.0 & other.0 == other.0 }}\n\
             }}\n\
             impl ::std::ops::BitOr for {name} {{\n    \
             type Output = Self;\n    \
             fn bitor(self, other: Self) -> Self {{ Self(self.0 | other.0) }}\n\
             }}"
        );
        emit_line!(
            out,
            "impl {IDL}::CdrType for {name} {{\n    \
             const MIN_SIZE: usize = {bytes};\n    \
             #[inline]\n    \
             fn write(&self, w: &mut {IDL}::cdr::Writer<'_>) {{ w.{integer}(self.0); }}\n    \
             #[inline]\n    \
             fn read(r: &mut {IDL}::cdr::Reader<'_>) \
             -> ::std::result::Result<Self, {IDL}::CdrError> {{ r.{integer}().map(Self) }}\n\
             }}"
        );
        emit_line!(out, "{IDL}::big_array_element!({name});");
        out
    }

    /// A constant; `None` if its value has no Rust form.
    pub fn constant(&self, full_name: &str, ty: &TypeRef, value: &Constant) -> Option<String> {
        let short_name = full_name.rsplit("::").next().unwrap_or(full_name);
        let (ty, value) = match (ty, value) {
            (_, Constant::Float(v)) if !v.is_finite() => return None,
            (TypeRef::Primitive(Primitive::F32), Constant::Float(v)) => {
                ("f32".to_owned(), format!("{:?}", *v as f32))
            }
            (_, Constant::Float(v)) => ("f64".to_owned(), format!("{v:?}")),
            (TypeRef::Primitive(_), Constant::Int(v)) => (self.rust_type(ty), v.to_string()),
            (TypeRef::Named(name), Constant::Int(v)) => {
                (self.path(name), format!("{}({v})", self.path(name)))
            }
            (TypeRef::Named(name), Constant::Fixed(number)) => {
                (self.path(name), self.decimal(name, number.units))
            }
            (_, Constant::Bool(v)) => ("bool".to_owned(), v.to_string()),
            (_, Constant::Text(text)) => ("&str".to_owned(), quote(text)),
            (_, Constant::Char(c)) => ("char".to_owned(), format!("{c:?}")),
            (TypeRef::Named(name), Constant::Literal { name: literal, .. }) => {
                (self.path(name), self.variant_path(name, literal))
            }
            _ => return None,
        };
        let name = ident(short_name);
        Some(format!("/// IDL constant `{full_name}`.\npub const {name}: {ty} = {value};\n"))
    }
}

/// Constants with the literals' IDL names, and the conversions to names and from numbers.
fn enum_inherent_impl(name: &str, members: &[EnumMember<'_>]) -> String {
    let mut out = String::new();
    emit_line!(out, "impl {name} {{");
    for EnumMember { literal, variant, .. } in members {
        let alias = ident(literal);
        if alias != *variant && !RESERVED_ITEMS.contains(literal) {
            emit_line!(out, "    /// [`Self::{variant}`] by its IDL name.");
            emit_line!(out, "    pub const {alias}: Self = Self::{variant};");
        }
    }

    let mut paths = Vec::new();
    let mut name_arms = String::new();
    let mut number_arms = String::new();
    for EnumMember { literal, value, variant } in members {
        paths.push(format!("Self::{variant}"));
        name_arms += &format!("Self::{variant} => {}, ", quote(literal));
        number_arms += &format!("{value} => Some(Self::{variant}), ");
    }

    emit_line!(
        out,
        "    /// All literals, in order.\n    pub const ALL: [Self; {}] = [{}];",
        paths.len(),
        paths.join(", ")
    );
    emit_line!(
        out,
        "    /// The IDL literal.\n    \
         pub const fn name(self) -> &'static str {{ match self {{ {name_arms} }} }}"
    );
    emit_line!(
        out,
        "    /// The literal with this number.\n    \
         pub const fn from_i32(value: i32) -> ::std::option::Option<Self> {{ match value {{ \
         {number_arms} _ => None }} }}\n\
         }}"
    );
    out
}

/// The generated reader refuses an unknown number, for which the Rust enum has no variant.
fn enum_cdr_impl(full_name: &str, name: &str, bytes: usize) -> String {
    let integer = format!("i{}", bytes * 8);
    let mut out = String::new();
    emit_line!(
        out,
        "impl {IDL}::CdrType for {name} {{\n    \
         const MIN_SIZE: usize = {};\n    \
         #[inline]\n    \
         fn write(&self, w: &mut {IDL}::cdr::Writer<'_>) {{ \
         w.{integer}(*self as i32 as {integer}); }}\n    \
         #[inline]\n    \
         fn read(r: &mut {IDL}::cdr::Reader<'_>) \
         -> ::std::result::Result<Self, {IDL}::CdrError> {{\n        \
         let value = i32::from(r.{integer}()?);\n        \
         Self::from_i32(value).ok_or_else(|| r.error({IDL}::CdrErrorKind::Enumerator {{ \
         name: {}.to_owned(), value: i64::from(value) }}))\n    \
         }}\n\
         }}",
        bytes,
        quote(full_name)
    );
    out
}
