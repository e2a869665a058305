//! One query's snapshots in the replica groups of a sharded cluster, and its calls to them.
//!
//! A query is planned with a *description* of each group's tables. It *pins* a snapshot on one
//! recorder of a group when it first needs that group, and keeps it until the [`ClusterSession`]
//! ends.
//!
//! The first attempt of a query plans with descriptions that are up to [`DESCRIPTION_TTL`] old, and
//! opens only the groups that it needs. If one of those has changed, the next attempt opens all
//! groups first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap, TagValues};

use super::attempt::Attempt;
use super::description::{GroupDescription, TableDefinition};
use super::groups::{BusyConnection, DigestedDescription, GroupConnections, LastContact};
use super::parallel::in_parallel;
use super::protocol::{
    OpenedSnapshot, SessionNotes, SnapshotCall, WorkerFailure, WorkerReply, WorkerRequest,
};
use crate::source::{Diagnostics, TableId};

const DESCRIPTION_TTL: Duration = Duration::from_secs(1);
/// For this long, only queries that need an unavailable group try to reach it.
const FAILURE_TTL: Duration = Duration::from_secs(10);
/// How long a query waits for all groups to have the same version of the map.
const MAP_TIMEOUT: Duration = Duration::from_secs(10);
const MAP_RETRY_INTERVAL: Duration = Duration::from_millis(20);

pub(crate) struct ClusterSession {
    pub groups: Arc<GroupConnections>,
    pub map: Arc<ShardMap>,
    /// What the query is planned with. Unavailable groups have no entry.
    descriptions: BTreeMap<GroupId, DigestedDescription>,
    /// Each group's snapshot, or the reason why it has none, once the group has been asked.
    snapshots: BTreeMap<GroupId, OnceLock<Result<Arc<RemoteSnapshot>, WorkerFailure>>>,
    /// Further snapshots on a group's other recorders, which share the work of large aggregates.
    replicas: Mutex<BTreeMap<GroupId, Vec<Arc<RemoteSnapshot>>>>,
    attempt: Arc<Attempt>,
    /// Whether the query accepts a result without the groups that are unavailable.
    is_partial: bool,
    pub diagnostics: Arc<Diagnostics>,
    table_warnings: Mutex<BTreeMap<(TableId, GroupId), String>>,
    /// The conditions on tags of an InfluxQL statement.
    pub conditions: OnceLock<TagValues>,
    /// The first error of a method that cannot return one. [`Self::check`] reports it.
    deferred: Mutex<Option<StoreError>>,
}

/// A snapshot on one recorder.
pub(crate) struct RemoteSnapshot {
    pub group: GroupId,
    pub address: String,
    /// The worker's number for the snapshot, which the protocol calls `session`.
    pub id: u64,
    digest: u64,
    pub description: Arc<GroupDescription>,
    /// The connection that pins it. `None` only while it is dropped.
    holder: Option<BusyConnection>,
}

impl RemoteSnapshot {
    fn digested_description(&self) -> DigestedDescription {
        DigestedDescription { digest: self.digest, description: self.description.clone() }
    }
}

impl Drop for RemoteSnapshot {
    fn drop(&mut self) {
        if let Some(mut holder) = self.holder.take()
            && holder.connection.send(&WorkerRequest::Close).is_ok()
        {
            holder.release();
        }
    }
}

impl ClusterSession {
    /// Starts a session, and waits for the groups to agree on the shard map if necessary. Returns
    /// `None` if the cluster is not sharded.
    pub fn start(
        groups: &Arc<GroupConnections>,
        attempt: &Arc<Attempt>,
        is_partial: bool,
    ) -> Result<Option<Arc<Self>>, StoreError> {
        let deadline = Instant::now() + MAP_TIMEOUT;
        loop {
            let Some(map) = groups.shards.map()? else { return Ok(None) };
            let mut session = Self::new(groups, map, attempt, is_partial);
            let is_agreed = session.describe();

            // The first attempt may not need the groups that have another map.
            let is_usable = attempt.is_first() && !session.descriptions.is_empty();
            if is_agreed || is_usable || Instant::now() >= deadline {
                if !is_agreed && is_usable {
                    attempt.mark_optimistic();
                }
                return Ok(Some(Arc::new(session)));
            }

            // This releases the snapshots before the wait.
            drop(session);
            std::thread::sleep(MAP_RETRY_INTERVAL);
        }
    }

