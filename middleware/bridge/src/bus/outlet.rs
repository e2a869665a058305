//! An *outlet* is the publisher of one feed of another site on this site's bus.
//!
//! Each outlet has a thread, which blocks while a reader is full. Samples wait in the log
//! meanwhile, and the outlet's *position* says how far it has come.
//!
//! Each remote writer has a *proxy* here: a local writer with the same type, QoS and collection
//! point. The origin site *lists* its living writers, and the proxies follow that list. To *settle*
//! a proxy is to wait until its readers have all that it has written.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_bus::origin::Origin;
use tidewire_bus::{BusError, WriteBatch, now_ns};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_text::duration::Backoff;

use super::Bus;
use super::proxy::Proxy;
use crate::context::BridgeContext;
use crate::log::Cursor;
use crate::log::entry::StoredEntry;
use crate::log::feed::Feed;
use crate::log::position::ConsumerPosition;
use crate::log::topic::WriterList;
use crate::loss::Loss;
use crate::{Failure, Topic};

/// How much is read from the log and published in one round.
const BATCH_BYTES: usize = 256 << 10;

/// How many samples a bridge that is killed may publish twice, if the topic has readers on other
/// hosts.
const MAX_UNSAVED_SAMPLES: u64 = 1024;

/// How long a proxy outlives its writer and its last sample, so that slow readers still learn whose
/// that was.
const PROXY_LINGER: Duration = Duration::from_secs(5);

/// Proxies of a feed that stand for no listed writer. Beyond it the one that has been idle longest
/// goes.
const MAX_UNLISTED_PROXIES: usize = 64;

/// How long samples with a lifespan wait for the first measurement of their site's clock.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Samples wake the outlet, but proxies also retire with the time.
const IDLE_PAUSES: Backoff =
    Backoff { initial: Duration::from_millis(250), max: Duration::from_secs(2) };

// How long the outlet sleeps while it waits for an earlier feed, and for the clock.
const PREDECESSOR_POLL: Duration = Duration::from_millis(10);
const CLOCK_POLL: Duration = Duration::from_millis(2);

/// How long the outlet pauses after an error.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Whom a proxy stands for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProxyId {
    Writer(Guid),
    /// All writers of a collection point, in a feed that never tells when one is gone.
    Point(Arc<str>),
}

impl ProxyId {
    /// The collection point of the writer at its own site, if it is listed.
    fn listed_point<'l>(&self, listed: &'l WriterList) -> Option<&'l str> {
        match self {
            Self::Writer(writer) => listed.point_of(writer),
            Self::Point(_) => None,
        }
    }
}

/// What the proxies were last made to fit.
struct FollowedWriters {
    listed: Arc<WriterList>,
    /// Whether the points that keys name needed their site before them.
    is_ambiguous: bool,
}

/// What became of a sample.
enum PublishOutcome {
    Published,
    Skipped,
    Dropped(Loss),
}

pub struct Outlet {
    context: Arc<BridgeContext>,
    bus: Arc<Bus>,
    feed: Arc<Feed>,
    /// The feed's topic with the name and the lifespan that it has here.
    topic: Topic,
    position: Arc<ConsumerPosition>,
    cursor: Cursor,
    proxies: HashMap<ProxyId, Proxy>,
    followed: Option<FollowedWriters>,
    /// How far the origin site's clock is ahead, in ns.
    clock_offset: i64,
    /// The earlier feeds of the same topic and site, among the store's first `known_feeds`.
    predecessors: Vec<Arc<Feed>>,
    known_feeds: usize,
}

