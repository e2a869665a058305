//! Known faults of RustDDS 0.15.1 (docs/decisions/0004-socket-filter.md). Messages that trigger
//! them are not sent, so that the fuzzer looks for new ones.

use super::ids::flag::LITTLE_ENDIAN;
use super::ids::submessage::{GAP, HEARTBEAT, INFO_TS, NACK_FRAG, PAD};

const MESSAGE_HEADER_BYTES: usize = 20;

// These are offsets in the body of a submessage.
const RANGE_START: usize = 8;
const RANGE_END: usize = 16;
const FRAGMENT_BASE: usize = 16;

/// The largest range of sequence numbers in a HEARTBEAT or GAP.
const MAX_SEQUENCE_RANGE: i64 = 1 << 16;

/// These fragment numbers in a NACK_FRAG are too high. The socket filter drops 2^24 and above, and
/// 0, which would crash the participant.
const HARMFUL_FRAGMENTS: std::ops::Range<u32> = 1 << 16..1 << 24;

/// Whether a datagram has a HEARTBEAT or GAP with a long range, which RustDDS enumerates, or a
/// NACK_FRAG with a fragment number so high that the bitmaps of successive samples exhaust memory.
pub fn triggers_known_fault(datagram: &[u8]) -> bool {
    let mut rest = datagram.get(MESSAGE_HEADER_BYTES..).unwrap_or_default();
    while let [id, flags, low, high, body @ ..] = rest {
        let is_little_endian = flags & LITTLE_ENDIAN != 0;
        let length = [*low, *high];
        let length =
            if is_little_endian { u16::from_le_bytes(length) } else { u16::from_be_bytes(length) };
        // Length 0 means "to the end of the message", except for submessages that may be empty.
        let length = match (length, *id) {
            (0, PAD | INFO_TS) => 0,
            (0, _) => body.len(),
            (length, _) => usize::from(length),
        };

        let submessage = Submessage { id: *id, body, is_little_endian };
        if submessage.is_harmful() == Some(true) {
            return true;
        }
        rest = body.get(length..).unwrap_or_default();
    }
    false
}

struct Submessage<'a> {
    id: u8,
    body: &'a [u8],
    is_little_endian: bool,
}

impl Submessage<'_> {
    /// Returns `None` if the body is too short.
    fn is_harmful(&self) -> Option<bool> {
        Some(match self.id {
            HEARTBEAT | GAP => {
                let first = self.sequence_number(RANGE_START)?;
                let last = self.sequence_number(RANGE_END)?;
                last.saturating_sub(first) > MAX_SEQUENCE_RANGE
            }
            NACK_FRAG => HARMFUL_FRAGMENTS.contains(&self.word(FRAGMENT_BASE)?),
            _ => false,
        })
    }

    fn word(&self, offset: usize) -> Option<u32> {
        let bytes = *self.body.get(offset..)?.first_chunk()?;
        Some(if self.is_little_endian {
            u32::from_le_bytes(bytes)
        } else {
            u32::from_be_bytes(bytes)
        })
    }

    fn sequence_number(&self, offset: usize) -> Option<i64> {
        Some(i64::from(self.word(offset)?) << 32 | i64::from(self.word(offset + 4)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_messages_are_kept_back_and_others_are_not() {
        let message = |id: u8, words: &[u32]| {
            let mut out = [0; 20].to_vec();
            out.extend([INFO_TS, 1, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
            out.extend([id, 1, words.len() as u8 * 4, 0]);
            out.extend(words.iter().flat_map(|word| word.to_le_bytes()));
            out
        };
        assert!(!triggers_known_fault(&message(HEARTBEAT, &[0, 0, 0, 1, 0, 300, 1])));
        assert!(triggers_known_fault(&message(HEARTBEAT, &[0, 0, 0, 1, 0, 1 << 20, 1])));
        assert!(triggers_known_fault(&message(GAP, &[0, 0, 0, 1, 7, 1, 0])));
        assert!(!triggers_known_fault(&message(GAP, &[0, 0, 7, 1, 0, 1, 0])));
        assert!(triggers_known_fault(&message(NACK_FRAG, &[0, 0, 0, 1, 1 << 20, 0, 1])));
        assert!(!triggers_known_fault(&message(NACK_FRAG, &[0, 0, 0, 1, 0, 0, 1])));
        assert!(!triggers_known_fault(&message(NACK_FRAG, &[0, 0, 0, 1, 1, 0, 1])));
        assert!(!triggers_known_fault(b"RTPS"));
    }
}
