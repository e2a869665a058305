//! A leader reports its group to the coordinator, and copies the shard map and the databases from it.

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
use super::link::Target;
use crate::command::{CommandHeader, Fence};
use crate::proposer::Proposer;
use crate::raft::idempotency::TTL_NS;
use crate::rpc::{Databases, GroupRequest, GroupResponse};

const INTERVAL: Duration = Duration::from_millis(500);
/// The write rate is the mean over this many intervals.
const RATE_INTERVALS: usize = 10;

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

    pub fn per_second(&self, written: u64) -> f64 {
        let first = self.0.lock().front().copied();
        first.map_or(0.0, |(since, before)| {
            written.saturating_sub(before) as f64 / since.elapsed().max(INTERVAL).as_secs_f64()
        })
    }
}

/// The changes that give a group the databases and retention policies of the coordinator. Drops reach each group directly.
pub fn missing_changes(own: &Databases, wanted: &Databases) -> Vec<Change> {
    let (mut changes, new) = (Vec::new(), Database::default());
    for (database, theirs) in wanted.iter().filter(|(name, _)| *name != INTERNAL_DATABASE) {
        if !own.contains_key(database) {
            changes.push(Change::CreateDatabase { name: database.clone() });
        }
        let ours = own.get(database).unwrap_or(&new);
        for (name, policy) in theirs.policies.iter().filter(|it| !is_local_policy(database, it.0)) {
            let default = *name == theirs.default;
            if ours.policies.get(name) != Some(policy) || default && ours.default != *name {
                let (database, name, policy) = (database.clone(), name.clone(), policy.clone());
                changes.push(Change::SetPolicy { database, name, policy, default });
            }
        }
        if !own.contains_key(database) && !theirs.policies.contains_key(POLICY) {
            changes.push(Change::DropPolicy { database: database.clone(), name: POLICY.into() });
        }
    }
    changes
}

pub async fn run(proposer: Arc<Proposer>) {
    loop {
        sleep(INTERVAL).await;
        let Ok(written) = proposer.open_store().map(|store| store.written()) else { return };
        proposer.groups.write_rate.add(written);
        let Some((own, map)) = proposer.share.get() else { continue };
        proposer.link.learn(map);
        if proposer.is_leader()
            && let Err(error) = proposer.report(own).await
        {
            tracing::debug!(%error, "the coordinator has no report of this group");
        }
    }
}

impl Proposer {
    /// The addresses of this group's voters, and whether one that responds records topics.
    pub(super) async fn voters(&self) -> (Vec<String>, bool) {
        let (members, mut nodes, mut records) =
            (self.membership(), Vec::new(), self.groups.records);
        for (id, node) in members.nodes().filter(|it| members.voter_ids().any(|id| id == *it.0)) {
            let is_own = *id == self.node_id;
            nodes.push(if is_own { &self.handshaker.name } else { &node.addr }.clone());
            if !is_own && !records {
                records =
                    self.peer(&node.addr).status().await.is_some_and(|it| it.records == Some(true));
            }
        }
        nodes.sort_unstable();
        nodes.dedup();
        (nodes, records)
    }

    async fn report(&self, own: GroupId) -> Result<(), StoreError> {
        let Some(map) = self.link.map() else { return Ok(()) };
        let (coordinator, mut basis) = (map.coordinator(), *self.applied_index.borrow());
        let databases = self.open_store()?.catalog().databases.clone();
        // The idempotency keys of writes that came through other groups expire, too.
        if databases.get(INTERNAL_DATABASE) == Some(&Database::default()) {
            let (database, name, policy) =
                (INTERNAL_DATABASE.into(), POLICY.into(), Policy { duration: TTL_NS });
            let change = Change::SetPolicy { database, name, policy, default: true };
            self.submit(CommandHeader::of_change(change, Fence::any(own)), Vec::new()).await?;
        }
        let synced = self.sync_map(coordinator).await;
        self.sync_map(own).await.and(synced)?;
        let (nodes, records) = self.voters().await;
        if coordinator == own {
            let taken = self.take_report(own, nodes, records).await;
            return taken.map(drop).map_err(|what| StoreError::Alone { what });
        }
        let request = GroupRequest::Report { group: own, nodes, records };
        let response = self.link.ask(coordinator, Target::Leader, request).await?;
        let GroupResponse::Databases(wanted) = response else { return Ok(()) };
        for change in missing_changes(&databases, &wanted) {
            // It is skipped if something was dropped since `basis`.
            let head =
                CommandHeader { basis: Some(basis), ..CommandHeader::of_change(change, None) };
            let done = self.submit(head, Vec::new()).await?;
            if done.outcome != WriteOutcome::Written {
                break;
            }
            basis = done.index;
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
        let (database, name) = ("plant".to_owned(), "week".to_owned());
        let changes = [
            Change::CreateDatabase { name: database.clone() },
            Change::SetPolicy { database: database.clone(), name, policy: week, default: true },
            Change::DropPolicy { database, name: POLICY.into() },
        ];
        assert_eq!(missing_changes(&Databases::new(), &wanted), changes);
        assert_eq!(missing_changes(&wanted, &wanted), []);
    }
}
