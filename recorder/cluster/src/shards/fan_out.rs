//! Deletions and changes of databases, which concern all groups.
//!
//! No transaction spans the groups. What creates something goes to the *coordinator* first, the
//! group from which the others copy the databases that they lack. What removes something has to
//! reach every group concerned, and is refused if one is down. If one fails in the middle,
//! [`tickets`](super::tickets) bring it the removal.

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

    /// Commits a removal in several groups.
    fn remove_everywhere(
        self: &Arc<Self>,
        header: &CommandHeader,
        times: &RangeInclusive<i64>,
        choose_groups: impl Fn(&ShardMap) -> Result<Vec<GroupId>, StoreError>,
    ) -> Result<(), StoreError> {
        self.under_still_map(times, |map| {
            let groups = choose_groups(map)?;
            self.finish_earlier_statements(map, &groups)?;
            self.require_groups(groups.clone())?;
            if self.takes_ticket(map, &groups) {
                return self.commit_with_ticket(map, header, groups);
            }
            self.commit_without_ticket(map, header, groups)
        })
    }

    /// Calls `commit` with a map in which no rows of some times are moving, since a copy would
    /// escape it. It starts again while that returns `false`, because a group has another map.
    pub(super) fn under_still_map(
        self: &Arc<Self>,
        times: &RangeInclusive<i64>,
        commit: impl Fn(&ShardMap) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let is_moving = |map: &ShardMap| {
            let Some(moving) = &map.moving else { return false };
            moving.times.start() <= times.end() && times.start() <= moving.times.end()
        };
        for _ in 0..MAX_ATTEMPTS {
            if commit(&self.await_map(write_deadline(), is_moving)?.map)? {
                return Ok(());
            }
        }
        Err(StoreError::Alone { what: "the shard map keeps changing".into() })
    }

    /// Returns `false` if one of the groups has another map.
    pub(super) fn commit_without_ticket(
        self: &Arc<Self>,
        map: &ShardMap,
        header: &CommandHeader,
        groups: Vec<GroupId>,
    ) -> Result<bool, StoreError> {
        // The coordinator is first, or the others would copy a dropped database from it again.
        let (coordinator, others): (Vec<_>, _) =
            groups.into_iter().partition(|group| *group == map.coordinator());
        if !self.commit_under(map, header, coordinator)? {
            return Ok(false);
        }
        let note = "other groups may have applied the statement: repeat it";
        self.commit_under(map, header, others).map_err(|error| with_note(error, note))
    }

    /// Fails if one of the groups is down, so that nothing is changed in the others.
    pub(super) fn require_groups(self: &Arc<Self>, groups: Vec<GroupId>) -> Result<(), StoreError> {
        let synced =
            self.block_on(|recorder| async move { recorder.link.sync_groups(groups).await });
        synced.ok_or(StoreError::Closed)?
    }

    /// Commits a command in several groups at the same time. Returns `false` if one of them has
    /// skipped it, because it has another map.
    pub(super) fn commit_under(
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

/// Tells the user what has become of a statement that has not reached all groups.
pub(super) fn with_note(error: StoreError, note: &str) -> StoreError {
    match error {
        StoreError::GroupUnavailable { group, what } => {
            StoreError::GroupUnavailable { group, what: format!("{what}; {note}") }
        }
        StoreError::Alone { what } => StoreError::Alone { what: format!("{what}; {note}") },
        other => other,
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
