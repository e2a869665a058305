//! Generates `impl CdrType` for a union: its discriminator, followed by the member that it chooses.
//!
//! In the generated code `w` is the writer, `r` the reader, `d` the discriminator, and `p` a
//! parameter of a mutable union, whose discriminator has the id 0. A member that was not sent takes
//! its default, and its memory is *charged* to the reader's budget.

use super::name::quote;
use super::types::{IDL, ModuleGenerator};
use super::unions::{UnionShape, UnionVariant};
use super::value_cdr::{WireForm, framed};
use crate::descriptor::Extensibility;

impl ModuleGenerator<'_> {
    pub(super) fn union_cdr_impl(&self, union: &UnionShape<'_>) -> String {
        let name = &union.name;
        let min_size = match union.extensibility {
            Extensibility::Final => self.min_size(union.discriminator),
            Extensibility::Appendable => "0".into(),
            Extensibility::Mutable => "4".into(),
        };

        let mut out = String::new();
        emit_line!(
            out,
            "impl {IDL}::CdrType for {name} {{\n    \
             const MIN_SIZE: usize = {min_size};"
        );
        out += &self.union_write_fn(union);
        out += &match union.extensibility {
            Extensibility::Mutable => self.mutable_union_read_fn(union),
            _ => self.union_read_fn(union),
        };
        if union.discriminator_is_key {
            out += &self.union_key_fns(union);
        }
        out += &self.union_validate_fn(union);
        out += "}\n";
        out
    }

    fn union_write_fn(&self, union: &UnionShape<'_>) -> String {
        let is_mutable = union.extensibility == Extensibility::Mutable;
        let mut write_discriminator = self.write_value(union.discriminator, "d", WireForm::Sample);
        if is_mutable {
            write_discriminator =
                self.as_parameter(0, true, union.discriminator, &write_discriminator);
        }

        let mut body = format!(
            "        let d = self.discriminator();\n        \
             {write_discriminator}\n        \
             match self {{\n"
        );
        for variant in &union.variants {
            let member = &variant.case.member;
            let mut write = self.write_value(&member.ty, "(*value)", WireForm::Sample);
            if is_mutable {
                write = self.as_parameter(member.id, member.must_understand, &member.ty, &write);
            }
            let pattern = value_pattern(variant);
            emit_line!(body, "            Self::{pattern} => {{ {write} }}");
        }
        body += "            _ => {}\n        }\n";

        let body = framed(union.extensibility, &body);
        format!(
            "    #[allow(unreachable_patterns)]\n    \
             fn write(&self, w: &mut {IDL}::cdr::Writer<'_>) {{\n\
             {body}    }}\n"
        )
    }

    fn union_read_fn(&self, union: &UnionShape<'_>) -> String {
        let appendable = union.extensibility == Extensibility::Appendable;
        let mut out = format!(
            "    #[allow(unreachable_patterns)]\n    \
             fn read(r: &mut {IDL}::cdr::Reader<'_>) \
             -> ::std::result::Result<Self, {IDL}::CdrError> {{\n        \
             #[allow(unused_imports)]\n        \
             use {IDL}::cdr::Within as _;\n"
        );
        if appendable {
            out += "        let open = r.begin_delimited()?;\n";
        }
        emit_line!(
            out,
            "        let d = {}.within(\"$discriminator\")?;\n        \
             let value = match d {{",
            self.read_value(union.discriminator, WireForm::Sample)
        );
        if appendable {
            out += "            d if r.at_end() => { r.charge(::std::mem::size_of::<Self>())?; \
                    Self::with_discriminator(d) }\n";
        }

        for variant in &union.variants {
            if let Some(pattern) = self.label_pattern(union, variant) {
                emit_line!(out, "            {pattern} => {},", self.read_variant(variant));
            }
        }
        match union.default_variant() {
            Some(variant) => {
                emit_line!(out, "            _ => {},", self.read_variant(variant));
            }
            None => out += "            _ => Self::Unset { discriminator: d },\n",
        }

        out += "        };\n";
        if appendable {
            out += "        r.end_delimited(open);\n";
        }
        out += "        Ok(value)\n    }\n";
        out
    }

    fn mutable_union_read_fn(&self, union: &UnionShape<'_>) -> String {
        let discriminator_type = self.rust_type(union.discriminator);
        let mut out = format!(
            "    #[allow(unreachable_patterns)]\n    \
             fn read(r: &mut {IDL}::cdr::Reader<'_>) \
             -> ::std::result::Result<Self, {IDL}::CdrError> {{\n        \
             use {IDL}::cdr::Within as _;\n        \
             let open = r.begin_parameters()?;\n        \
             let mut chosen: ::std::option::Option<{discriminator_type}> = None;\n        \
             let mut value: ::std::option::Option<Self> = None;\n        \
             while let Some(p) = r.next_parameter()? {{\n            \
             match (chosen, p.id) {{\n                \
             (_, 0) => chosen = Some({}.within(\"$discriminator\")?),\n",
            self.read_value(union.discriminator, WireForm::Sample)
        );
        for variant in &union.variants {
            let member = &variant.case.member;
            let constructor = self.read_variant(variant);
            if let Some(pattern) = self.label_pattern(union, variant) {
                // `d @ 1 | 2` would bind `d` for the first label only.
                let pattern = if pattern.contains('|') { format!("({pattern})") } else { pattern };
                emit_line!(
                    out,
                    "                (Some(d @ {pattern}), {}) => value = Some({constructor}),",
                    member.id
                );
            }
        }

        if let Some(variant) = union.default_variant() {
            let member = &variant.case.member;
            emit_line!(
                out,
                "                (Some(d), {}) => value = Some({}),",
                member.id,
                self.read_variant(variant)
            );
        }
        emit_line!(
            out,
            "                _ => {{}}\n            \
             }}\n            \
             r.end_parameter(&open, p);\n        \
             }}\n        \
             r.end_parameters(open);\n        \
             match (value, chosen) {{\n            \
             (Some(value), _) => Ok(value),\n            \
             (None, Some(d)) => {{ r.charge(::std::mem::size_of::<Self>())?; \
             Ok(Self::with_discriminator(d)) }}\n            \
             (None, None) => \
             Err(r.error({IDL}::CdrErrorKind::KeyMissing).within(\"$discriminator\")),\n        \
             }}\n    \
             }}"
        );
        out
    }

    /// The expression that reads a member, and makes its variant.
    fn read_variant(&self, variant: &UnionVariant<'_>) -> String {
        let member = &variant.case.member;
        let read = format!(
            "{}.within({})?",
            self.read_value(&member.ty, WireForm::Sample),
            quote(&member.name)
        );
        if variant.has_single_label() {
            format!("Self::{}({read})", variant.name)
        } else {
            format!("Self::{} {{ discriminator: d, value: {read} }}", variant.name)
        }
    }

    /// The methods for a key that is the discriminator alone.
    fn union_key_fns(&self, union: &UnionShape<'_>) -> String {
        let mut out = String::new();
        let write = self.write_value(union.discriminator, "d", WireForm::Sample);
        let read = self.read_value(union.discriminator, WireForm::Sample);
        emit_line!(
            out,
            "    fn write_key(&self, w: &mut {IDL}::cdr::Writer<'_>) {{ \
             let d = self.discriminator(); {write} }}\n    \
             fn read_key(r: &mut {IDL}::cdr::Reader<'_>) \
             -> ::std::result::Result<Self, {IDL}::CdrError> {{ \
             {read}.map(Self::with_discriminator) }}"
        );
        out
    }

    /// The method that checks bounds, or nothing if no member has any.
    fn union_validate_fn(&self, union: &UnionShape<'_>) -> String {
        let mut checks = String::new();
        for variant in &union.variants {
            let Some(check) = self.check_value(&variant.case.member.ty, "(*value)") else {
                continue;
            };
            let pattern = value_pattern(variant);
            let path = quote(&variant.case.member.name);
            emit_line!(
                checks,
                "            Self::{pattern} => (|| \
                 -> ::std::result::Result<(), {IDL}::CdrError> {{ \
                 {check} Ok(()) }})().within({path}),"
            );
        }

        let mut out = String::new();
        if !checks.is_empty() {
            emit_line!(
                out,
                "    #[allow(unreachable_patterns)]\n    \
                 fn validate(&self) -> ::std::result::Result<(), {IDL}::CdrError> {{\n        \
                 use {IDL}::cdr::Within as _;\n        \
                 match self {{\n\
                 {checks}            _ => Ok(()),\n        \
                 }}\n    \
                 }}"
            );
        }
        out
    }
}

/// The pattern that binds a variant's member to `value`.
fn value_pattern(variant: &UnionVariant<'_>) -> String {
    if variant.has_single_label() {
        format!("{}(value)", variant.name)
    } else {
        format!("{} {{ value, .. }}", variant.name)
    }
}