impl Outlet {
    pub fn new(
        context: &Arc<BridgeContext>,
        bus: &Arc<Bus>,
        feed: Arc<Feed>,
        position: Arc<ConsumerPosition>,
    ) -> Self {
        let mut topic = Topic { name: feed.local_name.clone(), ..feed.meta.topic.clone() };
        topic.limit_age(feed.rule.max_age);
        Self {
            context: context.clone(),
            bus: bus.clone(),
            feed,
            topic,
            cursor: Cursor::new(position.index()),
            position,
            proxies: HashMap::new(),
            followed: None,
            clock_offset: 0,
            predecessors: Vec::new(),
            known_feeds: 0,
        }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self) {
        let mut idle_rounds: u32 = 0;
        loop {
            // The count is read first, so that the end of the bridge also ends the wait below.
            let seen = self.feed.events.count();
            if self.context.has_ended() {
                break;
            }
            if let Err(error) = self.publish_round() {
                self.report_error(&error);
                // The cursor has read further than was published.
                self.cursor = Cursor::new(self.position.index());
                std::thread::sleep(RETRY_DELAY);
                continue;
            }

            *self.position.error.lock() = None;
            if self.cursor.index() >= self.feed.log.next_index() {
                self.feed.events.wait(seen, IDLE_PAUSES.delay(idle_rounds));
                let is_idle = self.feed.events.count() == seen;
                idle_rounds = if is_idle { idle_rounds.saturating_add(1) } else { 0 };
            }
        }
        self.proxies.values().for_each(Proxy::settle);
    }

    /// Shows an error in the status, and logs the first of a series.
    fn report_error(&self, error: &Failure) {
        let previous = self.position.error.lock().replace(error.to_string());
        if previous.is_none() {
            let topic = &self.topic.name;
            tracing::warn!(
                "topic {topic:?} of another site cannot be written here, and waits in the log: {error}"
            );
        }
    }

    fn publish_round(&mut self) -> Result<(), Failure> {
        while self.awaits_predecessor() {
            std::thread::sleep(PREDECESSOR_POLL);
        }
        if self.context.has_ended() {
            return Ok(());
        }

        // IMPORTANT: the end is read first. The writers and the clock are then known for all
        // samples up to it.
        let until = self.feed.log.next_index();
        self.update_clock_offset();
        self.follow_writers()?;

        let entries = self.cursor.read(&self.feed.log, until, BATCH_BYTES)?;
        self.publish_all(&entries)?;
        self.feed.count_dropped(self.cursor.take_damaged(), Loss::Damaged);
        if self.position.index() < self.cursor.index() {
            self.position.advance_to(self.cursor.index())?;
        }

        self.retire_proxies();
        Ok(())
    }

    /// Publishes entries in as few datagrams as possible, and advances the position over those that
    /// have left.
    fn publish_all(&mut self, entries: &[StoredEntry]) -> Result<(), Failure> {
        let batch = WriteBatch::begin();
        let mut unsettled = HashSet::new();
        for stored in entries {
            let sample = &stored.entry.sample;
            self.settle_repeated_instance(&sample.info, &mut unsettled);
            match self.publish(sample) {
                Ok(PublishOutcome::Published) => {
                    self.position.written.fetch_add(1, Ordering::Relaxed);
                }
                Ok(PublishOutcome::Skipped) => {}
                Ok(PublishOutcome::Dropped(loss)) => self.feed.count_dropped(1, loss),
                Err(error) => {
                    batch.flush();
                    self.position.advance_to(stored.index)?;
                    return Err(error.into());
                }
            }

            // IMPORTANT: the position never gets ahead of what has left, or a bridge that is killed
            // would lose samples.
            let next = stored.index + 1;
            if !batch.has_unsent() || next - self.position.index() >= MAX_UNSAVED_SAMPLES {
                batch.flush();
                self.position.advance_to(next)?;
            }
        }
        Ok(())
    }

    /// Settles a proxy before it writes an instance again, since a KEEP_LAST writer would replace a
    /// sample that a remote reader still lacks. `unsettled` has the instances that each writer has
    /// written since it was last settled.
    fn settle_repeated_instance(
        &self,
        info: &SampleInfo,
        unsettled: &mut HashSet<(Guid, KeyHash)>,
    ) {
        let instance = (info.writer, info.key);
        let may_replace = self.feed.has_history() && !self.topic.has_unknown_key(info);
        if !may_replace {
            return;
        }

        let is_repeated = !unsettled.insert(instance);
        if is_repeated {
            if let Some(proxy) = self.proxies.get(&self.id_of(info)) {
                proxy.settle();
            }
            unsettled.retain(|(writer, key)| *writer != info.writer || *key == info.key);
        }
    }

    /// Whether an earlier feed of the topic is still being published. In an ordered topic, the
    /// samples of writers that are gone go first.
    fn awaits_predecessor(&mut self) -> bool {
        if !self.feed.is_in_order() || self.context.has_ended() {
            return false;
        }
        for other in self.context.store.feeds_from(self.known_feeds) {
            self.known_feeds += 1;
            if self.feed.meta.follows(&other.meta) {
                self.predecessors.push(other);
            }
        }
        self.predecessors.iter().filter(|earlier| !earlier.has_writers()).any(|earlier| {
            let Some(position) = self.context.known_position(earlier) else { return false };
            position.index() < earlier.log.next_index() && position.error.lock().is_none()
        })
    }

