//! Generates `impl CdrType` for a struct: the methods that write, read and validate it.
//!
//! In the generated code `w` is the writer, `r` the reader, and `p` a parameter: a member of a
//! mutable struct, with its header. A reader *charges* the memory of missing members to a budget,
//! so that a small payload cannot cause huge defaults.

use super::name::{ident, quote};
use super::types::{IDL, ModuleGenerator};
use super::value_cdr::{WireForm, framed};
use crate::descriptor::{Definition, Extensibility, Member, TypeRef};

impl ModuleGenerator<'_> {
    pub fn struct_cdr_impl(
        &self,
        name: &str,
        extensibility: Extensibility,
        members: &[&Member],
    ) -> String {
        let min_size = self.struct_min_size(extensibility, members);
        let mut out = String::new();
        emit_line!(
            out,
            "impl {IDL}::CdrType for {name} {{\n    \
             const MIN_SIZE: usize = {min_size};"
        );
        out += &self.write_fn(extensibility, members, WireForm::Sample);
        out += &self.read_fn(extensibility, members, members, WireForm::Sample);

        // A struct that marks no key belongs to a key with all its members. The trait's defaults do
        // that, which is enough unless a member has a key form of its own.
        let keyed = members.iter().any(|member| member.key);
        if keyed || members.iter().any(|member| self.holds_aggregate(&member.ty)) {
            let keys: Vec<&Member> =
                members.iter().copied().filter(|member| member.key || !keyed).collect();
            out += &self.write_key_fn(extensibility, &keys);
            out += &self.read_fn(extensibility, &keys, members, WireForm::Key);
        }

        out += &self.validate_fn(members);
        out += "}\n";
        out
    }

    /// Whether a type is a struct or union, or a collection of them.
    fn holds_aggregate(&self, ty: &TypeRef) -> bool {
        let definition = ty.named().and_then(|name| self.definition(name));
        matches!(definition, Some(Definition::Struct { .. } | Definition::Union { .. }))
    }

    /// The fewest bytes on the wire, as an expression.
    fn struct_min_size(&self, extensibility: Extensibility, members: &[&Member]) -> String {
        match extensibility {
            Extensibility::Final if members.is_empty() => "0".to_owned(),
            Extensibility::Final => {
                let sizes = members.iter().map(|member| {
                    if member.optional { "1".to_owned() } else { self.min_size(&member.ty) }
                });
                sizes.collect::<Vec<_>>().join(" + ")
            }
            // All members may be missing, but a parameter list keeps its delimiter or end marker.
            Extensibility::Appendable => "0".to_owned(),
            Extensibility::Mutable => "4".to_owned(),
        }
    }

    fn write_fn(
        &self,
        extensibility: Extensibility,
        members: &[&Member],
        form: WireForm,
    ) -> String {
        let function = form.write_method();
        let body = self.write_members(extensibility, members, form);
        format!(
            "    #[inline]\n    \
             fn {function}(&self, w: &mut {IDL}::cdr::Writer<'_>) {{\n\
             {body}    }}\n"
        )
    }

    /// Keys are hashed in the order of their ids, and sent in the order of their definition.
    fn write_key_fn(&self, extensibility: Extensibility, keys: &[&Member]) -> String {
        let mut sorted = keys.to_vec();
        sorted.sort_by_key(|member| member.id);
        let is_in_id_order =
            sorted.iter().map(|member| member.id).eq(keys.iter().map(|member| member.id));
        if is_in_id_order {
            return self.write_fn(extensibility, keys, WireForm::Key);
        }

        let defined = self.write_members(extensibility, keys, WireForm::Key);
        let hashed = self.write_members(extensibility, &sorted, WireForm::Key);
        format!(
            "    fn write_key(&self, w: &mut {IDL}::cdr::Writer<'_>) {{\n        \
             if w.is_for_key_hash() {{\n\
             {hashed}        return;\n        \
             }}\n\
             {defined}    }}\n"
        )
    }

    /// The statements that write these members in this order, within the struct's framing.
    fn write_members(
        &self,
        extensibility: Extensibility,
        members: &[&Member],
        form: WireForm,
    ) -> String {
        let is_mutable = extensibility == Extensibility::Mutable;
        let mut body = String::new();
        for member in members {
            let line = self.write_member(member, is_mutable, form);
            emit_line!(body, "        {line}");
        }
        framed(extensibility, &body)
    }

    fn write_member(&self, member: &Member, is_mutable: bool, form: WireForm) -> String {
        let Member { id, must_understand, ty, .. } = member;
        let place = format!("self.{}", ident(&member.name));
        let mut write = self.write_value(ty, if member.optional { "(*v)" } else { &place }, form);
        if is_mutable {
            write = self.as_parameter(*id, *must_understand, ty, &write);
        }
        if !member.optional {
            return write;
        }

        // A mutable struct just leaves an absent member out. The others say whether it is there.
        let write = format!("if let Some(v) = &{place} {{ {write} }}");
        if is_mutable {
            return write;
        }
        format!(
            "let o = w.begin_optional({id}, {must_understand}, {place}.is_some()); \
             {write} w.end_optional(o);"
        )
    }

    /// The method that reads `members`. The rest of `all_members` keep their defaults.
    fn read_fn(
        &self,
        extensibility: Extensibility,
        members: &[&Member],
        all_members: &[&Member],
        form: WireForm,
    ) -> String {
        let function = form.read_method();
        let mut out = format!(
            "    #[inline]\n    \
             #[allow(unused_mut)]\n    \
             fn {function}(r: &mut {IDL}::cdr::Reader<'_>) \
             -> ::std::result::Result<Self, {IDL}::CdrError> {{\n        \
             #[allow(unused_imports)]\n        \
             use {IDL}::cdr::Within as _;\n"
        );
        out += &match extensibility {
            Extensibility::Final => self.read_final_struct(members, all_members, form),
            Extensibility::Appendable => self.read_appendable_struct(members, form),
            Extensibility::Mutable => self.read_mutable_struct(members, all_members, form),
        };
        out += "    }\n";
        out
    }

    /// The expression for a field's value.
    fn read_member(&self, member: &Member, extensibility: Extensibility, form: WireForm) -> String {
        let read = self.read_value(&member.ty, form);
        let path = quote(&member.name);
        if !member.optional {
            format!("{read}.within({path})?")
        } else if extensibility == Extensibility::Mutable {
            format!("Some({read}.within({path})?)")
        } else {
            format!("{IDL}::typed::read_optional(r, {}, |r| {read}).within({path})?", member.id)
        }
    }

    fn read_final_struct(
        &self,
        members: &[&Member],
        all_members: &[&Member],
        form: WireForm,
    ) -> String {
        let mut out = String::new();
        out += "        Ok(Self {\n";
        for member in members {
            let field = ident(&member.name);
            emit_line!(
                out,
                "            {field}: {},",
                self.read_member(member, Extensibility::Final, form)
            );
        }
        if members.len() < all_members.len() {
            out += "            ..::std::default::Default::default()\n";
        }
        out += "        })\n";
        out
    }

    /// The code starts from the default value, because an older writer's sample may end early.
    fn read_appendable_struct(&self, members: &[&Member], form: WireForm) -> String {
        let mut out = String::new();
        out += "        let open = r.begin_delimited()?;\n        \
                let mut v = <Self as ::std::default::Default>::default();\n";
        for member in members {
            let field = ident(&member.name);
            emit_line!(
                out,
                "        if r.at_end() {{ r.charge(::std::mem::size_of_val(&v.{field}))?; \
                 }} else {{ v.{field} = {}; }}",
                self.read_member(member, Extensibility::Appendable, form)
            );
        }
        out += "        r.end_delimited(open);\n        Ok(v)\n";
        out
    }

    /// The code takes the members in any order, and checks afterwards that no key is missing.
    fn read_mutable_struct(
        &self,
        members: &[&Member],
        all_members: &[&Member],
        form: WireForm,
    ) -> String {
        let mut out = String::new();
        let keys: Vec<_> = members.iter().filter(|member| member.key).collect();
        emit_line!(
            out,
            "        let open = r.begin_parameters()?;\n        \
             let mut v = <Self as ::std::default::Default>::default();\n        \
             let mut keys = [false; {}];\n        \
             let mut found = 0usize;\n        \
             while let Some(p) = r.next_parameter()? {{\n            \
             match p.id {{",
            keys.len()
        );

        for member in all_members {
            let field = ident(&member.name);

            // A known member that is not wanted is skipped, even if it must be understood.
            if !members.iter().any(|wanted| wanted.id == member.id) {
                emit_line!(out, "                {} => {{}}", member.id);
                continue;
            }
            let key_index = keys.iter().position(|key| key.id == member.id);
            let mark_key = key_index.map_or(String::new(), |i| format!(" keys[{i}] = true;"));
            emit_line!(
                out,
                "                {} => {{ v.{field} = {}; found += 1;{mark_key} }}",
                member.id,
                self.read_member(member, Extensibility::Mutable, form)
            );
        }
        emit_line!(
            out,
            "                id if p.must_understand => return \
             Err(r.error({IDL}::CdrErrorKind::MustUnderstand {{ id }})),\n                \
             _ => {{}}\n            \
             }}\n            \
             r.end_parameter(&open, p);\n        \
             }}\n        \
             r.end_parameters(open);\n        \
             if found < {} {{ r.charge(::std::mem::size_of::<Self>())?; }}",
            members.len()
        );

        for (i, member) in keys.iter().enumerate() {
            emit_line!(
                out,
                "        if !keys[{i}] {{ return \
                 Err(r.error({IDL}::CdrErrorKind::KeyMissing).within({})); }}",
                quote(&member.name)
            );
        }
        out += "        Ok(v)\n";
        out
    }

    /// The method that checks bounds, or nothing if no member has any.
    fn validate_fn(&self, members: &[&Member]) -> String {
        let mut body = String::new();
        for member in members {
            let place = format!("self.{}", ident(&member.name));
            let checks = if member.optional {
                self.check_value(&member.ty, "(*v)")
                    .map(|check| format!("if let Some(v) = &{place} {{ {check} }}"))
            } else {
                self.check_value(&member.ty, &place)
            };
            // The generated closure catches the error, so that it can get the member's name.
            if let Some(checks) = checks {
                emit_line!(
                    body,
                    "        (|| -> ::std::result::Result<(), {IDL}::CdrError> {{ \
                     {checks} Ok(()) }})().within({})?;",
                    quote(&member.name)
                );
            }
        }
        if body.is_empty() {
            return body;
        }
        format!(
            "    fn validate(&self) -> ::std::result::Result<(), {IDL}::CdrError> {{\n        \
             use {IDL}::cdr::Within as _;\n\
             {body}        Ok(())\n    \
             }}\n"
        )
    }
}
