//! Parses one line of a ROS 2 interface file, which declares a field or a constant:
//!
//! ```text
//! float64[<=3] position [0, 0]   # a field: type, name and an optional default
//! uint8 MODE_IDLE=0              # a constant
//! ```
//!
//! A method that returns `None` has reported why. Parsing then goes on with the next line.

use super::literal;
use super::name::{InterfaceFile, KINDS, wire_name};
use crate::descriptor::{Member, Primitive, TypeRef};
use crate::nearest;
use crate::parse::read::SourceText;
use crate::parse::source::{Problems, Span};
use crate::parse::{Constant, NamedConstant};

/// The names that are suggested for a misspelt type.
const BUILT_IN_TYPES: &[&str] = &[
    "bool", "byte", "char", "int8", "uint8", "int16", "uint16", "int32", "uint32", "int64",
    "uint64", "float32", "float64", "string", "wstring",
];

/// One section between `---` lines.
#[derive(Debug, Default)]
pub(super) struct InterfaceSection {
    pub members: Vec<Member>,
    pub constants: Vec<NamedConstant>,
}

pub(super) struct LineParser<'a> {
    pub interface: &'a InterfaceFile,
    /// The file's number in spans.
    pub file: u32,
    pub text: &'a SourceText<'a>,
    /// Whether a `Header` without its package was used.
    pub bare_header: bool,
    pub problems: &'a mut Problems,
}

impl LineParser<'_> {
    /// The span of a slice, which must borrow from `self.text`: its address gives its offset.
    pub fn span(&self, slice: &str) -> Span {
        let offset = slice.as_ptr() as usize - self.text.text.as_ptr() as usize;
        let end = u32::try_from(offset + slice.len()).unwrap_or(u32::MAX);
        Span { file: self.file, start: u32::try_from(offset).unwrap_or(u32::MAX), end }
    }

    fn report(&mut self, slice: &str, message: impl Into<String>, help: Option<String>) {
        let span = self.span(slice);
        self.problems.add(span, message, help);
    }

    /// Adds what a line declares to `section`.
    pub fn parse_line(&mut self, line: &str, section: &mut InterfaceSection) {
        let code = strip_comment(line).trim();
        if code.is_empty() || code == "---" {
            return;
        }
        let Some((ty_text, rest)) = code.split_once(char::is_whitespace) else {
            let help = Some("write `type name`".to_owned());
            self.report(code, format!("`{code}` has no name"), help);
            return;
        };
        let Some(ty) = self.type_ref(ty_text) else { return };
        let Some((name, tail)) = self.split_name(rest.trim()) else { return };

        if let Some(value_text) = tail.strip_prefix('=') {
            if let Some(value) = self.constant(value_text.trim(), &ty) {
                section.constants.push(NamedConstant { name: name.to_owned(), ty, value });
            }
            return;
        }

        if section.members.iter().any(|member| member.name == name) {
            let help = Some("rename one of them".to_owned());
            self.report(name, format!("there is already a field `{name}`"), help);
            return;
        }
        let mut member = Member::new(section.members.len(), name, ty);
        if !tail.is_empty() {
            member.default = literal::value(tail, &member.ty);
            if member.default.is_none() {
                self.report(tail, format!("`{tail}` is not a valid default for `{ty_text}`"), None);
            }
        }
        section.members.push(member);
    }

    /// Splits the text after a type into the name and what follows it.
    fn split_name<'t>(&mut self, text: &'t str) -> Option<(&'t str, &'t str)> {
        let name_end = text.find(|c| !is_name_char(c)).unwrap_or(text.len());
        let (name, tail) = text.split_at(name_end);
        let starts_well = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
        let ends_well =
            tail.is_empty() || tail.starts_with(|c: char| c.is_whitespace() || c == '=');
        if !starts_well || !ends_well {
            let help = self.text.encoding_is_guessed.then(|| "save the file as UTF-8".to_owned());
            self.report(text, "expected a name of letters, digits and `_`", help);
            return None;
        }
        Some((name, tail.trim()))
    }

    fn type_ref(&mut self, text: &str) -> Option<TypeRef> {
        let Some((element, dimension)) = text.split_once('[') else { return self.element(text) };
        let collection = collection_of(self.element(element)?, dimension);
        if collection.is_none() {
            let help = Some("write `[]`, `[N]` or `[<=N]`".to_owned());
            self.report(dimension, "not an array dimension", help);
        }
        collection
    }

    /// Parses a type without brackets, such as `int32`, `string<=10` or `std_msgs/Header`.
    fn element(&mut self, text: &str) -> Option<TypeRef> {
        let (name, bound) = match text.split_once("<=") {
            Some((name, bound)) => (name, Some(self.string_bound(bound)?)),
            None => (text, None),
        };
        if let Some(ty) = built_in_type(name, bound) {
            return Some(ty);
        }

        self.bare_header |= name == "Header";
        let Some(message) = message_name(name, &self.interface.package) else {
            let help = nearest(name, BUILT_IN_TYPES.iter().copied())
                .map(|near| format!("did you mean `{near}`?"));
            self.report(text, format!("unknown type `{name}`"), help);
            return None;
        };
        Some(TypeRef::Named(message))
    }

    fn string_bound(&mut self, text: &str) -> Option<u32> {
        let bound = positive_number(text);
        if bound.is_none() {
            self.report(text, "a bound must be a positive number", None);
        }
        bound
    }

    fn constant(&mut self, text: &str, ty: &TypeRef) -> Option<Constant> {
        let constant = match literal::value(text, ty) {
            Some(serde_json::Value::Bool(v)) => Some(Constant::Bool(v)),
            Some(serde_json::Value::String(v)) => match ty {
                // JSON has NaN and the infinities as strings.
                TypeRef::Primitive(_) => v.parse().ok().map(Constant::Float),
                _ => Some(Constant::Text(v)),
            },
            Some(serde_json::Value::Number(number)) => match number.as_i128() {
                Some(integer) => Some(Constant::Int(integer)),
                None => number.as_f64().map(Constant::Float),
            },
            _ => None,
        };
        if constant.is_none() {
            self.report(text, "this value does not fit its type", None);
        }
        constant
    }
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn positive_number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|number| *number > 0)
}

