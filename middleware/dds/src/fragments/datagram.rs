//! Replaces the payload of each DATA_FRAG in an RTPS message (RTPS 2.5, 9.4.5) by a part of a placeholder.

use std::ops::Range;

use tidewire_idl::Guid;
use tidewire_transport::Prefix;

use super::SampleId;
use crate::discovery::builtin;
use crate::submessage::{DATA_FRAG, GAP, HEARTBEAT, INFO_SRC, INFO_TS, PAD};

/// The encapsulation header of a placeholder, from the vendor-specific range. The sample's id follows it.
pub(crate) const PLACEHOLDER: [u8; 4] = [0x80, b'T', 0, 0];

/// The size of the fragments that RustDDS gets. The first holds the header and the id, and the others are ignored.
const FRAGMENT_SIZE: usize = PLACEHOLDER.len() + size_of::<SampleId>();

/// The socket filter has the same limit, but cannot check every submessage.
const MAX_SAMPLE_BYTES: usize = (256 << 20) - 1;

const MAX_GAP_BITS: usize = 256;

const MESSAGE_HEADER: usize = 20;
const SENDER: usize = 8;

const SUBMESSAGE_HEADER: usize = 4;
const LITTLE_ENDIAN: u8 = 1;
const INLINE_QOS: u8 = 2;
const PID_SENTINEL: usize = 1;

// Offsets in a submessage, with its header.
const LENGTH: usize = 2;
const SOURCE_PREFIX: usize = 12;
// HEARTBEAT and GAP.
const RANGE_WRITER: usize = 8;
const RANGE_START: usize = 12;
const GAP_SET: usize = 20;
const GAP_BITS: usize = 28;
const GAP_BITMAP: usize = 32;
// DATA_FRAG.
const TO_INLINE_QOS: usize = 6;
const READER: usize = 8;
const WRITER: usize = 12;
const SEQUENCE: usize = 16;
const FIRST_FRAGMENT: usize = 24;
const FRAGMENT_COUNT: usize = 28;
const SIZE: usize = 30;
const SAMPLE_SIZE: usize = 32;
const FIXED_FIELDS: usize = 36;

/// Consecutive fragments of a sample, all within its bounds.
pub(super) struct Fragment<'a> {
    pub writer: Guid,
    /// The entity id of the reader that they are for, or zeros for all.
    pub reader: [u8; 4],
    pub sequence: u64,
    /// Counted from 0.
    pub first: usize,
    pub count: usize,
    /// The size of each fragment but the sample's last.
    pub size: usize,
    pub sample_size: usize,
    /// Without padding.
    pub payload: &'a [u8],
}

impl Fragment<'_> {
    /// The number of fragments of the whole sample.
    pub fn total(&self) -> usize {
        self.sample_size.div_ceil(self.size)
    }

    /// Whether its submessage has the space for [`Replacement::Whole`].
    pub fn can_carry_whole(&self) -> bool {
        self.payload.len() >= FRAGMENT_SIZE && self.total() <= u16::MAX.into()
    }
}

/// What RustDDS gets for a fragment, with the id of its sample.
pub(super) enum Replacement {
    /// The same fragment of the placeholder.
    Part(SampleId),
    /// All fragments at once, for a sample that was complete already. A part would open a buffer that never completes, and
    /// with 128 of those RustDDS drops each new sample.
    Whole(SampleId),
}

