//! Divides the samples of the bus among the groups.
//!
//! The recorders of all groups receive every sample. Its *captor*, by the shard map, stores it or
//! relays it to its owner. The other groups only note it in their logs, so that their recorders
//! release it, and keep it on `standby` in case the captor missed it.
//!
//! A captured batch is an [`Offer`]. It has samples, or the rows that were made from them. Its
//! decoded form, which can be split among groups, is a [`Load`].

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{Captured, Change, Span};
use tidewire_store::{Store, StoreError, TopicId};

use super::load::Load;
use super::router::{FailedPart, WritePart, write_deadline};
use super::standby::Offer;
use crate::command::{CommandHeader, Fence, InstanceEnd};
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::SampleIds;

/// The topics whose types other groups have been sent.
pub type AnnouncedTopics = Mutex<HashSet<(GroupId, TopicId)>>;

/// Where a batch comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BatchSource {
    /// This recorder has taken it from the bus, and keeps it until the other captors have theirs.
    Bus,
    /// Another group hands it over, because this one has missed it.
    OtherGroup,
}

impl SampleIds {
    /// Adds a sample, by extending the last span if it is the next one of the same writer.
    fn add(&mut self, info: &SampleInfo) {
        if info.sequence == 0 {
            self.ends.push(InstanceEnd::of(info));
            return;
        }
        let next = Span::of(&info.writer, info.sequence);
        match self.spans.last_mut() {
            Some(span) if span.writer == next.writer && span.last + 1 == next.first => {
                span.last = next.last;
            }
            _ => self.spans.push(next),
        }
    }
}

impl Recorder {
    /// Commits what this recorder has captured, and returns the number of duplicates.
    pub fn capture(self: &Arc<Self>, captured: Captured) -> Result<u64, StoreError> {
        let (payload, from) = match captured {
            Captured::Samples(samples) => (samples, None),
            Captured::Rows { batch, from } => (batch, Some(from)),
        };
        let whole = || {
            let header = CommandHeader {
                samples: from.is_none(),
                from: from.clone().unwrap_or_default(),
                ..Default::default()
            };
            Ok((header, payload.clone()))
        };
        if let Some(applied) = self.propose_unsharded(whole)? {
            return Ok(applied.known);
        }

        let offer = Offer { payload: payload.into(), from, ..Offer::default() };
        self.capture_share(offer, BatchSource::Bus)
    }

    /// Commits the part of a batch that this group is the captor of, and returns the number of
    /// duplicates.
    pub(super) fn capture_share(
        self: &Arc<Self>,
        mut offer: Offer,
        source: BatchSource,
    ) -> Result<u64, StoreError> {
        // An owner drops only the duplicates of what it was sent itself. If an offer overtook a
        // batch that waits for a move, the old owner would get its samples from the one, and the
        // new owner from the other.
        let _capturing = self.shard_state.capturing.lock();
        let store = self.open_store()?;
        let deadline = write_deadline();

        let mut load = offer.decode(&store)?;
        let mut duplicates = 0;
        if let Some(from) = &offer.from {
            offer.ids.spans.clone_from(from);
        }
        if let Load::Samples(samples) = &mut load {
            duplicates = self.drop_committed(samples);
            for (_, sample) in samples {
                offer.ids.add(&sample.info);
            }
        }

        let Route { own_group, map } = self.await_any_map(deadline)?;
        offer.topics = load.topics();
        offer.map = Some(map.clone());
        let mut by_captor = load.split(&map.captors, own_group, &self.shard_state.slots);
        let own_part = by_captor.remove(&own_group);
        // Every group stands in for a captor that has been removed.
        for (captor, load) in by_captor.extract_if(.., |captor, _| map.group(*captor).is_none()) {
            self.relay_for(captor, load)?;
        }

        duplicates += self.commit_captured(&store, &offer, own_part, own_group, deadline)?;
        if source == BatchSource::Bus {
            self.shard_state.standby.watch(by_captor.into_keys().collect(), offer);
        }
        Ok(duplicates)
    }

    /// Relays what other groups own of `own_part`, and commits the rest with the ids of the whole
    /// batch. It starts again if the map changes meanwhile, and returns the number of duplicates.
    fn commit_captured(
        self: &Arc<Self>,
        store: &Store,
        offer: &Offer,
        mut own_part: Option<Load>,
        own_group: GroupId,
        deadline: Instant,
    ) -> Result<u64, StoreError> {
        let mut duplicates = 0;
        loop {
            let is_frozen = |map: &_| own_part.as_ref().is_some_and(|load| load.is_frozen(map));
            let map = self.await_map(deadline, is_frozen)?.map;
            // Another recorder of this group may have committed the samples during that wait.
            if let Some(Load::Samples(samples)) = &mut own_part {
                duplicates += self.drop_committed(samples);
            }

            let mut by_owner = own_part
                .map(|load| load.split(&map.owners, own_group, &self.shard_state.slots))
                .unwrap_or_default();
            own_part = by_owner.remove(&own_group);
            // IMPORTANT: the relays come first. Once this group's log has the samples' ids, no
            // recorder keeps them.
            for (owner, load) in by_owner {
                self.shard_state.standby.relay(self, owner, own_group, load);
            }

            let (fence, payload) = match &own_part {
                Some(load) => (Fence::at_version(own_group, &map), load.encode(store)?),
                // The ids alone hold under any map.
                None => (Fence::any_version(own_group), Vec::new()),
            };
            let header = CommandHeader {
                samples: offer.from.is_none(),
                from: offer.ids.spans.clone(),
                ends: offer.ids.ends.clone(),
                fence,
                ..Default::default()
            };
            let applied = self.propose(header, payload)?;
            if !applied.stale {
                return Ok(duplicates + applied.known);
            }
        }
    }

    /// Removes the samples that this group's log has, and returns their number.
    fn drop_committed(&self, samples: &mut Vec<(TopicId, Sample)>) -> u64 {
        let count_before = samples.len();
        let writers = self.writers.read();
        samples.retain(|(_, sample)| !writers.has(&sample.info));
        (count_before - samples.len()) as u64
    }

    /// Sends captured rows or samples to their owners, and returns the parts that failed.
    pub(super) fn relay(self: &Arc<Self>, captor: GroupId, mut load: Load) -> Vec<FailedPart> {
        if let Err(error) = self.drop_stored_by_removed(captor, &mut load) {
            return vec![FailedPart { load, error }];
        }
        let header = |part: WritePart<'_>| {
            self.announce(part.group, &part.load.topics())?;
            let samples = matches!(part.load, Load::Samples(_));
            Ok(CommandHeader { samples, captor: Some(captor), ..Default::default() })
        };
        self.send_to_owners(load, header).failed
    }

    /// Registers topics in another group, ahead of their samples.
    pub(super) fn announce(
        self: &Arc<Self>,
        group: GroupId,
        topics: &[TopicId],
    ) -> Result<(), StoreError> {
        let store = self.open_store()?;
        let announced = &self.shard_state.announced;
        for topic in topics {
            if announced.lock().contains(&(group, *topic)) {
                continue;
            }
            let meta = store.topics_from(topic.0 as usize).into_iter().next();
            let meta = meta.ok_or(StoreError::UnknownTopicId(topic.0))?;
            let change = Change::Topic { meta: Box::new((*meta).clone()) };
            self.propose(CommandHeader::of_change(change, Fence::any_version(group)), Vec::new())?;
            announced.lock().insert((group, *topic));
        }
        Ok(())
    }
}
