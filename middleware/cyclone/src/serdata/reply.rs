//! Sends a reply with the identity of its request as inline QoS, for which Cyclone DDS has no call.
//!
//! Cyclone asks us for a sample's bytes right after it has written the head of the DATA submessage,
//! for each transmission. That is when the parameters are added: see
//! `docs/decisions/0034-ros-services.md`.
//!
//! *Inline QoS* is a list of parameters between the head of a DATA and its payload. A ROS 2 client
//! on Fast DDS drops a reply that does not name its request there.

use std::ffi::c_void;
use std::mem::offset_of;

use cyclors::ddsrt_iovec_t;
use tidewire_transport::dds::RequestId;

/// A larger reply would be fragmented.
pub(crate) const MAX_REPLY_BYTES: usize = 1024;

/// PID_RELATED_SAMPLE_IDENTITY of DDS-RPC 1.0, and the number that earlier releases of Fast DDS
/// have for it.
const PARAMETER_IDS: [u16; 2] = [0x0083, 0x800f];

/// The message begins with an INFO_TS, and then has the DATA up to its sequence number (RTPS 2.5,
/// 9.4.5.4).
const DATA_OFFSET: usize = 12;
const DATA_FLAGS_OFFSET: usize = DATA_OFFSET + 1;
const INLINE_QOS_OFFSET: usize = DATA_OFFSET + 24;

const DATA: u8 = 0x15;
const INLINE_QOS_FLAG: u8 = 0x02;

/// The first members of `struct ddsi_xmsg`, in `ddsi_xmsg.c` of Cyclone DDS 11.0.1, which the
/// workspace pins.
#[repr(C)]
struct DdsiXmsg {
    pool: *mut c_void,
    capacity: usize,
    size: usize,
    has_parameters: i32,
    sample: *mut c_void,
    payload: ddsrt_iovec_t,
}

unsafe extern "C" {
    // `ddsi__xmsg.h`.
    fn ddsi_xmsg_payload(size: *mut usize, message: *mut c_void) -> *mut c_void;
    fn ddsi_xmsg_addpar(message: *mut c_void, id: u16, length: usize) -> *mut c_void;
    fn ddsi_xmsg_addpar_sentinel(message: *mut c_void);
}

/// The size to report for a reply of `length` bytes, which is a multiple of four.
///
/// IMPORTANT: the extra byte tells Cyclone's two reasons for taking the bytes apart. For a message
/// it rounds the size up to a multiple of four. To copy the sample for a reader of this process it
/// does not, and then there is no message to write to.
pub(super) fn reported_size(length: usize) -> usize {
    length + 1
}

/// Adds the identity of `request` to the message for which Cyclone takes the bytes of a reply, if
/// it is for a message.
///
/// # Safety
/// `offset`, `size` and `part` are the arguments of a running `to_ser_ref`, on a sample that has
/// reported [`reported_size`].
pub(super) unsafe fn add_request_identity(
    request: RequestId,
    offset: usize,
    size: usize,
    part: *mut ddsrt_iovec_t,
) {
    let is_for_message = offset == 0 && size.is_multiple_of(4);
    if !is_for_message {
        return;
    }

    // SAFETY: only `ddsi_xmsg_serdata` rounds the size up, and it passes that member of the message
    // that this thread is building.
    let message = unsafe { part.byte_sub(offset_of!(DdsiXmsg, payload)) }.cast::<c_void>();
    // SAFETY: the message has `length` bytes so far. The slice is not used once parameters are
    // added, which may move them.
    let head = unsafe {
        let mut length = 0;
        let bytes = ddsi_xmsg_payload(&mut length, message);
        std::slice::from_raw_parts_mut(bytes.cast::<u8>(), length)
    };
    if !open_parameter_list(head) {
        return;
    }

    let identity = sample_identity(request);
    // SAFETY: Cyclone computes the submessage's length afterwards. Each parameter has the space
    // that is asked for.
    unsafe {
        for id in PARAMETER_IDS {
            let value = ddsi_xmsg_addpar(message, id, identity.len());
            std::ptr::copy_nonoverlapping(identity.as_ptr(), value.cast(), identity.len());
        }
        ddsi_xmsg_addpar_sentinel(message);
    }
}

/// Prepares the head of a message for further inline QoS. Returns false if it is no DATA.
fn open_parameter_list(head: &mut [u8]) -> bool {
    if head.len() < INLINE_QOS_OFFSET || head[DATA_OFFSET] != DATA {
        return false;
    }
    head[DATA_FLAGS_OFFSET] |= INLINE_QOS_FLAG;
    // If Cyclone has added a key hash, the sentinel after it becomes a PID_PAD.
    if let Some(sentinel) = head[INLINE_QOS_OFFSET..].last_chunk_mut::<4>() {
        sentinel.fill(0);
    }
    true
}

/// A GUID and a sequence number, in the byte order of this host, in which Cyclone writes
/// submessages.
fn sample_identity(request: RequestId) -> [u8; 24] {
    let high = (request.sequence >> 32) as u32;
    let low = request.sequence as u32;
    let mut identity = [0; 24];
    identity[..16].copy_from_slice(&request.writer.0);
    identity[16..20].copy_from_slice(&high.to_ne_bytes());
    identity[20..].copy_from_slice(&low.to_ne_bytes());
    identity
}
