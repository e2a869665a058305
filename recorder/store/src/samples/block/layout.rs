//! What the encoders and the decoders of a block agree on.
//!
//! A block is a sequence of *streams*. Each is one encoded column, and can be skipped by its
//! length.
//!
//! | stream | values |
//! |---|---|
//! | 0 to 3 | source times, delays until reception, sequence numbers, writer GUIDs |
//! | 4 and 5 | key hashes, instance states |
//! | 6 in a raw block | payloads |
//! | 6 to 8 in a columnar block | row kinds, encapsulation headers, whole payloads |
//! | from 9 in a columnar block | the columns of the type |
//!
//! A *text* is any string of bytes. A column of texts is their concatenation and the end of each.

use std::ops::Range;

use tidewire_idl::InstanceState;

/// The numbers of the streams that are read alone.
pub mod stream {
    pub const SOURCE_TIMES: usize = 0;
    pub const DELAYS: usize = 1;
    pub const SEQUENCE_NUMBERS: usize = 2;
    pub const ROW_KINDS: usize = 6;
    pub const ENCAPSULATIONS: usize = 7;
    pub const FIRST_COLUMN: usize = 9;
}

/// The codecs of [`tidewire_table::stream`] that this crate handles itself.
pub mod codec {
    /// One value stands for all rows.
    pub const CONSTANT: u8 = 0;
    pub const ZSTD: u8 = 2;
    pub const PLAIN: u8 = 3;
    /// The different texts are followed by a stream with the index of each row's text.
    pub const DICTIONARY: u8 = 4;
}

/// A stream begins with its codec (u8) and the length of the rest (u32).
pub const STREAM_HEAD_BYTES: usize = 5;

/// The size of a writer's GUID, and of a key hash.
pub const ID_BYTES: usize = 16;

/// The size of the encapsulation header, with which a CDR payload begins.
pub const ENCAPSULATION_BYTES: usize = 4;

/// The stored instance state of a data sample.
pub const ALIVE: u8 = InstanceState::Alive as u8;

/// The kind of a row whose payload is in the columns of the type.
pub const SPLIT: u8 = 0;
/// The kind of a row whose payload is in the stream of whole payloads.
pub const WHOLE: u8 = 1;

/// A column of texts in memory.
#[derive(Default)]
pub struct TextColumn {
    pub ends: Vec<u32>,
    pub bytes: Vec<u8>,
}

impl TextColumn {
    #[inline]
    pub fn push(&mut self, text: &[u8]) {
        self.bytes.extend_from_slice(text);
        self.ends.push(self.bytes.len() as u32);
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        each_text(&self.ends, &self.bytes)
    }
}

/// Where one text is in the bytes of its column.
#[inline]
pub fn text_range(ends: &[u32], index: usize) -> Range<usize> {
    let start = if index == 0 { 0 } else { ends[index - 1] };
    start as usize..ends[index] as usize
}

pub fn each_text<'a>(ends: &'a [u32], bytes: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    (0..ends.len()).map(|index| &bytes[text_range(ends, index)])
}
