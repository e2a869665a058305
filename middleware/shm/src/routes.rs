//! Which readers a writer sends to.

use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::policy::DataRepresentation;
use tidewire_transport::Prefix;

use crate::presence::{Channel, EndpointKind, EndpointQos, Peer, Peers};

/// Identifies a reader on this host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReaderId {
    prefix: Prefix,
    index: usize,
    taken: u16,
}

pub(crate) struct Route {
    peer: Arc<Peer>,
    topic: u128,
    slots: Vec<(usize, Channel)>,
    /// The claim count of each slot, which distinguishes successive readers.
    taken: Vec<u16>,
    /// The participant's epoch after our last sample; `None` if we sent none.
    last_wake: Option<u32>,
}

impl Route {
    pub(crate) fn prefix(&self) -> Prefix {
        self.peer.prefix()
    }

    pub(crate) fn wake(&mut self) {
        self.last_wake = Some(self.peer.wake().wake());
    }

    pub(crate) fn readers(&self) -> impl Iterator<Item = ReaderId> + '_ {
        let prefix = self.prefix();
        let slots = self.slots.iter().zip(&self.taken);
        slots.map(move |((index, _), taken)| ReaderId { prefix, index: *index, taken: *taken })
    }

    /// Whether its readers have taken all we sent, or will never do so.
    pub(crate) fn is_drained(&self) -> bool {
        self.is_drained_on(|_| true)
    }

    /// The same, for its readers on some channels.
    fn is_drained_on(&self, channels: impl Fn(Channel) -> bool) -> bool {
        let Some(epoch) = self.last_wake else { return true };
        let slots = self.peer.slots();
        let waiting = self.slots.iter().any(|&(index, channel)| {
            channels(channel)
                && slots[index].read() == Some((EndpointKind::Reader(channel), self.topic))
                && !slots[index].has_drained(epoch)
        });
        !waiting || !self.peer.is_alive()
    }
}

#[derive(Default)]
pub(crate) struct Routes {
    pub(crate) list: Vec<Route>,
    /// The channels that have readers, RELIABLE ones first, with their reader counts.
    pub(crate) channels: Vec<(Channel, usize)>,
}

impl Routes {
    /// Finds the readers that match what a writer offers (DDS 1.4, 2.2.3).
    pub(crate) fn find(peers: &Peers, topic: u128, offered: &Qos) -> Self {
        let mut list = Vec::new();
        for peer in peers.present() {
            let slots: Vec<_> = peer
                .slots()
                .iter()
                .enumerate()
                .filter_map(|(index, slot)| match slot.read() {
                    Some((kind @ EndpointKind::Reader(channel), hash)) if hash == topic => {
                        let requested = peer.endpoint_qos(index, kind, topic)?.qos;
                        tidewire_qos::check(offered, &requested)
                            .is_empty()
                            .then_some((index, channel))
                    }
                    _ => None,
                })
                .collect();
            if !slots.is_empty() {
                let taken = slots.iter().map(|(index, _)| peer.slots()[*index].taken()).collect();
                list.push(Route { peer, topic, slots, taken, last_wake: None });
            }
        }
        Self::of(list)
    }

    fn of(list: Vec<Route>) -> Self {
        let mut channels: Vec<(Channel, usize)> = Vec::new();
        for (_, channel) in list.iter().flat_map(|route| &route.slots) {
            match channels.iter_mut().find(|(l, _)| l == channel) {
                Some((_, readers)) => *readers += 1,
                None => channels.push((*channel, 1)),
            }
        }
        channels.sort_by_key(|(channel, _)| (!channel.is_reliable(), channel.index()));
        Self { list, channels }
    }

    /// Carries over what was sent to participants that are still there.
    pub(crate) fn inherit(&mut self, old: &Self) {
        for route in &mut self.list {
            let before = old.list.iter().find(|o| o.prefix() == route.prefix());
            route.last_wake = before.and_then(|o| o.last_wake);
        }
    }

    pub(crate) fn on(&self, channel: Channel) -> usize {
        self.channels.iter().find(|(l, _)| *l == channel).map_or(0, |(_, readers)| *readers)
    }

