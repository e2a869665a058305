//! Finds a block again after compaction has removed the file that a snapshot knows it from.

use std::path::Path;

use crate::index::{Kind, Listing};
use crate::samples::block::encode::encode_uncompressed;
use crate::samples::{Block, Plan, SampleFile, select};

/// The data of a block, from the file that has it now. `None` if the block was merged with others, or deleted.
pub fn relocate(dir: &Path, block: &Block, plan: Option<&Plan>) -> Option<Vec<u8>> {
    let header = &block.header;
    let listed = Listing::read(dir).ok()?.parts;
    let mut candidates = listed.into_iter().filter(|entry| {
        entry.kind == Kind::Samples
            && entry.seq >= header.last_seq
            && (entry.min..=entry.max).contains(&header.min_time)
    });
    candidates.find_map(|entry| read_from(&*SampleFile::open(dir, entry, true).ok()?, block, plan))
}

fn read_from(file: &SampleFile, block: &Block, plan: Option<&Plan>) -> Option<Vec<u8>> {
    let header = &block.header;
    let at = file.directory.of(block.series).find(|at| {
        let other = &file.directory.blocks[*at].header;
        (other.first_seq, other.min_time) == (header.first_seq, header.min_time)
    })?;
    let sealed = if block.is_deferred {
        // It may be compressed by now, but the caller decodes it by its old header.
        encode_uncompressed(&select(&file.rows(at, plan).ok()?, block.series, header, |_, _| true))
    } else {
        file.copy(at).ok()?
    };
    (sealed.header.data_crc == header.data_crc).then_some(sealed.data)
}
