//! Writes a sample file block by block, so that it is never in memory as a whole.
//!
//! The file has a header, the blocks' data, and at its end a *directory* that describes them.

use super::output::NewFile;
use super::shared::Shared;
use crate::base::manifest::WITH_INSTANCE_BLOCKS;
use crate::base::{Manifest, StoreError};
use crate::catalog::Named;
use crate::index::{Entry, FileKind};
use crate::samples::file::{end, start};
use crate::samples::{BlockEntry, Directory, Sealed};

/// Smaller blocks are collected, to save system calls. Larger ones are written from where they are.
const MIN_WRITE_BYTES: usize = 256 << 10;

impl Shared {
    /// Has earlier releases refuse the recording if they would take one of these blocks for damage.
    ///
    /// IMPORTANT: call it before the file is complete. Recovery may adopt a complete file that was
    /// never listed.
    pub fn raise_format_for(&self, blocks: &[BlockEntry]) -> Result<(), StoreError> {
        if blocks.iter().any(|block| block.is_by_instance) {
            Manifest::raise(&*self.options.files, &self.dir, WITH_INSTANCE_BLOCKS)?;
        }
        Ok(())
    }
}

pub struct SampleFileWriter<'a> {
    shared: &'a Shared,
    file: NewFile<'a>,
    /// The header and small blocks that wait for the next write.
    unwritten: Vec<u8>,
    /// The size of the file, including what is not written yet.
    len: u64,
    blocks: Vec<BlockEntry>,
}

impl<'a> SampleFileWriter<'a> {
    pub fn create(shared: &'a Shared) -> Result<Self, StoreError> {
        let unwritten = start().to_vec();
        let len = unwritten.len() as u64;
        Ok(Self { shared, file: NewFile::create(shared)?, unwritten, len, blocks: Vec::new() })
    }

    /// Appends a block. Blocks have to come in the order of the directory: by series, time and
    /// arrival.
    pub fn add(&mut self, series: u32, sealed: &Sealed) -> Result<(), StoreError> {
        self.blocks.push(BlockEntry::of(series, self.len, sealed));
        self.len += sealed.data.len() as u64;

        if self.unwritten.len() + sealed.data.len() >= MIN_WRITE_BYTES {
            self.file.append(&self.unwritten)?;
            self.unwritten.clear();
        }
        if sealed.data.len() >= MIN_WRITE_BYTES {
            self.file.append(&sealed.data)?;
        } else {
            self.unwritten.extend_from_slice(&sealed.data);
        }
        self.file.start_writeback();
        Ok(())
    }

    /// Completes the file durably, without listing it. `series` are ordered by id.
    pub fn finish(
        mut self,
        seq: u64,
        replaces: Vec<u64>,
        series: Vec<Named>,
    ) -> Result<Entry, StoreError> {
        self.shared.raise_format_for(&self.blocks)?;

        let headers = || self.blocks.iter().map(|block| &block.header);
        let min = headers().map(|header| header.min_time).min().unwrap_or_default();
        let max = headers().map(|header| header.max_time).max().unwrap_or_default();
        let samples = headers().map(|header| u64::from(header.count)).sum();

        let directory = Directory { seq, replaces, series, blocks: self.blocks };
        self.unwritten.extend(end(&directory, self.len));
        self.file.append(&self.unwritten)?;
        let entry = self.file.finish(FileKind::Samples, seq, samples, (min, max))?;

        // The maintenance thread compresses any blocks that were stored uncompressed.
        self.shared.state.lock().deferred.add(entry.number, &directory);
        Ok(entry)
    }
}
