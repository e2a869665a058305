//! The change feed of all replica groups of a sharded cluster.
//!
//! The commits of the local group come from the store's own feed. For each other group in the shard
//! map, a thread follows one of its recorders and puts the commits into a bounded queue. What does
//! not fit is counted as lost, so a slow subscriber holds nobody up.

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

use crate::source::shards::GroupConnections;
use crate::source::shards::protocol::{ChangedSample, FeedChange, WorkerReply, WorkerRequest};

/// The longest that the commits of other groups, and a change of the map, go unnoticed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after all recorders of a group have been tried.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(200);
/// How long [`ClusterFeed::new`] waits for the groups.
const START_TIMEOUT: Duration = Duration::from_secs(2);
/// The capacity of the queue that all other groups share.
const MAX_QUEUED_COMMITS: usize = 256;
/// Beyond this, a connection forgets the series that it has seen.
const MAX_SERIES: usize = 200_000;

type Commit = Arc<[FeedEvent]>;

/// A feed like that of [`Store::subscribe`], with the commits of all groups if the store is in a
/// sharded cluster. Only the commits of one group are in order.
#[derive(Debug)]
pub struct ClusterFeed {
    local_feed: Mutex<Feed>,
    /// This is `None` outside a cluster.
    groups: Option<Arc<GroupConnections>>,
    /// The queue of the other groups' commits. Each follower gets a clone of `sender`.
    remote_commits: Mutex<Receiver<Commit>>,
    sender: SyncSender<Commit>,
    lost: Arc<AtomicU64>,
    others: Mutex<OtherGroups>,
}

#[derive(Debug, Default)]
struct OtherGroups {
    /// The version of the shard map that the subscriptions reflect.
    map_version: u64,
    /// The thread that follows a group ends when its entry is dropped.
    subscriptions: BTreeMap<GroupId, Arc<GroupSubscription>>,
}

/// The state of the connection to one group.
#[derive(Debug, Default)]
struct GroupSubscription {
    name: String,
    /// The first try to connect is over. Until then the group does not count as missing.
    was_tried: AtomicBool,
    is_connected: AtomicBool,
}

impl GroupSubscription {
    fn is_missing(&self) -> bool {
        self.was_tried.load(Ordering::Acquire) && !self.is_connected.load(Ordering::Acquire)
    }
}

impl ClusterFeed {
    /// Subscribes to all later commits. It waits for the groups that are reachable.
    pub fn new(store: &Arc<Store>) -> Self {
        let (sender, remote_commits) = sync_channel(MAX_QUEUED_COMMITS);
        let feed = Self {
            local_feed: store.subscribe().into(),
            groups: store.replicated_log().and_then(|log| log.shards()).map(GroupConnections::new),
            remote_commits: remote_commits.into(),
            sender,
            lost: Arc::default(),
            others: Mutex::default(),
        };
        feed.follow_map();

        let deadline = Instant::now() + START_TIMEOUT;
        while !feed.has_tried_all_groups() && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
        feed
    }

    /// The events of the next commit. `None` on timeout, or if the store is closed.
    pub fn next(&self, timeout: Duration) -> Option<Arc<[FeedEvent]>> {
        if self.groups.is_none() {
            return self.local_feed.lock().next(timeout);
        }

        // There is no way to wait for both sources, so this waits briefly for the local one and
        // polls the queue.
        let start = Instant::now();
        loop {
            self.follow_map();
            let remote = self.remote_commits.lock().try_recv().ok();
            let now = Instant::now();
            let remaining = timeout.saturating_sub(now - start);
            let wait = if remote.is_some() { Duration::ZERO } else { remaining.min(POLL_INTERVAL) };
            match (self.local_feed.lock().next(wait), remote) {
                (Some(local), Some(remote)) => return Some([local, remote].concat().into()),
                (Some(commit), None) | (None, Some(commit)) => return Some(commit),
                // Only the feed of a closed store returns early without a commit.
                (None, None) if remaining.is_zero() || now.elapsed() < wait => return None,
                (None, None) => {}
            }
        }
    }

    /// How many rows and samples were dropped since the last call. An interruption of a group
    /// counts as one.
    pub fn take_lost(&self) -> u64 {
        self.local_feed.lock().take_lost() + self.lost.swap(0, Ordering::Relaxed)
    }

    /// The names of the groups that are not connected now.
    pub fn missing(&self) -> Vec<String> {
        let others = self.others.lock();
        let missing = others.subscriptions.values().filter(|group| group.is_missing());
        missing.map(|group| group.name.clone()).collect()
    }

    fn has_tried_all_groups(&self) -> bool {
        let others = self.others.lock();
        others.subscriptions.values().all(|group| group.was_tried.load(Ordering::Acquire))
    }

