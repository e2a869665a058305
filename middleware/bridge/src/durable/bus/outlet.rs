//! A feed of another site → bus. Each has a thread, which blocks while a reader is full. The log keeps growing meanwhile.

use std::collections::HashSet;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_bus::{BusError, RawTopic, RawWriter, WriteError, representation_of};
use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_qos::{DataRepresentation, Durability, History, Qos, Reliability, ResourceLimits};

use crate::durable::disk::cursor::Cursor;
use crate::durable::disk::feed::Feed;
use crate::durable::shared::{OutletState, Shared};
use crate::durable::{DAMAGED, Error, Failure, Topic};
use crate::run::Bus;

/// How long readers on other hosts get to acknowledge everything.
const ACK_TIMEOUT: Duration = Duration::from_secs(1);

const REFUSED: &str = "the bus of this site rejects them";

pub struct Outlet {
    shared: Arc<Shared>,
    bus: Arc<Bus>,
    feed: Arc<Feed>,
    state: Arc<OutletState>,
    /// Stores the index of the next sample.
    mark: File,
    cursor: Cursor,
    /// Whether its writers have the history for late joiners.
    is_restored: bool,
    /// By data representation, which a writer has to announce.
    writers: [Option<RawWriter>; 2],
}

impl Outlet {
    pub fn open(shared: &Arc<Shared>, bus: &Arc<Bus>, feed: Arc<Feed>) -> Result<Self, Error> {
        let path = feed.dir.join("written");
        let mark = tidewire_log::files::open_or_create(&path);
        let (mark, mut bytes) = (mark.map_err(Error::io("write", &path))?, [0; 8]);
        // After a power cut it may be missing, or ahead of the log.
        let saved = mark.read_exact_at(&mut bytes, 0).map_or(0, |()| u64::from_le_bytes(bytes));
        let index = saved.min(feed.log.next());
        mark.write_all_at(&index.to_le_bytes(), 0).map_err(Error::io("write", &path))?;
        let state = Arc::new(OutletState { index: index.into(), ..OutletState::default() });
        shared.outlets.lock().insert(feed.key.clone(), state.clone());
        let (shared, bus, cursor) = (shared.clone(), bus.clone(), Cursor::new(index));
        let writers = [None, None];
        Ok(Self { shared, bus, feed, state, mark, cursor, is_restored: false, writers })
    }

    /// Runs until the bridge ends.
    pub fn run(mut self) {
        while !self.shared.has_ended.load(Ordering::Acquire) {
            let seen = self.feed.events.count();
            let trouble = self.work().err().map(|error| error.to_string());
            let before = std::mem::replace(&mut *self.state.trouble.lock(), trouble.clone());
            if let Some(trouble) = trouble {
                if before.is_none() {
                    let topic = &self.feed.meta.topic.name;
                    tracing::warn!(
                        "topic {topic:?} of another site cannot be written here, and waits in the log: {trouble}"
                    );
                }
                self.cursor = Cursor::new(self.state.index.load(Ordering::Relaxed));
                std::thread::sleep(Duration::from_secs(1));
            } else if self.cursor.index() >= self.feed.log.next() {
                self.feed.events.wait(seen, Duration::from_millis(250));
                // Its writers give way to those of the newer feed.
                if seen == self.feed.events.count() && !self.shared.store.is_newest(&self.feed) {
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
            writer.wait_for_acknowledgments(ACK_TIMEOUT);
        }
    }

    fn work(&mut self) -> Result<(), Failure> {
        if !self.is_restored && self.shared.store.is_newest(&self.feed) {
            for stored in self.feed.state(self.cursor.index())? {
                self.write(&stored.entry.sample)?;
            }
        }
        self.is_restored = true;
        while self.has_to_wait() {
            std::thread::sleep(Duration::from_millis(10));
        }
        if self.shared.has_ended.load(Ordering::Acquire) {
            return Ok(());
        }
        let (keeps_last, mut instances) = (self.feed.meta.topic.depth().is_some(), HashSet::new());
        for stored in self.cursor.read(&self.feed.log, u64::MAX, 256 << 10)? {
            // A KEEP_LAST writer would replace a sample that a remote reader still lacks.
            let key = stored.entry.sample.info.key.0;
            if keeps_last
                && !self.feed.meta.topic.has_unknown_key(&stored.entry.sample.info)
                && !instances.insert(key)
            {
                self.settle();
                instances = HashSet::from([key]);
            }
            self.write(&stored.entry.sample)?;
            self.state.written.fetch_add(1, Ordering::Relaxed);
            // After each one: a bridge that is killed writes one sample twice at most.
            self.reach(stored.index + 1)?;
        }
        self.feed.count_dropped(std::mem::take(&mut self.cursor.damaged), DAMAGED);
        if self.state.index.load(Ordering::Relaxed) < self.cursor.index() {
            self.reach(self.cursor.index())?;
        }
        Ok(())
    }

    /// In an ordered topic, the feed from before a change of type or QoS goes first.
    fn has_to_wait(&self) -> bool {
        let is_busy = |former: &Arc<Feed>| {
            let outlet = self.shared.outlets.lock().get(&former.key).cloned();
            outlet.is_some_and(|it| {
                it.index.load(Ordering::Relaxed) < former.log.next() && it.trouble.lock().is_none()
            })
        };
        self.feed.is_in_order()
            && !self.shared.has_ended.load(Ordering::Acquire)
            && self.shared.store.former(&self.feed).iter().any(is_busy)
    }

    fn reach(&self, index: u64) -> std::io::Result<()> {
        self.state.index.store(index, Ordering::Relaxed);
        self.mark.write_all_at(&index.to_le_bytes(), 0)
    }

    /// Fails if no writer can be created. A sample that a writer refuses is dropped and counted.
    fn write(&mut self, Sample { info, payload }: &Sample) -> Result<(), BusError> {
        if info.state != InstanceState::Alive && payload.is_empty() {
            // The disposal of an instance whose key is unknown.
            return Ok(());
        }
        let representation = representation_of(payload).unwrap_or(DataRepresentation::Xcdr1);
        let topic = &self.feed.meta.topic;
        let at = usize::from(representation == DataRepresentation::Xcdr2);
        let writer = match &mut self.writers[at] {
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
            self.feed.count_dropped(1, REFUSED);
        }
        Ok(())
    }
}

/// A writer with the type and QoS that the topic has at its origin, as far as this bus supports them.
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
        bus.writer(&raw, ty.as_ref(), &qos)
    };
    let mut offered = topic.qos.clone();
    // Disposals are forwarded as they were. Stopping the bridge must not dispose any instance.
    offered.writer_data_lifecycle.autodispose_unregistered_instances = false;
    if offered.reliability != Reliability::BestEffort {
        // The backlog of an outage comes in a burst, which a small depth would cut.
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
    match &bus.profile {
        Some(profile) => open(profile.writer_qos(&topic.name)),
        None => open(offered).or_else(|error| {
            let name = &topic.name;
            open(plain).inspect(|_| tracing::warn!("topic {name:?} of another site has only its reliability and durability here: {error}"))
        }),
    }
}
