//! Renders an IDL type as a short outline, for `tidewire idl print` and `tidewire topic info`.
//!
//! The outline is for reading only: it is not valid IDL.

use tidewire_idl::{Definition, FixedType, Member, TypeDescriptor, TypeRef};

/// The definitions of a type and of the types that it uses, with one member per line.
pub fn describe(descriptor: &TypeDescriptor) -> String {
    let mut text = String::new();
    for (name, definition) in &descriptor.types {
        // The name of a fixed-point type says all about it.
        if FixedType::named(name).is_none() {
            push_definition(&mut text, name, definition);
        }
    }
    text
}

fn push_definition(text: &mut String, name: &str, definition: &Definition) {
    match definition {
        Definition::Struct { extensibility, base, members } => {
            let base = base.as_ref().map_or_else(String::new, |base| format!(" : {base}"));
            let extensibility = format!("{extensibility:?}").to_lowercase();
            text.push_str(&format!("struct {name}{base} ({extensibility})\n"));
            for member in members {
                text.push_str(&format!("  {}\n", member_text(member)));
            }
        }
        Definition::Union { discriminator, cases, .. } => {
            text.push_str(&format!("union {name} switch {}\n", type_text(discriminator)));
            for case in cases {
                let labels: Vec<_> = case.labels.iter().map(ToString::to_string).collect();
                let labels = if case.is_default { "default".to_owned() } else { labels.join(", ") };
                text.push_str(&format!("  {labels}: {}\n", member_text(&case.member)));
            }
        }
        Definition::Enum { literals, .. } => {
            text.push_str(&format!("enum {name}\n"));
            for (literal, value) in literals {
                text.push_str(&format!("  {literal} = {value}\n"));
            }
        }
        Definition::Bitmask { flags, .. } => {
            text.push_str(&format!("bitmask {name}\n"));
            for (flag, bit) in flags {
                text.push_str(&format!("  {flag} @ bit {bit}\n"));
            }
        }
    }
}

fn member_text(member: &Member) -> String {
    let key = if member.key { "@key " } else { "" };
    let optional = if member.optional { "@optional " } else { "" };
    let unit = member.unit.as_ref().map_or_else(String::new, |unit| format!("  [{unit}]"));
    format!("{key}{optional}{} {}{unit}", type_text(&member.ty), member.name)
}

fn type_text(ty: &TypeRef) -> String {
    let bounded = |name: &str, bound: &Option<u32>| {
        bound.map_or_else(|| name.to_owned(), |bound| format!("{name}<{bound}>"))
    };
    match ty {
        TypeRef::Primitive(primitive) => format!("{primitive:?}").to_lowercase(),
        TypeRef::String { bound } => bounded("string", bound),
        TypeRef::WString { bound } => bounded("wstring", bound),
        TypeRef::Sequence { element, bound } => match bound {
            Some(bound) => format!("sequence<{}, {bound}>", type_text(element)),
            None => format!("sequence<{}>", type_text(element)),
        },
        TypeRef::Array { element, dims } => {
            let dims: String = dims.iter().map(|length| format!("[{length}]")).collect();
            format!("{}{dims}", type_text(element))
        }
        TypeRef::Named(name) => name.clone(),
    }
}
