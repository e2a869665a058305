//! Puts the history from durability services before a reader's live samples.
//!
//! The [`HistoryClient`] fetches the history. While it is arriving, takes return nothing, and live
//! samples from shared memory are *parked*: copied into the queue that DDS samples wait in. The
//! queue is then rebuilt with the history first, as if everything had arrived in that order.

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use tidewire_idl::KeyHash;
use tidewire_transport::now_ns;

use super::change::ChangeHeader;
use super::core::{ReaderCore, TakeState};
use super::incoming::IncomingSamples;
use super::policy_filters::{FilterVerdict, PolicyFilters};
use super::queued::{FilterState, QueuedSample};
use super::take::BoxedError;
use crate::durable::{HistoryClient, HistoryProgress};
use crate::error::ReadError;

/// How many samples may be queued while history is pending. Beyond that, local writers block.
const MAX_WITHHELD_SAMPLES: usize = 65_536;

impl ReaderCore {
    /// Takes history from the durability services. Returns true while live samples are withheld.
    pub(super) fn receive_history(&self, state: &mut TakeState) -> Result<bool, BoxedError> {
        let Some(history_client) = &self.incoming.history_client else { return Ok(false) };
        if !history_client.is_open() {
            return Ok(false);
        }
        match history_client.poll(&self.participant, &self.participant.services) {
            HistoryProgress::NoService => Ok(false),
            HistoryProgress::Pending => {
                self.park_up_to(MAX_WITHHELD_SAMPLES, state)?;
                Ok(true)
            }
            HistoryProgress::Complete(history) => {
                self.park_up_to(MAX_WITHHELD_SAMPLES, state)?;
                self.incoming.prepend_history(history, history_client);
                Ok(false)
            }
        }
    }

    /// Decides whether the next take must go through the queue: while that has samples, or a
    /// service may send history.
    pub(super) fn update_take_path(&self) {
        self.takes_via_queue.store(self.incoming.has_queued(), Ordering::SeqCst);
        // This comes second: a service discovered meanwhile has either set the flag or is seen
        // here.
        if self.incoming.awaits_history()
            && !self.participant.services.alive(&self.participant).is_empty()
        {
            self.takes_via_queue.store(true, Ordering::SeqCst);
        }
    }

    /// Waits until the durability services have sent the complete history.
    pub fn wait_for_historical_data(&self, timeout: Duration) -> Result<bool, ReadError> {
        let Some(history_client) = &self.incoming.history_client else { return Ok(true) };
        let poll_history = || {
            let mut state = self.state.lock();
            self.receive_history(&mut state).map_err(|error| *error)?;
            self.update_take_path();
            Ok((!history_client.is_open()).then_some(()))
        };
        Ok(self.retry_until(timeout, poll_history)?.is_some())
    }
}

impl IncomingSamples {
    pub fn awaits_history(&self) -> bool {
        self.history_client.as_ref().is_some_and(HistoryClient::is_open)
    }

    pub fn is_withholding_live(&self) -> bool {
        self.history_client.as_ref().is_some_and(HistoryClient::is_withholding_live)
    }

    /// Records a live sample. Returns false if it was already delivered as history.
    pub fn record_live(&self, change: &ChangeHeader, payload: &[u8]) -> bool {
        match &self.history_client {
            Some(history_client) => history_client.record_live(change, payload),
            None => true,
        }
    }

    /// Tells the history client that a recorded live sample was filtered out, and so was never seen
    /// by the application.
    pub fn discount(&self, key: &KeyHash) {
        if let Some(history_client) = &self.history_client {
            history_client.discount(key);
        }
    }

    /// Counts a discounted sample again, because it will be delivered after all.
    pub fn recount(&self, key: &KeyHash) {
        if let Some(history_client) = &self.history_client {
            history_client.recount(key);
        }
    }

    /// Whether arriving samples are filtered only after the pending history.
    pub fn filters_after_history(&self) -> bool {
        self.is_withholding_live() && !self.shared_filters.filters_on_arrival()
    }

    /// Filters the history, then filters the live samples behind it again.
    fn filter_history(
        &self,
        filters: &mut PolicyFilters,
        history: &mut [QueuedSample],
        live: &mut [QueuedSample],
    ) {
        let Some(participant) = self.participant() else { return };
        // `filters` have seen the live samples, and would reject the history as too old.
        let mut replay = filters.fresh_copy();
        let writers = self.strength_lookup(&participant);
        let now = now_ns();

        let live = live.iter_mut().filter(|queued| queued.counts_in_depth());
        let mut samples: Vec<&mut QueuedSample> = history.iter_mut().chain(live).collect();
        for index in 0..samples.len() {
            let (earlier, rest) = samples.split_at_mut(index);
            let queued = &mut *rest[0];
            match replay.pass(&queued.change(), now, &writers) {
                FilterVerdict::Passes => {
                    queued.filter_state = FilterState::Passed;
                    if queued.is_end() {
                        pass_held_sample(&mut replay, queued, earlier);
                    }
                }
                FilterVerdict::Filtered => queued.filter_state = FilterState::Filtered,
                FilterVerdict::TooSoon => {
                    queued.filter_state = FilterState::Filtered;
                    replay.hold(queued.clone(), now);
                }
            }
        }
        filters.merge_history(replay);
    }

