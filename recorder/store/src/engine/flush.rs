//! The flush thread, which writes the memtable (the rows in memory) to row files.
//!
//! A flush *freezes* the active memtable, so that writers continue in a new one. It writes the
//! frozen rows, lists the files in the index, and only then releases the memtable. After a failure
//! the memtable stays frozen and the flush is retried.
//!
//! Files are removed and offloaded as a whole, so rows get separate files by their retention, their
//! time and their volume. A volume is a partition of old data that ends at a time and at a journal
//! number (a seq).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_table::{Run, Table, combine_in_parts};

use super::shared::Shared;
use crate::base::{Refusal, StoreError, Work};
use crate::catalog::Retention;
use crate::index::{Entry, TableEntry, Volumes};
use crate::rows::windows::{cut, windows};
use crate::rows::{Memtable, Packed, TableRuns, TableState};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// How often the age of the memtable is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Rows that are sorted and merged at a time.
const SORT_CHUNK_ROWS: usize = 1 << 16;

/// Tables with their rows, by how long those are kept.
type TablesByMaxAge<'a> = BTreeMap<Option<Duration>, Vec<TableRuns<'a>>>;

struct FlushJob {
    /// This is `None` if a flush was requested while there were no rows.
    frozen: Option<Arc<Memtable>>,
    /// The last request for a flush that this job completes.
    request: u64,
}

pub struct Flusher {
    shared: Arc<Shared>,
}

