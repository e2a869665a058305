//! Re-encodes payloads from their fields, so that most need not be stored beside them.

use tidewire_idl::cdr::{Encoding, Representation, Writer};
use tidewire_idl::{Definition, Extensibility, Primitive, TypeDescriptor, TypeRef};

/// A value of a sample's column.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Cell {
    #[default]
    Null,
    Bool(bool),
    I64(i64),
    U64(u64),
    F32(f32),
    F64(f64),
    Text(String),
    Bytes(Vec<u8>),
}

impl Cell {
    /// Sets a string, reusing the allocation.
    pub fn set_text(&mut self, text: &str) {
        match self {
            Self::Text(own) => {
                own.clear();
                own.push_str(text);
            }
            other => *other = Self::Text(text.to_owned()),
        }
    }

    /// The same for bytes.
    pub fn set_bytes(&mut self, bytes: &[u8]) {
        match self {
            Self::Bytes(own) => {
                own.clear();
                own.extend_from_slice(bytes);
            }
            other => *other = Self::Bytes(bytes.to_vec()),
        }
    }
}

/// The steps that encode a payload from the values of its columns.
#[derive(Debug)]
pub struct PayloadEncoder(Vec<Step>);

#[derive(Clone, Debug)]
enum Step {
    Number(Primitive),
    Text,
    /// A byte array of this length, or a sequence of bytes.
    Octets(Option<usize>),
    Enum {
        bits: u16,
        literals: Vec<(String, i32)>,
    },
}

/// Deeper types are recursive.
const MAX_DEPTH: usize = 32;
/// Longer arrays are one column.
const MAX_FLATTENED_ARRAY_LEN: u64 = 16;

impl PayloadEncoder {
    /// `None` if the columns do not determine the payload.
    pub fn new(descriptor: &TypeDescriptor) -> Option<Self> {
        let mut steps = Vec::new();
        add(descriptor, &TypeRef::Named(descriptor.name.clone()), 0, &mut steps)?;
        Some(Self(steps))
    }

    /// Appends the payload with this encapsulation header. `None` if the values cannot be encoded.
    pub fn write(&self, head: [u8; 4], cells: &[Cell], out: &mut Vec<u8>) -> Option<()> {
        let (encoding, padding) = Encoding::of(&head).ok()?;
        if encoding.representation != Representation::Xcdr1 || cells.len() != self.0.len() {
            return None;
        }
        let start = out.len();
        let mut pen = Writer::new(out, encoding, Extensibility::Final);
        for (step, cell) in self.0.iter().zip(cells) {
            match (step, cell) {
                (Step::Number(Primitive::Bool), Cell::Bool(value)) => pen.bool(*value),
                (Step::Number(Primitive::F32), Cell::F32(value)) => pen.f32(*value),
                (Step::Number(Primitive::F64), Cell::F64(value)) => pen.f64(*value),
                (Step::Number(Primitive::U64), Cell::U64(value)) => pen.u64(*value),
                (Step::Number(Primitive::I64), Cell::I64(value)) => pen.i64(*value),
                (Step::Number(width), Cell::I64(value)) => match width.size() {
                    1 => pen.u8(*value as u8),
                    2 => pen.u16(*value as u16),
                    _ => pen.u32(*value as u32),
                },
                (Step::Text, Cell::Text(text)) => pen.string(text),
                (Step::Octets(None), Cell::Bytes(bytes)) => pen.seq_u8(bytes),
                (Step::Octets(Some(_)), Cell::Bytes(bytes)) => pen.array_u8(bytes),
                (Step::Enum { bits, literals }, Cell::Text(text)) => {
                    let value = literals.iter().find(|(name, _)| name == text)?.1;
                    match bits {
                        ..=8 => pen.i8(value as i8),
                        9..=16 => pen.i16(value as i16),
                        _ => pen.i32(value),
                    }
                }
                _ => return None,
            }
        }
        out.resize(out.len() + padding, 0);
        out[start..start + 4].copy_from_slice(&head);
        Some(())
    }
}

fn add(types: &TypeDescriptor, ty: &TypeRef, depth: usize, steps: &mut Vec<Step>) -> Option<()> {
    let is_octet =
        |ty: &TypeRef| matches!(ty, TypeRef::Primitive(Primitive::U8 | Primitive::Octet));
    if depth > MAX_DEPTH {
        return None;
    }
    match ty {
        TypeRef::Primitive(Primitive::Char | Primitive::WChar) => return None,
        TypeRef::Primitive(primitive) => steps.push(Step::Number(*primitive)),
        TypeRef::String { .. } => steps.push(Step::Text),
        TypeRef::Sequence { element, .. } if is_octet(element) => steps.push(Step::Octets(None)),
        TypeRef::Array { element, dims } => {
            let count = dims.iter().map(|dim| u64::from(*dim)).product::<u64>();
            match &**element {
                element if is_octet(element) => steps.push(Step::Octets(Some(count as usize))),
                TypeRef::Primitive(Primitive::Bool | Primitive::Char | Primitive::WChar) => {
                    return None;
                }
                TypeRef::Primitive(number) if count <= MAX_FLATTENED_ARRAY_LEN => {
                    steps.extend(std::iter::repeat_n(Step::Number(*number), count as usize));
                }
                _ => return None,
            }
        }
        TypeRef::Named(name) => match types.get(name)? {
            Definition::Enum { bit_bound, literals, .. } => {
                steps.push(Step::Enum { bits: *bit_bound, literals: literals.clone() });
            }
            Definition::Struct { extensibility, base, members }
                if *extensibility != Extensibility::Mutable =>
            {
                if let Some(base) = base {
                    add(types, &TypeRef::Named(base.clone()), depth + 1, steps)?;
                }
                for member in members {
                    if member.optional {
                        return None;
                    }
                    add(types, &member.ty, depth + 1, steps)?;
                }
            }
            _ => return None,
        },
        _ => return None,
    }
    Some(())
}
