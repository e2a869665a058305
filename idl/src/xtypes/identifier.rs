//! Writes TypeIdentifiers (DDS-XTypes 1.3, 7.3.4.2), by which a TypeObject refers to other types.
//!
//! The identifier of a primitive, a string, or a collection of those describes the type in full. A
//! named type is identified by the hash of its TypeObject, which differs between the minimal and
//! the complete [`Relation`].

use super::wire::ObjectWriter;
use super::{ObjectsByName, Relation, TypeHash};
use crate::descriptor::{Primitive, TypeRef};

/// The equivalence kind of a collection whose elements are fully descriptive.
const EK_BOTH: u8 = 0xf3;
/// TryConstruct: elements that do not fit are discarded, the default without an annotation.
pub(super) const DISCARD: u16 = 1;
/// TK_NONE: no type.
pub(super) const TK_NONE: u8 = 0;

/// The two codes of a bounded type: one for bounds that fit a byte, and one for all others.
struct BoundedKind {
    small: u8,
    large: u8,
}

const STRING: BoundedKind = BoundedKind { small: 0x70, large: 0x71 };
const WSTRING: BoundedKind = BoundedKind { small: 0x72, large: 0x73 };
const SEQUENCE: BoundedKind = BoundedKind { small: 0x80, large: 0x81 };
const ARRAY: BoundedKind = BoundedKind { small: 0x90, large: 0x91 };

fn primitive_kind(primitive: Primitive) -> u8 {
    match primitive {
        Primitive::Bool => 0x01,
        Primitive::Octet => 0x02,
        Primitive::I16 => 0x03,
        Primitive::I32 => 0x04,
        Primitive::I64 => 0x05,
        Primitive::U16 => 0x06,
        Primitive::U32 => 0x07,
        Primitive::U64 => 0x08,
        Primitive::F32 => 0x09,
        Primitive::F64 => 0x0a,
        Primitive::I8 => 0x0c,
        Primitive::U8 => 0x0d,
        Primitive::Char => 0x10,
        Primitive::WChar => 0x11,
    }
}

fn write_collection_header(out: &mut ObjectWriter, element: &TypeRef, relation: Relation) {
    // Without a named type in it, the identifier is the same under both relations.
    out.u8(if element.named().is_none() { EK_BOTH } else { relation.kind() });
    out.u16(DISCARD);
}

/// Writes the identifier of a named type.
pub(super) fn write_hash(out: &mut ObjectWriter, relation: Relation, hash: TypeHash) {
    out.u8(relation.kind());
    out.raw(&hash.0);
}

/// Writes the kind, then `header`, then the bound in one byte or four. A bound of 0 means none.
fn write_bounded(
    out: &mut ObjectWriter,
    kind: BoundedKind,
    bound: u32,
    header: impl FnOnce(&mut ObjectWriter),
) {
    match u8::try_from(bound) {
        Ok(bound) => {
            out.u8(kind.small);
            header(out);
            out.u8(bound);
        }
        Err(_) => {
            out.u8(kind.large);
            header(out);
            out.u32(bound);
        }
    }
}

/// Writes the identifier of `ty`, whose named parts are all `known`.
pub(super) fn write(
    out: &mut ObjectWriter,
    ty: &TypeRef,
    relation: Relation,
    known: &ObjectsByName,
) {
    match ty {
        TypeRef::Primitive(kind) => out.u8(primitive_kind(*kind)),
        TypeRef::String { bound } => write_bounded(out, STRING, bound.unwrap_or(0), |_| {}),
        TypeRef::WString { bound } => write_bounded(out, WSTRING, bound.unwrap_or(0), |_| {}),
        TypeRef::Sequence { element, bound } => {
            write_bounded(out, SEQUENCE, bound.unwrap_or(0), |out| {
                write_collection_header(out, element, relation)
            });
            write(out, element, relation, known);
        }
        TypeRef::Array { element, dims } => {
            let small_dims: Option<Vec<u8>> =
                dims.iter().map(|dim| u8::try_from(*dim).ok()).collect();
            out.u8(if small_dims.is_some() { ARRAY.small } else { ARRAY.large });
            write_collection_header(out, element, relation);
            out.u32(dims.len() as u32);
            match small_dims {
                Some(small_dims) => out.raw(&small_dims),
                None => dims.iter().for_each(|dim| out.u32(*dim)),
            }
            write(out, element, relation, known);
        }
        TypeRef::Named(name) => write_hash(out, relation, known[name].under(relation).hash),
    }
}