    /// Inserts history before the queued samples, under the same depth.
    pub fn prepend_history(&self, mut history: Vec<QueuedSample>, history_client: &HistoryClient) {
        history.retain(|QueuedSample { sample, .. }| {
            self.passes_content_filter(sample.state, &sample.payload)
        });

        // The filters are locked before the queue, so that every recorded sample is already in it.
        let mut filters = self.shared_filters.lock_for_arrival();
        let mut arrivals = self.arrivals.lock();
        let mut live: Vec<QueuedSample> = arrivals.queue.samples.drain(..).flatten().collect();
        let count_before = live.len();

        let live_counts = count_by_instance(&live);
        let queued_count = |key: &KeyHash| live_counts.get(key).copied().unwrap_or(0);
        let keeps_last = self.history_depth.is_some();
        let mut history = history_client.finish(history, keeps_last, queued_count);
        arrivals.queue.clear();

        if let Some(filters) = &mut filters {
            // Discovery must not be queried under the queue's lock. No sample arrives meanwhile,
            // because the filters stay locked.
            MutexGuard::unlocked(&mut arrivals, || {
                self.filter_history(filters, &mut history, &mut live);
            });
        }

        for queued in history.into_iter().chain(live) {
            // DDS samples without a key hash may each belong to a different instance.
            let knows_instance = self.knows_instances || queued.sample.key != KeyHash::default();
            let depth = if knows_instance { self.history_depth } else { None };
            arrivals.queue.push(queued, depth);
        }

        let count_after = arrivals.queue.samples.iter().flatten().count();
        if count_after >= count_before {
            self.queued_count.fetch_add(count_after - count_before, Ordering::AcqRel);
        } else {
            self.queued_count.fetch_sub(count_before - count_after, Ordering::AcqRel);
        }
    }
}

/// TIME_BASED_FILTER delivers an instance's last value before its `end`, even if that value came
/// too soon. If `filters` hold such a sample, this lets it pass in its place among the `earlier`
/// ones.
fn pass_held_sample(
    filters: &mut PolicyFilters,
    end: &QueuedSample,
    earlier: &mut [&mut QueuedSample],
) {
    // The held sample is known to precede the end. A pending end releases it without a check.
    let pending_end = QueuedSample { filter_state: FilterState::Pending, ..end.clone() };
    let Some(held) = filters.release(&pending_end) else { return };

    let original = earlier.iter_mut().rfind(|queued| {
        queued.sample.writer == held.sample.writer
            && queued.sample.sequence == held.sample.sequence
            && queued.sample.source_time == held.sample.source_time
    });
    if let Some(original) = original {
        original.filter_state = FilterState::Passed;
    }
}

fn count_by_instance(samples: &[QueuedSample]) -> HashMap<KeyHash, usize> {
    let mut counts = HashMap::new();
    for queued in samples.iter().filter(|queued| queued.counts_in_depth()) {
        *counts.entry(queued.sample.key).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidewire_idl::{Guid, InstanceState};
    use tidewire_qos::policy::{Durability, History};
    use tidewire_qos::{Duration, Qos};
    use tidewire_transport::EndpointSpec;
    use tidewire_transport::dds::{DdsSample, Sink};

    use super::*;
    use crate::reader::ReaderKind;
    use crate::{Participant, Transports};

    fn sample(ms: i64, state: InstanceState) -> DdsSample {
        DdsSample {
            writer: Guid([1; 16]),
            sequence: ms as u64 + 1,
            source_time: ms * 1_000_000,
            key: KeyHash::default(),
            state,
            payload: Bytes::from(vec![0, 1, 0, 0, ms as u8]),
        }
    }

    /// TIME_BASED_FILTER delivers the last value before an end, whether it is history or live.
    #[test]
    fn the_last_value_comes_before_the_end_that_follows_history() {
        use InstanceState::{Alive, Disposed};
        let changes =
            [(50, Alive), (55, Alive), (56, Disposed), (80, Alive), (83, Alive), (85, Disposed)];
        // The domain is unused, so the reader finds no durability service.
        let participant = Participant::builder()
            .domain(crate::testing::free_domain())
            .transports(Transports { dds: true, shm: false })
            .build()
            .unwrap();
        for history in [History::KeepAll, History::KeepLast(8)] {
            // The first `past` changes are history, the others live.
            for past in 0..=changes.len() {
                let core = &participant.core;
                let mut spec = EndpointSpec::new("t", "T", false);
                spec.qos = Qos {
                    durability: Durability::Transient,
                    history,
                    time_based_filter: Duration::from_millis(10),
                    ..Qos::reliable()
                };
                let reader = ReaderCore::new(core, spec, None, None, ReaderKind::Plain).unwrap();
                let incoming = &reader.incoming;
                let (history, live) = changes.split_at(past);
                live.iter().for_each(|(ms, state)| incoming.deliver(sample(*ms, *state)));
                let history = history.iter().map(|(ms, state)| QueuedSample {
                    sample: sample(*ms, *state),
                    reception_time: now_ns(),
                    expires: 0,
                    filter_state: FilterState::Pending,
                    disposes: *state == Disposed,
                });
                let history_client = incoming.history_client.as_ref().unwrap();
                incoming.prepend_history(history.collect(), history_client);
                let next = || reader.take().unwrap().map(|(info, _)| info.source_time / 1_000_000);
                let taken: Vec<i64> = std::iter::from_fn(next).collect();
                // A sample filtered before the first end was taken may have replaced that end's
                // last value.
                let expected = [[50, 55, 56, 80, 83, 85].as_slice(), &[50, 56, 80, 83, 85]];
                assert!(expected.contains(&&*taken), "{past}: {taken:?}");
            }
        }
    }
}
