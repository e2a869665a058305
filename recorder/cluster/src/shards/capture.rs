//! Divides the samples of the bus among the groups.
//!
//! The recorders of all groups receive every sample. Its *captor*, by the shard map, stores it or relays it to its owner. The other
//! groups only note it in their logs, so that their recorders release it, and keep it on `standby` in case the captor missed it.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::replication::{Captured, Change, Span};
use tidewire_store::{StoreError, TopicId};

use super::load::Load;
use super::router::{Part, deadline};
use super::standby::Offer;
use crate::command::{CommandHeader, Fence, InstanceEnd};
use crate::proposer::Proposer;
use crate::rpc::SampleIds;

/// The topics whose types other groups have been sent.
pub type Announced = Mutex<HashSet<(GroupId, TopicId)>>;

impl SampleIds {
    fn add(&mut self, info: &SampleInfo) {
        let next = Span::of(&info.writer, info.sequence);
        match self.spans.last_mut() {
            _ if info.sequence == 0 => self.ends.push(InstanceEnd::of(info)),
            Some(span) if span.writer == next.writer && span.last + 1 == next.first => {
                span.last = next.last;
            }
            _ => self.spans.push(next),
        }
    }
}

impl Proposer {
    /// Commits what this recorder has captured, and returns the number of duplicates.
    pub fn capture(self: &Arc<Self>, captured: Captured) -> Result<u64, StoreError> {
        let (payload, from) = match captured {
            Captured::Samples(samples) => (samples, None),
            Captured::Rows { batch, from } => (batch, Some(from)),
        };
        let whole = || {
            let (samples, from) = (from.is_none(), from.clone().unwrap_or_default());
            Ok((CommandHeader { samples, from, ..Default::default() }, payload.clone()))
        };
        if let Some(done) = self.propose_unsharded(whole)? {
            return Ok(done.known);
        }
        self.capture_share(Offer { payload: payload.into(), from, ..Offer::default() }, true)
    }

    /// Commits the part that this group is the captor of. With `stands_by` the rest is kept until its captors have it.
    pub(super) fn capture_share(
        self: &Arc<Self>,
        mut offer: Offer,
        stands_by: bool,
    ) -> Result<u64, StoreError> {
        // An owner drops only the duplicates of what it was sent itself. If an offer overtook a batch that waits for a move, the old
        // owner would get its samples from the one, and the new owner from the other.
        let _capturing = self.groups.capturing.lock();
        let (store, until, mut known) = (self.open_store()?, deadline(), 0);
        let load = match &offer.from {
            Some(from) => {
                offer.ids.spans.clone_from(from);
                Load::of_rows(&store, &offer.payload)?
            }
            None => {
                let mut samples = store.unpack(offer.payload.clone())?;
                known = self.drop_committed(&mut samples);
                samples.iter().for_each(|(_, sample)| offer.ids.add(&sample.info));
                Load::Samples(samples)
            }
        };
        let (own, map) = self.await_map(until, |_| false)?;
        (offer.topics, offer.map) = (load.topics(), Some(map.clone()));
        let mut by_captor = load.split(&map.captors, own, &self.groups.slots);
        let mut mine = by_captor.remove(&own);
        for (captor, load) in by_captor.extract_if(.., |captor, _| map.group(*captor).is_none()) {
            self.relay_for(captor, load)?;
        }
        let done = loop {
            let is_frozen = |map: &_| mine.as_ref().is_some_and(|load| load.is_frozen(map));
            let (_, map) = self.await_map(until, is_frozen)?;
            // Another recorder of this group may have overtaken it in the same way.
            if let Some(Load::Samples(samples)) = &mut mine {
                known += self.drop_committed(samples);
            }
            let mut by_owner = mine
                .map(|load| load.split(&map.owners, own, &self.groups.slots))
                .unwrap_or_default();
            mine = by_owner.remove(&own);
            // IMPORTANT: first. Once this group's log has the samples' ids, no recorder keeps them.
            by_owner
                .into_iter()
                .for_each(|(owner, load)| self.groups.standby.relay(self, owner, (own, load)));
            let head = CommandHeader {
                samples: offer.from.is_none(),
                from: offer.ids.spans.clone(),
                ends: offer.ids.ends.clone(),
                fence: if mine.is_some() { Fence::at(own, &map) } else { Fence::any(own) },
                ..Default::default()
            };
            let payload = mine.as_ref().map(|load| load.encode(&store)).transpose()?;
            let done = self.propose(head, payload.unwrap_or_default())?;
            if !done.stale {
                break done;
            }
        };
        if stands_by {
            self.groups.standby.watch(by_captor.into_keys().collect(), offer);
        }
        Ok(known + done.known)
    }

    /// Removes the samples that this group's log has, and returns their number.
    fn drop_committed(&self, samples: &mut Vec<(TopicId, Sample)>) -> u64 {
        let count_before = samples.len();
        let writers = self.writers.read();
        samples.retain(|(_, sample)| !writers.has(&sample.info));
        (count_before - samples.len()) as u64
    }

    /// Sends captured rows or samples to their owners, and returns the parts that failed.
    pub(super) fn relay(
        self: &Arc<Self>,
        captor: GroupId,
        mut load: Load,
    ) -> Vec<(Load, StoreError)> {
        if let Err(error) = self.drop_stored_by_removed(captor, &mut load) {
            return vec![(load, error)];
        }
        let head = |part: Part<'_>| {
            self.announce(part.group, &part.load.topics())?;
            let samples = matches!(part.load, Load::Samples(_));
            Ok(CommandHeader { samples, captor: Some(captor), ..Default::default() })
        };
        self.send_to_owners(load, head).failed
    }

    /// Registers topics in another group, ahead of their samples.
    pub(super) fn announce(
        self: &Arc<Self>,
        group: GroupId,
        topics: &[TopicId],
    ) -> Result<(), StoreError> {
        let (store, announced) = (self.open_store()?, &self.groups.announced);
        for topic in topics {
            if announced.lock().contains(&(group, *topic)) {
                continue;
            }
            let meta = store.topics_from(topic.0 as usize).into_iter().next();
            let meta = meta.ok_or(StoreError::UnknownTopicId(topic.0))?;
            let change = Change::Topic { meta: Box::new((*meta).clone()) };
            self.propose(CommandHeader::of_change(change, Fence::any(group)), Vec::new())?;
            announced.lock().insert((group, *topic));
        }
        Ok(())
    }
}
