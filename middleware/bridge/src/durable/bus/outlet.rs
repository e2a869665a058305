//! A feed of another site → bus. Each has a thread, which waits where a reader does not take. The log goes on growing meanwhile.

use std::collections::HashSet;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_bus::{BusError, RawTopic, RawWriter, WriteError, representation_of};
use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_qos::{DataRepresentation, Durability, History, Qos, Reliability, ResourceLimits};

use crate::durable::disk::cursor::Cursor;
use crate::durable::disk::feed::Feed;
use crate::durable::here::{Here, OutletState};
use crate::durable::{DAMAGED, Error, Failure, Topic};
use crate::run::Bus;

/// Longer than any writer waits for those who follow its topic.
const FOLLOWERS: Duration = Duration::from_secs(10);

/// How long readers on other hosts get to say that they have everything.
const ACKNOWLEDGED: Duration = Duration::from_secs(1);

const REFUSED: &str = "the bus of this site refuses them";

pub struct Outlet {
    here: Arc<Here>,
    bus: Arc<Bus>,
    feed: Arc<Feed>,
    state: Arc<OutletState>,
    /// Has the place of the next sample.
    mark: File,
    cursor: Cursor,
    /// Whether its writers have what late readers get.
    is_restored: bool,
    /// By representation: readers are told which one they get.
    writers: [Option<RawWriter>; 2],
}

impl Outlet {
    pub fn open(here: &Arc<Here>, bus: &Arc<Bus>, feed: Arc<Feed>) -> Result<Self, Error> {
        let path = feed.dir.join("written");
        let mark =
            OpenOptions::new().create(true).truncate(false).read(true).write(true).open(&path);
        let (mark, mut bytes) = (mark.map_err(Error::io("write", &path))?, [0; 8]);
        // After a power cut it may be missing, or ahead of the log.
        let place = mark
            .read_exact_at(&mut bytes, 0)
            .map_or(0, |()| u64::from_le_bytes(bytes))
            .min(feed.log.next());
        mark.write_all_at(&place.to_le_bytes(), 0).map_err(Error::io("write", &path))?;
        let state = Arc::new(OutletState { place: place.into(), ..OutletState::default() });
        here.outlets.lock().insert(feed.key.clone(), state.clone());
        let (here, bus, cursor) = (here.clone(), bus.clone(), Cursor::new(place));
        Ok(Self { here, bus, feed, state, mark, cursor, is_restored: false, writers: [None, None] })
    }

    /// Works until the bridge ends.
    pub fn run(mut self) {
        while !self.here.has_ended.load(Ordering::Acquire) {
            let seen = self.feed.news.count();
            let trouble = self.work().err().map(|error| error.to_string());
            let before = std::mem::replace(&mut *self.state.trouble.lock(), trouble.clone());
            if let Some(trouble) = trouble {
                if before.is_none() {
                    let topic = &self.feed.about.topic.name;
                    tracing::warn!(
                        "topic {topic:?} of another site cannot be written here, and waits in the log: {trouble}"
                    );
                }
                self.cursor = Cursor::new(self.state.place.load(Ordering::Relaxed));
                std::thread::sleep(Duration::from_secs(1));
            } else if self.cursor.place() >= self.feed.log.next() {
                self.feed.news.wait(seen, Duration::from_millis(250));
                // Its writers make room for those of another type.
                if seen == self.feed.news.count() && !self.here.depot.is_newest(&self.feed) {
                    self.close();
                }
            }
        }
        self.close();
    }

    fn close(&mut self) {
        self.settle();
        self.writers = [None, None];
    }

    fn settle(&self) {
        for writer in self.writers.iter().flatten() {
            writer.wait_for_acknowledgments(ACKNOWLEDGED);
        }
    }

    fn work(&mut self) -> Result<(), Failure> {
        if !self.is_restored && self.here.depot.is_newest(&self.feed) {
            for stored in self.feed.state(self.cursor.place())? {
                self.write(&stored.entry.sample)?;
            }
        }
        self.is_restored = true;
        while self.has_to_wait() {
            std::thread::sleep(Duration::from_millis(10));
        }
        if self.here.has_ended.load(Ordering::Acquire) {
            return Ok(());
        }
        let (keeps_last, mut instances) = (self.feed.about.topic.depth().is_some(), HashSet::new());
        for stored in self.cursor.read(&self.feed.log, u64::MAX, 256 << 10)? {
            // A writer that keeps the last samples would put this one in the place of one that a reader elsewhere still lacks.
            let key = stored.entry.sample.info.key.0;
            if keeps_last
                && !self.feed.about.topic.is_blind_to(&stored.entry.sample.info)
                && !instances.insert(key)
            {
                self.settle();
                instances = HashSet::from([key]);
            }
            self.write(&stored.entry.sample)?;
            self.state.written.fetch_add(1, Ordering::Relaxed);
            // After each one: a bridge that is killed writes one sample twice at most.
            self.reach(stored.place + 1)?;
        }
        self.feed.lose(std::mem::take(&mut self.cursor.damaged), DAMAGED);
        if self.state.place.load(Ordering::Relaxed) < self.cursor.place() {
            self.reach(self.cursor.place())?;
        }
        Ok(())
    }

