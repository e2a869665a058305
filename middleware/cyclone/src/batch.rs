//! Batches small samples into one packet, if LATENCY_BUDGET allows the delay.
//!
//! The writing thread sends a packet when it is full. For one that does not fill up, the first
//! sample schedules a flush on the participant's event thread.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cyclors::{dds_entity_t, dds_return_t, ddsi_serdata, ddsi_sertype};
use tidewire_qos::Qos;

use crate::packer::Packer;
use crate::shared::{EventMessage, ParticipantState};

/// Longest time a sample waits for others, however large the budget is.
const MAX_DELAY: Duration = Duration::from_millis(100);

/// The delay before retrying the flush of a busy writer.
const RETRY_DELAY: Duration = Duration::from_millis(1);

/// A writer whose samples may wait for others until the packet is full or their budget is spent.
pub(crate) struct Batch {
    writer: dds_entity_t,
    packer: Packer,
    budget: Duration,
    /// Whether the event thread knows that samples wait.
    is_flush_scheduled: AtomicBool,
}

impl Batch {
    /// How long a writer with these policies may delay samples: half its latency budget. `None` if
    /// it does not batch.
    pub fn budget(qos: &Qos) -> Option<Duration> {
        let budget = qos.latency_budget.to_std().unwrap_or(MAX_DELAY).min(MAX_DELAY) / 2;
        (!budget.is_zero()).then_some(budget)
    }

    /// Creates the batch of `writer`, whose samples wait for at most `budget`.
    ///
    /// # Safety
    /// `ty` is the type of the writer's topic, and its domain lives until the batch is closed.
    pub unsafe fn new(
        writer: dds_entity_t,
        ty: *const ddsi_sertype,
        budget: Duration,
    ) -> Arc<Self> {
        // SAFETY: the caller guarantees it.
        let packer = unsafe { Packer::new(ty) };
        Arc::new(Self { writer, packer, budget, is_flush_scheduled: AtomicBool::new(false) })
    }

    /// Writes a sample, which is flushed within the budget.
    ///
    /// # Safety
    /// `serdata` has the writer's type, and belongs to Cyclone from now on, whatever the result.
    pub unsafe fn write(
        self: &Arc<Self>,
        serdata: *mut ddsi_serdata,
        shared: &ParticipantState,
    ) -> dds_return_t {
        // SAFETY: the caller guarantees it.
        let result = unsafe { self.packer.write(self.writer, serdata) };
        // The result does not matter here: the sample may be in the packet even if local delivery
        // failed.
        if !self.is_flush_scheduled.swap(true, Ordering::AcqRel) {
            let flush = ScheduledFlush { due: Instant::now() + self.budget, batch: self.clone() };
            shared.post(EventMessage::Flush(flush));
        }
        result
    }

    /// Sends the pending samples now.
    pub fn flush(&self) {
        // The flag is cleared before the flush, so that a later write schedules another.
        self.is_flush_scheduled.store(false, Ordering::Release);
        self.packer.flush();
    }

    /// Flushes without blocking, for the event thread. Returns false if the writer is busy.
    fn try_flush(&self) -> bool {
        self.is_flush_scheduled.store(false, Ordering::Release);
        let flushed = self.packer.try_flush();
        if !flushed {
            self.is_flush_scheduled.store(true, Ordering::Release);
        }
        flushed
    }

    /// Sends the pending samples, and rejects further writes.
    pub fn close(&self) {
        self.packer.close();
    }
}

/// The batches that the event thread has to flush.
#[derive(Default)]
pub(crate) struct FlushSchedule(Vec<ScheduledFlush>);

pub(crate) struct ScheduledFlush {
    due: Instant,
    batch: Arc<Batch>,
}

impl FlushSchedule {
    pub fn add(&mut self, flush: ScheduledFlush) {
        self.0.push(flush);
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.0.iter().map(|flush| flush.due).min()
    }

    /// Flushes and removes the batches that are due. Those of busy writers are rescheduled.
    pub fn flush_due(&mut self) {
        let now = Instant::now();
        self.0.retain_mut(|flush| {
            if flush.due > now {
                return true;
            }
            if flush.batch.try_flush() {
                return false;
            }
            // The delay does no harm if the writer is blocked on readers: it has flushed before it
            // blocked.
            flush.due = now + RETRY_DELAY;
            true
        });
    }
}
