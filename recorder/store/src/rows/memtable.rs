//! The memtable: rows that are in the journal but not yet in a file.
//!
//! A write only appends its *runs*, which are sorted rows of one table, under its sequence number
//! in the journal (*seq*). Merging small runs is left to readers. A snapshot is a clone of the
//! memtable.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tidewire_table::{Run, Table, combine_in_slices};

/// A merged run of this size is not merged again.
const MAX_MERGED_ROWS: usize = 1 << 18;
/// Up to this many runs are read without merging.
const MAX_UNMERGED_RUNS: usize = 4;

/// A run, after the seq of the write that brought it.
type WrittenRun = (u64, Arc<Run>);

/// The rows of all tables in order of arrival.
#[derive(Clone, Debug, Default)]
pub struct Memtable {
    /// The runs by table id, each with the journal seq of its last rows.
    pub runs: HashMap<u32, Vec<(u64, Arc<Run>)>>,
    /// The seq of the oldest write, or `None` if the memtable is empty.
    pub first_seq: Option<u64>,
    pub last_seq: u64,
    pub rows: u64,
    pub bytes: usize,
    /// When the first rows arrived.
    pub since: Option<Instant>,
    /// The journal's total bytes when the first rows arrived.
    pub journalled: u64,
    /// When the last rows arrived.
    pub last: Option<Instant>,
    /// Whether some of the rows were not replicated, so that no other replica's files have them.
    pub is_own: bool,
    /// Runs that readers have merged, by table. All snapshots of this memtable share them.
    merged: Arc<Mutex<HashMap<u32, Vec<MergedWrites>>>>,
}

/// The rows of consecutive writes.
#[derive(Clone, Debug)]
struct MergedWrites {
    /// The journal seq of the first and the last of them.
    first_seq: u64,
    last_seq: u64,
    rows: usize,
    /// One run, unless the rows are sparse.
    runs: Vec<Arc<Run>>,
}

impl MergedWrites {
    /// `runs` all have the same seq.
    fn of_one_write(runs: &[WrittenRun]) -> Self {
        let (seq, _) = runs[0];
        Self::new(seq, seq, runs.iter().map(|(_, run)| run.clone()).collect())
    }

    /// Merges one or more consecutive parts, the oldest first.
    fn merge(parts: &[Self], table: &Table) -> Self {
        if let [one] = parts {
            return one.clone();
        }

        let runs: Vec<&Run> = parts.iter().flat_map(|part| &part.runs).map(|run| &**run).collect();
        let fields = table.schema.read().field_of_columns();
        let merged = combine_in_slices(&runs, &(i64::MIN..=i64::MAX), &fields);
        let last_seq = parts[parts.len() - 1].last_seq;
        Self::new(parts[0].first_seq, last_seq, merged.into_iter().map(Arc::new).collect())
    }

    fn new(first_seq: u64, last_seq: u64, runs: Vec<Arc<Run>>) -> Self {
        Self { first_seq, last_seq, rows: runs.iter().map(|run| run.len()).sum(), runs }
    }
}

impl Memtable {
    /// Adds the rows of one write. Seqs must ascend.
    pub fn add(&mut self, seq: u64, runs: impl IntoIterator<Item = (Arc<Table>, Arc<Run>)>) {
        let now = Instant::now();
        self.first_seq.get_or_insert(seq);
        self.last_seq = seq;
        self.since.get_or_insert(now);
        self.last = Some(now);

        for (table, run) in runs {
            self.rows += run.len() as u64;
            self.bytes += run.bytes();
            self.runs.entry(table.id).or_default().push((seq, run));
        }
    }

    /// The rows of a table in few runs, the oldest first. The first reader merges the runs that
    /// arrived since the last query, so the cost of a query does not depend on the size of the
    /// batches.
    pub fn runs(&self, table: &Table) -> Vec<Arc<Run>> {
        let Some(written) = self.runs.get(&table.id) else { return Vec::new() };
        if written.len() <= MAX_UNMERGED_RUNS {
            return written.iter().map(|(_, run)| run.clone()).collect();
        }

        let (last_seq, _) = written[written.len() - 1];
        let mut merged_by_table = self.merged.lock();
        let merged = merged_by_table.entry(table.id).or_default();
        let usable = &merged[..merged.partition_point(|writes| writes.last_seq <= last_seq)];
        let merged_through = usable.last().map_or(0, |writes| writes.last_seq);
        let unmerged = &written[written.partition_point(|(seq, _)| *seq <= merged_through)..];

        if usable.len() < merged.len() {
            // A newer snapshot has merged runs that this one lacks, so the shared list stays as it
            // is.
            return runs_of(usable).chain(unmerged.iter().map(|(_, run)| run.clone())).collect();
        }
        merge_into(merged, unmerged, table);
        runs_of(merged).collect()
    }

