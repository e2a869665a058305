//! A line of a ROS 2 type file: a field or a constant.

use super::literal;
use super::name::{InterfaceFile, KINDS, wire};
use crate::descriptor::{Member, Primitive, TypeRef};
use crate::nearest;
use crate::parse::Constant;
use crate::parse::read::Text;
use crate::parse::source::{Problems, Span};

const BASIC: &[&str] = &[
    "bool", "byte", "char", "int8", "uint8", "int16", "uint16", "int32", "uint32", "int64",
    "uint64", "float32", "float64", "string", "wstring",
];

/// One section between `---` lines.
#[derive(Debug, Default)]
pub(super) struct Part {
    pub members: Vec<Member>,
    pub constants: Vec<(String, TypeRef, Constant)>,
}

pub(super) struct Reader<'a> {
    pub place: &'a InterfaceFile,
    pub file: u32,
    pub text: &'a Text<'a>,
    /// Whether a `Header` without its package was used.
    pub bare_header: bool,
    pub problems: &'a mut Problems,
}

impl Reader<'_> {
    /// The span of a slice of the text.
    pub fn span(&self, part: &str) -> Span {
        let at = part.as_ptr() as usize - self.text.text.as_ptr() as usize;
        let end = u32::try_from(at + part.len()).unwrap_or(u32::MAX);
        Span { file: self.file, start: u32::try_from(at).unwrap_or(u32::MAX), end }
    }

    fn wrong(&mut self, part: &str, message: impl Into<String>, help: Option<String>) {
        let span = self.span(part);
        self.problems.add(span, message, help);
    }

    /// Reads a line into `part`.
    pub fn line(&mut self, line: &str, part: &mut Part) {
        let code = strip_comment(line).trim();
        if code.is_empty() || code == "---" {
            return;
        }
        let Some((ty_text, rest)) = code.split_once(char::is_whitespace) else {
            let help = Some("write `type name`".to_owned());
            self.wrong(code, format!("`{code}` has no name"), help);
            return;
        };
        let rest = rest.trim();
        let Some(ty) = self.type_ref(ty_text) else { return };
        let name_end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let (name, tail) = rest.split_at(name_end.unwrap_or(rest.len()));
        let ends = tail.is_empty() || tail.starts_with(|c: char| c.is_whitespace() || c == '=');
        if !ends || !name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            let help = self.text.guessed.then(|| "save the file as UTF-8".to_owned());
            self.wrong(rest, "expected a name of letters, digits and `_`", help);
            return;
        }
        let tail = tail.trim();
        if let Some(value_text) = tail.strip_prefix('=') {
            if let Some(value) = self.constant(value_text.trim(), &ty) {
                part.constants.push((name.to_owned(), ty, value));
            }
            return;
        }
        if part.members.iter().any(|m| m.name == name) {
            let help = Some("rename one of them".to_owned());
            self.wrong(name, format!("there is already a field `{name}`"), help);
            return;
        }
        let default = match tail {
            "" => None,
            text => match literal::value(text, &ty) {
                Some(value) => Some(value),
                None => {
                    self.wrong(
                        text,
                        format!("`{text}` is not a valid default for `{ty_text}`"),
                        None,
                    );
                    None
                }
            },
        };
        let member = Member::new(part.members.len(), name, ty);
        part.members.push(Member { default, ..member });
    }

    fn type_ref(&mut self, text: &str) -> Option<TypeRef> {
        let Some((element, dimension)) = text.split_once('[') else {
            return self.element(text);
        };
        let element = Box::new(self.element(element)?);
        let inner = dimension.strip_suffix(']');
        let bound = inner.and_then(|i| i.strip_prefix("<="));
        let number = |text: &str| text.trim().parse::<u32>().ok().filter(|n| *n > 0);
        match (inner, bound.map(number), inner.and_then(number)) {
            (Some(""), ..) => Some(TypeRef::Sequence { element, bound: None }),
            (_, Some(Some(bound)), _) => Some(TypeRef::Sequence { element, bound: Some(bound) }),
            (Some(_), None, Some(length)) => Some(TypeRef::Array { element, dims: vec![length] }),
            _ => {
                let help = Some("write `[]`, `[N]` or `[<=N]`".to_owned());
                self.wrong(dimension, "not an array dimension", help);
                None
            }
        }
    }

    fn element(&mut self, text: &str) -> Option<TypeRef> {
        use Primitive as P;
        let (base, bound) = match text.split_once("<=") {
            Some((base, bound)) => match bound.parse::<u32>() {
                Ok(bound) if bound > 0 => (base, Some(bound)),
                _ => {
                    self.wrong(bound, "a bound must be a positive number", None);
                    return None;
                }
            },
            None => (text, None),
        };
        let primitive = match base {
            "string" => return Some(TypeRef::String { bound }),
            "wstring" => return Some(TypeRef::WString { bound }),
            "bool" => P::Bool,
            "byte" => P::Octet,
            "char" | "uint8" => P::U8,
            "int8" => P::I8,
            "int16" => P::I16,
            "uint16" => P::U16,
            "int32" => P::I32,
            "uint32" => P::U32,
            "int64" => P::I64,
            "uint64" => P::U64,
            "float32" => P::F32,
            "float64" => P::F64,
            // ROS 1 names.
            "time" => return Some(TypeRef::Named(wire("builtin_interfaces", "msg", "Time"))),
            "duration" => {
                return Some(TypeRef::Named(wire("builtin_interfaces", "msg", "Duration")));
            }
            other => {
                self.bare_header |= other == "Header";
                let parts: Vec<_> = other.split('/').collect();
                let valid = parts.iter().all(|p| {
                    p.starts_with(|c: char| c.is_ascii_alphabetic())
                        && p.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
                });
                return match parts.as_slice() {
                    [name] if valid && name.starts_with(|c: char| c.is_ascii_uppercase()) => {
                        Some(TypeRef::Named(wire(&self.place.package, "msg", name)))
                    }
                    [package, name] if valid => Some(TypeRef::Named(wire(package, "msg", name))),
                    [package, kind, name] if valid && KINDS.contains(kind) => {
                        Some(TypeRef::Named(wire(package, kind, name)))
                    }
                    _ => {
                        let help = nearest(other, BASIC.iter().copied())
                            .map(|n| format!("did you mean `{n}`?"));
                        self.wrong(text, format!("unknown type `{other}`"), help);
                        None
                    }
                };
            }
        };
        Some(TypeRef::Primitive(primitive))
    }

    fn constant(&mut self, text: &str, ty: &TypeRef) -> Option<Constant> {
        let constant = match literal::value(text, ty) {
            Some(serde_json::Value::Bool(v)) => Some(Constant::Bool(v)),
            Some(serde_json::Value::String(v)) => match ty {
                // Of a number, the name of one that JSON does not have.
                TypeRef::Primitive(_) => v.parse().ok().map(Constant::Float),
                _ => Some(Constant::Text(v)),
            },
            Some(serde_json::Value::Number(n)) => match (n.as_i64(), n.as_u64(), n.as_f64()) {
                (Some(v), ..) => Some(Constant::Int(v.into())),
                (_, Some(v), _) => Some(Constant::Int(v.into())),
                (.., v) => v.map(Constant::Float),
            },
            _ => None,
        };
        if constant.is_none() {
            self.wrong(text, "this value does not fit its type", None);
        }
        constant
    }
}

/// Strips the comment. A `#` in quotes starts none, and an apostrophe is not a quote.
fn strip_comment(line: &str) -> &str {
    let (mut quote, mut before) = (None, ' ');
    for (i, c) in line.char_indices() {
        match (quote, c) {
            (None, '#') => return &line[..i],
            (None, '"' | '\'') if before.is_whitespace() || "=[,".contains(before) => {
                quote = Some(c);
            }
            (Some(q), c) if q == c && before != '\\' => quote = None,
            _ => {}
        }
        before = c;
    }
    match line.find('#') {
        // The quote was never closed.
        Some(comment) if quote.is_some() => &line[..comment],
        _ => line,
    }
}
