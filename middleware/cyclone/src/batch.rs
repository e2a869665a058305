//! Batches small samples into one packet, if LATENCY_BUDGET allows the delay.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use cyclors::{dds_entity_t, dds_return_t, ddsi_serdata, ddsi_sertype};
use tidewire_qos::Qos;

use crate::packer::Packer;
use crate::shared::{Message, Shared};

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
    waiting: AtomicBool,
}

impl Batch {
    /// How long a writer with these policies may delay samples: half its latency budget. `None` if it does not batch.
    pub fn budget(qos: &Qos) -> Option<Duration> {
        let budget = qos.latency_budget.to_std().unwrap_or(MAX_DELAY).min(MAX_DELAY) / 2;
        (!budget.is_zero()).then_some(budget)
    }

    /// # Safety
    /// As for [`Packer::new`].
    pub unsafe fn new(
        writer: dds_entity_t,
        ty: *const ddsi_sertype,
        budget: Duration,
    ) -> Arc<Self> {
        // SAFETY: the caller guarantees it.
        let packer = unsafe { Packer::new(ty) };
        Arc::new(Self { writer, packer, budget, waiting: AtomicBool::new(false) })
    }

    /// Writes a sample, which is flushed within the budget.
    ///
    /// # Safety
    /// As for [`Packer::write`].
    pub unsafe fn write(
        self: &Arc<Self>,
        serdata: *mut ddsi_serdata,
        shared: &Shared,
    ) -> dds_return_t {
        // SAFETY: the caller guarantees it.
        let result = unsafe { self.packer.write(self.writer, serdata) };
        // It may be in the packet even if local delivery failed.
        if !self.waiting.swap(true, Ordering::AcqRel) {
            shared.post(Message::Flush(Instant::now() + self.budget, self.clone()));
        }
        result
    }

    pub fn flush(&self) {
        // Before the flush, so that a later write schedules another.
        self.waiting.store(false, Ordering::Release);
        self.packer.flush();
    }

    /// Flushes without blocking, for the event thread. Returns false if the writer is busy.
    fn try_flush(&self) -> bool {
        self.waiting.store(false, Ordering::Release);
        let flushed = self.packer.try_flush();
        if !flushed {
            self.waiting.store(true, Ordering::Release);
        }
        flushed
    }

    /// Sends the pending samples, and rejects further writes.
    pub fn close(&self) {
        self.packer.close();
    }
}

/// What the event thread has to flush, and when.
#[derive(Default)]
pub(crate) struct Due(Vec<(Instant, Arc<Batch>)>);

impl Due {
    pub fn add(&mut self, at: Instant, batch: Arc<Batch>) {
        self.0.push((at, batch));
    }

    pub fn next(&self) -> Option<Instant> {
        self.0.iter().map(|(at, _)| *at).min()
    }

    pub fn flush(&mut self) {
        let now = Instant::now();
        self.0.retain_mut(|(at, batch)| {
            if *at > now {
                return true;
            }
            // A writer that blocks on readers has flushed before it did.
            *at = now + RETRY_DELAY;
            !batch.try_flush()
        });
    }
}
