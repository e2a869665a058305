//! Deletions and changes of databases, which concern all groups.
//!
//! No transaction spans the groups. What creates something goes to the *coordinator* first, the
//! group from which the others copy the databases that they lack. What removes something has to
//! reach every group concerned, and fails if one is down.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use tidewire_store::deletion::Deletion;
use tidewire_store::replication::Change;
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::{Rollup, StoreError, TableName};

use super::link::{GroupLink, Recipient};
use super::router::write_deadline;
use crate::command::{CommandHeader, Fence};
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse};

/// A removal starts again whenever the map changes, but at most this often.
const MAX_ATTEMPTS: usize = 20;

/// Whether each group sets a retention policy for itself.
pub fn is_local_policy(database: &str, policy: &str) -> bool {
    database == INTERNAL_DATABASE || Rollup::is_one(&TableName::of(database, policy, ""))
}

impl Recorder {
    /// Commits a change of databases, policies, tables or topics in the groups that it concerns.
    pub fn change(self: &Arc<Self>, change: Change) -> Result<(), StoreError> {
        let header = |fence| CommandHeader::of_change(change.clone(), fence);
        if self.propose_unsharded(|| Ok((header(None), Vec::new())))?.is_some() {
            return Ok(());
        }

        let Route { own_group, map } = self.await_any_map(write_deadline())?;
        let commit = |group| self.propose(header(Fence::any_version(group)), Vec::new()).map(drop);
        match &change {
            Change::Topic { .. } | Change::Delete { .. } => commit(own_group),
            Change::SetPolicy { database, name, .. } if is_local_policy(database, name) => {
                commit(own_group)
            }
            // A group that misses it gets it from the coordinator.
            Change::CreateDatabase { .. } | Change::SetPolicy { .. } => {
                let coordinator = map.coordinator();
                commit(coordinator)?;
                if own_group != coordinator {
                    commit(own_group)?;
                }
                let mut others = map.ids();
                others.retain(|group| *group != coordinator && *group != own_group);
                self.offer_change(&change, others);
                Ok(())
            }
            Change::DropDatabase { .. } | Change::DropPolicy { .. } | Change::DropTable { .. } => {
                self.remove_everywhere(&header(None), &(i64::MIN..=i64::MAX), |map| Ok(map.ids()))
            }
        }
    }

    /// Commits a change in those of some groups that are available.
    pub(super) fn offer_change(
        self: &Arc<Self>,
        change: &Change,
        groups: impl IntoIterator<Item = GroupId>,
    ) {
        let header = |group| CommandHeader::of_change(change.clone(), Fence::any_version(group));
        self.propose_all(groups.into_iter().map(|group| (header(group), Vec::new())).collect());
    }

    /// Commits a deletion in the groups that may have its rows. `resolved` is its effect on this
    /// recorder, which is committed too for releases without predicates.
    pub fn delete(
        self: &Arc<Self>,
        deletion: Deletion,
        resolved: Vec<Change>,
    ) -> Result<(), StoreError> {
        let header = CommandHeader { deletion: Some(deletion.clone()), ..Default::default() };
        if self.propose_unsharded(|| Ok((header.clone(), Vec::new())))?.is_some() {
            for change in resolved {
                let header =
                    CommandHeader { repeats: true, ..CommandHeader::of_change(change, None) };
                self.propose(header, Vec::new())?;
            }
            return Ok(());
        }

        let times = deletion.first..=deletion.last;
        self.remove_everywhere(&header, &times, |map| {
            // Every group has internal tables of its own.
            let is_internal = &*deletion.database == INTERNAL_DATABASE;
            let groups = if is_internal { map.ids() } else { owners_within(map, &times) };
            if deletion.targets.iter().any(|target| target.keeps_rollups) {
                self.prepare_deletion(&deletion, groups.clone())?;
            }
            Ok(groups)
        })
    }

    /// Returns once the groups have built the rollups that a deletion keeps.
    fn prepare_deletion(
        self: &Arc<Self>,
        deletion: &Deletion,
        groups: Vec<GroupId>,
    ) -> Result<(), StoreError> {
        let request = GroupRequest::PrepareDeletion(deletion.clone());
        let ask = move |link: Arc<GroupLink>, group| {
            let request = request.clone();
            async move { link.ask(group, Recipient::Leader, request).await }
        };
        let responses =
            self.block_on(|recorder| async move { recorder.link.in_parallel(groups, ask).await });

        for response in responses.ok_or(StoreError::Closed)? {
            match response? {
                GroupResponse::Done => {}
                other => {
                    return Err(StoreError::Option {
                        option: "deletion",
                        what: other.into_error(),
                    });
                }
            }
        }
        Ok(())
    }

    /// Commits a removal in several groups under one version of the map, in which none of its rows
    /// are moving. Otherwise a copy could survive it.
    pub(super) fn remove_everywhere(
        self: &Arc<Self>,
        header: &CommandHeader,
        times: &RangeInclusive<i64>,
        choose_groups: impl Fn(&ShardMap) -> Result<Vec<GroupId>, StoreError>,
    ) -> Result<(), StoreError> {
        let is_moving = |map: &ShardMap| {
            let Some(moving) = &map.moving else { return false };
            moving.times.start() <= times.end() && times.start() <= moving.times.end()
        };
        for _ in 0..MAX_ATTEMPTS {
            let map = self.await_map(write_deadline(), is_moving)?.map;
            let groups = choose_groups(&map)?;
            // Nothing is removed while a group is known to be down.
            let to_sync = groups.clone();
            let synced =
                self.block_on(|recorder| async move { recorder.link.sync_groups(to_sync).await });
            synced.ok_or(StoreError::Closed)??;

            // The coordinator is first, or the others would copy a dropped database from it again.
            let (coordinator, others): (Vec<_>, _) =
                groups.into_iter().partition(|group| *group == map.coordinator());
            if self.commit_under(&map, header, coordinator)?
                && self.commit_under(&map, header, others)?
            {
                return Ok(());
            }
        }
        Err(StoreError::Alone { what: "the shard map keeps changing".into() })
    }

    /// Commits a command in several groups at the same time. Returns `false` if one of them has
    /// skipped it, because it has another map.
    fn commit_under(
        self: &Arc<Self>,
        map: &ShardMap,
        header: &CommandHeader,
        groups: Vec<GroupId>,
    ) -> Result<bool, StoreError> {
        let fenced =
            |group| CommandHeader { fence: Fence::at_version(group, map), ..header.clone() };
        let commands = groups.into_iter().map(|group| (fenced(group), Vec::new())).collect();
        let outcomes: Vec<_> = self.propose_all(commands).into_iter().collect::<Result<_, _>>()?;
        Ok(outcomes.iter().all(|applied| !applied.stale))
    }
}

/// Returns the groups that own any rows of a time range, in ascending order.
fn owners_within(map: &ShardMap, times: &RangeInclusive<i64>) -> Vec<GroupId> {
    let mut owners = BTreeSet::new();
    for (_, assignment) in map.owners.within(times) {
        owners.extend(assignment.owners.counts().into_keys());
    }
    owners.into_iter().collect()
}
