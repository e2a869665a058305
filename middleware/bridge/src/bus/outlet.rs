//! A feed of another site → bus. Each has a thread, which blocks while a reader is full. Samples wait in the log meanwhile.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_bus::origin::Origin;
use tidewire_bus::{BusError, WriteBatch, now_ns};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use super::Bus;
use super::proxy::Proxy;
use crate::context::Context;
use crate::log::Cursor;
use crate::log::entry::Stored;
use crate::log::feed::Feed;
use crate::log::position::Position;
use crate::log::topic::WriterList;
use crate::loss::Loss;
use crate::{Failure, Topic};

const BATCH_BYTES: usize = 256 << 10;

/// How many samples a bridge that is killed may publish twice, if the topic has readers on other hosts.
const MAX_UNSAVED_SAMPLES: u64 = 1024;

/// How long a proxy outlives its writer and its last sample, so that slow readers still learn whose that was.
const PROXY_LINGER: Duration = Duration::from_secs(5);

/// Proxies of a feed that stand for no listed writer. Beyond it the one that has been idle longest goes.
const MAX_UNLISTED_PROXIES: usize = 64;

/// How long samples with a lifespan wait for the first measurement of their site's clock.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(2);

const IDLE_POLL: Duration = Duration::from_millis(250);

/// Whom a proxy stands for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum ProxyId {
    Writer(Guid),
    /// All writers of a collection point, in a feed that never tells when one is gone.
    Point(Arc<str>),
}

/// What became of a sample.
enum Outcome {
    Published,
    Skipped,
    Dropped(Loss),
}

pub struct Outlet {
    context: Arc<Context>,
    bus: Arc<Bus>,
    feed: Arc<Feed>,
    /// The feed's topic with the name and the lifespan that it has here.
    topic: Topic,
    position: Arc<Position>,
    cursor: Cursor,
    proxies: HashMap<ProxyId, Proxy>,
    /// The writers, and whether the points were ambiguous, when the proxies were last made to fit them.
    followed: Option<(Arc<WriterList>, bool)>,
    /// How far the origin site's clock is ahead, in ns.
    clock_offset: i64,
}

