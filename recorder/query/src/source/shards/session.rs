//! One query's snapshots in the groups of a cluster.
//!
//! The first attempt of a query plans with descriptions that are up to [`DESCRIPTION_TTL`] old, and opens only the groups that it
//! needs. If one of those has changed, the next attempt opens all groups first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap, TagValues};

use super::description::{Definition, Description};
use super::groups::{Groups, Link};
use super::protocol::{Call, Failure, Notes, Opened, Reply, Request};
use crate::source::{Diagnostics, TableId};

const DESCRIPTION_TTL: Duration = Duration::from_secs(1);
/// For this long, only queries that need an unavailable group try to reach it.
const FAILURE_TTL: Duration = Duration::from_secs(10);
/// How long a query waits for all groups to have the same version of the map.
const MAP_TIMEOUT: Duration = Duration::from_secs(10);
const MAP_RETRY_INTERVAL: Duration = Duration::from_millis(20);
const MAX_ATTEMPTS: usize = 4;
/// Requests to more groups than this wait for each other.
const MAX_THREADS: usize = 64;

/// One attempt to run a query.
#[derive(Debug)]
pub(crate) struct Attempt {
    number: usize,
    /// Some descriptions were not checked, so any error may be due to them.
    is_optimistic: AtomicBool,
    /// A recorder has failed, or a description or the map has changed.
    is_interrupted: AtomicBool,
    /// A group that it needs is unavailable.
    is_refused: AtomicBool,
}

impl Attempt {
    pub fn first() -> Arc<Self> {
        Self::numbered(0)
    }

    /// For callers that do not retry: it uses no cached description.
    pub fn only() -> Arc<Self> {
        Self::numbered(1)
    }

    fn numbered(number: usize) -> Arc<Self> {
        let [is_optimistic, is_interrupted, is_refused] = Default::default();
        Arc::new(Self { number, is_optimistic, is_interrupted, is_refused })
    }

    pub fn was_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    /// The attempt after this one has failed, if it may succeed.
    pub fn next(&self) -> Option<Arc<Self>> {
        let is = |flag: &AtomicBool| flag.load(Ordering::Relaxed);
        let may_succeed =
            is(&self.is_interrupted) || is(&self.is_optimistic) && !is(&self.is_refused);
        (may_succeed && self.number + 1 < MAX_ATTEMPTS).then(|| Self::numbered(self.number + 1))
    }
}

pub(crate) struct Session {
    pub groups: Arc<Groups>,
    pub map: Arc<ShardMap>,
    /// What the query is planned with, and the digests. Unavailable groups have none.
    descriptions: BTreeMap<GroupId, (u64, Arc<Description>)>,
    snapshots: BTreeMap<GroupId, OnceLock<Result<Arc<Remote>, Failure>>>,
    /// Further snapshots, which share large aggregates.
    replicas: Mutex<BTreeMap<GroupId, Vec<Arc<Remote>>>>,
    attempt: Arc<Attempt>,
    is_partial: bool,
    pub diagnostics: Arc<Diagnostics>,
    table_warnings: Mutex<BTreeMap<(TableId, GroupId), String>>,
    /// The conditions on tags of an InfluxQL statement.
    pub conditions: OnceLock<TagValues>,
    /// An error of a method that cannot return one.
    deferred: Mutex<Option<StoreError>>,
}

/// A snapshot on one recorder.
pub(crate) struct Remote {
    pub group: GroupId,
    pub address: String,
    pub id: u64,
    digest: u64,
    pub description: Arc<Description>,
    /// The connection that pins it. `None` only while it is dropped.
    holder: Option<Link>,
}

impl Drop for Remote {
    fn drop(&mut self) {
        if let Some(mut holder) = self.holder.take()
            && holder.connection.send(&Request::Close).is_ok()
        {
            holder.release();
        }
    }
}

