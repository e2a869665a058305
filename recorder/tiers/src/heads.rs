//! What files of blocks say of themselves, kept in the recording: so most questions of when, how many and whose are answered
//! without fetching an object.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, replace};

use crate::TierError;
use crate::manifest::FOLDER;

/// Ends a file of heads, behind the CRC-32 of all before it.
const CHECKSUM: &[u8] = b"TWHEAD\r\n";

/// Bytes in front of the first block.
const BEGIN: usize = 16;
/// Bytes at the end that tell one end from others: where it begins, its length and its sum.
const SEAL: usize = 24;

/// Where the first bytes and the end of an object's file of blocks lie in the file of heads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Length of the file of blocks.
    pub length: u64,
    /// The place of its first bytes. The end follows them.
    pub at: u64,
    /// Both together.
    pub size: u64,
}

/// The file of heads of a volume.
#[derive(Debug)]
pub struct Heads(File);

impl Heads {
    fn path(dir: &Path, name: &str) -> PathBuf {
        dir.join(FOLDER).join(name)
    }

    /// `None` if there is none: then objects have to be fetched to be looked into.
    pub fn open(dir: &Path, name: &str) -> Option<Self> {
        File::open(Self::path(dir, name)).ok().map(Self)
    }

    /// Writes one.
    pub fn write(dir: &Path, name: &str, bytes: &[u8]) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let sealed = [bytes, &crc32fast::hash(bytes).to_le_bytes(), CHECKSUM].concat();
        replace(&OsFiles, &path, &sealed).map_err(TierError::io("write", &path))
    }

    /// Compares one with its checksum, if it has one.
    pub fn check(dir: &Path, name: &str) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let bytes = std::fs::read(&path).unwrap_or_default();
        match bytes.strip_suffix(CHECKSUM).and_then(<[u8]>::split_last_chunk) {
            Some((heads, crc)) if crc32fast::hash(heads).to_le_bytes() != *crc => {
                let what = "its checksum is wrong; it is only a cache, and can be removed";
                Err(TierError::io("use", &path)(std::io::Error::other(what)))
            }
            _ => Ok(()),
        }
    }

    /// Removes all but one that a volume has had.
    pub fn remove(dir: &Path, volume: u64, kept: Option<&str>) {
        let prefix = format!("{volume}-");
        each(dir, |name| name.starts_with(&prefix) && Some(name) != kept);
    }

    /// Removes those of all volumes: another release makes other files of the same objects.
    pub fn forget(dir: &Path) {
        each(dir, |_| true);
    }

    pub fn read(&self, head: &Head) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; head.size as usize];
        self.0.read_exact_at(&mut bytes, head.at)?;
        Ok(bytes)
    }

    /// Fills `into` as the file of blocks would. `false` if that has to be asked.
    pub fn read_at(&self, head: &Head, into: &mut [u8], offset: u64) -> io::Result<bool> {
        let (begin, length) = (BEGIN as u64, into.len() as u64);
        let end = head.length.saturating_sub(head.size.saturating_sub(begin));
        let at = match offset {
            _ if offset + length <= begin => offset,
            _ if offset >= end && offset + length <= head.length => begin + offset - end,
            _ => return Ok(false),
        };
        self.0.read_exact_at(into, head.at + at).map(|()| true)
    }

    /// Whether a file of blocks ends as it did.
    pub fn fits(&self, head: &Head, length: u64, seal: [u8; SEAL]) -> bool {
        let mut own = [0; SEAL];
        let at = (head.at + head.size).saturating_sub(SEAL as u64);
        length == head.length && self.0.read_exact_at(&mut own, at).is_ok() && own == seal
    }
}

/// The last bytes of a file of blocks, which [`Heads::fits`] wants.
pub fn seal(file: &dyn tidewire_store::volumes::ReadAt) -> io::Result<(u64, [u8; SEAL])> {
    let (length, mut seal) = (file.size()?, [0; SEAL]);
    file.read_at(&mut seal, length.saturating_sub(SEAL as u64))?;
    Ok((length, seal))
}

/// Adds the first bytes and the end of a file of blocks. `trailer` is the length of what follows its directory.
pub fn add(heads: &mut Vec<u8>, blocks: &[u8], trailer: usize) -> Head {
    let at = heads.len() as u64;
    let place =
        blocks.len().checked_sub(trailer).and_then(|at| blocks.get(at..)?.first_chunk::<8>());
    let end = place.map_or(0, |place| u64::from_le_bytes(*place) as usize);
    heads.extend_from_slice(blocks.get(..BEGIN).unwrap_or_default());
    heads.extend_from_slice(blocks.get(end..).unwrap_or_default());
    Head { length: blocks.len() as u64, at, size: heads.len() as u64 - at }
}

fn each(dir: &Path, goes: impl Fn(&str) -> bool) {
    for file in fs::read_dir(dir.join(FOLDER)).into_iter().flatten().flatten() {
        let name = file.file_name();
        let own = name.to_str().filter(|name| name.ends_with(".heads"));
        if own.is_some_and(&goes) {
            // One that stays costs a little room.
            let _ = fs::remove_file(file.path());
        }
    }
}
