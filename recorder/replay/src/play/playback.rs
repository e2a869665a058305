//! The player's main loop: waits until each sample is due, and writes it.
//!
//! A *round* plays the plan once. It consists of *passes*: each reads from one position onwards,
//! with a thread that prefetches the samples, and a seek begins a new one. A pass first writes the
//! *latched* samples, the state that durable topics had at its start.
//!
//! Samples that are due together share datagrams through a [`WriteBatch`]. IMPORTANT: flush it
//! before every wait, or the samples in it are late by that wait.

use std::ops::ControlFlow;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

use tidewire_bus::{WriteBatch, WriteError, now_ns};
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::Order;

use super::Player;
use crate::error::ReplayError;
use crate::plan::Plan;
use crate::prefetch::{self, PREFETCH_CHUNKS, PrefetchedChunk};
use crate::publisher::{Publisher, has_cdr_header};
use crate::recordings::Recordings;

/// The pause between two attempts to write to a reader with a full queue, or to get a sample that
/// is not prefetched yet.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// Sleeping ends this long before a sample is due, and the player spins for the rest: in a virtual
/// machine one sleep in fifty ends a millisecond late.
const SPIN_MARGIN: Duration = Duration::from_micros(150);

/// Why a pass is over.
enum PassEnd {
    /// The round goes on at this recorded time.
    Seek(i64),
    /// All samples are played, or the replay was stopped.
    EndOfRound,
}

