//! Generates a Rust enum for an IDL union, with a variant per member.
//!
//! A case with one label becomes `Name(value)`. Any other must remember its label, and becomes
//! `Name { discriminator, value }`. A union without `default` also gets `Unset { discriminator }`,
//! for the discriminators that choose no member. `union_cdr` generates the encoding.

use super::name::{doc, ident, quote, variants};
use super::types::{IDL, ModuleGenerator, is_big_array};
use crate::descriptor::{Case, Definition, Extensibility, Primitive, TypeRef};
use crate::error::IdlError;

/// A union as the generated enum has it.
pub(super) struct UnionShape<'a> {
    /// The identifier in Rust.
    pub name: String,
    pub extensibility: Extensibility,
    pub discriminator: &'a TypeRef,
    pub discriminator_is_key: bool,
    pub variants: Vec<UnionVariant<'a>>,
}

impl UnionShape<'_> {
    pub fn default_variant(&self) -> Option<&UnionVariant<'_>> {
        self.variants.iter().find(|variant| variant.case.is_default)
    }
}

pub(super) struct UnionVariant<'a> {
    pub name: String,
    pub case: &'a Case,
}

impl UnionVariant<'_> {
    /// Whether the variant alone determines the discriminator, and so does not store it.
    pub fn has_single_label(&self) -> bool {
        self.case.labels.len() == 1 && !self.case.is_default
    }
}

fn union_variants(cases: &[Case]) -> Vec<UnionVariant<'_>> {
    let names = variants(cases.iter().map(|case| case.member.name.as_str()));
    let names = names.into_iter().map(|name| if name == "Unset" { name + "_" } else { name });
    names.zip(cases).map(|(name, case)| UnionVariant { name, case }).collect()
}