/// Applies `work` to all items at once.
pub(super) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let run = |items: &[T]| items.iter().map(&work).collect::<Vec<R>>();
    let mut shares = items.chunks(items.len().div_ceil(MAX_THREADS).max(1));
    let own = shares.next().unwrap_or_default();
    std::thread::scope(|scope| {
        let spawn =
            |share| (share, std::thread::Builder::new().spawn_scoped(scope, move || run(share)));
        let others: Vec<_> = shares.map(spawn).collect();
        let mut results = run(own);
        for (share, thread) in others {
            results.extend(match thread {
                Ok(thread) => {
                    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
                }
                Err(_) => run(share),
            });
        }
        results
    })
}

impl Session {
    /// `None` if the cluster is not sharded.
    pub fn start(
        groups: &Arc<Groups>,
        attempt: &Arc<Attempt>,
        is_partial: bool,
    ) -> Result<Option<Arc<Self>>, StoreError> {
        let deadline = Instant::now() + MAP_TIMEOUT;
        loop {
            let Some(map) = groups.shards.map()? else { return Ok(None) };
            let mut session = Self {
                groups: groups.clone(),
                snapshots: map.groups.iter().map(|it| (it.id, OnceLock::new())).collect(),
                map,
                descriptions: BTreeMap::new(),
                replicas: Mutex::default(),
                attempt: attempt.clone(),
                is_partial,
                diagnostics: Arc::default(),
                table_warnings: Mutex::default(),
                conditions: OnceLock::new(),
                deferred: Mutex::default(),
            };
            let is_agreed = session.describe();
            // The first attempt may not need the groups that have another map.
            let is_usable = attempt.number == 0 && !session.descriptions.is_empty();
            if is_agreed || is_usable || Instant::now() >= deadline {
                attempt.is_optimistic.fetch_or(!is_agreed && is_usable, Ordering::Relaxed);
                return Ok(Some(Arc::new(session)));
            }
            drop(session);
            std::thread::sleep(MAP_RETRY_INTERVAL);
        }
    }

    /// Finds a description of each group. Returns `false` if one has another version of the map.
    fn describe(&mut self) -> bool {
        let mut unknown = Vec::new();
        for group in self.snapshots.keys().copied() {
            let known = self.groups.known(group).filter(|known| {
                let ttl = if known.description.is_some() { DESCRIPTION_TTL } else { FAILURE_TTL };
                self.attempt.number == 0 && known.since.elapsed() < ttl
            });
            match known {
                Some(known) => {
                    self.descriptions.extend(known.description.map(|it| (group, it)));
                    self.attempt.is_optimistic.store(true, Ordering::Relaxed);
                }
                None => unknown.push(group),
            }
        }
        let mut is_agreed = true;
        for opened in in_parallel(&unknown, |group| self.snapshot(*group)) {
            match opened {
                Ok(it) => {
                    drop(self.descriptions.insert(it.group, (it.digest, it.description.clone())))
                }
                Err(failure) => is_agreed &= !matches!(failure, Failure::OtherMap),
            }
        }
        is_agreed
    }

    /// A group's snapshot, which is taken on the first call.
    fn snapshot(&self, group: GroupId) -> Result<Arc<Remote>, Failure> {
        let slot = self.snapshots.get(&group).ok_or(Failure::OtherMap)?;
        slot.get_or_init(|| self.pin(group).map(Arc::new)).clone()
    }

    /// Takes a snapshot on the first recorder of a group that can.
    fn pin(&self, group: GroupId) -> Result<Remote, Failure> {
        let shards = &self.groups.shards;
        let mut nodes = shards.nodes(group);
        // A replica that has failed in the middle of two attempts is not the first choice again.
        let turn = self.attempt.number.saturating_sub(1) % nodes.len().max(1);
        nodes.rotate_left(turn);
        let (mut reasons, mut has_other_map) = (Vec::new(), false);
        for address in nodes {
            match self.pin_on(group, &address) {
                Ok(remote) => {
                    self.groups.remember(group, Some((remote.digest, remote.description.clone())));
                    return Ok(remote);
                }
                Err(failure) => {
                    has_other_map |= matches!(failure, Failure::OtherMap);
                    reasons.push(format!("{address}: {}", reason(failure)));
                }
            }
        }
        if has_other_map {
            shards.sync(group);
            return Err(Failure::OtherMap);
        }
        self.groups.remember(group, None);
        if reasons.is_empty() {
            reasons.push("none of its recorders has been started".to_owned());
        }
        Err(Failure::Unavailable(reasons.join("; ")))
    }

