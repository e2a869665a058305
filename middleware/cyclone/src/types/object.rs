//! Converts TypeObjects (DDS-XTypes 1.3, 7.3.4.3) into our descriptors: complete ones, and minimal
//! ones, which lack names.
//!
//! In C a TypeObject is a tagged union: `_d` is the discriminator and `_u` the value. Where our
//! descriptors omit a detail, such as a typedef, the resolver is told so.

use std::ffi::{CStr, c_char};

use cyclors as c;
use tidewire_idl::{Case, Definition, Extensibility, Member, TypeRef};
use tidewire_text::hex;

use super::error::TypeError;
use super::identifier::c_slice;
use super::resolver::TypeResolver;

/// A member id has 28 bits.
const MEMBER_ID_MASK: u32 = 0x0fff_ffff;

fn has_flag(flags: u16, bit: u32) -> bool {
    u32::from(flags) & bit != 0
}

/// Whether a member has flags that our descriptors omit: `@external`, `@try_construct`.
fn has_omitted_flags(flags: u16) -> bool {
    let construct = c::DDS_XTypes_TRY_CONSTRUCT1 | c::DDS_XTypes_TRY_CONSTRUCT2;
    has_flag(flags, c::DDS_XTypes_IS_EXTERNAL)
        || u32::from(flags) & construct != c::DDS_XTypes_TRY_CONSTRUCT_DISCARD
}

fn extensibility(flags: u16) -> Extensibility {
    if has_flag(flags, c::DDS_XTypes_IS_MUTABLE) {
        Extensibility::Mutable
    } else if has_flag(flags, c::DDS_XTypes_IS_APPENDABLE) {
        Extensibility::Appendable
    } else {
        Extensibility::Final
    }
}

