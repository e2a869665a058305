//! Maintains the *tail* of a snapshot: the samples and rows that only the journal has.
//!
//! Each record has a sequence number (*seq*), and the index says up to which seq records are in
//! files. Those must not be in the tail too, or they would be read twice.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_idl::{Sample, SampleInfo};
use tidewire_table::wire;

use super::journal::{JournalBatch, JournalSample};
use super::problems::log_once;
use crate::base::{JOURNAL, Problem};
use crate::catalog;
use crate::reader::snapshot::{Snapshot, TailKey, TailSample};
use crate::v1::period_of;

/// Drops the samples that are in files by now.
pub fn drop_flushed_samples(snapshot: &mut Snapshot) {
    let keys: Vec<TailKey> = snapshot.tail.keys().copied().collect();
    for key in keys {
        let last_flushed = snapshot.last_flushed_seq(key);
        let Some(samples) = snapshot.tail.get_mut(&key) else { continue };
        if samples.first().is_none_or(|first| first.seq > last_flushed) {
            continue;
        }

        // Older snapshots may share the list, so it is replaced and not changed.
        let kept: Vec<_> =
            samples.iter().filter(|sample| sample.seq > last_flushed).cloned().collect();
        if kept.is_empty() {
            snapshot.tail.remove(&key);
        } else {
            *samples = Arc::new(kept);
        }
    }
}

/// Adds new samples of the journal, except those that are in files already.
pub fn add_samples(
    snapshot: &mut Snapshot,
    samples: Vec<JournalSample>,
    problems: &mut Vec<Problem>,
) {
    // The lookup builds the name of a v1 environment, so it is not repeated for each sample.
    let mut flushed_by_key: HashMap<TailKey, u64> = HashMap::new();
    for JournalSample { head, payload } in samples {
        let Some(series) = snapshot.series.get(head.series as usize) else {
            let what = format!("journal seq {} is of a series that is not in it", head.seq);
            let remedy = "run `tidewire verify`";
            log_once(problems, Problem::new(&catalog::path(&snapshot.dir), 0, what, remedy));
            continue;
        };

        let period = period_of(head.source_time, snapshot.period_ns);
        let key = TailKey { series: head.series, period };
        let last_flushed =
            *flushed_by_key.entry(key).or_insert_with(|| snapshot.last_flushed_seq(key));
        if head.seq <= last_flushed {
            continue;
        }

        let info = SampleInfo {
            source_time: head.source_time,
            reception_time: head.reception_time,
            writer: head.writer,
            sequence: head.sequence,
            key: head.key,
            state: head.state,
            point: series.point.clone(),
        };
        let tail = Arc::make_mut(snapshot.tail.entry(key).or_default());
        tail.push(TailSample { seq: head.seq, sample: Sample { info, payload } });
    }
}

/// Drops the rows up to the seq `last_flushed` from the memtable, and adds the new batches after
/// it.
pub fn update_rows(
    snapshot: &mut Snapshot,
    batches: Vec<JournalBatch>,
    last_flushed: u64,
    problems: &mut Vec<Problem>,
) {
    Arc::make_mut(&mut snapshot.tables.active).trim(last_flushed);

    for JournalBatch { seq, bytes } in batches.into_iter().filter(|batch| batch.seq > last_flushed)
    {
        match wire::get(&bytes, &snapshot.registry) {
            Ok(runs) => {
                let runs = runs.into_iter().map(|(table, run)| (table, Arc::new(run)));
                snapshot.tables.add(seq, runs.collect());
            }
            Err(what) => {
                let what = format!("journal seq {seq}: {what}");
                let journal = snapshot.dir.join(JOURNAL);
                log_once(problems, Problem::new(&journal, 0, what, "run `tidewire verify`"));
            }
        }
    }
}
