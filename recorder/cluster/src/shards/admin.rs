//! The coordinator adds, drains and removes groups.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_store::replication::shards::{Group, GroupChange, GroupId, ShardMap};

use super::link::{Link, Target};
use super::plan;
use super::standby::OFFER_DELAY;
use crate::error::text;
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse, Newcomer};

/// An error that makes the client try the group's other recorders.
pub const NOT_LEADER: &str = "it is not the leader";
/// A map that removes a lost group skips this many versions, so that it also replaces those that only that group has.
const SKIPPED_VERSIONS: u64 = 1000;
/// After this time the other groups have learned that a captor has stored a sample.
const CONFIRMATION_TIME: Duration = OFFER_DELAY.saturating_mul(2);

/// When the removal of each drained group was first requested.
pub type RemovalRequests = Mutex<BTreeMap<GroupId, Instant>>;

impl Proposer {
    /// Commits a change of the map, unless `change` returns a response instead.
    async fn amend(
        &self,
        base: impl Fn() -> Option<Arc<ShardMap>>,
        change: impl Fn(&mut ShardMap) -> Option<GroupResponse>,
    ) -> Result<GroupResponse, String> {
        loop {
            let base = base().ok_or(NOT_LEADER)?;
            let mut map = ShardMap::clone(&base);
            match change(&mut map) {
                Some(response) => return Ok(response),
                None if map == *base => return Ok(GroupResponse::Done),
                None => map.moving = None,
            }
            if self.commit_map(map).await?.is_some() {
                return Ok(GroupResponse::Done);
            }
        }
    }

    pub(super) async fn take_report(
        &self,
        group: GroupId,
        nodes: Vec<String>,
        records: bool,
    ) -> Result<GroupResponse, String> {
        let update = |map: &mut ShardMap| {
            let group = map.group_mut(group).filter(|_| !nodes.is_empty())?;
            (group.nodes, group.records) = (nodes.clone(), records);
            None
        };
        self.amend(|| self.coordinated_map(), update).await?;
        Ok(GroupResponse::Databases(self.open_store().map_err(text)?.catalog().databases.clone()))
    }

    /// Responds to a recorder that is joining.
    pub(super) async fn find_group(&self, newcomer: Newcomer) -> Result<GroupResponse, String> {
        let route = self.route()?;
        let own = self.handshaker.group.lock().clone().ok_or("it is joining a cluster itself")?;
        let name = newcomer.group.clone().unwrap_or(own.clone());
        let map = route.as_ref().map(|(_, map)| ShardMap::clone(map));
        let group = map.as_ref().and_then(|map| map.named(&name)).cloned();
        match (group, map) {
            (Some(group), Some(map)) if group.founder == newcomer.node && newcomer.may_found => {
                let databases = self.open_store().map_err(text)?.catalog().databases.clone();
                Ok(GroupResponse::Founded { group: group.id, map, databases })
            }
            (_, map) if name == own && newcomer.restored.is_none() => Ok(GroupResponse::Members {
                group: name,
                nodes: vec![self.handshaker.name.clone()],
                map,
            }),
            (Some(group), map) if !group.nodes.is_empty() && newcomer.restored.is_none() => {
                Ok(GroupResponse::Members { group: name, nodes: group.nodes, map })
            }
            (_, map) => {
                let request = GroupRequest::Add(Newcomer { group: Some(name), ..newcomer.clone() });
                let response = match map {
                    Some(map) => self.link.ask(map.coordinator(), Target::Leader, request).await,
                    // The leader may be of a release that does not know this request.
                    None => match self.first_map().await {
                        Ok(_) => Ok(self.ask_leader(request).await?),
                        Err(what) => Ok(GroupResponse::Refused(what)),
                    },
                };
                match response.map_err(text)? {
                    GroupResponse::Map { newer: Some(map), .. } => {
                        // The first map reaches this recorder through its own log.
                        self.catch_up_briefly().await;
                        self.link.learn(map.into());
                        Box::pin(self.find_group(newcomer)).await
                    }
                    other => Ok(other),
                }
            }
        }
    }

