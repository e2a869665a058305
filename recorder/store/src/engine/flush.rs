//! The thread that writes rows from memory to files, once there are enough for good blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidewire_table::{Run, combine_in_parts};

use super::shared::Shared;
use crate::StoreError;
use crate::base::worker::Refusal;
use crate::index::{Entry, Known};
use crate::rows::memtable::Memory;
use crate::rows::shipping::Packed;
use crate::rows::state::TableState;
use crate::rows::windows::{Own, cut, windows};

/// Pause between attempts while the disk refuses.
const RETRY: Duration = Duration::from_millis(200);
/// How often ages are looked at.
const TICK: Duration = Duration::from_millis(250);

/// Rows that are put together at a time.
const PART: usize = 1 << 16;

pub struct Flusher {
    shared: Arc<Shared>,
}

impl Flusher {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    pub fn run(self) {
        while let Some((frozen, wanted)) = self.next() {
            let result = match &frozen {
                Some(memory) => self.flush(memory),
                None => Ok(()),
            };
            let mut state = self.shared.state.lock();
            match result {
                Ok(()) => {
                    state.flush.worker.succeed();
                    state.flush.worker.complete(wanted);
                }
                Err(error) => {
                    let refusal = Refusal::of(&self.shared.options, &self.shared.dir, &error);
                    if state.flush.worker.fail(refusal) {
                        tracing::error!(%error, "rows cannot be written to a file; they stay in the journal");
                    }
                    // The journal keeps them for the next opening.
                    if state.closing {
                        break;
                    }
                    self.shared.flush.wait_for(&mut state, RETRY);
                }
            }
            drop(state);
            self.shared.progress.notify_all();
        }
        self.shared.state.lock().flush.worker.exit();
        self.shared.progress.notify_all();
        self.shared.commit.notify_one();
        self.shared.merge.notify_all();
    }

    /// Waits until there is something to write, and takes it out of the way of new rows. With it
    /// comes the last request that it fulfils.
    fn next(&self) -> Option<(Option<Arc<Memory>>, u64)> {
        let mut state = self.shared.state.lock();
        loop {
            if self.shared.is_abandoned() {
                return None;
            }
            let (wanted, done) = (state.flush.worker.requested(), state.flush.worker.completed());
            if let Some(frozen) = &state.tables.frozen {
                // An attempt that failed: what came since waits for the next round.
                return Some((Some(frozen.clone()), done));
            }
            let empty = state.tables.active.first_seq.is_none();
            let due =
                || state.tables.is_flush_due(&self.shared.options, state.journal.total_bytes());
            if !empty && (state.closing || wanted > done || due()) {
                let frozen = std::mem::take(&mut state.tables.active);
                state.tables.frozen = Some(frozen.clone());
                return Some((Some(frozen), wanted));
            }
            if empty && wanted > done {
                return Some((None, wanted));
            }
            if state.closing {
                return None;
            }
            self.shared.flush.wait_for(&mut state, TICK);
        }
    }

    /// Writes rows to files and lets go of them.
    fn flush(&self, memory: &Memory) -> Result<(), StoreError> {
        let shared = &*self.shared;
        let tables = shared.registry.tables();
        let TableState { keep, volumes, .. } = shared.state.lock().tables.clone();
        let mut entries: Vec<Entry> = Vec::new();
        // IMPORTANT: never ahead of the journal. Were the index to say that rows up to a seq are in
        // files, and a crash took that seq back, it would hide whatever is written under it next.
        shared.sync_to(memory.last_seq)?;
        let mut written = Ok(());
        // No file has anything of two volumes.
        let first = memory.first_seq.unwrap_or_default();
        let ends = volumes.seqs().filter(|end| (first..memory.last_seq).contains(end));
        let (mut from, mut ends) = (0, ends.collect::<Vec<_>>());
        let is_whole = ends.is_empty() && !memory.is_own;
        ends.push(memory.last_seq);
        for end in ends {
            // Tables that are kept equally long share files, since only whole files go.
            let mut classes: BTreeMap<Option<Duration>, Vec<Own<'_>>> = BTreeMap::new();
            for (id, runs) in &memory.runs {
                let table = tables[*id as usize].clone();
                let runs = runs.iter().filter(|(seq, _)| from < *seq && *seq <= end);
                let runs: Vec<&Run> = runs.map(|(_, run)| &**run).collect();
                if table.is_dropped() || runs.is_empty() {
                    continue;
                }
                let age = shared.age(&keep, &table.name);
                classes.entry(age).or_default().push((table, runs));
            }
            let times: Vec<i64> = volumes.ends(end).collect();
            written = written.and_then(|()| self.write(end, &times, classes, &mut entries));
            from = end;
        }
        if let Err(error) = written {
            shared.discard(&entries);
            return Err(error);
        }
        if shared.is_abandoned() {
            return Err(StoreError::Closed);
        }
        let number = shared.share.next_flush();
        let shown = shared.share.open_files(&shared.dir, &entries).filter(|_| is_whole);
        let known: Vec<Known> = memory
            .runs
            .keys()
            .map(|id| &tables[*id as usize])
            .filter(|table| !table.is_dropped())
            .map(|table| Known::of(table))
            .collect();
        shared.publish(
            |listing| {
                listing.parts.extend(entries);
                listing.through = listing.through.max(memory.last_seq);
                listing.know(known);
            },
            |tables| tables.frozen = None,
        )?;
        shared.merge.notify_one();
        if let Some((tell, files)) = shown {
            tell(Packed { number, after: first.saturating_sub(1), last: memory.last_seq, files });
        }
        Ok(())
    }

    /// Writes files, one for each class and range of time. Those that were written before an error are in `entries`,
    /// too. No file has rows from both sides of one of `ends`.
    fn write(
        &self,
        seq: u64,
        ends: &[i64],
        classes: BTreeMap<Option<Duration>, Vec<Own<'_>>>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        for (age, mut tables) in classes {
            tables.sort_by(|a, b| a.0.name.cmp(&b.0.name));
            for times in cut(windows(&tables, age), ends) {
                let entry = self.shared.write_part(seq, Vec::new(), |writer, output| {
                    for (table, runs) in &tables {
                        let fields = table.schema.read().field_of_columns();
                        let mut each = |run: &Run, order: &[u32]| {
                            writer.write_sorted(table, run, order);
                            output.drain(writer)
                        };
                        let sort = |series: &mut [u32]| table.series.read().sort(series);
                        let all = combine_in_parts(runs, &times, &fields, PART, sort, &mut each);
                        if all.is_break() {
                            break;
                        }
                    }
                    Ok(())
                })?;
                entries.extend(entry);
            }
        }
        Ok(())
    }
}
