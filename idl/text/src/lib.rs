//! Small tools for text that users type or supply, shared by all layers of Tidewire.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! - Values: [`duration`]s, [`size`]s, [`Decimal`]s and [`hex()`] digits.
//! - Names: [`pattern`]s, and suggestions for misspelt ones ([`suggest`]).
//! - Files: [`unpack()`] decompresses them. [`decode()`] and [`Stream`] read the encodings of
//!   editors and spreadsheets: UTF-8 with or without a byte-order mark, UTF-16 in either byte
//!   order, or a legacy code page that the user names.
//!
//! ```
//! // "Füllstand", saved by an editor on Windows as "Unicode".
//! let saved = [0xff, 0xfe, b'F', 0, 0xfc, 0, b'l', 0, b'l', 0];
//! assert_eq!(tidewire_text::decode(&saved, None)?, "Füll");
//!
//! // Bytes of a legacy code page mean nothing until it is named.
//! assert!(tidewire_text::decode(b"F\xfcll", None).is_err());
//! assert_eq!(tidewire_text::decode(b"F\xfcll", Some("windows-1252"))?, "Füll");
//! # Ok::<(), tidewire_text::TextError>(())
//! ```
//!
//! Invalid bytes are an error with their position, never replaced.

mod decimal;
mod decode;
pub mod duration;
mod hex;
pub mod pattern;
pub mod size;
mod stream;
pub mod suggest;
#[cfg(feature = "unpack")]
mod unpack;

pub use decimal::Decimal;
pub use decode::{TextError, decode, encoding, read, utf16};
pub use hex::{hex, unhex};
pub use stream::Stream;
#[cfg(feature = "unpack")]
pub use unpack::{expansion_error, is_packed, max_expansion, unpack};

/// Quotes an SQL identifier.
pub fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}
