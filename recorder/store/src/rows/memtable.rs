//! The memtable: rows that are in the journal but not yet in a file.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tidewire_table::{Run, Table, combine_in_slices};

/// A merged run of this size is not merged again.
const MAX_MERGED_ROWS: usize = 1 << 18;
/// Up to this many runs are read without merging.
const MAX_UNMERGED_RUNS: usize = 4;

/// The rows of all tables in order of arrival.
#[derive(Clone, Debug, Default)]
pub struct Memtable {
    /// By table, each with the journal seq of its last rows.
    pub runs: HashMap<u32, Vec<(u64, Arc<Run>)>>,
    pub first_seq: Option<u64>,
    pub last_seq: u64,
    pub rows: u64,
    pub bytes: usize,
    /// When the first rows arrived.
    pub since: Option<Instant>,
    /// The journal's total bytes when the first rows arrived.
    pub journalled: u64,
    pub last: Option<Instant>,
    /// Some of the rows were not replicated.
    pub is_own: bool,
    /// Runs that readers have merged, by table. All snapshots of this memtable share them.
    merged: Arc<Mutex<HashMap<u32, Vec<MergedWrites>>>>,
}

/// The rows of consecutive writes.
#[derive(Clone, Debug)]
struct MergedWrites {
    /// The journal seq of the first and the last of them.
    first: u64,
    last: u64,
    rows: usize,
    /// One run, unless the rows are sparse.
    runs: Vec<Arc<Run>>,
}

impl MergedWrites {
    /// `runs` all have the same seq.
    fn of_one_write(runs: &[(u64, Arc<Run>)]) -> Self {
        let seq = runs[0].0;
        Self::new(seq, seq, runs.iter().map(|(_, run)| run.clone()).collect())
    }

    fn merge(parts: &[Self], table: &Table) -> Self {
        if let [one] = parts {
            return one.clone();
        }
        let runs: Vec<&Run> = parts.iter().flat_map(|part| &part.runs).map(|run| &**run).collect();
        let fields = table.schema.read().field_of_columns();
        let merged = combine_in_slices(&runs, &(i64::MIN..=i64::MAX), &fields);
        let last = parts[parts.len() - 1].last;
        Self::new(parts[0].first, last, merged.into_iter().map(Arc::new).collect())
    }

    fn new(first: u64, last: u64, runs: Vec<Arc<Run>>) -> Self {
        Self { first, last, rows: runs.iter().map(|run| run.len()).sum(), runs }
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

    /// The rows of a table in few runs, the oldest first. The first reader merges the runs that arrived since the last query, so
    /// the cost of a query does not depend on the size of the batches.
    pub fn runs(&self, table: &Table) -> Vec<Arc<Run>> {
        let Some(own) = self.runs.get(&table.id) else { return Vec::new() };
        if own.len() <= MAX_UNMERGED_RUNS {
            return own.iter().map(|(_, run)| run.clone()).collect();
        }
        let last = own[own.len() - 1].0;
        let mut all = self.merged.lock();
        let merged = all.entry(table.id).or_default();
        let known = merged.partition_point(|merged| merged.last <= last);
        let through = known.checked_sub(1).map_or(0, |at| merged[at].last);
        let fresh = &own[own.partition_point(|(seq, _)| *seq <= through)..];
        if known < merged.len() {
            // A newer snapshot has merged runs that this one lacks.
            let known = merged[..known].iter().flat_map(|merged| merged.runs.iter().cloned());
            return known.chain(fresh.iter().map(|(_, run)| run.clone())).collect();
        }
        let mut fresh: Vec<MergedWrites> =
            fresh.chunk_by(|a, b| a.0 == b.0).map(MergedWrites::of_one_write).collect();
        let mut rows: usize = fresh.iter().map(|write| write.rows).sum();
        // Each row is copied only a few times, since a run is merged only with runs of similar size.
        while let Some(before) =
            merged.pop_if(|before| before.rows < MAX_MERGED_ROWS && before.rows < 2 * rows)
        {
            rows += before.rows;
            fresh.push(before);
        }
        fresh.sort_unstable_by_key(|merged| merged.first);
        let mut rest = &fresh[..];
        while !rest.is_empty() {
            let mut rows = 0;
            let enough = rest.iter().position(|merged| {
                rows += merged.rows;
                rows >= MAX_MERGED_ROWS
            });
            let (some, others) = rest.split_at(enough.map_or(rest.len(), |at| at + 1));
            merged.push(MergedWrites::merge(some, table));
            rest = others;
        }
        merged.iter().flat_map(|merged| merged.runs.iter().cloned()).collect()
    }

    /// Drops the rows up to a seq, which are in files now.
    pub fn trim(&mut self, through: u64) {
        if self.first_seq.is_none_or(|first| first > through) {
            return;
        }
        self.merged = Arc::default();
        self.runs.values_mut().for_each(|runs| runs.retain(|(seq, _)| *seq > through));
        self.runs.retain(|_, runs| !runs.is_empty());
        let left = self.runs.values().flatten();
        self.first_seq = left.clone().map(|(seq, _)| *seq).min();
        self.rows = left.clone().map(|(_, run)| run.len() as u64).sum();
        self.bytes = left.map(|(_, run)| run.bytes()).sum();
    }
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
            let (pier, level) =
                (rows.series([("gauge", "pier")]), rows.column("level", Value::Integer(0).kind()));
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
