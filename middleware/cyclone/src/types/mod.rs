//! Reads the type that a remote endpoint announces in discovery (DDS-XTypes 1.3, 7.6.3.2).
//!
//! Discovery carries only *TypeInformation*: the identifiers of two descriptions, called
//! *TypeObjects*. The *complete* one has names and annotations. The *minimal* one has just what
//! matching needs. `resolver` fetches and converts them, and `matching` compares two endpoints'
//! types.

mod error;
mod identifier;
mod matching;
mod object;
mod resolver;

use std::time::Duration;

use cyclors::{
    DDS_XTypes_TypeIdentifier, dds_builtintopic_endpoint_t, dds_entity_t, dds_typeinfo_t,
};
use tidewire_idl::xtypes::TypeHash;
use tidewire_idl::{Guid, TypeDescriptor};
use tidewire_transport::dds::DdsError;

use crate::error::check;
use crate::participant::ParticipantEntity;
use error::TypeError;
use resolver::TypeResolver;

pub(crate) use matching::TypeMatching;

/// An owned copy of an endpoint's TypeInformation.
pub(crate) struct TypeInfo(*mut dds_typeinfo_t);

// SAFETY: we own the information alone, and only read it.
unsafe impl Send for TypeInfo {}

impl TypeInfo {
    /// The hash of the minimal TypeObject, if there is one.
    pub fn minimal_hash(&self) -> Option<TypeHash> {
        let id = self.minimal_id()?;
        if u32::from(id._d) != cyclors::DDS_XTypes_EK_MINIMAL {
            return None;
        }
        // SAFETY: the discriminator `_d` says that the union holds a hash.
        Some(TypeHash(unsafe { id._u.equivalence_hash }))
    }

    fn minimal_id(&self) -> Option<&DDS_XTypes_TypeIdentifier> {
        // SAFETY: the result is null or part of `self`, and a `ddsi_typeid` is an identifier and
        // nothing else.
        unsafe {
            let id = cyclors::ddsi_typeinfo_minimal_typeid(self.0);
            id.cast::<DDS_XTypes_TypeIdentifier>().as_ref()
        }
    }

    fn complete_id(&self) -> Option<&DDS_XTypes_TypeIdentifier> {
        // SAFETY: as in `minimal_id`.
        unsafe {
            let id = cyclors::ddsi_typeinfo_complete_typeid(self.0);
            id.cast::<DDS_XTypes_TypeIdentifier>().as_ref()
        }
    }

    fn copy(&self) -> Self {
        // SAFETY: the pointer is valid while `self` lives.
        Self(unsafe { cyclors::ddsi_typeinfo_dup(self.0) })
    }
}

impl Drop for TypeInfo {
    fn drop(&mut self) {
        // SAFETY: made by `ddsi_typeinfo_dup`, and not used again.
        unsafe { cyclors::ddsi_typeinfo_free(self.0) }
    }
}

/// Copies the TypeInformation out of a discovery sample, if it has any.
pub(crate) fn announced(endpoint: &dds_builtintopic_endpoint_t) -> Option<TypeInfo> {
    let mut info = std::ptr::null();
    // SAFETY: the result is part of the sample, and copied.
    unsafe {
        let sample = std::ptr::from_ref(endpoint).cast_mut();
        check(cyclors::dds_builtintopic_get_endpoint_type_info(sample, &mut info)).ok()?;
        if info.is_null() {
            return None;
        }
        Some(TypeInfo(cyclors::ddsi_typeinfo_dup(info)))
    }
}

/// The type `endpoint` has announced, asked for as long as `timeout` allows.
pub(crate) fn of_endpoint(
    owner: &ParticipantEntity,
    endpoint: &Guid,
    timeout: Duration,
) -> Result<TypeDescriptor, DdsError> {
    // The information is copied, so that discovery is not locked while we wait for the network.
    let info = owner.shared.types.lock().get(endpoint).map(TypeInfo::copy);
    let described = match info {
        Some(info) => describe(owner.entity, &info, timeout),
        None => Err(TypeError::NotAnnounced),
    };
    described.map_err(|error| DdsError::Type {
        endpoint: *endpoint,
        reason: format!("{error}; give the type as IDL"),
    })
}

/// Reads the complete description of a type, or else the minimal one.
fn describe(
    participant: dds_entity_t,
    info: &TypeInfo,
    timeout: Duration,
) -> Result<TypeDescriptor, TypeError> {
    let mut resolver = TypeResolver::new(participant, tidewire_transport::deadline_after(timeout));
    let mut last_error = TypeError::NoTopicType;
    for id in [info.complete_id(), info.minimal_id()].into_iter().flatten() {
        match resolver.resolve_topic_type(id) {
            Ok(Some(name)) => return Ok(resolver.into_descriptor(name)),
            Ok(None) => {}
            Err(error) => last_error = error,
        }
        resolver.forget_types();
    }
    Err(last_error)
}
