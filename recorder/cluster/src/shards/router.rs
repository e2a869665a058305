//! Splits a write by the shard map, and commits each part in the group that owns it.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::replication::{Change, IdempotencyKey, WriteOutcome};

use super::key_scope::KeyScope;
use super::load::Load;
use crate::command::{Applied, CommandHeader, Fence};
use crate::proposer::{PROPOSAL_TIMEOUT, Proposer};
use crate::raft::idempotency::PART_SEPARATOR;

/// How often a write that waits for a move asks for the map.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

pub type Route = (GroupId, Arc<ShardMap>);

/// The outcome of the parts of a write.
#[derive(Default)]
pub struct Routed {
    pub applied: Vec<Applied>,
    /// These parts may have been applied all the same.
    pub failed: Vec<(Load, StoreError)>,
}

/// What the header of a part depends on.
pub struct Part<'a> {
    pub group: GroupId,
    pub load: &'a Load,
    pub map: &'a ShardMap,
    /// It has all rows of the write that the group owns, unless they are committed. Otherwise it may own some of a part that failed.
    pub is_complete: bool,
}

pub fn deadline() -> Instant {
    Instant::now() + PROPOSAL_TIMEOUT
}

impl Proposer {
    /// Waits for a shard map by which `is_blocked` does not hold. `None` if the cluster has no map.
    pub(super) fn await_route(
        self: &Arc<Self>,
        until: Instant,
        is_blocked: impl Fn(&ShardMap) -> bool,
    ) -> Result<Option<Route>, StoreError> {
        let alone = |what: &str| StoreError::Alone { what: what.to_owned() };
        loop {
            let is_late = Instant::now() > until;
            match self.route() {
                Ok(Some((_, map))) if is_blocked(&map) => {
                    let sync =
                        |own: Arc<Self>| async move { own.sync_map(map.coordinator()).await };
                    let synced = self.wait(sync).ok_or(StoreError::Closed)?;
                    if is_late {
                        synced?;
                        return Err(alone("rows of these times are moving between groups"));
                    }
                }
                Ok(Some(_)) if is_late => return Err(alone("the shard map keeps changing")),
                Ok(route) => return Ok(route),
                Err(what) if is_late || self.share.get().is_some() => return Err(alone(&what)),
                Err(_) => {}
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Commits a command in a cluster without a shard map. `None` if there is one.
    pub(super) fn propose_unsharded(
        self: &Arc<Self>,
        command: impl FnOnce() -> Result<(CommandHeader, Vec<u8>), StoreError>,
    ) -> Result<Option<Applied>, StoreError> {
        if !matches!(self.route(), Ok(None)) {
            return Ok(None);
        }
        let (head, rows) = command()?;
        Ok(Some(self.propose(head, rows)?).filter(|done| !done.stale))
    }

    /// As [`Self::await_route`], in a cluster that has a shard map.
    pub(super) fn await_map(
        self: &Arc<Self>,
        until: Instant,
        is_blocked: impl Fn(&ShardMap) -> bool,
    ) -> Result<Route, StoreError> {
        let lagging = || StoreError::Alone { what: "this recorder lags behind its group".into() };
        self.await_route(until, is_blocked)?.ok_or_else(lagging)
    }

    pub fn write(
        self: &Arc<Self>,
        load: Load,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        if load.len() == 0 {
            return Ok(WriteOutcome::Written);
        }
        let key = key.map(without_separator);
        let times = key.as_ref().and_then(|_| load.times()).unwrap_or_default();
        let whole = || {
            let key_scope = key.as_ref().map(|_| KeyScope::whole_request(times));
            let head = CommandHeader { key: key.clone(), key_scope, ..Default::default() };
            Ok((head, load.encode(&*self.open_store()?)?))
        };
        if let Some(done) = self.propose_unsharded(whole)? {
            return Ok(done.outcome);
        }
        self.require_lease()?;
        self.create_databases(&load)?;
        let head = |part: Part<'_>| match &key {
            None => Ok(CommandHeader::default()),
            Some(key) if part.is_complete => Ok(CommandHeader {
                key: Some(key_of_part(key, &part, times)),
                key_scope: Some(KeyScope::part_of_request(times, &part.map.owners, part.group)),
                ..Default::default()
            }),
            // The key would claim the rows that failed, and the client's retry would skip them.
            Some(_) => Err(StoreError::Alone { what: "the owners of these rows changed".into() }),
        };
        let Routed { applied, failed } = self.send_to_owners(load, head);
        self.require_lease()?;
        if let Some((_, error)) = failed.into_iter().next() {
            return Err(error);
        }
        // A key that one group knows with another body decides. Else the write is a retry only if no part was new.
        let body = key.and_then(|key| key.body);
        let rank = |outcome: &WriteOutcome| match outcome {
            WriteOutcome::Before(theirs) => 2 * u8::from(theirs.is_some() && *theirs != body),
            WriteOutcome::Written => 1,
        };
        let outcomes = applied.into_iter().map(|done| done.outcome);
        Ok(outcomes.max_by_key(rank).unwrap_or(WriteOutcome::Written))
    }

    /// A write creates its database, but only in the groups that get rows.
    fn create_databases(self: &Arc<Self>, load: &Load) -> Result<(), StoreError> {
        let Load::Rows(runs) = load else { return Ok(()) };
        let store = self.open_store()?;
        for name in runs.iter().map(|(table, _)| &table.name.database) {
            if name != INTERNAL_DATABASE && !store.catalog().databases.contains_key(name) {
                let change = Change::CreateDatabase { name: name.clone() };
                let (_, map) = self.await_map(deadline(), |_| false)?;
                self.offer_change(&change, map.ids());
            }
        }
        Ok(())
    }

    /// Commits the parts of a load at the same time. Those that meet a newer map are split again.
    pub(super) fn send_to_owners(
        self: &Arc<Self>,
        mut load: Load,
        head: impl Fn(Part<'_>) -> Result<CommandHeader, StoreError>,
    ) -> Routed {
        let (until, mut routed, mut first) = (deadline(), Routed::default(), None);
        loop {
            let (own, map) = match self.await_map(until, |map| load.is_frozen(map)) {
                Ok(route) => route,
                Err(error) => {
                    routed.failed.push((load, error));
                    return routed;
                }
            };
            if routed.applied.is_empty() && routed.failed.is_empty() {
                first = Some(map.clone());
            }
            let is_same =
                |first: &Arc<ShardMap>| Arc::ptr_eq(first, &map) || first.owners == map.owners;
            let is_complete = routed.failed.is_empty() || first.as_ref().is_some_and(is_same);
            let (mut parts, mut commands) = (Vec::new(), Vec::new());
            for (group, load) in load.split(&map.owners, own, &self.groups.slots) {
                let head = head(Part { group, load: &load, map: &map, is_complete });
                match head.and_then(|head| Ok((head, load.encode(&*self.open_store()?)?))) {
                    Ok((head, rows)) => {
                        commands
                            .push((CommandHeader { fence: Fence::at(group, &map), ..head }, rows));
                        parts.push((group, load));
                    }
                    Err(error) => routed.failed.push((load, error)),
                }
            }
            let mut stale: Option<Load> = None;
            for ((group, part), result) in parts.into_iter().zip(self.propose_all(commands)) {
                let result = result.and_then(|done| {
                    if done.stale { Ok(done) } else { self.check_membership(group).map(|()| done) }
                });
                match (result, &mut stale) {
                    (Ok(done), _) if !done.stale => routed.applied.push(done),
                    (Ok(_), Some(stale)) => stale.append(part),
                    (Ok(_), None) => stale = Some(part),
                    (Err(error), _) => routed.failed.push((part, error)),
                }
            }
            match stale {
                Some(stale) => load = stale,
                None => return routed,
            }
        }
    }
}

/// Keeps a client's key from passing for a part of another request. Only gRPC allows that character in a key.
fn without_separator(key: IdempotencyKey) -> IdempotencyKey {
    IdempotencyKey { text: key.text.replace(PART_SEPARATOR, "\r"), ..key }
}

/// Keys count per group. A retry must not be skipped by a group that owns more of it than at the first attempt, so the key changes
/// when the group gains slots, and when the write falls into other epochs, as one with the server's time can. The group then skips
/// only the rows in the [`KeyScope`] of the earlier key.
fn key_of_part(key: &IdempotencyKey, part: &Part<'_>, (first, last): (i64, i64)) -> IdempotencyKey {
    let generation = part.map.group(part.group).map_or(0, |group| group.generation);
    let epochs = part.map.owners.all().map(|(times, _)| times);
    let mut starts =
        epochs.filter(|it| *it.end() >= first && *it.start() <= last).map(|it| *it.start());
    let first = starts.next().unwrap_or(i64::MIN);
    match (generation, first, starts.next_back().unwrap_or(first)) {
        // As before the cluster had a map.
        (0, i64::MIN, i64::MIN) => key.clone(),
        (_, first, last) => IdempotencyKey {
            text: format!("{}{PART_SEPARATOR}{generation} {first} {last}", key.text),
            body: key.body,
        },
    }
}
