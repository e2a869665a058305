//! Splits a write by the shard map, and commits each part in the group that owns it.
//!
//! A group applies a part only under the version of the map by which it was split. Otherwise it
//! reports the part as *stale*, and that is split again by the newer map. Rows that are moving
//! between groups are *frozen*, and their write waits. A write is atomic in each group, but not
//! across groups.
//!
//! The functions here block, so they run outside the async runtime's tasks.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, INTERNAL_DATABASE, ShardMap};
use tidewire_store::replication::{Change, IdempotencyKey, WriteOutcome};

use super::key_scope::KeyScope;
use super::load::Load;
use crate::command::{Applied, CommandHeader, Fence};
use crate::proposer::PROPOSAL_TIMEOUT;
use crate::raft::idempotency::PART_SEPARATOR;
use crate::raft::share::Route;
use crate::recorder::Recorder;

/// How often a write that waits for a move asks for the map.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The outcome of the parts of a write.
#[derive(Default)]
pub struct RoutedWrite {
    pub applied: Vec<Applied>,
    pub failed: Vec<FailedPart>,
}

/// A part that is not known to be committed. It may have been applied all the same.
pub struct FailedPart {
    pub load: Load,
    pub error: StoreError,
}

/// One group's part of a write, with all that the header of its command depends on.
pub struct WritePart<'a> {
    pub group: GroupId,
    pub load: &'a Load,
    pub map: &'a ShardMap,
    /// It has all rows of the write that the group owns, unless they are committed. Otherwise it
    /// may own some of a part that failed.
    pub is_complete: bool,
}

/// Returns the time at which a write that begins now stops waiting for a usable map.
pub fn write_deadline() -> Instant {
    Instant::now() + PROPOSAL_TIMEOUT
}

