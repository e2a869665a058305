//! Reads a received sample from Cyclone's receive buffers.
//!
//! Cyclone DDS passes a sample as a chain of *fragments*. Each is a range of the payload, and
//! points into the packet that it came in. Cyclone does not pass on the sequence number, so that is
//! read from the packet too. The structures follow `dds/ddsi/ddsi_radmin.h` of Cyclone DDS 11.0.1,
//! which the workspace pins.

use std::ffi::c_void;

use cyclors::ddsi_rdata;

use super::gather::{GatherBuffer, ScatteredPayload};

/// `struct ddsi_rmsg`: a received packet; its bytes follow.
#[repr(C)]
struct ReceivedPacket {
    refcount: u32,
    last_chunk: *mut c_void,
    trace: bool,
    buffer: *mut c_void,
    next_chunk: *mut c_void,
    /// This is a union in C, of which a 32-bit size is used.
    size: u64,
}

/// `struct ddsi_rdata`, as far as it is the same in debug and release builds of Cyclone.
#[repr(C)]
struct PayloadFragment {
    packet: *const ReceivedPacket,
    next: *const PayloadFragment,
    /// The range of the sample's payload that this fragment has: `min` and `maxp1` in C.
    start: u32,
    end: u32,
    /// These offsets count from the start of the packet's bytes.
    submessage_offset: u16,
    payload_offset: u16,
    key_hash_offset: u16,
}

/// A received sample, as the first of its fragments.
pub struct ReceivedSample<'a> {
    first: &'a PayloadFragment,
}

impl ReceivedSample<'_> {
    /// # Safety
    /// `chain` is what Cyclone hands to `ddsi_serdata_ops::from_ser`, for as long as that call
    /// lasts.
    pub unsafe fn new(chain: *const ddsi_rdata) -> Self {
        // SAFETY: the caller guarantees it; `PayloadFragment` is a prefix of what it points to.
        Self { first: unsafe { &*chain.cast() } }
    }

    /// The writer's sequence number, from the DATA or DATA_FRAG submessage (RTPS 2.5, 9.4.5.4),
    /// which Cyclone has brought into host order. It is 0 for any other submessage.
    pub fn sequence(&self) -> u64 {
        const DATA: u8 = 0x15;
        const DATA_FRAG: u8 = 0x16;
        // SAFETY: the submessage lies inside the packet, and Cyclone has checked that its fixed
        // part, of which the number is bytes 16 to 24, is there.
        let header = unsafe {
            let bytes = self.first.packet.add(1).cast::<u8>();
            std::slice::from_raw_parts(bytes.add(usize::from(self.first.submessage_offset)), 24)
        };
        if !matches!(header[0], DATA | DATA_FRAG) {
            return 0;
        }

        let high = u32::from_ne_bytes([header[16], header[17], header[18], header[19]]);
        let low = u32::from_ne_bytes([header[20], header[21], header[22], header[23]]);
        (u64::from(high) << 32) | u64::from(low)
    }

    /// Whether the same writer's next sample follows in this datagram.
    pub fn is_followed(&self) -> bool {
        // SAFETY: the packet is Cyclone's for as long as `self` lives. Its size counts the datagram
        // and what Cyclone has allocated behind it, all in one buffer that no other thread writes.
        let bytes = unsafe {
            let packet = self.first.packet;
            std::slice::from_raw_parts(packet.add(1).cast::<u8>(), (*packet).size as u32 as usize)
        };
        bytes
            .get(usize::from(self.first.submessage_offset)..)
            .is_some_and(crate::lookahead::is_followed)
    }
}

impl ScatteredPayload for ReceivedSample<'_> {
    /// Copies the payload, including its encapsulation header.
    fn copy_into(&self, target: &mut impl GatherBuffer) -> bool {
        let mut next = Some(self.first);
        let mut copied = 0;
        while let Some(fragment) = next {
            let start = fragment.start as usize;
            let end = fragment.end as usize;
            // Fragments may overlap, so only what lies beyond the copied bytes is taken.
            if end > copied {
                if start > copied {
                    return false;
                }
                // SAFETY: Cyclone has checked that the fragment's bytes, of which those from
                // `start` on begin at its payload offset, lie inside the packet.
                let part = unsafe {
                    let bytes = fragment.packet.add(1).cast::<u8>();
                    let offset = usize::from(fragment.payload_offset) + copied - start;
                    std::slice::from_raw_parts(bytes.add(offset), end - copied)
                };
                if !target.append_part(part) {
                    return false;
                }
                copied = end;
            }
            // SAFETY: the chain is of fragments that live as long as the first one.
            next = unsafe { fragment.next.as_ref() };
        }
        true
    }
}