    /// Adds a group to the map. The second group creates the map.
    pub(super) async fn add_group(&self, newcomer: Newcomer) -> Result<GroupResponse, String> {
        let name = newcomer.group.clone().unwrap_or_default();
        let first = match self.share.get() {
            None if newcomer.restored.is_none() => match self.first_map().await {
                Ok(map) => Some(Arc::new(map)),
                Err(what) => return Ok(GroupResponse::Refused(what)),
            },
            None => return Ok(GroupResponse::Refused(OTHER_BACKUP.into())),
            Some(_) => None,
        };
        let base = || {
            first.clone().filter(|_| self.share.get().is_none()).or_else(|| self.coordinated_map())
        };
        let add = |map: &mut ShardMap| add(map, &name, &newcomer).err().map(GroupResponse::Refused);
        Ok(match self.amend(base, add).await? {
            GroupResponse::Done => {
                GroupResponse::Map { applied: 0, newer: self.link.map().map(|map| (*map).clone()) }
            }
            refused => refused,
        })
    }

    /// The map in which this group owns everything, before it is committed.
    async fn first_map(&self) -> Result<ShardMap, String> {
        for (address, peer) in self.others() {
            let problem = match peer.status().await {
                None => "does not respond: start it, or remove it from the cluster",
                Some(status) if status.records.is_none() => {
                    "runs a release without groups: upgrade it"
                }
                Some(_) => continue,
            };
            return Err(format!("the cluster cannot get a second group while {address} {problem}"));
        }
        let (nodes, records) = self.voters().await;
        let name = self.handshaker.group.lock().clone().unwrap_or_default();
        let sharding =
            self.groups.sharding.as_ref().and_then(|wanted| wanted()).unwrap_or_default();
        let map = ShardMap::new(Group { name, nodes, records, ..Group::default() }, sharding);
        Ok(ShardMap { version: 0, ..map })
    }

