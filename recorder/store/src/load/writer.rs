//! Writes the blocks of a bulk load to files, and lists those in the index.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry as Place;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crossbeam_channel::Receiver;

use super::output::Output;
use super::workers::{Budget, PendingBlocks};
use crate::base::{Manifest, PARTS, Refusal, StoreError, WITH_EXCERPTS};
use crate::engine::Shared;
use crate::index::Entry;
use crate::recovery::coverage::LOADING;
use crate::samples::{BLOCK_PERIOD_NS, Encoded, Sealed};

/// The first files are listed after this many bytes, so that an early interruption loses little. The size doubles each time.
const FIRST_FILE_BYTES: u64 = 1 << 20;
/// The largest file. Four of them exceed the limit of compaction, so they are not merged.
const MAX_FILE_BYTES: u64 = 48 << 20;

/// Topics with equal retention share a file, unless they are far apart in time.
type Class = (Option<Duration>, i64);

pub struct Writer<'a> {
    shared: &'a Shared,
    files: BTreeMap<Class, Output<'a>>,
    /// Bytes and samples in them.
    bytes: u64,
    samples: u64,
    /// The size at which the files are listed.
    enough: u64,
    has_excerpts: bool,
}

impl<'a> Writer<'a> {
    pub fn new(shared: &'a Shared) -> Self {
        let (files, enough) = (BTreeMap::new(), FIRST_FILE_BYTES);
        Self { shared, files, bytes: 0, samples: 0, enough, has_excerpts: false }
    }

    pub fn run(
        mut self,
        due: &Receiver<Option<PendingBlocks>>,
        budget: &Budget,
    ) -> Result<(), StoreError> {
        let reserve = self.shared.options.min_free_bytes;
        self.write(due, budget).map_err(|error| {
            match Refusal::of(&self.shared.options, &self.shared.dir, &error) {
                full @ Refusal::Full { .. } => full.error(reserve),
                Refusal::Failing { .. } => error,
            }
        })
    }

    fn write(
        &mut self,
        due: &Receiver<Option<PendingBlocks>>,
        budget: &Budget,
    ) -> Result<(), StoreError> {
        // A closed channel aborts the load and discards what is not listed yet.
        while let Ok(next) = due.recv() {
            let Some(PendingBlocks { series, encoded, cost }) = next else { return self.publish() };
            self.shared.require_writable()?;
            let Encoded { blocks, has_excerpts } =
                encoded.recv().map_err(|_| StoreError::Closed)?;
            self.has_excerpts |= has_excerpts;
            for sealed in blocks {
                self.add(series, sealed)?;
            }
            budget.release(cost);
            if self.bytes >= self.enough {
                self.publish()?;
            }
        }
        Ok(())
    }

    fn add(&mut self, series: u32, mut sealed: Sealed) -> Result<(), StoreError> {
        let age = {
            let state = self.shared.state.lock();
            state.tables.keep.age(&state.topics.name_of(series))
        };
        let class = (age, sealed.header.min_time.div_euclid(BLOCK_PERIOD_NS));
        let file = match self.files.entry(class) {
            Place::Occupied(file) => file.into_mut(),
            Place::Vacant(free) => free.insert(Output::begin(self.shared)?),
        };
        sealed.header.first_seq = self.samples;
        self.samples += u64::from(sealed.header.count);
        sealed.header.last_seq = self.samples - 1;
        self.bytes += sealed.data.len() as u64;
        file.add(series, sealed)
    }

    /// Lists the open files in the index.
    fn publish(&mut self) -> Result<(), StoreError> {
        if self.files.is_empty() {
            return Ok(());
        }
        let shared = self.shared;
        if self.has_excerpts {
            Manifest::raise(&*shared.options.files, &shared.dir, WITH_EXCERPTS)?;
        }
        let first = {
            let mut state = shared.state.lock();
            let first = state.take_seqs(self.samples);
            shared.first_loading_seq.store(first, Ordering::Release);
            first
        };
        let mut entries = Vec::new();
        let marker = shared.dir.join(PARTS).join(LOADING);
        let marked = std::fs::write(&marker, "").map_err(StoreError::io(&marker, "write"));
        let listed = marked.and_then(|()| self.list(first, first + self.samples - 1, &mut entries));
        shared.first_loading_seq.store(u64::MAX, Ordering::Release);
        if listed.is_err() {
            shared.discard_files(&entries);
        }
        // The next opening removes it otherwise.
        let _ = std::fs::remove_file(marker);
        (self.bytes, self.samples) = (0, 0);
        self.enough = (self.enough * 2).min(MAX_FILE_BYTES);
        listed
    }

    fn list(&mut self, first: u64, last: u64, entries: &mut Vec<Entry>) -> Result<(), StoreError> {
        let shared = self.shared;
        let mut counts: BTreeMap<u32, (u64, u64)> = BTreeMap::new();
        for file in std::mem::take(&mut self.files).into_values() {
            for block in file.blocks() {
                let (samples, bytes) = counts.entry(block.series).or_default();
                *samples += u64::from(block.header.count);
                *bytes += block.header.payload_bytes;
            }
            entries.push(file.end(first, last)?);
        }
        // The names of series are on disk before a file that has some of them.
        shared.sync_to(last)?;
        // IMPORTANT: seal older samples first. A rebuilt index assumes that everything up to the seq of a file is in files.
        let waiting = shared.state.lock().samples.first_seq();
        if waiting.is_some_and(|waiting| waiting < first) {
            shared.seal_samples()?;
        }
        if shared.is_abandoned() {
            return Err(StoreError::Closed);
        }
        let new = entries.clone();
        shared.publish(
            |listing| {
                listing.parts.extend(new);
                listing.sealed = listing.sealed.max(last);
            },
            |_| {},
        )?;
        shared.wake_maintenance.notify_one();
        let topics = &mut shared.state.lock().topics;
        for (series, (samples, bytes)) in counts {
            topics.count(topics.catalog().series[series as usize].topic, samples, bytes);
        }
        Ok(())
    }
}
