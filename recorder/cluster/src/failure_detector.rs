//! The failure detector: notices at once when a peer dies, so that DDS writers stop waiting for its
//! readers.
//!
//! A recorder's *bus id* names its participant on the bus, and comes with its response to a
//! heartbeat. When a peer stops responding, or responds with another id, its previous id is
//! declared dead. Responses also list such ids, so a recorder that was only suspended learns of its
//! fate.

use std::collections::HashSet;
use std::io;
use std::io::ErrorKind::ConnectionRefused;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{Peer, Request, Response};

/// How often the membership is checked, and a silent peer is retried.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A killed peer is noticed sooner, since its connections close.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// So many dead bus ids are remembered. The oldest is forgotten first.
const MAX_DEAD_PEERS: usize = 64;

/// How many other groups a recorder monitors: those that follow its own in the shard map.
const MONITORED_GROUPS: usize = 2;

/// How a peer has answered the last heartbeat.
#[derive(Clone, Debug, Default)]
pub struct PeerSighting {
    responds: bool,
    is_port_closed: bool,
    /// The bus id that it had when it last responded. It is empty if it had none.
    bus_id: String,
}

impl PeerSighting {
    /// A silent peer may be on the other side of a partition, unless it has left the bus too.
    fn may_be_running(&self, is_on_bus: &dyn Fn(&str) -> bool) -> bool {
        let has_left_bus = !self.bus_id.is_empty() && !is_on_bus(&self.bus_id);
        self.responds || !(self.is_port_closed || has_left_bus)
    }
}

impl Recorder {
    /// Whether the other members of the group may have a quorum without this recorder.
    pub fn may_others_commit(&self, is_on_bus: &dyn Fn(&str) -> bool) -> bool {
        let voters = self.voter_addresses();
        // A recorder that has yet to join knows nothing of the others.
        if voters.is_empty() {
            return true;
        }

        let sightings = self.sightings.lock();
        let others = voters.iter().filter(|address| **address != self.handshaker.address);
        let running = others.filter(|address| {
            sightings.get(*address).is_none_or(|sighting| sighting.may_be_running(is_on_bus))
        });
        2 * running.count() > voters.len()
    }

    fn note_sighting(&self, address: &str, bus_id: Option<&String>, is_port_closed: bool) {
        let mut sightings = self.sightings.lock();
        let sighting = sightings.entry(address.to_owned()).or_default();
        sighting.responds = bus_id.is_some();
        sighting.is_port_closed = is_port_closed;
        if let Some(bus_id) = bus_id {
            sighting.bus_id.clone_from(bus_id);
        }
    }
}

struct MonitoredPeer {
    address: String,
    is_in_own_group: bool,
}

/// Returns the other members of this group and the recorders of a few other groups, so that a group
/// that dies as a whole is noticed too.
fn monitored_peers(recorder: &Recorder) -> Vec<MonitoredPeer> {
    let mut peers: Vec<_> = recorder
        .other_members()
        .iter()
        .map(|peer| MonitoredPeer { address: peer.address.clone(), is_in_own_group: true })
        .collect();

    if let Some(Route { own_group, map }) = recorder.share.get()
        && recorder.shard_state.records
    {
        // The groups that record topics form a ring, in the order of their ids.
        let recording = map.groups.iter().filter(|group| group.records && group.id != own_group);
        let (before, after): (Vec<_>, Vec<_>) = recording.partition(|group| group.id < own_group);
        for group in after.into_iter().chain(before).take(MONITORED_GROUPS) {
            for address in &group.nodes {
                peers.push(MonitoredPeer { address: address.clone(), is_in_own_group: false });
            }
        }
    }
    peers
}

/// Monitors all peers for as long as the cluster runs.
pub async fn run(recorder: Arc<Recorder>) {
    let watched: Arc<Mutex<HashSet<String>>> = Arc::default();
    let weak = Arc::downgrade(&recorder);
    while let Some(recorder) = weak.upgrade() {
        for MonitoredPeer { address, .. } in monitored_peers(&recorder) {
            let is_new = watched.lock().insert(address.clone());
            if is_new {
                let weak = weak.clone();
                let watched = watched.clone();
                tokio::spawn(async move {
                    watch(weak, &address).await;
                    watched.lock().remove(&address);
                });
            }
        }
        drop(recorder);
        sleep(POLL_INTERVAL).await;
    }
}

/// Monitors one peer until it leaves the membership.
async fn watch(weak: Weak<Recorder>, address: &str) {
    // This is empty while the peer has no known participant on the bus.
    let mut last_id = String::new();
    while let Some(recorder) = weak.upgrade()
        && let Some(MonitoredPeer { is_in_own_group, .. }) =
            monitored_peers(&recorder).into_iter().find(|peer| peer.address == address)
    {
        let peer =
            if is_in_own_group { recorder.peer(address) } else { recorder.link.peer(address) };
        let response = send_heartbeat(&peer).await;
        let is_port_closed =
            response.as_ref().is_err_and(|error| error.kind() == ConnectionRefused);
        let bus_id = match response {
            Ok(Response::Alive { bus_id, dead_peers }) => {
                note_if_declared_dead(&recorder, &dead_peers);
                Some(bus_id)
            }
            _ => None,
        };

        recorder.note_sighting(address, bus_id.as_ref(), is_port_closed);

        let is_missing = !last_id.is_empty() && bus_id.as_ref() != Some(&last_id);
        if is_missing {
            let is_certain = is_port_closed || bus_id.is_some();
            // Silence may be a partition, in which only the side with the quorum can judge. Two
            // groups may both have a quorum, so neither judges the other by silence.
            if is_certain || (is_in_own_group && recorder.why_unwritable().is_none()) {
                declare_dead(&recorder, std::mem::take(&mut last_id));
            }
        }

        drop(recorder);
        match bus_id {
            Some(bus_id) => {
                last_id = bus_id;
                let _ = timeout(HEARTBEAT_INTERVAL, peer.ended()).await;
            }
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

async fn send_heartbeat(peer: &Peer) -> io::Result<Response> {
    match peer.probe(Request::Heartbeat).await {
        Err(error) if error.kind() != ConnectionRefused => {
            // Only the connection may have broken, so the peer gets a second chance on a new one.
            peer.disconnect().await;
            peer.probe(Request::Heartbeat).await
        }
        response => response,
    }
}

/// Looks for this recorder among the bus ids that a peer has declared dead.
fn note_if_declared_dead(recorder: &Recorder, dead_ids: &[String]) {
    if recorder.bus_id().is_some_and(|own_id| dead_ids.contains(&own_id)) {
        recorder.is_declared_dead.store(true, Ordering::Release);
    }
}

fn declare_dead(recorder: &Recorder, bus_id: String) {
    if let Some(presence) = &*recorder.bus_presence.lock() {
        (presence.on_peer_down)(&bus_id);
    }

    let mut dead_peers = recorder.dead_peers.lock();
    dead_peers.push_back(bus_id);
    if dead_peers.len() > MAX_DEAD_PEERS {
        dead_peers.pop_front();
    }
}
