//! Samples of the bus that this recorder keeps in memory for other groups.
//!
//! All groups receive every sample, but only its *captor* stores it, or sends it to its owner. Two
//! things can wait here:
//!
//! - An *offer* has samples that another group is the captor of. That group gets them only if its
//!   recorders have missed them.
//! - A *relay* has samples whose owner was unavailable.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_memory::Share;
use tidewire_store::replication::Span;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tidewire_store::{Store, StoreError, TopicId};
use tokio::task::{AbortHandle, JoinSet, block_in_place};
use tokio::time::sleep;

use super::link::Recipient;
use super::load::Load;
use super::router::FailedPart;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, SampleIds};

/// How long a captor has to commit samples before it is asked for them.
pub const OFFER_DELAY: Duration = Duration::from_secs(2);

const TICK: Duration = Duration::from_millis(250);

/// Beyond this the oldest samples of the group with the longest queue are dropped.
const QUEUE_MEMORY: Share = Share::one_in(8).at_most(256 << 20);

/// The most offers that one request checks.
const MAX_CHECKED: usize = 1024;

const WARN_INTERVAL: Duration = Duration::from_secs(10);

/// A batch as the recorder has captured it.
#[derive(Debug, Default)]
pub struct Offer {
    /// Encoded samples, or the rows that were made from samples.
    pub payload: Bytes,
    /// If the payload is rows, these are the samples that they were made from.
    pub from: Option<Vec<Span>>,
    /// The captors are asked whether they have these samples.
    pub ids: SampleIds,
    pub topics: Vec<TopicId>,
    /// The map by whose captors it was divided.
    pub map: Option<Arc<ShardMap>>,
}

/// The queues of all groups, which share one limit on memory.
#[derive(Debug, Default)]
pub struct Standby(Mutex<BTreeMap<GroupId, GroupQueues>>);

/// What waits for one group, the oldest first.
#[derive(Debug, Default)]
struct GroupQueues {
    offers: VecDeque<QueuedOffer>,
    relays: VecDeque<QueuedRelay>,
    /// The first relay is being sent. Later ones must not overtake it: the owner forgets old gaps
    /// in sequence numbers.
    is_relaying: bool,
    /// The latest task that has worked through these queues.
    delivery: Option<AbortHandle>,
    bytes: usize,
    /// The samples that were dropped for lack of memory since the last warning.
    dropped: u64,
    last_warning: Option<Instant>,
}

#[derive(Debug)]
struct QueuedOffer {
    since: Instant,
    offer: Arc<Offer>,
    /// Several captors share one batch, so each queue counts only a part of its size.
    bytes: usize,
}

#[derive(Debug)]
struct QueuedRelay {
    captor: GroupId,
    load: Load,
}

impl GroupQueues {
    /// Drops the oldest offer, or else the oldest relay. Returns `false` if there is neither.
    fn drop_oldest(&mut self) -> bool {
        if let Some(queued) = self.offers.pop_front() {
            self.dropped += queued.offer.sample_count();
            self.bytes -= queued.bytes;
        } else if let Some(queued) = self.relays.pop_front() {
            self.dropped += queued.load.len() as u64;
            self.bytes -= queued.load.bytes();
        } else {
            return false;
        }
        true
    }

    /// Takes the oldest relay for sending. New ones queue up until this has returned `None`.
    fn take_relay(&mut self) -> Option<QueuedRelay> {
        self.is_relaying = !self.relays.is_empty();
        let queued = self.relays.pop_front()?;
        self.bytes -= queued.load.bytes();
        Some(queued)
    }

    /// Returns the oldest offers that their captor should have committed by now.
    fn due_offers(&self) -> Vec<Arc<Offer>> {
        let due = self.offers.iter().take_while(|queued| queued.since.elapsed() > OFFER_DELAY);
        due.take(MAX_CHECKED).map(|queued| queued.offer.clone()).collect()
    }