    fn new(
        groups: &Arc<GroupConnections>,
        map: Arc<ShardMap>,
        attempt: &Arc<Attempt>,
        is_partial: bool,
    ) -> Self {
        Self {
            groups: groups.clone(),
            snapshots: map.groups.iter().map(|group| (group.id, OnceLock::new())).collect(),
            map,
            descriptions: BTreeMap::new(),
            replicas: Mutex::default(),
            attempt: attempt.clone(),
            is_partial,
            diagnostics: Arc::default(),
            table_warnings: Mutex::default(),
            conditions: OnceLock::new(),
            deferred: Mutex::default(),
        }
    }

    /// Finds a description of each group. Returns `false` if one has another version of the map.
    fn describe(&mut self) -> bool {
        let mut unknown = Vec::new();
        for group in self.snapshots.keys().copied() {
            let Some(contact) = self.recent_contact(group) else {
                unknown.push(group);
                continue;
            };
            if let Some(description) = contact.description {
                self.descriptions.insert(group, description);
            }
            self.attempt.mark_optimistic();
        }

        let mut is_agreed = true;
        for opened in in_parallel(&unknown, |group| self.snapshot(*group)) {
            match opened {
                Ok(remote) => {
                    self.descriptions.insert(remote.group, remote.digested_description());
                }
                Err(WorkerFailure::OtherMap) => is_agreed = false,
                // This matters only if the query turns out to need the group.
                Err(_) => {}
            }
        }
        is_agreed
    }

    /// What an earlier query has learned of a group, if this attempt may rely on it.
    fn recent_contact(&self, group: GroupId) -> Option<LastContact> {
        let contact = self.groups.last_contact(group)?;
        let ttl = if contact.description.is_some() { DESCRIPTION_TTL } else { FAILURE_TTL };
        (self.attempt.is_first() && contact.since.elapsed() < ttl).then_some(contact)
    }

    /// A group's snapshot, which is taken on the first call.
    fn snapshot(&self, group: GroupId) -> Result<Arc<RemoteSnapshot>, WorkerFailure> {
        let slot = self.snapshots.get(&group).ok_or(WorkerFailure::OtherMap)?;
        slot.get_or_init(|| self.pin(group).map(Arc::new)).clone()
    }

    /// Takes a snapshot on the first recorder of a group that can.
    fn pin(&self, group: GroupId) -> Result<RemoteSnapshot, WorkerFailure> {
        let shards = &self.groups.shards;
        let mut nodes = shards.nodes(group);
        // A replica that has failed in the middle of two attempts is not the first choice again.
        let turn = self.attempt.number().saturating_sub(1) % nodes.len().max(1);
        nodes.rotate_left(turn);

        let mut reasons = Vec::new();
        let mut has_other_map = false;
        for address in nodes {
            match self.pin_on(group, &address) {
                Ok(remote) => {
                    self.groups.remember(group, Some(remote.digested_description()));
                    return Ok(remote);
                }
                Err(failure) => {
                    has_other_map |= matches!(failure, WorkerFailure::OtherMap);
                    reasons.push(format!("{address}: {}", reason(failure)));
                }
            }
        }

        if has_other_map {
            // This brings both sides to the newer map, for the next try.
            shards.sync(group);
            return Err(WorkerFailure::OtherMap);
        }
        self.groups.remember(group, None);
        if reasons.is_empty() {
            reasons.push("none of its recorders has been started".to_owned());
        }
        Err(WorkerFailure::Unavailable(reasons.join("; ")))
    }

    fn pin_on(&self, group: GroupId, address: &str) -> Result<RemoteSnapshot, WorkerFailure> {
        let shards = &self.groups.shards;
        let cached = self.groups.last_contact(group).and_then(|contact| contact.description);
        let request = WorkerRequest::Open {
            group,
            version: self.map.version,
            // The snapshot must have as much of the group's log as this process has ever seen.
            position: shards.position(group, 0),
            digest: cached.as_ref().map(|cached| cached.digest),
        };
        let asked = self.groups.ask::<WorkerReply<OpenedSnapshot>>(address, &request, &|| false);
        let (reply, link) = asked.map_err(WorkerFailure::unavailable)?;
        let OpenedSnapshot { session, position, digest, description } = match reply {
            Ok(opened) => opened,
            Err(failure) => {
                link.release();
                return Err(failure);
            }
        };

        // This records the position, so that no later snapshot is older.
        shards.position(group, position);
        let description = match description {
            Some(changed) => Arc::new(changed),
            None => cached.map(|cached| cached.description).unwrap_or_default(),
        };
        Ok(RemoteSnapshot {
            group,
            address: address.to_owned(),
            id: session,
            digest,
            description,
            holder: Some(link),
        })
    }

