//! The readers that a writer sends to, and how far they have come.
//!
//! A [`Route`] leads to one participant, since its readers are all woken together. Each reader
//! subscribes to one *channel*, an iceoryx2 service of the topic, and reports two things in its
//! slot of the participant's presence file:
//!
//! - It is *drained* up to an epoch, the participant's count of wake-ups, if it has taken all that
//!   was sent before.
//! - It has *mapped* the publishers up to a generation, the domain's count of changes.

use std::sync::Arc;

use tidewire_qos::Qos;
use tidewire_transport::Prefix;

use crate::matching::is_compatible;
use crate::presence::{Channel, EndpointKind, Peer, Peers};

/// Identifies a reader on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReaderId {
    prefix: Prefix,
    slot_index: usize,
    claim_count: u16,
}

#[derive(Clone)]
struct MatchedReader {
    slot_index: usize,
    /// How often the slot was claimed, which distinguishes successive readers in it.
    claim_count: u16,
    channel: Channel,
}

/// The matching readers of one participant.
#[derive(Clone)]
pub(crate) struct Route {
    peer: Arc<Peer>,
    topic_hash: u128,
    readers: Vec<MatchedReader>,
    /// The participant's epoch after our last sample, or `None` if we sent none.
    last_wake: Option<u32>,
}

impl Route {
    /// The route to `peer`, if one of its readers matches.
    fn find(peer: Arc<Peer>, topic_hash: u128, offered: &Qos) -> Option<Self> {
        let mut readers = Vec::new();
        for (slot_index, slot) in peer.slots().iter().enumerate() {
            let Some((kind, slot_topic)) = slot.kind_and_topic() else { continue };
            let EndpointKind::Reader(channel) = kind else { continue };
            if slot_topic == topic_hash
                && let Some(requested) = peer.endpoint_qos(slot_index, kind, topic_hash)
                && is_compatible(offered, &requested.qos)
            {
                readers.push(MatchedReader {
                    slot_index,
                    claim_count: slot.claim_count(),
                    channel,
                });
            }
        }

        if readers.is_empty() {
            return None;
        }
        Some(Self { peer, topic_hash, readers, last_wake: None })
    }

    pub(crate) fn prefix(&self) -> Prefix {
        self.peer.prefix()
    }

    fn wake(&mut self) {
        let epoch = self.peer.wake_words().wake();
        self.last_wake = Some(epoch);
    }

    pub(crate) fn readers(&self) -> impl Iterator<Item = ReaderId> + '_ {
        let prefix = self.prefix();
        self.readers.iter().map(move |reader| ReaderId {
            prefix,
            slot_index: reader.slot_index,
            claim_count: reader.claim_count,
        })
    }

    /// Whether the readers on the selected channels have taken all we sent, or will never do so.
    fn is_drained_on(&self, is_selected: impl Fn(Channel) -> bool) -> bool {
        let Some(epoch) = self.last_wake else { return true };
        let slots = self.peer.slots();
        let mut selected = self.readers.iter().filter(|reader| is_selected(reader.channel));
        let is_any_behind = selected.any(|reader| {
            let slot = &slots[reader.slot_index];
            let still_exists = slot.holds(EndpointKind::Reader(reader.channel), self.topic_hash);
            still_exists && !slot.has_drained(epoch)
        });
        !is_any_behind || !self.peer.is_alive()
    }
}

/// A channel that has matching readers, and how many.
#[derive(Clone, Copy)]
pub(crate) struct ActiveChannel {
    pub(crate) channel: Channel,
    pub(crate) readers: usize,
}

/// All readers on this host that match one writer.
#[derive(Clone, Default)]
pub(crate) struct Routes {
    pub(crate) list: Vec<Route>,
    /// The RELIABLE channels come first.
    pub(crate) channels: Vec<ActiveChannel>,
}

impl Routes {
    /// Finds the readers that match what a writer offers (DDS 1.4, 2.2.3).
    pub(crate) fn find(peers: &Peers, topic_hash: u128, offered: &Qos) -> Self {
        let peers = peers.present().into_iter();
        let list: Vec<Route> =
            peers.filter_map(|peer| Route::find(peer, topic_hash, offered)).collect();

        let mut channels: Vec<ActiveChannel> = Vec::new();
        for reader in list.iter().flat_map(|route| &route.readers) {
            match channels.iter_mut().find(|active| active.channel == reader.channel) {
                Some(active) => active.readers += 1,
                None => channels.push(ActiveChannel { channel: reader.channel, readers: 1 }),
            }
        }
        channels.sort_by_key(|active| (!active.channel.is_reliable(), active.channel.index()));
        Self { list, channels }
    }

    /// Carries over the epochs up to which the participants that are still there have to drain.
    pub(crate) fn inherit(&mut self, old_routes: &Self) {
        for route in &mut self.list {
            let old_route = old_routes.list.iter().find(|old| old.prefix() == route.prefix());
            route.last_wake = old_route.and_then(|old| old.last_wake);
        }
    }

    pub(crate) fn reader_count(&self) -> usize {
        self.channels.iter().map(|active| active.readers).sum()
    }

    pub(crate) fn reader_count_on(&self, channel: Channel) -> usize {
        let active = self.channels.iter().find(|active| active.channel == channel);
        active.map_or(0, |active| active.readers)
    }

    /// Counts the readers on `channel` that have not mapped the publisher of `generation`, and
    /// whose queue is full after `sent` samples. iceoryx2 would silently drop the next one.
    pub(crate) fn count_full_and_unmapped(
        &self,
        channel: Channel,
        generation: u64,
        sent: u64,
    ) -> usize {
        let mut count = 0;
        for route in &self.list {
            for reader in &route.readers {
                let slot = &route.peer.slots()[reader.slot_index];
                if reader.channel == channel
                    && slot.mapped_generation() < generation
                    && slot.queue_len() <= sent
                {
                    count += 1;
                }
            }
        }
        count
    }

    /// Whether every reader on `channel` has mapped the publisher of `generation`.
    pub(crate) fn have_all_mapped(&self, channel: Channel, generation: u64) -> bool {
        // After that many samples every queue is full, so only the mapping counts.
        self.count_full_and_unmapped(channel, generation, u64::MAX) == 0
    }

    /// Wakes each participant. Its readers are not drained until they have seen this wake-up.
    pub(crate) fn wake(&mut self) {
        self.list.iter_mut().for_each(Route::wake);
    }

    /// Whether all readers have taken all we sent, or will never do so.
    pub(crate) fn is_drained(&self) -> bool {
        self.list.iter().all(|route| route.is_drained_on(|_| true))
    }

    pub(crate) fn are_reliable_readers_drained(&self) -> bool {
        self.list.iter().all(|route| route.is_drained_on(Channel::is_reliable))
    }
}