    /// Readers on `channel` that have not mapped the publisher of `generation`, and whose queue is
    /// full after `sent` samples. iceoryx2 would silently drop the next one.
    pub(crate) fn unattached(&self, channel: Channel, generation: u64, sent: u64) -> usize {
        let slots = self.list.iter().flat_map(|r| r.slots.iter().map(|s| (&r.peer, *s)));
        slots
            .filter(|(peer, (index, on))| {
                let slot = &peer.slots()[*index];
                *on == channel && slot.attached() < generation && slot.buffer() <= sent
            })
            .count()
    }

    /// Whether every reader on `channel` has mapped the publisher of `generation`.
    pub(crate) fn all_attached(&self, channel: Channel, generation: u64) -> bool {
        self.unattached(channel, generation, u64::MAX) == 0
    }

    pub(crate) fn readers(&self) -> usize {
        self.channels.iter().map(|(_, readers)| readers).sum()
    }

    pub(crate) fn wake(&mut self) {
        self.list.iter_mut().for_each(Route::wake);
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.list.iter().all(Route::is_drained)
    }

    /// As [`is_drained`](Self::is_drained), of RELIABLE readers alone.
    pub(crate) fn is_taken(&self) -> bool {
        self.list.iter().all(|route| route.is_drained_on(Channel::is_reliable))
    }

    /// The same readers, to watch them after the writer moved on.
    pub(crate) fn watch(&self) -> Self {
        let list = self
            .list
            .iter()
            .map(|r| Route {
                peer: r.peer.clone(),
                topic: r.topic,
                slots: r.slots.clone(),
                taken: r.taken.clone(),
                last_wake: r.last_wake,
            })
            .collect();
        Self::of(list)
    }
}

/// Writers on this host that match what a reader requests.
pub(crate) fn count_writers(peers: &Peers, topic: u128, requested: &Qos) -> usize {
    endpoints(peers, topic, true).filter(|(_, _, offered)| fits(offered, requested)).count()
}

/// Whether all writers on this host that match what a reader requests would rather lose samples than wait.
pub(crate) fn are_writers_impatient(peers: &Peers, topic: u128, requested: &Qos) -> bool {
    let mut offers = endpoints(peers, topic, true).map(|(_, _, offered)| offered);
    offers.all(|offered| offered.is_impatient || !fits(&offered, requested))
}

/// Whether `writer` matches what a reader requests; `None` if it is gone.
pub(crate) fn writer_matches(
    peers: &Peers,
    topic: u128,
    writer: Guid,
    requested: &Qos,
) -> Option<bool> {
    let (peer, index) = find_writer(peers, topic, writer)?;
    let offered = peer.endpoint_qos(index, EndpointKind::Writer, topic)?;
    Some(fits(&offered, requested))
}

/// The participant and slot of a local writer; `None` if it is gone.
pub(crate) fn find_writer(peers: &Peers, topic: u128, writer: Guid) -> Option<(Arc<Peer>, usize)> {
    let peer = peers.present().into_iter().find(|peer| peer.prefix() == writer.prefix())?;
    let index = peer.slots().iter().position(|slot| {
        slot.read() == Some((EndpointKind::Writer, topic))
            && slot
                .brief(EndpointKind::Writer, topic)
                .is_some_and(|offered| offered.entity == writer.0[12..])
    })?;
    Some((peer, index))
}

/// A reader that names no data representation reads both, as over DDS.
pub(crate) fn read_both(requested: &mut Qos) {
    if requested.data_representation.is_empty() {
        requested.data_representation = vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
    }
}

/// Every local writer, or reader, of a topic: its participant, slot and policies.
pub(crate) fn endpoints(
    peers: &Peers,
    topic: u128,
    writers: bool,
) -> impl Iterator<Item = (Arc<Peer>, usize, EndpointQos)> {
    peers.present().into_iter().flat_map(move |peer| {
        let slots = peer.slots().iter().enumerate();
        let found: Vec<_> = slots
            .filter_map(|(index, slot)| {
                let (kind, hash) = slot.read()?;
                if hash != topic || writers != (kind == EndpointKind::Writer) {
                    return None;
                }
                let endpoint_qos = peer.endpoint_qos(index, kind, topic)?;
                // No GUID yet: its DDS side is being created.
                (endpoint_qos.entity != [0; 4]).then(|| (peer.clone(), index, endpoint_qos))
            })
            .collect();
        found
    })
}

pub(crate) fn fits(offered: &EndpointQos, requested: &Qos) -> bool {
    tidewire_qos::check(&offered.qos, requested).is_empty()
}