    fn pin_on(&self, group: GroupId, address: &str) -> Result<Remote, Failure> {
        let (shards, version) = (&self.groups.shards, self.map.version);
        let (digest, known) = self.groups.known(group).and_then(|it| it.description).unzip();
        let request = Request::Open { group, version, position: shards.position(group, 0), digest };
        let asked = self.groups.ask::<Reply<Opened>>(address, &request, &|| false);
        let (reply, link) = asked.map_err(Failure::unavailable)?;
        let Opened { session, position, digest, description } = match reply {
            Ok(opened) => opened,
            Err(failure) => {
                link.release();
                return Err(failure);
            }
        };
        shards.position(group, position);
        let description = description.map(Arc::new).or(known).unwrap_or_default();
        Ok(Remote {
            group,
            address: address.to_owned(),
            id: session,
            digest,
            description,
            holder: Some(link),
        })
    }

    /// Snapshots on the other recorders of a group that are available.
    pub(super) fn replicas(&self, of: &Remote) -> Vec<Arc<Remote>> {
        if let Some(known) = self.replicas.lock().get(&of.group) {
            return known.clone();
        }
        let mut others = self.groups.shards.nodes(of.group);
        others.retain(|address| *address != of.address);
        let pinned = in_parallel(&others, |address| self.pin_on(of.group, address));
        let pinned = pinned.into_iter().flatten().map(Arc::new).collect();
        self.replicas.lock().entry(of.group).or_insert(pinned).clone()
    }

    /// Whether the query was planned with the description of this snapshot.
    fn is_current(&self, remote: &Remote) -> bool {
        self.descriptions.get(&remote.group).is_some_and(|(digest, _)| *digest == remote.digest)
    }

    fn snapshots(
        &self,
        groups: &BTreeSet<GroupId>,
    ) -> Vec<(GroupId, Result<Arc<Remote>, Failure>)> {
        let is_new =
            |group: &GroupId| self.snapshots.get(group).is_some_and(|it| it.get().is_none());
        let new: Vec<GroupId> = groups.iter().copied().filter(is_new).collect();
        in_parallel(&new, |group| drop(self.snapshot(*group)));
        groups.iter().map(|group| (*group, self.snapshot(*group))).collect()
    }

    /// The snapshots of groups that the query needs. For a partial result it reports those that are unavailable.
    pub fn require(&self, groups: &BTreeSet<GroupId>) -> Result<Vec<Arc<Remote>>, StoreError> {
        let mut remotes = Vec::new();
        for (group, opened) in self.snapshots(groups) {
            match opened {
                Ok(remote) if self.is_current(&remote) => remotes.push(remote),
                Ok(_) => return Err(self.interrupted(group, "its tables have changed".to_owned())),
                Err(Failure::OtherMap) if self.attempt.number == 0 => {
                    return Err(self.interrupted(group, reason(Failure::OtherMap)));
                }
                Err(failure) if self.is_partial => {
                    self.diagnostics.report(self.unavailable(group, reason(failure)));
                }
                Err(failure) => {
                    self.attempt.is_refused.store(true, Ordering::Relaxed);
                    return Err(self.unavailable(group, reason(failure)));
                }
            }
        }
        Ok(remotes)
    }

    /// As [`Self::require`], for listings and unknown names.
    pub fn require_all(&self) -> Result<Vec<Arc<Remote>>, StoreError> {
        self.require(&self.owners())
    }

    /// The groups that have any slots.
    pub fn owners(&self) -> BTreeSet<GroupId> {
        self.map.owners.all().flat_map(|(_, it)| it.owners.counts().into_keys()).collect()
    }

    /// The snapshots of those groups that are available, and as the query knows them.
    pub fn available(&self, groups: &BTreeSet<GroupId>) -> Vec<Arc<Remote>> {
        let opened = self.snapshots(groups).into_iter().filter_map(|(_, opened)| opened.ok());
        opened.filter(|remote| self.is_current(remote)).collect()
    }

