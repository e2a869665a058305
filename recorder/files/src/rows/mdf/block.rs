//! Reads the blocks that an MDF file consists of.
//!
//! ```text
//! "##" | kind (2 letters) | reserved (4) | length (8) | link count (8) | links (8 each) | data
//! ```
//!
//! A *link* is the offset of another block in the file, or 0 for none. Numbers are little-endian.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

use super::error::MdfError;

/// The size of a block before its links.
pub const HEADER_BYTES: u64 = 24;
const LINK_BYTES: usize = 8;

/// A metadata block is read into memory as a whole.
const MAX_METADATA_BYTES: u64 = 64 << 20;

/// A name, a unit or a formula is cut off after so many bytes.
const MAX_TEXT_BYTES: u64 = 4096;

pub struct BlockReader {
    pub file: File,
    pub file_bytes: u64,
    /// The offsets of the blocks so far that may occur only once in the file's tree.
    visited: RefCell<BTreeSet<u64>>,
}

#[derive(Clone, Copy)]
pub struct BlockHeader {
    pub kind: [u8; 2],
    /// This includes the header.
    pub block_bytes: u64,
    link_count: u64,
}

pub struct MetadataBlock {
    pub offset: u64,
    pub links: Vec<u64>,
    data: Vec<u8>,
}

/// Where an integer is in the data of a block, which follow its links.
#[derive(Clone, Copy)]
pub struct BlockField {
    pub offset: usize,
    pub bytes: usize,
}

impl BlockField {
    /// Returns an element of the array that begins with this field.
    pub fn element(self, index: u64) -> Self {
        Self { offset: self.offset + self.bytes * index as usize, ..self }
    }

    /// The `data` must be long enough.
    pub fn read(self, data: &[u8]) -> u64 {
        little_endian(&data[self.offset..][..self.bytes])
    }
}

impl BlockReader {
    pub fn new(file: File) -> Result<Self, MdfError> {
        Ok(Self { file_bytes: file.metadata()?.len(), file, visited: RefCell::default() })
    }

    pub fn bytes(&self, offset: u64, length: u64) -> Result<Vec<u8>, MdfError> {
        if offset.checked_add(length).is_none_or(|end| end > self.file_bytes) {
            return Err(MdfError::Truncated { file_bytes: self.file_bytes, offset });
        }
        let mut bytes = vec![0; length as usize];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    pub fn header(&self, offset: u64) -> Result<BlockHeader, MdfError> {
        let bytes = self.bytes(offset, HEADER_BYTES)?;
        let block_bytes = little_endian(&bytes[8..16]);
        let link_count = little_endian(&bytes[16..]);
        let links_fit = block_bytes >= HEADER_BYTES
            && link_count <= (block_bytes - HEADER_BYTES) / LINK_BYTES as u64;
        if !bytes.starts_with(b"##") || !links_fit {
            return Err(MdfError::NoBlock { offset });
        }
        Ok(BlockHeader { kind: [bytes[2], bytes[3]], block_bytes, link_count })
    }

    pub fn has_kind(&self, offset: u64, kind: &[u8; 2]) -> Result<bool, MdfError> {
        Ok(self.header(offset)?.kind == *kind)
    }

    /// Marks a block that only one link may lead to, which detects cycles.
    pub fn mark_visited(&self, offset: u64) -> Result<(), MdfError> {
        let is_new = self.visited.borrow_mut().insert(offset);
        if is_new { Ok(()) } else { Err(MdfError::LinkedTwice { offset }) }
    }

    /// Returns the offset of the next visited block in the file, or else the end of the file.
    pub fn next_visited_after(&self, offset: u64) -> u64 {
        self.visited.borrow().range(offset + 1..).next().copied().unwrap_or(self.file_bytes)
    }

    pub fn block(&self, offset: u64, kind: &[u8; 2]) -> Result<MetadataBlock, MdfError> {
        let header = self.header(offset)?;
        if header.kind != *kind || header.block_bytes > MAX_METADATA_BYTES {
            return Err(MdfError::WrongKind { offset, expected: *kind });
        }
        let body = self.bytes(offset + HEADER_BYTES, header.block_bytes - HEADER_BYTES)?;
        let (links, data) = body.split_at(header.link_count as usize * LINK_BYTES);
        let (links, _) = links.as_chunks::<LINK_BYTES>();
        let links = links.iter().copied().map(u64::from_le_bytes).collect();
        Ok(MetadataBlock { offset, links, data: data.to_vec() })
    }

    /// Reads a list of blocks that are chained by their first links.
    pub fn list(&self, mut link: u64, kind: &[u8; 2]) -> Result<Vec<MetadataBlock>, MdfError> {
        let mut blocks = Vec::new();
        while link != 0 {
            self.mark_visited(link)?;
            let block = self.block(link, kind)?;
            link = block.link(0);
            blocks.push(block);
        }
        Ok(blocks)
    }

    /// Reads the text of a TX block, or the content of `<TX>` in the XML of an MD block. Without a
    /// block the text is empty.
    pub fn text(&self, link: u64) -> Result<String, MdfError> {
        if link == 0 {
            return Ok(String::new());
        }
        let header = self.header(link)?;
        let length = (header.block_bytes - HEADER_BYTES).min(MAX_TEXT_BYTES);
        let bytes = self.bytes(link + HEADER_BYTES, length)?;
        let text = String::from_utf8_lossy(until_zero(&bytes));
        if header.kind == *b"MD" {
            return Ok(tx_element(&text).unwrap_or_default().to_owned());
        }
        Ok(text.into_owned())
    }
}

impl MetadataBlock {
    /// A link that the block lacks is 0.
    pub fn link(&self, index: usize) -> u64 {
        self.links.get(index).copied().unwrap_or(0)
    }

    pub fn number(&self, field: BlockField) -> Result<u64, MdfError> {
        if field.offset + field.bytes > self.data.len() {
            return Err(MdfError::ShortBlock { offset: self.offset });
        }
        Ok(field.read(&self.data))
    }
}

fn tx_element(xml: &str) -> Option<&str> {
    let (_, rest) = xml.split_once("<TX>")?;
    let (content, _) = rest.split_once("</TX>")?;
    Some(content)
}

pub fn until_zero(bytes: &[u8]) -> &[u8] {
    bytes.split(|byte| *byte == 0).next().unwrap_or_default()
}

/// Reads an integer of up to eight bytes.
pub fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
