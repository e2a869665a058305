//! Keeps the list of snapshots in step with the store: it never calls a snapshot finished whose samples are not on disk.

use std::collections::VecDeque;

use tidewire_store::{Order, Store, StoreError, StoreReader};

use super::entry::{Snapshot, SnapshotState};
use super::list;

/// Lines that wait for the store's commit, so that the recorder's thread need not.
#[derive(Default)]
pub(crate) struct SnapshotLister {
    /// Each with the journal seq that must be on disk first.
    waiting: VecDeque<(u64, Snapshot)>,
}

impl SnapshotLister {
    pub fn add(&mut self, snapshot: Snapshot, after_seq: u64) {
        self.waiting.push_back((after_seq, snapshot));
    }

    /// Writes the lines that are due. After an error the next call tries again.
    pub fn write(&mut self, store: &Store) -> Result<(), StoreError> {
        while let Some((seq, snapshot)) = self.waiting.front()
            && *seq <= store.acknowledged()
        {
            list::put(store.dir(), snapshot)?;
            self.waiting.pop_front();
        }
        Ok(())
    }
}

/// Finishes the snapshots that a killed recorder has left open, with the samples that reached the disk. Call it before anything else
/// is recorded.
pub(crate) fn finish_interrupted(store: &Store) -> Result<(), StoreError> {
    for mut snapshot in list::all(store.dir())? {
        if snapshot.state != SnapshotState::Open {
            continue;
        }
        let mut reader = StoreReader::open(store.dir())?;
        reader.set_order(Order::Reception);
        let names: Vec<String> = reader.topics().iter().map(|it| it.meta.name.clone()).collect();
        let oldest_ns = snapshot.oldest_ns.take().unwrap_or(snapshot.start_ns);
        // A damaged block costs its own samples only.
        for (topic, sample) in reader.merged_at(&names, None, Some(oldest_ns), None)?.flatten() {
            snapshot.count(&names[topic], &sample);
            snapshot.end_ns = snapshot.end_ns.max(sample.info.reception_time);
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
