//! A leader reports its group to the coordinator, and copies the shard map and the databases from
//! it.
//!
//! The *coordinator* is the leader that changes the shard map. The reports keep the addresses in
//! the map current, and let a group that was down catch up on new databases and retention policies.
//! On every recorder, the same task also samples the write rate for the group's status.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE};
use tidewire_store::replication::{Change, WriteOutcome};
use tidewire_store::tables::{Database, Policy};
use tidewire_store::{POLICY, StoreError};
use tokio::time::{Instant, sleep};

use super::fan_out::is_local_policy;
use super::link::Recipient;
use crate::command::{CommandHeader, Fence};
use crate::raft::idempotency::TTL_NS;
use crate::raft::share::Route;
use crate::recorder::Recorder;
use crate::rpc::{Databases, GroupRequest, GroupResponse};

const INTERVAL: Duration = Duration::from_millis(500);

/// The write rate is the mean over this many intervals.
const RATE_INTERVALS: usize = 10;

/// What the shard map says about the recorders of a group.
pub(super) struct GroupVoters {
    /// The addresses of the voters, sorted.
    pub nodes: Vec<String>,
    /// Whether one that responds records topics.
    pub records: bool,
}

/// Recent values of the store's counter of written rows and samples.
#[derive(Debug, Default)]
pub struct WriteRate(Mutex<VecDeque<(Instant, u64)>>);

impl WriteRate {
    fn add(&self, written: u64) {
        let mut counts = self.0.lock();
        counts.push_back((Instant::now(), written));
        if counts.len() > RATE_INTERVALS + 1 {
            counts.pop_front();
        }
    }

    /// Returns the recent rate, given the counter's current value.
    pub fn per_second(&self, written: u64) -> f64 {
        let Some((since, before)) = self.0.lock().front().copied() else { return 0.0 };
        written.saturating_sub(before) as f64 / since.elapsed().max(INTERVAL).as_secs_f64()
    }
}

/// The changes that give a group the databases and retention policies of the coordinator. Drops
/// reach each group directly.
pub fn missing_changes(present: &Databases, wanted: &Databases) -> Vec<Change> {
    let mut changes = Vec::new();
    let new_database = Database::default();
    for (database, wanted_database) in wanted.iter().filter(|(name, _)| *name != INTERNAL_DATABASE)
    {
        let is_new = !present.contains_key(database);
        if is_new {
            changes.push(Change::CreateDatabase { name: database.clone() });
        }

        let current = present.get(database).unwrap_or(&new_database);
        for (name, policy) in &wanted_database.policies {
            if is_local_policy(database, name) {
                continue;
            }
            let is_default = *name == wanted_database.default;
            let becomes_default = is_default && current.default != *name;
            if current.policies.get(name) != Some(policy) || becomes_default {
                changes.push(Change::SetPolicy {
                    database: database.clone(),
                    name: name.clone(),
                    policy: policy.clone(),
                    default: is_default,
                });
            }
        }

        // A new database comes with this policy, which the coordinator may have dropped.
        if is_new && !wanted_database.policies.contains_key(POLICY) {
            changes.push(Change::DropPolicy { database: database.clone(), name: POLICY.into() });
        }
    }
    changes
}

/// Runs until the store is closed.
pub async fn run(recorder: Arc<Recorder>) {
    loop {
        sleep(INTERVAL).await;
        let Ok(written) = recorder.open_store().map(|store| store.written()) else { return };
        recorder.shard_state.write_rate.add(written);

        let Some(Route { own_group, map }) = recorder.share.get() else { continue };
        recorder.link.learn_map(map);
        if recorder.is_leader()
            && let Err(error) = recorder.report(own_group).await
        {
            tracing::debug!(%error, "the coordinator has no report of this group");
        }
    }
}

impl Recorder {
    pub(super) async fn voters(&self) -> GroupVoters {
        let members = self.membership();
        let voters =
            members.nodes().filter(|(id, _)| members.voter_ids().any(|voter| voter == **id));

        let mut nodes = Vec::new();
        let mut records = self.shard_state.records;
        for (id, node) in voters {
            if *id == self.node_id {
                // The membership may still have an earlier address of this recorder.
                nodes.push(self.handshaker.address.clone());
                continue;
            }
            nodes.push(node.addr.clone());
            if !records && let Some(status) = self.peer(&node.addr).status().await {
                records = status.records == Some(true);
            }
        }
        nodes.sort_unstable();
        nodes.dedup();
        GroupVoters { nodes, records }
    }

    async fn report(&self, own_group: GroupId) -> Result<(), StoreError> {
        let Some(map) = self.link.map() else { return Ok(()) };
        let coordinator = map.coordinator();
        // The index is read before the databases, so that no drop can slip in between unnoticed.
        let basis = *self.applied_index.borrow();
        let databases = self.open_store()?.catalog().databases.clone();
        if databases.get(INTERNAL_DATABASE) == Some(&Database::default()) {
            self.set_internal_retention(own_group).await?;
        }

        // This group commits the newest known map even while the coordinator is down.
        let synced_with_coordinator = self.sync_map(coordinator).await;
        self.sync_map(own_group).await?;
        synced_with_coordinator?;

        let GroupVoters { nodes, records } = self.voters().await;
        if coordinator == own_group {
            let taken = self.take_report(own_group, nodes, records).await;
            return taken.map(drop).map_err(|error| StoreError::Alone { what: error.to_string() });
        }
        let request = GroupRequest::Report { group: own_group, nodes, records };
        let response = self.link.ask(coordinator, Recipient::Leader, request).await?;
        let GroupResponse::Databases(wanted) = response else { return Ok(()) };
        self.commit_missing(missing_changes(&databases, &wanted), basis).await
    }

    /// Lets the Idempotency-Keys of writes that came through other groups expire, too.
    async fn set_internal_retention(&self, own_group: GroupId) -> Result<(), StoreError> {
        let change = Change::SetPolicy {
            database: INTERNAL_DATABASE.into(),
            name: POLICY.into(),
            policy: Policy { duration: TTL_NS },
            default: true,
        };
        self.submit(CommandHeader::of_change(change, Fence::any_version(own_group)), Vec::new())
            .await?;
        Ok(())
    }

    /// Commits changes that were computed at the entry `basis`. They are skipped if something was
    /// dropped since, which they might bring back.
    async fn commit_missing(&self, changes: Vec<Change>, mut basis: u64) -> Result<(), StoreError> {
        for change in changes {
            let header =
                CommandHeader { basis: Some(basis), ..CommandHeader::of_change(change, None) };
            let applied = self.submit(header, Vec::new()).await?;
            if applied.outcome != WriteOutcome::Written {
                break;
            }
            basis = applied.index;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_copies_databases_but_not_the_policies_of_rollups() {
        let week = Policy { duration: 7 };
        let policies = [("week".into(), week.clone()), ("rollup_1m".into(), week.clone())].into();
        let wanted =
            Databases::from([("plant".into(), Database { policies, default: "week".into() })]);
        let database = "plant".to_owned();
        let name = "week".to_owned();
        let changes = [
            Change::CreateDatabase { name: database.clone() },
            Change::SetPolicy { database: database.clone(), name, policy: week, default: true },
            Change::DropPolicy { database, name: POLICY.into() },
        ];
        assert_eq!(missing_changes(&Databases::new(), &wanted), changes);
        assert_eq!(missing_changes(&wanted, &wanted), []);
    }
}
