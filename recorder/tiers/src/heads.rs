//! Keeps the *heads* of moved data in the recording, so that most queries about time ranges, counts
//! and series need no fetch.
//!
//! Queries read an object by converting it back to a data file. Its head is that file without the
//! blocks. Each volume has a *heads file* with the heads of its objects, which is only a cache.
//!
//! ```text
//! data file    header | blocks | directory | trailer
//! head         header | directory | trailer
//! heads file   head | head | ... | CRC-32 | magic
//! ```

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_store::files::{OsFiles, replace};
use tidewire_store::volumes::ReadAt;

use crate::manifest::FOLDER;
use crate::{TierError, local_files};

/// Ends a heads file, after the CRC-32 of everything before it.
const CHECKSUM_MAGIC: &[u8] = b"TWHEAD\r\n";

/// Bytes in front of the first block.
const HEADER_BYTES: usize = 16;

// The trailer of either kind of data file begins with the directory's offset, as a u64.
const ROW_TRAILER_BYTES: usize = 24;
const SAMPLE_TRAILER_BYTES: usize = 32;
/// So many bytes at the end of a data file include the length and the checksum of its directory.
const IDENTIFYING_BYTES: usize = 24;

/// What is known of an object's data file without fetching it: above all, where its header and
/// directory are in the heads file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// Length of the data file.
    pub length: u64,
    /// The offset of the head in the heads file.
    pub at: u64,
    /// The length of the head, or 0 if the heads file lacks it.
    pub size: u64,
    /// The last reception time of its samples, in ns since the Unix epoch. Objects of rows and
    /// those of earlier releases have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub received: Option<i64>,
}

/// The heads file of a volume.
#[derive(Debug)]
pub struct HeadsFile(File);

impl HeadsFile {
    fn path(dir: &Path, name: &str) -> PathBuf {
        dir.join(FOLDER).join(name)
    }

    /// Opens a heads file of the recording `dir`. Without one, reading metadata requires fetching
    /// the objects.
    pub fn open(dir: &Path, name: &str) -> Option<Self> {
        File::open(Self::path(dir, name)).ok().map(Self)
    }

    pub fn write(dir: &Path, name: &str, bytes: &[u8]) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let with_checksum = [bytes, &crc32fast::hash(bytes).to_le_bytes(), CHECKSUM_MAGIC].concat();
        replace(&OsFiles, &path, &with_checksum).map_err(TierError::io("write", &path))
    }

    /// Verifies a heads file, if it has a checksum.
    pub fn check(dir: &Path, name: &str) -> Result<(), TierError> {
        let path = Self::path(dir, name);
        let bytes = fs::read(&path).unwrap_or_default();
        match bytes.strip_suffix(CHECKSUM_MAGIC).and_then(<[u8]>::split_last_chunk) {
            Some((heads, crc)) if crc32fast::hash(heads).to_le_bytes() != *crc => {
                let what = "its checksum is wrong; it is only a cache, and can be removed";
                Err(TierError::io("use", &path)(io::Error::other(what)))
            }
            _ => Ok(()),
        }
    }

    /// Removes a volume's heads files, except `kept`.
    pub fn remove(dir: &Path, volume: u64, kept: Option<&str>) {
        let prefix = format!("{volume}-");
        remove_matching(dir, |name| name.starts_with(&prefix) && Some(name) != kept);
    }

    /// Removes the heads files of all volumes, for when this release rebuilds other data files than
    /// they describe. Returns their names, also of those that cannot be removed.
    pub fn remove_all(dir: &Path) -> Vec<String> {
        remove_matching(dir, |_| true)
    }

    pub fn read(&self, head: &Head) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; head.size as usize];
        self.0.read_exact_at(&mut bytes, head.at)?;
        Ok(bytes)
    }

    /// Reads the bytes at an `offset` of the data file. Returns `false` if they are not in its
    /// head.
    pub fn read_at(&self, head: &Head, into: &mut [u8], offset: u64) -> io::Result<bool> {
        let header_len = HEADER_BYTES as u64;
        let directory_and_trailer_len = head.size.saturating_sub(header_len);
        let directory_start = head.length.saturating_sub(directory_and_trailer_len);

        let end = offset + into.len() as u64;
        let offset_in_head = if end <= header_len {
            offset
        } else if offset >= directory_start && end <= head.length {
            header_len + offset - directory_start
        } else {
            return Ok(false);
        };
        self.0.read_exact_at(into, head.at + offset_in_head)?;
        Ok(true)
    }

    /// Whether a head is that of a rebuilt data file.
    pub fn describes(&self, head: &Head, file: &FileIdentity) -> bool {
        if file.length != head.length {
            return false;
        }
        let mut last_bytes = [0; IDENTIFYING_BYTES];
        let offset = (head.at + head.size).saturating_sub(IDENTIFYING_BYTES as u64);
        self.0.read_exact_at(&mut last_bytes, offset).is_ok() && last_bytes == file.last_bytes
    }
}

/// Enough of a data file to tell it from one with another directory.
pub struct FileIdentity {
    length: u64,
    last_bytes: [u8; IDENTIFYING_BYTES],
}

impl FileIdentity {
    pub fn read(file: &dyn ReadAt) -> io::Result<Self> {
        let length = file.size()?;
        let mut last_bytes = [0; IDENTIFYING_BYTES];
        file.read_at(&mut last_bytes, length.saturating_sub(IDENTIFYING_BYTES as u64))?;
        Ok(Self { length, last_bytes })
    }
}

/// Appends the head of a data file to the content of a heads file, and returns where it is.
pub fn append(heads: &mut Vec<u8>, data_file: &[u8], has_samples: bool) -> Head {
    let trailer_len = if has_samples { SAMPLE_TRAILER_BYTES } else { ROW_TRAILER_BYTES };
    let directory_start = directory_offset(data_file, trailer_len).unwrap_or(0);

    let start = heads.len() as u64;
    heads.extend_from_slice(data_file.get(..HEADER_BYTES).unwrap_or_default());
    heads.extend_from_slice(data_file.get(directory_start..).unwrap_or_default());
    Head {
        length: data_file.len() as u64,
        at: start,
        size: heads.len() as u64 - start,
        received: None,
    }
}

fn directory_offset(data_file: &[u8], trailer_len: usize) -> Option<usize> {
    let trailer_start = data_file.len().checked_sub(trailer_len)?;
    let offset = data_file[trailer_start..].first_chunk()?;
    Some(u64::from_le_bytes(*offset) as usize)
}

fn remove_matching(dir: &Path, matches: impl Fn(&str) -> bool) -> Vec<String> {
    let mut names = Vec::new();
    for file in local_files::readable_entries(dir) {
        if let Some(name) = file.file_name().to_str()
            && name.ends_with(".heads")
            && matches(name)
        {
            // A leftover only costs a little disk space.
            let _ = fs::remove_file(file.path());
            names.push(name.to_owned());
        }
    }
    names
}