    /// Starts and ends subscriptions if the shard map has changed.
    fn follow_map(&self) {
        let Some(groups) = &self.groups else { return };
        let Ok(Some(map)) = groups.shards.map() else { return };
        let mut others = self.others.lock();
        if others.map_version == map.version {
            return;
        }

        others.map_version = map.version;
        others.subscriptions.retain(|id, _| map.group(*id).is_some());
        for group in &map.groups {
            let is_local = Some(group.id) == groups.shards.own_group();
            if !is_local && !others.subscriptions.contains_key(&group.id) {
                let subscription = self.subscribe(groups, group.id, &group.name);
                others.subscriptions.insert(group.id, subscription);
            }
        }
    }

    fn subscribe(
        &self,
        groups: &Arc<GroupConnections>,
        group: GroupId,
        name: &str,
    ) -> Arc<GroupSubscription> {
        let subscription =
            Arc::new(GroupSubscription { name: name.to_owned(), ..Default::default() });
        let follower = GroupFollower {
            groups: groups.clone(),
            group,
            subscription: Arc::downgrade(&subscription),
            sender: self.sender.clone(),
            lost: self.lost.clone(),
        };
        let thread = thread::Builder::new().name("shard-feed".into());
        if let Err(error) = thread.spawn(|| follower.run()) {
            tracing::warn!(%error, group = name, "subscribers get nothing of a group");
            subscription.was_tried.store(true, Ordering::Release);
        }
        subscription
    }
}

/// Receives the commits of one group.
struct GroupFollower {
    groups: Arc<GroupConnections>,
    group: GroupId,
    subscription: Weak<GroupSubscription>,
    sender: SyncSender<Commit>,
    lost: Arc<AtomicU64>,
}

impl GroupFollower {
    fn run(self) {
        while !self.is_unsubscribed() {
            for address in self.groups.shards.nodes(self.group) {
                if let Err(error) = self.follow(&address) {
                    tracing::debug!(%error, address, "the feed of a group has ended");
                }
                // How much is missed until the next connection is unknown, so it counts as one.
                let was_connected = self.set_connected(false);
                if was_connected {
                    self.lost.fetch_add(1, Ordering::Relaxed);
                }
            }
            self.mark_tried();
            thread::sleep(RECONNECT_INTERVAL);
        }
    }

    fn is_unsubscribed(&self) -> bool {
        self.subscription.strong_count() == 0
    }

    /// Returns whether it was connected.
    fn set_connected(&self, is_connected: bool) -> bool {
        let Some(subscription) = self.subscription.upgrade() else { return false };
        subscription.is_connected.swap(is_connected, Ordering::AcqRel)
    }

    fn mark_tried(&self) {
        if let Some(subscription) = self.subscription.upgrade() {
            subscription.was_tried.store(true, Ordering::Release);
        }
    }

    /// Queues the commits of one recorder until it fails or refuses, or the subscription ends.
    fn follow(&self, address: &str) -> io::Result<()> {
        let is_unsubscribed = &|| self.is_unsubscribed();
        let request = WorkerRequest::Changes { group: self.group };
        let (mut reply, mut link) =
            self.groups.ask::<WorkerReply<Vec<FeedChange>>>(address, &request, is_unsubscribed)?;
        if reply.is_ok() {
            self.set_connected(true);
            self.mark_tried();
        }

        let mut registry = Registry::default();
        let mut topics = Vec::new();
        while let Ok(changes) = reply
            && !is_unsubscribed()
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
            reply = link.receive(is_unsubscribed)?;
        }
        Ok(())
    }

    /// `topics` collects the descriptions that the connection has sent. Samples refer to them by
    /// index.
    fn decode(
        &self,
        changes: Vec<FeedChange>,
        registry: &Registry,
        topics: &mut Vec<Arc<TopicMeta>>,
    ) -> io::Result<Vec<FeedEvent>> {
        let mut events = Vec::new();
        for change in changes {
            match change {
                FeedChange::Rows(bytes) => {
                    let runs = wire::get(&bytes, registry).map_err(io::Error::other)?.into_iter();
                    events.extend(runs.map(|(table, run)| FeedEvent::Rows(table, run.into())));
                }
                FeedChange::Topic(json) => topics.push(Arc::new(serde_json::from_str(&json)?)),
                FeedChange::Sample(sample) => {
                    events.push(decode_sample(sample, topics).ok_or(io::ErrorKind::InvalidData)?)
                }
                FeedChange::Lost(count) => {
                    self.lost.fetch_add(count, Ordering::Relaxed);
                }
            }
        }
        Ok(events)
    }
}

fn decode_sample(sample: ChangedSample, topics: &[Arc<TopicMeta>]) -> Option<FeedEvent> {
    let info = SampleInfo {
        source_time: sample.source_time,
        reception_time: sample.reception_time,
        writer: Guid(sample.writer),
        sequence: sample.sequence,
        key: KeyHash(sample.key),
        state: InstanceState::from_u8(sample.state)?,
        point: sample.point.into(),
    };
    Some(FeedEvent::Sample(
        topics.get(sample.topic)?.clone(),
        Sample { info, payload: sample.payload.into() },
    ))
}