    /// Updates the offset of the origin site's clock, if samples can expire.
    ///
    /// A greeting shows only that a clock is ahead. One that is behind would let fresh samples
    /// expire, so this waits until a round trip has measured it.
    fn update_clock_offset(&mut self) {
        if self.topic.qos.lifespan.is_infinite() {
            return;
        }
        loop {
            let peers = self.context.store.peers.lock();
            let Some(peer) = peers.get(self.feed.meta.origin()) else { return };
            self.clock_offset = peer.clock_offset;
            if peer.unmeasured_since.is_none_or(|since| since.elapsed() > CLOCK_TIMEOUT) {
                return;
            }
            drop(peers);
            std::thread::sleep(CLOCK_POLL);
        }
    }

    /// Gives each listed writer a proxy with its current point and its history.
    fn follow_writers(&mut self) -> Result<(), Failure> {
        let listed = self.feed.writers();
        let is_ambiguous = self.context.points.is_ambiguous(&self.feed);
        if let Some(followed) = &self.followed
            && Arc::ptr_eq(&followed.listed, &listed)
            && followed.is_ambiguous == is_ambiguous
        {
            return Ok(());
        }

        self.remove_renamed_proxies(&listed, is_ambiguous);
        self.start_lingering();
        self.restore_history(&listed)?;

        // Late joiners of a TRANSIENT_LOCAL topic lose nothing, so its proxies can wait for their
        // first samples.
        if !self.feed.has_history() || self.feed.is_on_demand() {
            for writer in &listed.writers {
                let id = ProxyId::Writer(Guid(writer.guid));
                self.add_proxy(id.clone(), &writer.point);
                if let Some(proxy) = self.proxies.get_mut(&id) {
                    proxy.announce(&self.bus, &self.topic)?;
                }
            }
        }

        self.followed = Some(FollowedWriters { listed, is_ambiguous });
        Ok(())
    }

    /// A proxy announces its point when it is created, so a new name takes a new proxy.
    fn remove_renamed_proxies(&mut self, listed: &WriterList, is_ambiguous: bool) {
        let was_ambiguous = self.followed.as_ref().is_some_and(|followed| followed.is_ambiguous);
        let is_renamed = |id: &ProxyId, proxy: &mut Proxy| {
            if is_ambiguous != was_ambiguous {
                return true;
            }
            let Some(point) = id.listed_point(listed) else { return false };
            self.context.points.of_writer(&self.feed, point) != proxy.origin.point
        };
        for (_, proxy) in self.proxies.extract_if(is_renamed) {
            proxy.settle();
        }
    }

    /// The proxies of writers that were listed until now linger from this moment, however long they
    /// have been idle.
    fn start_lingering(&mut self) {
        let Some(followed) = &self.followed else { return };
        for writer in &followed.listed.writers {
            if let Some(proxy) = self.proxies.get_mut(&ProxyId::Writer(Guid(writer.guid))) {
                proxy.last_used = Instant::now();
            }
        }
    }

    /// Publishes what late joiners get of those writers that have no proxy, after a restart or when
    /// a writer is back.
    fn restore_history(&mut self, listed: &WriterList) -> Result<(), Failure> {
        let has_proxy = |writer: Guid| self.proxies.contains_key(&ProxyId::Writer(writer));
        let missing: HashSet<Guid> = listed
            .writers
            .iter()
            .map(|writer| Guid(writer.guid))
            .filter(|writer| !has_proxy(*writer))
            .collect();

        // Without a list, all writers count as alive until another feed takes over the topic.
        let restores_all = !self.feed.meta.lists_writers
            && self.proxies.is_empty()
            && !self.context.store.is_replaced(&self.feed);
        if missing.is_empty() && !restores_all {
            return Ok(());
        }

        for stored in self.feed.history(self.cursor.index())? {
            let sample = &stored.entry.sample;
            if restores_all || missing.contains(&sample.info.writer) {
                self.publish(sample)?;
            }
        }
        Ok(())
    }

