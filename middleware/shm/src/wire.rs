//! The layout of a sample in shared memory. Each sample fills one *chunk* of an iceoryx2 publisher:
//!
//! ```text
//! 0                 48         112    124             128
//! | iceoryx2 header | WireMeta | pad  | encapsulation | CDR body ... | slack |
//!                                     |<--------- payload ---------->|
//!                              |<---------- data: a slice of Cell ---------->|
//! ```
//!
//! IMPORTANT: processes of different releases open the same services, and iceoryx2 compares their
//! types by name, size and alignment. Keep those of [`Cell`] and [`WireMeta`].

use iceoryx2::prelude::ZeroCopySend;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::{KIND, SampleMeta};

/// Bytes before a payload: the CDR body, 4 bytes into it, lands on a 16-byte boundary, where plain
/// types can be read in place.
pub(crate) const PAD_BYTES: usize = 12;

const ICEORYX_HEADER_BYTES: usize = 48;

/// Bytes of the two headers before a chunk's data.
pub(crate) const HEADERS_BYTES: usize = ICEORYX_HEADER_BYTES + size_of::<WireMeta>();

/// Alignment of a chunk's data in bytes.
pub(crate) const ALIGN: usize = align_of::<Cell>();

/// The unit of a chunk's data: 16 bytes, aligned to 16. iceoryx2 pads each element of a slice to
/// the requested alignment, so a slice of aligned bytes would take sixteen times the memory.
#[derive(Clone, Copy, Debug, Default, ZeroCopySend)]
#[repr(C)]
#[type_name("tidewire::Cell")]
pub(crate) struct Cell {
    bytes: u128,
}

impl Cell {
    /// How many cells `len` bytes need.
    #[inline]
    pub(crate) fn count(len: usize) -> usize {
        len.div_ceil(size_of::<Self>())
    }

    /// Bytes of `cells`, which may end with some that are not used.
    #[inline]
    pub(crate) fn bytes(cells: &[Self]) -> &[u8] {
        // SAFETY: a cell is nothing but bytes.
        unsafe { std::slice::from_raw_parts(cells.as_ptr().cast(), size_of_val(cells)) }
    }
}

/// [`SampleMeta`] as it is stored in shared memory.
#[derive(Clone, Copy, Debug, Default, ZeroCopySend)]
#[repr(C)]
#[type_name("tidewire::SampleMeta/4")]
pub(crate) struct WireMeta {
    pub(crate) writer: [u8; 16],
    key: [u8; 16],
    pub(crate) sequence: u64,
    pub(crate) source_time: i64,
    expires: i64,
    pub(crate) flags: u32,
    state: u8,
    /// Bytes of the last cell that are not used.
    slack: u8,
    /// The sample's position, from 1, in a publisher that has replaced another. It is 0 if no
    /// earlier sample of the writer can be queued in another publisher.
    position: u16,
}

impl WireMeta {
    /// Writes `meta` in place, for `len` bytes of data; `first_sequence` is the number of the
    /// publisher's first sample if the writer had another publisher before, else 0.
    #[inline]
    pub(crate) fn fill(&mut self, meta: &SampleMeta, len: usize, first_sequence: u64) {
        *self = Self {
            writer: meta.writer.0,
            key: meta.key.0,
            sequence: meta.sequence,
            source_time: meta.source_time,
            expires: meta.expires,
            flags: meta.flags,
            state: meta.state as u8,
            slack: (len.next_multiple_of(size_of::<Cell>()) - len) as u8,
            position: Self::position_in_publisher(first_sequence, meta.sequence),
        };
    }

    /// Computes the `position` field.
    #[inline]
    fn position_in_publisher(first_sequence: u64, sequence: u64) -> u16 {
        if first_sequence == 0 {
            return 0;
        }
        let position = sequence.saturating_sub(first_sequence).saturating_add(1);
        // No queue is as long as `u16::MAX`, so a later sample needs no position.
        u16::try_from(position).unwrap_or(0)
    }

    /// The sequence number with which this sample's publisher started, if the writer had another
    /// publisher before, whose samples may still be queued.
    #[inline]
    pub(crate) fn publisher_start(&self) -> Option<u64> {
        let samples_before = self.position.checked_sub(1)?;
        Some(self.sequence.saturating_sub(u64::from(samples_before)))
    }

    /// The payload in `cells`; `None` if the header is invalid.
    #[inline]
    pub(crate) fn payload<'a>(&self, cells: &'a [Cell]) -> Option<&'a [u8]> {
        self.state()?;
        let bytes = Cell::bytes(cells);
        let end = bytes.len().checked_sub(usize::from(self.slack))?;
        bytes.get(PAD_BYTES..end)
    }

    /// Whether it is a live sample without a lifespan.
    #[inline]
    pub(crate) fn is_ordinary(&self) -> bool {
        self.is_live() && self.expires == 0
    }

    /// Whether the sample has no special kind, such as resent history or a disposing unregister.
    #[inline]
    pub(crate) fn is_live(&self) -> bool {
        self.flags & KIND == 0
    }

    /// Whether the sample carries data, not the end of an instance.
    #[inline]
    pub(crate) fn is_alive(&self) -> bool {
        self.state == InstanceState::Alive as u8
    }

    #[inline]
    fn state(&self) -> Option<InstanceState> {
        InstanceState::from_u8(self.state)
    }

    #[inline]
    pub(crate) fn read(&self) -> SampleMeta {
        SampleMeta {
            writer: Guid(self.writer),
            sequence: self.sequence,
            source_time: self.source_time,
            expires: self.expires,
            key: KeyHash(self.key),
            // `payload` has checked the state when the sample was received.
            state: self.state().unwrap_or(InstanceState::Alive),
            flags: self.flags,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn meta_survives_the_wire() {
        let meta = SampleMeta {
            writer: Guid([7; 16]),
            sequence: 42,
            source_time: -5,
            expires: 77,
            key: KeyHash([9; 16]),
            state: InstanceState::Disposed,
            flags: tidewire_transport::HISTORY,
        };
        let mut wire = WireMeta::default();
        wire.fill(&meta, 33, 0);
        assert_eq!((wire.read(), wire.publisher_start()), (meta, None));
        let cells = [Cell { bytes: u128::from_ne_bytes([3; 16]) }; 3];
        assert_eq!(wire.payload(&cells), Some(&[3; 33 - PAD_BYTES][..]));
        assert_eq!(wire.payload(&cells[..1]), None, "too short for what the header says");
        assert_eq!(WireMeta { state: 77, ..wire }.payload(&cells), None);
    }

    #[test]
    fn samples_carry_the_start_of_their_publisher() {
        let publisher_start = |sequence, first_sequence| {
            let mut wire = WireMeta::default();
            wire.fill(&SampleMeta { sequence, ..SampleMeta::default() }, 16, first_sequence);
            wire.publisher_start()
        };
        assert_eq!(
            [publisher_start(7, 0), publisher_start(7, 7), publisher_start(9, 7)],
            [None, Some(7), Some(7)]
        );
        assert_eq!(publisher_start(65_541, 7), Some(7));
        assert_eq!(publisher_start(65_542, 7), None, "long past");
    }
}
