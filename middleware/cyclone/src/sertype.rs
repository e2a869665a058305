//! Creates topics with our *sertype*, which is Cyclone's word for the implementation of a data
//! type.
//!
//! Ours never decodes a sample. It gives Cyclone the type's name, whether it has a key, and
//! optionally its XTypes description, which discovery announces. The `extern "C"` functions are the
//! operations that Cyclone calls on it.
//!
//! Cyclone refuses some topic names that RTPS allows. [`REAL_NAME`] gets them past its check.

use std::cell::Cell;
use std::ffi::{CStr, CString, c_void};
use std::sync::atomic::{AtomicU32, Ordering};

use cyclors::{
    DDSI_SERTYPE_FLAG_TOPICKIND_NO_KEY, DDSI_SERTYPE_REFC_MASK, DDSI_SERTYPE_REGISTERED,
    dds_entity_t, dds_free_op_t, ddsi_sertype, ddsi_sertype_fini, ddsi_sertype_init_flags,
    ddsi_sertype_ops, ddsi_sertype_ref, ddsi_sertype_unref, ddsi_sertype_v0, ddsi_typeid_kind_t,
    ddsi_typeid_t, ddsi_typeinfo_t, ddsi_typemap_t,
};
use tidewire_idl::TypeDescriptor;
use tidewire_idl::xtypes::{Relation, TypeObjects};
use tidewire_transport::EndpointSpec;

use crate::error::{CycloneError, c_string, check};
use crate::{name, qos, serdata};

static OPS: SertypeOps = SertypeOps(ddsi_sertype_ops {
    version: Some(ddsi_sertype_v0),
    arg: std::ptr::null_mut(),
    free: Some(free),
    zero_samples: Some(zero_samples),
    realloc_samples: Some(realloc_samples),
    free_samples: Some(free_samples),
    equal: Some(equal),
    hash: Some(hash),
    type_id: Some(type_id),
    type_map: Some(type_map),
    type_info: Some(type_info),
    derive_sertype: None,
    get_serialized_size: None,
    serialize_into: None,
});

/// Lets the table be a static, although it has a raw pointer.
struct SertypeOps(ddsi_sertype_ops);

// SAFETY: the table is never written, and its one data pointer is null.
unsafe impl Sync for SertypeOps {}

/// Our type. It begins with Cyclone's part, so that a pointer to one is a pointer to the other.
#[repr(C)]
struct Sertype {
    base: ddsi_sertype,
    /// `None` announces the name alone.
    announced: Option<AnnouncedType>,
}

/// A topic name that Cyclone would refuse, and the buffer of the same length that it is given.
struct NameSubstitution {
    placeholder: *mut u8,
    real_name: CString,
}

thread_local! {
    /// This is set while `create_topic` passes a placeholder as the topic's name.
    ///
    /// `dds_create_topic_sertype` checks the name, then calls `type_info`, and only then uses the
    /// name. So `type_info` puts the real one in place. The version of Cyclone DDS is pinned, and
    /// tests beside RustDDS fail if this order changes.
    static REAL_NAME: Cell<Option<NameSubstitution>> = const { Cell::new(None) };
}

/// A type's description, serialised as Cyclone takes it (DDS-XTypes 1.3, 7.6.3.2).
#[derive(PartialEq)]
struct AnnouncedType {
    /// The TypeInformation, which discovery carries.
    information: Vec<u8>,
    /// The TypeMapping, with the TypeObjects that peers may ask for.
    mapping: Vec<u8>,
    hash: u32,
}

impl AnnouncedType {
    /// Describes `ty`, or returns `None` if it is to be matched by name alone.
    fn of(ty: &TypeDescriptor) -> Option<Self> {
        // ROS 2 matches types by name. Its releases and vendors describe the same message
        // differently, and where both endpoints announce a description, Cyclone DDS matches by that
        // alone.
        if ty.name.contains("::dds_::") {
            return None;
        }
        let objects = match TypeObjects::of(ty) {
            Ok(objects) => objects,
            Err(error) => {
                tracing::debug!(ty = ty.name, %error, "not announced");
                return None;
            }
        };
        let hash = objects.hash(Relation::Complete).0;
        Some(Self {
            information: objects.information(),
            mapping: objects.mapping(),
            hash: u32::from_ne_bytes([hash[0], hash[1], hash[2], hash[3]]),
        })
    }
}

/// What is announced of a type.
///
/// # Safety
/// `ty` was created by `new_sertype`.
unsafe fn announced<'a>(ty: *const ddsi_sertype) -> Option<&'a AnnouncedType> {
    // SAFETY: the caller guarantees it; `base` is the first member.
    unsafe { (*ty.cast::<Sertype>()).announced.as_ref() }
}

/// Creates a topic that discovery calls `name`. Returns its entity and its type, which lives as
/// long as the entity.
pub(crate) fn create_topic(
    participant: dds_entity_t,
    spec: &EndpointSpec,
    name: &str,
) -> Result<(dds_entity_t, *const ddsi_sertype), CycloneError> {
    let real_name = c_string(name)?;
    let type_name = c_string(&spec.type_name)?;
    let mut name_buffer = real_name.as_bytes_with_nul().to_vec();
    let is_refused = name::is_refused(name);
    if is_refused {
        name_buffer[..name.len()].fill(b'_');
    }
    let passed_name = name_buffer.as_mut_ptr();
    let substitution =
        is_refused.then_some(NameSubstitution { placeholder: passed_name, real_name });

    let policies = qos::topic(&spec.qos);
    let new_type = new_sertype(spec, &type_name);
    let mut sertype = new_type;
    // SAFETY: all pointers are valid. Cyclone owns a reference to `sertype` from the successful
    // call on and replaces the pointer by that of an equal type, if it has one. The other reference
    // keeps `new_type` until the end.
    unsafe {
        ddsi_sertype_ref(new_type);
        REAL_NAME.set(substitution);
        let created = check(cyclors::dds_create_topic_sertype(
            participant,
            passed_name.cast(),
            &mut sertype,
            policies.as_ptr(),
            std::ptr::null(),
            std::ptr::null(),
        ));
        REAL_NAME.set(None);

        // After a failure, the reference that was meant for Cyclone may still be ours to release.
        if created.is_err() && !was_released_by_cyclone(new_type) {
            ddsi_sertype_unref(new_type);
        }
        ddsi_sertype_unref(new_type);
        Ok((created?, sertype))
    }
}

