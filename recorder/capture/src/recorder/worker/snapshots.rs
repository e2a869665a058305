//! How the recorder's thread writes snapshots.
//!
//! In snapshot mode, samples stay in a buffer in memory until a trigger. The thread then moves them
//! to the store piece by piece, and polls the bus in between. It also *lists* each snapshot, with a
//! line in `snapshots.jsonl`: once when it starts, and again when it is on disk.

use std::sync::atomic::Ordering;
use std::time::Instant;

use tidewire_bus::now_ns;

use super::RecorderWorker;
use super::persist::persist;
use crate::error::CaptureError;
use crate::snapshots::buffer::{BufferedSample, SnapshotBuffer};
use crate::snapshots::range::RangeLister;
use crate::topic::{Appended, NO_SYNC_NEEDED};

/// How much of a snapshot is written before the bus is polled again.
const SAMPLES_PER_PIECE: usize = 4096;
const BYTES_PER_PIECE: usize = 4 << 20;

impl RecorderWorker {
    /// Starts a snapshot if one is triggered, and writes its next piece. Returns whether there was
    /// something to write.
    pub(super) fn advance_snapshot(&mut self) -> Result<bool, CaptureError> {
        let Some(buffer) = &mut self.snapshot_buffer else { return self.advance_ring(false) };
        if self.shared.is_snapshot_requested.swap(false, Ordering::AcqRel) {
            buffer.request();
        }
        if let Some(started) = buffer.advance(Instant::now()) {
            self.snapshot_lister.add(started, NO_SYNC_NEEDED);
        }

        // The line of an open snapshot precedes its samples, so that they are found after a crash.
        self.list_snapshots();
        let has_written = self.write_snapshot_piece()?;
        if has_written {
            // The seconds around a trigger do not wait for the sync interval.
            self.store.sync_soon();
        }

        if let Some(buffer) = &mut self.snapshot_buffer
            && let Some(snapshot) = buffer.take_written()
        {
            // The snapshot's last rows may still be buffered, and `last_seq` must cover them.
            self.write_rows()?;
            tracing::debug!(id = snapshot.id, samples = snapshot.samples(), "wrote a snapshot");
            self.snapshot_lister.add(snapshot, self.store.last_seq());
            self.store.sync_soon();
        }
        Ok(has_written)
    }

    /// Closes the current snapshot because the recording ends, and writes the rest of it.
    pub(super) fn finish_snapshot(&mut self) -> Result<(), CaptureError> {
        if let Some(buffer) = &mut self.snapshot_buffer {
            buffer.begin_shutdown();
        }
        while self.advance_snapshot()? {}
        self.advance_ring(true).map(drop)
    }

    /// Does for a ring what [`Self::advance_snapshot`] does for a buffer.
    fn advance_ring(&mut self, is_ending: bool) -> Result<bool, CaptureError> {
        let Some(ring) = &mut self.ring else { return Ok(false) };
        if self.shared.is_snapshot_requested.swap(false, Ordering::AcqRel) {
            ring.request();
        }
        if !ring.is_busy() {
            return Ok(false);
        }

        let has_written = self.write_snapshot_piece()?;
        let changed = self.ring.as_mut().map(|ring| ring.take_changed(is_ending));
        for snapshot in changed.unwrap_or_default() {
            // The seconds around a trigger do not wait for the sync interval.
            self.write_rows()?;
            self.store.sync_soon();
            if let Some(range_lister) = &self.range_lister {
                range_lister.add(snapshot);
            }
        }
        Ok(has_written)
    }

    pub(super) fn count_listed_ranges(&mut self) {
        while let Some(listed) = self.range_lister.as_ref().and_then(RangeLister::take_finished) {
            match (listed, &mut self.ring) {
                (Ok(snapshot), Some(ring)) => ring.note_listed(&snapshot),
                (Ok(_), None) => {}
                (Err(error), _) => {
                    self.report(format!("a snapshot is not listed in full: {error}"))
                }
            }
        }
    }

    /// Writes the lines of the list that no longer wait for a sync of the store.
    pub(super) fn list_snapshots(&mut self) {
        if let Err(error) = self.snapshot_lister.write(&self.store) {
            self.report(format!("a snapshot is not listed yet: {error}"));
        }
    }

    /// Returns whether there was something to write.
    fn write_snapshot_piece(&mut self) -> Result<bool, CaptureError> {
        let mut samples = 0;
        let mut bytes = 0;

        // While the snapshot exceeds its memory limit, the piece goes on and the bus has to wait.
        while (samples < SAMPLES_PER_PIECE && bytes < BYTES_PER_PIECE)
            || self.snapshot_buffer.as_ref().is_some_and(SnapshotBuffer::is_backlogged)
        {
            let next = match &mut self.ring {
                Some(ring) => ring.pop_unwritten(),
                None => self.snapshot_buffer.as_mut().and_then(SnapshotBuffer::pop_unwritten),
            };
            let Some(BufferedSample { topic, store_id, sample, .. }) = next else { break };
            samples += 1;
            bytes += sample.payload.len();

            let Some(store_id) = store_id else {
                self.row_buffer.add(topic, &sample);
                continue;
            };
            let appended = persist(&self.shared, &mut || self.store.append(store_id, &sample))?;
            self.topics[topic].count(&sample, appended);
            if let Appended::At(seq) = appended {
                // Time in the snapshot buffer does not count as lag.
                self.topics[topic].end_batch(seq, now_ns());
            }
        }
        Ok(samples > 0)
    }
}
