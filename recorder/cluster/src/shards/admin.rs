//! Responds to the requests that add, drain and remove groups.
//!
//! Most of this runs on the *coordinator*, the leader that changes the shard map. [`map_edits`]
//! computes each new map, and this file decides when it may be committed. The rows move later, in
//! the coordinator's own task.
//!
//! A *captor* is the group whose job it is to take a sample from the bus. The other groups keep the
//! sample until the captor has confirmed it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_store::replication::shards::{Group, GroupChange, GroupId, ShardMap};
use tokio::time::timeout;

use super::error::{GroupError, MapRefusal};
use super::link::{GroupLink, Recipient};
use super::map_edits;
use super::report::GroupVoters;
use super::standby::OFFER_DELAY;
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, Newcomer};

/// After this time the other groups have learned that a captor has stored a sample.
const CONFIRMATION_TIME: Duration = OFFER_DELAY.saturating_mul(2);

/// When the removal of each drained group was first requested.
pub type RemovalRequests = Mutex<BTreeMap<GroupId, Instant>>;

impl Recorder {
    /// Commits an edited copy of the map that `base` returns, and starts again if another change
    /// has come first. `base` returns `None` if this recorder may not change the map.
    async fn amend(
        &self,
        base: impl Fn() -> Option<Arc<ShardMap>>,
        edit: impl Fn(&mut ShardMap) -> Result<(), MapRefusal>,
    ) -> Result<GroupResponse, GroupError> {
        loop {
            let base = base().ok_or(GroupError::NotLeader)?;
            let mut map = ShardMap::clone(&base);
            if let Err(refusal) = edit(&mut map) {
                return Ok(refusal.into());
            }
            if map == *base {
                return Ok(GroupResponse::Done);
            }

            // Any other change of the map aborts a move.
            map.moving = None;
            if self.commit_map(map).await?.is_some() {
                return Ok(GroupResponse::Done);
            }
        }
    }

    /// Enters a group's current voters in the map, and responds with the reference list of
    /// databases.
    pub(super) async fn take_report(
        &self,
        group: GroupId,
        nodes: Vec<String>,
        records: bool,
    ) -> Result<GroupResponse, GroupError> {
        let update = |map: &mut ShardMap| {
            if !nodes.is_empty()
                && let Some(group) = map.group_mut(group)
            {
                group.nodes = nodes.clone();
                group.records = records;
            }
            Ok(())
        };
        self.amend(|| self.coordinated_map(), update).await?;
        Ok(GroupResponse::Databases(self.open_store()?.catalog().databases.clone()))
    }

    /// Tells a joining recorder to found its group, or whom to ask for admission. Any recorder can
    /// respond to this.
    pub(super) async fn find_group(&self, newcomer: Newcomer) -> Result<GroupResponse, GroupError> {
        let map = self.route()?.map(|route| ShardMap::clone(&route.map));
        let own_name = self.group_name().ok_or(GroupError::Joining)?;
        let name = newcomer.group.clone().unwrap_or(own_name.clone());
        let group = map.as_ref().and_then(|map| map.named(&name)).cloned();

        if let Some(group) = &group
            && group.founder == newcomer.node
            && newcomer.may_found
            && let Some(map) = map
        {
            let databases = self.open_store()?.catalog().databases.clone();
            return Ok(GroupResponse::Founded { group: group.id, map, databases });
        }

        // A restored folder has rows, so it can only found its group, and never join members.
        if newcomer.restored.is_none() {
            if name == own_name {
                let nodes = vec![self.handshaker.address.clone()];
                return Ok(GroupResponse::Members { group: name, nodes, map });
            }
            if let Some(group) = group
                && !group.nodes.is_empty()
            {
                return Ok(GroupResponse::Members { group: name, nodes: group.nodes, map });
            }
        }

        let founder = Newcomer { group: Some(name), ..newcomer.clone() };
        match self.request_new_group(founder, map.as_ref()).await? {
            GroupResponse::Map { newer: Some(map), .. } => {
                // The first map reaches this recorder through its own log.
                self.catch_up_briefly().await;
                self.link.learn_map(map.into());
                Box::pin(self.find_group(newcomer)).await
            }
            other => Ok(other),
        }
    }

    /// Asks the coordinator to add a group. Before there is a map, that is this group's leader.
    async fn request_new_group(
        &self,
        founder: Newcomer,
        map: Option<&ShardMap>,
    ) -> Result<GroupResponse, GroupError> {
        let request = GroupRequest::Add(founder);
        if let Some(map) = map {
            return Ok(self.link.ask(map.coordinator(), Recipient::Leader, request).await?);
        }
        // The members are checked here too, since the leader may be of a release that does not know
        // this request.
        if let Err(refusal) = self.first_map().await {
            return Ok(refusal.into());
        }
        self.ask_leader(request).await
    }

    /// Adds a group to the map. The second group creates the map.
    pub(super) async fn add_group(&self, newcomer: Newcomer) -> Result<GroupResponse, GroupError> {
        let name = newcomer.group.clone().unwrap_or_default();
        let first_map = match self.share.get() {
            Some(_) => None,
            None if newcomer.restored.is_some() => return Ok(MapRefusal::OtherBackup.into()),
            None => match self.first_map().await {
                Ok(map) => Some(Arc::new(map)),
                Err(refusal) => return Ok(refusal.into()),
            },
        };

        // Another request may commit the first map meanwhile.
        let base = || match &first_map {
            Some(map) if self.share.get().is_none() => Some(map.clone()),
            _ => self.coordinated_map(),
        };
        match self.amend(base, |map| map_edits::add(map, &name, &newcomer)).await? {
            GroupResponse::Done => {
                let newer = self.link.map().as_deref().cloned();
                Ok(GroupResponse::Map { applied: 0, newer, applies_tickets: false })
            }
            refused => Ok(refused),
        }
    }

