//! Prints a descriptor as OMG IDL, for our own parser and for those of other tools.
//!
//! Each definition opens and closes its own modules. IDL cannot spell an array as the element of a
//! collection, so such an array gets a typedef, which precedes the definition that uses it.

use super::dependency_order;
use crate::descriptor::{
    Case, Definition, Extensibility, Member, Primitive, TypeDescriptor, TypeRef,
};
use crate::fixed::FixedType;
use crate::parse::cursor::KEYWORDS;
use crate::parse::first_case_id;

impl TypeDescriptor {
    /// The type and all that it refers to as OMG IDL 4.2, which gives the same type again.
    ///
    /// ```
    /// use tidewire_idl::TypeRegistry;
    ///
    /// let mut types = TypeRegistry::new();
    /// types.add_str("p.idl", "module plant { struct Pump { @key long id; double speed[3]; }; };")?;
    /// let text = types.get("plant::Pump").expect("just defined").to_idl();
    /// assert!(text.contains("@key int32 id;"), "{text}");
    /// let mut again = TypeRegistry::new();
    /// again.add_str("again.idl", &text)?;
    /// let [one, other] = [types, again].map(|types| types.get("plant::Pump").expect("just defined"));
    /// assert!(one.is_same(&other));
    /// # Ok::<(), tidewire_idl::IdlError>(())
    /// ```
    pub fn to_idl(&self) -> String {
        let printer = IdlPrinter { descriptor: self };
        let mut out = String::new();
        for name in dependency_order(self) {
            let (scope, short_name) = name.rsplit_once("::").unwrap_or(("", name));
            let modules: Vec<&str> = scope.split("::").filter(|name| !name.is_empty()).collect();
            for module in &modules {
                out += &format!("module {} {{ ", escaped(module));
            }
            out.push('\n');
            out += &printer.definition(name, &escaped(short_name), &self.types[name]);
            out += &"}; ".repeat(modules.len());
            out.push('\n');
        }
        out
    }
}

/// The members of a struct or union, and the typedefs that they need.
#[derive(Default)]
struct PrintedMembers {
    typedefs: String,
    body: String,
}

struct IdlPrinter<'a> {
    descriptor: &'a TypeDescriptor,
}

