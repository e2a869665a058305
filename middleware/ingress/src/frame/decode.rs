//! Decodes and validates the frames that clients send, without copying names or payload.
//!
//! [`length`] needs only the *preamble* (length, magic and version), and tells where to cut a
//! stream. [`Frame::decode`] then reads the whole frame.

use tidewire_idl::{InstanceState, KeyHash};

use super::{
    Frame, HEADER, ID_END, KEY_HASH_BYTES, LENGTH_BYTES, MAGIC, PREAMBLE_BYTES, VERSION, field_at,
    flags, offset,
};
use crate::{Reason, Reject};

/// Returns the length of the frame at the start of `bytes`, or `None` until its first 8 bytes have
/// arrived.
///
/// # Errors
/// The bytes are not a frame, so the start of the next one is unknown. A frame longer than `max` is
/// [`Reason::TooLarge`], and can be skipped by the length that it claims.
pub fn length(bytes: &[u8], max: usize) -> Result<Option<usize>, Reject> {
    let Some(preamble) = bytes.first_chunk() else { return Ok(None) };
    let magic = magic_of(preamble);
    if magic != MAGIC {
        let text = format!("not a frame: bytes 4 to 6 are {magic:02x?}, not \"TWI\"");
        return Err(Reject::malformed(text));
    }

    let length = claimed_length(preamble);
    if length > max {
        let text = format!("a frame of {length} bytes; at most {max} are accepted (max_frame)");
        return Err(Reject::new(Reason::TooLarge, text));
    }
    Ok(Some(length))
}

/// Returns the length that a frame claims, including the length field. Whatever it claims, a frame
/// includes its preamble.
pub(crate) fn claimed_length(preamble: &[u8; PREAMBLE_BYTES]) -> usize {
    let length = u32::from_le_bytes(field_at(preamble, offset::LENGTH));
    (length as usize).saturating_add(LENGTH_BYTES).max(PREAMBLE_BYTES)
}

fn magic_of(preamble: &[u8; PREAMBLE_BYTES]) -> [u8; MAGIC.len()] {
    field_at(preamble, offset::MAGIC)
}

impl<'a> Frame<'a> {
    /// Reads one whole frame.
    ///
    /// # Errors
    /// The frame is invalid. Its end is still known from [`length`].
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Reject> {
        check_preamble(bytes)?;
        let (header, mut rest) =
            bytes.split_first_chunk::<HEADER>().ok_or_else(|| too_short(bytes))?;
        let flag_bits = read_flags(header)?;
        let change = read_change(flag_bits)?;

        let topic = take_name(&mut rest, header[offset::TOPIC_LENGTH], "topic")?;
        let type_name = take_name(&mut rest, header[offset::TYPE_LENGTH], "type")?;
        let has_key_hash = flag_bits & flags::KEY_HASH != 0;
        let key = if has_key_hash { Some(take_key_hash(&mut rest)?) } else { None };

        Ok(Self {
            id: u32::from_le_bytes(field_at(header, offset::ID)),
            change,
            keyed: flag_bits & flags::KEYED != 0,
            answer: flag_bits & flags::ANSWER != 0,
            source_time: i64::from_le_bytes(field_at(header, offset::SOURCE_TIME)),
            topic,
            type_name,
            key,
            payload: rest,
        })
    }

    /// Returns the client's id of a possibly invalid frame, or 0 if the frame ends before it.
    pub(crate) fn id_of(bytes: &[u8]) -> u32 {
        if bytes.len() < ID_END {
            return 0;
        }
        u32::from_le_bytes(field_at(bytes, offset::ID))
    }
}

fn check_preamble(frame: &[u8]) -> Result<(), Reject> {
    let preamble = frame.first_chunk().ok_or_else(|| too_short(frame))?;
    if magic_of(preamble) != MAGIC {
        return Err(Reject::malformed("not a frame: bytes 4 to 6 are not \"TWI\""));
    }

    let version = preamble[offset::VERSION];
    if version != VERSION {
        let text = format!("version {version} of the frame; this is version {VERSION}");
        return Err(Reject::new(Reason::Version, text));
    }

    let claimed = claimed_length(preamble);
    if claimed != frame.len() {
        let text = format!("the length says {claimed} bytes, {} are there", frame.len());
        return Err(Reject::malformed(text));
    }
    Ok(())
}