/// The sequence or array that the text after `[` makes of an element type.
fn collection_of(element: TypeRef, dimension: &str) -> Option<TypeRef> {
    let element = Box::new(element);
    let size = dimension.strip_suffix(']')?;
    Some(if size.is_empty() {
        TypeRef::Sequence { element, bound: None }
    } else if let Some(bound) = size.strip_prefix("<=") {
        TypeRef::Sequence { element, bound: Some(positive_number(bound.trim())?) }
    } else {
        TypeRef::Array { element, dims: vec![positive_number(size.trim())?] }
    })
}

fn built_in_type(name: &str, bound: Option<u32>) -> Option<TypeRef> {
    Some(match name {
        "string" => TypeRef::String { bound },
        "wstring" => TypeRef::WString { bound },
        // ROS 1 had these two built in.
        "time" => TypeRef::Named(wire_name("builtin_interfaces", "msg", "Time")),
        "duration" => TypeRef::Named(wire_name("builtin_interfaces", "msg", "Duration")),
        _ => TypeRef::Primitive(primitive(name)?),
    })
}

fn primitive(name: &str) -> Option<Primitive> {
    Some(match name {
        "bool" => Primitive::Bool,
        "byte" => Primitive::Octet,
        "char" | "uint8" => Primitive::U8,
        "int8" => Primitive::I8,
        "int16" => Primitive::I16,
        "uint16" => Primitive::U16,
        "int32" => Primitive::I32,
        "uint32" => Primitive::U32,
        "int64" => Primitive::I64,
        "uint64" => Primitive::U64,
        "float32" => Primitive::F32,
        "float64" => Primitive::F64,
        _ => return None,
    })
}

/// The name on the wire of `Name`, `package/Name` or `package/msg/Name`.
fn message_name(text: &str, current_package: &str) -> Option<String> {
    let segments: Vec<_> = text.split('/').collect();
    let are_names = segments.iter().all(|segment| {
        segment.starts_with(|c: char| c.is_ascii_alphabetic()) && segment.chars().all(is_name_char)
    });
    if !are_names {
        return None;
    }
    match segments.as_slice() {
        [name] if name.starts_with(|c: char| c.is_ascii_uppercase()) => {
            Some(wire_name(current_package, "msg", name))
        }
        [package, name] => Some(wire_name(package, "msg", name)),
        [package, kind, name] if KINDS.contains(kind) => Some(wire_name(package, kind, name)),
        _ => None,
    }
}

/// Strips the comment. A `#` in quotes starts none, and an apostrophe is not a quote.
fn strip_comment(line: &str) -> &str {
    let mut quote = None;
    let mut previous = ' ';
    for (i, c) in line.char_indices() {
        match (quote, c) {
            (None, '#') => return &line[..i],
            (None, '"' | '\'') if previous.is_whitespace() || "=[,".contains(previous) => {
                quote = Some(c);
            }
            (Some(open), c) if open == c && previous != '\\' => quote = None,
            _ => {}
        }
        previous = c;
    }
    match line.find('#') {
        // The quote was never closed.
        Some(comment) if quote.is_some() => &line[..comment],
        _ => line,
    }
}