impl IdlPrinter<'_> {
    /// A definition without its modules. `identifier` is the last part of `name`, escaped.
    fn definition(&self, name: &str, identifier: &str, definition: &Definition) -> String {
        match definition {
            Definition::Struct { extensibility, base, members } => {
                let first_id = base.as_ref().map_or(0, |base| self.next_id_after(base));
                let PrintedMembers { typedefs, body } =
                    self.struct_members(identifier, members, first_id);
                let base = match base {
                    Some(base) => format!(" : {}", self.reference(base)),
                    None => String::new(),
                };
                let annotation = extensibility_annotation(*extensibility);
                format!("{typedefs}{annotation}\nstruct {identifier}{base} {{\n{body}}};\n")
            }
            Definition::Union { extensibility, discriminator, discriminator_is_key, cases } => {
                let PrintedMembers { typedefs, body } =
                    self.union_cases(name, identifier, *extensibility, discriminator, cases);
                let key = if *discriminator_is_key { "@key " } else { "" };
                let ty = self.spell(discriminator, identifier, &mut String::new());
                let annotation = extensibility_annotation(*extensibility);
                format!(
                    "{typedefs}{annotation}\nunion {identifier} switch ({key}{ty}) {{\n{body}}};\n"
                )
            }
            Definition::Enum { bit_bound, literals, default } => {
                let literals = enum_literals(literals, default.as_ref());
                format!("@bit_bound({bit_bound})\nenum {identifier} {{\n{literals}\n}};\n")
            }
            Definition::Bitmask { bit_bound, flags } => {
                let flags = bitmask_flags(flags);
                format!("@bit_bound({bit_bound})\nbitmask {identifier} {{\n{flags}\n}};\n")
            }
        }
    }

    fn struct_members(
        &self,
        identifier: &str,
        members: &[Member],
        first_id: u32,
    ) -> PrintedMembers {
        let mut printed = PrintedMembers::default();
        let mut next_id = first_id;
        for member in members {
            self.member(
                identifier.trim_start_matches('_'),
                member,
                member.id == next_id,
                &mut printed,
            );
            next_id = member.id + 1;
        }
        printed
    }

    fn union_cases(
        &self,
        name: &str,
        identifier: &str,
        extensibility: Extensibility,
        discriminator: &TypeRef,
        cases: &[Case],
    ) -> PrintedMembers {
        let mut printed = PrintedMembers::default();
        let mut next_id = first_case_id(extensibility);
        for (position, case) in (1..).zip(cases) {
            for label in &case.labels {
                printed.body += &format!("case {}: ", self.label(name, discriminator, *label));
            }
            if case.is_default {
                printed.body += "default: ";
            }
            // Our parser continues from the previous id. Another may count the cases from 1, after
            // the discriminator. An id is left out only where both arrive at it.
            let id = case.member.id;
            let is_id_implied = id == next_id && id == position;
            self.member(identifier, &case.member, is_id_implied, &mut printed);
            next_id = id.wrapping_add(1);
        }
        printed
    }

    fn member(
        &self,
        owner: &str,
        member: &Member,
        is_id_implied: bool,
        printed: &mut PrintedMembers,
    ) {
        let annotations = self.member_annotations(member, is_id_implied);
        // The dimensions of an array follow the member's name.
        let (element, dims) = match &member.ty {
            TypeRef::Array { element, dims } => (&**element, dimensions(dims)),
            ty => (ty, String::new()),
        };
        let typedef_name = format!("{owner}_{}", member.name);
        let ty = self.spell(element, &typedef_name, &mut printed.typedefs);
        printed.body += &format!("  {annotations}{ty} {}{dims};\n", escaped(&member.name));
    }

    fn member_annotations(&self, member: &Member, is_id_implied: bool) -> String {
        let mut out = String::new();
        if member.key {
            out += "@key ";
        }
        if member.optional {
            out += "@optional ";
        }
        if member.must_understand {
            out += "@must_understand ";
        }
        if !is_id_implied {
            out += &format!("@id({}) ", member.id);
        }
        if let Some(json) = &member.default
            && let Some(value) = self.default_value(&member.ty, json)
        {
            out += &format!("@default({value}) ");
        }
        if let Some(unit) = &member.unit {
            out += &format!("@unit({}) ", quoted(unit));
        }
        out
    }

    /// The first id after those of a struct.
    fn next_id_after(&self, name: &str) -> u32 {
        match self.descriptor.get(name) {
            Some(Definition::Struct { base, members, .. }) => {
                let after_base = base.as_ref().map_or(0, |base| self.next_id_after(base));
                members.last().map_or(after_base, |last| last.id + 1)
            }
            _ => 0,
        }
    }

    /// Spells the value of a `@default`. `None` for those that are left out, such as lists.
    fn default_value(&self, ty: &TypeRef, value: &serde_json::Value) -> Option<String> {
        use serde_json::Value;
        match (ty, value) {
            (_, Value::Bool(flag)) => Some(if *flag { "TRUE" } else { "FALSE" }.to_owned()),
            (TypeRef::Named(name), Value::String(number)) if FixedType::named(name).is_some() => {
                Some(format!("{number}d"))
            }
            (TypeRef::Named(name), Value::String(literal)) => Some(self.literal(name, literal)),
            (TypeRef::Primitive(Primitive::F32 | Primitive::F64), Value::Number(number)) => {
                number.as_f64().map(|number| format!("{number:?}"))
            }
            (_, Value::Number(number)) => Some(number.to_string()),
            (TypeRef::String { .. }, Value::String(text)) => Some(quoted(text)),
            _ => None,
        }
    }

    /// Spells a case label, which is kept as a number, as a value of the discriminator's type.
    fn label(&self, union: &str, discriminator: &TypeRef, value: i64) -> String {
        match discriminator {
            TypeRef::Named(name) => {
                let literals = match self.descriptor.get(name) {
                    Some(Definition::Enum { literals, .. }) => &literals[..],
                    _ => &[],
                };
                match literals.iter().find(|(_, number)| i64::from(*number) == value) {
                    // Foxglove's parser finds a literal only by its bare name.
                    Some((literal, _)) if module_of(name) == module_of(union) => escaped(literal),
                    Some((literal, _)) => self.literal(name, literal),
                    None => value.to_string(),
                }
            }
            TypeRef::Primitive(Primitive::Bool) => {
                if value == 0 { "FALSE" } else { "TRUE" }.to_owned()
            }
            TypeRef::Primitive(Primitive::Char) => {
                let char = u32::try_from(value).ok().and_then(char::from_u32).unwrap_or(' ');
                format!("'{}'", char.escape_default())
            }
            _ => value.to_string(),
        }
    }

    /// Spells a use of a type. An array is added to `typedefs`, under `typedef_name`.
    fn spell(&self, ty: &TypeRef, typedef_name: &str, typedefs: &mut String) -> String {
        match ty {
            TypeRef::Primitive(primitive) => primitive.idl().to_owned(),
            TypeRef::String { bound } => bounded("string", bound),
            TypeRef::WString { bound } => bounded("wstring", bound),
            TypeRef::Sequence { element, bound } => {
                let element = self.spell(element, &format!("{typedef_name}_item"), typedefs);
                let bound = bound.map(|bound| format!(", {bound}")).unwrap_or_default();
                format!("sequence<{element}{bound}>")
            }
            TypeRef::Array { element, dims } => {
                let element = self.spell(element, &format!("{typedef_name}_item"), typedefs);
                typedefs
                    .push_str(&format!("typedef {element} {typedef_name}{};\n", dimensions(dims)));
                typedef_name.to_owned()
            }
            TypeRef::Named(name) if FixedType::named(name).is_some() => name.clone(),
            TypeRef::Named(name) => self.reference(name),
        }
    }

    /// A literal of an enumeration where it is used. It is declared in the enumeration's module.
    fn literal(&self, enumeration: &str, literal: &str) -> String {
        self.reference(&format!("{}::{literal}", module_of(enumeration)))
    }

    /// A scoped name where it is used. Foxglove's parser refuses a leading `::`, so that is written
    /// only where the name needs it.
    fn reference(&self, name: &str) -> String {
        let parts: Vec<&str> = name.split("::").filter(|part| !part.is_empty()).collect();
        let relative = parts.iter().copied().map(escaped).collect::<Vec<_>>().join("::");
        if parts.first().is_some_and(|first| self.is_declared_in_a_module(first)) {
            format!("::{relative}")
        } else {
            relative
        }
    }

    /// Whether a module, type or literal in any module has this name, and may therefore hide a
    /// global one.
    fn is_declared_in_a_module(&self, identifier: &str) -> bool {
        self.descriptor.types.iter().any(|(name, definition)| {
            let Some((_, inner)) = name.split_once("::") else { return false };
            let is_literal = matches!(definition, Definition::Enum { literals, .. }
                if literals.iter().any(|(literal, _)| literal == identifier));
            is_literal || inner.split("::").any(|part| part == identifier)
        })
    }
}