/// Allocates a sertype for `spec`, with one reference.
fn new_sertype(spec: &EndpointSpec, type_name: &CStr) -> *mut ddsi_sertype {
    let flags = if spec.keyed { 0 } else { DDSI_SERTYPE_FLAG_TOPICKIND_NO_KEY };
    // SAFETY: the structure has only pointers and numbers, for which zero is a value.
    let base = unsafe { std::mem::zeroed::<ddsi_sertype>() };
    let announced = spec.ty.as_deref().and_then(AnnouncedType::of);
    let sertype = Box::into_raw(Box::new(Sertype { base, announced })).cast();
    // SAFETY: all pointers are valid, the name is copied, and the operations are static.
    unsafe { ddsi_sertype_init_flags(sertype, type_name.as_ptr(), &OPS.0, serdata::ops(), flags) };
    sertype
}

/// Whether Cyclone DDS has dropped its reference to `new_type` despite failing. It does so if it
/// had switched to an equal type, which leaves `new_type` to us alone.
///
/// # Safety
/// `new_type` is a type of ours, and `create_topic` holds a reference to it.
unsafe fn was_released_by_cyclone(new_type: *mut ddsi_sertype) -> bool {
    // SAFETY: the caller guarantees it; Cyclone's threads change the number atomically too.
    let count = unsafe { AtomicU32::from_ptr(&raw mut (*new_type).flags_refc.v) };
    let count = count.load(Ordering::Acquire);
    count & DDSI_SERTYPE_REGISTERED == 0 && count & DDSI_SERTYPE_REFC_MASK == 1
}

unsafe extern "C" fn free(sertype: *mut ddsi_sertype) {
    // SAFETY: this is the last reference to what `new_sertype` has made.
    unsafe {
        ddsi_sertype_fini(sertype);
        drop(Box::from_raw(sertype.cast::<Sertype>()));
    }
}

/// Whether two types are the same. Cyclone has already compared name, operations and key.
unsafe extern "C" fn equal(a: *const ddsi_sertype, b: *const ddsi_sertype) -> bool {
    // SAFETY: Cyclone compares types with these operations, which are ours.
    unsafe { announced(a) == announced(b) }
}

unsafe extern "C" fn hash(ty: *const ddsi_sertype) -> u32 {
    // SAFETY: a type with these operations is ours.
    unsafe { announced(ty) }.map_or(0, |description| description.hash)
}

/// Returns the type's TypeInformation, or null. It also puts a pending [`REAL_NAME`] in place.
unsafe extern "C" fn type_info(ty: *const ddsi_sertype) -> *mut ddsi_typeinfo_t {
    if let Ok(Some(NameSubstitution { placeholder, real_name })) = REAL_NAME.try_with(Cell::take) {
        // SAFETY: `create_topic` is further up this thread's stack, and keeps the placeholder,
        // which is as long as the name.
        unsafe {
            placeholder.copy_from_nonoverlapping(real_name.as_ptr().cast(), real_name.count_bytes())
        };
    }
    // SAFETY: the type is ours. Cyclone copies what it reads and owns the result.
    unsafe {
        let Some(description) = announced(ty) else { return std::ptr::null_mut() };
        cyclors::ddsi_typeinfo_deser(
            description.information.as_ptr(),
            description.information.len() as u32,
        )
    }
}

unsafe extern "C" fn type_map(ty: *const ddsi_sertype) -> *mut ddsi_typemap_t {
    // SAFETY: the type is ours. Cyclone copies what it reads and owns the result.
    unsafe {
        let Some(description) = announced(ty) else { return std::ptr::null_mut() };
        cyclors::ddsi_typemap_deser(description.mapping.as_ptr(), description.mapping.len() as u32)
    }
}

unsafe extern "C" fn type_id(
    ty: *const ddsi_sertype,
    kind: ddsi_typeid_kind_t,
) -> *mut ddsi_typeid_t {
    // SAFETY: the type is ours, and the identifier is a copy.
    unsafe {
        let information = type_info(ty);
        if information.is_null() {
            return std::ptr::null_mut();
        }
        let id = cyclors::ddsi_typeinfo_typeid(information, kind);
        cyclors::ddsi_typeinfo_free(information);
        id
    }
}

// The remaining operations manage decoded samples, which never occur.

unsafe extern "C" fn zero_samples(_ty: *const ddsi_sertype, _samples: *mut c_void, _count: usize) {}

unsafe extern "C" fn realloc_samples(
    _samples: *mut *mut c_void,
    _ty: *const ddsi_sertype,
    _old: *mut c_void,
    _old_count: usize,
    _count: usize,
) {
}

unsafe extern "C" fn free_samples(
    _ty: *const ddsi_sertype,
    _samples: *mut *mut c_void,
    _count: usize,
    _op: dds_free_op_t,
) {
}
