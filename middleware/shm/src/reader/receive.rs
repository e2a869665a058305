//! Takes samples from the queue, and publishes when it is drained.

use iceoryx2::port::ReceiveError;
use tidewire_idl::Guid;

use super::ShmReader;
use crate::error::ShmError;
use crate::reorder::is_early;
use crate::routes::{find_writer, writer_matches};
use crate::sample::{Pick, Taken};
use crate::service::MAX_BORROWED;

/// After this many empty polls a reader publishes again that it is drained, because the published
/// epoch wraps.
const REPUBLISH_POLLS: u32 = 1 << 20;

impl ShmReader {
    #[inline(always)]
    pub(super) fn next(&mut self) -> Result<Option<Taken>, Box<ShmError>> {
        let generation = self.port.shared().control.generation();
        // The domain may have changed: a new writer may have memory to map, or a writer may be
        // waiting for us to drain.
        let mut pending_epoch = (generation != self.settled).then(|| self.epoch());
        loop {
            let received = self.receive()?;
            if pending_epoch.is_some() && generation != self.attached {
                self.attach(generation);
            }
            if received.is_some() {
                self.took = true;
                return Ok(received);
            }
            if let Some(epoch) = pending_epoch {
                self.settle(generation, epoch);
                return Ok(None);
            }
            self.idle = self.idle.wrapping_add(1);
            if !self.took && !self.idle.is_multiple_of(REPUBLISH_POLLS) {
                return Ok(None);
            }
            // Publishing that the queue is drained needs a second poll.
            pending_epoch = Some(self.epoch());
        }
    }

    /// Read before polling: a sample sent later advances the epoch.
    fn epoch(&self) -> u32 {
        self.port.shared().own.wake().epoch()
    }

    /// Publishes that the publishers of `generation` are mapped.
    #[cold]
    fn attach(&mut self, generation: u64) {
        self.attached = generation;
        if let Some(slot) = &self.slot {
            slot.slot().set_attached(generation);
        }
    }

    /// Publishes that the queue was empty in `epoch`.
    #[cold]
    fn settle(&mut self, generation: u64, epoch: u32) {
        self.took = false;
        self.settled = generation;
        if let Some(slot) = &self.slot {
            slot.slot().set_drained(epoch);
        }
        if self.prune.is_exceeded(self.compatible.len()) {
            self.forget();
        }
    }

    /// Forgets departed writers. The queue is empty, so no sample of theirs can follow.
    fn forget(&mut self) {
        let peers = &self.port.shared().peers;
        self.compatible.retain(|writer, _| find_writer(peers, self.topic, *writer).is_some());
        self.gaps.retain(|writer| self.compatible.contains_key(writer));
        self.history_gaps.retain(|writer| self.compatible.contains_key(writer));
        self.sources
            .retain(|source| self.compatible.keys().any(|writer| writer.prefix() == *source));
        self.prune.reset(self.compatible.len());
    }

    #[doc(hidden)]
    pub fn remembered(&self) -> usize {
        self.compatible.len().max(self.gaps.writers()).max(self.sources.len())
    }

    #[inline(always)]
    fn receive(&mut self) -> Result<Option<Taken>, Box<ShmError>> {
        if self.order.is_empty() {
            let (received, early) = self.receive_any().map_err(|error| self.explain(error))?;
            match received {
                Some(sample) if early => self.order.defer(sample),
                received => return Ok(received),
            }
        }
        self.receive_in_order()
    }

    /// Receives while the reorder buffer holds samples.
    #[cold]
    fn receive_in_order(&mut self) -> Result<Option<Taken>, Box<ShmError>> {
        loop {
            if let Some(sample) = self.order.pop() {
                let meta = sample.meta();
                self.lost +=
                    self.history_gaps.live(&mut self.gaps, Guid(meta.writer), meta.sequence);
                return Ok(Some(sample));
            }
            match self.receive_any() {
                Ok((Some(sample), true)) => self.order.defer(sample),
                Ok((Some(sample), false)) => {
                    self.order.follow(Guid(sample.meta().writer), &self.gaps);
                    return Ok(Some(sample));
                }
                Ok((None, _)) if self.order.is_empty() => return Ok(None),
                // The queue is empty, or no more samples can be borrowed.
                Ok((None, _)) => self.order.release(),
                Err(ReceiveError::ExceedsMaxBorrows) if !self.order.is_empty() => {
                    self.order.release();
                }
                Err(error) => return Err(self.explain(error)),
            }
        }
    }

    /// The next sample of any publisher, and whether it is too early, in which case it is not counted yet.
    #[inline(always)]
    fn receive_any(&mut self) -> Result<(Option<Taken>, bool), ReceiveError> {
        let Self { spec, topic, port: own, gaps, lost, sources, compatible, last_source, .. } =
            self;
        let mut early = false;
        let history_gaps = &mut self.history_gaps;
        let received = own.receive(|meta| {
            let Some(meta) = meta else {
                *lost += 1;
                return Pick::Drop;
            };
            // The usual case first: the next sample of the same writer.
            if meta.is_live() && gaps.follows(Guid(meta.writer), meta.sequence) {
                return Pick::Take;
            }
            let (meta, since) = (meta.read(), meta.since());
            let matches = *compatible.entry(meta.writer).or_insert_with(|| {
                if own.shared().is_ignored(meta.writer.prefix()) {
                    return false;
                }
                // A departed writer's policies are unknown, so accept its samples.
                writer_matches(&own.shared().peers, *topic, meta.writer, &spec.qos).unwrap_or(true)
            });
            if !matches {
                return Pick::Drop;
            }
            let source = meta.writer.prefix();
            if *last_source != Some(source) {
                *last_source = Some(source);
                if sources.insert(source) {
                    own.shared().peers.remember(&source);
                }
            }
            if meta.is_history() {
                *lost += history_gaps.history(gaps, &meta);
            } else {
                early = is_early(since, gaps.last(meta.writer));
                if !early {
                    *lost += history_gaps.live(gaps, meta.writer, meta.sequence);
                }
            }
            Pick::Take
        })?;
        Ok((received, early))
    }

    #[cold]
    fn explain(&self, error: ReceiveError) -> Box<ShmError> {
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