    /// Removes the idle proxies of writers that are gone.
    fn retire_proxies(&mut self) {
        let Some(FollowedWriters { listed, .. }) = &self.followed else { return };
        let is_idle = |proxy: &Proxy| proxy.last_used.elapsed() > PROXY_LINGER;
        if !self.proxies.values().any(is_idle) {
            return;
        }

        let alive: HashSet<Guid> = listed.writers.iter().map(|writer| Guid(writer.guid)).collect();
        let is_replaced =
            !self.feed.meta.lists_writers && self.context.store.is_replaced(&self.feed);
        let is_gone = |id: &ProxyId| match id {
            ProxyId::Writer(writer) => !alive.contains(writer),
            ProxyId::Point(_) => is_replaced,
        };
        let retired = self.proxies.extract_if(|id, proxy| is_idle(proxy) && is_gone(id));
        for (_, proxy) in retired {
            proxy.settle();
        }
    }

    fn id_of(&self, info: &SampleInfo) -> ProxyId {
        if self.feed.meta.lists_writers {
            ProxyId::Writer(info.writer)
        } else {
            ProxyId::Point(info.point.clone())
        }
    }

    /// Adds a proxy, unless it exists. `point` counts only if the list does not name one.
    fn add_proxy(&mut self, id: ProxyId, point: &str) {
        if self.proxies.contains_key(&id) {
            return;
        }
        let listed = self.feed.writers();
        if self.proxies.len() >= listed.writers.len() + MAX_UNLISTED_PROXIES {
            self.evict_unlisted_proxy(&listed);
        }

        let remote_point = id.listed_point(&listed).unwrap_or(point);
        let origin = Origin {
            site: self.feed.meta.origin().to_owned(),
            point: self.context.points.of_writer(&self.feed, remote_point),
        };
        self.proxies.insert(id, Proxy::new(origin));
    }

    /// Removes the unlisted proxy that has been idle longest.
    fn evict_unlisted_proxy(&mut self, listed: &WriterList) {
        let unlisted = self.proxies.iter().filter(|(id, _)| id.listed_point(listed).is_none());
        let Some((idlest, _)) = unlisted.min_by_key(|(_, proxy)| proxy.last_used) else { return };
        if let Some(proxy) = self.proxies.remove(&idlest.clone()) {
            proxy.settle();
        }
    }

    /// Writes a sample through its proxy, which is created if need be. It fails only if no writer
    /// can be created.
    fn publish(&mut self, sample: &Sample) -> Result<PublishOutcome, BusError> {
        let info = &sample.info;
        if info.state != InstanceState::Alive && sample.payload.is_empty() {
            // The key of this instance is unknown, so its end cannot be written.
            return Ok(PublishOutcome::Skipped);
        }

        let expiry = self.expiry_of(info);
        let has_expired = || expiry.is_some_and(|expiry| expiry < now_ns());
        if has_expired() {
            return Ok(PublishOutcome::Dropped(Loss::Expired));
        }

        let id = self.id_of(info);
        let Some(proxy) = self.proxies.get_mut(&id) else {
            self.add_proxy(id, &info.point);
            return self.publish(sample);
        };
        let writer = proxy.writer_for(&self.bus, &self.topic, sample)?;
        // A new writer has waited for its readers, which may have taken too long.
        if has_expired() {
            return Ok(PublishOutcome::Dropped(Loss::Expired));
        }

        // Readers apply the lifespan by their own clock, so the source time is converted to it.
        match writer.write(sample, info.source_time.saturating_sub(self.clock_offset)) {
            Ok(()) => Ok(PublishOutcome::Published),
            Err(error) => {
                tracing::debug!(topic = self.topic.name, %error, "sample from another site not written");
                Ok(PublishOutcome::Dropped(Loss::Rejected))
            }
        }
    }

    /// When a sample expires by this site's clock. It is at least as old as its reception by the
    /// origin site's bridge. Disposals and unregisters never expire.
    fn expiry_of(&self, info: &SampleInfo) -> Option<i64> {
        let lifespan = i64::try_from(self.topic.qos.lifespan.nanos()?).ok()?;
        let written = info.source_time.min(info.reception_time).saturating_sub(self.clock_offset);
        (info.state == InstanceState::Alive).then(|| written.saturating_add(lifespan))
    }
}
