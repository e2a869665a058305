//! The heads (header and block directory) of moved block files, kept in the recording, so that most queries about time
//! ranges, counts and series need no fetch.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, replace};

use crate::TierError;
use crate::manifest::FOLDER;

/// Ends a heads file, after the CRC-32 of everything before it.
const CHECKSUM_MAGIC: &[u8] = b"TWHEAD\r\n";

/// Bytes in front of the first block.
const HEADER_BYTES: usize = 16;
/// The last bytes, which identify a directory: its offset, its length and its checksum.
const FOOTER_BYTES: usize = 24;

/// What is known of an object's block file without fetching it: above all, where its header and directory are in the heads file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Length of the block file.
    pub length: u64,
    /// The offset of its header. The directory follows.
    pub at: u64,
    /// The length of both.
    pub size: u64,
    /// The last reception time of its samples, in ns since the Unix epoch. Objects of rows and those of earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received: Option<i64>,
}

/// The heads file of a volume.
#[derive(Debug)]
pub struct Heads(File);

impl Heads {
    fn path(dir: &Path, name: &str) -> PathBuf {
        dir.join(FOLDER).join(name)
    }

    /// `None` if there is none: then reading metadata requires fetching the objects.
    pub fn open(dir: &Path, name: &str) -> Option<Self> {
        File::open(Self::path(dir, name)).ok().map(Self)
    }

    pub fn write(dir: &Path, name: &str, bytes: &[u8]) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let sealed = [bytes, &crc32fast::hash(bytes).to_le_bytes(), CHECKSUM_MAGIC].concat();
        replace(&OsFiles, &path, &sealed).map_err(TierError::io("write", &path))
    }

    /// Verifies a heads file, if it has a checksum.
    pub fn check(dir: &Path, name: &str) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let bytes = std::fs::read(&path).unwrap_or_default();
        match bytes.strip_suffix(CHECKSUM_MAGIC).and_then(<[u8]>::split_last_chunk) {
            Some((heads, crc)) if crc32fast::hash(heads).to_le_bytes() != *crc => {
                let what = "its checksum is wrong; it is only a cache, and can be removed";
                Err(TierError::io("use", &path)(std::io::Error::other(what)))
            }
            _ => Ok(()),
        }
    }

    /// Removes a volume's heads files, except `kept`.
    pub fn remove(dir: &Path, volume: u64, kept: Option<&str>) {
        let prefix = format!("{volume}-");
        each(dir, |name| name.starts_with(&prefix) && Some(name) != kept);
    }

    /// Removes those of all volumes: another release rebuilds different block files from the same objects.
    pub fn forget(dir: &Path) {
        each(dir, |_| true);
    }

    pub fn read(&self, head: &Head) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; head.size as usize];
        self.0.read_exact_at(&mut bytes, head.at)?;
        Ok(bytes)
    }

    /// Reads as from the block file. Returns `false` if the range needs the real file.
    pub fn read_at(&self, head: &Head, into: &mut [u8], offset: u64) -> io::Result<bool> {
        let (begin, length) = (HEADER_BYTES as u64, into.len() as u64);
        let end = head.length.saturating_sub(head.size.saturating_sub(begin));
        let at = match offset {
            _ if offset + length <= begin => offset,
            _ if offset >= end && offset + length <= head.length => begin + offset - end,
            _ => return Ok(false),
        };
        self.0.read_exact_at(into, head.at + at).map(|()| true)
    }

    /// Whether a rebuilt block file has the recorded length and footer.
    pub fn fits(&self, head: &Head, length: u64, seal: [u8; FOOTER_BYTES]) -> bool {
        let mut own = [0; FOOTER_BYTES];
        let at = (head.at + head.size).saturating_sub(FOOTER_BYTES as u64);
        length == head.length && self.0.read_exact_at(&mut own, at).is_ok() && own == seal
    }
}

/// The length and footer of a block file, for [`Heads::fits`].
pub fn seal(file: &dyn tidewire_store::volumes::ReadAt) -> io::Result<(u64, [u8; FOOTER_BYTES])> {
    let (length, mut seal) = (file.size()?, [0; FOOTER_BYTES]);
    file.read_at(&mut seal, length.saturating_sub(FOOTER_BYTES as u64))?;
    Ok((length, seal))
}

/// Appends the header and the directory of a block file. `trailer` is the length of what follows its directory.
pub fn add(heads: &mut Vec<u8>, blocks: &[u8], trailer: usize) -> Head {
    let at = heads.len() as u64;
    let place =
        blocks.len().checked_sub(trailer).and_then(|at| blocks.get(at..)?.first_chunk::<8>());
    let end = place.map_or(0, |place| u64::from_le_bytes(*place) as usize);
    heads.extend_from_slice(blocks.get(..HEADER_BYTES).unwrap_or_default());
    heads.extend_from_slice(blocks.get(end..).unwrap_or_default());
    Head { length: blocks.len() as u64, at, size: heads.len() as u64 - at, received: None }
}

fn each(dir: &Path, goes: impl Fn(&str) -> bool) {
    for file in fs::read_dir(dir.join(FOLDER)).into_iter().flatten().flatten() {
        let name = file.file_name();
        let own = name.to_str().filter(|name| name.ends_with(".heads"));
        if own.is_some_and(&goes) {
            // A leftover only costs a little disk space.
            let _ = fs::remove_file(file.path());
        }
    }
}
