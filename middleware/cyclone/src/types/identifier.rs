//! Converts TypeIdentifiers (DDS-XTypes 1.3, 7.3.4.2) into our type references.
//!
//! An identifier describes a primitive, a string or a plain collection by itself. For any other
//! type it has the hash of a TypeObject, which must be fetched. In C it is a tagged union: `_d` is
//! the discriminator and `_u` the value. The SMALL kinds have bounds of 8 bits, the LARGE ones of
//! 32.

use cyclors as c;
use cyclors::DDS_XTypes_TypeIdentifier;
use tidewire_idl::{Primitive, TypeRef};

use super::error::TypeError;
use super::resolver::TypeResolver;

/// Types are untrusted input and are read recursively, so deeper nesting could overflow the stack.
const MAX_NESTING_DEPTH: usize = 64;

/// XTypes gives an unbounded string or sequence the bound 0.
fn optional_bound(bound: u32) -> Option<u32> {
    (bound != 0).then_some(bound)
}

impl TypeResolver {
    /// The type that `id` stands for. The definitions that it needs are collected in `self`.
    pub(super) fn resolve(&mut self, id: &DDS_XTypes_TypeIdentifier) -> Result<TypeRef, TypeError> {
        if self.depth >= MAX_NESTING_DEPTH {
            return Err(TypeError::TooDeep { limit: MAX_NESTING_DEPTH });
        }
        self.depth += 1;
        let resolved = self.resolve_by_kind(id);
        self.depth -= 1;
        resolved
    }

    fn resolve_by_kind(&mut self, id: &DDS_XTypes_TypeIdentifier) -> Result<TypeRef, TypeError> {
        if let Some(primitive) = primitive(id._d) {
            return Ok(TypeRef::Primitive(primitive));
        }
        // SAFETY: the discriminator says which member of the union is there; Cyclone has checked
        // what it took off the wire, so that pointers and lengths are right.
        unsafe {
            match u32::from(id._d) {
                c::DDS_XTypes_TK_STRING8 => Ok(TypeRef::String { bound: None }),
                c::DDS_XTypes_TK_STRING16 => Ok(TypeRef::WString { bound: None }),
                c::DDS_XTypes_TI_STRING8_SMALL => {
                    Ok(TypeRef::String { bound: optional_bound(id._u.string_sdefn.bound.into()) })
                }
                c::DDS_XTypes_TI_STRING8_LARGE => {
                    Ok(TypeRef::String { bound: optional_bound(id._u.string_ldefn.bound) })
                }
                c::DDS_XTypes_TI_STRING16_SMALL => {
                    Ok(TypeRef::WString { bound: optional_bound(id._u.string_sdefn.bound.into()) })
                }
                c::DDS_XTypes_TI_STRING16_LARGE => {
                    Ok(TypeRef::WString { bound: optional_bound(id._u.string_ldefn.bound) })
                }
                c::DDS_XTypes_TI_PLAIN_SEQUENCE_SMALL => {
                    let plain = &id._u.seq_sdefn;
                    self.resolve_sequence(plain.element_identifier, plain.bound.into())
                }
                c::DDS_XTypes_TI_PLAIN_SEQUENCE_LARGE => {
                    let plain = &id._u.seq_ldefn;
                    self.resolve_sequence(plain.element_identifier, plain.bound)
                }
                c::DDS_XTypes_TI_PLAIN_ARRAY_SMALL => {
                    let plain = &id._u.array_sdefn;
                    let bounds = &plain.array_bound_seq;
                    let dims = c_slice(bounds._buffer, bounds._length);
                    let dims = dims.iter().map(|length| u32::from(*length)).collect();
                    self.resolve_array(plain.element_identifier, dims)
                }
                c::DDS_XTypes_TI_PLAIN_ARRAY_LARGE => {
                    let plain = &id._u.array_ldefn;
                    let bounds = &plain.array_bound_seq;
                    self.resolve_array(
                        plain.element_identifier,
                        c_slice(bounds._buffer, bounds._length).to_vec(),
                    )
                }
                c::DDS_XTypes_EK_COMPLETE | c::DDS_XTypes_EK_MINIMAL => {
                    self.resolve_hashed(id, id._u.equivalence_hash)
                }
                c::DDS_XTypes_TI_PLAIN_MAP_SMALL | c::DDS_XTypes_TI_PLAIN_MAP_LARGE => {
                    Err(TypeError::Map)
                }
                c::DDS_XTypes_TI_STRONGLY_CONNECTED_COMPONENT => Err(TypeError::Recursive),
                other => Err(TypeError::UnknownIdentifierKind(other)),
            }
        }
    }

    /// # Safety
    /// `element` is null or valid.
    pub(super) unsafe fn resolve_sequence(
        &mut self,
        element: *const DDS_XTypes_TypeIdentifier,
        bound: u32,
    ) -> Result<TypeRef, TypeError> {
        // SAFETY: the caller guarantees it.
        let element = unsafe { self.resolve_element(element) }?;
        Ok(TypeRef::Sequence { element, bound: optional_bound(bound) })
    }

    /// # Safety
    /// `element` is null or valid.
    pub(super) unsafe fn resolve_array(
        &mut self,
        element: *const DDS_XTypes_TypeIdentifier,
        dims: Vec<u32>,
    ) -> Result<TypeRef, TypeError> {
        // SAFETY: the caller guarantees it.
        let element = unsafe { self.resolve_element(element) }?;
        Ok(TypeRef::Array { element, dims })
    }

    /// # Safety
    /// `element` is null or valid.
    unsafe fn resolve_element(
        &mut self,
        element: *const DDS_XTypes_TypeIdentifier,
    ) -> Result<Box<TypeRef>, TypeError> {
        // SAFETY: the caller guarantees it.
        let element = unsafe { element.as_ref() };
        let element = element.ok_or(TypeError::MissingElementType)?;
        Ok(Box::new(self.resolve(element)?))
    }
}

/// The elements of a C sequence.
///
/// # Safety
/// `buffer` holds `length` values, or `length` is 0.
pub(super) unsafe fn c_slice<'a, T>(buffer: *const T, length: u32) -> &'a [T] {
    if length == 0 || buffer.is_null() {
        return &[];
    }
    // SAFETY: the caller guarantees it.
    unsafe { std::slice::from_raw_parts(buffer, length as usize) }
}

fn primitive(kind: u8) -> Option<Primitive> {
    Some(match u32::from(kind) {
        c::DDS_XTypes_TK_BOOLEAN => Primitive::Bool,
        c::DDS_XTypes_TK_BYTE => Primitive::Octet,
        c::DDS_XTypes_TK_UINT8 => Primitive::U8,
        c::DDS_XTypes_TK_INT8 => Primitive::I8,
        c::DDS_XTypes_TK_INT16 => Primitive::I16,
        c::DDS_XTypes_TK_UINT16 => Primitive::U16,
        c::DDS_XTypes_TK_INT32 => Primitive::I32,
        c::DDS_XTypes_TK_UINT32 => Primitive::U32,
        c::DDS_XTypes_TK_INT64 => Primitive::I64,
        c::DDS_XTypes_TK_UINT64 => Primitive::U64,
        c::DDS_XTypes_TK_FLOAT32 => Primitive::F32,
        c::DDS_XTypes_TK_FLOAT64 => Primitive::F64,
        c::DDS_XTypes_TK_CHAR8 => Primitive::Char,
        c::DDS_XTypes_TK_CHAR16 => Primitive::WChar,
        _ => return None,
    })
}
