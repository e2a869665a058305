//! A recorder acknowledges writes only while it has lately asked other groups for their shard map.
//!
//! A group that hangs can be removed as lost, and is not told. When it wakes, its own log still says that it owns its rows. A group that
//! reaches no other one cannot tell whether they are down or it is cut off, and goes on.

use std::sync::Arc;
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

/// When the last complete renewal began.
#[derive(Default)]
pub struct Lease(Mutex<Option<Instant>>);

impl Lease {
    fn is_valid(&self) -> bool {
        self.0.lock().is_some_and(|since| since.elapsed() < LEASE)
    }

    fn extend(&self, since: Instant) {
        let mut latest = self.0.lock();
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
        if !self.groups.lease.is_valid() {
            self.wait(|own| async move { own.renew_lease().await }).ok_or(StoreError::Closed)?;
        }
        let route = self.route().map_err(|what| StoreError::Alone { what })?;
        if route.is_some_and(|(_, map)| map.group(group).is_none()) {
            return Err(self.link.unavailable(group, "it was removed from the cluster".into()));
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
        let mut calls = JoinSet::new();
        for peer in self.peers_to_ask(&known) {
            let request = GroupRequest::Map { version: known.version }.into();
            calls.spawn(async move { peer.probe(Request::Group { group: None, request }).await });
        }
        while let Some(response) = calls.join_next().await {
            if let Ok(Ok(Response::Group(response))) = response
                && let GroupResponse::Map { newer: Some(map), .. } = *response
            {
                self.link.learn(map.into());
            }
        }
        self.groups.lease.extend(began);
    }
}
