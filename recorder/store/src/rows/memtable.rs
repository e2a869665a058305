//! The memtable: rows that are in the journal but not yet in a file.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tidewire_table::{Run, Table, combine_fields};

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
    merged: Arc<Mutex<HashMap<u32, Vec<MergedRun>>>>,
}

/// Adjacent runs, merged into one.
#[derive(Clone, Debug)]
struct MergedRun {
    /// The journal seq of the first and the last of them.
    first: u64,
    last: u64,
    run: Arc<Run>,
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
            let known = merged[..known].iter().map(|merged| merged.run.clone());
            return known.chain(fresh.iter().map(|(_, run)| run.clone())).collect();
        }
        let one =
            |(seq, run): &(u64, Arc<Run>)| MergedRun { first: *seq, last: *seq, run: run.clone() };
        let mut fresh: Vec<MergedRun> = fresh.iter().map(one).collect();
        let mut rows: usize = fresh.iter().map(|merged| merged.run.len()).sum();
        // Each row is copied only a few times, since a run is merged only with runs of similar size.
        let small = |merged: &&mut MergedRun, rows: usize| {
            merged.run.len() < MAX_MERGED_ROWS && merged.run.len() < 2 * rows
        };
        while let Some(before) = merged.last_mut().filter(|merged| small(merged, rows)) {
            rows += before.run.len();
            fresh.extend(merged.pop());
        }
        fresh.sort_unstable_by_key(|merged| merged.first);
        let mut rest = &fresh[..];
        while let Some(first) = rest.first() {
            let mut rows = 0;
            let enough = rest.iter().position(|merged| {
                rows += merged.run.len();
                rows >= MAX_MERGED_ROWS
            });
            let (some, others) = rest.split_at(enough.map_or(rest.len(), |at| at + 1));
            let run = match some {
                [one] => one.run.clone(),
                _ => {
                    let runs: Vec<&Run> = some.iter().map(|merged| &*merged.run).collect();
                    let fields = table.schema.read().field_of_columns();
                    Arc::new(combine_fields(&runs, &(i64::MIN..=i64::MAX), &fields))
                }
            };
            merged.push(MergedRun { first: first.first, last: some[some.len() - 1].last, run });
            rest = others;
        }
        merged.iter().map(|merged| merged.run.clone()).collect()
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
    use tidewire_table::{Batch, TableName, Value, combine};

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
}
