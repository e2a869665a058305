//! A sample file that is written block by block.

use std::path::PathBuf;

use crate::StoreError;
use crate::catalog::series::Named;
use crate::engine::shared::Shared;
use crate::files::LogFile;
use crate::index::{Entry, Kind};
use crate::samples::block::encode::Sealed;
use crate::samples::directory::{Block, Directory};
use crate::samples::file::{end, start};

/// A temporary file. Dropping it before [`Self::end`] removes it.
pub struct Output<'a> {
    shared: &'a Shared,
    number: u64,
    temporary: PathBuf,
    file: Box<dyn LogFile>,
    len: u64,
    /// Their seqs are relative to the file's first seq.
    blocks: Vec<Block>,
    named: bool,
}

impl<'a> Output<'a> {
    pub fn begin(shared: &'a Shared) -> Result<Self, StoreError> {
        shared.confirm_index()?;
        let number = shared.next_part.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let temporary = shared.temporary(number)?;
        let failed = || StoreError::io(&temporary, "write");
        let mut file = shared.options.files.create(&temporary).map_err(failed())?;
        let head = start();
        file.append(&head).map_err(failed())?;
        let (len, blocks) = (head.len() as u64, Vec::new());
        Ok(Self { shared, number, temporary, file, len, blocks, named: false })
    }

    pub fn blocks(&self) -> &[Block] {
        &self.blocks
    }

    /// Appends a block whose seqs are relative to the file's first seq.
    pub fn add(&mut self, series: u32, Sealed { header, data }: Sealed) -> Result<(), StoreError> {
        self.file.append(&data).map_err(StoreError::io(&self.temporary, "write"))?;
        self.blocks.push(Block { series, offset: self.len, header });
        self.len += data.len() as u64;
        Ok(())
    }

    /// Completes the file durably, without listing it.
    pub fn end(mut self, first: u64, seq: u64) -> Result<Entry, StoreError> {
        let mut blocks = std::mem::take(&mut self.blocks);
        for Block { header, .. } in &mut blocks {
            header.first_seq += first;
            header.last_seq += first;
        }
        blocks.sort_by_key(|it| (it.series, it.header.min_time, it.header.first_seq));
        let min = blocks.iter().map(|it| it.header.min_time).min().unwrap_or_default();
        let max = blocks.iter().map(|it| it.header.max_time).max().unwrap_or_default();
        let rows = blocks.iter().map(|it| u64::from(it.header.count)).sum();
        let series: Vec<Named> = {
            let state = self.shared.state.lock();
            blocks
                .chunk_by(|a, b| a.series == b.series)
                .map(|it| state.topics.named(it[0].series))
                .collect()
        };
        let end = end(&Directory { seq, replaces: Vec::new(), series, blocks }, self.len);
        let written = self.file.append(&end).and_then(|()| match self.shared.options.fsync {
            true => self.file.sync(),
            false => Ok(()),
        });
        written.map_err(StoreError::io(&self.temporary, "write"))?;
        let (number, bytes) = (self.number, self.len + end.len() as u64);
        let entry = Entry { kind: Kind::Samples, number, seq, min, max, rows, bytes };
        self.shared.name(&self.temporary, &entry)?;
        self.named = true;
        Ok(entry)
    }
}

impl Drop for Output<'_> {
    fn drop(&mut self) {
        if !self.named {
            // If this fails too, the next opening removes the file.
            let _ = self.shared.options.files.remove(&self.temporary);
        }
    }
}
