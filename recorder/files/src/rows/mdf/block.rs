//! The blocks that an MDF file consists of: a kind, links to other blocks, and bytes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// Bytes of a block before its links.
pub const HEAD: u64 = 24;

const MAX_METADATA_BYTES: u64 = 64 << 20;

/// Of a name, a unit or a formula.
const MAX_TEXT_BYTES: u64 = 4096;

/// What is wrong with a file, as a message.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct FormatError(pub String);

impl From<std::io::Error> for FormatError {
    fn from(error: std::io::Error) -> Self {
        Self(error.to_string())
    }
}

pub struct Blocks {
    pub file: File,
    pub len: u64,
    /// The offsets of blocks that may occur only once in the file's tree.
    seen: RefCell<BTreeSet<u64>>,
}

#[derive(Clone, Copy)]
pub struct Head {
    pub kind: [u8; 2],
    pub len: u64,
    links: u64,
}

/// A metadata block.
pub struct Block {
    pub at: u64,
    pub links: Vec<u64>,
    bytes: Vec<u8>,
}

impl Blocks {
    pub fn new(file: File) -> Result<Self, FormatError> {
        Ok(Self { len: file.metadata()?.len(), file, seen: RefCell::default() })
    }

    pub fn bytes(&self, at: u64, len: u64) -> Result<Vec<u8>, FormatError> {
        if at.checked_add(len).is_none_or(|end| end > self.len) {
            return Err(FormatError(format!(
                "it is truncated: it has {} bytes, and a part of it begins at byte {at}",
                self.len
            )));
        }
        let mut bytes = vec![0; len as usize];
        self.file.read_exact_at(&mut bytes, at)?;
        Ok(bytes)
    }

    pub fn head(&self, at: u64) -> Result<Head, FormatError> {
        let bytes = self.bytes(at, HEAD)?;
        let (len, links) = (number(&bytes[8..16]), number(&bytes[16..]));
        if !bytes.starts_with(b"##") || len < HEAD || links > (len - HEAD) / 8 {
            return Err(FormatError(format!("no block begins at byte {at}")));
        }
        Ok(Head { kind: [bytes[2], bytes[3]], len, links })
    }

    /// Marks a block that only one link may lead to, which detects cycles.
    pub fn visit(&self, at: u64) -> Result<(), FormatError> {
        match self.seen.borrow_mut().insert(at) {
            true => Ok(()),
            false => Err(FormatError(format!("two blocks lead to the one at byte {at}"))),
        }
    }

    /// The offset of the next visited block after this one; else the end of the file.
    pub fn next_after(&self, at: u64) -> u64 {
        self.seen.borrow().range(at + 1..).next().copied().unwrap_or(self.len)
    }

    pub fn block(&self, at: u64, kind: &[u8; 2]) -> Result<Block, FormatError> {
        let head = self.head(at)?;
        if head.kind != *kind || head.len > MAX_METADATA_BYTES {
            let kind = String::from_utf8_lossy(kind);
            return Err(FormatError(format!("the block at byte {at} is not a {kind} block")));
        }
        let mut links = self.bytes(at + HEAD, head.len - HEAD)?;
        let bytes = links.split_off(head.links as usize * 8);
        Ok(Block { at, links: links.chunks_exact(8).map(number).collect(), bytes })
    }

    /// A linked list of blocks, chained by their first links.
    pub fn list(&self, mut at: u64, kind: &[u8; 2]) -> Result<Vec<Block>, FormatError> {
        let mut all = Vec::new();
        while at != 0 {
            self.visit(at)?;
            let block = self.block(at, kind)?;
            at = block.link(0);
            all.push(block);
        }
        Ok(all)
    }

    /// The text of a TX block, or the content of `<TX>` in an MD block. Empty if there is no block.
    pub fn text(&self, at: u64) -> Result<String, FormatError> {
        if at == 0 {
            return Ok(String::new());
        }
        let head = self.head(at)?;
        let bytes = self.bytes(at + HEAD, (head.len - HEAD).min(MAX_TEXT_BYTES))?;
        let text = String::from_utf8_lossy(bytes.split(|byte| *byte == 0).next().unwrap_or(&[]));
        let inner = || Some(text.split_once("<TX>")?.1.split_once("</TX>")?.0);
        Ok(if head.kind == *b"MD" { inner().unwrap_or_default() } else { &text }.to_owned())
    }
}

impl Block {
    /// 0 is no link.
    pub fn link(&self, index: usize) -> u64 {
        self.links.get(index).copied().unwrap_or(0)
    }

    /// The integer of `len` bytes after the links.
    pub fn number(&self, at: usize, len: usize) -> Result<u64, FormatError> {
        let bytes = self.bytes.get(at..at + len);
        bytes
            .map(number)
            .ok_or_else(|| FormatError(format!("the block at byte {} is too short", self.at)))
    }
}

/// Up to eight bytes, little-endian.
pub fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
