//! Keeps the list of snapshots, `snapshots.jsonl`, in step with the store.
//!
//! The list never calls a snapshot finished whose samples are not on disk: such a line waits until
//! the store's journal is synced. After a crash, a snapshot that the list still calls open is
//! finished from the samples that have survived.

use std::collections::VecDeque;

use tidewire_store::{Order, Store, StoreError};

use super::entry::{Snapshot, SnapshotState};
use super::list;
use super::listed::ListedSnapshot;

/// Lines that wait for the store's commit, so that the recorder's thread need not.
#[derive(Default)]
pub(crate) struct SnapshotLister {
    waiting: VecDeque<WaitingLine>,
}

struct WaitingLine {
    snapshot: ListedSnapshot,
    after_seq: u64,
}

impl SnapshotLister {
    /// Queues a line that is due once the journal is synced up to the sequence number `after_seq`.
    pub fn add(&mut self, snapshot: ListedSnapshot, after_seq: u64) {
        self.waiting.push_back(WaitingLine { snapshot, after_seq });
    }

    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Writes the lines that are due. After an error the next call tries again.
    pub fn write(&mut self, store: &Store) -> Result<(), StoreError> {
        while let Some(line) = self.waiting.front()
            && line.after_seq <= store.acknowledged()
        {
            list::put(store.dir(), &line.snapshot)?;
            self.waiting.pop_front();
        }
        Ok(())
    }
}

/// Finishes the snapshots that a killed recorder has left open, with the samples that reached the
/// disk. Call it before anything else is recorded.
pub(crate) fn finish_interrupted(store: &Store) -> Result<(), StoreError> {
    for mut snapshot in list::all(store.dir())? {
        if snapshot.state != SnapshotState::Open {
            continue;
        }

        if snapshot.is_range {
            store.sync()?;
            super::range::measure_in_ring(store, &mut snapshot)?;
        } else {
            count_surviving_samples(store, &mut snapshot)?;
        }
        snapshot.state = SnapshotState::Interrupted;
        list::put(store.dir(), &snapshot)?;
        tracing::info!(
            id = snapshot.id,
            samples = snapshot.samples(),
            "finished an interrupted snapshot"
        );
    }
    Ok(())
}

/// Adds all samples to a snapshot that were received since its oldest one, and moves its end to the
/// last of them.
fn count_surviving_samples(store: &Store, snapshot: &mut Snapshot) -> Result<(), StoreError> {
    let mut reader = store.reader_without_peers()?;
    reader.set_order(Order::Reception);
    let names: Vec<String> = reader.topics().iter().map(|topic| topic.meta.name.clone()).collect();
    let oldest_ns = snapshot.oldest_ns.take().unwrap_or(snapshot.start_ns);

    // `flatten` skips read errors, so that a damaged block costs its own samples only.
    for (topic, sample) in reader.merged_at(&names, None, Some(oldest_ns), None)?.flatten() {
        snapshot.count(&names[topic], &sample);
        snapshot.end_ns = snapshot.end_ns.max(sample.info.reception_time);
    }
    Ok(())
}
