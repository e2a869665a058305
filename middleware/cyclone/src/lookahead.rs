//! Looks ahead in a datagram, so that its samples cause one wake-up.
//!
//! Cyclone DDS delivers sample by sample and does not tell where a datagram ends. A thread that is
//! woken for each sample preempts the receive thread each time, which costs several times as much
//! as the sample.
//!
//! A datagram is a series of RTPS *submessages*. Each sample is a DATA, which an INFO_TS with its
//! timestamp may precede.

/// Submessage ids, with the flag for little endian (RTPS 2.5, 9.4.5.1).
const INFO_TS: u8 = 0x09;
const DATA: u8 = 0x15;
const LITTLE_ENDIAN: u8 = 1;

const SUBMESSAGE_HEADER_BYTES: usize = 4;

/// Whether `bytes` begin with a DATA submessage that the same writer's next one follows.
///
/// The datagram may end anywhere after the first submessage, and other bytes may follow it. They
/// would have to repeat the writer's id and its next number to be mistaken for a sample. Cyclone
/// DDS has already brought the first submessage into host order.
pub(crate) fn is_followed(bytes: &[u8]) -> bool {
    let Some((first, mut rest)) = split_submessage(bytes, DATA) else { return false };
    if let Some((_, after_time)) = split_submessage(rest, INFO_TS) {
        rest = after_time;
    }
    let Some((second, _)) = split_submessage(rest, DATA) else { return false };

    let Some((writer, number)) = writer_and_sequence(first) else { return false };
    let Some((next_writer, next_number)) = writer_and_sequence(second) else { return false };
    // The second entity id is still as on the wire, which is big-endian.
    writer == next_writer.swap_bytes() && number.wrapping_add(1) == next_number
}

/// The body of the first submessage, and what follows it. `None` unless it is complete and of this
/// kind, and both it and this host are little-endian.
fn split_submessage(bytes: &[u8], kind: u8) -> Option<(&[u8], &[u8])> {
    let &[id, flags, length_low, length_high] = bytes.first_chunk()?;
    if id != kind || flags & LITTLE_ENDIAN == 0 || cfg!(target_endian = "big") {
        return None;
    }
    let length = u16::from_le_bytes([length_low, length_high]);
    bytes[SUBMESSAGE_HEADER_BYTES..].split_at_checked(length.into())
}

/// The writer's entity id and the sequence number in the body of a DATA submessage (9.4.5.4).
fn writer_and_sequence(body: &[u8]) -> Option<(u32, u64)> {
    let (words, _) = body.as_chunks::<4>();
    let &[_flags, _reader, writer, high, low] = words.first_chunk()?;
    let number = u64::from(u32::from_le_bytes(high)) << 32 | u64::from(u32::from_le_bytes(low));
    Some((u32::from_le_bytes(writer), number))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIME: [u8; 12] = [INFO_TS, 1, 8, 0, 1, 2, 3, 4, 5, 6, 7, 8];

    fn data(writer: [u8; 4], number: u32) -> Vec<u8> {
        let header = [[DATA, 5, 24, 0], [0, 0, 16, 0], [0; 4], writer];
        [header.as_flattened(), &[0; 4], &number.to_le_bytes(), &[0, 1, 0, 0]].concat()
    }

    #[test]
    fn only_the_whole_next_sample_of_the_same_writer_counts() {
        let first = data([2, 1, 0, 0], 7);
        let followed_by = |rest: &[&[u8]]| is_followed(&[&first[..], &rest.concat()].concat());
        let next = data([0, 0, 1, 2], 8);
        assert!(followed_by(&[&next]) && followed_by(&[&TIME, &next]));
        assert!(!followed_by(&[]) && !followed_by(&[&TIME]) && !followed_by(&[&next[..27]]));
        assert!(!followed_by(&[&data([0, 0, 1, 2], 9)]));
        assert!(!followed_by(&[&data([0, 0, 2, 2], 8)]));
    }
}
