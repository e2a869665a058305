//! A sample file that is written block by block.

use crate::base::StoreError;
use crate::engine::{NewFile, Shared};
use crate::index::{Entry, Kind};
use crate::samples::file::{end, start};
use crate::samples::{Block, Directory, Sealed};

pub struct Output<'a> {
    shared: &'a Shared,
    file: NewFile<'a>,
    len: u64,
    /// Their seqs are relative to the file's first seq.
    blocks: Vec<Block>,
}

impl<'a> Output<'a> {
    pub fn begin(shared: &'a Shared) -> Result<Self, StoreError> {
        let mut file = NewFile::create(shared)?;
        let head = start();
        file.append(&head)?;
        Ok(Self { shared, file, len: head.len() as u64, blocks: Vec::new() })
    }

    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Appends a block whose seqs are relative to the file's first seq.
    pub fn add(&mut self, series: u32, sealed: Sealed) -> Result<(), StoreError> {
        let offset = self.file.append(&sealed.data)?;
        self.len = offset + sealed.data.len() as u64;
        self.blocks.push(Block::of(series, offset, &sealed));
        Ok(())
    }

    /// Completes the file durably, without listing it.
    pub fn end(mut self, first: u64, seq: u64) -> Result<Entry, StoreError> {
        self.shared.raise_format_for(&self.blocks)?;
        let mut blocks = self.blocks;
        for Block { header, .. } in &mut blocks {
            header.first_seq += first;
            header.last_seq += first;
        }
        blocks.sort_by_key(|it| (it.series, it.header.min_time, it.header.first_seq));
        let min = blocks.iter().map(|it| it.header.min_time).min().unwrap_or_default();
        let max = blocks.iter().map(|it| it.header.max_time).max().unwrap_or_default();
        let rows = blocks.iter().map(|it| u64::from(it.header.count)).sum();
        let state = self.shared.state.lock();
        let series = blocks.chunk_by(|a, b| a.series == b.series);
        let series = series.map(|it| state.topics.named(it[0].series)).collect();
        drop(state);
        self.file
            .append(&end(&Directory { seq, replaces: Vec::new(), series, blocks }, self.len))?;
        self.file.finish(Kind::Samples, seq, rows, (min, max))
    }
}
