//! The thread that joins small files, and lets go of what nobody wants any more.

pub mod full;
pub mod picker;
pub mod rewrite;
mod split;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use super::retention::Memo;
use crate::StoreError;
use crate::engine::shared::Shared;
use crate::index::volumes::Volumes;
use crate::index::{Entry, Kind};
use crate::rows::file::File;
use crate::rows::state::TableState;
use crate::samples::file::SampleFile;
use crate::samples::merge::join;
use picker::{Candidate, FULL, Worth, choose, worth_it};

/// How often files and ages are looked at without a reason.
const TICK: Duration = Duration::from_secs(10);

/// Bytes of a file of samples that others are joined to: they are in memory for a moment.
const SAMPLES: u64 = 128 << 20;

pub struct Merger {
    shared: Arc<Shared>,
    /// Numbers of files that cannot be joined, since one of them is damaged.
    apart: HashSet<u64>,
    pub worth: Worth,
}

impl Merger {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, apart: HashSet::new(), worth: Worth::USUAL }
    }

    /// The body of the maintenance thread.
    pub fn run_on(shared: Arc<Shared>) {
        let mut this = Self::new(shared.clone());
        let mut memo = Memo::default();
        while !this.ending() && shared.clock.is_none() {
            let work = shared.rewrite.background();
            let merged = this.join().unwrap_or_else(|error| {
                tracing::error!(%error, "small files stay apart for now");
                false
            });
            if let Err(error) = shared.expire(&mut memo) {
                tracing::error!(%error, "old files stay for now");
            }
            drop(work);
            if !merged {
                let mut state = shared.state.lock();
                if !state.closing {
                    shared.merge.wait_for(&mut state, TICK);
                }
            }
        }
    }

    /// Joins files until none are worth it, and removes the expired ones.
    pub fn maintain(mut self) -> Result<(), StoreError> {
        let shared = self.shared.clone();
        let _work = shared.rewrite.background();
        while self.join()? {}
        shared.expire(&mut Memo::default())
    }

    /// Joins some files of each kind, if any are worth it. The caller sees to it that nobody else changes files meanwhile.
    pub fn join(&mut self) -> Result<bool, StoreError> {
        let cut = self.cut()?;
        let merged = self.merge()?;
        Ok(self.merge_samples()? || merged || cut)
    }

    fn ending(&self) -> bool {
        self.shared.is_abandoned() || self.shared.state.lock().closing
    }

    /// What is known of a file. One that stays apart counts as full.
    fn entry(&self, volumes: &Volumes, entry: Entry) -> Entry {
        // One that reaches beyond its volume is cut first.
        let is_apart = self.apart.contains(&entry.number) || volumes.cut(&entry).is_some();
        let rows = if is_apart { FULL } else { entry.rows };
        Entry { rows, ..entry }
    }

    /// Leaves damaged files alone from now on: they are in nobody's way.
    fn keep_apart<T>(
        &mut self,
        files: impl Iterator<Item = u64>,
        result: Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        if matches!(result, Err(StoreError::Damaged { .. })) {
            self.apart.extend(files);
        }
        result
    }

    /// Cuts a file that reaches beyond its volume, if there is one.
    fn cut(&mut self) -> Result<bool, StoreError> {
        let Some((entry, time)) = self.shared.next_cut(&self.apart) else { return Ok(false) };
        let cut = self.shared.cut_at(entry, time);
        self.keep_apart([entry.number].into_iter(), cut).map(|()| true)
    }

    /// Joins some files, if any are worth it.
    fn merge(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let TableState { parts, volumes, .. } = shared.state.lock().tables.clone();
        let own = |file: &Arc<File>| self.entry(&volumes, file.entry);
        let entries: Vec<Entry> = parts.files.iter().map(own).collect();
        let (mut near, mut files) = (Vec::new(), Vec::new());
        for at in worth_it(&entries, &volumes, u64::MAX, self.worth) {
            let file = parts.files[at].clone();
            let candidate = match file.open(&shared.registry, &shared.cache) {
                Ok(part) => {
                    let tables = part.tables().iter().map(|table| table.table().id).collect();
                    let age = shared.age_of(&file)?;
                    Candidate::new(&volumes, entries[at], age, Some(tables))
                }
                Err(_) => {
                    self.apart.insert(file.entry.number);
                    Candidate::new(&volumes, self.entry(&volumes, file.entry), None, None)
                }
            };
            files.push(candidate);
            near.push(file);
        }
        let Some(chosen) = choose(&files, u64::MAX, self.worth) else { return Ok(false) };
        let chosen: Vec<Arc<File>> = chosen.into_iter().map(|at| near[at].clone()).collect();
        let joined =
            shared.rewrite(&chosen, |_| None, &|| self.ending() || shared.rewrite.has_waiters());
        self.keep_apart(chosen.iter().map(|file| file.entry.number), joined)
    }

    /// The same for files of samples.
    fn merge_samples(&mut self) -> Result<bool, StoreError> {
        let shared = self.shared.clone();
        let listed = shared.index.lock().listing.parts.clone();
        let listed: Vec<Entry> =
            listed.into_iter().filter(|entry| entry.kind == Kind::Samples).collect();
        let volumes = shared.state.lock().tables.volumes.clone();
        let known: Vec<Entry> = listed.iter().map(|entry| self.entry(&volumes, *entry)).collect();
        let mut files = Vec::new();
        for at in worth_it(&known, &volumes, SAMPLES, self.worth) {
            match SampleFile::open(&shared.dir, listed[at], false) {
                Ok(file) => files.push(file),
                Err(_) => drop(self.apart.insert(listed[at].number)),
            }
        }
        let candidate = |file: &Arc<SampleFile>| {
            let (entry, age) = (self.entry(&volumes, file.entry), shared.age_of_samples(file));
            // Samples never take the place of others.
            Candidate::new(&volumes, entry, age, Some(Vec::new()))
        };
        let candidates: Vec<Candidate> = files.iter().map(candidate).collect();
        let Some(chosen) = choose(&candidates, SAMPLES, self.worth) else { return Ok(false) };
        let chosen: Vec<Arc<SampleFile>> = chosen.into_iter().map(|at| files[at].clone()).collect();
        let plan = |series: u32| shared.plan_of(series);
        let enough = shared.options.block_bytes;
        let interrupted = || self.ending() || shared.rewrite.has_waiters();
        let joined = join(&chosen, enough, plan, &interrupted);
        let joined = self.keep_apart(chosen.iter().map(|file| file.entry.number), joined)?;
        let Some(blocks) = joined else { return Ok(false) };
        let blocks: Vec<_> = blocks.iter().map(|(series, sealed)| (*series, sealed)).collect();
        let old: Vec<Entry> = chosen.iter().map(|file| file.entry).collect();
        let numbers: Vec<u64> = old.iter().map(|entry| entry.number).collect();
        let seq = old.iter().map(|entry| entry.seq).max().unwrap_or_default();
        let entries = shared.write_samples(seq, &numbers, &blocks)?;
        if shared.is_abandoned() {
            return Ok(false);
        }
        shared.publish(
            |listing| {
                listing.parts.retain(|entry| !old.contains(entry));
                listing.parts.extend(entries);
            },
            |_| {},
        )?;
        Ok(true)
    }
}
