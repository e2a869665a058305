//! Rows that are in the journal and in no file yet.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tidewire_table::{Run, Table, combine_fields};

/// Rows of a joined run that is joined no further.
const MUCH: usize = 1 << 18;
/// So few runs are read as they are.
const FEW: usize = 4;

/// Rows of all tables, in the order in which they came.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    /// By table, each with the journal seq of its last rows.
    pub runs: HashMap<u32, Vec<(u64, Arc<Run>)>>,
    pub first_seq: Option<u64>,
    pub last_seq: u64,
    pub rows: u64,
    pub bytes: usize,
    /// When the first rows and the last rows came.
    pub since: Option<Instant>,
    /// Bytes that the journal had been given before the first rows.
    pub journalled: u64,
    pub last: Option<Instant>,
    /// Others with the same rows do not have all of them.
    pub is_own: bool,
    /// Runs that readers have joined, by table. All states of this memory share them.
    joined: Arc<Mutex<HashMap<u32, Vec<Joined>>>>,
}

/// Neighbouring runs in one.
#[derive(Clone, Debug)]
struct Joined {
    /// The journal seq of the first and the last of them.
    first: u64,
    last: u64,
    run: Arc<Run>,
}

impl Memory {
    /// Takes in what was written under a seq, which is higher than all before.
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

    /// The rows of a table in few runs, the oldest first. The first who asks joins what came since the last
    /// question, so that a question costs the same however small the batches were.
    pub fn runs(&self, table: &Table) -> Vec<Arc<Run>> {
        let Some(own) = self.runs.get(&table.id) else { return Vec::new() };
        if own.len() <= FEW {
            return own.iter().map(|(_, run)| run.clone()).collect();
        }
        let last = own[own.len() - 1].0;
        let mut all = self.joined.lock();
        let joined = all.entry(table.id).or_default();
        let known = joined.partition_point(|joined| joined.last <= last);
        let through = known.checked_sub(1).map_or(0, |at| joined[at].last);
        let fresh = &own[own.partition_point(|(seq, _)| *seq <= through)..];
        if known < joined.len() {
            // Somebody has joined more than this state has.
            let known = joined[..known].iter().map(|joined| joined.run.clone());
            return known.chain(fresh.iter().map(|(_, run)| run.clone())).collect();
        }
        let one =
            |(seq, run): &(u64, Arc<Run>)| Joined { first: *seq, last: *seq, run: run.clone() };
        let mut fresh: Vec<Joined> = fresh.iter().map(one).collect();
        let mut rows: usize = fresh.iter().map(|joined| joined.run.len()).sum();
        // Each row is copied a few times at most, since what it joins is as large again.
        let small = |joined: &&mut Joined, rows: usize| {
            joined.run.len() < MUCH && joined.run.len() < 2 * rows
        };
        while let Some(before) = joined.last_mut().filter(|joined| small(joined, rows)) {
            rows += before.run.len();
            fresh.extend(joined.pop());
        }
        fresh.sort_unstable_by_key(|joined| joined.first);
        let mut rest = &fresh[..];
        while let Some(first) = rest.first() {
            let mut rows = 0;
            let enough = rest.iter().position(|joined| {
                rows += joined.run.len();
                rows >= MUCH
            });
            let (some, others) = rest.split_at(enough.map_or(rest.len(), |at| at + 1));
            let run = match some {
                [one] => one.run.clone(),
                _ => {
                    let runs: Vec<&Run> = some.iter().map(|joined| &*joined.run).collect();
                    let fields = table.schema.read().field_of_columns();
                    Arc::new(combine_fields(&runs, &(i64::MIN..=i64::MAX), &fields))
                }
            };
            joined.push(Joined { first: first.first, last: some[some.len() - 1].last, run });
            rest = others;
        }
        joined.iter().map(|joined| joined.run.clone()).collect()
    }

    /// Lets go of what files have: everything up to a seq.
    pub fn trim(&mut self, through: u64) {
        if self.first_seq.is_none_or(|first| first > through) {
            return;
        }
        self.joined = Arc::default();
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
        let mut memory = Memory::default();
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
            memory.add(seq, runs.inspect(|(own, _)| table = Some(own.clone())).collect::<Vec<_>>());
            if seq % 7 == 0 {
                states.push(memory.clone());
            }
            if seq % 50 == 0 {
                memory.trim(seq - 40);
            }
        }
        let table = table.unwrap();
        // The latest first: what it has joined is too much for the others.
        let ways: [Box<dyn Iterator<Item = &Memory>>; 2] =
            [Box::new(states.iter().rev()), Box::new(states.iter())];
        for state in ways.into_iter().flatten() {
            let whole = |runs: &[Arc<Run>]| {
                combine(&runs.iter().map(|run| &**run).collect::<Vec<_>>(), &(i64::MIN..=i64::MAX))
            };
            let own: Vec<_> = state.runs[&table.id].iter().map(|(_, run)| run.clone()).collect();
            assert_eq!(whole(&state.runs(&table)), whole(&own));
        }
        assert!(memory.runs(&table).len() <= 8);
    }
}
