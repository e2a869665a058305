//! Reads one local topic, and sorts its samples into feeds by their writers.
//!
//! No single reader suits all writers of a topic, so there is one for each *class* of type and QoS.
//! A writer's first samples are *held* until enough is known to describe it. The writer is then
//! *assigned* to a feed, and its samples go to that feed's *inlet*, which appends them to the log.
//!
//! Readers and inlets are never removed, so writers refer to them by index. While a log is full the
//! topic is not read, which slows down its RELIABLE writers.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::qos_class::QosClass;
use tidewire_bus::{BusError, EndpointInfo, Participant, RawReader, RawTopic, Spared, now_ns};
use tidewire_idl::{Guid, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_qos::names::{is_ros, ros_topic};

use super::inlet::{Inlet, TopicEvidence, feed_of_writer};
use super::ros::RosDiscovery;
use super::stall::StallWatch;
use super::writer::{Assignment, HeldSample, LocalWriter};
use super::{Bus, is_bridge};
use crate::context::BridgeContext;
use crate::log::feed::Feed;
use crate::log::topic::ListedWriter;
use crate::loss::Loss;
use crate::{Error, Topic, trim};

/// How much of a topic is read before it is another one's turn.
const SAMPLES_PER_TURN: usize = 1024;
const BYTES_PER_TURN: usize = 1 << 20;

/// How many turns a topic gets at the end for samples that are received only then, as those in
/// shared memory are. They are bounded, since its writers may never cease.
const MAX_FINAL_TURNS: usize = 16;

/// How long a new writer waits for the type that it announces.
const TYPE_TIMEOUT: Duration = Duration::from_millis(500);

/// Writers that are gone are remembered up to this number, since their samples may still be queued.
const MAX_GONE_WRITERS: usize = 1024;

/// What makes writers share a reader.
#[derive(PartialEq)]
struct ReaderKey {
    raw: RawTopic,
    class: QosClass,
    /// The type from which the reader computes key hashes.
    key_type: Option<TypeHandle>,
}

struct ClassReader {
    key: ReaderKey,
    reader: RawReader,
    /// The first writer of the class, and its type. They stand in for a writer that was never
    /// discovered.
    first_writer: EndpointInfo,
    first_type: Option<TypeHandle>,
    /// How many of the reader's lost samples have been counted for a feed.
    counted_losses: u64,
}

pub struct TopicSource {
    topic: String,
    readers: Vec<ClassReader>,
    writers: HashMap<Guid, LocalWriter>,
    inlets: Vec<Inlet>,
    /// The buffer for one turn's samples. It is empty between turns, and kept for its capacity.
    taken: Vec<Sample>,
    /// The writers that the readers never slow down.
    spared: Spared,
    /// Whether some writer has no assignment, or an outdated one.
    has_unassigned: bool,
    /// The names of types that no endpoint has described. Further writers do not wait for them.
    undescribed: HashSet<String>,
    /// Whether the last turn found a feed without space.
    pub is_blocked: bool,
    stall: StallWatch,
    has_warned_of_qos: bool,
}

/// Whether a writer's samples were written at this site, and may leave it.
pub fn is_forwardable(bus: &Bus, writer: &Guid, participant: &str) -> bool {
    !is_bridge(participant) && bus.participant.origin_of(writer).is_none()
}

impl TopicSource {
    pub fn new(topic: &str, never_blocks: bool) -> Self {
        Self {
            topic: topic.to_owned(),
            readers: Vec::new(),
            writers: HashMap::new(),
            inlets: Vec::new(),
            taken: Vec::new(),
            spared: if never_blocks { Spared::All } else { Spared::KeepLast },
            has_unassigned: false,
            undescribed: HashSet::new(),
            is_blocked: false,
            stall: StallWatch::default(),
            has_warned_of_qos: false,
        }
    }

    /// Follows the writers that discovery lists now.
    pub fn discover(&mut self, bus: &Bus, ros: &mut RosDiscovery, listed: &[&EndpointInfo]) {
        for endpoint in listed {
            self.update_writer(bus, ros, endpoint);
        }

        let listed: HashSet<Guid> = listed.iter().map(|endpoint| endpoint.guid).collect();
        for (guid, writer) in &mut self.writers {
            if listed.contains(guid) {
                // A writer that is back has to be listed for other sites again.
                if writer.gone_since.is_some() {
                    writer.gone_since = None;
                    writer.mark_outdated();
                }
            } else if writer.endpoint.is_some() {
                writer.gone_since.get_or_insert_with(Instant::now);
            }
            self.has_unassigned |= writer.needs_assignment();
        }
        self.forget_gone_writers();
    }

    /// Adds a discovered writer if it is new, and notes what has become known of it.
    fn update_writer(&mut self, bus: &Bus, ros: &mut RosDiscovery, endpoint: &EndpointInfo) {
        let is_new =
            self.writers.get(&endpoint.guid).is_none_or(|writer| writer.endpoint.is_none());
        if is_new {
            self.add_writer(bus, endpoint);
        }
        let Some(writer) = self.writers.get_mut(&endpoint.guid) else { return };

        let topic = &self.topic;
        let is_node_due = writer.node.is_none() && ros.graph.expects(&endpoint.guid);
        let asks_ros = ros_topic(topic).is_some() && (is_new || writer.awaits_ros || is_node_due);
        if asks_ros && let Err(why) = ros.describe(bus, topic, endpoint, writer) {
            tracing::warn!(
                "topic {topic:?} crosses without its type, since {why}: give its definition with --types"
            );
        }
        writer.update(endpoint);
    }

    fn add_writer(&mut self, bus: &Bus, endpoint: &EndpointInfo) {
        let ty = self.type_of(bus, endpoint);
        let reader = self.reader_for(bus, endpoint, ty.as_ref());
        let writer = self.writers.entry(endpoint.guid).or_insert_with(LocalWriter::new);
        writer.endpoint = Some(endpoint.clone());
        writer.reader = reader;
        writer.ty = ty;
    }

    /// Finds a writer's type: among the user's types, else from the writer, else from any endpoint
    /// of the topic.
    fn type_of(&mut self, bus: &Bus, writer: &EndpointInfo) -> Option<TypeHandle> {
        let name = &writer.type_name;
        let has_failed_before = self.undescribed.contains(name);
        let timeout = if has_failed_before { Duration::ZERO } else { TYPE_TIMEOUT };

        if let Some(ty) = bus.types.get(name) {
            // The writer's readers at other sites might refuse a proxy that announces another
            // definition.
            let differs = writer.type_hash.is_some()
                && bus.participant.announces_type(&self.topic, writer, &ty, timeout) == Some(false);
            return Some(if differs { Arc::new(ty.unannounced()) } else { ty });
        }
        if let Some(ty) = bus.participant.writer_type(&self.topic, writer, timeout) {
            return Some(ty);
        }
        let is_worth_asking = !has_failed_before && !is_ros(&self.topic, name);
        if is_worth_asking && let Ok(ty) = bus.participant.discovered_type(&self.topic, timeout) {
            return Some(ty);
        }

        self.undescribed.insert(name.clone());
        None
    }

    /// The index of the reader for a writer, which is created if need be. Logs why if there can be
    /// none.
    fn reader_for(
        &mut self,
        bus: &Bus,
        writer: &EndpointInfo,
        ty: Option<&TypeHandle>,
    ) -> Option<usize> {
        let profile_qos = bus.profile.as_ref().map(|profile| profile.reader_qos(&self.topic));
        if let Some(requested) = &profile_qos {
            self.warn_if_incompatible(&writer.qos, requested);
        }

        let raw = RawTopic::new(&self.topic, &writer.type_name, writer.guid.is_keyed());
        let key = ReaderKey {
            class: QosClass::of(profile_qos.as_ref().unwrap_or(&writer.qos)),
            key_type: if raw.keyed { ty.cloned() } else { None },
            raw,
        };
        if let Some(index) = self.readers.iter().position(|reader| reader.key == key) {
            if let Err(error) = self.readers[index].reader.prepare_for(writer) {
                tracing::warn!(topic = self.topic, %error, "a writer of this host is not bridged");
            }
            return Some(index);
        }

        let participant = bus.participant.for_readers_of(std::slice::from_ref(writer));
        let reader = match self.create_reader(&participant, &key, profile_qos) {
            Ok(reader) => reader,
            Err(error) => {
                tracing::warn!(topic = self.topic, %error, "topic not bridged");
                return None;
            }
        };
        self.readers.push(ClassReader {
            key,
            reader,
            first_writer: writer.clone(),
            first_type: ty.cloned(),
            counted_losses: 0,
        });
        Some(self.readers.len() - 1)
    }

    fn warn_if_incompatible(&mut self, offered: &Qos, requested: &Qos) {
        if tidewire_qos::check(offered, requested).is_empty() || self.has_warned_of_qos {
            return;
        }
        self.has_warned_of_qos = true;
        let topic = &self.topic;
        tracing::warn!(
            "some writers of topic {topic:?} do not match the QoS profile, and their samples are not forwarded: `tidewire why {topic}` explains"
        );
    }

    fn create_reader(
        &self,
        participant: &Participant,
        key: &ReaderKey,
        profile_qos: Option<Qos>,
    ) -> Result<RawReader, BusError> {
        // The limits bound the queue, even for BEST_EFFORT topics, and are large enough for bursts.
        let resource_limits = Qos::reliable().resource_limits;
        let qos = profile_qos.unwrap_or_else(|| Qos { resource_limits, ..key.class.request() });
        let reader = match &key.key_type {
            Some(ty) => participant.raw_reader_of(&key.raw, ty, &qos)?,
            None => participant.raw_reader(&key.raw, &qos)?,
        };
        reader.spare(self.spared)?;
        Ok(reader)
    }

    /// Forgets the writers that have been gone longest, unless they hold samples.
    fn forget_gone_writers(&mut self) {
        if self.writers.len() <= 2 * MAX_GONE_WRITERS {
            return;
        }
        let mut departures: Vec<Instant> =
            self.writers.values().filter_map(|writer| writer.gone_since).collect();
        departures.sort_unstable();

        let Some(excess) = departures.len().checked_sub(MAX_GONE_WRITERS) else { return };
        let oldest_kept = departures[excess];
        self.writers.retain(|_, writer| {
            writer.has_held() || writer.gone_since.is_none_or(|since| since >= oldest_kept)
        });
    }

    /// Whether samples are held until more is known of their writer.
    pub fn is_waiting(&self) -> bool {
        self.has_unassigned && self.writers.values().any(LocalWriter::has_held)
    }

    /// Whether samples wait for a moment in time, or for another attempt to append them.
    pub fn has_timers(&self) -> bool {
        self.is_waiting() || self.inlets.iter().any(Inlet::holds_samples)
    }

    /// Whether a writer belongs to a feed now. It is `None` for a writer that has not been assigned
    /// in this run.
    pub fn is_alive_in(&self, writer: &Guid, feed_key: &str) -> Option<bool> {
        let writer = self.writers.get(writer)?;
        let inlet = &self.inlets[writer.assignment.as_ref()?.inlet];
        Some(writer.gone_since.is_none() && inlet.feed.key == feed_key)
    }

    /// Appends one turn's worth of samples to the logs, and returns whether there may be more. With
    /// `only_holds` no writer is assigned, so the samples of new ones stay held.
    pub fn drain(
        &mut self,
        context: &BridgeContext,
        bus: &Bus,
        only_holds: bool,
    ) -> Result<bool, Error> {
        // Samples of a failed append come first, and until then the readers are not drained.
        self.flush(context)?;
        self.is_blocked = !self.inlets.iter().all(|inlet| trim::make_space(context, &inlet.feed));
        if self.is_blocked && !self.may_overfill(context) {
            return Ok(false);
        }

        let mut may_have_more = false;
        for reader in 0..self.readers.len() {
            may_have_more |= self.read(bus, reader).is_some();
        }
        if self.has_unassigned && !only_holds {
            self.assign_writers(context, bus, LocalWriter::is_ready)?;
        }

        self.inlets.iter_mut().for_each(Inlet::release_due);
        self.count_lost(RawReader::lost);
        self.flush(context)?;
        Ok(may_have_more)
    }

    /// Whether the topic is read although a log is full, because its readers hold up the bridge's
    /// own proxies.
    fn may_overfill(&mut self, context: &BridgeContext) -> bool {
        self.inlets.iter().all(|inlet| trim::can_overfill(&inlet.feed))
            && self.stall.needs_relief(context, &self.topic)
    }

    /// Takes one turn's worth of samples from a reader. If there may be more, returns when the last
    /// one was received.
    fn read(&mut self, bus: &Bus, reader: usize) -> Option<i64> {
        let mut taken = std::mem::take(&mut self.taken);
        let count =
            self.readers[reader].reader.take_batch(&mut taken, SAMPLES_PER_TURN, BYTES_PER_TURN);
        let last_received = taken.last().map(|sample| sample.info.reception_time);

        let mut bytes = 0;
        for sample in taken.drain(..) {
            bytes += sample.payload.len();
            self.route(bus, reader, sample);
        }
        self.taken = taken;

        let may_have_more = count == SAMPLES_PER_TURN || bytes >= BYTES_PER_TURN;
        if may_have_more { last_received } else { None }
    }

    /// Takes all that a reader has received by now.
    fn read_backlog(&mut self, bus: &Bus, reader: usize) {
        let end = now_ns();
        let mut late_turns = 0;
        while late_turns < MAX_FINAL_TURNS
            && let Some(last_received) = self.read(bus, reader)
        {
            if last_received > end {
                late_turns += 1;
            }
        }
    }

    /// Forwards a sample if its writer has a feed, and else holds it.
    fn route(&mut self, bus: &Bus, reader: usize, sample: Sample) {
        let guid = sample.info.writer;
        // DDS may list a writer before shared memory tells its origin, so its first sample is
        // checked in any case.
        let writer = match self.writers.get_mut(&guid) {
            Some(writer) if writer.has_delivered => writer,
            _ if !is_forwardable(bus, &guid, &sample.info.point) => return,
            _ => self.writers.entry(guid).or_insert_with(LocalWriter::new),
        };
        writer.has_delivered = true;

        if writer.assignment.is_some() {
            forward(&mut self.inlets, writer, reader, sample);
        } else {
            writer.hold(reader, sample);
            self.has_unassigned = true;
        }
    }

    /// Gives a feed to the writers that need one and are ready, and forwards what they have held.
    fn assign_writers(
        &mut self,
        context: &BridgeContext,
        bus: &Bus,
        is_ready: fn(&LocalWriter) -> bool,
    ) -> Result<(), Error> {
        let is_due = |writer: &LocalWriter| {
            writer.needs_assignment() && (writer.assignment.is_some() || is_ready(writer))
        };
        let due = self.writers.iter().filter(|(_, writer)| is_due(writer));
        let mut due: Vec<_> = due.map(|(guid, writer)| (writer.first_held_time(), *guid)).collect();

        // The writer with the oldest held sample goes first.
        due.sort_unstable();
        for (_, guid) in due {
            self.assign(context, bus, guid)?;
        }
        self.has_unassigned = self.writers.values().any(LocalWriter::needs_assignment);
        Ok(())
    }

    fn assign(&mut self, context: &BridgeContext, bus: &Bus, guid: Guid) -> Result<(), Error> {
        // The progress of a writer that changes its feed must include all of its samples.
        self.flush(context)?;
        let Some(writer) = self.writers.get_mut(&guid) else { return Ok(()) };

        // A writer that was never discovered is presumed to be like the first one of its reader.
        if writer.endpoint.is_none() {
            let Some((reader, point)) = writer.last_held() else { return Ok(()) };
            // Its origin may have been discovered only after its first sample.
            if !is_forwardable(bus, &guid, point) {
                self.writers.remove(&guid);
                return Ok(());
            }
            let ClassReader { first_writer, first_type, .. } = &self.readers[reader];
            writer.endpoint = Some(EndpointInfo {
                guid,
                participant_name: point.clone(),
                ..first_writer.clone()
            });
            writer.is_presumed = true;
            writer.reader = Some(reader);
            writer.ty = first_type.clone();
        }

        let Some(topic) = describe(bus, &self.topic, writer) else { return Ok(()) };
        let (feed, logged) = feed_of_writer(context, &guid, topic, TopicEvidence::Bus)?;

        // IMPORTANT: a writer is listed before its samples are appended.
        let point = writer.point().map(|point| point.to_string()).unwrap_or_default();
        list_writer(context, &feed, ListedWriter { guid: guid.0, point });

        let inlet = Inlet::find_or_add(&mut self.inlets, feed);
        writer.assignment = Some(Assignment { inlet, logged, is_outdated: false });
        for HeldSample { reader, sample } in writer.take_held() {
            forward(&mut self.inlets, writer, reader, sample);
        }
        Ok(())
    }

    /// Counts each reader's losses for the feed of one of its writers.
    fn count_lost(&mut self, lost_by: fn(&RawReader) -> u64) {
        for (index, reader) in self.readers.iter_mut().enumerate() {
            let lost = lost_by(&reader.reader);
            if lost <= reader.counted_losses {
                continue;
            }
            let mut writers = self.writers.values().filter(|writer| writer.reader == Some(index));
            if let Some(assignment) = writers.find_map(|writer| writer.assignment.as_ref()) {
                self.inlets[assignment.inlet]
                    .feed
                    .count_dropped(lost - reader.counted_losses, Loss::OnTheBus);
                reader.counted_losses = lost;
            }
        }
    }

    fn flush(&mut self, context: &BridgeContext) -> Result<(), Error> {
        self.inlets.iter_mut().try_for_each(|inlet| inlet.flush(context))
    }

    /// Appends all that is held back, and counts what cannot be.
    pub fn finish(&mut self, context: &BridgeContext, bus: &Bus) {
        // The queued samples go to the log even if it is full. One on disk keeps them, and one in
        // memory counts them.
        for reader in 0..self.readers.len() {
            self.read_backlog(bus, reader);
        }
        if let Err(error) = self.assign_writers(context, bus, LocalWriter::has_held) {
            tracing::warn!(topic = self.topic, %error, "the first samples of a writer are dropped");
        }

        // What a reader has refused for lack of memory would have come again, but now is lost.
        self.count_lost(|reader| reader.lost() + reader.refused());
        for inlet in &mut self.inlets {
            if inlet.finish(context).is_err() {
                inlet.abandon();
            }
        }
    }
}

/// Tells other sites of a writer, in place of what they knew of it.
fn list_writer(context: &BridgeContext, feed: &Feed, writer: ListedWriter) {
    let listed = feed.writers();
    let mut writers = listed.writers.clone();
    writers.retain(|other| other.guid != writer.guid);
    writers.push(writer);
    feed.set_writers(listed.followed_by(context.store.id, writers));
    feed.senders.raise();
}

/// Hands a sample of an assigned writer to its inlet, unless it is a repeat.
fn forward(inlets: &mut [Inlet], writer: &mut LocalWriter, reader: usize, mut sample: Sample) {
    if !writer.admit(reader, &sample) {
        return;
    }
    let Some(assignment) = &writer.assignment else { return };
    if assignment.was_logged(&sample.info) {
        return;
    }

    if let Some(node) = &writer.node {
        sample.info.point = node.clone();
    }
    let inlet = &mut inlets[assignment.inlet];
    if inlet.feed.dir.is_none() && writer.may_share_memory() {
        // A log in memory keeps the payload, and its writer needs that memory back.
        sample.payload = Bytes::copy_from_slice(&sample.payload);
    }
    inlet.offer(sample);
}

/// The topic as one of its writers defines it.
fn describe(bus: &Bus, topic: &str, writer: &LocalWriter) -> Option<Topic> {
    let endpoint = writer.endpoint.as_ref()?;
    let mut qos = writer.offered()?;
    if let Some(profile) = &bus.profile {
        qos.history = profile.writer_qos(topic).history;
    }
    Some(Topic {
        name: topic.to_owned(),
        type_name: endpoint.type_name.clone(),
        keyed: endpoint.guid.is_keyed(),
        descriptor: writer.ty.as_deref().cloned(),
        qos,
    })
}
