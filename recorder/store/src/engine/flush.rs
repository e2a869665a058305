//! The flush thread: writes the memtable to row files once it has enough rows for good blocks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::{Run, combine_in_parts};

use super::shared::Shared;
use crate::base::{Refusal, StoreError, Work};
use crate::index::{Entry, TableEntry};
use crate::rows::windows::{cut, windows};
use crate::rows::{Memtable, Packed, TableRuns, TableState};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How often the age of the memtable is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Rows that are sorted and merged at a time.
const SORT_CHUNK_ROWS: usize = 1 << 16;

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
                Some(memtable) => self.flush(memtable),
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
                    self.shared.wake_flush.wait_for(&mut state, RETRY_INTERVAL);
                }
            }
            drop(state);
            self.shared.progress.notify_all();
        }
        self.shared.state.lock().flush.worker.exit();
        self.shared.progress.notify_all();
        self.shared.wake_commit.notify_one();
        self.shared.wake_maintenance.notify_all();
    }

    /// Waits until a flush is due and freezes the active memtable. Returns it with the last request that its flush completes.
    fn next(&self) -> Option<(Option<Arc<Memtable>>, u64)> {
        let mut state = self.shared.state.lock();
        loop {
            if self.shared.is_abandoned() {
                return None;
            }
            let (wanted, done) = (state.flush.worker.requested(), state.flush.worker.completed());
            if let Some(frozen) = &state.tables.frozen {
                // Retry a failed flush. Newer rows wait for the next round.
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
            self.shared.wake_flush.wait_for(&mut state, POLL_INTERVAL);
        }
    }

    /// Writes a frozen memtable to files and releases it.
    fn flush(&self, memtable: &Memtable) -> Result<(), StoreError> {
        let began = Instant::now();
        let shared = &*self.shared;
        let tables = shared.registry().tables();
        let TableState { keep: retention, volumes, .. } = shared.state.lock().tables.clone();
        let mut entries: Vec<Entry> = Vec::new();
        // IMPORTANT: the index must never be ahead of the journal. If a crash took back a seq that the index covers, the index
        // would hide the next record with that seq.
        shared.sync_to(memtable.last_seq)?;
        let mut written = Ok(());
        // No file spans two volumes.
        let first = memtable.first_seq.unwrap_or_default();
        let ends = volumes.seqs().filter(|end| (first..memtable.last_seq).contains(end));
        let (mut from, mut ends) = (0, ends.collect::<Vec<_>>());
        let is_whole = ends.is_empty() && !memtable.is_own;
        ends.push(memtable.last_seq);
        for end in ends {
            // Tables with equal retention share files, since retention removes whole files.
            let mut classes: BTreeMap<Option<Duration>, Vec<TableRuns<'_>>> = BTreeMap::new();
            for (id, runs) in &memtable.runs {
                let table = tables[*id as usize].clone();
                let runs = runs.iter().filter(|(seq, _)| from < *seq && *seq <= end);
                let runs: Vec<&Run> = runs.map(|(_, run)| &**run).collect();
                if table.is_dropped() || runs.is_empty() {
                    continue;
                }
                let age = shared.table_max_age(&retention, &table.name);
                classes.entry(age).or_default().push((table, runs));
            }
            let times: Vec<i64> = volumes.ends(end).collect();
            written = written.and_then(|()| self.write(end, &times, classes, &mut entries));
            from = end;
        }
        if let Err(error) = written {
            shared.discard_files(&entries);
            return Err(error);
        }
        if shared.is_abandoned() {
            return Err(StoreError::Closed);
        }
        let number = shared.shipping.next_flush();
        let shipped = shared.shipping.open_files(&shared.dir, &entries).filter(|_| is_whole);
        let known: Vec<TableEntry> = memtable
            .runs
            .keys()
            .map(|id| &tables[*id as usize])
            .filter(|table| !table.is_dropped())
            .map(|table| TableEntry::of(table))
            .collect();
        let rows: u64 = entries.iter().map(|entry| entry.rows).sum();
        let bytes = entries.iter().map(|entry| entry.bytes).sum();
        shared.publish(
            |listing| {
                listing.parts.extend(entries);
                listing.through = listing.through.max(memtable.last_seq);
                listing.add_tables(known);
            },
            |tables| tables.frozen = None,
        )?;
        shared.activity.report(Work::Flush, began, bytes, format_args!("{rows} rows"));
        shared.wake_maintenance.notify_one();
        if let Some((callback, files)) = shipped {
            callback(Packed {
                number,
                after: first.saturating_sub(1),
                last: memtable.last_seq,
                files,
            });
        }
        Ok(())
    }

    /// Writes one file for each retention class and time range. No file spans one of `ends`. Files that were written before an
    /// error are in `entries` too.
    fn write(
        &self,
        seq: u64,
        ends: &[i64],
        classes: BTreeMap<Option<Duration>, Vec<TableRuns<'_>>>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        for (age, mut tables) in classes {
            tables.sort_by(|a, b| a.0.name.cmp(&b.0.name));
            for times in cut(windows(&tables, age), ends) {
                let entry = self.shared.write_row_file(seq, Vec::new(), |writer, output| {
                    for (table, runs) in &tables {
                        let fields = table.schema.read().field_of_columns();
                        let mut each = |run: &Run, order: &[u32]| {
                            writer.write_sorted(table, run, order);
                            output.drain(writer)
                        };
                        let sort = |series: &mut [u32]| table.series.read().sort(series);
                        let all = combine_in_parts(
                            runs,
                            &times,
                            &fields,
                            SORT_CHUNK_ROWS,
                            sort,
                            &mut each,
                        );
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
