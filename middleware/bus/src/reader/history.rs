//! Delivers history from a durability service before live samples. See [`crate::durable`].

use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::MutexGuard;
use tidewire_idl::KeyHash;
use tidewire_transport::now_ns;

use super::core::{ReaderCore, TakeState};
use super::incoming::IncomingSamples;
use super::policy_filters::{Change, FilterVerdict, PolicyFilters};
use super::queued::{FilterState, QueuedSample};
use super::take::BoxedError;
use crate::durable::{HistoryClient, HistoryProgress};
use crate::error::ReadError;

/// Shared-memory samples that are queued while history is pending. Beyond that, their writers block.
const MAX_WITHHELD_SAMPLES: usize = 65_536;

impl ReaderCore {
    /// Takes history from the durability services. Returns true while live samples are withheld.
    pub(super) fn align(&self, state: &mut TakeState) -> Result<bool, BoxedError> {
        let Some(history_client) =
            self.incoming.history_client.as_ref().filter(|history_client| history_client.is_open())
        else {
            return Ok(false);
        };
        match history_client.collect(&self.participant, &self.participant.services) {
            HistoryProgress::NoService => Ok(false),
            HistoryProgress::Pending => {
                self.park_up_to(MAX_WITHHELD_SAMPLES, state)?;
                Ok(true)
            }
            HistoryProgress::Complete(history) => {
                self.park_up_to(MAX_WITHHELD_SAMPLES, state)?;
                self.incoming.put_first(history, history_client);
                Ok(false)
            }
        }
    }

    /// Decides whether the next take starts with the queue or with history.
    pub(super) fn catch_up(&self) {
        self.behind.store(self.incoming.waits(), Ordering::SeqCst);
        // This comes second: a service discovered meanwhile has either set the flag or is seen here.
        if self.incoming.awaits_history()
            && !self.participant.services.alive(&self.participant).is_empty()
        {
            self.behind.store(true, Ordering::SeqCst);
        }
    }

    /// Waits until the durability services have sent the complete history.
    pub fn wait_for_historical_data(&self, timeout: Duration) -> Result<bool, ReadError> {
        let Some(history_client) = &self.incoming.history_client else { return Ok(true) };
        let over = || {
            let mut state = self.state.lock();
            self.align(&mut state).map_err(|error| *error)?;
            self.catch_up();
            Ok((!history_client.is_open()).then_some(()))
        };
        Ok(self.until(timeout, over)?.is_some())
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
    pub fn record_live(&self, change: &Change, payload: &[u8]) -> bool {
        let Change { state, key, writer, source_time, .. } = *change;
        let name = (writer, source_time, state, key);
        self.history_client
            .as_ref()
            .is_none_or(|history_client| history_client.record_live(name, payload))
    }

    /// Discounts a recorded live sample of the instance that was filtered out.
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
        let Some(core) = self.core() else { return };
        let (mut past, writers, now) = (filters.fresh_copy(), self.writers(&core), now_ns());
        let live = live.iter_mut().filter(|arrived| arrived.counts_in_depth());
        let mut all: Vec<&mut QueuedSample> = history.iter_mut().chain(live).collect();
        for place in 0..all.len() {
            let (before, rest) = all.split_at_mut(place);
            let arrived = &mut *rest[0];
            let verdict = past.pass(&arrived.change(), now, &writers);
            arrived.filter_state = match verdict {
                FilterVerdict::Passes => FilterState::Passed,
                FilterVerdict::Filtered | FilterVerdict::TooSoon => FilterState::Filtered,
            };
            if verdict == FilterVerdict::TooSoon {
                past.hold(arrived.clone(), now);
            }
            if verdict == FilterVerdict::Passes && arrived.is_end() {
                // The held sample does precede this one, so it passes in place.
                let pending =
                    QueuedSample { filter_state: FilterState::Pending, ..arrived.clone() };
                let name =
                    |a: &QueuedSample| (a.sample.writer, a.sample.sequence, a.sample.source_time);
                let held = past.release(&pending).map(|held| name(&held));
                let mut before = before.iter_mut().rev();
                if let Some(last) = before.find(|before| Some(name(before)) == held) {
                    last.filter_state = FilterState::Passed;
                }
            }
        }
        filters.merge_history(past);
    }

    /// Inserts history before the queued samples, under the same depth.
    pub fn put_first(&self, mut history: Vec<QueuedSample>, history_client: &HistoryClient) {
        history
            .retain(|QueuedSample { sample, .. }| self.pass_content(sample.state, &sample.payload));
        // Locked before the queue, so that every recorded sample is already in the queue.
        let mut filters = self.shared_filters.for_arrival();
        let mut arrivals = self.arrivals.lock();
        let queue = &mut arrivals.queue;
        let mut live: Vec<QueuedSample> = queue.samples.drain(..).flatten().collect();
        let mut waiting: HashMap<KeyHash, usize> = HashMap::new();
        for arrived in live.iter().filter(|arrived| arrived.counts_in_depth()) {
            *waiting.entry(arrived.sample.key).or_default() += 1;
        }
        let before = live.len();
        let keeps_last = self.depth_by_key.is_some();
        let mut history = history_client
            .settle(history, keeps_last, |key| waiting.get(key).copied().unwrap_or(0));
        queue.clear();
        if let Some(filters) = &mut filters {
            // Discovery must not be queried under the queue's lock. No sample arrives meanwhile.
            let filter = || self.filter_history(filters, &mut history, &mut live);
            MutexGuard::unlocked(&mut arrivals, filter);
        }
        let queue = &mut arrivals.queue;
        for arrived in history.into_iter().chain(live) {
            // DDS samples without a key hash may each belong to a different instance.
            let known = self.knows_instances || arrived.sample.key != KeyHash::default();
            queue.push(arrived, self.depth_by_key.filter(|_| known));
        }
        let after = queue.samples.iter().flatten().count();
        if after >= before {
            self.waiting.fetch_add(after - before, Ordering::AcqRel);
        } else {
            self.waiting.fetch_sub(before - after, Ordering::AcqRel);
        }
    }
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
        // Without DDS, so that it finds no durability service.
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
                incoming.put_first(history.collect(), history_client);
                let next = || reader.take().unwrap().map(|(info, _)| info.source_time / 1_000_000);
                let taken: Vec<i64> = std::iter::from_fn(next).collect();
                // A sample filtered before the first end was taken may have replaced that end's last value.
                let expected = [[50, 55, 56, 80, 83, 85].as_slice(), &[50, 56, 80, 83, 85]];
                assert!(expected.contains(&&*taken), "{past}: {taken:?}");
            }
        }
    }
}
