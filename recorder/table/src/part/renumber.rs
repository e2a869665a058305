//! Adapts a part file to another replica of its recording.

use super::directory::Directory;
use super::{MAGIC, TRAILER_BYTES};

/// Sets the journal sequence number of a complete file, and clears its list of replaced files.
///
/// # Errors
/// The bytes are no complete part file.
pub fn renumber(file: &mut Vec<u8>, seq: u64) -> Result<(), &'static str> {
    const CUT: &str = "the file ends in the middle";
    let end = file.len().checked_sub(TRAILER_BYTES).ok_or(CUT)?;
    let (before, trailer) = file.split_at(end);
    let offset = trailer.first_chunk().map_or(u64::MAX, |offset| u64::from_le_bytes(*offset));
    let start = usize::try_from(offset).ok().filter(|start| *start <= end).ok_or(CUT)?;
    if !trailer.ends_with(&MAGIC) {
        return Err(CUT);
    }
    let directory = Directory { seq, replaces: Vec::new(), ..Directory::get(&before[start..])? };
    file.truncate(start);
    directory.put_last(file, offset);
    Ok(())
}
