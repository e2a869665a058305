//! Samples of the bus that this recorder keeps in memory for other groups.
//!
//! An *offer* has samples that another group is the captor of. That group gets them only if its recorders have missed them. A *relay*
//! has samples whose owner was unavailable.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::replication::Span;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tidewire_store::{StoreError, TopicId};
use tokio::task::{AbortHandle, JoinSet, block_in_place};
use tokio::time::sleep;

use super::link::Target;
use super::load::Load;
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse, SampleIds};

/// How long a captor has to commit samples before it is asked for them.
pub const OFFER_DELAY: Duration = Duration::from_secs(2);
const TICK: Duration = Duration::from_millis(250);
/// Beyond this the oldest samples of the group with the longest queue are dropped.
const MAX_BYTES: usize = 256 << 20;
/// The most offers that one request checks.
const MAX_CHECKED: usize = 1024;
const WARN_INTERVAL: Duration = Duration::from_secs(10);

/// A batch as the recorder has captured it.
#[derive(Debug, Default)]
pub struct Offer {
    pub payload: Bytes,
    /// Set if the payload is rows.
    pub from: Option<Vec<Span>>,
    pub ids: SampleIds,
    pub topics: Vec<TopicId>,
    /// The map by whose captors it was divided.
    pub map: Option<Arc<ShardMap>>,
}

#[derive(Debug, Default)]
pub struct Standby(Mutex<BTreeMap<GroupId, Queues>>);

/// What waits for one group, the oldest first.
#[derive(Debug, Default)]
struct Queues {
    /// Each with its part of the batch's bytes.
    offers: VecDeque<(Instant, Arc<Offer>, usize)>,
    /// Each with its captor.
    relays: VecDeque<(GroupId, Load)>,
    /// The first relay is being sent. Later ones must not overtake it: the owner forgets old gaps in sequence numbers.
    is_relaying: bool,
    /// The latest task that has worked through these queues.
    delivery: Option<AbortHandle>,
    bytes: usize,
    /// Since the last warning.
    dropped: u64,
    warned: Option<Instant>,
}

impl Offer {
    fn len(&self) -> u64 {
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
            self.add(captor, bytes, |it| {
                it.offers.push_back((Instant::now(), offer.clone(), bytes))
            });
        }
    }

    /// For how long the oldest batch has waited for this captor's confirmation.
    pub fn longest_wait(&self, captor: GroupId) -> Duration {
        self.with(captor, |queues| queues.offers.front().map(|(since, ..)| since.elapsed()))
            .unwrap_or_default()
    }

    /// Sends a load to its owner now, or later if that is unavailable.
    pub fn relay(&self, proposer: &Arc<Proposer>, owner: GroupId, (captor, load): (GroupId, Load)) {
        let waits =
            self.0.lock().get(&owner).is_some_and(|it| it.is_relaying || !it.relays.is_empty());
        let left = match waits {
            true => vec![load],
            false => proposer.relay(captor, load).into_iter().map(|(load, _)| load).collect(),
        };
        for load in left {
            self.add(owner, load.bytes(), |queues| queues.relays.push_back((captor, load)));
        }
    }

    fn add(&self, group: GroupId, bytes: usize, push: impl FnOnce(&mut Queues)) {
        let mut all = self.0.lock();
        let queues = all.entry(group).or_default();
        queues.bytes += bytes;
        push(queues);
        while all.values().map(|it| it.bytes).sum::<usize>() > MAX_BYTES
            && let Some(longest) = all.values_mut().max_by_key(|it| it.bytes)
        {
            let offer = longest.offers.pop_front().map(|(_, offer, bytes)| (offer.len(), bytes));
            let relay =
                || longest.relays.pop_front().map(|(_, load)| (load.len() as u64, load.bytes()));
            let Some((samples, bytes)) = offer.or_else(relay) else { break };
            (longest.dropped, longest.bytes) = (longest.dropped + samples, longest.bytes - bytes);
        }
    }

    fn with<T>(&self, group: GroupId, work: impl FnOnce(&mut Queues) -> T) -> T {
        work(self.0.lock().entry(group).or_default())
    }

    /// Warns of what an ending recorder could not deliver.
    pub fn report_unsent(&self) {
        for queues in self.0.lock().values() {
            let late = queues.offers.iter().filter(|(since, ..)| since.elapsed() > 2 * OFFER_DELAY);
            let relays = queues.relays.iter().map(|(_, load)| load.len() as u64);
            let count: u64 = late.map(|(_, offer, _)| offer.len()).chain(relays).sum();
            if count + queues.dropped > 0 {
                tracing::warn!(
                    "up to {} samples for an unavailable group were not recorded",
                    count + queues.dropped
                );
            }
        }
    }
}