fn too_short(frame: &[u8]) -> Reject {
    Reject::malformed(format!("{} bytes; a frame has {HEADER} and its names", frame.len()))
}

fn read_flags(header: &[u8; HEADER]) -> Result<u8, Reject> {
    let flag_bits = header[offset::FLAGS];
    let reserved = header[offset::RESERVED];
    if flag_bits & !flags::ALL != 0 || reserved != 0 {
        let text = format!("flags {flag_bits:#04x} {reserved:#04x}: unknown bits are set");
        return Err(Reject::malformed(text));
    }
    Ok(flag_bits)
}

fn read_change(flag_bits: u8) -> Result<InstanceState, Reject> {
    match flag_bits & flags::CHANGE {
        0 => Ok(InstanceState::Alive),
        1 => Ok(InstanceState::Disposed),
        2 => Ok(InstanceState::Unregistered),
        _ => Err(Reject::malformed("change 3: it is 0 write, 1 dispose or 2 unregister")),
    }
}

/// Takes a name off the front of `rest`. `what` tells in an error which name it is.
fn take_name<'a>(rest: &mut &'a [u8], length: u8, what: &str) -> Result<&'a str, Reject> {
    let Some(name) = rest.split_off(..usize::from(length)) else {
        let text = format!("the {what} name of {length} bytes does not fit the frame");
        return Err(Reject::malformed(text));
    };
    let Ok(name) = std::str::from_utf8(name) else {
        return Err(Reject::malformed(format!("the {what} name is not UTF-8")));
    };
    if name.is_empty() || name.contains('\0') {
        return Err(Reject::malformed(format!("the {what} name is empty or holds a NUL")));
    }
    Ok(name)
}

fn take_key_hash(rest: &mut &[u8]) -> Result<KeyHash, Reject> {
    let Some((hash, after_hash)) = rest.split_first_chunk::<KEY_HASH_BYTES>() else {
        return Err(Reject::malformed("the key hash of 16 bytes does not fit the frame"));
    };
    *rest = after_hash;
    Ok(KeyHash(*hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> Vec<u8> {
        let frame = Frame {
            id: 7,
            change: InstanceState::Disposed,
            keyed: true,
            answer: true,
            source_time: -5,
            topic: "t",
            type_name: "m::T",
            key: Some(KeyHash([9; 16])),
            payload: &[0, 1, 0, 0],
        };
        let mut bytes = Vec::new();
        frame.encode(&mut bytes).unwrap();
        assert_eq!(Frame::decode(&bytes).unwrap(), frame);
        bytes
    }

    #[test]
    fn every_field_is_checked() {
        let good = example();
        let with = |index: usize, byte: u8| {
            let mut bytes = good.clone();
            bytes[index] = byte;
            Frame::decode(&bytes).map(drop).unwrap_err()
        };
        assert_eq!(with(7, 2).reason, Reason::Version);
        for (index, byte, word) in [
            (0, 200, "length says"),
            (4, b'X', "not a frame"),
            (8, 0x20, "unknown bits"),
            (8, 0x03, "change 3"),
            (9, 1, "unknown bits"),
            (10, 0, "empty"),
            (10, 255, "does not fit"),
            (11, 255, "does not fit"),
            (24, 0xff, "not UTF-8"),
            (24, 0, "NUL"),
        ] {
            let reject = with(index, byte);
            assert_eq!(reject.reason, Reason::Malformed);
            assert!(reject.text.contains(word), "{index}: {reject}");
        }
    }

    #[test]
    fn a_cut_frame_is_incomplete_not_wrong() {
        let good = example();
        for end in 0..8 {
            assert_eq!(length(&good[..end], 1000).unwrap(), None);
        }
        assert_eq!(length(&good[..8], 1000).unwrap(), Some(good.len()));
        assert_eq!(length(&good, 20).unwrap_err().reason, Reason::TooLarge);
        assert_eq!(length(b"GET / HTTP/1.1", 1000).unwrap_err().reason, Reason::Malformed);
        for end in 0..good.len() {
            assert!(Frame::decode(&good[..end]).is_err());
        }
    }
}
