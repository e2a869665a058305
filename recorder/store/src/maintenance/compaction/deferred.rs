//! Compresses *deferred* blocks: those that were stored uncompressed while the store was behind.
//!
//! One sample file is rewritten at a time. Threads of low priority take its blocks in turn, and the
//! calling thread writes their results in the original order.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Instant;

use tidewire_memory::Charge;

use crate::base::StoreError;
use crate::engine::{SampleFileWriter, Shared, encoder_count};
use crate::index::Entry;
use crate::samples::block::encode::encode;
use crate::samples::{SampleFile, Sealed, select};

/// The threads get about a tenth of a core that another thread wants.
const NICENESS: i32 = 10;

/// A thread holds a block in about this many forms while it decodes, encodes and checks it.
const COPIES_PER_THREAD: usize = 5;

struct CompressedBlock {
    /// The block's position in the file's directory.
    position: usize,
    result: Result<Sealed, StoreError>,
}

/// What the threads that compress one file share.
struct FileCompression<'a> {
    shared: &'a Shared,
    file: &'a SampleFile,
    next_block: AtomicUsize,
    is_stopped: AtomicBool,
}

impl Shared {
    /// Replaces a file by one with the same blocks, all compressed. Returns `false` if it was
    /// interrupted. The caller holds the rewrite lock.
    pub fn compress_deferred(
        &self,
        entry: Entry,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        let began = Instant::now();
        let file = SampleFile::open(&self.dir, entry, true)?;
        let _charge = charge_for(&file);
        let mut output = SampleFileWriter::create(self)?;
        let compression = FileCompression {
            shared: self,
            file: &file,
            next_block: AtomicUsize::new(0),
            is_stopped: AtomicBool::new(false),
        };
        if !compression.run(&mut output, interrupted)? {
            return Ok(false);
        }

        let new = output.finish(entry.seq, vec![entry.number], file.directory.series.clone())?;
        if self.is_abandoned() {
            return Ok(false);
        }
        self.replace_files(&[entry], vec![new])?;

        let mut state = self.state.lock();
        state.deferred.compressed_bytes += file.directory.deferred_bytes();
        let bytes_left = state.deferred.bytes();
        drop(state);
        tracing::info!(
            file = %new.path(&self.dir).display(),
            bytes_before = entry.bytes,
            bytes_after = new.bytes,
            bytes_left,
            ms = began.elapsed().as_millis() as u64,
            "compressed samples that were stored uncompressed while the recorder was behind"
        );
        Ok(true)
    }
}

/// Books the working memory. It takes a quarter of the budget at most, so that it never starves the
/// queues.
fn charge_for(file: &SampleFile) -> Charge {
    let sizes = file.directory.blocks.iter().map(|block| block.header.data_len as usize);
    let bytes = sizes.max().unwrap_or_default() * COPIES_PER_THREAD * encoder_count();
    let mut charge = Charge::default();
    charge.set(bytes.min(tidewire_memory::budget() / 4));
    charge
}

impl FileCompression<'_> {
    /// Compresses on all cores, and writes on this thread. Returns `false` if it was interrupted.
    fn run(
        &self,
        output: &mut SampleFileWriter<'_>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        std::thread::scope(|scope| {
            let (sender, compressed) = sync_channel(1);
            for _ in 0..encoder_count() {
                let sender = sender.clone();
                let thread = std::thread::Builder::new().name("store-compress".into());
                thread
                    .spawn_scoped(scope, move || self.compress_blocks(&sender))
                    .map_err(StoreError::io(&self.shared.dir, "start a thread for"))?;
            }
            // Without this sender, the channel closes when the last thread ends.
            drop(sender);

            let written = self.write_blocks(&compressed, output, interrupted);
            self.is_stopped.store(true, Ordering::Relaxed);
            written
        })
    }

    fn compress_blocks(&self, compressed: &SyncSender<CompressedBlock>) {
        // On Linux this concerns the calling thread alone. The work is the same at any priority.
        let _ = rustix::process::nice(NICENESS);
        while !self.is_stopped.load(Ordering::Relaxed) {
            let position = self.next_block.fetch_add(1, Ordering::Relaxed);
            if position >= self.file.directory.blocks.len() {
                return;
            }
            let result = self.compress_block(position);
            if compressed.send(CompressedBlock { position, result }).is_err() {
                return;
            }
        }
    }

    fn compress_block(&self, position: usize) -> Result<Sealed, StoreError> {
        let block = &self.file.directory.blocks[position];
        if !block.is_deferred {
            return self.file.copy(position);
        }
        let rows =
            select(&self.file.rows(position, None)?, block.series, &block.header, |_, _| true);
        Ok(encode(&rows, self.shared.plan_of(block.series).as_deref()))
    }

    /// Writes the blocks in their old order. Returns whether all have arrived.
    fn write_blocks(
        &self,
        compressed: &Receiver<CompressedBlock>,
        output: &mut SampleFileWriter<'_>,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<bool, StoreError> {
        // A block that is finished before its turn waits here.
        let mut early = HashMap::new();
        for (position, block) in self.file.directory.blocks.iter().enumerate() {
            let sealed = loop {
                if let Some(sealed) = early.remove(&position) {
                    break sealed;
                }
                let Ok(next) = compressed.recv() else { return Ok(false) };
                if interrupted() {
                    return Ok(false);
                }
                early.insert(next.position, next.result?);
            };
            output.add(block.series, &sealed)?;
        }
        Ok(true)
    }
}
