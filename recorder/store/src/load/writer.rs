//! The writer thread of a bulk load, which puts encoded blocks into sample files.
//!
//! It works in *rounds*. A round fills its files up to a total size, takes a journal number (seq)
//! for each of their samples, and lists the files in the index. Only then are the samples part of
//! the recording.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as MapEntry;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crossbeam_channel::Receiver;

use super::output::LoadedFile;
use super::workers::{LoadBudget, PendingBlocks, WriterCommand};
use crate::base::{Manifest, PARTS, Refusal, StoreError, WITH_EXCERPTS};
use crate::engine::Shared;
use crate::index::Entry;
use crate::recovery::coverage::LOADING;
use crate::samples::{BLOCK_PERIOD_NS, Encoded, Sealed};

/// The first files are listed after this many bytes, so that an early interruption loses little.
/// The size doubles each time.
const FIRST_FILE_BYTES: u64 = 1 << 20;
/// The largest file. Four of them exceed the limit of compaction, so they are not merged.
const MAX_FILE_BYTES: u64 = 48 << 20;

/// Topics with equal retention share a file, unless they are far apart in time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileClass {
    max_age: Option<Duration>,
    period: i64,
}

pub struct LoadWriter<'a> {
    shared: &'a Shared,
    /// The open files of this round.
    files: BTreeMap<FileClass, LoadedFile<'a>>,
    /// The bytes and samples in `files`.
    bytes: u64,
    samples: u64,
    /// The size at which this round ends.
    round_bytes: u64,
    /// A block has kept the compressed frames of its source, which needs a newer format.
    has_excerpts: bool,
}

impl<'a> LoadWriter<'a> {
    pub fn new(shared: &'a Shared) -> Self {
        Self {
            shared,
            files: BTreeMap::new(),
            bytes: 0,
            samples: 0,
            round_bytes: FIRST_FILE_BYTES,
            has_excerpts: false,
        }
    }

    /// Writes until the load ends. A full disk gives the same error as for any other write.
    pub fn run(
        mut self,
        commands: &Receiver<WriterCommand>,
        budget: &LoadBudget,
    ) -> Result<(), StoreError> {
        let reserve = self.shared.options.min_free_bytes;
        self.write(commands, budget).map_err(|error| {
            match Refusal::of(&self.shared.options, &self.shared.dir, &error) {
                full @ Refusal::Full { .. } => full.error(reserve),
                Refusal::Failing { .. } => error,
            }
        })
    }

    fn write(
        &mut self,
        commands: &Receiver<WriterCommand>,
        budget: &LoadBudget,
    ) -> Result<(), StoreError> {
        // A closed channel aborts the load and discards what is not listed yet.
        while let Ok(command) = commands.recv() {
            let PendingBlocks { series, encoded, cost } = match command {
                WriterCommand::Write(pending) => pending,
                WriterCommand::Finish => return self.finish_round(),
            };
            self.shared.require_writable()?;

            let Encoded { blocks, has_excerpts } =
                encoded.recv().map_err(|_| StoreError::Closed)?;
            self.has_excerpts |= has_excerpts;
            for sealed in blocks {
                self.add(series, sealed)?;
            }
            budget.release(cost);

            if self.bytes >= self.round_bytes {
                self.finish_round()?;
            }
        }
        Ok(())
    }

    fn add(&mut self, series: u32, mut sealed: Sealed) -> Result<(), StoreError> {
        let max_age = {
            let state = self.shared.state.lock();
            state.tables.keep.age(&state.topics.name_of(series))
        };
        let class =
            FileClass { max_age, period: sealed.header.min_time.div_euclid(BLOCK_PERIOD_NS) };
        let file = match self.files.entry(class) {
            MapEntry::Occupied(file) => file.into_mut(),
            MapEntry::Vacant(vacant) => vacant.insert(LoadedFile::create(self.shared)?),
        };

        // Until the round ends, its seqs count from 0.
        sealed.header.first_seq = self.samples;
        self.samples += u64::from(sealed.header.count);
        sealed.header.last_seq = self.samples - 1;
        self.bytes += sealed.data.len() as u64;
        file.add(series, sealed)
    }

    /// Assigns the seqs of the open files, lists them, and begins the next round.
    fn finish_round(&mut self) -> Result<(), StoreError> {
        if self.files.is_empty() {
            return Ok(());
        }
        let shared = self.shared;
        if self.has_excerpts {
            Manifest::raise(&*shared.options.files, &shared.dir, WITH_EXCERPTS)?;
        }

        // The commit thread will acknowledge these seqs. `first_loading_seq` keeps them from
        // counting as durable before their files are listed.
        let first_seq = {
            let mut state = shared.state.lock();
            let first_seq = state.take_seqs(self.samples);
            shared.first_loading_seq.store(first_seq, Ordering::Release);
            first_seq
        };
        let last_seq = first_seq + self.samples - 1;

        // The marker tells recovery that unlisted files are no sign of a damaged index.
        let marker = shared.dir.join(PARTS).join(LOADING);
        let mut entries = Vec::new();
        let listed = match std::fs::write(&marker, "") {
            Ok(()) => self.list(first_seq, last_seq, &mut entries),
            Err(error) => Err(StoreError::io(&marker, "write")(error)),
        };
        shared.first_loading_seq.store(u64::MAX, Ordering::Release);
        if listed.is_err() {
            shared.discard_files(&entries);
        }
        // The files of a failed commit stay until the index works again, and need their marker.
        if listed.is_ok() || shared.confirm_index().is_ok() {
            // If this fails, the next opening removes the marker.
            let _ = std::fs::remove_file(marker);
        }

        self.bytes = 0;
        self.samples = 0;
        self.round_bytes = (self.round_bytes * 2).min(MAX_FILE_BYTES);
        listed
    }

    /// Completes the open files and lists them. They are added to `entries`, so that the caller can
    /// discard them after an error.
    fn list(
        &mut self,
        first_seq: u64,
        last_seq: u64,
        entries: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        let shared = self.shared;
        let mut counts: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
        for file in std::mem::take(&mut self.files).into_values() {
            for block in file.blocks() {
                let (samples, bytes) = counts.entry(block.series).or_default();
                *samples += u64::from(block.header.count);
                *bytes += block.header.payload_bytes;
            }
            entries.push(file.finish(first_seq, last_seq)?);
        }

        // The catalog has to name a series on disk before a listed file has samples of it.
        shared.sync_to(last_seq)?;
        // IMPORTANT: seal older samples first. A rebuilt index assumes that everything up to the
        // seq of a file is in files.
        let oldest_buffered = shared.state.lock().samples.first_seq();
        if oldest_buffered.is_some_and(|oldest_buffered| oldest_buffered < first_seq) {
            shared.seal_samples()?;
        }
        if shared.is_abandoned() {
            return Err(StoreError::Closed);
        }

        shared.publish_listing(|listing| {
            listing.parts.extend_from_slice(entries);
            listing.last_sample_seq = listing.last_sample_seq.max(last_seq);
        })?;
        shared.wake_maintenance.notify_one();

        let topics = &mut shared.state.lock().topics;
        for (series, (samples, bytes)) in counts {
            topics.count(topics.catalog().series[series as usize].topic, samples, bytes);
        }
        Ok(())
    }
}
