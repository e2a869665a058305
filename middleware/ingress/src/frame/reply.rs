//! The reply that a Unix socket client gets for a rejected frame, or for one that asks for it.
//!
//! A reply has the length of its rest (u32), a magic with the version, a code (u16), flags (u16),
//! the id of the frame (u32) and a text. Integers are little-endian.

use super::{LENGTH_BYTES, field_at};
use crate::{Reason, Reject};

/// Bytes before a reply's text.
pub const REPLY_HEADER: usize = 16;

const MAGIC_AND_VERSION: &[u8; 4] = b"TWR\x01";

const CODE_OFFSET: usize = 8;
const FLAGS_OFFSET: usize = 10;
const ID_OFFSET: usize = 12;

/// The flag that announces the end of the connection.
const CLOSES_FLAG: u16 = 1;

/// The manual promises clients this limit, so a longer text is cut.
const MAX_TEXT_BYTES: usize = 1000;

/// The reply to one frame.
///
/// ```
/// use tidewire_ingress::frame::Reply;
///
/// let mut bytes = Vec::new();
/// Reply { id: 7, code: 6, closes: false, text: "too short" }.encode(&mut bytes);
/// assert_eq!(&bytes[4..8], b"TWR\x01");
/// assert_eq!(Reply::decode(&bytes).expect("just made").0.text, "too short");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply<'a> {
    /// The id of the frame; 0 if it could not be read.
    pub id: u32,
    /// This is 0 if the sample was written, and otherwise the number of a [`Reason`].
    pub code: u16,
    /// Whether the connection ends with it.
    pub closes: bool,
    /// A human-readable message.
    pub text: &'a str,
}

impl<'a> Reply<'a> {
    /// Appends the reply to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        let text = &self.text[..self.text.floor_char_boundary(MAX_TEXT_BYTES)];
        let length = (REPLY_HEADER - LENGTH_BYTES + text.len()) as u32;
        let flags = if self.closes { CLOSES_FLAG } else { 0 };

        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(MAGIC_AND_VERSION);
        out.extend_from_slice(&self.code.to_le_bytes());
        out.extend_from_slice(&flags.to_le_bytes());
        out.extend_from_slice(&self.id.to_le_bytes());
        out.extend_from_slice(text.as_bytes());
    }

    /// Decodes the reply at the start of `bytes`, and returns it with its length. `None` if it is
    /// incomplete.
    pub fn decode(bytes: &'a [u8]) -> Option<(Self, usize)> {
        let header = bytes.first_chunk::<REPLY_HEADER>()?;
        let length = u32::from_le_bytes(field_at(header, 0));
        let end = (length as usize).checked_add(LENGTH_BYTES)?;
        let flags = u16::from_le_bytes(field_at(header, FLAGS_OFFSET));

        let reply = Self {
            id: u32::from_le_bytes(field_at(header, ID_OFFSET)),
            code: u16::from_le_bytes(field_at(header, CODE_OFFSET)),
            closes: flags & CLOSES_FLAG != 0,
            text: std::str::from_utf8(bytes.get(REPLY_HEADER..end)?).ok()?,
        };
        Some((reply, end))
    }

    pub(crate) fn success(id: u32) -> Self {
        Self { id, code: 0, closes: false, text: "" }
    }

    pub(crate) fn refusal(id: u32, reject: &'a Reject, closes: bool) -> Self {
        Self { id, code: reject.reason as u16, closes, text: &reject.text }
    }

    /// Why the frame was refused, if it was.
    pub fn reason(&self) -> Option<Reason> {
        Reason::ALL.into_iter().find(|reason| *reason as u16 == self.code)
    }
}
