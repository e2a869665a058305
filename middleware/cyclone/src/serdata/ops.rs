//! The operations through which Cyclone DDS handles our serdata, its word for a serialised sample.
//!
//! They have the names of Cyclone's `ddsi_serdata_ops`, where `ser` means the bytes on the wire.
//! Those that create a sample return null if they fail.

use std::ffi::{c_char, c_void};

use cyclors::{
    ddsi_keyhash, ddsi_rdata, ddsi_serdata, ddsi_serdata_kind, ddsi_serdata_kind_SDK_KEY,
    ddsi_serdata_ops, ddsi_sertype, ddsrt_iovec_t, ddsrt_msg_iovlen_t,
};
use tidewire_idl::KeyHash;
use tidewire_transport::dds::HEADER;

use super::Serdata;
use super::body::SampleBody;
use super::decoded::{from_loaned_sample, from_psmx, from_sample, to_sample, untyped_to_sample};
use super::gather::gather;
use super::received::ReceivedSample;
use super::reply;
use crate::sys;

/// Cyclone never sees a decoded sample, so the operations from `decoded` are stubs.
static OPS: ddsi_serdata_ops = ddsi_serdata_ops {
    eqkey: Some(eqkey),
    get_size: Some(get_size),
    from_ser: Some(from_ser),
    from_ser_iov: Some(from_ser_iov),
    from_keyhash: Some(from_keyhash),
    from_sample: Some(from_sample),
    to_ser: Some(to_ser),
    to_ser_ref: Some(to_ser_ref),
    to_ser_unref: Some(to_ser_unref),
    to_sample: Some(to_sample),
    to_untyped: Some(to_untyped),
    untyped_to_sample: Some(untyped_to_sample),
    free: Some(free),
    print: Some(print),
    get_keyhash: Some(get_keyhash),
    from_loaned_sample: Some(from_loaned_sample),
    from_psmx: Some(from_psmx),
};

pub(crate) fn ops() -> *const ddsi_serdata_ops {
    &OPS
}

/// Whether two samples belong to the same instance, as far as Cyclone is to know.
unsafe extern "C" fn eqkey(a: *const ddsi_serdata, b: *const ddsi_serdata) -> bool {
    // SAFETY: Cyclone compares serdata of the same operations only.
    unsafe { Serdata::from_ptr(a).instance == Serdata::from_ptr(b).instance }
}

/// The payload's size. A reply reports a byte more: see [`reply::reported_size`].
unsafe extern "C" fn get_size(serdata: *const ddsi_serdata) -> u32 {
    // SAFETY: called through our operations.
    let sample = unsafe { Serdata::from_ptr(serdata) };
    let length = sample.body.len();
    let size = if sample.request.is_some() { reply::reported_size(length) } else { length };
    size as u32
}

/// Creates a sample from the fragments that were received for it.
unsafe extern "C" fn from_ser(
    ty: *const ddsi_sertype,
    kind: ddsi_serdata_kind,
    chain: *const ddsi_rdata,
    size: usize,
) -> *mut ddsi_serdata {
    // SAFETY: `chain` is Cyclone's for the length of this call.
    let received = unsafe { ReceivedSample::new(chain) };
    if size < HEADER {
        return std::ptr::null_mut();
    }
    let Some(payload) = gather(size, &received) else { return std::ptr::null_mut() };

    // SAFETY: called through the operations of `ty`, which Cyclone keeps as long as its samples.
    let mut serdata = unsafe { Serdata::new(ty, kind, SampleBody::Shared(payload)) };
    serdata.sequence = received.sequence();
    serdata.is_followed = received.is_followed();
    Box::into_raw(serdata).cast()
}

/// Creates a sample from `count` ranges of memory.
unsafe extern "C" fn from_ser_iov(
    ty: *const ddsi_sertype,
    kind: ddsi_serdata_kind,
    count: ddsrt_msg_iovlen_t,
    parts: *const ddsrt_iovec_t,
    size: usize,
) -> *mut ddsi_serdata {
    let mut payload = Vec::with_capacity(size.next_multiple_of(4));
    for i in 0..count {
        // SAFETY: `parts` are `count` ranges of readable bytes.
        payload.extend_from_slice(unsafe {
            let part = &*parts.add(i);
            std::slice::from_raw_parts(part.iov_base.cast::<u8>(), part.iov_len)
        });
    }
    payload.truncate(size);
    // SAFETY: as for `from_ser`.
    let serdata = unsafe { Serdata::new(ty, kind, SampleBody::padded(payload.into())) };
    Box::into_raw(serdata).cast()
}

