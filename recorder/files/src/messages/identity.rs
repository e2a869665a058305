//! Identifies an MCAP file by its content, whatever its path, and also after it has grown. With the
//! same identity, a second import recognises the messages of the first.
//!
//! The identity is a hash of the file's length and of both its ends. An *unfinished* file lacks the
//! closing magic, and its end will still change. Only its *stable prefix* is hashed, and the
//! recording notes the length of that, so that later imports can hash the same prefix.
//!
//! IMPORTANT: recordings store identities, so the hash keeps its definition.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use mcap::MAGIC;
use mcap::records::op;
use sha2::{Digest, Sha256};
use tidewire_text::{hex, unpack};

use super::records::{RECORD_HEADER_BYTES, RecordHeader};
use crate::FilesError;
use crate::companions::UNFINISHED_LIST;

/// An identity has the size of a GUID's prefix, since it begins the GUIDs of the file's writers.
pub type FileIdentity = [u8; 12];

const HASHED_END_BYTES: u64 = 1 << 20;

/// A chunk's length from this value on is taken for a placeholder that its writer will replace.
const PLACEHOLDER_CHUNK_BYTES: u64 = 1 << 32;
/// So much of a chunk's body includes its header.
const MIN_CHUNK_PREFIX_BYTES: u64 = 64;

/// Returns a file's identity in a recording. A new unfinished file is added to the recording's
/// list.
pub fn identify(path: &Path, file: &File, recording: &Path) -> Result<FileIdentity, FilesError> {
    let identify_prefix = |length| hash_prefix(file, length).map_err(FilesError::io("read", path));
    let length = file.metadata().map_err(FilesError::io("read", path))?.len();

    let list_path = recording.join(UNFINISHED_LIST);
    let list = match fs::read_to_string(&list_path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        text => text.map_err(FilesError::io("read", &list_path))?,
    };
    for line in list.lines() {
        let first_word = line.split(' ').next().unwrap_or_default();
        if let Ok(listed_length) = first_word.parse::<u64>()
            && listed_length <= length
        {
            let identity = identify_prefix(listed_length)?;
            if list_entry(listed_length, identity) == line {
                return Ok(identity);
            }
        }
    }

    let Some(stable_length) = stable_prefix(file, length) else { return identify_prefix(length) };
    let identity = identify_prefix(stable_length)?;
    append_entry(&list_path, &list_entry(stable_length, identity))
        .map_err(FilesError::io("write", &list_path))?;
    Ok(identity)
}

/// Returns the identity of what a compressed file decompresses to.
pub fn identify_packed(path: &Path, recording: &Path) -> Result<FileIdentity, FilesError> {
    let ends = File::open(path)
        .and_then(unpack)
        .and_then(FileEnds::of_stream)
        .map_err(FilesError::io("read", path))?;
    if ends.last.ends_with(MAGIC) && !recording.join(UNFINISHED_LIST).exists() {
        return Ok(ends.identity());
    }
    // Whether it is an unfinished file, or continues one, shows only in its records.
    let copy = unpacked_copy(path, ends.length).map_err(FilesError::io("decompress", path))?;
    identify(path, &copy, recording)
}

pub fn from_hash(hasher: Sha256) -> FileIdentity {
    let hash = hasher.finalize();
    std::array::from_fn(|index| hash[index])
}

fn unpacked_copy(path: &Path, length: u64) -> io::Result<File> {
    let mut copy = tempfile::tempfile()?;
    let content = unpack(File::open(path)?)?;
    io::copy(&mut content.take(length), &mut copy)?;
    Ok(copy)
}

fn list_entry(length: u64, identity: FileIdentity) -> String {
    format!("{length} {}", hex(&identity))
}

fn append_entry(list_path: &Path, entry: &str) -> io::Result<()> {
    let mut list = OpenOptions::new().create(true).append(true).open(list_path)?;
    // A line feed comes first, in case the previous line was torn.
    list.write_all(format!("\n{entry}\n").as_bytes())?;
    list.sync_all()?;
    tidewire_log::output::sync_name(list_path)
}

