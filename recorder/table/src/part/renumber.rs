//! Adapts a part file to another replica of its recording.
//!
//! A file's directory refers to the journal and the file numbers of the recorder that wrote it. A
//! recorder that receives the file rewrites the directory, and keeps the blocks as they are.

use super::directory::Directory;
use super::layout::{MAGIC, NO_TRAILER, TRAILER_BYTES, TRAILER_CRC_OFFSET, Trailer};

/// Sets the journal sequence number of a complete file, and clears its list of replaced files.
///
/// # Errors
/// The bytes are no complete part file.
pub fn renumber(file: &mut Vec<u8>, seq: u64) -> Result<(), &'static str> {
    let (body, trailer) = file.split_last_chunk::<TRAILER_BYTES>().ok_or(NO_TRAILER)?;
    let offset = Trailer::parse(trailer, TRAILER_CRC_OFFSET).directory_offset;
    if offset > body.len() as u64 || !trailer.ends_with(&MAGIC) {
        return Err(NO_TRAILER);
    }

    let mut directory = Directory::get(&body[offset as usize..])?;
    directory.seq = seq;
    directory.replaces.clear();

    file.truncate(offset as usize);
    directory.put_with_trailer(file, offset);
    Ok(())
}