/// A fixed-length name. Invalid UTF-8 is replaced.
fn name_from_array(name: &[c_char]) -> String {
    let bytes: Vec<u8> =
        name.iter().map(|byte| *byte as u8).take_while(|byte| *byte != 0).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

fn member(name: String, id: u32, flags: u16, ty: TypeRef, unit: Option<String>) -> Member {
    Member {
        name,
        id,
        ty,
        key: has_flag(flags, c::DDS_XTypes_IS_KEY),
        optional: has_flag(flags, c::DDS_XTypes_IS_OPTIONAL),
        must_understand: has_flag(flags, c::DDS_XTypes_IS_MUST_UNDERSTAND),
        default: None,
        unit,
    }
}

/// The announced name of a type, or one made from its hash.
fn name_or_hash(name: Option<String>, hash: [u8; 14]) -> String {
    match name {
        Some(name) if !name.is_empty() => name,
        _ => format!("T_{}", hex(&hash)),
    }
}

/// The name of the struct that another extends, or `None` if it extends nothing.
fn base_name(
    resolver: &mut TypeResolver,
    base: &c::DDS_XTypes_TypeIdentifier,
) -> Result<Option<String>, TypeError> {
    if u32::from(base._d) == c::DDS_XTypes_TK_NONE {
        return Ok(None);
    }
    match resolver.resolve(base)? {
        TypeRef::Named(name) => Ok(Some(name)),
        _ => Err(TypeError::BaseIsNotStruct),
    }
}

/// Defines `read` for one kind of TypeObject. The two kinds are unrelated C types with the same
/// members, except for names and annotations. The calling module supplies those by `type_name`,
/// `member_name` and `unit`, and imports its C types under the names that are used here.
macro_rules! define_read {
    () => {
        /// Converts a TypeObject that Cyclone has checked, and adds its definition to `resolver`.
        pub fn read(
            resolver: &mut TypeResolver,
            object: &TypeObject,
            hash: [u8; 14],
        ) -> Result<TypeRef, TypeError> {
            // SAFETY: the discriminator says which member of the union is there; Cyclone has
            // checked what it took off the wire, so that pointers and lengths are right.
            unsafe {
                let name = || name_or_hash(type_name(object), hash);
                match u32::from(object._d) {
                    c::DDS_XTypes_TK_ALIAS => {
                        resolver.has_lost_detail = true;
                        resolver.resolve(&object._u.alias_type.body.common.related_type)
                    }
                    c::DDS_XTypes_TK_SEQUENCE => {
                        let sequence = &object._u.sequence_type;
                        let bound = sequence.header.common.bound;
                        resolver.resolve_sequence(&sequence.element.common.type_, bound)
                    }
                    c::DDS_XTypes_TK_ARRAY => {
                        let array = &object._u.array_type;
                        let bounds = &array.header.common.bound_seq;
                        let dims = c_slice(bounds._buffer, bounds._length).to_vec();
                        resolver.resolve_array(&array.element.common.type_, dims)
                    }
                    c::DDS_XTypes_TK_STRUCTURE => {
                        read_struct(resolver, &object._u.struct_type, name())
                    }
                    c::DDS_XTypes_TK_UNION => read_union(resolver, &object._u.union_type, name()),
                    c::DDS_XTypes_TK_ENUM => {
                        Ok(read_enum(resolver, &object._u.enumerated_type, name()))
                    }
                    c::DDS_XTypes_TK_BITMASK => {
                        Ok(read_bitmask(resolver, &object._u.bitmask_type, name()))
                    }
                    c::DDS_XTypes_TK_MAP => Err(TypeError::Map),
                    c::DDS_XTypes_TK_BITSET => Err(TypeError::Bitset),
                    other => Err(TypeError::UnknownTypeKind(other)),
                }
            }
        }

        /// # Safety
        /// The pointers and lengths in `source` are valid.
        unsafe fn read_struct(
            resolver: &mut TypeResolver,
            source: &StructType,
            name: String,
        ) -> Result<TypeRef, TypeError> {
            let base = base_name(resolver, &source.header.base_type)?;
            let outer_lost_detail = resolver.begin_aggregate();

            // SAFETY: the caller guarantees it.
            let fields = unsafe { c_slice(source.member_seq._buffer, source.member_seq._length) };
            let mut members = Vec::new();
            for field in fields {
                let ty = resolver.resolve(&field.common.member_type_id)?;
                let id = field.common.member_id & MEMBER_ID_MASK;
                let flags = field.common.member_flags;
                resolver.has_lost_detail |= has_omitted_flags(flags);
                // SAFETY: the caller guarantees it.
                let unit = unsafe { unit(&field.detail) };
                members.push(member(member_name(&field.detail, id), id, flags, ty, unit));
            }

            let extensibility = extensibility(source.struct_flags);
            resolver.end_aggregate(&name, source.struct_flags, outer_lost_detail);
            Ok(resolver.define(name, Definition::Struct { extensibility, base, members }))
        }

        /// # Safety
        /// The pointers and lengths in `source` are valid.
        unsafe fn read_union(
            resolver: &mut TypeResolver,
            source: &UnionType,
            name: String,
        ) -> Result<TypeRef, TypeError> {
            let outer_lost_detail = resolver.begin_aggregate();
            let selector = &source.discriminator.common;
            let discriminator = resolver.resolve(&selector.type_id)?;

            // SAFETY: the caller guarantees it.
            let branches = unsafe { c_slice(source.member_seq._buffer, source.member_seq._length) };
            let mut cases = Vec::new();
            for branch in branches {
                let ty = resolver.resolve(&branch.common.type_id)?;
                let id = branch.common.member_id & MEMBER_ID_MASK;
                let flags = branch.common.member_flags;
                resolver.has_lost_detail |= has_omitted_flags(flags);
                let labels = &branch.common.label_seq;
                // SAFETY: the caller guarantees it.
                let labels = unsafe { c_slice(labels._buffer, labels._length) };
                // SAFETY: the caller guarantees it.
                let unit = unsafe { unit(&branch.detail) };
                cases.push(Case {
                    labels: labels.iter().map(|label| i64::from(*label)).collect(),
                    is_default: has_flag(flags, c::DDS_XTypes_IS_DEFAULT),
                    member: member(member_name(&branch.detail, id), id, flags, ty, unit),
                });
            }

            let definition = Definition::Union {
                extensibility: extensibility(source.union_flags),
                discriminator,
                discriminator_is_key: has_flag(selector.member_flags, c::DDS_XTypes_IS_KEY),
                cases,
            };
            resolver.end_aggregate(&name, source.union_flags, outer_lost_detail);
            Ok(resolver.define(name, definition))
        }

        /// # Safety
        /// The pointers and lengths in `source` are valid.
        unsafe fn read_enum(
            resolver: &mut TypeResolver,
            source: &EnumType,
            name: String,
        ) -> TypeRef {
            let entries = &source.literal_seq;
            // SAFETY: the caller guarantees it.
            let entries = unsafe { c_slice(entries._buffer, entries._length) };
            let mut literals = Vec::new();
            let mut default = None;
            for entry in entries {
                let value = entry.common.value;
                let literal = member_name(&entry.detail, value as u32);
                if default.is_none() && has_flag(entry.common.flags, c::DDS_XTypes_IS_DEFAULT) {
                    default = Some(literal.clone());
                }
                literals.push((literal, value));
            }

            let bit_bound = source.header.common.bit_bound;
            resolver.check_enumerated_flags(&name, source.enum_flags);
            resolver.define(name, Definition::Enum { bit_bound, default, literals })
        }

        /// # Safety
        /// The pointers and lengths in `source` are valid.
        unsafe fn read_bitmask(
            resolver: &mut TypeResolver,
            source: &BitmaskType,
            name: String,
        ) -> TypeRef {
            // SAFETY: the caller guarantees it.
            let bits = unsafe { c_slice(source.flag_seq._buffer, source.flag_seq._length) };
            let mut flags = Vec::new();
            for bit in bits {
                let position = bit.common.position;
                flags.push((member_name(&bit.detail, position.into()), position));
            }

            let bit_bound = source.header.common.bit_bound;
            resolver.check_enumerated_flags(&name, source.bitmask_flags);
            resolver.define(name, Definition::Bitmask { bit_bound, flags })
        }
    };
}

pub(super) mod complete {
    use cyclors::{
        DDS_XTypes_CompleteBitmaskType as BitmaskType,
        DDS_XTypes_CompleteEnumeratedType as EnumType, DDS_XTypes_CompleteStructType as StructType,
        DDS_XTypes_CompleteTypeObject as TypeObject, DDS_XTypes_CompleteUnionType as UnionType,
    };

    use super::*;

    fn member_name(detail: &c::DDS_XTypes_CompleteMemberDetail, _id: u32) -> String {
        name_from_array(&detail.name)
    }

    /// The scoped name, of types that have one.
    ///
    /// # Safety
    /// `object` is valid.
    unsafe fn type_name(object: &TypeObject) -> Option<String> {
        // SAFETY: the discriminator says which member of the union is there.
        let detail = unsafe {
            match u32::from(object._d) {
                c::DDS_XTypes_TK_STRUCTURE => &object._u.struct_type.header.detail,
                c::DDS_XTypes_TK_UNION => &object._u.union_type.header.detail,
                c::DDS_XTypes_TK_ENUM => &object._u.enumerated_type.header.detail,
                c::DDS_XTypes_TK_BITMASK => &object._u.bitmask_type.header.detail,
                _ => return None,
            }
        };
        Some(name_from_array(&detail.type_name))
    }

    /// `@unit`, where it is announced.
    ///
    /// # Safety
    /// `detail` is valid.
    unsafe fn unit(detail: &c::DDS_XTypes_CompleteMemberDetail) -> Option<String> {
        // SAFETY: null or valid, as is the text in it.
        let unit = unsafe { detail.ann_builtin.as_ref() }?.unit;
        if unit.is_null() {
            return None;
        }
        // SAFETY: a C string.
        Some(unsafe { CStr::from_ptr(unit) }.to_string_lossy().into_owned())
    }

    define_read!();
}

pub(super) mod minimal {
    use cyclors::{
        DDS_XTypes_MinimalBitmaskType as BitmaskType, DDS_XTypes_MinimalEnumeratedType as EnumType,
        DDS_XTypes_MinimalStructType as StructType, DDS_XTypes_MinimalTypeObject as TypeObject,
        DDS_XTypes_MinimalUnionType as UnionType,
    };

    use super::*;

    /// Only a hash of the name is announced, so the id is more useful.
    fn member_name(_detail: &c::DDS_XTypes_MinimalMemberDetail, id: u32) -> String {
        format!("m{id}")
    }

    /// A minimal type has no name. This and `unit` are unsafe only to mirror those of `complete`.
    unsafe fn type_name(_object: &TypeObject) -> Option<String> {
        None
    }

    unsafe fn unit(_detail: &c::DDS_XTypes_MinimalMemberDetail) -> Option<String> {
        None
    }

    define_read!();
}