pub(super) trait Receiver {
    /// Returns `None` to remove the fragment from the message.
    fn fragment(&mut self, fragment: &Fragment<'_>) -> Option<Replacement>;

    /// The writer will not send these samples again.
    fn obsolete(&mut self, writer: Guid, sequences: Range<u64>);
}

/// Rewrites the fragments of user data in place, removes malformed ones, and returns the new length of the message. All else is
/// left for RustDDS to check.
pub(super) fn rewrite(message: &mut [u8], receiver: &mut impl Receiver) -> usize {
    let Some(mut sender) = array(message, SENDER).filter(|_| message.starts_with(b"RTPS")) else {
        return message.len();
    };
    let (mut read, mut written) = (MESSAGE_HEADER, MESSAGE_HEADER);
    while read < message.len() {
        // RustDDS rejects a message with a truncated submessage.
        let Some(length) = Submessage(&message[read..]).length() else { return 0 };
        let bytes = &mut message[read..read + length];
        let submessage = Submessage(bytes);
        let mut kept = length;
        match bytes[0] {
            INFO_SRC => sender = array(bytes, SOURCE_PREFIX).unwrap_or(sender),
            HEARTBEAT | GAP => _ = report_obsolete(submessage, sender, receiver),
            DATA_FRAG if !submessage.guid(sender, WRITER).is_some_and(|guid| builtin(&guid)) => {
                kept = shrink(bytes, sender, receiver).unwrap_or(0);
            }
            _ => {}
        }
        if read != written {
            message.copy_within(read..read + kept, written);
        }
        (read, written) = (read + length, written + kept);
    }
    written
}

/// Reports the samples before a HEARTBEAT's first, or those of a GAP.
fn report_obsolete(
    submessage: Submessage<'_>,
    sender: Prefix,
    receiver: &mut impl Receiver,
) -> Option<()> {
    let (writer, start) =
        (submessage.guid(sender, RANGE_WRITER)?, submessage.sequence(RANGE_START)?);
    if submessage.0[0] == HEARTBEAT {
        receiver.obsolete(writer, 0..start);
        return Some(());
    }
    let base = submessage.sequence(GAP_SET)?;
    receiver.obsolete(writer, start..base);
    for (bit, sequence) in (0..submessage.number::<4>(GAP_BITS)?.min(MAX_GAP_BITS)).zip(base..) {
        if submessage.number::<4>(GAP_BITMAP + bit / 32 * 4)? & 1 << (31 - bit % 32) != 0 {
            receiver.obsolete(writer, sequence..sequence + 1);
        }
    }
    Some(())
}

/// Hands a DATA_FRAG to the receiver, and returns its new length.
fn shrink(bytes: &mut [u8], sender: Prefix, receiver: &mut impl Receiver) -> Option<usize> {
    let (fragment, start) = Submessage(bytes).fragment(sender)?;
    let (mut first, mut count, total) = (fragment.first, fragment.count, fragment.total());
    // A sample's last fragment can be shorter.
    let end = bytes.len().min(start + count * FRAGMENT_SIZE);
    let id = match receiver.fragment(&fragment)? {
        Replacement::Whole(id) => {
            // RustDDS does not check that the payload fills them.
            (first, count) = (0, total);
            id
        }
        Replacement::Part(id) => id,
    };
    if first == 0 {
        bytes[start..start + FRAGMENT_SIZE]
            .copy_from_slice(&[PLACEHOLDER, id.to_le_bytes()].concat());
    }
    // Length 0 becomes explicit. It fits, since a datagram has less than 64 KiB.
    put::<2>(bytes, LENGTH, end - SUBMESSAGE_HEADER);
    put::<4>(bytes, FIRST_FRAGMENT, first + 1);
    put::<2>(bytes, FRAGMENT_COUNT, count);
    put::<2>(bytes, SIZE, FRAGMENT_SIZE);
    put::<4>(bytes, SAMPLE_SIZE, total * FRAGMENT_SIZE);
    Some(end)
}

/// Writes a number of `N` bytes in the byte order of the submessage.
fn put<const N: usize>(submessage: &mut [u8], at: usize, value: usize) {
    let little = submessage[1] & LITTLE_ENDIAN != 0;
    let field = &mut submessage[at..at + N];
    field.copy_from_slice(&value.to_le_bytes()[..N]);
    if !little {
        field.reverse();
    }
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

/// The bytes from a submessage's header on.
#[derive(Clone, Copy)]
struct Submessage<'a>(&'a [u8]);

impl<'a> Submessage<'a> {
    /// With its header, or `None` if it is truncated.
    fn length(self) -> Option<usize> {
        let length = match (self.number::<2>(LENGTH)?, self.0[0]) {
            (0, kind) if kind != PAD && kind != INFO_TS => self.0.len(),
            (length, _) => SUBMESSAGE_HEADER + length,
        };
        (length <= self.0.len()).then_some(length)
    }

    /// The fragments of a valid DATA_FRAG, and the offset of their payload.
    fn fragment(self, sender: Prefix) -> Option<(Fragment<'a>, usize)> {
        let first = self.number::<4>(FIRST_FRAGMENT)?.checked_sub(1)?;
        let (count, size) = (self.number::<2>(FRAGMENT_COUNT)?, self.number::<2>(SIZE)?);
        let sample_size = self.number::<4>(SAMPLE_SIZE)?;
        let valid = (FRAGMENT_SIZE..=MAX_SAMPLE_BYTES).contains(&sample_size)
            && size >= FRAGMENT_SIZE
            && count > 0
            && first.checked_add(count)? <= sample_size.div_ceil(size);
        if !valid {
            return None;
        }
        let start = self.payload_offset()?;
        let payload = self.0.get(start..)?.get(..(count * size).min(sample_size - first * size))?;
        let (writer, sequence) = (self.guid(sender, WRITER)?, self.sequence(SEQUENCE)?);
        Some((
            Fragment {
                writer,
                reader: array(self.0, READER)?,
                sequence,
                first,
                count,
                size,
                sample_size,
                payload,
            },
            start,
        ))
    }

    fn payload_offset(self) -> Option<usize> {
        let mut at = READER + self.number::<2>(TO_INLINE_QOS)?;
        if at < FIXED_FIELDS {
            return None;
        }
        if self.0[1] & INLINE_QOS == 0 {
            return Some(at);
        }
        while self.number::<2>(at)? != PID_SENTINEL {
            at += 4 + self.number::<2>(at + 2)?;
        }
        Some(at + 4)
    }

    fn guid(self, prefix: Prefix, at: usize) -> Option<Guid> {
        let mut guid = Guid([0; 16]);
        guid.0[..prefix.len()].copy_from_slice(&prefix);
        guid.0[prefix.len()..].copy_from_slice(&array::<4>(self.0, at)?);
        Some(guid)
    }

    /// A positive sequence number.
    fn sequence(self, at: usize) -> Option<u64> {
        let sequence = (self.number::<4>(at)? as u64) << 32 | self.number::<4>(at + 4)? as u64;
        (sequence as i64 > 0).then_some(sequence)
    }

    /// A number of `N` bytes in the byte order of the submessage.
    fn number<const N: usize>(self, at: usize) -> Option<usize> {
        let mut bytes: [u8; N] = array(self.0, at)?;
        if self.0[1] & LITTLE_ENDIAN != 0 {
            bytes.reverse();
        }
        Some(bytes.into_iter().fold(0, |number, byte| number << 8 | usize::from(byte)))
    }
}
