//! Deletions and changes of databases, which concern all groups.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use tidewire_store::deletion::Deletion;
use tidewire_store::replication::Change;
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::{Rollup, StoreError, TableName};

use super::link::{Link, Target};
use super::router::deadline;
use crate::command::{CommandHeader, Fence};
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse};

/// Whether each group sets a retention policy for itself.
pub fn is_local_policy(database: &str, policy: &str) -> bool {
    database == INTERNAL_DATABASE || Rollup::is_one(&TableName::of(database, policy, ""))
}

impl Proposer {
    pub fn change(self: &Arc<Self>, change: Change) -> Result<(), StoreError> {
        let head = |fence| CommandHeader::of_change(change.clone(), fence);
        if self.propose_unsharded(|| Ok((head(None), Vec::new())))?.is_some() {
            return Ok(());
        }
        let (own, map) = self.await_map(deadline(), |_| false)?;
        let commit = |group| self.propose(head(Fence::any(group)), Vec::new()).map(drop);
        match &change {
            Change::Topic { .. } | Change::Delete { .. } => commit(own),
            Change::SetPolicy { database, name, .. } if is_local_policy(database, name) => {
                commit(own)
            }
            // A group that misses it gets it from the coordinator.
            Change::CreateDatabase { .. } | Change::SetPolicy { .. } => {
                let first = [map.coordinator(), own];
                first[..if first[0] == own { 1 } else { 2 }]
                    .iter()
                    .copied()
                    .try_for_each(commit)?;
                self.offer_change(&change, map.ids().into_iter().filter(|it| !first.contains(it)));
                Ok(())
            }
            Change::DropDatabase { .. } | Change::DropPolicy { .. } | Change::DropTable { .. } => {
                self.remove_everywhere(&head(None), &(i64::MIN..=i64::MAX), |map| Ok(map.ids()))
            }
        }
    }

    /// Commits a change in those of some groups that are available.
    pub(super) fn offer_change(
        self: &Arc<Self>,
        change: &Change,
        groups: impl IntoIterator<Item = GroupId>,
    ) {
        let head = |group| CommandHeader::of_change(change.clone(), Fence::any(group));
        self.propose_all(groups.into_iter().map(|group| (head(group), Vec::new())).collect());
    }

    /// `resolved` is its effect on this recorder, for releases without predicates.
    pub fn delete(
        self: &Arc<Self>,
        deletion: Deletion,
        resolved: Vec<Change>,
    ) -> Result<(), StoreError> {
        let head = CommandHeader { deletion: Some(deletion.clone()), ..Default::default() };
        if self.propose_unsharded(|| Ok((head.clone(), Vec::new())))?.is_some() {
            let repeat = |it| CommandHeader { repeats: true, ..CommandHeader::of_change(it, None) };
            return resolved
                .into_iter()
                .try_for_each(|it| self.propose(repeat(it), Vec::new()).map(drop));
        }
        let times = deletion.first..=deletion.last;
        self.remove_everywhere(&head, &times, |map| {
            let owners =
                map.owners.within(&times).flat_map(|(_, it)| it.owners.counts().into_keys());
            let groups: Vec<GroupId> = match &*deletion.database {
                INTERNAL_DATABASE => map.ids(),
                _ => owners.collect::<BTreeSet<_>>().into_iter().collect(),
            };
            if deletion.targets.iter().any(|target| target.keeps_rollups) {
                self.prepare_deletion(&deletion, groups.clone())?;
            }
            Ok(groups)
        })
    }

    fn prepare_deletion(
        self: &Arc<Self>,
        deletion: &Deletion,
        groups: Vec<GroupId>,
    ) -> Result<(), StoreError> {
        let request = GroupRequest::PrepareDeletion(deletion.clone());
        let ask = move |link: Arc<Link>, group| {
            let request = request.clone();
            async move { link.ask(group, Target::Leader, request).await }
        };
        let responses = self.wait(|own| async move { own.link.each(groups, ask).await });
        responses.ok_or(StoreError::Closed)?.into_iter().try_for_each(|response| match response? {
            GroupResponse::Done => Ok(()),
            other => Err(StoreError::Option { option: "deletion", what: other.into_error() }),
        })
    }

    /// Commits a removal in several groups under one version of the map, in which none of its rows are moving. Otherwise a copy
    /// could survive it.
    pub(super) fn remove_everywhere(
        self: &Arc<Self>,
        head: &CommandHeader,
        times: &RangeInclusive<i64>,
        groups: impl Fn(&ShardMap) -> Result<Vec<GroupId>, StoreError>,
    ) -> Result<(), StoreError> {
        let is_moving = |map: &ShardMap| {
            let moving = map.moving.as_ref().map(|it| &it.times);
            moving.is_some_and(|it| it.start() <= times.end() && times.start() <= it.end())
        };
        for _ in 0..MAX_ATTEMPTS {
            let (_, map) = self.await_map(deadline(), is_moving)?;
            let groups = groups(&map)?;
            // Nothing is removed while a group is known to be down.
            let sync = |link: Arc<Link>, group| async move { link.sync(group).await };
            let all = groups.clone();
            let synced = self.wait(|own| async move { own.link.each(all, sync).await });
            synced.ok_or(StoreError::Closed)?.into_iter().collect::<Result<(), _>>()?;
            // The coordinator is first, or the others would copy a dropped database from it again.
            let (first, rest): (Vec<_>, _) =
                groups.into_iter().partition(|it| *it == map.coordinator());
            let commit = |groups: Vec<GroupId>| {
                let head = |group| CommandHeader { fence: Fence::at(group, &map), ..head.clone() };
                let commands = groups.into_iter().map(|group| (head(group), Vec::new())).collect();
                let mut results = self.propose_all(commands).into_iter();
                results.try_fold(true, |is_done, done| Ok::<_, StoreError>(!done?.stale && is_done))
            };
            if commit(first)? && commit(rest)? {
                return Ok(());
            }
        }
        Err(StoreError::Alone { what: "the shard map keeps changing".into() })
    }
}

/// A removal starts again whenever the map changes.
const MAX_ATTEMPTS: usize = 20;
