//! Takes samples from a reader's queue in order, and reports the reader's progress to its writers.
//!
//! The reader reports two things in its slot of the presence file:
//!
//! - It has *mapped* the publishers up to a generation, the domain's count of changes. Any poll
//!   maps them. Until then, a full queue drops samples instead of blocking their writer.
//! - It is *drained* up to an epoch, the participant's count of wake-ups: it has taken all that was
//!   sent before. Writers wait for that before they give up a publisher's memory.

use iceoryx2::port::ReceiveError;
use tidewire_idl::Guid;

use super::ShmReader;
use super::arrivals::ArrivalVerdict;
use crate::error::ShmError;
use crate::sample::DetachedSample;
use crate::service::MAX_BORROWED;

/// After this many empty polls a reader reports again that it is drained, because the epoch wraps.
const POLLS_PER_REPORT: u32 = 1 << 20;

impl ShmReader {
    /// Takes the next sample, if there is one, and makes the reports that are due.
    #[inline(always)]
    pub(super) fn poll(&mut self) -> Result<Option<DetachedSample>, Box<ShmError>> {
        let generation = self.port.context().control.generation();
        // The domain may have changed: a new writer may have memory to map, or a writer may be
        // waiting for us to drain.
        let has_domain_changed = generation != self.drained_generation;
        let mut epoch_to_report = has_domain_changed.then(|| self.epoch());

        loop {
            let received = self.receive()?;
            if epoch_to_report.is_some() && generation != self.mapped_generation {
                self.report_mapped(generation);
            }
            if received.is_some() {
                self.has_taken_since_drained = true;
                return Ok(received);
            }

            // The queue is empty.
            if let Some(epoch) = epoch_to_report {
                self.report_drained(generation, epoch);
                return Ok(None);
            }
            self.empty_polls = self.empty_polls.wrapping_add(1);
            let is_report_due =
                self.has_taken_since_drained || self.empty_polls.is_multiple_of(POLLS_PER_REPORT);
            if !is_report_due {
                return Ok(None);
            }
            // The report needs a second poll, after the epoch was read.
            epoch_to_report = Some(self.epoch());
        }
    }

    /// The participant's epoch. It must be read before the poll that finds the queue empty, so that
    /// it does not cover a sample that is sent later.
    fn epoch(&self) -> u32 {
        self.port.context().presence.wake_words().epoch()
    }

    /// Reports that the publishers of `generation` are mapped.
    #[cold]
    fn report_mapped(&mut self, generation: u64) {
        self.mapped_generation = generation;
        if let Some(slot) = &self.slot {
            slot.slot().set_mapped_generation(generation);
        }
    }

    /// Reports that the queue was empty in `epoch`.
    #[cold]
    fn report_drained(&mut self, generation: u64, epoch: u32) {
        self.has_taken_since_drained = false;
        self.drained_generation = generation;
        if let Some(slot) = &self.slot {
            slot.slot().set_drained(epoch);
        }
        self.arrivals.prune(&self.port.context().peers, self.topic_hash);
    }

    /// The size of the largest table of writers, for tests that departed ones are forgotten.
    #[doc(hidden)]
    pub fn remembered(&self) -> usize {
        self.arrivals.largest_table_len()
    }

    /// The next sample in its writer's order.
    #[inline(always)]
    fn receive(&mut self) -> Result<Option<DetachedSample>, Box<ShmError>> {
        if self.reorder_buffer.is_empty() {
            let (received, is_early) =
                self.receive_any().map_err(|error| self.receive_error(error))?;
            match received {
                Some(sample) if is_early => self.reorder_buffer.defer(sample),
                received => return Ok(received),
            }
        }
        self.receive_in_order()
    }

    /// Receives while the reorder buffer holds samples.
    #[cold]
    fn receive_in_order(&mut self) -> Result<Option<DetachedSample>, Box<ShmError>> {
        loop {
            if let Some(sample) = self.reorder_buffer.pop() {
                let meta = sample.meta();
                self.arrivals.record_live(Guid(meta.writer), meta.sequence);
                return Ok(Some(sample));
            }

            match self.receive_any() {
                Ok((Some(sample), is_early)) if is_early => self.reorder_buffer.defer(sample),
                Ok((Some(sample), _)) => {
                    let writer = Guid(sample.meta().writer);
                    self.reorder_buffer.release_following(writer, self.arrivals.live_gaps());
                    return Ok(Some(sample));
                }
                Ok((None, _)) if self.reorder_buffer.is_empty() => return Ok(None),
                // The queue is empty, so what the deferred samples wait for is lost.
                Ok((None, _)) => self.reorder_buffer.release_all(),
                // No further sample can be borrowed while the deferred ones are held.
                Err(ReceiveError::ExceedsMaxBorrows) if !self.reorder_buffer.is_empty() => {
                    self.reorder_buffer.release_all();
                }
                Err(error) => return Err(self.receive_error(error)),
            }
        }
    }

    /// The next sample of any publisher, and whether it is early. An early sample may have
    /// overtaken others of its writer. It belongs in the reorder buffer, and is not recorded yet.
    #[inline(always)]
    fn receive_any(&mut self) -> Result<(Option<DetachedSample>, bool), ReceiveError> {
        let mut is_early = false;
        let received = self.port.receive(|header| {
            let verdict =
                self.arrivals.judge(header, self.port.context(), self.topic_hash, &self.spec.qos);
            is_early = verdict == ArrivalVerdict::Defer;
            verdict != ArrivalVerdict::Discard
        })?;
        Ok((received, is_early))
    }

    #[cold]
    fn receive_error(&self, error: ReceiveError) -> Box<ShmError> {
        Box::new(match error {
            ReceiveError::ExceedsMaxBorrows => {
                ShmError::TooManyBorrowed { topic: self.spec.topic.clone(), limit: MAX_BORROWED }
            }
            error => ShmError::Backend {
                action: format!("taking from `{}`", self.spec.topic),
                detail: format!("{error:?}"),
            },
        })
    }
}