    /// Removes an offer that needs no more care, unless it has been dropped meanwhile.
    fn settle_offer(&mut self, offer: &Arc<Offer>) {
        if let Some(queued) = self.offers.pop_front_if(|first| Arc::ptr_eq(&first.offer, offer)) {
            self.bytes -= queued.bytes;
        }
    }

    /// Counts the samples that may be recorded nowhere. Recent offers do not count, since they wait
    /// here even if their captor is healthy.
    fn unsent_samples(&self) -> u64 {
        let overdue = self.offers.iter().filter(|queued| queued.since.elapsed() > 2 * OFFER_DELAY);
        let offered: u64 = overdue.map(|queued| queued.offer.sample_count()).sum();
        let relayed: u64 = self.relays.iter().map(|queued| queued.load.len() as u64).sum();
        offered + relayed + self.dropped
    }

    fn warn_at_intervals(&mut self, error: &StoreError) {
        if self.last_warning.is_none_or(|last| last.elapsed() > WARN_INTERVAL) {
            self.last_warning = Some(Instant::now());
            match std::mem::take(&mut self.dropped) {
                0 => tracing::warn!("samples wait in memory: {error}"),
                dropped => tracing::warn!("up to {dropped} samples were not recorded: {error}"),
            }
        }
    }
}

impl Offer {
    pub fn decode(&self, store: &Store) -> Result<Load, StoreError> {
        match self.from {
            Some(_) => Load::of_rows(store, &self.payload),
            None => Ok(Load::Samples(store.unpack(self.payload.clone())?)),
        }
    }

    fn sample_count(&self) -> u64 {
        let spans = self.ids.spans.iter().map(|span| span.last - span.first + 1);
        spans.sum::<u64>() + self.ids.ends.len() as u64
    }
}

impl Standby {
    /// Keeps a batch until its captors have confirmed it.
    pub fn watch(&self, captors: Vec<GroupId>, offer: Offer) {
        let bytes = (offer.payload.len() + size_of::<Offer>()).div_ceil(captors.len().max(1));
        let offer = Arc::new(offer);
        for captor in captors {
            self.add(captor, bytes, |queues| {
                queues.offers.push_back(QueuedOffer {
                    since: Instant::now(),
                    offer: offer.clone(),
                    bytes,
                });
            });
        }
    }

    /// For how long the oldest batch has waited for this captor's confirmation.
    pub fn longest_wait(&self, captor: GroupId) -> Duration {
        self.with_queues(captor, |queues| {
            queues.offers.front().map_or(Duration::ZERO, |queued| queued.since.elapsed())
        })
    }

    /// Sends a load to its owner now, or later if that is unavailable.
    pub fn relay(&self, recorder: &Arc<Recorder>, owner: GroupId, captor: GroupId, load: Load) {
        let has_backlog = self
            .0
            .lock()
            .get(&owner)
            .is_some_and(|queues| queues.is_relaying || !queues.relays.is_empty());
        let unsent = if has_backlog {
            vec![load]
        } else {
            recorder.relay(captor, load).into_iter().map(|failed| failed.load).collect()
        };
        for load in unsent {
            self.add(owner, load.bytes(), |queues| {
                queues.relays.push_back(QueuedRelay { captor, load })
            });
        }
    }

    /// Has `push` queue something of `bytes` for a group, and then enforces [`QUEUE_MEMORY`].
    fn add(&self, group: GroupId, bytes: usize, push: impl FnOnce(&mut GroupQueues)) {
        let mut groups = self.0.lock();
        let queues = groups.entry(group).or_default();
        queues.bytes += bytes;
        push(queues);

        while groups.values().map(|queues| queues.bytes).sum::<usize>() > QUEUE_MEMORY.bytes()
            && let Some(longest) = groups.values_mut().max_by_key(|queues| queues.bytes)
        {
            if !longest.drop_oldest() {
                break;
            }
        }
    }

    fn with_queues<T>(&self, group: GroupId, work: impl FnOnce(&mut GroupQueues) -> T) -> T {
        work(self.0.lock().entry(group).or_default())
    }

