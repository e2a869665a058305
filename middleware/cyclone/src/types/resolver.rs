//! Fetches the TypeObjects of a remote type, and collects their definitions in a descriptor.
//!
//! A TypeObject describes one type, and refers to others by identifiers with a hash (DDS-XTypes
//! 1.3, 7.3.4). So the resolver recurses through `identifier` and `object`, which convert those
//! two.
//!
//! Our descriptors omit some details, such as typedefs and certain annotations. A definition that
//! has lost one is *inexact*: it would not give the same TypeObject again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use cyclors::{DDS_XTypes_TypeIdentifier, DDS_XTypes_TypeObject, dds_entity_t, dds_typeobj_t};
use tidewire_idl::{Definition, TypeDescriptor, TypeRef};
use tidewire_text::duration::saturating_nanos;

use super::error::TypeError;
use super::object;
use crate::error::check;

/// The limit on types that one type refers to, since they are untrusted input.
const MAX_TYPES: usize = 1024;

/// What has been read so far.
#[derive(Default)]
struct CollectedTypes {
    definitions: BTreeMap<String, Definition>,
    inexact: BTreeSet<String>,
    /// The TypeObjects that were converted, by their kind (complete or minimal) and hash.
    known: BTreeMap<(u8, [u8; 14]), KnownType>,
}

struct KnownType {
    ty: TypeRef,
    /// Whether a type that uses this one loses a detail, as it does with a typedef.
    has_lost_detail: bool,
}

/// Reads TypeObjects with all they refer to.
pub(super) struct TypeResolver {
    participant: dds_entity_t,
    deadline: Instant,
    types: CollectedTypes,
    /// How many identifiers are being resolved, one inside the other.
    pub depth: usize,
    /// Whether a detail of the type that is being read was omitted.
    pub has_lost_detail: bool,
}

impl TypeResolver {
    pub fn new(participant: dds_entity_t, deadline: Instant) -> Self {
        Self {
            participant,
            deadline,
            types: CollectedTypes::default(),
            depth: 0,
            has_lost_detail: false,
        }
    }

    /// The descriptor of the type `name`, with all definitions that were read.
    pub fn into_descriptor(self, name: String) -> TypeDescriptor {
        TypeDescriptor { name, types: self.types.definitions, inexact: self.types.inexact }
    }

    /// Discards what a failed attempt has read.
    pub fn forget_types(&mut self) {
        self.types = CollectedTypes::default();
    }

    /// The name of the struct or union behind `id`; `None` if it is something else.
    pub fn resolve_topic_type(
        &mut self,
        id: &DDS_XTypes_TypeIdentifier,
    ) -> Result<Option<String>, TypeError> {
        let TypeRef::Named(name) = self.resolve(id)? else { return Ok(None) };
        let is_topic_type = matches!(
            self.types.definitions.get(&name),
            Some(Definition::Struct { .. } | Definition::Union { .. })
        );
        Ok(is_topic_type.then_some(name))
    }

    /// What the TypeObject of `hash` describes, asked for if we do not know it yet.
    pub fn resolve_hashed(
        &mut self,
        id: &DDS_XTypes_TypeIdentifier,
        hash: [u8; 14],
    ) -> Result<TypeRef, TypeError> {
        let key = (id._d, hash);
        if let Some(known) = self.types.known.get(&key) {
            self.has_lost_detail |= known.has_lost_detail;
            return Ok(known.ty.clone());
        }

        // The flag is cleared, to learn what this type alone contributes to it.
        let outer_lost_detail = std::mem::take(&mut self.has_lost_detail);
        if self.types.known.len() >= MAX_TYPES {
            return Err(TypeError::TooManyTypes { limit: MAX_TYPES });
        }
        let object = self.fetch_object(id)?;
        // SAFETY: `ddsi_typeobj` is a TypeObject and nothing else.
        let object_ref = unsafe { &*object.0.cast::<DDS_XTypes_TypeObject>() };
        // SAFETY: the discriminator says which member of the union is there.
        let found = unsafe {
            match u32::from(object_ref._d) {
                cyclors::DDS_XTypes_EK_COMPLETE => {
                    object::complete::read(self, &object_ref._u.complete, hash)
                }
                cyclors::DDS_XTypes_EK_MINIMAL => {
                    object::minimal::read(self, &object_ref._u.minimal, hash)
                }
                other => Err(TypeError::UnknownObjectKind(other)),
            }
        }?;

        let known = KnownType { ty: found.clone(), has_lost_detail: self.has_lost_detail };
        self.types.known.insert(key, known);
        self.has_lost_detail |= outer_lost_detail;
        Ok(found)
    }

    /// Starts on the members of a struct or union. Returns the enclosing type's `has_lost_detail`,
    /// for [`end_aggregate`](Self::end_aggregate) to restore.
    pub fn begin_aggregate(&mut self) -> bool {
        std::mem::take(&mut self.has_lost_detail)
    }

    /// Records whether the struct or union `name` is inexact. That does not spread to the enclosing
    /// type.
    pub fn end_aggregate(&mut self, name: &str, flags: u16, outer_lost_detail: bool) {
        const OMITTED_FLAGS: u32 =
            cyclors::DDS_XTypes_IS_NESTED | cyclors::DDS_XTypes_IS_AUTOID_HASH;
        if self.has_lost_detail || u32::from(flags) & OMITTED_FLAGS != 0 {
            self.types.inexact.insert(name.to_owned());
        }
        self.has_lost_detail = outer_lost_detail;
    }

    /// Records whether an enumeration or bitmask is inexact: our descriptors omit its
    /// extensibility.
    pub fn check_enumerated_flags(&mut self, name: &str, flags: u16) {
        const OMITTED_FLAGS: u32 =
            cyclors::DDS_XTypes_IS_APPENDABLE | cyclors::DDS_XTypes_IS_MUTABLE;
        if u32::from(flags) & OMITTED_FLAGS != 0 {
            self.types.inexact.insert(name.to_owned());
        }
    }

    /// Asks the type lookup service for a TypeObject, and waits for it until the deadline.
    fn fetch_object(&self, id: &DDS_XTypes_TypeIdentifier) -> Result<OwnedTypeObject, TypeError> {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let left = saturating_nanos(left);
        let mut object = std::ptr::null_mut();
        // SAFETY: `ddsi_typeid` is an identifier and nothing else; the result is ours to free.
        check(unsafe {
            let id = std::ptr::from_ref(id).cast();
            cyclors::dds_get_typeobj(self.participant, id, left, &mut object)
        })
        .map_err(TypeError::LookupFailed)?;
        if object.is_null() {
            return Err(TypeError::LookupEmpty);
        }
        Ok(OwnedTypeObject(object))
    }

    /// Adds a definition, and returns a reference to it.
    pub fn define(&mut self, name: String, definition: Definition) -> TypeRef {
        self.types.definitions.insert(name.clone(), definition);
        TypeRef::Named(name)
    }
}

/// A TypeObject that Cyclone has allocated for us.
struct OwnedTypeObject(*mut dds_typeobj_t);

impl Drop for OwnedTypeObject {
    fn drop(&mut self) {
        // SAFETY: made by `dds_get_typeobj`, and not used again.
        unsafe { cyclors::dds_free_typeobj(self.0) };
    }
}