    /// Snapshots on the other recorders of a group that are available.
    pub(super) fn replicas(&self, first: &RemoteSnapshot) -> Vec<Arc<RemoteSnapshot>> {
        if let Some(known) = self.replicas.lock().get(&first.group) {
            return known.clone();
        }

        // The lock is not held meanwhile. If two threads get here, the first to finish wins.
        let mut others = self.groups.shards.nodes(first.group);
        others.retain(|address| *address != first.address);
        let pinned = in_parallel(&others, |address| self.pin_on(first.group, address));
        let pinned = pinned.into_iter().flatten().map(Arc::new).collect();
        self.replicas.lock().entry(first.group).or_insert(pinned).clone()
    }

    /// Whether the query was planned with the description of this snapshot.
    fn is_current(&self, remote: &RemoteSnapshot) -> bool {
        self.descriptions.get(&remote.group).is_some_and(|planned| planned.digest == remote.digest)
    }

    /// The snapshots of some groups. Those that are missing are taken in parallel.
    fn snapshots(
        &self,
        groups: &BTreeSet<GroupId>,
    ) -> Vec<(GroupId, Result<Arc<RemoteSnapshot>, WorkerFailure>)> {
        let is_missing =
            |group: &GroupId| self.snapshots.get(group).is_some_and(|slot| slot.get().is_none());
        let missing: Vec<GroupId> = groups.iter().copied().filter(is_missing).collect();
        in_parallel(&missing, |group| drop(self.snapshot(*group)));
        groups.iter().map(|group| (*group, self.snapshot(*group))).collect()
    }

    /// The snapshots of groups that the query needs. For a partial result it reports those that are
    /// unavailable.
    pub fn require(
        &self,
        groups: &BTreeSet<GroupId>,
    ) -> Result<Vec<Arc<RemoteSnapshot>>, StoreError> {
        let mut remotes = Vec::new();
        for (group, opened) in self.snapshots(groups) {
            match opened {
                Ok(remote) if self.is_current(&remote) => remotes.push(remote),
                Ok(_) => return Err(self.interrupted(group, "its tables have changed".to_owned())),
                Err(WorkerFailure::OtherMap) if self.attempt.is_first() => {
                    return Err(self.interrupted(group, reason(WorkerFailure::OtherMap)));
                }
                Err(failure) if self.is_partial => {
                    self.diagnostics.report(self.unavailable(group, reason(failure)));
                }
                Err(failure) => {
                    self.attempt.mark_refused();
                    return Err(self.unavailable(group, reason(failure)));
                }
            }
        }
        Ok(remotes)
    }

    /// Requires all groups that own data, as listings and unknown names do.
    pub fn require_all(&self) -> Result<Vec<Arc<RemoteSnapshot>>, StoreError> {
        self.require(&self.owners())
    }

    /// The groups that own any series at any time.
    pub fn owners(&self) -> BTreeSet<GroupId> {
        self.map
            .owners
            .all()
            .flat_map(|(_, assignment)| assignment.owners.counts().into_keys())
            .collect()
    }

    /// The snapshots of those groups that are available, and whose tables have not changed.
    pub fn available(&self, groups: &BTreeSet<GroupId>) -> Vec<Arc<RemoteSnapshot>> {
        let opened = self.snapshots(groups).into_iter().filter_map(|(_, opened)| opened.ok());
        opened.filter(|remote| self.is_current(remote)).collect()
    }

    pub fn descriptions(&self) -> impl Iterator<Item = &GroupDescription> {
        self.descriptions.values().map(|planned| &*planned.description)
    }

    /// The columns of a table in all groups together.
    pub fn definition(&self, id: &TableId) -> TableDefinition {
        let parts: Vec<_> = self.descriptions().filter_map(|group| group.tables.get(id)).collect();
        TableDefinition::merge(&parts)
    }

    /// The longest window of any rollup in ns, or 0.
    pub fn longest_window(&self) -> i64 {
        self.descriptions().map(|group| group.longest_window).max().unwrap_or(0)
    }