/// Creates a sample for a dispose or unregister that carries only the hash of its key.
unsafe extern "C" fn from_keyhash(
    ty: *const ddsi_sertype,
    hash: *const ddsi_keyhash,
) -> *mut ddsi_serdata {
    // SAFETY: called through the operations of `ty`, which Cyclone keeps as long as its samples.
    let mut serdata = unsafe { Serdata::new(ty, ddsi_serdata_kind_SDK_KEY, SampleBody::default()) };
    // SAFETY: `hash` is readable.
    serdata.key = KeyHash(unsafe { (*hash).value });
    serdata.hash_only = true;
    Box::into_raw(serdata).cast()
}

/// Copies a range of the payload.
unsafe extern "C" fn to_ser(
    serdata: *const ddsi_serdata,
    offset: usize,
    size: usize,
    target: *mut c_void,
) {
    // SAFETY: called through our operations; `target` has space for `size` bytes.
    unsafe {
        let payload = &Serdata::from_ptr(serdata).body;
        let size = size.min(payload.len().saturating_sub(offset));
        std::ptr::copy_nonoverlapping(payload.as_ptr().wrapping_add(offset), target.cast(), size);
    }
}

/// Lends a range of the payload without a copy, until [`to_ser_unref`].
unsafe extern "C" fn to_ser_ref(
    serdata: *const ddsi_serdata,
    offset: usize,
    size: usize,
    part: *mut ddsrt_iovec_t,
) -> *mut ddsi_serdata {
    // SAFETY: called through our operations with a range inside `get_size`, rounded up to four
    // bytes, which is cut to the payload; the reference keeps that until `to_ser_unref`.
    unsafe {
        let sample = Serdata::from_ptr(serdata);
        if let Some(request) = &sample.request {
            reply::add_request_identity(**request, offset, size, part);
        }
        let payload = &sample.body;
        (*part).iov_base = payload.as_ptr().wrapping_add(offset).cast_mut().cast();
        (*part).iov_len = size.min(payload.len().saturating_sub(offset));
        sys::ddsi_serdata_ref(serdata)
    }
}

unsafe extern "C" fn to_ser_unref(serdata: *mut ddsi_serdata, _part: *const ddsrt_iovec_t) {
    // SAFETY: gives back the reference of `to_ser_ref`.
    unsafe { cyclors::ddsi_serdata_unref(serdata) }
}

/// Creates the sample without a payload that stands for an instance in Cyclone's map of instances.
unsafe extern "C" fn to_untyped(serdata: *const ddsi_serdata) -> *mut ddsi_serdata {
    // SAFETY: called through our operations. The type is only read for its operations.
    unsafe {
        let sample = Serdata::from_ptr(serdata);
        let mut untyped =
            Serdata::new(sample.common.type_, ddsi_serdata_kind_SDK_KEY, SampleBody::default());
        untyped.instance = sample.instance;
        untyped.common.hash = sample.common.hash;
        // The instance may outlive the type.
        untyped.common.type_ = std::ptr::null();
        Box::into_raw(untyped).cast()
    }
}

unsafe extern "C" fn free(serdata: *mut ddsi_serdata) {
    // SAFETY: this is the last reference to what `Serdata::new` has made.
    drop(unsafe { Box::from_raw(serdata.cast::<Serdata>()) });
}

unsafe extern "C" fn get_keyhash(
    serdata: *const ddsi_serdata,
    hash: *mut ddsi_keyhash,
    _force_md5: bool,
) {
    // SAFETY: called through our operations; `hash` is writable.
    unsafe { (*hash).value = Serdata::from_ptr(serdata).key.0 }
}

/// Describes a sample for Cyclone's trace. Like `snprintf`, it returns the untruncated length.
unsafe extern "C" fn print(
    _ty: *const ddsi_sertype,
    serdata: *const ddsi_serdata,
    target: *mut c_char,
    size: usize,
) -> usize {
    // SAFETY: called through our operations.
    let text = format!("({} bytes)", unsafe { Serdata::from_ptr(serdata) }.body.len());
    let length = text.len().min(size.saturating_sub(1));
    // SAFETY: `target` has space for `size` bytes, at least one.
    unsafe {
        std::ptr::copy_nonoverlapping(text.as_ptr(), target.cast(), length);
        *target.add(length) = 0;
    }
    text.len()
}
