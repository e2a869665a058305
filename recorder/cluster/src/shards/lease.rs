//! A recorder acknowledges writes only while it has lately asked other groups for their shard map.
//!
//! A group that hangs can be removed as lost, and is not told. When it wakes, its own log still says that it owns its rows. So a
//! recorder that hears from none of several other groups refuses writes. With only one other group it goes on: otherwise the loss of either
//! would stop both.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse, Peer, Request, Response};

/// It outlasts two renewals that each wait for a silent peer, so that such a peer delays no write.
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

pub async fn run(proposer: Arc<Proposer>) {
    loop {
        let next = Instant::now() + RENEWAL_INTERVAL;
        proposer.renew_lease().await;
        sleep_until(next).await;
    }
}

impl Proposer {
    /// Fails if a group that has just committed a write is no longer part of the cluster.
    pub(super) fn check_membership(self: &Arc<Self>, group: GroupId) -> Result<(), StoreError> {
        if !self.groups.lease.is_valid() && !self.groups.lease.is_cut_off() {
            self.wait(|own| async move { own.renew_lease().await }).ok_or(StoreError::Closed)?;
        }
        let route = self.route().map_err(|what| StoreError::Alone { what })?;
        if route.is_some_and(|(_, map)| map.group(group).is_none()) {
            return Err(self.link.unavailable(group, "it was removed from the cluster".into()));
        }
        Ok(())
    }

    /// Fails if this group may have been removed without learning of it. Samples of the bus are recorded all the same, since
    /// nobody could send them again.
    pub(super) fn require_lease(&self) -> Result<(), StoreError> {
        if self.groups.lease.is_cut_off() {
            let what = "this recorder reaches no other group, and its own may have been removed";
            return Err(StoreError::Alone { what: what.into() });
        }
        Ok(())
    }

    /// A few suffice while the lease lasts. After that all are asked, since the few might be down.
    fn peers_to_ask(&self, map: &ShardMap) -> Vec<Arc<Peer>> {
        if self.groups.lease.is_valid() {
            return self.gossip_partners().into_iter().map(|(_, peer)| peer).collect();
        }
        let own = self.share.get().map(|(own, _)| own);
        let others = map.groups.iter().filter(|group| Some(group.id) != own);
        others.flat_map(|group| &group.nodes).map(|address| self.link.peer(address)).collect()
    }

    async fn renew_lease(&self) {
        let Some(known) = self.link.map() else { return };
        let began = Instant::now();
        let asks_all = !self.groups.lease.is_valid();
        let mut calls = JoinSet::new();
        for peer in self.peers_to_ask(&known) {
            let request = GroupRequest::Map { version: known.version }.into();
            calls.spawn(async move { peer.probe(Request::Group { group: None, request }).await });
        }
        let mut is_connected =
            known.groups.iter().filter(|group| !group.nodes.is_empty()).count() <= 2;
        // A host that refuses the connection can be reached, and its recorder is stopped.
        let mut are_all_stopped = asks_all;
        while let Some(response) = calls.join_next().await {
            is_connected |= matches!(response, Ok(Ok(_)));
            are_all_stopped &=
                matches!(&response, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused);
            if let Ok(Ok(Response::Group(response))) = response
                && let GroupResponse::Map { newer: Some(map), .. } = *response
            {
                self.link.learn(map.into());
            }
        }
        if is_connected || are_all_stopped {
            self.groups.lease.extend(began);
        } else if asks_all {
            self.groups.lease.is_cut_off.store(true, Ordering::Release);
        }
    }
}
