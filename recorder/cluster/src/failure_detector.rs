//! The failure detector: notices at once when a peer dies, so that DDS writers stop waiting for its readers.

use std::collections::HashSet;
use std::io::ErrorKind::ConnectionRefused;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::proposer::Proposer;
use crate::rpc::{Request, Response};

/// How often the membership is checked, and a silent peer is retried.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A killed peer is noticed sooner, since its connections close.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Dead peers that are remembered.
const MAX_DEAD_PEERS: usize = 64;
/// How many other groups a recorder monitors: those that follow its own in the shard map.
const MONITORED_GROUPS: usize = 2;

/// The addresses to monitor, each with whether it is in this recorder's group. A group that dies as a whole is noticed by others.
fn monitored(proposer: &Proposer) -> Vec<(String, bool)> {
    let mut all: Vec<_> = proposer.others().into_iter().map(|(it, _)| (it, true)).collect();
    if let Some((own, map)) = proposer.share.get().filter(|_| proposer.groups.records) {
        let recording = map.groups.iter().filter(|group| group.records && group.id != own);
        let (before, after): (Vec<_>, Vec<_>) = recording.partition(|group| group.id < own);
        let next = after.into_iter().chain(before).take(MONITORED_GROUPS);
        all.extend(next.flat_map(|group| &group.nodes).map(|address| (address.clone(), false)));
    }
    all
}

/// Monitors all peers for as long as the cluster runs.
pub async fn run(proposer: Arc<Proposer>) {
    let watched: Arc<Mutex<HashSet<String>>> = Arc::default();
    let weak = Arc::downgrade(&proposer);
    while let Some(proposer) = weak.upgrade() {
        for (address, _) in monitored(&proposer) {
            if watched.lock().insert(address.clone()) {
                let (weak, watched) = (weak.clone(), watched.clone());
                tokio::spawn(async move {
                    watch(weak, &address).await;
                    watched.lock().remove(&address);
                });
            }
        }
        drop(proposer);
        sleep(POLL_INTERVAL).await;
    }
}

/// Monitors one peer until it leaves the membership.
async fn watch(weak: Weak<Proposer>, address: &str) {
    let mut last_id = String::new();
    while let Some(proposer) = weak.upgrade()
        && let Some((_, is_member)) = monitored(&proposer).into_iter().find(|it| it.0 == address)
    {
        let peer = if is_member { proposer.peer(address) } else { proposer.link.peer(address) };
        let mut response = peer.probe(Request::Heartbeat).await;
        if response.as_ref().is_err_and(|error| error.kind() != ConnectionRefused) {
            // Only the connection may have broken.
            peer.disconnect().await;
            response = peer.probe(Request::Heartbeat).await;
        }
        // Its host reports that the port is closed.
        let is_sure = response.as_ref().is_err_and(|error| error.kind() == ConnectionRefused);
        let bus_id = match response {
            Ok(Response::Alive { bus_id, dead_peers }) => {
                let own = proposer.bus_id.lock().as_ref().map(|(own, _)| own.clone());
                if own.is_some_and(|own| dead_peers.contains(&own)) {
                    proposer.is_declared_dead.store(true, Ordering::Release);
                }
                Some(bus_id)
            }
            _ => None,
        };
        let is_dead = !last_id.is_empty() && bus_id.as_ref() != Some(&last_id);
        // A recorder that is partitioned from the quorum cannot judge its peers. Two groups may both have one.
        if is_dead && (is_sure || bus_id.is_some() || is_member && proposer.trouble().is_none()) {
            if let Some((_, on_peer_down)) = &*proposer.bus_id.lock() {
                on_peer_down(&last_id);
            }
            let mut dead_peers = proposer.dead_peers.lock();
            dead_peers.push_back(std::mem::take(&mut last_id));
            if dead_peers.len() > MAX_DEAD_PEERS {
                dead_peers.pop_front();
            }
        }
        drop(proposer);
        match bus_id {
            Some(bus_id) => {
                last_id = bus_id;
                let _ = timeout(HEARTBEAT_INTERVAL, peer.ended()).await;
            }
            None => sleep(POLL_INTERVAL).await,
        }
    }
}