    pub fn descriptions(&self) -> impl Iterator<Item = &Description> {
        self.descriptions.values().map(|(_, description)| &**description)
    }

    pub fn definition(&self, id: &TableId) -> Definition {
        Definition::merge(
            &self.descriptions().filter_map(|it| it.tables.get(id)).collect::<Vec<_>>(),
        )
    }

    /// The longest window of any rollup in ns, or 0.
    pub fn longest_window(&self) -> i64 {
        self.descriptions().map(|it| it.longest_window).max().unwrap_or(0)
    }

    pub fn call<T: DeserializeOwned>(&self, remote: &Remote, call: Call) -> Result<T, StoreError> {
        let request = Request::Call { session: remote.id, call };
        let asked = self.groups.ask::<Reply<(T, Notes)>>(&remote.address, &request, &|| false);
        let (reply, link) =
            asked.map_err(|error| self.failed(remote, Failure::unavailable(error)))?;
        link.release();
        let (value, notes) = reply.map_err(|failure| self.failed(remote, failure))?;
        self.note(remote, notes);
        Ok(value)
    }

    /// Calls several groups at once.
    pub fn call_each<T: DeserializeOwned + Send>(
        &self,
        remotes: &[Arc<Remote>],
        call: impl Fn() -> Call + Sync,
    ) -> Result<Vec<T>, StoreError> {
        in_parallel(remotes, |remote| self.call(remote, call())).into_iter().collect()
    }

    /// Where a table ends in the available groups. Without a table it is the time of the last sample.
    pub fn end_time(&self, table: Option<TableId>, now: i64) -> Option<i64> {
        let call = || Call::EndTime { table: table.clone(), now };
        let ends = self.call_each::<Option<i64>>(&self.available(&self.owners()), call);
        ends.map_err(|error| self.defer(error)).ok()?.into_iter().max()?
    }

    /// Fetches what the open snapshots have to report.
    pub fn collect_notes(&self) -> Result<(), StoreError> {
        self.call_each::<()>(&self.open().collect::<Vec<_>>(), || Call::Notes).map(drop)
    }

    /// Those of the recorders with an open snapshot.
    pub fn addresses(&self) -> Vec<String> {
        self.open().map(|remote| remote.address.clone()).collect()
    }

    fn open(&self) -> impl Iterator<Item = Arc<Remote>> {
        let replicas: Vec<_> = self.replicas.lock().values().flatten().cloned().collect();
        self.snapshots.values().filter_map(|it| it.get()?.clone().ok()).chain(replicas)
    }

    pub(super) fn note(&self, remote: &Remote, Notes { damaged, warnings, of_tables }: Notes) {
        for what in damaged {
            self.diagnostics.report(format_args!("{}: {what}", remote.address));
        }
        warnings.into_iter().for_each(|what| self.diagnostics.warn(what));
        let of_tables = of_tables.into_iter().map(|(id, what)| ((id, remote.group), what));
        self.table_warnings.lock().extend(of_tables);
    }

    pub(super) fn table_warning(&self, id: &TableId) -> Option<String> {
        let all = self.table_warnings.lock();
        let own = all.iter().filter(|((table, _), _)| table == id);
        let own = own.map(|((_, group), what)| format!("{what} (group {})", self.map.name(*group)));
        own.reduce(|one, other| format!("{one}; {other}"))
    }

    /// The error for a request to a snapshot.
    pub(super) fn failed(&self, remote: &Remote, failure: Failure) -> StoreError {
        match failure {
            Failure::Invalid(what) => StoreError::Option { option: "query", what },
            other => {
                self.interrupted(remote.group, format!("{}: {}", remote.address, reason(other)))
            }
        }
    }

    fn interrupted(&self, group: GroupId, what: String) -> StoreError {
        self.attempt.is_interrupted.store(true, Ordering::Relaxed);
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

fn reason(failure: Failure) -> String {
    match failure {
        Failure::OtherMap => "it has another version of the shard map".to_owned(),
        Failure::Unavailable(what) | Failure::Invalid(what) => what,
    }
}
