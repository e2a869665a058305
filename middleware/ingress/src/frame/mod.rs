//! The frame: one sample with its topic, in a form that any language writes in twenty lines.
//!
//! A frame is a header of fixed size, the topic name, the type name, an optional key hash and the
//! payload. Integers are little-endian. docs/reference/ingress.md draws it byte by byte, and has a
//! client in C and one in Python.
//!
//! ```
//! use tidewire_ingress::frame::{self, Frame};
//!
//! let frame = Frame {
//!     topic: "plant/level",
//!     type_name: "plant::Level",
//!     payload: b"\0\x01\0\0\x2a\0\0\0",
//!     ..Frame::default()
//! };
//! let mut bytes = Vec::new();
//! frame.encode(&mut bytes)?;
//! assert_eq!(&bytes[4..8], b"TWI\x01");
//! assert_eq!(bytes.len(), 24 + 11 + 12 + 8);
//! assert_eq!(frame::length(&bytes, 1 << 20)?, Some(bytes.len()));
//! assert_eq!(Frame::decode(&bytes)?, frame);
//! # Ok::<(), tidewire_ingress::Reject>(())
//! ```

mod decode;
mod encode;
mod reply;

use tidewire_idl::{InstanceState, KeyHash};

pub(crate) use decode::claimed_length;
pub use decode::length;
pub use reply::{REPLY_HEADER, Reply};

/// The size of the fixed header, which precedes the topic name.
pub const HEADER: usize = 24;
/// The bytes that mark a frame, at offset 4.
pub const MAGIC: [u8; 3] = *b"TWI";
/// The version of the format, at offset 7.
pub const VERSION: u8 = 1;

/// The size of the length field that begins a frame or a reply. The length does not count it.
const LENGTH_BYTES: usize = 4;

/// The *preamble* is the length, the magic and the version: enough to find the end of a frame.
const PREAMBLE_BYTES: usize = 8;

/// This much of a frame must have arrived before its id can be read.
pub(crate) const ID_END: usize = offset::ID + size_of::<u32>();

const KEY_HASH_BYTES: usize = 16;

/// Where the fields of the header begin.
mod offset {
    pub const LENGTH: usize = 0;
    pub const MAGIC: usize = 4;
    pub const VERSION: usize = 7;
    pub const FLAGS: usize = 8;
    /// This byte must be zero.
    pub const RESERVED: usize = 9;
    pub const TOPIC_LENGTH: usize = 10;
    pub const TYPE_LENGTH: usize = 11;
    pub const ID: usize = 12;
    pub const SOURCE_TIME: usize = 16;
}

/// Copies a field of `N` bytes out of a header, which must be long enough.
#[inline]
fn field_at<const N: usize>(header: &[u8], offset: usize) -> [u8; N] {
    let mut field = [0; N];
    field.copy_from_slice(&header[offset..offset + N]);
    field
}

/// Bits of the flags byte.
pub mod flags {
    /// Bits 0 and 1: 0 write, 1 dispose, 2 unregister.
    pub const CHANGE: u8 = 0b0000_0011;
    /// The topic has a key.
    pub const KEYED: u8 = 0b0000_0100;
    /// A 16-byte key hash precedes the payload.
    pub const KEY_HASH: u8 = 0b0000_1000;
    /// Requests a reply on success too.
    pub const ANSWER: u8 = 0b0001_0000;
    /// All defined bits.
    pub const ALL: u8 = 0b0001_1111;
}

/// One frame, borrowing its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Frame<'a> {
    /// An id chosen by the client, which replies echo.
    pub id: u32,
    /// Write, dispose or unregister.
    pub change: InstanceState,
    /// Whether the topic has a key. For a known type, the type decides.
    pub keyed: bool,
    /// Whether the client wants a reply on success too.
    pub answer: bool,
    /// When the sample was taken, ns since the Unix epoch; 0: when it arrives.
    pub source_time: i64,
    /// Topic name.
    pub topic: &'a str,
    /// DDS type name.
    pub type_name: &'a str,
    /// The key hash of the instance. It is needed for keyed types that the ingress does not know.
    pub key: Option<KeyHash>,
    /// Encapsulation header and CDR: the sample, or the serialised key of a dispose.
    pub payload: &'a [u8],
}