impl Player<'_> {
    /// Plays one round or, if it `loops`, one after another until the replay is stopped.
    pub(super) fn play_rounds(
        &mut self,
        recordings: &Recordings,
        plan: &Plan,
        loops: bool,
    ) -> Result<(), ReplayError> {
        loop {
            self.controller.reporter.progress.round += 1;
            self.play_round(recordings, plan)?;
            if !loops || self.controller.is_stopped() {
                return Ok(());
            }
        }
    }

    fn play_round(&mut self, recordings: &Recordings, plan: &Plan) -> Result<(), ReplayError> {
        let mut start = plan.times.start;
        self.pace.seek(start);
        while !self.controller.is_stopped() {
            match self.play_pass(recordings, plan, start)? {
                PassEnd::Seek(target) => start = target,
                PassEnd::EndOfRound => {
                    self.controller.end_bursts();
                    break;
                }
            }
        }
        Ok(())
    }

    /// Plays from `start` until the end, a stop or a seek.
    fn play_pass(
        &mut self,
        recordings: &Recordings,
        plan: &Plan,
        start: i64,
    ) -> Result<PassEnd, ReplayError> {
        std::thread::scope(|scope| {
            // The receiver is dropped before the scope joins the thread. That ends the thread if it
            // is not done.
            let (sender, chunks) = sync_channel(PREFETCH_CHUNKS);
            scope.spawn(move || prefetch::read(recordings, plan, start, &sender));
            self.play_chunks(&chunks, start, recordings.order())
        })
    }

    fn play_chunks(
        &mut self,
        chunks: &Receiver<PrefetchedChunk>,
        start: i64,
        order: Order,
    ) -> Result<PassEnd, ReplayError> {
        let mut has_reached_start = false;
        let batch = WriteBatch::begin();
        loop {
            let chunk = match self.next_chunk(chunks, &batch) {
                ControlFlow::Continue(chunk) => chunk?,
                ControlFlow::Break(end) => return Ok(end),
            };
            for item in chunk {
                let (track, sample) = match item {
                    Ok(track_sample) => track_sample,
                    Err(error) => {
                        self.damage.report(&error);
                        continue;
                    }
                };

                // Latched samples are written at once, even during a pause.
                let time = order.time(&sample.info);
                let is_latched = time < start;
                if !is_latched {
                    if !has_reached_start {
                        has_reached_start = true;
                        // The search for latched samples took time that is not part of the
                        // recording.
                        self.pace.seek(start);
                    }
                    if let ControlFlow::Break(end) = self.wait_until_due(time, &batch) {
                        return Ok(end);
                    }
                    self.tick_in_lockstep(time, &batch);
                }
                self.play_sample(track, &sample, &batch)?;
            }
        }
    }

    /// Waits for the prefetching thread, and executes commands meanwhile.
    fn next_chunk(
        &mut self,
        chunks: &Receiver<PrefetchedChunk>,
        batch: &WriteBatch,
    ) -> ControlFlow<PassEnd, PrefetchedChunk> {
        loop {
            if let Ok(chunk) = chunks.try_recv() {
                return ControlFlow::Continue(chunk);
            }

            batch.flush();
            match chunks.recv_timeout(RETRY_DELAY) {
                Ok(chunk) => return ControlFlow::Continue(chunk),
                Err(RecvTimeoutError::Timeout) => self.execute_commands()?,
                Err(RecvTimeoutError::Disconnected) => {
                    // All is played, but a seek that has come by now still counts.
                    self.execute_commands()?;
                    return ControlFlow::Break(PassEnd::EndOfRound);
                }
            }
        }
    }

    /// Polls the controller, and breaks if a stop or a seek ends the pass.
    fn execute_commands(&mut self) -> ControlFlow<PassEnd> {
        self.controller.poll(&mut self.pace);
        if self.controller.is_stopped() {
            return ControlFlow::Break(PassEnd::EndOfRound);
        }
        match self.controller.seek_target.take() {
            Some(target) => ControlFlow::Break(PassEnd::Seek(target)),
            None => ControlFlow::Continue(()),
        }
    }

    /// Waits until a sample of the recorded `time` is due, or is requested as a step during a
    /// pause.
    fn wait_until_due(&mut self, time: i64, batch: &WriteBatch) -> ControlFlow<PassEnd> {
        self.pace.set_next_sample(time);
        loop {
            self.execute_commands()?;

            if self.pace.is_paused() {
                if self.controller.take_step(&mut self.pace, time) {
                    return ControlFlow::Continue(());
                }
                batch.flush();
                // The controller ends every sleep in time for its next poll.
                self.controller.sleep(Duration::MAX);
                continue;
            }

            let due = self.pace.due(time);
            let now = Instant::now();
            if due <= now {
                // At an infinite rate all samples are due at once, so lateness means nothing.
                if self.pace.rate().is_finite() {
                    let late_ns = now.duration_since(due).as_nanos();
                    self.lateness.record(i64::try_from(late_ns).unwrap_or(i64::MAX));
                }
                return ControlFlow::Continue(());
            }

            batch.flush();
            let remaining = due.saturating_duration_since(Instant::now());
            match remaining.checked_sub(SPIN_MARGIN) {
                Some(sleep) => self.controller.sleep(sleep),
                None => std::hint::spin_loop(),
            }
        }
    }

    /// In lockstep, readers get the clock tick before the samples of that time.
    fn tick_in_lockstep(&mut self, time: i64, batch: &WriteBatch) {
        if let Some(lockstep) = &mut self.lockstep
            && let Some(clock) = &mut self.controller.clock
            && clock.needs_tick_before(time)
        {
            clock.publish(time, Instant::now());
            let clock_writer = clock.writer();
            batch.flush();
            lockstep.wait(&clock_writer, || self.controller.poll(&mut self.pace));
        }
    }

    /// Chooses the writer for a sample, and writes it unless it lacks its payload.
    fn play_sample(
        &mut self,
        track: usize,
        sample: &Sample,
        batch: &WriteBatch,
    ) -> Result<(), ReplayError> {
        let publisher = &mut self.publishers[track];
        // A row has no payload if it cannot be encoded. A dispose has none if its writer sent only
        // the key hash, which leaves the instance unknown.
        let may_lack_payload =
            publisher.track.is_table() || sample.info.state != InstanceState::Alive;
        if may_lack_payload && !has_cdr_header(&sample.payload) {
            publisher.summary.skipped += 1;
            return Ok(());
        }

        let kind = publisher.kind_of(sample);
        let writer = match publisher.find(kind) {
            Some(writer) => writer,
            None => {
                batch.flush();
                self.open_writer(track, kind)?
            }
        };

        // A new bridge is reported before it can get a sample.
        self.bridges.check()?;
        self.refusals.check(&self.publishers);
        self.write(track, writer, sample, batch)
    }

    /// Writes and counts a sample. Only a stop keeps it from waiting for a slow RELIABLE reader.
    #[inline]
    fn write(
        &mut self,
        track: usize,
        writer_index: usize,
        sample: &Sample,
        batch: &WriteBatch,
    ) -> Result<(), ReplayError> {
        let Publisher { writers, summary, .. } = &mut self.publishers[track];
        let writer = &writers[writer_index];
        loop {
            let time = if self.keep_timestamps { sample.info.source_time } else { now_ns() };
            match writer.forward(sample, time) {
                Ok(()) => break,
                Err(WriteError::Timeout { .. }) => {
                    // The attempt gives its sequence number back, so that readers count no loss.
                    writer.take_back();
                    if self.controller.is_stopped() {
                        return Ok(());
                    }
                    self.controller.poll(&mut self.pace);
                    batch.flush();
                    std::thread::sleep(RETRY_DELAY);
                }
                Err(source) => {
                    return Err(ReplayError::Write { topic: summary.topic.clone(), source });
                }
            }
        }

        summary.samples += 1;
        summary.bytes += sample.payload.len() as u64;
        self.controller.reporter.progress.samples += 1;

        if let Some(lockstep) = &mut self.lockstep {
            batch.flush();
            lockstep.wait(writer, || self.controller.poll(&mut self.pace));
        }
        Ok(())
    }
}