    /// What a topic had before its type or QoS changed goes first, if it is to be in order.
    fn has_to_wait(&self) -> bool {
        let is_busy = |former: &Arc<Feed>| {
            let outlet = self.here.outlets.lock().get(&former.key).cloned();
            outlet.is_some_and(|it| {
                it.place.load(Ordering::Relaxed) < former.log.next() && it.trouble.lock().is_none()
            })
        };
        self.feed.is_in_order()
            && !self.here.has_ended.load(Ordering::Acquire)
            && self.here.depot.former(&self.feed).iter().any(is_busy)
    }

    fn reach(&self, place: u64) -> std::io::Result<()> {
        self.state.place.store(place, Ordering::Relaxed);
        self.mark.write_all_at(&place.to_le_bytes(), 0)
    }

    /// Fails where there can be no writer. A sample that a writer refuses costs only itself.
    fn write(&mut self, Sample { info, payload }: &Sample) -> Result<(), BusError> {
        if info.state != InstanceState::Alive && payload.is_empty() {
            // An instance has ended there whose key is not known.
            return Ok(());
        }
        let representation = representation_of(payload).unwrap_or(DataRepresentation::Xcdr1);
        let topic = &self.feed.about.topic;
        let writer = match &mut self.writers
            [usize::from(representation == DataRepresentation::Xcdr2)]
        {
            Some(writer) => writer,
            none => none.insert(writer(&self.bus, topic, topic.depth_at(info), representation)?),
        };
        let key = topic.keyed.then_some(info.key);
        let write = || match info.state {
            InstanceState::Alive => writer.write(payload, info.source_time, key),
            InstanceState::Disposed => writer.dispose(payload, key, info.source_time),
            InstanceState::Unregistered => writer.unregister(payload, key, info.source_time),
        };
        let mut written = write();
        while let Err(WriteError::Timeout { .. }) = written {
            writer.take_back();
            written = write();
        }
        if let Err(error) = written {
            tracing::debug!(topic = topic.name, %error, "sample from another site not written");
            self.feed.lose(1, REFUSED);
        }
        Ok(())
    }
}

/// One with the type and the QoS that the topic has at its own site, as far as this bus can.
fn writer(
    bus: &Bus,
    topic: &Topic,
    depth: Option<usize>,
    representation: DataRepresentation,
) -> Result<RawWriter, BusError> {
    let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
    let ty =
        topic.descriptor.clone().map(TypeHandle::new).or_else(|| bus.types.get(&topic.type_name));
    let open = |qos: Qos| {
        let mut qos = Qos { data_representation: vec![representation], ..qos };
        if let Reliability::Reliable { max_blocking_time } = &mut qos.reliability {
            // A reader may take as long as it needs: the samples wait in the log.
            *max_blocking_time = tidewire_qos::Duration::INFINITE;
        }
        match &ty {
            Some(ty) => bus.participant.raw_writer_of(&raw, ty, &qos),
            None => bus.participant.raw_writer(&raw, &qos),
        }
    };
    let mut offered = topic.qos.clone();
    // The ends of instances come as they were. None ends because the bridge does.
    offered.writer_data_lifecycle.autodispose_unregistered_instances = false;
    if offered.reliability != Reliability::BestEffort {
        // What an outage has left comes in a burst, which no small depth may cut.
        (offered.history, offered.resource_limits) =
            (History::KeepAll, Qos::reliable().resource_limits);
    }
    if let Some(depth) = depth {
        (offered.history, offered.resource_limits) =
            (History::KeepLast(depth as _), ResourceLimits::UNLIMITED);
    }
    let plain = Qos {
        reliability: offered.reliability,
        durability: offered.durability.min(Durability::TransientLocal),
        history: offered.history,
        resource_limits: offered.resource_limits,
        writer_data_lifecycle: offered.writer_data_lifecycle,
        ..Qos::reliable()
    };
    let writer = match &bus.profile {
        Some(profile) => open(profile.writer_qos(&topic.name))?,
        None => open(offered).or_else(|error| {
            let name = &topic.name;
            open(plain).inspect(|_| tracing::warn!("topic {name:?} of another site has only its reliability and durability here: {error}"))
        })?,
    };
    // A recorder here reads the topic once it has seen the writer.
    writer.wait_for_followers(FOLLOWERS);
    Ok(writer)
}
