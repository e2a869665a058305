//! Finds the endpoints of a topic on this host, and the writers among them that match a reader.
//!
//! Each participant, or *peer*, lists its endpoints in the slots of its presence file, with a hash
//! of their topic. A writer *offers* policies, a reader *requests* them, and the two match if those
//! are compatible (DDS 1.4, 2.2.3). Every call scans the slots anew.

use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::policy::DataRepresentation;

use crate::presence::{EndpointKind, EndpointQos, Peer, Peers};

/// The entity id of an endpoint that has no GUID yet, because its DDS side is being created.
const UNIDENTIFIED: [u8; 4] = [0; 4];

/// A reader or writer that was found in a peer's presence file.
pub(crate) struct PeerEndpoint {
    pub(crate) peer: Arc<Peer>,
    pub(crate) slot_index: usize,
    endpoint_qos: EndpointQos,
}

impl PeerEndpoint {
    pub(crate) fn guid(&self) -> Guid {
        self.endpoint_qos.guid(self.peer.prefix())
    }

    pub(crate) fn qos(&self) -> &Qos {
        &self.endpoint_qos.qos
    }
}

pub(crate) fn is_compatible(offered: &Qos, requested: &Qos) -> bool {
    tidewire_qos::check(offered, requested).is_empty()
}

/// Makes a reader that names no data representation accept XCDR1 and XCDR2, as it does over DDS.
pub(crate) fn default_to_both_representations(requested: &mut Qos) {
    if requested.data_representation.is_empty() {
        requested.data_representation = vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
    }
}

/// All writers of a topic, whatever they offer.
pub(crate) fn writers_on(peers: &Peers, topic_hash: u128) -> impl Iterator<Item = PeerEndpoint> {
    endpoints_on(peers, topic_hash, |kind| kind == EndpointKind::Writer)
}

/// All readers of a topic, whatever they request.
pub(crate) fn readers_on(peers: &Peers, topic_hash: u128) -> impl Iterator<Item = PeerEndpoint> {
    endpoints_on(peers, topic_hash, |kind| kind != EndpointKind::Writer)
}

fn endpoints_on(
    peers: &Peers,
    topic_hash: u128,
    is_wanted: impl Fn(EndpointKind) -> bool,
) -> impl Iterator<Item = PeerEndpoint> {
    peers.present().into_iter().flat_map(move |peer| {
        let mut endpoints = Vec::new();
        for (slot_index, slot) in peer.slots().iter().enumerate() {
            let Some((kind, slot_topic)) = slot.kind_and_topic() else { continue };
            if slot_topic != topic_hash || !is_wanted(kind) {
                continue;
            }
            if let Some(endpoint_qos) = peer.endpoint_qos(slot_index, kind, topic_hash)
                && endpoint_qos.entity != UNIDENTIFIED
            {
                endpoints.push(PeerEndpoint { peer: peer.clone(), slot_index, endpoint_qos });
            }
        }
        endpoints
    })
}

/// The writers that match what a reader requests.
pub(crate) fn matching_writers(
    peers: &Peers,
    topic_hash: u128,
    requested: &Qos,
) -> impl Iterator<Item = PeerEndpoint> {
    writers_on(peers, topic_hash).filter(|writer| is_compatible(writer.qos(), requested))
}

/// Whether all writers that match a reader would rather lose samples than wait.
pub(crate) fn are_writers_impatient(peers: &Peers, topic_hash: u128, requested: &Qos) -> bool {
    writers_on(peers, topic_hash)
        .all(|writer| writer.endpoint_qos.is_impatient || !is_compatible(writer.qos(), requested))
}

/// Whether `writer` matches what a reader requests, or `None` if it is gone.
pub(crate) fn writer_matches(
    peers: &Peers,
    topic_hash: u128,
    writer: Guid,
    requested: &Qos,
) -> Option<bool> {
    let (peer, slot_index) = find_writer(peers, topic_hash, writer)?;
    let offered = peer.endpoint_qos(slot_index, EndpointKind::Writer, topic_hash)?;
    Some(is_compatible(&offered.qos, requested))
}

/// The participant and slot index of a writer, or `None` if it is gone.
pub(crate) fn find_writer(
    peers: &Peers,
    topic_hash: u128,
    writer: Guid,
) -> Option<(Arc<Peer>, usize)> {
    let peer = peers.present().into_iter().find(|peer| peer.prefix() == writer.prefix())?;
    let slot_index = peer.slots().iter().position(|slot| {
        // This check spares decoding the policies of all other slots.
        if !slot.holds(EndpointKind::Writer, topic_hash) {
            return false;
        }
        let offered = slot.qos_without_annex(EndpointKind::Writer, topic_hash);
        offered.is_some_and(|offered| offered.guid(peer.prefix()) == writer)
    })?;
    Some((peer, slot_index))
}
