//! Prints types: as IDL, and as `.msg` where ROS 2 can express them.

use std::collections::BTreeSet;
use std::fmt::Write;

use crate::descriptor::{
    Case, Definition, Extensibility, Member, Primitive, TypeDescriptor, TypeRef,
};
use crate::fixed::FixedType;
use crate::parse::cursor::KEYWORDS;

/// Between the definitions of one text, as MCAP and rosbag2 write them.
const SEPARATOR: &str =
    "================================================================================";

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
        let (mut order, mut known) = (Vec::new(), BTreeSet::new());
        self.visit(&self.name, &mut known, &mut order);
        let mut out = String::new();
        for name in order {
            let (modules, own) = name.rsplit_once("::").unwrap_or(("", name));
            let modules: Vec<&str> = modules.split("::").filter(|name| !name.is_empty()).collect();
            modules.iter().for_each(|name| write!(out, "module {} {{ ", word(name)).unwrap_or(()));
            out.push('\n');
            self.define(own, name, &mut out);
            modules.iter().for_each(|_| out.push_str("}; "));
            out.push('\n');
        }
        out
    }

    /// The type as ROS 2's `.msg`, followed by all that it refers to under their names, as in
    /// MCAP's schema encoding `ros2msg`. `None` if it is not a ROS 2 type, or `.msg` cannot express
    /// it.
    pub fn to_ros(&self) -> Option<String> {
        let (mut order, mut known) = (Vec::new(), BTreeSet::new());
        self.visit(&self.name, &mut known, &mut order);
        let mut out = String::new();
        for name in order.into_iter().rev() {
            let Some(Definition::Struct { base: None, members, .. }) = self.get(name) else {
                return None;
            };
            if name != self.name {
                let (package, own) = ros_name(name)?;
                write!(out, "{SEPARATOR}\nMSG: {package}/{own}\n").ok()?;
            }
            for member in members {
                // What an empty message has on the wire.
                let is_dummy = member.name == "structure_needs_at_least_one_member";
                if member.optional || member.key || is_dummy && members.len() > 1 {
                    return None;
                }
                if !is_dummy {
                    writeln!(out, "{} {}", ros_type(&member.ty)?, member.name).ok()?;
                }
            }
        }
        ros_name(&self.name).map(|_| out)
    }

    /// What a type refers to comes before it.
    fn visit<'a>(&'a self, name: &'a str, known: &mut BTreeSet<&'a str>, order: &mut Vec<&'a str>) {
        let Some(definition) = self.get(name) else { return };
        if FixedType::named(name).is_some() || !known.insert(name) {
            return;
        }
        let members: Vec<&TypeRef> = match definition {
            Definition::Struct { base, members, .. } => {
                base.iter().for_each(|base| self.visit(base, known, order));
                members.iter().map(|member| &member.ty).collect()
            }
            Definition::Union { discriminator, cases, .. } => {
                cases.iter().map(|case| &case.member.ty).chain([discriminator]).collect()
            }
            Definition::Enum { .. } | Definition::Bitmask { .. } => Vec::new(),
        };
        members
            .into_iter()
            .filter_map(TypeRef::named)
            .for_each(|name| self.visit(name, known, order));
        order.push(name);
    }

    fn define(&self, own: &str, name: &str, out: &mut String) {
        let Some(definition) = self.get(name) else { return };
        let own = word(own);
        let written = match definition {
            Definition::Struct { extensibility, base, members } => {
                // Ids follow those of the base.
                let mut next = base.as_ref().map_or(0, |base| self.ids(base));
                let mut body = String::new();
                let mut types = String::new();
                for member in members {
                    self.member(own.trim_start_matches('_'), member, next, &mut types, &mut body);
                    next = member.id + 1;
                }
                let base = base.as_ref().map(|base| format!(" : {}", self.reference(base)));
                let base = base.unwrap_or_default();
                write!(
                    out,
                    "{types}{}\nstruct {own}{base} {{\n{body}}};\n",
                    word_of(*extensibility)
                )
            }
            Definition::Union { extensibility, discriminator, discriminator_is_key, cases } => {
                let (mut body, mut types) = (String::new(), String::new());
                for (at, Case { labels, is_default, member }) in cases.iter().enumerate() {
                    for label in labels {
                        let _ = write!(body, "case {}: ", self.label(name, discriminator, *label));
                    }
                    if *is_default {
                        body.push_str("default: ");
                    }
                    // The discriminator has the first id.
                    self.member(&own, member, at as u32 + 1, &mut types, &mut body);
                }
                let key = if *discriminator_is_key { "@key " } else { "" };
                let by = self.spell(discriminator, &own, &mut String::new());
                let how = word_of(*extensibility);
                write!(out, "{types}{how}\nunion {own} switch ({key}{by}) {{\n{body}}};\n")
            }
            Definition::Enum { bit_bound, literals, default } => {
                let literal = |(name, value): &(String, i32)| {
                    let is_default = default.as_ref() == Some(name);
                    let mark = if is_default { "@default_literal " } else { "" };
                    format!("  {mark}@value({value}) {}", word(name))
                };
                let literals: Vec<String> = literals.iter().map(literal).collect();
                let literals = literals.join(",\n");
                write!(out, "@bit_bound({bit_bound})\nenum {own} {{\n{literals}\n}};\n")
            }
            Definition::Bitmask { bit_bound, flags } => {
                let flag = |(name, at): &(String, u16)| format!("  @position({at}) {}", word(name));
                let flags: Vec<String> = flags.iter().map(flag).collect();
                let flags = flags.join(",\n");
                write!(out, "@bit_bound({bit_bound})\nbitmask {own} {{\n{flags}\n}};\n")
            }
        };
        written.unwrap_or(());
    }

    /// The first id after those of a struct.
    fn ids(&self, name: &str) -> u32 {
        match self.get(name) {
            Some(Definition::Struct { base, members, .. }) => {
                let before = base.as_ref().map_or(0, |base| self.ids(base));
                members.last().map_or(before, |last| last.id + 1)
            }
            _ => 0,
        }
    }

    fn member(&self, of: &str, member: &Member, id: u32, types: &mut String, out: &mut String) {
        let Member { name, ty, key, optional, must_understand, default, unit, .. } = member;
        out.push_str("  ");
        let marks =
            [(*key, "@key "), (*optional, "@optional "), (*must_understand, "@must_understand ")];
        marks.iter().filter(|(is, _)| *is).for_each(|(_, mark)| out.push_str(mark));
        if member.id != id {
            let _ = write!(out, "@id({}) ", member.id);
        }
        if let Some(value) = default.as_ref().and_then(|value| self.value(ty, value)) {
            let _ = write!(out, "@default({value}) ");
        }
        if let Some(unit) = unit {
            let _ = write!(out, "@unit({}) ", quoted(unit));
        }
        let (element, dims) = match ty {
            TypeRef::Array { element, dims } => (&**element, &dims[..]),
            ty => (ty, &[][..]),
        };
        let place = format!("{of}_{name}");
        let _ = write!(out, "{} {}", self.spell(element, &place, types), word(name));
        dims.iter().for_each(|dim| write!(out, "[{dim}]").unwrap_or(()));
        out.push_str(";\n");
    }

    /// A default as IDL has it, if it is a plain one.
    fn value(&self, ty: &TypeRef, value: &serde_json::Value) -> Option<String> {
        use serde_json::Value;
        match (ty, value) {
            (_, Value::Bool(is)) => Some(if *is { "TRUE" } else { "FALSE" }.to_owned()),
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

    /// What a union's case is called.
    fn label(&self, union: &str, discriminator: &TypeRef, value: i64) -> String {
        match discriminator {
            TypeRef::Named(name) => {
                let literals = match self.get(name) {
                    Some(Definition::Enum { literals, .. }) => &literals[..],
                    _ => &[],
                };
                match literals.iter().find(|(_, own)| i64::from(*own) == value) {
                    // Foxglove's parser finds a literal only by its bare name.
                    Some((literal, _)) if module_of(name) == module_of(union) => word(literal),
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

    /// A type where it is used. An array inside a sequence needs a name of its own, which goes to
    /// `types`.
    fn spell(&self, ty: &TypeRef, place: &str, types: &mut String) -> String {
        let bounded = |name: &str, bound: &Option<u32>| match bound {
            Some(bound) => format!("{name}<{bound}>"),
            None => name.to_owned(),
        };
        match ty {
            TypeRef::Primitive(primitive) => primitive.idl().to_owned(),
            TypeRef::String { bound } => bounded("string", bound),
            TypeRef::WString { bound } => bounded("wstring", bound),
            TypeRef::Sequence { element, bound } => {
                let element = self.spell(element, &format!("{place}_item"), types);
                let bound = bound.map(|bound| format!(", {bound}")).unwrap_or_default();
                format!("sequence<{element}{bound}>")
            }
            TypeRef::Array { element, dims } => {
                let element = self.spell(element, &format!("{place}_item"), types);
                let _ = write!(types, "typedef {element} {place}");
                dims.iter().for_each(|dim| write!(types, "[{dim}]").unwrap_or(()));
                types.push_str(";\n");
                place.to_owned()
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
        let relative = parts.iter().copied().map(word).collect::<Vec<_>>().join("::");
        if parts.first().is_some_and(|first| self.is_declared_in_a_module(first)) {
            format!("::{relative}")
        } else {
            relative
        }
    }

    /// Whether a module, type or literal in any module has this name, and may therefore hide a
    /// global one.
    fn is_declared_in_a_module(&self, identifier: &str) -> bool {
        self.types.iter().any(|(name, definition)| {
            let Some((_, inner)) = name.split_once("::") else { return false };
            let is_literal = matches!(definition, Definition::Enum { literals, .. }
                if literals.iter().any(|(literal, _)| literal == identifier));
            is_literal || inner.split("::").any(|part| part == identifier)
        })
    }
}

fn module_of(name: &str) -> &str {
    name.rsplit_once("::").map_or("", |(module, _)| module)
}

/// A name, escaped where it means something in IDL (4.2, 7.2.3.2).
fn word(name: &str) -> String {
    if KEYWORDS.contains(&name) { format!("_{name}") } else { name.to_owned() }
}

fn word_of(extensibility: Extensibility) -> &'static str {
    match extensibility {
        Extensibility::Final => "@final",
        Extensibility::Appendable => "@appendable",
        Extensibility::Mutable => "@mutable",
    }
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Package and name of a message, also of one that belongs to an action or a service.
fn ros_name(name: &str) -> Option<(&str, &str)> {
    let (scope, own) = name.split_once("::dds_::")?;
    let (package, "msg" | "action" | "srv") = scope.split_once("::")? else { return None };
    Some((package, own.strip_suffix('_')?))
}

fn ros_type(ty: &TypeRef) -> Option<String> {
    let bounded = |name: &str, bound: &Option<u32>| match bound {
        Some(bound) => format!("{name}<={bound}"),
        None => name.to_owned(),
    };
    Some(match ty {
        TypeRef::Primitive(primitive) => match primitive {
            Primitive::Bool => "bool",
            Primitive::Octet => "byte",
            Primitive::U8 | Primitive::Char => "uint8",
            Primitive::I8 => "int8",
            Primitive::I16 => "int16",
            Primitive::U16 => "uint16",
            Primitive::I32 => "int32",
            Primitive::U32 => "uint32",
            Primitive::I64 => "int64",
            Primitive::U64 => "uint64",
            Primitive::F32 => "float32",
            Primitive::F64 => "float64",
            Primitive::WChar => return None,
        }
        .to_owned(),
        TypeRef::String { bound } => bounded("string", bound),
        TypeRef::WString { bound } => bounded("wstring", bound),
        TypeRef::Sequence { element, bound } => {
            let bound = bound.map(|bound| format!("<={bound}")).unwrap_or_default();
            format!("{}[{bound}]", ros_item(element)?)
        }
        TypeRef::Array { element, dims } => match dims[..] {
            [dim] => format!("{}[{dim}]", ros_item(element)?),
            _ => return None,
        },
        TypeRef::Named(name) => ros_name(name).map(|(package, own)| format!("{package}/{own}"))?,
    })
}

/// Of one dimension only.
fn ros_item(ty: &TypeRef) -> Option<String> {
    match ty {
        TypeRef::Sequence { .. } | TypeRef::Array { .. } => None,
        ty => ros_type(ty),
    }
}