/// Each group has a task of its own, so that one with a long backlog delays no other.
pub async fn run(proposer: Arc<Proposer>) {
    let mut tasks = JoinSet::new();
    loop {
        sleep(TICK).await;
        while tasks.try_join_next().is_some() {}
        for (group, queues) in proposer.groups.standby.0.lock().iter_mut() {
            if queues.bytes > 0 && queues.delivery.as_ref().is_none_or(AbortHandle::is_finished) {
                let delivery = proposer.link.tasks.track(deliver(proposer.clone(), *group));
                queues.delivery = Some(tasks.spawn(delivery));
            }
        }
    }
}

async fn deliver(proposer: Arc<Proposer>, group: GroupId) {
    let relayed = block_in_place(|| send_relays(&proposer, group));
    let Err(error) = send_offers(&proposer, group).await.and(relayed) else { return };
    proposer.groups.standby.with(group, |queues| {
        if queues.warned.is_none_or(|last| last.elapsed() > WARN_INTERVAL) {
            queues.warned = Some(Instant::now());
            match std::mem::take(&mut queues.dropped) {
                0 => tracing::warn!("samples wait in memory: {error}"),
                dropped => tracing::warn!("up to {dropped} samples were not recorded: {error}"),
            }
        }
    });
}

fn send_relays(proposer: &Arc<Proposer>, group: GroupId) -> Result<(), StoreError> {
    let standby = &proposer.groups.standby;
    let next = |queues: &mut Queues| {
        let load = queues.relays.pop_front();
        queues.bytes -= load.as_ref().map_or(0, |(_, load)| load.bytes());
        queues.is_relaying = load.is_some();
        load
    };
    while let Some((captor, load)) = standby.with(group, next) {
        let mut failure = None;
        for (load, error) in proposer.relay(captor, load) {
            standby.add(group, load.bytes(), |queues| queues.relays.push_front((captor, load)));
            failure = Some(error);
        }
        if let Some(error) = failure {
            standby.with(group, |queues| queues.is_relaying = false);
            return Err(error);
        }
    }
    Ok(())
}

async fn send_offers(proposer: &Arc<Proposer>, group: GroupId) -> Result<(), StoreError> {
    let Proposer { link, groups, .. } = &**proposer;
    loop {
        let due: Vec<Arc<Offer>> = groups.standby.with(group, |queues| {
            let due = queues.offers.iter().take_while(|(since, ..)| since.elapsed() > OFFER_DELAY);
            due.take(MAX_CHECKED).map(|(_, offer, _)| offer.clone()).collect()
        });
        if due.is_empty() {
            return Ok(());
        }
        let request = GroupRequest::Seen(due.iter().map(|offer| offer.ids.clone()).collect());
        let is_removed = link.map().is_some_and(|map| map.group(group).is_none());
        let seen = match is_removed {
            true => GroupResponse::Seen(vec![false; due.len()]),
            false => link.ask(group, Target::Leader, request).await?,
        };
        let GroupResponse::Seen(seen) = seen else {
            return Err(link.unavailable(group, seen.into_error()));
        };
        for (offer, is_seen) in due.iter().zip(seen) {
            if is_removed {
                block_in_place(|| proposer.relay_offer(group, offer))?;
            } else if !is_seen {
                block_in_place(|| proposer.announce(group, &offer.topics))?;
                let request = GroupRequest::Offer { from: offer.from.clone() };
                match link.ask_with(group, Target::Leader, request, &offer.payload).await? {
                    GroupResponse::Done => {}
                    other => return Err(link.unavailable(group, other.into_error())),
                }
            }
            groups.standby.with(group, |queues| {
                let sent = queues.offers.pop_front_if(|(_, first, _)| Arc::ptr_eq(first, offer));
                queues.bytes -= sent.map_or(0, |(.., bytes)| bytes);
            });
        }
    }
}