impl ModuleGenerator<'_> {
    /// A union with all its implementations.
    pub fn union(&self, full_name: &str, short_name: &str) -> Result<String, IdlError> {
        let Some(Definition::Union { extensibility, discriminator, discriminator_is_key, cases }) =
            self.definition(full_name)
        else {
            return Ok(String::new());
        };
        let union = UnionShape {
            name: ident(short_name),
            extensibility: *extensibility,
            discriminator,
            discriminator_is_key: *discriminator_is_key,
            variants: union_variants(cases),
        };
        let name = &union.name;

        let mut out = String::new();
        self.union_declaration(full_name, &union, &mut out);
        let default = self.default_discriminator(discriminator);
        emit_line!(
            out,
            "impl ::std::default::Default for {name} {{\n    \
             fn default() -> Self {{ Self::with_discriminator({default}) }}\n\
             }}"
        );

        emit_line!(out, "impl {name} {{");
        self.discriminator_fn(&union, &mut out);
        self.with_discriminator_fn(&union, &mut out);
        out += "}\n";

        out += &self.union_cdr_impl(&union);
        out += &self.type_support_impl(full_name, name, *extensibility, &[])?;
        emit_line!(out, "{IDL}::big_array_element!({name});");
        Ok(out)
    }

    fn union_declaration(&self, full_name: &str, union: &UnionShape<'_>, out: &mut String) {
        let name = &union.name;
        let discriminator_type = self.rust_type(union.discriminator);
        *out += &self.type_doc("union", full_name);
        let copy = if self.is_copy(&TypeRef::Named(full_name.to_owned())) { "Copy, " } else { "" };
        emit_line!(
            out,
            "#[derive(Clone, {copy}Debug, PartialEq, {IDL}::serde::Serialize, \
             {IDL}::serde::Deserialize)]\n\
             #[serde(crate = \"{IDL}::serde\")]\n\
             pub enum {name} {{"
        );

        for variant in &union.variants {
            let member = &variant.case.member;
            let text = self.member_doc(full_name, &member.name);
            *out += &doc(text.unwrap_or(&format!("`{}`.", member.name)), "    ");
            let ty = self.rust_type(&member.ty);
            let serde_with = if is_big_array(&member.ty) {
                format!("#[serde(with = \"{IDL}::typed::big_array\")] ")
            } else {
                String::new()
            };
            emit_line!(out, "    #[serde(rename = {})]", quote(&member.name));
            if variant.has_single_label() {
                emit_line!(out, "    {}({serde_with}{ty}),", variant.name);
            } else {
                emit_line!(
                    out,
                    "    {} {{\n        \
                     /// Which of its labels.\n        \
                     discriminator: {discriminator_type},\n        \
                     /// The value.\n        \
                     {serde_with}value: {ty},\n    \
                     }},",
                    variant.name
                );
            }
        }
        if union.default_variant().is_none() {
            emit_line!(
                out,
                "    /// A discriminator without a member.\n    \
                 Unset {{\n        \
                 /// It.\n        \
                 discriminator: {discriminator_type},\n    \
                 }},"
            );
        }
        *out += "}\n";
    }

    fn discriminator_fn(&self, union: &UnionShape<'_>, out: &mut String) {
        let discriminator_type = self.rust_type(union.discriminator);
        emit_line!(
            out,
            "    /// What chooses the member.\n    \
             pub fn discriminator(&self) -> {discriminator_type} {{\n        \
             match self {{"
        );
        for variant in &union.variants {
            let name = &variant.name;
            if variant.has_single_label() {
                let label = self.label(union.discriminator, variant.case.labels[0]);
                emit_line!(out, "            Self::{name}(_) => {label},");
            } else {
                emit_line!(
                    out,
                    "            Self::{name} {{ discriminator, .. }} => *discriminator,"
                );
            }
        }
        if union.default_variant().is_none() {
            *out += "            Self::Unset { discriminator } => *discriminator,\n";
        }
        *out += "        }\n    }\n\n";
    }

    fn with_discriminator_fn(&self, union: &UnionShape<'_>, out: &mut String) {
        let discriminator_type = self.rust_type(union.discriminator);
        emit_line!(
            out,
            "    /// The member this chooses, with its default value.\n    \
             #[allow(unreachable_patterns)]\n    \
             pub fn with_discriminator(discriminator: {discriminator_type}) -> Self {{\n        \
             match discriminator {{"
        );
        for variant in &union.variants {
            let value = self.member_default(&variant.case.member);
            let constructor = if variant.has_single_label() {
                format!("Self::{}({value})", variant.name)
            } else {
                format!("Self::{} {{ discriminator, value: {value} }}", variant.name)
            };
            if let Some(pattern) = self.label_pattern(union, variant) {
                emit_line!(out, "            {pattern} => {constructor},");
            }
        }

        let fallback = match union.default_variant() {
            Some(variant) => {
                let value = self.member_default(&variant.case.member);
                format!("Self::{} {{ discriminator, value: {value} }}", variant.name)
            }
            None => "Self::Unset { discriminator }".to_owned(),
        };
        emit_line!(out, "            _ => {fallback},\n        }}\n    }}");
    }

    /// A variant's labels as a Rust pattern. `None` if it has only `default`.
    pub(super) fn label_pattern(
        &self,
        union: &UnionShape<'_>,
        variant: &UnionVariant<'_>,
    ) -> Option<String> {
        let labels: Vec<_> = variant
            .case
            .labels
            .iter()
            .map(|label| self.label(union.discriminator, *label))
            .collect();
        if labels.is_empty() { None } else { Some(labels.join(" | ")) }
    }

    /// Spells a label, which is kept as a number, as a value of the discriminator's type.
    fn label(&self, discriminator: &TypeRef, label: i64) -> String {
        match discriminator {
            TypeRef::Primitive(Primitive::Bool) => (label != 0).to_string(),
            TypeRef::Primitive(Primitive::Char | Primitive::WChar) => {
                let c = u32::try_from(label).ok().and_then(char::from_u32);
                format!("{:?}", c.unwrap_or('\0'))
            }
            TypeRef::Named(name) => match self.definition(name) {
                Some(Definition::Enum { literals, .. }) => {
                    let found = literals.iter().find(|(_, number)| i64::from(*number) == label);
                    found.map_or_else(String::new, |(literal, _)| self.variant_path(name, literal))
                }
                _ => label.to_string(),
            },
            _ => label.to_string(),
        }
    }

    fn default_discriminator(&self, discriminator: &TypeRef) -> String {
        match discriminator {
            TypeRef::Primitive(Primitive::Bool) => "false".into(),
            TypeRef::Primitive(Primitive::Char | Primitive::WChar) => "'\\0'".into(),
            TypeRef::Primitive(_) => "0".into(),
            _ => "::std::default::Default::default()".into(),
        }
    }
}
