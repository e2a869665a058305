//! A checkpoint of the soak test: all processes run, writing pauses, and the sample counts are
//! compared.
//!
//! A step that fails has recorded why in the runner's report. The audit runs even then.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Runner;
use super::slot::{PROCESS_TIMEOUT, Slot};
use crate::node::Request;
use crate::stats::{ReaderStats, Snapshot, WriterStats};

/// Interval between polls of the readers.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A step could not finish. The reason is among the report's failures.
struct StepFailed;

/// A condition on one reader and a writing process that reaches it.
type PairCondition = fn(&Runner, &ReaderStats, &Slot) -> bool;

impl Runner {
    /// Starts or resumes every process, lets all samples arrive, and audits. Returns whether the
    /// audit passed.
    pub fn checkpoint(&mut self) -> anyhow::Result<bool> {
        for slot in &mut self.slots {
            slot.recover_at = None;
            if slot.is_stopped() {
                slot.resume()?;
            }
            slot.start()?;
        }
        let has_settled = self.settle().is_ok();

        // A step that timed out also shows in the statistics.
        let snapshots: Vec<Snapshot> = self.slots.iter().map(snapshot).collect();
        let failures = self.audit.check(&self.topics, &snapshots);
        self.report.failures.extend(failures);
        self.resources.measure(&self.slots, &self.shm_files);
        self.report.add_audit(&snapshots, &self.resources, &self.audit);

        self.resume_writing(&snapshots);
        Ok(has_settled && self.report.failures.is_empty())
    }

    /// Pauses the writers, and waits until no sample is on its way.
    fn settle(&mut self) -> Result<(), StepFailed> {
        self.wait_for_all("all processes to start", Slot::is_up)?;
        self.poll_readers_until("all writers to reach all readers", Self::has_heard_from)?;
        self.ask_writers(&Request::PauseWriters)?;
        self.await_delivery()?;
        self.write_markers()?;
        self.await_delivery()
    }

    /// Begins the next period, in which everyone has forgotten the writers that have exited.
    fn resume_writing(&mut self, snapshots: &[Snapshot]) {
        let all_stats = snapshots.iter().flat_map(|snapshot| &snapshot.written);
        let living: BTreeSet<String> = all_stats.map(|stats| stats.writer.clone()).collect();
        self.audit.retain_writers(&living);
        for slot in &mut self.slots {
            slot.request(&Request::Resume(living.clone()));
            slot.disturbed = false;
        }
    }

    /// Sends a request to the writers and waits for their statistics.
    fn ask_writers(&mut self, request: &Request) -> Result<(), StepFailed> {
        for slot in self.slots.iter_mut().filter(|slot| slot.role.writes) {
            slot.request(request);
        }
        self.wait_for_all("writers to pause", |slot| {
            !slot.role.writes || slot.writer_stats().is_some()
        })
    }

    /// Writes one more sample of each topic, so that a loss at the end shows as a gap. Repeats that
    /// until no write times out, since a killed DDS-only process blocks writers until its lease
    /// expires.
    fn write_markers(&mut self) -> Result<(), StepFailed> {
        let deadline = Instant::now() + 2 * PROCESS_TIMEOUT;
        loop {
            let refused_before = self.audit.refused();
            self.ask_writers(&Request::WriteMarkers)?;
            if self.audit.refused() == refused_before {
                return Ok(());
            }
            if Instant::now() > deadline {
                self.report.failures.push("writes still time out".to_owned());
                return Err(StepFailed);
            }
            std::thread::sleep(5 * POLL_INTERVAL);
        }
    }

    fn await_delivery(&mut self) -> Result<(), StepFailed> {
        self.poll_readers_until("the last samples to arrive", Self::has_caught_up_with)
    }

    /// Whether a reader has any sample of a writing process. Only readers of streams track that.
    fn has_heard_from(&self, read: &ReaderStats, writer: &Slot) -> bool {
        let Some(guids) = writer.writers() else { return true };
        !self.topics[read.topic].is_stream() || read.tracks.contains_key(&guids[read.topic])
    }

    /// Whether a reader has nothing more to expect from a paused writing process.
    fn has_caught_up_with(&self, read: &ReaderStats, writer: &Slot) -> bool {
        let Some(all_stats) = writer.writer_stats() else { return true };
        let written: &WriterStats = &all_stats[read.topic];
        let topic = &self.topics[read.topic];
        if !topic.is_stream() {
            return written
                .values
                .iter()
                .all(|(point, value)| read.values.get(point) == Some(value));
        }

        let last_read = read.tracks.get(&written.writer).map_or(0, |track| track.last);
        !topic.is_reliable()
            || last_read == written.last
            || self.audit.is_refused(&written.writer, written.last)
    }

    fn holds_for_all_pairs(&self, condition: PairCondition) -> bool {
        self.slots.iter().all(|reader| {
            let Some(report) = reader.readers_report() else { return true };
            let mut writers = self.slots.iter().filter(|writer| writer.role.reaches(&reader.role));
            writers.all(|writer| report.by_topic.iter().all(|read| condition(self, read, writer)))
        })
    }

    /// Requests the readers' statistics until `condition` holds for all of them.
    fn poll_readers_until(
        &mut self,
        what: &str,
        condition: PairCondition,
    ) -> Result<(), StepFailed> {
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        loop {
            for slot in self.slots.iter_mut().filter(|slot| slot.role.reads) {
                slot.request(&Request::ReportReaders);
            }
            self.wait_for_all("readers to report", |slot| {
                !slot.role.reads || slot.readers_report().is_some()
            })?;
            if self.holds_for_all_pairs(condition) {
                return Ok(());
            }
            self.check_deadline(deadline, what)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Handles messages until every process is ready, or any has failed.
    fn wait_for_all(&mut self, what: &str, is_ready: fn(&Slot) -> bool) -> Result<(), StepFailed> {
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        loop {
            self.poll();
            if !self.report.failures.is_empty() {
                return Err(StepFailed);
            }
            if self.slots.iter().all(is_ready) {
                return Ok(());
            }
            self.check_deadline(deadline, what)?;
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn check_deadline(&mut self, deadline: Instant, what: &str) -> Result<(), StepFailed> {
        if Instant::now() > deadline {
            let failure = format!("timed out after {PROCESS_TIMEOUT:?} waiting for {what}");
            self.report.failures.push(failure);
            return Err(StepFailed);
        }
        Ok(())
    }
}

/// The state of a process, for the audit.
fn snapshot(slot: &Slot) -> Snapshot {
    let readers = slot.readers_report().cloned().unwrap_or_default();
    Snapshot {
        name: slot.role.name.clone(),
        pid: slot.pid().unwrap_or_default(),
        shm: slot.role.shm,
        dds: slot.role.dds,
        disturbed: slot.disturbed,
        frozen: readers.longest_pause,
        written: slot.writer_stats().cloned().unwrap_or_default(),
        read: readers.by_topic,
    }
}
