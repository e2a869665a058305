//! Re-encodes CDR payloads from their fields, so that most need not be stored beside them.
//!
//! A type is flattened into one step for each of its columns. Only types with a fixed list of
//! simple values are supported, and only the XCDR1 representation. This need not be right for every
//! payload: the writer of an object compares the result, and stores the original if it differs.

use tidewire_idl::cdr::{Encoding, Representation, Writer};
use tidewire_idl::{Definition, Extensibility, Primitive, TypeDescriptor, TypeRef};

use super::cell::Cell;

/// The steps that encode a payload from the values of its columns.
#[derive(Debug)]
pub struct PayloadEncoder {
    steps: Vec<EncodeStep>,
}

/// How the value of one column is written.
#[derive(Clone, Debug)]
enum EncodeStep {
    Number(Primitive),
    Text,
    ByteSequence,
    ByteArray,
    /// The column has the name of a literal, and the payload its value.
    Enum {
        bits: u16,
        literals: Vec<(String, i32)>,
    },
}

/// A type that nests deeper is taken to be recursive.
const MAX_TYPE_DEPTH: usize = 32;
/// An array of up to so many numbers has a column for each. A longer one is a single column.
const MAX_FLATTENED_ARRAY_LEN: u64 = 16;

impl PayloadEncoder {
    /// Plans the encoding of a type. Returns `None` if the columns do not determine the payload.
    pub fn new(descriptor: &TypeDescriptor) -> Option<Self> {
        let mut steps = Vec::new();
        add_steps(descriptor, &TypeRef::Named(descriptor.name.clone()), 0, &mut steps)?;
        Some(Self { steps })
    }

    /// Appends the payload with this encapsulation header. `None` if the values cannot be encoded.
    pub fn write(&self, header: [u8; 4], cells: &[Cell], out: &mut Vec<u8>) -> Option<()> {
        let (encoding, padding) = Encoding::of(&header).ok()?;
        if encoding.representation != Representation::Xcdr1 || cells.len() != self.steps.len() {
            return None;
        }

        let start = out.len();
        let mut writer = Writer::new(out, encoding, Extensibility::Final);
        for (step, cell) in self.steps.iter().zip(cells) {
            match (step, cell) {
                (EncodeStep::Number(Primitive::Bool), Cell::Bool(value)) => writer.bool(*value),
                (EncodeStep::Number(Primitive::F32), Cell::F32(value)) => writer.f32(*value),
                (EncodeStep::Number(Primitive::F64), Cell::F64(value)) => writer.f64(*value),
                (EncodeStep::Number(Primitive::U64), Cell::U64(value)) => writer.u64(*value),
                (EncodeStep::Number(Primitive::I64), Cell::I64(value)) => writer.i64(*value),
                // All narrower integers have columns of 64 bits.
                (EncodeStep::Number(width), Cell::I64(value)) => match width.size() {
                    1 => writer.u8(*value as u8),
                    2 => writer.u16(*value as u16),
                    _ => writer.u32(*value as u32),
                },
                (EncodeStep::Text, Cell::Text(text)) => writer.string(text),
                (EncodeStep::ByteSequence, Cell::Bytes(bytes)) => writer.seq_u8(bytes),
                (EncodeStep::ByteArray, Cell::Bytes(bytes)) => writer.array_u8(bytes),
                (EncodeStep::Enum { bits, literals }, Cell::Text(text)) => {
                    let &(_, value) = literals.iter().find(|(name, _)| name == text)?;
                    match bits {
                        ..=8 => writer.i8(value as i8),
                        9..=16 => writer.i16(value as i16),
                        _ => writer.i32(value),
                    }
                }
                _ => return None,
            }
        }

        // The original header replaces the writer's, and says how much padding follows.
        out.resize(out.len() + padding, 0);
        out[start..start + header.len()].copy_from_slice(&header);
        Some(())
    }
}

/// Appends the steps of a type in the order of its columns. Returns `None` if it is not supported.
fn add_steps(
    types: &TypeDescriptor,
    ty: &TypeRef,
    depth: usize,
    steps: &mut Vec<EncodeStep>,
) -> Option<()> {
    if depth > MAX_TYPE_DEPTH {
        return None;
    }
    match ty {
        TypeRef::Primitive(Primitive::Char | Primitive::WChar) => return None,
        TypeRef::Primitive(primitive) => steps.push(EncodeStep::Number(*primitive)),
        TypeRef::String { .. } => steps.push(EncodeStep::Text),
        TypeRef::Sequence { element, .. } if is_octet(element) => {
            steps.push(EncodeStep::ByteSequence)
        }
        TypeRef::Array { element, dims } => {
            let count = dims.iter().map(|dim| u64::from(*dim)).product::<u64>();
            match &**element {
                element if is_octet(element) => steps.push(EncodeStep::ByteArray),
                TypeRef::Primitive(Primitive::Bool | Primitive::Char | Primitive::WChar) => {
                    return None;
                }
                TypeRef::Primitive(number) if count <= MAX_FLATTENED_ARRAY_LEN => {
                    steps.extend(std::iter::repeat_n(EncodeStep::Number(*number), count as usize));
                }
                _ => return None,
            }
        }
        TypeRef::Named(name) => match types.get(name)? {
            Definition::Enum { bit_bound, literals, .. } => {
                steps.push(EncodeStep::Enum { bits: *bit_bound, literals: literals.clone() });
            }
            Definition::Struct { extensibility, base, members }
                if *extensibility != Extensibility::Mutable =>
            {
                if let Some(base) = base {
                    add_steps(types, &TypeRef::Named(base.clone()), depth + 1, steps)?;
                }
                for member in members {
                    if member.optional {
                        return None;
                    }
                    add_steps(types, &member.ty, depth + 1, steps)?;
                }
            }
            _ => return None,
        },
        _ => return None,
    }
    Some(())
}

fn is_octet(ty: &TypeRef) -> bool {
    matches!(ty, TypeRef::Primitive(Primitive::U8 | Primitive::Octet))
}