    /// Returns the map in which this group owns everything, before it is committed. All members
    /// must be known to understand it.
    async fn first_map(&self) -> Result<ShardMap, MapRefusal> {
        for peer in self.other_members() {
            let address = peer.address.clone();
            let Some(status) = peer.status().await else {
                return Err(MapRefusal::SilentMember { address });
            };
            if status.records.is_none() {
                return Err(MapRefusal::OutdatedMember { address });
            }
        }

        let GroupVoters { nodes, records } = self.voters().await;
        let name = self.group_name().unwrap_or_default();
        let sharding = self.shard_state.wanted_sharding().unwrap_or_default();
        let map = ShardMap::new(Group { name, nodes, records, ..Group::default() }, sharding);
        Ok(ShardMap { version: 0, ..map })
    }

    /// Drains or removes a group. The client repeats its request while the response is `Pending`.
    pub(super) async fn change_group(
        &self,
        change: GroupChange,
    ) -> Result<GroupResponse, GroupError> {
        let response = match &change {
            GroupChange::Remove { name, is_lost: true } => self.remove_lost(name).await?,
            GroupChange::Remove { name, is_lost: false } => {
                if self.has_just_captured(name).await? {
                    return Ok(GroupResponse::Pending);
                }
                let remove = |map: &mut ShardMap| map_edits::remove_drained(map, name);
                self.amend(|| self.coordinated_map(), remove).await?
            }
            GroupChange::Drain { name, stays } => {
                self.shard_state.removal_requests.lock().clear();
                let drain = |map: &mut ShardMap| map_edits::set_draining(map, name, !stays);
                self.amend(|| self.coordinated_map(), drain).await?
            }
        };

        if let Some(map) = self.link.map() {
            // A group that is down gets it later.
            let _ = self.link.sync_all(&map).await;
        }
        Ok(response)
    }

    /// Whether a drained group captures samples, or may have until a moment ago.
    ///
    /// Other groups have yet to learn that it has stored them. If it were removed now, they would
    /// write the rows made from them a second time, which an event table keeps.
    async fn has_just_captured(&self, name: &str) -> Result<bool, GroupError> {
        let map = self.coordinated_map().ok_or(GroupError::NotLeader)?;
        let Some(group) = map.named(name).filter(|group| !map.owns_anything(group.id)) else {
            return Ok(false);
        };
        if !map.groups.iter().any(|group| group.records) {
            return Ok(false);
        }

        // It has stored samples with old times until its last rows moved, which may have been just
        // now.
        let requested =
            *self.shard_state.removal_requests.lock().entry(group.id).or_insert_with(Instant::now);
        if requested.elapsed() < CONFIRMATION_TIME {
            return Ok(true);
        }

        let since = self.open_store()?.now() - CONFIRMATION_TIME.as_nanos() as i64;
        let is_recent_captor = map
            .captors
            .within(&(since..=i64::MAX))
            .any(|(_, assignment)| assignment.owners.has(group.id));
        if is_recent_captor {
            return Ok(true);
        }
        Ok(self.awaits_confirmation(&map, group.id, requested.elapsed()).await)
    }

    /// Whether a busy group has not yet asked a captor about samples older than `age`.
    ///
    /// A group that is down or runs an earlier release cannot tell. For those,
    /// [`CONFIRMATION_TIME`] has to do.
    async fn awaits_confirmation(&self, map: &ShardMap, captor: GroupId, age: Duration) -> bool {
        let ask = move |link: Arc<GroupLink>, group| async move {
            let request = GroupRequest::Unconfirmed { captor, age };
            let response = timeout(OFFER_DELAY, link.ask(group, Recipient::Leader, request)).await;
            matches!(response, Ok(Ok(GroupResponse::Pending)))
        };
        let is_any_waiting = self.link.in_parallel(map.ids(), ask).await.contains(&true);
        // A captor that was stopped after its drain will never confirm anything.
        is_any_waiting && self.link.sync(captor).await.is_ok()
    }

    /// Removes a group that does not respond. The first group that responds does this, since the
    /// coordinator may be the lost one.
    async fn remove_lost(&self, name: &str) -> Result<GroupResponse, GroupError> {
        let Route { own_group, map } = self.route()?.ok_or(GroupError::NotLeader)?;
        let sync = |link: Arc<GroupLink>, group| async move { link.sync(group).await.is_ok() };
        let responds = self.link.in_parallel(map.ids(), sync).await;
        for (group, _) in map.groups.iter().zip(responds).filter(|(_, responds)| *responds) {
            if group.name == name {
                return Ok(MapRefusal::NotLost { name: name.to_owned() }.into());
            }
            if group.id < own_group {
                return Ok(MapRefusal::EarlierGroupIsBack { name: group.name.clone() }.into());
            }
        }

        let base = || {
            let map = self.link.map()?;
            self.is_leader().then_some(map)
        };
        self.amend(base, |map| map_edits::remove_lost(map, name)).await
    }
}