    /// Warns of what an ending recorder could not deliver.
    pub fn report_unsent(&self) {
        for queues in self.0.lock().values() {
            let count = queues.unsent_samples();
            if count > 0 {
                tracing::warn!("up to {count} samples for an unavailable group were not recorded");
            }
        }
    }
}

/// Delivers what is queued. Each group has a task of its own, so that one with a long backlog
/// delays no other.
pub async fn run(recorder: Arc<Recorder>) {
    let mut tasks = JoinSet::new();
    loop {
        sleep(TICK).await;
        // The set would otherwise keep every finished task.
        while tasks.try_join_next().is_some() {}

        for (group, queues) in recorder.shard_state.standby.0.lock().iter_mut() {
            if queues.bytes > 0 && queues.delivery.as_ref().is_none_or(AbortHandle::is_finished) {
                let delivery = recorder.link.tasks.track(deliver(recorder.clone(), *group));
                queues.delivery = Some(tasks.spawn(delivery));
            }
        }
    }
}

async fn deliver(recorder: Arc<Recorder>, group: GroupId) {
    let relayed = block_in_place(|| send_relays(&recorder, group));
    let offered = send_offers(&recorder, group).await;
    if let Err(error) = offered.and(relayed) {
        recorder.shard_state.standby.with_queues(group, |queues| queues.warn_at_intervals(&error));
    }
}

/// Sends a group's relays in order. It stops at a failure, and puts what has failed back in front.
fn send_relays(recorder: &Arc<Recorder>, group: GroupId) -> Result<(), StoreError> {
    let standby = &recorder.shard_state.standby;
    while let Some(QueuedRelay { captor, load }) =
        standby.with_queues(group, GroupQueues::take_relay)
    {
        let mut failure = None;
        for FailedPart { load, error } in recorder.relay(captor, load) {
            standby.add(group, load.bytes(), |queues| {
                queues.relays.push_front(QueuedRelay { captor, load })
            });
            failure = Some(error);
        }
        if let Some(error) = failure {
            standby.with_queues(group, |queues| queues.is_relaying = false);
            return Err(error);
        }
    }
    Ok(())
}

/// Asks a captor about the offers that are due, and sends it those that it has missed.
async fn send_offers(recorder: &Arc<Recorder>, group: GroupId) -> Result<(), StoreError> {
    let standby = &recorder.shard_state.standby;
    loop {
        let due = standby.with_queues(group, |queues| queues.due_offers());
        if due.is_empty() {
            return Ok(());
        }

        let is_removed = recorder.link.map().is_some_and(|map| map.group(group).is_none());
        let seen = if is_removed {
            vec![false; due.len()]
        } else {
            ask_seen(recorder, group, &due).await?
        };
        for (offer, is_seen) in due.iter().zip(seen) {
            if is_removed {
                block_in_place(|| recorder.relay_offer(group, offer))?;
            } else if !is_seen {
                hand_over(recorder, group, offer).await?;
            }
            standby.with_queues(group, |queues| queues.settle_offer(offer));
        }
    }
}

/// Returns for each offer whether the captor's log has all its samples.
async fn ask_seen(
    recorder: &Recorder,
    captor: GroupId,
    offers: &[Arc<Offer>],
) -> Result<Vec<bool>, StoreError> {
    let request = GroupRequest::Seen(offers.iter().map(|offer| offer.ids.clone()).collect());
    match recorder.link.ask(captor, Recipient::Leader, request).await? {
        GroupResponse::Seen(seen) => Ok(seen),
        other => Err(recorder.link.unavailable(captor, other.into_error())),
    }
}

async fn hand_over(
    recorder: &Arc<Recorder>,
    captor: GroupId,
    offer: &Offer,
) -> Result<(), StoreError> {
    block_in_place(|| recorder.announce(captor, &offer.topics))?;
    let request = GroupRequest::Offer { from: offer.from.clone() };
    match recorder.link.ask_with(captor, Recipient::Leader, request, &offer.payload).await? {
        GroupResponse::Done => Ok(()),
        other => Err(recorder.link.unavailable(captor, other.into_error())),
    }
}
