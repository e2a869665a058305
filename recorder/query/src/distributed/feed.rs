//! The change feed of all groups of a cluster.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{io, thread};

use parking_lot::Mutex;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_store::replication::shards::GroupId;
use tidewire_store::{Feed, FeedEvent, Store, TopicMeta};
use tidewire_table::{Registry, wire};

use crate::source::shards::Groups;
use crate::source::shards::protocol::{Change, ChangedSample, Reply, Request};

/// The longest that the commits of other groups, and a change of the map, go unnoticed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// How long [`ClusterFeed::new`] waits for the groups.
const START_TIMEOUT: Duration = Duration::from_secs(2);
/// For all other groups together.
const MAX_QUEUED_COMMITS: usize = 256;
/// Beyond this, a connection forgets the series that it has seen.
const MAX_SERIES: usize = 200_000;

type Commit = Arc<[FeedEvent]>;

/// As [`Store::subscribe`], with the commits of all groups if the store is in a sharded cluster. Only those of one group are in order.
#[derive(Debug)]
pub struct ClusterFeed {
    own: Mutex<Feed>,
    groups: Option<Arc<Groups>>,
    commits: Mutex<Receiver<Commit>>,
    sender: SyncSender<Commit>,
    lost: Arc<AtomicU64>,
    /// The version of the map, and its other groups. A thread ends when its entry is dropped.
    others: Mutex<(u64, BTreeMap<GroupId, Arc<Subscription>>)>,
}

#[derive(Debug)]
struct Subscription {
    name: String,
    was_tried: AtomicBool,
    is_connected: AtomicBool,
}

impl ClusterFeed {
    /// Subscribes to all later commits. It waits for the groups that are reachable.
    pub fn new(store: &Arc<Store>) -> Self {
        let (sender, commits) = sync_channel(MAX_QUEUED_COMMITS);
        let feed = Self {
            own: store.subscribe().into(),
            groups: store.replicator().and_then(|it| it.shards()).map(Groups::new),
            commits: commits.into(),
            sender,
            lost: Arc::default(),
            others: Mutex::default(),
        };
        feed.follow_map();
        let deadline = Instant::now() + START_TIMEOUT;
        let is_ready =
            || feed.others.lock().1.values().all(|it| it.was_tried.load(Ordering::Acquire));
        while !is_ready() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
        feed
    }

    /// The events of the next commit. `None` on timeout, or if the store is closed.
    pub fn next(&self, timeout: Duration) -> Option<Arc<[FeedEvent]>> {
        if self.groups.is_none() {
            return self.own.lock().next(timeout);
        }
        let start = Instant::now();
        loop {
            self.follow_map();
            let (other, now) = (self.commits.lock().try_recv().ok(), Instant::now());
            let left = timeout.saturating_sub(now - start);
            let wait = if other.is_some() { Duration::ZERO } else { left.min(POLL_INTERVAL) };
            match (self.own.lock().next(wait), other) {
                (Some(own), Some(other)) => return Some([own, other].concat().into()),
                (Some(commit), None) | (None, Some(commit)) => return Some(commit),
                (None, None) if left.is_zero() || now.elapsed() < wait => return None,
                (None, None) => {}
            }
        }
    }

    /// How many rows and samples were dropped since the last call. An interruption of a group counts as one.
    pub fn take_lost(&self) -> u64 {
        self.own.lock().take_lost() + self.lost.swap(0, Ordering::Relaxed)
    }

    /// The names of the groups that are not connected now.
    pub fn missing(&self) -> Vec<String> {
        let others = self.others.lock();
        let is_missing = |it: &&Arc<Subscription>| {
            it.was_tried.load(Ordering::Acquire) && !it.is_connected.load(Ordering::Acquire)
        };
        others.1.values().filter(is_missing).map(|it| it.name.clone()).collect()
    }