fn enum_literals(literals: &[(String, i32)], default: Option<&String>) -> String {
    let lines = literals.iter().map(|(name, value)| {
        let mark = if default == Some(name) { "@default_literal " } else { "" };
        format!("  {mark}@value({value}) {}", escaped(name))
    });
    lines.collect::<Vec<_>>().join(",\n")
}

fn bitmask_flags(flags: &[(String, u16)]) -> String {
    let lines = flags.iter().map(|(name, bit)| format!("  @position({bit}) {}", escaped(name)));
    lines.collect::<Vec<_>>().join(",\n")
}

fn dimensions(dims: &[u32]) -> String {
    dims.iter().map(|dim| format!("[{dim}]")).collect()
}

fn bounded(name: &str, bound: &Option<u32>) -> String {
    match bound {
        Some(bound) => format!("{name}<{bound}>"),
        None => name.to_owned(),
    }
}

fn module_of(name: &str) -> &str {
    name.rsplit_once("::").map_or("", |(module, _)| module)
}

/// A name, escaped where it means something in IDL (4.2, 7.2.3.2).
fn escaped(name: &str) -> String {
    if KEYWORDS.contains(&name) { format!("_{name}") } else { name.to_owned() }
}

fn extensibility_annotation(extensibility: Extensibility) -> &'static str {
    match extensibility {
        Extensibility::Final => "@final",
        Extensibility::Appendable => "@appendable",
        Extensibility::Mutable => "@mutable",
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