    pub(super) async fn change_group(&self, change: GroupChange) -> Result<GroupResponse, String> {
        let response = match &change {
            GroupChange::Remove { name, is_lost: true } => self.remove_lost(name).await?,
            GroupChange::Remove { name, .. } if self.has_just_captured(name).await? => {
                return Ok(GroupResponse::Pending);
            }
            GroupChange::Remove { name, .. } => {
                let remove =
                    |map: &mut ShardMap| remove(map, name, false).err().map(GroupResponse::Refused);
                self.amend(|| self.coordinated_map(), remove).await?
            }
            GroupChange::Drain { name, stays } => {
                self.groups.removal_requests.lock().clear();
                let drain =
                    |map: &mut ShardMap| drain(map, name, !stays).err().map(GroupResponse::Refused);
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
    /// Other groups have yet to learn that it has stored them. If it were removed now, they would write the rows made from
    /// them a second time, which an event table keeps.
    async fn has_just_captured(&self, name: &str) -> Result<bool, String> {
        let map = self.coordinated_map().ok_or(NOT_LEADER)?;
        let Some(group) = map.named(name).filter(|it| !map.owns_anything(it.id)) else {
            return Ok(false);
        };
        if !map.groups.iter().any(|it| it.records) {
            return Ok(false);
        }
        // It has stored samples with old times until its last rows moved, which may have been just now.
        let requested =
            *self.groups.removal_requests.lock().entry(group.id).or_insert_with(Instant::now);
        if requested.elapsed() < CONFIRMATION_TIME {
            return Ok(true);
        }
        let since = self.open_store().map_err(text)?.now() - CONFIRMATION_TIME.as_nanos() as i64;
        if map.captors.within(&(since..=i64::MAX)).any(|(_, it)| it.owners.has(group.id)) {
            return Ok(true);
        }
        Ok(self.awaits_confirmation(&map, group.id, requested.elapsed()).await)
    }

    /// Whether a busy group has not yet asked a captor about samples older than `age`.
    ///
    /// A group that is down or runs an earlier release cannot tell. For those, [`CONFIRMATION_TIME`] has to do.
    async fn awaits_confirmation(&self, map: &ShardMap, captor: GroupId, age: Duration) -> bool {
        let ask = move |link: Arc<Link>, group| async move {
            let response =
                link.ask(group, Target::Leader, GroupRequest::Unconfirmed { captor, age });
            matches!(
                tokio::time::timeout(OFFER_DELAY, response).await,
                Ok(Ok(GroupResponse::Pending))
            )
        };
        // A captor that was stopped after its drain will never confirm anything.
        self.link.each(map.ids(), ask).await.contains(&true) && self.link.sync(captor).await.is_ok()
    }

    /// The first group that responds does this, since the coordinator may be the lost one.
    async fn remove_lost(&self, name: &str) -> Result<GroupResponse, String> {
        let (own, map) = self.route()?.ok_or(NOT_LEADER)?;
        let sync = |link: Arc<Link>, group| async move { link.sync(group).await.is_ok() };
        let responds = self.link.each(map.ids(), sync).await;
        for (group, _) in map.groups.iter().zip(responds).filter(|(_, responds)| *responds) {
            if group.name == name {
                let what =
                    format!("group {name} is not lost: drain it, or stop its recorders first");
                return Ok(GroupResponse::Refused(what));
            } else if group.id < own {
                return Ok(GroupResponse::Refused(format!(
                    "group {} is back: try again",
                    group.name
                )));
            }
        }
        let base = || self.link.map().filter(|_| self.is_leader());
        self.amend(base, |map| remove(map, name, true).err().map(GroupResponse::Refused)).await
    }
}

const OTHER_BACKUP: &str = "this folder has the rows of a group, and the cluster was not restored from the same backup: \
    join with an empty folder";

fn add(map: &mut ShardMap, name: &str, newcomer: &Newcomer) -> Result<(), String> {
    let Newcomer { node: founder, address, records, may_found, restored, .. } = newcomer.clone();
    let is_same_backup = restored.as_ref().is_some_and(|owners| *owners == map.owners);
    let id = map.next_id;
    match map.groups.iter_mut().find(|group| group.name == name) {
        Some(group) if group.nodes.is_empty() && is_same_backup => {
            (group.founder, group.nodes, group.records) = (founder, vec![address], records);
        }
        Some(group) if group.founder == founder && may_found => {}
        _ if restored.is_some() => return Err(OTHER_BACKUP.into()),
        Some(group) if group.nodes.is_empty() => {
            return Err(format!(
                "group {name} has no recorder yet: start its restored folder first"
            ));
        }
        // Another recorder has founded it meanwhile.
        Some(_) => {}
        None if !may_found => {
            return Err(format!(
                "group {name} was removed from the cluster: join with an empty folder"
            ));
        }
        None => {
            map.next_id = id.checked_add(1).ok_or("the cluster has had too many groups")?;
            let (name, nodes) = (name.to_owned(), vec![address]);
            map.groups.push(Group { id, name, founder, nodes, records, ..Group::default() });
        }
    }
    Ok(())
}

fn find(map: &ShardMap, name: &str) -> Result<GroupId, String> {
    map.named(name).map(|group| group.id).ok_or_else(|| {
        let names: Vec<&str> = map.groups.iter().map(|group| &*group.name).collect();
        format!("the cluster has no group {name}; it has {}", names.join(", "))
    })
}

/// The groups that take over from one.
fn heirs(map: &ShardMap, id: GroupId) -> Result<Vec<GroupId>, String> {
    let heirs: Vec<GroupId> = plan::active(map).into_iter().filter(|it| *it != id).collect();
    match heirs.is_empty() {
        true => Err(format!(
            "no other group can take the rows of group {}: add one first",
            map.name(id)
        )),
        false => Ok(heirs),
    }
}

fn drain(map: &mut ShardMap, name: &str, draining: bool) -> Result<(), String> {
    let id = find(map, name)?;
    if draining {
        heirs(map, id)?;
    }
    map.group_mut(id).into_iter().for_each(|group| group.draining = draining);
    Ok(())
}

fn remove(map: &mut ShardMap, name: &str, is_lost: bool) -> Result<(), String> {
    let id = find(map, name)?;
    let is_drained = map.group(id).is_some_and(|it| it.draining) && !map.owns_anything(id);
    if !is_drained && !is_lost {
        return Err(format!(
            "group {name} is not drained: run `tidewire cluster drain --group {name} --wait` first, or give --lost if its \
             recorders are gone for good"
        ));
    }
    let heirs = map.owners.at(i64::MAX).owners.balanced(&heirs(map, id)?);
    map.groups.retain(|group| group.id != id);
    if !is_drained {
        map.owners.replace(id, &heirs);
        map.groups.iter_mut().for_each(|group| group.generation += 1);
    }
    map.version += if is_lost { SKIPPED_VERSIONS } else { 0 };
    Ok(())
}