    fn follow_map(&self) {
        let Some(groups) = &self.groups else { return };
        let Ok(Some(map)) = groups.shards.map() else { return };
        let (version, others) = &mut *self.others.lock();
        if std::mem::replace(version, map.version) == map.version {
            return;
        }
        others.retain(|id, _| map.group(*id).is_some());
        for group in map.groups.iter().filter(|it| Some(it.id) != groups.shards.own_group()) {
            others.entry(group.id).or_insert_with(|| {
                let [was_tried, is_connected] = Default::default();
                let entry = Arc::new(Subscription { name: group.name.clone(), was_tried, is_connected });
                let follower = Follower {
                    groups: groups.clone(),
                    group: group.id,
                    entry: Arc::downgrade(&entry),
                    sender: self.sender.clone(),
                    lost: self.lost.clone(),
                };
                if let Err(error) = thread::Builder::new().name("shard-feed".into()).spawn(|| follower.run()) {
                    tracing::warn!(%error, group = group.name, "subscribers get nothing of a group");
                    entry.was_tried.store(true, Ordering::Release);
                }
                entry
            });
        }
    }
}

/// Receives the commits of one group.
struct Follower {
    groups: Arc<Groups>,
    group: GroupId,
    entry: Weak<Subscription>,
    sender: SyncSender<Commit>,
    lost: Arc<AtomicU64>,
}

impl Follower {
    fn run(self) {
        while !self.is_over() {
            for address in self.groups.shards.nodes(self.group) {
                if let Err(error) = self.follow(&address) {
                    tracing::debug!(%error, address, "the feed of a group has ended");
                }
                if self.set_connected(false) {
                    self.lost.fetch_add(1, Ordering::Relaxed);
                }
            }
            self.entry.upgrade().inspect(|it| it.was_tried.store(true, Ordering::Release));
            thread::sleep(RECONNECT_INTERVAL);
        }
    }

    fn is_over(&self) -> bool {
        self.entry.strong_count() == 0
    }

    /// Returns whether it was connected.
    fn set_connected(&self, is_connected: bool) -> bool {
        self.entry.upgrade().is_some_and(|it| it.is_connected.swap(is_connected, Ordering::AcqRel))
    }

    fn follow(&self, address: &str) -> io::Result<()> {
        let is_over = &|| self.is_over();
        let request = Request::Changes { group: self.group };
        let (mut reply, mut link) =
            self.groups.ask::<Reply<Vec<Change>>>(address, &request, is_over)?;
        if reply.is_ok() {
            self.set_connected(true);
            self.entry.upgrade().inspect(|it| it.was_tried.store(true, Ordering::Release));
        }
        let (mut registry, mut topics) = (Registry::default(), Vec::new());
        while let Ok(changes) = reply
            && !is_over()
        {
            if registry.series_count() > MAX_SERIES {
                registry = Registry::default();
            }
            let commit: Commit = self.decode(changes, &registry, &mut topics)?.into();
            if !commit.is_empty()
                && let Err(TrySendError::Full(commit)) = self.sender.try_send(commit)
            {
                self.lost.fetch_add(commit.iter().map(FeedEvent::count).sum(), Ordering::Relaxed);
            }
            reply = link.receive(is_over)?;
        }
        Ok(())
    }

    fn decode(
        &self,
        changes: Vec<Change>,
        registry: &Registry,
        topics: &mut Vec<Arc<TopicMeta>>,
    ) -> io::Result<Vec<FeedEvent>> {
        let mut events = Vec::new();
        for change in changes {
            match change {
                Change::Rows(bytes) => {
                    let runs = wire::get(&bytes, registry).map_err(io::Error::other)?.into_iter();
                    events.extend(runs.map(|(table, run)| FeedEvent::Rows(table, run.into())));
                }
                Change::Topic(json) => topics.push(Arc::new(serde_json::from_str(&json)?)),
                Change::Sample(it) => {
                    events.push(sample(it, topics).ok_or(io::ErrorKind::InvalidData)?)
                }
                Change::Lost(count) => drop(self.lost.fetch_add(count, Ordering::Relaxed)),
            }
        }
        Ok(events)
    }
}

fn sample(it: ChangedSample, topics: &[Arc<TopicMeta>]) -> Option<FeedEvent> {
    let info = SampleInfo {
        source_time: it.source_time,
        reception_time: it.reception_time,
        writer: Guid(it.writer),
        sequence: it.sequence,
        key: KeyHash(it.key),
        state: InstanceState::from_u8(it.state)?,
        point: it.point.into(),
    };
    Some(FeedEvent::Sample(
        topics.get(it.topic)?.clone(),
        Sample { info, payload: it.payload.into() },
    ))
}
