//! A recorder acknowledges writes only while it has lately asked other groups for their shard map.
//!
//! A group that hangs can be removed as lost, and is not told. When it wakes, its own log still
//! says that it owns its rows. So a recorder that hears from none of several other groups refuses
//! writes. With only one other group it goes on: otherwise the loss of either would stop both.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, Peer, Request, Response};

/// How long a renewal is valid. It outlasts two renewals that each wait for a silent peer, so that
/// such a peer delays no write.
pub const LEASE: Duration = Duration::from_secs(3);

const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Default)]
pub struct Lease {
    /// When the last complete renewal began.
    since: Mutex<Option<Instant>>,
    /// The lease has run out, and all other groups are silent.
    is_cut_off: AtomicBool,
}

impl Lease {
    fn is_valid(&self) -> bool {
        self.since.lock().is_some_and(|since| since.elapsed() < LEASE)
    }

    fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Acquire) && !self.is_valid()
    }

    fn extend(&self, since: Instant) {
        self.is_cut_off.store(false, Ordering::Release);
        let mut latest = self.since.lock();
        *latest = Some(since).max(*latest);
    }
}

/// Renews the lease for as long as the cluster runs.
pub async fn run(recorder: Arc<Recorder>) {
    loop {
        let next = Instant::now() + RENEWAL_INTERVAL;
        recorder.renew_lease().await;
        sleep_until(next).await;
    }
}

impl Recorder {
    /// Fails if a group that has just committed a write is no longer part of the cluster.
    pub(super) fn check_membership(self: &Arc<Self>, group: GroupId) -> Result<(), StoreError> {
        if !self.shard_state.lease.is_valid() && !self.shard_state.lease.is_cut_off() {
            self.block_on(|recorder| async move { recorder.renew_lease().await })
                .ok_or(StoreError::Closed)?;
        }

        let route = self.route().map_err(|error| StoreError::Alone { what: error.to_string() })?;
        if route.is_some_and(|route| route.map.group(group).is_none()) {
            return Err(self.link.unavailable(group, "it was removed from the cluster".into()));
        }
        Ok(())
    }

    /// Fails if this group may have been removed without learning of it. Samples of the bus are
    /// recorded all the same, since nobody could send them again.
    pub(super) fn require_lease(&self) -> Result<(), StoreError> {
        if self.shard_state.lease.is_cut_off() {
            let what = "this recorder reaches no other group, and its own may have been removed";
            return Err(StoreError::Alone { what: what.into() });
        }
        Ok(())
    }

    /// A few peers suffice while the lease lasts. After that all are asked, since the few might be
    /// down.
    fn peers_to_ask(&self, map: &ShardMap) -> Vec<Arc<Peer>> {
        if self.shard_state.lease.is_valid() {
            return self.gossip_partners();
        }
        let own_group = self.share.group();
        let others = map.groups.iter().filter(|group| Some(group.id) != own_group);
        others.flat_map(|group| &group.nodes).map(|address| self.link.peer(address)).collect()
    }

    /// Asks other groups for a newer map, from which this recorder would learn of its removal.
    async fn renew_lease(&self) {
        let Some(map) = self.link.map() else { return };
        let began = Instant::now();
        let asks_all = !self.shard_state.lease.is_valid();
        let mut calls = JoinSet::new();
        for peer in self.peers_to_ask(&map) {
            let request = GroupRequest::Map { version: map.version }.into();
            calls.spawn(async move { peer.probe(Request::Group { group: None, request }).await });
        }

        let mut has_response = false;
        // A host that refuses the connection can be reached, and its recorder is stopped.
        let mut are_all_stopped = asks_all;
        while let Some(response) = calls.join_next().await {
            has_response |= matches!(response, Ok(Ok(_)));
            are_all_stopped &=
                matches!(&response, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused);
            if let Ok(Ok(Response::Group(response))) = response
                && let GroupResponse::Map { newer: Some(map), .. } = *response
            {
                self.link.learn_map(map.into());
            }
        }

        let has_several_others =
            map.groups.iter().filter(|group| !group.nodes.is_empty()).count() > 2;
        if has_response || are_all_stopped || !has_several_others {
            self.shard_state.lease.extend(began);
        } else if asks_all {
            self.shard_state.lease.is_cut_off.store(true, Ordering::Release);
        }
    }
}
