//! A sample file of a bulk load, which is written block by block.
//!
//! Unlike in a flush, the blocks come in any order, and their journal numbers (seqs) are not
//! assigned yet. Both are settled in the directory at the end of the file.

use crate::base::StoreError;
use crate::engine::{NewFile, Shared};
use crate::index::{Entry, FileKind};
use crate::samples::file::{end, start};
use crate::samples::{BlockEntry, Directory, Sealed};

pub struct LoadedFile<'a> {
    shared: &'a Shared,
    file: NewFile<'a>,
    len: u64,
    /// The seqs of these blocks count from 0 until the file is finished.
    blocks: Vec<BlockEntry>,
}

impl<'a> LoadedFile<'a> {
    pub fn create(shared: &'a Shared) -> Result<Self, StoreError> {
        let mut file = NewFile::create(shared)?;
        let head = start();
        file.append(&head)?;
        Ok(Self { shared, file, len: head.len() as u64, blocks: Vec::new() })
    }

    pub fn blocks(&self) -> &[BlockEntry] {
        &self.blocks
    }

    /// Appends a block whose seqs are relative to the `first_seq` of [`Self::finish`].
    pub fn add(&mut self, series: u32, sealed: Sealed) -> Result<(), StoreError> {
        let offset = self.file.append(&sealed.data)?;
        self.len = offset + sealed.data.len() as u64;
        self.blocks.push(BlockEntry::of(series, offset, &sealed));
        Ok(())
    }

    /// Completes the file durably, without listing it in the index.
    pub fn finish(mut self, first_seq: u64, last_seq: u64) -> Result<Entry, StoreError> {
        self.shared.raise_format_for(&self.blocks)?;

        let mut blocks = self.blocks;
        for BlockEntry { header, .. } in &mut blocks {
            header.first_seq += first_seq;
            header.last_seq += first_seq;
        }
        blocks.sort_by_key(|block| (block.series, block.header.min_time, block.header.first_seq));

        let min = blocks.iter().map(|block| block.header.min_time).min().unwrap_or_default();
        let max = blocks.iter().map(|block| block.header.max_time).max().unwrap_or_default();
        let samples = blocks.iter().map(|block| u64::from(block.header.count)).sum();

        let state = self.shared.state.lock();
        let by_series = blocks.chunk_by(|a, b| a.series == b.series);
        let series = by_series.map(|blocks| state.topics.named(blocks[0].series)).collect();
        drop(state);

        let directory = Directory { seq: last_seq, replaces: Vec::new(), series, blocks };
        self.file.append(&end(&directory, self.len))?;
        self.file.finish(FileKind::Samples, last_seq, samples, (min, max))
    }
}
