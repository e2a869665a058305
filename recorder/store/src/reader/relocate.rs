//! Finds a block again after compaction has removed the file that a snapshot knows it from.
//!
//! A reader keeps only the newest sample files open. Compaction copies large blocks unchanged, so a
//! long read can continue in the file that has replaced an older one.

use std::path::Path;

use crate::index::{FileKind, Listing};
use crate::samples::block::encode::encode_uncompressed;
use crate::samples::{BlockEntry, Plan, SampleFile, select};

/// The data of a block, from the file that has it now. `None` if the block was merged with others,
/// or deleted.
pub fn relocate(dir: &Path, block: &BlockEntry, plan: Option<&Plan>) -> Option<Vec<u8>> {
    let header = &block.header;
    let listed = Listing::read(dir).ok()?.parts;
    let mut candidates = listed.into_iter().filter(|entry| {
        entry.kind == FileKind::Samples
            && entry.seq >= header.last_seq
            && (entry.min..=entry.max).contains(&header.min_time)
    });
    candidates.find_map(|entry| {
        let file = SampleFile::open(dir, entry, true).ok()?;
        read_from(&file, block, plan)
    })
}

/// The data of a block, if this file has one with the same start and the same checksum.
fn read_from(file: &SampleFile, block: &BlockEntry, plan: Option<&Plan>) -> Option<Vec<u8>> {
    let header = &block.header;
    let number = file.directory.of(block.series).find(|number| {
        let other = &file.directory.blocks[*number].header;
        other.first_seq == header.first_seq && other.min_time == header.min_time
    })?;

    let sealed = if block.is_deferred {
        // The block was uncompressed, and may be compressed by now. The caller decodes it by its
        // old header, so restore the old bytes.
        let decoded = file.rows(number, plan).ok()?;
        let rows = select(&decoded, block.series, header, |_, _| true);
        encode_uncompressed(&rows)
    } else {
        file.copy(number).ok()?
    };
    (sealed.header.data_crc == header.data_crc).then_some(sealed.data)
}