/// What is hashed of a file. The ends are equally long, and overlap in a short file.
struct FileEnds {
    length: u64,
    first: Vec<u8>,
    last: Vec<u8>,
}

impl FileEnds {
    /// Reads a stream up to its end or to any damage. It fails only if the stream expands too far.
    fn of_stream(mut stream: impl Read) -> io::Result<Self> {
        let mut ends = Self { length: 0, first: Vec::new(), last: Vec::new() };
        loop {
            // Even a read that fails may have appended some bytes.
            let kept_bytes = ends.last.len();
            let result = stream.by_ref().take(HASHED_END_BYTES).read_to_end(&mut ends.last);
            ends.length += (ends.last.len() - kept_bytes) as u64;
            if ends.first.is_empty() {
                ends.first.clone_from(&ends.last);
            }
            ends.last.drain(..ends.last.len() - ends.first.len());

            match result {
                Err(error) if error.kind() == ErrorKind::FileTooLarge => return Err(error),
                Ok(0) | Err(_) => return Ok(ends),
                Ok(_) => {}
            }
        }
    }

    fn identity(&self) -> FileIdentity {
        let hasher = Sha256::new_with_prefix(self.length.to_le_bytes());
        from_hash(hasher.chain_update(&self.first).chain_update(&self.last))
    }
}

/// Returns the identity that the file would have if it ended after `length` bytes.
fn hash_prefix(file: &File, length: u64) -> io::Result<FileIdentity> {
    let end_bytes = length.min(HASHED_END_BYTES);
    let mut first = vec![0; end_bytes as usize];
    file.read_exact_at(&mut first, 0)?;
    let mut last = vec![0; end_bytes as usize];
    file.read_exact_at(&mut last, length - end_bytes)?;
    Ok(FileEnds { length, first, last }.identity())
}

/// Returns the length of an unfinished file up to its last whole chunk or message, since its writer
/// may still rewrite the current record. Returns `None` for any other file, and for one without a
/// message, since many such files begin alike.
fn stable_prefix(file: &File, length: u64) -> Option<u64> {
    let magic_bytes = MAGIC.len() as u64;
    if !has_magic_at(file, 0) {
        return None;
    }
    let is_finished = length > magic_bytes && has_magic_at(file, length - magic_bytes);
    if is_finished {
        return None;
    }

    // A copy tool may have preallocated the whole file.
    let length = length_before_zeros(file, length).ok()?;
    let mut stable_length = None;
    let mut offset = magic_bytes;
    while let Ok(RecordHeader { opcode, body_bytes }) = RecordHeader::read_at(file, offset) {
        let body_offset = offset.saturating_add(RECORD_HEADER_BYTES as u64);
        let end = body_offset.saturating_add(body_bytes);
        if body_bytes == 0 || end > length {
            // The first chunk, whose header has its times, is final once it has its real length.
            let is_final_chunk = opcode == op::CHUNK
                && body_bytes < PLACEHOLDER_CHUNK_BYTES
                && body_offset + MIN_CHUNK_PREFIX_BYTES <= length;
            if stable_length.is_none() && is_final_chunk {
                return Some(length);
            }
            break;
        }
        if matches!(opcode, op::CHUNK | op::MESSAGE) {
            stable_length = Some(end);
        }
        offset = end;
    }
    stable_length
}

fn has_magic_at(file: &File, offset: u64) -> bool {
    let mut bytes = [0; MAGIC.len()];
    file.read_exact_at(&mut bytes, offset).is_ok() && bytes == MAGIC
}

/// Searches backwards from `end` for the beginning of the zeros that a file ends with.
fn length_before_zeros(file: &File, mut end: u64) -> io::Result<u64> {
    let mut buffer = vec![0; 64 << 10];
    while end > 0 {
        let start = end.saturating_sub(buffer.len() as u64);
        let block = &mut buffer[..(end - start) as usize];
        file.read_exact_at(block, start)?;
        match block.iter().rposition(|byte| *byte != 0) {
            Some(last) => return Ok(start + last as u64 + 1),
            None => end = start,
        }
    }
    Ok(0)
}
