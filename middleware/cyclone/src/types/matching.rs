//! Whether DDS refuses a writer and a reader for their types (DDS-XTypes 1.3, 7.6.3.4).
//!
//! Cyclone DDS tells a writer only that it has refused some reader, and tells a third participant
//! nothing. So this module follows the steps of its `ddsi_qos_match_mask_p`, and calls the same
//! test of assignability.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use cyclors::{
    DDS_XTypes_TypeIdentifier, dds_builtintopic_endpoint_t, dds_entity_t,
    dds_type_consistency_enforcement_qospolicy_t as Consistency, ddsi_domaingv, ddsi_type,
};
use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_idl::xtypes::TypeHash;
use tidewire_text::duration::saturating_nanos;

use super::TypeInfo;
use crate::error::check;
use crate::sys::DomainState;

const ALLOW_COERCION: u32 =
    cyclors::dds_type_consistency_kind_DDS_TYPE_CONSISTENCY_ALLOW_TYPE_COERCION;

/// What Cyclone DDS assumes of a reader that announces no TYPE_CONSISTENCY_ENFORCEMENT.
const DEFAULT_CONSISTENCY: Consistency = Consistency {
    kind: ALLOW_COERCION,
    ignore_sequence_bounds: true,
    ignore_string_bounds: true,
    ignore_member_names: false,
    prevent_type_widening: false,
    force_type_validation: false,
};

/// `struct ddsi_type_pair` of `ddsi_entity.h`.
#[repr(C)]
struct TypePair {
    minimal: *mut ddsi_type,
    complete: *mut ddsi_type,
}

unsafe extern "C" {
    // `ddsi__typelib.h`. Each `resolved` says which member of the pair to use.
    fn ddsi_is_assignable_from(
        domain: *mut ddsi_domaingv,
        reader: *const TypePair,
        reader_resolved: u32,
        writer: *const TypePair,
        writer_resolved: u32,
        consistency: *const Consistency,
    ) -> bool;
}

/// What an endpoint has announced about its type.
#[derive(Clone, Copy)]
struct EndpointType {
    /// Whether the endpoint has announced TypeInformation, beyond its type's name.
    is_announced: bool,
    /// The hash of the minimal TypeObject, which has only what matters for matching.
    minimal: Option<TypeHash>,
    consistency: Consistency,
}

/// The types of all endpoints in the domain, including ours.
#[derive(Default)]
pub(crate) struct TypeMatching {
    domain: OnceLock<DomainState>,
    endpoints: Mutex<HashMap<Guid, EndpointType>>,
}

impl TypeMatching {
    /// Finds the domain through a reader of a discovery topic.
    pub fn bind(&self, reader: dds_entity_t) {
        let mut ty = std::ptr::null();
        // SAFETY: the result lives as long as the reader, and the types of the discovery topics are
        // bound to their domain.
        unsafe {
            if check(cyclors::dds_get_entity_sertype(reader, &mut ty)).is_ok() {
                self.domain.get_or_init(|| DomainState::of(ty));
            }
        }
    }

    /// Records the type of an endpoint that discovery has found.
    ///
    /// # Safety
    /// `endpoint` is a sample with data.
    pub unsafe fn found(
        &self,
        guid: Guid,
        endpoint: &dds_builtintopic_endpoint_t,
        info: Option<&TypeInfo>,
    ) {
        let mut consistency = DEFAULT_CONSISTENCY;
        // SAFETY: a sample with data has policies. Nothing is written if it lacks this one.
        unsafe {
            cyclors::dds_qget_type_consistency(
                endpoint.qos,
                &mut consistency.kind,
                &mut consistency.ignore_sequence_bounds,
                &mut consistency.ignore_string_bounds,
                &mut consistency.ignore_member_names,
                &mut consistency.prevent_type_widening,
                &mut consistency.force_type_validation,
            );
        }
        let minimal = info.and_then(TypeInfo::minimal_hash);
        let ty = EndpointType { is_announced: info.is_some(), minimal, consistency };
        self.endpoints.lock().insert(guid, ty);
    }

    pub fn lost(&self, guid: &Guid) {
        self.endpoints.lock().remove(guid);
    }

    /// Whether the reader refuses the writer's type. `None` if an endpoint is unknown, or a type
    /// does not arrive within `timeout`.
    ///
    /// # Safety
    /// The domain is alive.
    pub unsafe fn refuses(&self, writer: &Guid, reader: &Guid, timeout: Duration) -> Option<bool> {
        let writer = *self.endpoints.lock().get(writer)?;
        let reader = *self.endpoints.lock().get(reader)?;

        // Without both descriptions only names are compared, unless the reader insists on more.
        if !writer.is_announced || !reader.is_announced {
            return Some(reader.consistency.force_type_validation);
        }

        let writer_hash = writer.minimal?;
        let reader_hash = reader.minimal?;
        if writer_hash == reader_hash {
            return Some(false);
        }
        if reader.consistency.kind != ALLOW_COERCION {
            return Some(true);
        }

        // The types differ, but the reader accepts one that is assignable to its own.
        let domain: *mut ddsi_domaingv = self.domain.get()?.as_ptr().cast();
        let deadline = tidewire_transport::deadline_after(timeout);
        // SAFETY: the caller guarantees the domain, and both types are resolved and referenced
        // during the call.
        unsafe {
            let writer_type = ResolvedType::await_minimal(domain, writer_hash, deadline)?;
            let reader_type = ResolvedType::await_minimal(domain, reader_hash, deadline)?;
            let minimal = cyclors::DDS_XTypes_EK_MINIMAL;
            let is_assignable = ddsi_is_assignable_from(
                domain,
                &reader_type.pair,
                minimal,
                &writer_type.pair,
                minimal,
                &reader.consistency,
            );
            Some(!is_assignable)
        }
    }
}

/// A reference to a type in Cyclone's library, all of whose parts are known.
struct ResolvedType {
    domain: *mut ddsi_domaingv,
    pair: TypePair,
}

impl ResolvedType {
    /// Requests the minimal type of this hash with all its parts, and waits for it until
    /// `deadline`.
    ///
    /// # Safety
    /// The domain outlives the result.
    unsafe fn await_minimal(
        domain: *mut ddsi_domaingv,
        hash: TypeHash,
        deadline: Instant,
    ) -> Option<Self> {
        let nanos_left = saturating_nanos(deadline.saturating_duration_since(Instant::now()));
        let mut minimal = std::ptr::null_mut();
        // SAFETY: zero is a value of an identifier, and `ddsi_typeid` is an identifier and nothing
        // else. Only a call that succeeds takes a reference.
        unsafe {
            let mut id: DDS_XTypes_TypeIdentifier = std::mem::zeroed();
            id._d = cyclors::DDS_XTypes_EK_MINIMAL as u8;
            id._u.equivalence_hash = hash.0;
            let status = cyclors::ddsi_wait_for_type_resolved(
                domain,
                (&raw const id).cast(),
                nanos_left,
                &mut minimal,
                cyclors::ddsi_type_include_deps_DDSI_TYPE_INCLUDE_DEPS,
                cyclors::ddsi_type_request_DDSI_TYPE_SEND_REQUEST,
            );
            check(status).ok()?;
        }
        Some(Self { domain, pair: TypePair { minimal, complete: std::ptr::null_mut() } })
    }
}

impl Drop for ResolvedType {
    fn drop(&mut self) {
        // SAFETY: the reference is ours, and the domain is alive.
        unsafe { cyclors::ddsi_type_unref(self.domain, self.pair.minimal) }
    }
}