    /// Drops the rows up to a seq, which are in files now.
    pub fn trim(&mut self, through: u64) {
        if self.first_seq.is_none_or(|first| first > through) {
            return;
        }

        // A merged run may have rows from both sides of `through`.
        self.merged = Arc::default();
        for runs in self.runs.values_mut() {
            runs.retain(|(seq, _)| *seq > through);
        }
        self.runs.retain(|_, runs| !runs.is_empty());

        let left = self.runs.values().flatten();
        self.first_seq = left.clone().map(|(seq, _)| *seq).min();
        self.rows = left.clone().map(|(_, run)| run.len() as u64).sum();
        self.bytes = left.map(|(_, run)| run.bytes()).sum();
    }
}

fn runs_of(merged: &[MergedWrites]) -> impl Iterator<Item = Arc<Run>> {
    merged.iter().flat_map(|writes| writes.runs.iter().cloned())
}

/// Merges new runs with each other and with the small ones at the end of `merged`, and appends the
/// result there.
fn merge_into(merged: &mut Vec<MergedWrites>, new_runs: &[WrittenRun], table: &Table) {
    let writes = new_runs.chunk_by(|(seq, _), (next_seq, _)| seq == next_seq);
    let mut inputs: Vec<MergedWrites> = writes.map(MergedWrites::of_one_write).collect();

    // Each row is copied only a few times, since a run is merged only with runs of similar size.
    let mut rows: usize = inputs.iter().map(|input| input.rows).sum();
    while let Some(before) =
        merged.pop_if(|before| before.rows < MAX_MERGED_ROWS && before.rows < 2 * rows)
    {
        rows += before.rows;
        inputs.push(before);
    }
    inputs.sort_unstable_by_key(|input| input.first_seq);

    let mut rest = &inputs[..];
    while !rest.is_empty() {
        let (group, later) = rest.split_at(group_len(rest));
        merged.push(MergedWrites::merge(group, table));
        rest = later;
    }
}

/// How many of the first inputs it takes to reach [`MAX_MERGED_ROWS`], or all if they have fewer.
fn group_len(inputs: &[MergedWrites]) -> usize {
    let mut rows = 0;
    for (index, input) in inputs.iter().enumerate() {
        rows += input.rows;
        if rows >= MAX_MERGED_ROWS {
            return index + 1;
        }
    }
    inputs.len()
}

#[cfg(test)]
mod tests {
    use tidewire_table::{Batch, Kind, Registry, TableName, Value, combine};

    use super::*;

    #[test]
    fn every_state_reads_its_own_rows_in_few_runs() {
        let registry = Arc::default();
        let mut memtable = Memtable::default();
        let mut table = None;
        let mut states = Vec::new();
        for seq in 1..=300u64 {
            let mut batch = Batch::new(Arc::clone(&registry));
            let rows = batch.rows(&TableName::new("tide"));
            let pier = rows.series([("gauge", "pier")]);
            let level = rows.column("level", Value::Integer(0).kind());
            // Every tenth batch corrects a row of the one before.
            for time in [seq as i64, seq as i64 - i64::from(seq % 10 == 0)] {
                rows.set(level, Value::Integer(seq as i64));
                rows.end(pier, time);
            }
            let runs = batch.into_runs().into_iter().map(|(table, run)| (table, Arc::new(run)));
            memtable
                .add(seq, runs.inspect(|(own, _)| table = Some(own.clone())).collect::<Vec<_>>());
            if seq % 7 == 0 {
                states.push(memtable.clone());
            }
            if seq % 50 == 0 {
                memtable.trim(seq - 40);
            }
        }
        let table = table.unwrap();
        // The newest snapshot first: the older ones must not use what it has merged.
        let ways: [Box<dyn Iterator<Item = &Memtable>>; 2] =
            [Box::new(states.iter().rev()), Box::new(states.iter())];
        for state in ways.into_iter().flatten() {
            let whole = |runs: &[Arc<Run>]| {
                combine(&runs.iter().map(|run| &**run).collect::<Vec<_>>(), &(i64::MIN..=i64::MAX))
            };
            let own: Vec<_> = state.runs[&table.id].iter().map(|(_, run)| run.clone()).collect();
            assert_eq!(whole(&state.runs(&table)), whole(&own));
        }
        assert!(memtable.runs(&table).len() <= 8);
    }

    #[test]
    fn writes_of_different_fields_are_merged_without_a_cell_for_each_field_and_row() {
        const WRITES: usize = 2000;
        let registry = Arc::new(Registry::default());
        let name = TableName::new("plant");
        let mut memtable = Memtable::default();
        for seq in 1..=WRITES {
            let mut batch = Batch::new(registry.clone());
            let rows = batch.rows(&name);
            let column = rows.column(&format!("signal{seq}"), Kind::Integer);
            rows.set(column, Value::Integer(1));
            rows.end(rows.series([]), seq as i64);
            let runs = batch.into_runs().into_iter();
            memtable.add(seq as u64, runs.map(|(table, run)| (table, Arc::new(run))));
        }

        let runs = memtable.runs(&registry.table(&name));
        assert_eq!(runs.iter().map(|run| run.len()).sum::<usize>(), WRITES);
        assert!(runs.len() < WRITES / 20, "{} runs", runs.len());
        let bytes: usize = runs.iter().map(|run| run.bytes()).sum();
        assert!(bytes < 400 * WRITES, "{bytes} bytes");
    }
}