    /// Makes a call to a snapshot, and adds the notes of its reply to the query's diagnostics.
    pub fn call<T: DeserializeOwned>(
        &self,
        remote: &RemoteSnapshot,
        call: SnapshotCall,
    ) -> Result<T, StoreError> {
        let request = WorkerRequest::Call { session: remote.id, call };
        let asked =
            self.groups.ask::<WorkerReply<(T, SessionNotes)>>(&remote.address, &request, &|| false);
        let (reply, link) =
            asked.map_err(|error| self.failed(remote, WorkerFailure::unavailable(error)))?;
        link.release();
        let (value, notes) = reply.map_err(|failure| self.failed(remote, failure))?;
        self.record_notes(remote, notes);
        Ok(value)
    }

    /// Calls several groups at once.
    pub fn call_each<T: DeserializeOwned + Send>(
        &self,
        remotes: &[Arc<RemoteSnapshot>],
        call: impl Fn() -> SnapshotCall + Sync,
    ) -> Result<Vec<T>, StoreError> {
        in_parallel(remotes, |remote| self.call(remote, call())).into_iter().collect()
    }

    /// Where a table ends in the available groups. Without a table it is the time of the last
    /// sample.
    pub fn end_time(&self, table: Option<TableId>, now: i64) -> Option<i64> {
        let call = || SnapshotCall::EndTime { table: table.clone(), now };
        let ends = self.call_each::<Option<i64>>(&self.available(&self.owners()), call);
        match ends {
            Ok(ends) => ends.into_iter().flatten().max(),
            Err(error) => {
                self.defer(error);
                None
            }
        }
    }

    /// Fetches what the open snapshots have to report.
    pub fn collect_notes(&self) -> Result<(), StoreError> {
        self.call_each::<()>(&self.open_snapshots().collect::<Vec<_>>(), || SnapshotCall::Notes)
            .map(drop)
    }

    /// The addresses of the recorders with an open snapshot.
    pub fn addresses(&self) -> Vec<String> {
        self.open_snapshots().map(|remote| remote.address.clone()).collect()
    }

    fn open_snapshots(&self) -> impl Iterator<Item = Arc<RemoteSnapshot>> {
        let replicas: Vec<_> = self.replicas.lock().values().flatten().cloned().collect();
        self.snapshots.values().filter_map(|slot| slot.get()?.clone().ok()).chain(replicas)
    }

    pub(super) fn record_notes(
        &self,
        remote: &RemoteSnapshot,
        SessionNotes { damaged, warnings, of_tables }: SessionNotes,
    ) {
        for what in damaged {
            self.diagnostics.report_damage(format_args!("{}: {what}", remote.address));
        }
        for warning in warnings {
            self.diagnostics.warn(warning);
        }
        let of_tables = of_tables.into_iter().map(|(id, what)| ((id, remote.group), what));
        self.table_warnings.lock().extend(of_tables);
    }

    /// The warnings of all groups about a table, as one message.
    pub(super) fn table_warning(&self, id: &TableId) -> Option<String> {
        let warnings = self.table_warnings.lock();
        let of_table = warnings.iter().filter(|((table, _), _)| table == id);
        let of_table =
            of_table.map(|((_, group), what)| format!("{what} (group {})", self.map.name(*group)));
        of_table.reduce(|one, other| format!("{one}; {other}"))
    }

    /// The error for a failed request. Unless the query is at fault, it allows another attempt.
    pub(super) fn failed(&self, remote: &RemoteSnapshot, failure: WorkerFailure) -> StoreError {
        match failure {
            WorkerFailure::Invalid(what) => StoreError::Option { option: "query", what },
            other => {
                self.interrupted(remote.group, format!("{}: {}", remote.address, reason(other)))
            }
        }
    }

    fn interrupted(&self, group: GroupId, what: String) -> StoreError {
        self.attempt.mark_interrupted();
        self.unavailable(group, what)
    }

    fn unavailable(&self, group: GroupId, what: String) -> StoreError {
        StoreError::GroupUnavailable { group: self.map.name(group), what }
    }

    pub(super) fn defer(&self, error: StoreError) {
        self.deferred.lock().get_or_insert(error);
    }

    /// Fails if an error was deferred.
    pub fn check(&self) -> Result<(), StoreError> {
        self.deferred.lock().take().map_or(Ok(()), Err)
    }
}

fn reason(failure: WorkerFailure) -> String {
    match failure {
        WorkerFailure::OtherMap => "it has another version of the shard map".to_owned(),
        WorkerFailure::Unavailable(what) | WorkerFailure::Invalid(what) => what,
    }
}
