//! A proxy: a writer at this site that stands for one of another site, with its type, QoS and
//! collection point.
//!
//! A proxy's DDS writers are created on first use. They never give up on a RELIABLE reader, since
//! samples can wait in the log. A *follower* is a program, such as a recorder, that has announced
//! that it will read the topic.

use std::time::{Duration, Instant};

use tidewire_bus::origin::Origin;
use tidewire_bus::{BusError, RawTopic, RawWriter, WriteBatch, WriteError, representation_of};
use tidewire_idl::{Sample, TypeHandle};
use tidewire_qos::names::is_ros;
use tidewire_qos::{DataRepresentation, Durability, History, Qos, Reliability, ResourceLimits};

use super::{Bus, ProxyHost};
use crate::Topic;

/// How long readers on other hosts get to acknowledge everything.
const ACK_TIMEOUT: Duration = Duration::from_secs(1);

/// This is longer than any writer waits for the followers of its topic.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(10);

pub struct Proxy {
    pub origin: Origin,
    /// A writer has to announce its data representation, so there is one for each.
    xcdr1: Option<ProxyWriter>,
    xcdr2: Option<ProxyWriter>,
    /// When it was created, or has last written.
    pub last_used: Instant,
}

pub struct ProxyWriter {
    writer: RawWriter,
    /// Whether the writer has waited for the topic's followers, which it does once.
    is_followed: bool,
    /// Keeps the writer's participant and its slot in shared memory.
    _host: ProxyHost,
}

impl Proxy {
    pub fn new(origin: Origin) -> Self {
        Self { origin, xcdr1: None, xcdr2: None, last_used: Instant::now() }
    }

    /// Appears on the bus before its first sample, so that readers have matched by then.
    pub fn announce(&mut self, bus: &Bus, topic: &Topic) -> Result<(), BusError> {
        let representation = topic.qos.representations()[0];
        self.open(bus, topic, topic.depth(), representation)?;
        Ok(())
    }

    /// The writer for a sample. It returns once the topic's followers, such as a recorder, read
    /// that writer.
    pub fn writer_for(
        &mut self,
        bus: &Bus,
        topic: &Topic,
        sample: &Sample,
    ) -> Result<&ProxyWriter, BusError> {
        self.last_used = Instant::now();
        let representation =
            representation_of(&sample.payload).unwrap_or(DataRepresentation::Xcdr1);
        let writer = self.open(bus, topic, topic.depth_at(&sample.info), representation)?;

        if !writer.is_followed {
            writer.is_followed = true;
            // Other writers' samples must not wait in this thread's batch meanwhile.
            WriteBatch::begin().flush();
            writer.writer.wait_for_followers(FOLLOWER_TIMEOUT);
        }
        Ok(writer)
    }

    /// The writer for a representation, which is created with this depth of history if there is
    /// none.
    fn open(
        &mut self,
        bus: &Bus,
        topic: &Topic,
        depth: Option<usize>,
        representation: DataRepresentation,
    ) -> Result<&mut ProxyWriter, BusError> {
        let slot = if representation == DataRepresentation::Xcdr2 {
            &mut self.xcdr2
        } else {
            &mut self.xcdr1
        };
        match slot {
            Some(writer) => Ok(writer),
            None => {
                let writer = ProxyWriter::new(bus, topic, &self.origin, depth, representation)?;
                Ok(slot.insert(writer))
            }
        }
    }

    /// Waits until readers on other hosts have all that it has written.
    pub fn settle(&self) {
        for proxy in [&self.xcdr1, &self.xcdr2].into_iter().flatten() {
            proxy.writer.wait_for_acknowledgments(ACK_TIMEOUT);
        }
    }
}

impl ProxyWriter {
    /// Creates a writer with the type and QoS that the topic has at its origin, as far as this bus
    /// supports them.
    fn new(
        bus: &Bus,
        topic: &Topic,
        origin: &Origin,
        depth: Option<usize>,
        representation: DataRepresentation,
    ) -> Result<Self, BusError> {
        let host = bus.proxy_host(&topic.name)?;
        let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
        let described = topic.descriptor.clone().map(TypeHandle::new);
        let ty = described.or_else(|| bus.types.get(&topic.type_name));

        let create_with = |mut qos: Qos| {
            qos.data_representation = vec![representation];
            if let Reliability::Reliable { max_blocking_time } = &mut qos.reliability {
                // A reader may take as long as it needs: the samples wait in the log.
                *max_blocking_time = tidewire_qos::Duration::INFINITE;
            }
            if let Some(ty) = &ty
                && is_ros(&topic.name, &topic.type_name)
            {
                bus.type_offers.add(&bus.participant, ty, &qos);
            }
            if let Some(recording) = &bus.handed_to {
                recording.announce(&mut qos);
            }
            host.participant.proxy_writer(&raw, ty.as_ref(), &qos, origin)
        };

        let writer = match &bus.profile {
            Some(profile) => {
                let qos = profile.writer_qos(&topic.name);
                create_with(Qos { lifespan: qos.lifespan.min(topic.qos.lifespan), ..qos })?
            }
            None => {
                let offered = as_offered(topic, depth);
                match create_with(offered.clone()) {
                    Ok(writer) => writer,
                    Err(error) => {
                        let writer = create_with(essentials_of(&offered))?;
                        tracing::warn!(
                            "topic {:?} of another site has only its reliability, durability and lifespan here: {error}",
                            topic.name
                        );
                        writer
                    }
                }
            }
        };
        Ok(Self { writer, is_followed: false, _host: host })
    }

    /// Writes a sample, and waits for RELIABLE readers as long as it takes.
    pub fn write(&self, sample: &Sample, source_time: i64) -> Result<(), WriteError> {
        loop {
            match self.writer.forward(sample, source_time) {
                Err(WriteError::Timeout { .. }) => {
                    // The retry gets the same sequence number, so that readers count no loss.
                    self.writer.take_back();
                }
                other => return other,
            }
        }
    }
}

/// The QoS of the original writer, with the changes that a proxy needs. `depth` is that of the
/// history for late joiners, if there is one.
fn as_offered(topic: &Topic, depth: Option<usize>) -> Qos {
    let mut qos = topic.qos.clone();
    // Disposals are forwarded as they were. Stopping the bridge must not dispose any instance.
    qos.writer_data_lifecycle.autodispose_unregistered_instances = false;
    if let Some(depth) = depth {
        qos.history = History::KeepLast(depth as _);
        qos.resource_limits = ResourceLimits::UNLIMITED;
    } else if qos.reliability.is_reliable() {
        // The backlog of an outage comes in a burst, which a small depth would cut.
        qos.history = History::KeepAll;
        qos.resource_limits = Qos::reliable().resource_limits;
    }
    qos
}

/// The policies that every backend supports.
fn essentials_of(offered: &Qos) -> Qos {
    Qos {
        reliability: offered.reliability,
        durability: offered.durability.min(Durability::TransientLocal),
        history: offered.history,
        resource_limits: offered.resource_limits,
        lifespan: offered.lifespan,
        writer_data_lifecycle: offered.writer_data_lifecycle,
        ..Qos::reliable()
    }
}