impl Recorder {
    /// Waits for a shard map by which `is_blocked` does not hold. `None` if the cluster has no map.
    pub(super) fn await_route(
        self: &Arc<Self>,
        deadline: Instant,
        is_blocked: impl Fn(&ShardMap) -> bool,
    ) -> Result<Option<Route>, StoreError> {
        let alone = |what: &str| StoreError::Alone { what: what.to_owned() };
        loop {
            let is_late = Instant::now() > deadline;
            match self.route() {
                Ok(Some(Route { map, .. })) if is_blocked(&map) => {
                    // The coordinator is the first to have the map that ends a move.
                    let sync = |recorder: Arc<Self>| async move {
                        recorder.sync_map(map.coordinator()).await
                    };
                    let synced = self.block_on(sync).ok_or(StoreError::Closed)?;
                    if is_late {
                        synced?;
                        return Err(alone("rows of these times are moving between groups"));
                    }
                }
                Ok(Some(_)) if is_late => return Err(alone("the shard map keeps changing")),
                Ok(route) => return Ok(route),
                // Only the first map is worth waiting for. A recorder that has one was removed.
                Err(error) if is_late || self.share.get().is_some() => {
                    return Err(alone(&error.to_string()));
                }
                Err(_) => {}
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Commits a command in a cluster without a shard map. Returns `None` if there is a map, and
    /// the caller has to route the command.
    pub(super) fn propose_unsharded(
        self: &Arc<Self>,
        command: impl FnOnce() -> Result<(CommandHeader, Vec<u8>), StoreError>,
    ) -> Result<Option<Applied>, StoreError> {
        if !matches!(self.route(), Ok(None)) {
            return Ok(None);
        }
        let (header, payload) = command()?;
        let applied = self.propose(header, payload)?;
        // The command is stale if the first map has overtaken it.
        Ok(if applied.stale { None } else { Some(applied) })
    }

    /// Waits like [`Self::await_route`], in a cluster that is known to have a shard map.
    pub(super) fn await_map(
        self: &Arc<Self>,
        deadline: Instant,
        is_blocked: impl Fn(&ShardMap) -> bool,
    ) -> Result<Route, StoreError> {
        let lagging = || StoreError::Alone { what: "this recorder lags behind its group".into() };
        self.await_route(deadline, is_blocked)?.ok_or_else(lagging)
    }

    /// Waits for a shard map, whether or not rows are moving.
    pub(super) fn await_any_map(self: &Arc<Self>, deadline: Instant) -> Result<Route, StoreError> {
        self.await_map(deadline, |_| false)
    }

    /// Commits a client's write, with its Idempotency-Key if it has one.
    pub fn write(
        self: &Arc<Self>,
        load: Load,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        if load.len() == 0 {
            return Ok(WriteOutcome::Written);
        }
        let key = key.map(without_separator);
        // Only the scope of a key needs the times, so other writes do not search for them.
        let times = if key.is_some() { load.times().unwrap_or_default() } else { (0, 0) };

        let whole = || {
            let key_scope = key.is_some().then(|| KeyScope::whole_request(times));
            let header = CommandHeader { key: key.clone(), key_scope, ..Default::default() };
            Ok((header, load.encode(&*self.open_store()?)?))
        };
        if let Some(applied) = self.propose_unsharded(whole)? {
            return Ok(applied.outcome);
        }

        self.require_lease()?;
        self.create_databases(&load)?;
        let RoutedWrite { applied, failed } =
            self.send_to_owners(load, |part| header_of_part(key.as_ref(), &part, times));
        // The lease may have run out during the write.
        self.require_lease()?;
        if let Some(part) = failed.into_iter().next() {
            return Err(part.error);
        }
        Ok(combined_outcome(&applied, key.and_then(|key| key.body)))
    }

    /// Creates a write's new databases in all available groups. The write itself would create them
    /// only in those that get rows.
    fn create_databases(self: &Arc<Self>, load: &Load) -> Result<(), StoreError> {
        let Load::Rows(runs) = load else { return Ok(()) };
        let store = self.open_store()?;
        for name in runs.iter().map(|(table, _)| &table.name.database) {
            if name != INTERNAL_DATABASE && !store.catalog().databases.contains_key(name) {
                let change = Change::CreateDatabase { name: name.clone() };
                let map = self.await_any_map(write_deadline())?.map;
                self.offer_change(&change, map.ids());
            }
        }
        Ok(())
    }

    /// Commits the parts of a load at the same time. Those that meet a newer map are split again.
    pub(super) fn send_to_owners(
        self: &Arc<Self>,
        mut load: Load,
        header_for: impl Fn(WritePart<'_>) -> Result<CommandHeader, StoreError>,
    ) -> RoutedWrite {
        let deadline = write_deadline();
        let mut routed = RoutedWrite::default();
        // The last map by which the load was split while none of it was committed or had failed.
        let mut map_of_whole_load = None;
        loop {
            let Route { own_group, map } = match self.await_map(deadline, |map| load.is_frozen(map))
            {
                Ok(route) => route,
                Err(error) => {
                    routed.failed.push(FailedPart { load, error });
                    return routed;
                }
            };

            if routed.applied.is_empty() && routed.failed.is_empty() {
                map_of_whole_load = Some(map.clone());
            }
            let has_same_owners = |earlier: &Arc<ShardMap>| {
                Arc::ptr_eq(earlier, &map) || earlier.owners == map.owners
            };
            let is_complete =
                routed.failed.is_empty() || map_of_whole_load.as_ref().is_some_and(has_same_owners);

            let mut parts = Vec::new();
            let mut commands = Vec::new();
            for (group, load) in load.split(&map.owners, own_group, &self.shard_state.slots) {
                let part = WritePart { group, load: &load, map: &map, is_complete };
                match self.command_for(part, &header_for) {
                    Ok(command) => {
                        commands.push(command);
                        parts.push((group, load));
                    }
                    Err(error) => routed.failed.push(FailedPart { load, error }),
                }
            }

            match self.commit_parts(parts, commands, &mut routed) {
                Some(stale) => load = stale,
                None => return routed,
            }
        }
    }

    /// Returns the header and the payload for a part, which its group applies only under the same
    /// map.
    fn command_for(
        &self,
        part: WritePart<'_>,
        header_for: impl Fn(WritePart<'_>) -> Result<CommandHeader, StoreError>,
    ) -> Result<(CommandHeader, Vec<u8>), StoreError> {
        let WritePart { group, load, map, .. } = part;
        let header = CommandHeader { fence: Fence::at_version(group, map), ..header_for(part)? };
        let payload = load.encode(&*self.open_store()?)?;
        Ok((header, payload))
    }

    /// Commits the command of each part, and notes the results in `routed`. Returns the stale parts
    /// as one load.
    fn commit_parts(
        self: &Arc<Self>,
        parts: Vec<(GroupId, Load)>,
        commands: Vec<(CommandHeader, Vec<u8>)>,
        routed: &mut RoutedWrite,
    ) -> Option<Load> {
        let mut stale: Option<Load> = None;
        for ((group, load), result) in parts.into_iter().zip(self.propose_all(commands)) {
            match result {
                Ok(applied) if applied.stale => match &mut stale {
                    Some(stale) => stale.append(load),
                    None => stale = Some(load),
                },
                Ok(applied) => match self.check_membership(group) {
                    Ok(()) => routed.applied.push(applied),
                    Err(error) => routed.failed.push(FailedPart { load, error }),
                },
                Err(error) => routed.failed.push(FailedPart { load, error }),
            }
        }
        stale
    }
}

/// Returns the header for one part of a client's write. `times` are those of the whole write's
/// first and last row.
fn header_of_part(
    key: Option<&IdempotencyKey>,
    part: &WritePart<'_>,
    times: (i64, i64),
) -> Result<CommandHeader, StoreError> {
    let Some(key) = key else { return Ok(CommandHeader::default()) };
    if !part.is_complete {
        // The key would claim the rows that failed, and the client's retry would skip them.
        return Err(StoreError::Alone { what: "the owners of these rows changed".into() });
    }
    Ok(CommandHeader {
        key: Some(key_of_part(key, part, times)),
        key_scope: Some(KeyScope::part_of_request(times, &part.map.owners, part.group)),
        ..Default::default()
    })
}

/// Returns what the client is told. `body` is the checksum of its request's body.
///
/// A key that one group knows with another body decides. Otherwise the write is a retry only if no
/// part was new.
fn combined_outcome(parts: &[Applied], body: Option<i64>) -> WriteOutcome {
    let precedence = |outcome: &WriteOutcome| match *outcome {
        WriteOutcome::Before(Some(earlier_body)) if Some(earlier_body) != body => 2,
        WriteOutcome::Written => 1,
        WriteOutcome::Before(_) => 0,
    };
    parts
        .iter()
        .map(|applied| applied.outcome)
        .max_by_key(precedence)
        .unwrap_or(WriteOutcome::Written)
}

/// Keeps a client's key from passing for a part of another request. Only gRPC allows that character
/// in a key.
fn without_separator(key: IdempotencyKey) -> IdempotencyKey {
    IdempotencyKey { text: key.text.replace(PART_SEPARATOR, "\r"), ..key }
}

/// Returns the Idempotency-Key under which a group stores its part of a write.
///
/// Keys count per group. A retry must not be skipped by a group that owns more of it than at the
/// first attempt, so the key changes when the group gains slots, and when the write falls into
/// other epochs, as one with the server's time can. The group then skips only the rows in the
/// [`KeyScope`] of the earlier key.
fn key_of_part(
    key: &IdempotencyKey,
    part: &WritePart<'_>,
    (first, last): (i64, i64),
) -> IdempotencyKey {
    let generation = part.map.group(part.group).map_or(0, |group| group.generation);
    let mut epoch_starts = part
        .map
        .owners
        .all()
        .filter(|(times, _)| *times.end() >= first && *times.start() <= last)
        .map(|(times, _)| *times.start());
    let first_epoch = epoch_starts.next().unwrap_or(i64::MIN);
    let last_epoch = epoch_starts.next_back().unwrap_or(first_epoch);

    if generation == 0 && first_epoch == i64::MIN && last_epoch == i64::MIN {
        // The key stays what it was before the cluster had a map.
        return key.clone();
    }
    let text = format!("{}{PART_SEPARATOR}{generation} {first_epoch} {last_epoch}", key.text);
    IdempotencyKey { text, body: key.body }
}