impl Outlet {
    pub fn new(
        context: &Arc<Context>,
        bus: &Arc<Bus>,
        feed: Arc<Feed>,
        position: Arc<Position>,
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
        }
    }

    /// Runs until the bridge ends.
    pub fn run(mut self) {
        while !self.context.has_ended() {
            let seen = self.feed.events.count();
            let trouble = self.work().err().map(|error| error.to_string());
            let before = std::mem::replace(&mut *self.position.trouble.lock(), trouble.clone());
            if let Some(trouble) = trouble {
                if before.is_none() {
                    let topic = &self.topic.name;
                    tracing::warn!(
                        "topic {topic:?} of another site cannot be written here, and waits in the log: {trouble}"
                    );
                }
                self.cursor = Cursor::new(self.position.index());
                std::thread::sleep(Duration::from_secs(1));
            } else if self.cursor.index() >= self.feed.log.next() {
                self.feed.events.wait(seen, IDLE_POLL);
            }
        }
        self.proxies.values().for_each(Proxy::settle);
    }

    fn work(&mut self) -> Result<(), Failure> {
        while self.has_to_wait() {
            std::thread::sleep(Duration::from_millis(10));
        }
        if self.context.has_ended() {
            return Ok(());
        }
        // IMPORTANT: the end is read first. The writers and the clock are then known for all samples up to it.
        let until = self.feed.log.next();
        self.read_clock_offset();
        self.follow_writers()?;
        let entries = self.cursor.read(&self.feed.log, until, BATCH_BYTES)?;
        self.publish_all(&entries)?;
        self.feed.count_dropped(self.cursor.take_damaged(), Loss::Damaged);
        if self.position.index() < self.cursor.index() {
            self.position.reach(self.cursor.index())?;
        }
        self.retire_proxies();
        Ok(())
    }

    /// Publishes entries in as few datagrams as possible, and advances the position over those that have left.
    fn publish_all(&mut self, entries: &[Stored]) -> Result<(), Failure> {
        let batch = WriteBatch::begin();
        let mut instances = HashSet::new();
        for stored in entries {
            let sample = &stored.entry.sample;
            self.settle_repeated_instance(&sample.info, &mut instances);
            match self.publish(sample) {
                Ok(Outcome::Published) => _ = self.position.written.fetch_add(1, Ordering::Relaxed),
                Ok(Outcome::Skipped) => {}
                Ok(Outcome::Dropped(loss)) => self.feed.count_dropped(1, loss),
                Err(error) => {
                    batch.flush();
                    self.position.reach(stored.index)?;
                    return Err(error.into());
                }
            }
            // IMPORTANT: the position never gets ahead of what has left, or a bridge that is killed would lose samples.
            let next = stored.index + 1;
            if !batch.has_unsent() || next - self.position.index() >= MAX_UNSAVED_SAMPLES {
                batch.flush();
                self.position.reach(next)?;
            }
        }
        Ok(())
    }

    /// A KEEP_LAST writer would replace a sample that a remote reader still lacks. `unsettled` has the instances that were written.
    fn settle_repeated_instance(
        &self,
        info: &SampleInfo,
        unsettled: &mut HashSet<(Guid, KeyHash)>,
    ) {
        let instance = (info.writer, info.key);
        let may_replace = self.feed.has_history() && !self.topic.has_unknown_key(info);
        if may_replace && !unsettled.insert(instance) {
            self.proxies.get(&self.id_of(info)).inspect(|proxy| proxy.settle());
            unsettled.retain(|other| other.0 != info.writer || *other == instance);
        }
    }

    /// In an ordered topic, the samples of writers that are gone go first.
    fn has_to_wait(&self) -> bool {
        let is_busy = |former: &Arc<Feed>| {
            let position = self.context.positions.lock().get(&former.key).cloned();
            position.is_some_and(|it| it.index() < former.log.next() && it.trouble.lock().is_none())
        };
        self.feed.is_in_order()
            && !self.context.has_ended()
            && self.context.store.former(&self.feed).iter().any(is_busy)
    }

    /// A greeting shows only that a clock is ahead. One that is behind would let fresh samples expire, so this waits for a round trip.
    fn read_clock_offset(&mut self) {
        while !self.topic.qos.lifespan.is_infinite() {
            let peers = self.context.store.peers.lock();
            let Some(peer) = peers.get(self.feed.meta.origin()) else { return };
            self.clock_offset = peer.clock_offset;
            if peer.unmeasured_since.is_none_or(|since| since.elapsed() > CLOCK_TIMEOUT) {
                return;
            }
            drop(peers);
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Gives each listed writer a proxy with its current point and its history.
    fn follow_writers(&mut self) -> Result<(), Failure> {
        let listed = self.feed.writers();
        let is_ambiguous = self.context.points.is_ambiguous(&self.feed);
        let is_current = |(known, was_ambiguous): &(Arc<WriterList>, bool)| {
            Arc::ptr_eq(known, &listed) && *was_ambiguous == is_ambiguous
        };
        if self.followed.as_ref().is_some_and(is_current) {
            return Ok(());
        }
        let was_ambiguous = self.followed.as_ref().is_some_and(|(_, was)| *was);
        let is_renamed = |id: &ProxyId, proxy: &mut Proxy| match id {
            _ if is_ambiguous != was_ambiguous => true,
            ProxyId::Writer(writer) => listed.point_of(writer).is_some_and(|point| {
                self.context.points.of_writer(&self.feed, point) != proxy.origin.point
            }),
            ProxyId::Point(_) => false,
        };
        self.proxies.extract_if(is_renamed).for_each(|(_, proxy)| proxy.settle());
        self.start_lingering();
        self.restore_history(&listed)?;
        // Late joiners of a TRANSIENT_LOCAL topic lose nothing, so its proxies can wait for their first samples.
        if !self.feed.has_history() || self.feed.is_on_demand() {
            for writer in &listed.writers {
                let id = ProxyId::Writer(Guid(writer.guid));
                self.add_proxy(id.clone(), &writer.point);
                if let Some(proxy) = self.proxies.get_mut(&id) {
                    proxy.announce(&self.bus, &self.topic)?;
                }
            }
        }
        self.followed = Some((listed, is_ambiguous));
        Ok(())
    }

    /// The proxies of writers that were listed until now linger from this moment, however long they have been idle.
    fn start_lingering(&mut self) {
        let listed_before = self.followed.iter().flat_map(|(listed, _)| &listed.writers);
        for writer in listed_before {
            if let Some(proxy) = self.proxies.get_mut(&ProxyId::Writer(Guid(writer.guid))) {
                proxy.last_used = Instant::now();
            }
        }
    }

    /// Publishes what late joiners get of those writers that have no proxy, after a restart or when a writer is back.
    fn restore_history(&mut self, listed: &WriterList) -> Result<(), Failure> {
        let has_proxy = |writer: Guid| self.proxies.contains_key(&ProxyId::Writer(writer));
        let missing: HashSet<Guid> =
            listed.writers.iter().map(|it| Guid(it.guid)).filter(|it| !has_proxy(*it)).collect();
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
        let Some((listed, _)) = &self.followed else { return };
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
        retired.for_each(|(_, proxy)| proxy.settle());
    }

    fn id_of(&self, info: &SampleInfo) -> ProxyId {
        if self.feed.meta.lists_writers {
            ProxyId::Writer(info.writer)
        } else {
            ProxyId::Point(info.point.clone())
        }
    }

    fn add_proxy(&mut self, id: ProxyId, point: &str) {
        if self.proxies.contains_key(&id) {
            return;
        }
        let listed = self.feed.writers();
        let point_of = |id: &ProxyId| match id {
            ProxyId::Writer(writer) => listed.point_of(writer),
            ProxyId::Point(_) => None,
        };
        if self.proxies.len() >= listed.writers.len() + MAX_UNLISTED_PROXIES {
            let unlisted = self.proxies.iter().filter(|(id, _)| point_of(id).is_none());
            let idlest =
                unlisted.min_by_key(|(_, proxy)| proxy.last_used).map(|(id, _)| id.clone());
            idlest.and_then(|id| self.proxies.remove(&id)).inspect(Proxy::settle);
        }
        let origin = Origin {
            site: self.feed.meta.origin().to_owned(),
            point: self.context.points.of_writer(&self.feed, point_of(&id).unwrap_or(point)),
        };
        self.proxies.insert(id, Proxy::new(origin));
    }

    /// Fails if no writer can be created.
    fn publish(&mut self, sample: &Sample) -> Result<Outcome, BusError> {
        let info = &sample.info;
        if info.state != InstanceState::Alive && sample.payload.is_empty() {
            // The key of this instance is unknown, so its end cannot be written.
            return Ok(Outcome::Skipped);
        }
        let expiry = self.expiry_of(info);
        let has_expired = || expiry.is_some_and(|expiry| expiry < now_ns());
        if has_expired() {
            return Ok(Outcome::Dropped(Loss::Expired));
        }
        let id = self.id_of(info);
        let Some(proxy) = self.proxies.get_mut(&id) else {
            self.add_proxy(id, &info.point);
            return self.publish(sample);
        };
        let writer = proxy.writer_for(&self.bus, &self.topic, sample)?;
        // A new writer has waited for its readers.
        if has_expired() {
            return Ok(Outcome::Dropped(Loss::Expired));
        }
        // Readers apply the lifespan by their own clock.
        match writer.write(sample, info.source_time.saturating_sub(self.clock_offset)) {
            Ok(()) => Ok(Outcome::Published),
            Err(error) => {
                tracing::debug!(topic = self.topic.name, %error, "sample from another site not written");
                Ok(Outcome::Dropped(Loss::Rejected))
            }
        }
    }

    /// When a sample expires by this site's clock. It is at least as old as its reception by the origin site's bridge.
    fn expiry_of(&self, info: &SampleInfo) -> Option<i64> {
        let lifespan = i64::try_from(self.topic.qos.lifespan.nanos()?).ok()?;
        let written = info.source_time.min(info.reception_time).saturating_sub(self.clock_offset);
        (info.state == InstanceState::Alive).then(|| written.saturating_add(lifespan))
    }
}