impl Flusher {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared }
    }

    pub fn run(self) {
        while let Some(FlushJob { frozen, request }) = self.next_job() {
            let result = match &frozen {
                Some(memtable) => self.flush(memtable),
                None => Ok(()),
            };

            let mut state = self.shared.state.lock();
            match result {
                Ok(()) => {
                    state.flush.worker.succeed();
                    state.flush.worker.complete(request);
                }
                Err(error) => {
                    let refusal = Refusal::of(&self.shared.options, &self.shared.dir, &error);
                    let is_new_outage = state.flush.worker.fail(refusal);
                    if is_new_outage {
                        tracing::error!(%error, "rows cannot be written to a file; they stay in the journal");
                    }
                    // The journal keeps the rows for the next opening.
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

    /// Waits until a flush is due and freezes the active memtable. Returns `None` once the store
    /// has closed.
    fn next_job(&self) -> Option<FlushJob> {
        let options = &self.shared.options;
        let mut state = self.shared.state.lock();
        while !self.shared.is_abandoned() {
            if let Some(frozen) = &state.tables.frozen {
                // This retries a failed flush. It lacks the newer rows, so it completes no request.
                let request = state.flush.worker.completed();
                return Some(FlushJob { frozen: Some(frozen.clone()), request });
            }

            let request = state.flush.worker.requested();
            let is_requested = state.flush.worker.has_requests();
            let has_rows = state.tables.active.first_seq.is_some();
            let is_forced = state.closing || is_requested;
            if has_rows
                && (is_forced || state.tables.is_flush_due(options, state.journal.total_bytes()))
            {
                let frozen = std::mem::take(&mut state.tables.active);
                state.tables.frozen = Some(frozen.clone());
                return Some(FlushJob { frozen: Some(frozen), request });
            }
            if is_requested {
                return Some(FlushJob { frozen: None, request });
            }
            if state.closing {
                return None;
            }
            // Rows that come later are not due for their age before `block_age` has passed.
            let pause = if has_rows { POLL_INTERVAL } else { options.block_age.max(POLL_INTERVAL) };
            self.shared.wake_flush.wait_for(&mut state, pause);
        }
        None
    }

    /// Writes a frozen memtable to files and releases it.
    fn flush(&self, memtable: &Memtable) -> Result<(), StoreError> {
        let began = Instant::now();
        let shared = &*self.shared;
        let tables = shared.registry().tables();
        let TableState { keep: retention, volumes, .. } = shared.state.lock().tables.clone();

        // IMPORTANT: the index must never be ahead of the journal. If a crash took back a seq that
        // the index covers, the index would hide the next record with that seq.
        shared.sync_to(memtable.last_seq)?;

        let mut entries: Vec<Entry> = Vec::new();
        let seq_ranges = seq_ranges_by_volume(memtable, &volumes);
        for seqs in &seq_ranges {
            let by_max_age = self.group_by_max_age(memtable, seqs, &tables, &retention);
            if let Err(error) = self.write_files(*seqs.end(), &volumes, by_max_age, &mut entries) {
                shared.discard_files(&entries);
                return Err(error);
            }
        }
        if shared.is_abandoned() {
            return Err(StoreError::Closed);
        }

        // Other replicas can install these files instead of flushing, if they have all the rows and
        // no volume divides those. The files are opened before compaction can see them.
        let is_shippable = seq_ranges.len() == 1 && !memtable.is_own;
        let flush_number = shared.shipping.next_flush();
        let shipment =
            if is_shippable { shared.shipping.open_files(&shared.dir, &entries) } else { None };

        let table_entries: Vec<TableEntry> = memtable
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
                listing.last_row_seq = listing.last_row_seq.max(memtable.last_seq);
                listing.add_tables(table_entries);
            },
            |tables| tables.frozen = None,
        )?;

        shared.activity.report(Work::Flush, began, bytes, format_args!("{rows} rows"));
        shared.wake_maintenance.notify_one();
        if let Some((callback, files)) = shipment {
            let after = memtable.first_seq.unwrap_or_default().saturating_sub(1);
            callback(Packed { number: flush_number, after, last: memtable.last_seq, files });
        }
        Ok(())
    }

    /// Collects the rows with some seqs. `tables` is indexed by table id.
    fn group_by_max_age<'m>(
        &self,
        memtable: &'m Memtable,
        seqs: &RangeInclusive<u64>,
        tables: &[Arc<Table>],
        retention: &Retention,
    ) -> TablesByMaxAge<'m> {
        let mut by_max_age = TablesByMaxAge::new();
        for (id, runs) in &memtable.runs {
            let table = tables[*id as usize].clone();
            let selected = runs.iter().filter(|(seq, _)| seqs.contains(seq));
            let runs: Vec<&Run> = selected.map(|(_, run)| &**run).collect();
            if table.is_dropped() || runs.is_empty() {
                continue;
            }
            let max_age = self.shared.table_max_age(retention, &table.name);
            by_max_age.entry(max_age).or_default().push((table, runs));
        }
        by_max_age
    }

    /// Writes one file for each retention and time range, and adds it to `entries`. After an error,
    /// the caller discards those.
    fn write_files(
        &self,
        seq: u64,
        volumes: &Volumes,
        by_max_age: TablesByMaxAge<'_>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), StoreError> {
        let volume_ends: Vec<i64> = volumes.ends(seq).collect();
        for (max_age, mut tables) in by_max_age {
            tables.sort_by(|(a, _), (b, _)| a.name.cmp(&b.name));
            for times in cut(windows(&tables, max_age), &volume_ends) {
                entries.extend(self.write_file(seq, &tables, &times)?);
            }
        }
        Ok(())
    }

    /// Sorts the rows of a time range into a file. Returns `None` if there are none.
    fn write_file(
        &self,
        seq: u64,
        tables: &[TableRuns<'_>],
        times: &RangeInclusive<i64>,
    ) -> Result<Option<Entry>, StoreError> {
        self.shared.write_row_file(seq, Vec::new(), |writer, output| {
            for (table, runs) in tables {
                let fields = table.schema.read().field_of_columns();
                let sort = |series: &mut [u32]| table.series.read().sort(series);
                let mut write_chunk = |run: &Run, order: &[u32]| {
                    writer.write_sorted(table, run, order);
                    output.drain(writer)
                };
                let flow =
                    combine_in_parts(runs, times, &fields, SORT_CHUNK_ROWS, sort, &mut write_chunk);
                if flow.is_break() {
                    // `output` keeps a write error, and `write_row_file` returns it.
                    break;
                }
            }
            Ok(())
        })
    }
}

/// Divides the seqs of a memtable wherever a volume ends. Usually that gives one range.
fn seq_ranges_by_volume(memtable: &Memtable, volumes: &Volumes) -> Vec<RangeInclusive<u64>> {
    let inner_seqs = memtable.first_seq.unwrap_or_default()..memtable.last_seq;
    let mut ranges = Vec::new();
    let mut start = 1;
    for end in volumes.seqs().filter(|end| inner_seqs.contains(end)) {
        ranges.push(start..=end);
        start = end + 1;
    }
    ranges.push(start..=memtable.last_seq);
    ranges
}
