//! Generates a Rust struct for an IDL struct: its declaration and `Default` here, and its other
//! traits through `struct_cdr` and `topic`. Inherited members become fields of the derived struct.
//!
//! `full_name` is the scoped name in IDL, and `name` the identifier in Rust. A *plain* struct's
//! memory is its own CDR encoding.

use super::name::{doc, ident, quote};
use super::types::{IDL, ModuleGenerator, is_big_array};
use crate::descriptor::{Definition, Member, TypeRef};
use crate::error::IdlError;

impl ModuleGenerator<'_> {
    /// A struct with all its implementations.
    pub fn structure(&self, full_name: &str, short_name: &str) -> Result<String, IdlError> {
        let Some(Definition::Struct { extensibility, .. }) = self.definition(full_name) else {
            return Ok(String::new());
        };
        let members = self.all_members(full_name);
        let name = ident(short_name);
        let is_plain = self.plain_layout(&TypeRef::Named(full_name.to_owned())).is_some();

        let mut out = String::new();
        self.struct_declaration(full_name, &name, &members, is_plain, &mut out);
        self.struct_default_impl(&name, &members, &mut out);

        out += &self.struct_cdr_impl(&name, *extensibility, &members);
        out += &self.type_support_impl(full_name, &name, *extensibility, &members)?;
        if is_plain {
            emit_line!(
                out,
                "// SAFETY: `repr(C)`; integers and floats only, each at its natural alignment, \
                 no padding (checked by the\n\
                 // generator): the memory is the XCDR1 little-endian body.\n\
                 #[cfg(target_endian = \"little\")]\n\
                 unsafe impl {IDL}::PlainCdr for {name} {{}}"
            );
        }
        emit_line!(out, "{IDL}::big_array_element!({name});");
        Ok(out)
    }

    fn struct_declaration(
        &self,
        full_name: &str,
        name: &str,
        members: &[&Member],
        is_plain: bool,
        out: &mut String,
    ) {
        *out += &self.type_doc("struct", full_name);
        let copy =
            if members.iter().all(|member| self.is_copy(&member.ty)) { "Copy, " } else { "" };
        let repr = if is_plain { "#[repr(C)]\n" } else { "" };
        emit_line!(
            out,
            "#[derive(Clone, {copy}Debug, PartialEq, {IDL}::serde::Serialize, \
             {IDL}::serde::Deserialize)]\n\
             #[serde(crate = \"{IDL}::serde\", default)]\n\
             {repr}pub struct {name} {{"
        );
        for member in members {
            self.field_declaration(full_name, member, out);
        }
        *out += "}\n";
    }

    fn field_declaration(&self, full_name: &str, member: &Member, out: &mut String) {
        let mut text = match self.member_doc(full_name, &member.name) {
            Some(text) => text.to_owned(),
            None => format!("`{}`", member.name),
        };
        if member.key {
            text += " (key)";
        }
        if let Some(unit) = &member.unit {
            text += &format!(" ({unit})");
        }
        *out += &doc(&text, "    ");

        if is_big_array(&member.ty) && !member.optional {
            emit_line!(out, "    #[serde(with = \"{IDL}::typed::big_array\")]");
        } else if is_big_array(&member.ty) {
            emit_line!(out, "    #[serde(with = \"{IDL}::typed::big_array::option\")]");
        }

        // serde drops the `r#` of a raw identifier by itself, but not the `_` of `self_`.
        let field = ident(&member.name);
        if field != member.name && !field.starts_with("r#") {
            emit_line!(out, "    #[serde(rename = {})]", quote(&member.name));
        }
        emit_line!(out, "    pub {field}: {},", self.field_type(member));
    }

    fn field_type(&self, member: &Member) -> String {
        let ty = self.rust_type(&member.ty);
        if member.optional { format!("::std::option::Option<{ty}>") } else { ty }
    }

    fn struct_default_impl(&self, name: &str, members: &[&Member], out: &mut String) {
        emit_line!(
            out,
            "impl ::std::default::Default for {name} {{\n    \
             fn default() -> Self {{\n        \
             Self {{"
        );
        for member in members {
            let value =
                if member.optional { "None".to_owned() } else { self.member_default(member) };
            emit_line!(out, "            {}: {value},", ident(&member.name));
        }
        *out += "        }\n    }\n}\n";
    }
}
