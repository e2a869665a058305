//! A checkpoint: all processes run, writing pauses, and the sample counts are compared.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::Runner;
use super::slot::PROCESS_TIMEOUT;
use crate::node::Request;
use crate::stats::Snapshot;

/// Interval between polls of the readers.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Runner {
    /// Starts or resumes every process, waits until all writers reach all readers, pauses writing and audits. Returns whether the
    /// audit passed.
    pub fn checkpoint(&mut self) -> anyhow::Result<bool> {
        for slot in &mut self.slots {
            slot.resume = None;
            if slot.is_stopped() {
                slot.resume()?;
            }
            slot.start()?;
        }
        let passed = self
            .wait("all processes to start", |runner| runner.slots.iter().all(super::Slot::is_up))?
            && self.await_discovery()?
            && self.pause_writers(&Request::Hold)?
            && self.await_delivery()?
            && self.write_markers()?
            && self.await_delivery()?;
        let snapshots = self.snapshots();
        // A step that timed out also shows in the statistics.
        let failures = self.audit.check(&self.topics, &snapshots);
        self.report.failures.extend(failures);
        self.series.take(&self.slots, &self.store);
        self.report.row(&snapshots, &self.series, &self.audit);
        let writers: BTreeSet<String> = snapshots
            .iter()
            .flat_map(|snapshot| &snapshot.written)
            .map(|stats| stats.writer.clone())
            .collect();
        self.audit.keep(&writers);
        for slot in &mut self.slots {
            slot.request(&Request::Go(writers.clone()));
            slot.disturbed = false;
        }
        Ok(passed && self.report.failures.is_empty())
    }

    /// The state of every process, for the audit.
    fn snapshots(&self) -> Vec<Snapshot> {
        let snapshot = |slot: &super::Slot| {
            let (read, frozen) = slot.read().cloned().unwrap_or_default();
            Snapshot {
                name: slot.role.name.clone(),
                pid: slot.pid().unwrap_or_default(),
                shm: slot.role.shm,
                dds: slot.role.dds,
                disturbed: slot.disturbed,
                frozen,
                written: slot.written().cloned().unwrap_or_default(),
                read,
            }
        };
        self.slots.iter().map(snapshot).collect()
    }

    /// Polls the readers until each has received from each writer.
    fn await_discovery(&mut self) -> anyhow::Result<bool> {
        self.poll_readers_until("all writers to reach all readers", |runner| {
            runner.slots.iter().all(|reader| {
                let Some((reads, _)) = reader.read() else { return true };
                let writers =
                    runner.slots.iter().filter(|writer| writer.role.reaches(&reader.role));
                writers.filter_map(super::Slot::writers).all(|writers| {
                    reads.iter().all(|read| {
                        !runner.topics[read.topic].is_stream()
                            || read.tracks.contains_key(&writers[read.topic])
                    })
                })
            })
        })
    }

    /// Sends a request to the writers and waits for their statistics.
    fn pause_writers(&mut self, request: &Request) -> anyhow::Result<bool> {
        for slot in self.slots.iter_mut().filter(|slot| slot.role.writes) {
            slot.request(request);
        }
        self.wait("writers to pause", |runner| {
            runner.slots.iter().all(|slot| !slot.role.writes || slot.written().is_some())
        })
    }

    /// Writes one more sample of each topic, so that a loss at the end shows as a gap. A killed DDS-only process blocks writers
    /// until its lease expires.
    fn write_markers(&mut self) -> anyhow::Result<bool> {
        let deadline = Instant::now() + 2 * PROCESS_TIMEOUT;
        loop {
            let refused = self.audit.refused();
            if !self.pause_writers(&Request::Mark)? {
                return Ok(false);
            }
            if self.audit.refused() == refused {
                return Ok(true);
            }
            if Instant::now() > deadline {
                self.report.failures.push("writes still time out".to_owned());
                return Ok(false);
            }
            std::thread::sleep(5 * POLL_INTERVAL);
        }
    }

    /// Polls the readers until each has the last sample written.
    fn await_delivery(&mut self) -> anyhow::Result<bool> {
        self.poll_readers_until("the last samples to arrive", |runner| {
            runner.slots.iter().all(|reader| {
                let Some((reads, _)) = reader.read() else { return true };
                let writers =
                    runner.slots.iter().filter(|writer| writer.role.reaches(&reader.role));
                let all_stats = writers.filter_map(super::Slot::written).flatten();
                all_stats.into_iter().all(|stats| {
                    let Some(read) = reads.iter().find(|read| read.topic == stats.topic) else {
                        return true;
                    };
                    let topic = &runner.topics[stats.topic];
                    if !topic.is_stream() {
                        return stats.values.iter().all(|(p, v)| read.values.get(p) == Some(v));
                    }
                    let last = read.tracks.get(&stats.writer).map_or(0, |track| track.last);
                    !topic.is_reliable()
                        || last == stats.last
                        || runner.audit.is_refused(&stats.writer, stats.last)
                })
            })
        })
    }

    fn poll_readers_until(
        &mut self,
        what: &str,
        mut done: impl FnMut(&Self) -> bool,
    ) -> anyhow::Result<bool> {
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        loop {
            for slot in self.slots.iter_mut().filter(|slot| slot.role.reads) {
                slot.request(&Request::Stats);
            }
            let responded = self.wait("readers to report", |runner| {
                runner.slots.iter().all(|slot| !slot.role.reads || slot.read().is_some())
            })?;
            if !responded || done(self) {
                return Ok(responded);
            }
            if Instant::now() > deadline {
                self.report
                    .failures
                    .push(format!("timed out after {PROCESS_TIMEOUT:?} waiting for {what}"));
                return Ok(false);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn wait(&mut self, what: &str, mut done: impl FnMut(&Self) -> bool) -> anyhow::Result<bool> {
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        loop {
            self.poll();
            if !self.report.failures.is_empty() {
                return Ok(false);
            }
            if done(self) {
                return Ok(true);
            }
            if Instant::now() > deadline {
                self.report
                    .failures
                    .push(format!("timed out after {PROCESS_TIMEOUT:?} waiting for {what}"));
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}
