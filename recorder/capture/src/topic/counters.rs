//! Tracks how far the samples of a topic have come, for its statistics and its writers' receipts.
//!
//! A sample is *recorded* once the store has taken it and given it a `seq`, a sequence number in
//! the journal. It is *acknowledged* once the journal is synced up to that number. Times are ns
//! since the Unix epoch.

use tidewire_bus::now_ns;
use tidewire_idl::Sample;

use super::TopicRecorder;

/// A journal sequence number that always counts as synced, for what need not wait for this disk.
pub(crate) const NO_SYNC_NEEDED: u64 = 0;

/// What has become of a sample that was handed to the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appended {
    /// The sample is on disk once the journal is synced up to this sequence number.
    At(u64),
    /// The sample is buffered, and is counted when it is written.
    Later,
    /// The sample can never be stored.
    Rejected,
}

/// Samples that are recorded and not acknowledged yet.
pub(super) struct UnsyncedBatch {
    seq: u64,
    /// How many samples the topic had recorded at the end of the batch.
    recorded_total: u64,
    last_received: i64,
}

impl TopicRecorder {
    /// Counts a sample by the outcome of its append.
    pub(crate) fn count(&mut self, sample: &Sample, appended: Appended) {
        let receipt_seq = match appended {
            Appended::At(seq) => {
                self.stats.recorded += 1;
                self.stats.bytes += sample.payload.len() as u64;
                seq
            }
            // A receipt covers a rejected sample, too, since sending it again would not help.
            Appended::Rejected => {
                self.stats.rejected += 1;
                NO_SYNC_NEEDED
            }
            Appended::Later => return,
        };
        if let Some(receipts) = &mut self.receipts {
            receipts.add(&sample.info, receipt_seq);
        }
    }

    /// Counts a sample that is rejected on arrival, before it is handed to the recording.
    pub(super) fn count_rejected_on_arrival(&mut self) {
        self.stats.received += 1;
        self.stats.rejected += 1;
    }

    /// Notes that all samples counted so far are on disk once the journal is synced up to `seq`.
    pub(crate) fn end_batch(&mut self, seq: u64, last_received: i64) {
        let recorded_total = self.stats.recorded;
        self.unsynced.push_back(UnsyncedBatch { seq, recorded_total, last_received });
        self.stats.lag_ns = now_ns() - last_received;
    }

    /// Acknowledges the samples that the journal has synced by `now`.
    pub(crate) fn acknowledge(&mut self, synced_seq: u64, now: i64) {
        if let Some(receipts) = &mut self.receipts {
            receipts.acknowledge(synced_seq);
        }

        while let Some(batch) = self.unsynced.pop_front_if(|batch| batch.seq <= synced_seq) {
            if let Some(stopwatch) = &self.disk_latency {
                let samples = batch.recorded_total - self.stats.acknowledged;
                stopwatch.note(now - batch.last_received, samples);
            }
            self.stats.acknowledged = batch.recorded_total;
        }
    }

    /// Brings the statistics up to date that are not counted sample by sample.
    pub(crate) fn update_stats(&mut self, synced_seq: u64) {
        self.acknowledge(synced_seq, now_ns());

        let filtered_in_readers: u64 =
            self.recorded_readers().iter().map(|class| class.reader.filtered()).sum();
        let throttled = self.throttle.as_ref().map_or(0, |throttle| throttle.dropped);
        self.stats.filtered = filtered_in_readers + self.filtered_in_recorder + throttled;

        if self.handover.is_none() {
            self.lost_by_former_readers += self.interrupted_writers.take_missed(&self.readers);
        }
        let lost_on_bus: u64 =
            self.recorded_readers().iter().map(|class| class.reader.lost()).sum();
        self.stats.lost =
            lost_on_bus + self.lost_by_former_readers + self.lost_in_cluster + self.abandoned;

        self.stats.latency = self.latency.summary();
    }
}
