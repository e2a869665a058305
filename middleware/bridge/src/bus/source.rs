//! One local topic: a reader for each class of its writers, and an inlet for each of its feeds.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::qos_class::QosClass;
use tidewire_bus::{EndpointInfo, RawReader, RawTopic, Spared, TopicInfo, now_ns};
use tidewire_idl::{Guid, Sample, TypeHandle};
use tidewire_qos::Qos;
use tidewire_qos::names::{is_ros, ros_topic};
use tidewire_ros::{Described, Descriptions, Graph};

use super::inlet::{Inlet, Witness, feed_of_writer};
use super::stall::StallWatch;
use super::writer::{Assignment, LocalWriter};
use super::{Bus, is_bridge};
use crate::context::Context;
use crate::log::topic::ListedWriter;
use crate::loss::Loss;
use crate::{Error, Topic, trim};

/// How much of a topic is read before it is another one's turn.
const SAMPLES_PER_TURN: usize = 1024;
const BYTES_PER_TURN: usize = 1 << 20;

/// How many turns a topic gets at the end for samples that are received only then, as those in shared memory are. They are bounded,
/// since its writers may never cease.
const MAX_FINAL_TURNS: usize = 16;

/// How long a new writer waits for the type that it announces.
const TYPE_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a writer on a topic of ROS 2 may take to turn out to be a node's.
const NODE_DISCOVERY_TIME: Duration = Duration::from_millis(500);

/// Writers that are gone are remembered up to this number, since their samples may still be queued.
const MAX_GONE_WRITERS: usize = 1024;

/// What ROS 2 has told about its nodes and types.
#[derive(Default)]
pub struct Ros {
    pub graph: Graph,
    descriptions: Descriptions,
}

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
    /// Its first writer and that one's type. They stand in for a writer that was never discovered.
    example: (EndpointInfo, Option<TypeHandle>),
    lost: u64,
}

pub struct Source {
    topic: String,
    readers: Vec<ClassReader>,
    writers: HashMap<Guid, LocalWriter>,
    inlets: Vec<Inlet>,
    /// Empty between turns, and kept for its capacity.
    taken: Vec<Sample>,
    spared: Spared,
    /// Whether some writer has no assignment, or an outdated one.
    has_unassigned: bool,
    /// Names of types that no endpoint has described.
    undescribed: HashSet<String>,
    /// Whether the last turn found a feed without space.
    pub is_blocked: bool,
    stall: StallWatch,
    is_warned: bool,
}

/// Whether a writer's samples were written at this site, and may leave it.
pub fn is_forwardable(bus: &Bus, writer: &Guid, participant: &str) -> bool {
    !is_bridge(participant) && bus.participant.origin_of(writer).is_none()
}

impl Source {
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
            is_warned: false,
        }
    }

    /// Follows the writers that discovery lists now.
    pub fn discover(&mut self, bus: &Bus, ros: &mut Ros, listed: &[&EndpointInfo]) {
        for endpoint in listed {
            let is_new = self.writers.get(&endpoint.guid).is_none_or(|it| it.endpoint.is_none());
            if is_new {
                self.add_writer(bus, endpoint);
            }
            let Some(writer) = self.writers.get_mut(&endpoint.guid) else { continue };
            let is_node_due = writer.node.is_none() && ros.graph.expects(&endpoint.guid);
            if ros_topic(&self.topic).is_some() && (is_new || writer.awaits_ros || is_node_due) {
                ros.describe(bus, &self.topic, endpoint, writer);
            }
            writer.update(endpoint);
        }
        let listed: HashSet<Guid> = listed.iter().map(|endpoint| endpoint.guid).collect();
        for (guid, writer) in &mut self.writers {
            if listed.contains(guid) {
                // A writer that is back has to be listed for other sites again.
                if writer.gone_since.take().is_some() {
                    writer.mark_outdated();
                }
            } else if writer.endpoint.is_some() {
                writer.gone_since.get_or_insert_with(Instant::now);
            }
            self.has_unassigned |= needs_assignment(writer);
        }
        self.forget_gone_writers();
    }

    fn add_writer(&mut self, bus: &Bus, endpoint: &EndpointInfo) {
        let ty = self.type_of(bus, endpoint);
        let reader = self.reader_for(bus, endpoint, ty.as_ref());
        let writer = self.writers.entry(endpoint.guid).or_insert_with(LocalWriter::new);
        writer.endpoint = Some(endpoint.clone());
        writer.reader = reader;
        writer.ty = ty;
    }

    fn type_of(&mut self, bus: &Bus, writer: &EndpointInfo) -> Option<TypeHandle> {
        let name = &writer.type_name;
        let is_hopeless = self.undescribed.contains(name);
        let timeout = if is_hopeless { Duration::ZERO } else { TYPE_TIMEOUT };
        let of_writer = || bus.participant.writer_type(&self.topic, writer, timeout);
        let of_any_endpoint = || {
            let is_worth_asking = !is_hopeless && !is_ros(&self.topic, name);
            is_worth_asking.then(|| bus.participant.discovered_type(&self.topic, timeout).ok())?
        };
        let known = bus.types.get(name).map(|ty| {
            // The writer's readers at other sites might refuse a proxy that announces another definition.
            let differs = writer.type_hash.is_some()
                && bus.participant.announces_type(&self.topic, writer, &ty, timeout) == Some(false);
            if differs { Arc::new(ty.unannounced()) } else { ty }
        });
        let ty = known.or_else(of_writer).or_else(of_any_endpoint);
        if ty.is_none() {
            self.undescribed.insert(name.clone());
        }
        ty
    }

    /// The index of the reader for a writer, which is created if need be. Logs why if there can be none.
    fn reader_for(
        &mut self,
        bus: &Bus,
        writer: &EndpointInfo,
        ty: Option<&TypeHandle>,
    ) -> Option<usize> {
        let topic = &self.topic;
        let of_profile = bus.profile.as_ref().map(|profile| profile.reader_qos(topic));
        let mismatches = of_profile.as_ref().map(|qos| tidewire_qos::check(&writer.qos, qos));
        if mismatches.is_some_and(|it| !it.is_empty())
            && !std::mem::replace(&mut self.is_warned, true)
        {
            tracing::warn!(
                "some writers of topic {topic:?} do not match the QoS profile, and their samples are not forwarded: `tidewire why {topic}` explains"
            );
        }
        let raw = RawTopic::new(topic, &writer.type_name, writer.guid.is_keyed());
        let key = ReaderKey {
            class: QosClass::of(of_profile.as_ref().unwrap_or(&writer.qos)),
            key_type: if raw.keyed { ty.cloned() } else { None },
            raw,
        };
        if let Some(at) = self.readers.iter().position(|reader| reader.key == key) {
            return Some(at);
        }
        // The limits bound the queue, even for BEST_EFFORT topics, and are large enough for bursts.
        let resource_limits = Qos::reliable().resource_limits;
        let qos = of_profile.unwrap_or_else(|| Qos { resource_limits, ..key.class.request() });
        let reader = match &key.key_type {
            Some(ty) => bus.participant.raw_reader_of(&key.raw, ty, &qos),
            None => bus.participant.raw_reader(&key.raw, &qos),
        };
        let reader = reader.and_then(|reader| reader.spare(self.spared).map(|()| reader));
        let reader =
            reader.inspect_err(|error| tracing::warn!(topic, %error, "topic not bridged")).ok()?;
        self.readers.push(ClassReader {
            key,
            reader,
            example: (writer.clone(), ty.cloned()),
            lost: 0,
        });
        Some(self.readers.len() - 1)
    }

    fn forget_gone_writers(&mut self) {
        if self.writers.len() <= 2 * MAX_GONE_WRITERS {
            return;
        }
        let mut gone: Vec<Instant> = self.writers.values().filter_map(|it| it.gone_since).collect();
        gone.sort_unstable();
        if let Some(oldest_kept) = gone.len().checked_sub(MAX_GONE_WRITERS).map(|at| gone[at]) {
            self.writers
                .retain(|_, it| it.has_held() || it.gone_since.is_none_or(|at| at >= oldest_kept));
        }
    }

    /// Whether samples are held until more is known of their writer.
    pub fn is_waiting(&self) -> bool {
        self.has_unassigned && self.writers.values().any(LocalWriter::has_held)
    }

    /// Whether a writer belongs to a feed now. It is `None` for a writer that has not been assigned in this run.
    pub fn is_alive_in(&self, writer: &Guid, feed_key: &str) -> Option<bool> {
        let writer = self.writers.get(writer)?;
        let inlet = &self.inlets[writer.assignment.as_ref()?.inlet];
        Some(writer.gone_since.is_none() && inlet.feed.key == feed_key)
    }

    /// Appends received samples to the logs, or only holds them. Returns whether it has used up its turn.
    pub fn drain(&mut self, context: &Context, bus: &Bus, only_holds: bool) -> Result<bool, Error> {
        // Samples of a failed append come first, and until then the readers are not drained.
        self.write(context)?;
        self.is_blocked = !self.inlets.iter().all(|inlet| trim::make_space(context, &inlet.feed));
        if self.is_blocked && !self.may_overfill(context) {
            return Ok(false);
        }
        let mut is_more = false;
        for reader in 0..self.readers.len() {
            is_more |= self.read(bus, reader).is_some();
        }
        if self.has_unassigned && !only_holds {
            self.assign_writers(context, bus, LocalWriter::is_ready)?;
        }
        self.inlets.iter_mut().for_each(Inlet::release_due);
        self.count_lost(RawReader::lost);
        self.write(context)?;
        Ok(is_more)
    }

    fn may_overfill(&mut self, context: &Context) -> bool {
        self.inlets.iter().all(|inlet| trim::has_reserve(&inlet.feed))
            && self.stall.needs_relief(context, &self.topic)
    }

    /// Takes one turn's worth of samples from a reader. If there may be more, returns when the last one was received.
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
            late_turns += usize::from(last_received > end);
        }
    }

    fn route(&mut self, bus: &Bus, reader: usize, sample: Sample) {
        let guid = sample.info.writer;
        // DDS may list a writer before shared memory tells its origin, so its first sample is checked in any case.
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
        context: &Context,
        bus: &Bus,
        is_ready: fn(&LocalWriter) -> bool,
    ) -> Result<(), Error> {
        let is_due =
            |it: &LocalWriter| needs_assignment(it) && (it.assignment.is_some() || is_ready(it));
        let due = self.writers.iter().filter(|(_, writer)| is_due(writer));
        let mut due: Vec<_> = due.map(|(guid, writer)| (writer.first_held_time(), *guid)).collect();
        due.sort_unstable();
        for (_, guid) in due {
            self.assign(context, bus, guid)?;
        }
        self.has_unassigned = self.writers.values().any(needs_assignment);
        Ok(())
    }

    fn assign(&mut self, context: &Context, bus: &Bus, guid: Guid) -> Result<(), Error> {
        // The progress of a writer that changes its feed must include all of its samples.
        self.write(context)?;
        let Some(writer) = self.writers.get_mut(&guid) else { return Ok(()) };
        if writer.endpoint.is_none() {
            let Some((reader, point)) = writer.last_held() else { return Ok(()) };
            // Its origin may have been discovered only after its first sample.
            if !is_forwardable(bus, &guid, point) {
                self.writers.remove(&guid);
                return Ok(());
            }
            let (example, ty) = self.readers[reader].example.clone();
            writer.endpoint =
                Some(EndpointInfo { guid, participant_name: point.clone(), ..example });
            writer.is_presumed = true;
            writer.reader = Some(reader);
            writer.ty = ty;
        }
        let Some(topic) = describe(bus, &self.topic, writer) else { return Ok(()) };
        let (feed, logged) = feed_of_writer(context, &guid, topic, Witness::Bus)?;

        // IMPORTANT: a writer is listed before its samples are appended.
        let point = writer.point().map(|point| point.to_string()).unwrap_or_default();
        let listed = feed.writers();
        let mut writers = listed.writers.clone();
        writers.retain(|other| other.guid != guid.0);
        writers.push(ListedWriter { guid: guid.0, point });
        feed.set_writers(listed.followed_by(context.store.id, writers));
        context.store.events.raise();

        let inlet = Inlet::find_or_add(&mut self.inlets, feed);
        writer.assignment = Some(Assignment { inlet, logged, is_outdated: false });
        for (reader, sample) in writer.take_held() {
            forward(&mut self.inlets, writer, reader, sample);
        }
        Ok(())
    }

    /// Counts each reader's losses for the feed of one of its writers.
    fn count_lost(&mut self, lost_by: fn(&RawReader) -> u64) {
        for (at, reader) in self.readers.iter_mut().enumerate() {
            let lost = lost_by(&reader.reader);
            if lost <= reader.lost {
                continue;
            }
            let mut own = self.writers.values().filter(|writer| writer.reader == Some(at));
            if let Some(assignment) = own.find_map(|writer| writer.assignment.as_ref()) {
                self.inlets[assignment.inlet]
                    .feed
                    .count_dropped(lost - reader.lost, Loss::OnTheBus);
                reader.lost = lost;
            }
        }
    }

    fn write(&mut self, context: &Context) -> Result<(), Error> {
        self.inlets.iter_mut().try_for_each(|inlet| inlet.write(context))
    }

    /// Appends all that is held back, and counts what cannot be.
    pub fn end(&mut self, context: &Context, bus: &Bus) {
        // The queued samples go to the log even if it is full. One on disk keeps them, and one in memory counts them.
        for reader in 0..self.readers.len() {
            self.read_backlog(bus, reader);
        }
        if let Err(error) = self.assign_writers(context, bus, LocalWriter::has_held) {
            tracing::warn!(topic = self.topic, %error, "the first samples of a writer are dropped");
        }
        self.count_lost(|reader| reader.lost() + reader.refused());
        for inlet in &mut self.inlets {
            if inlet.end(context).is_err() {
                inlet.abandon();
            }
        }
    }
}

fn needs_assignment(writer: &LocalWriter) -> bool {
    let is_alive = writer.gone_since.is_none() || writer.has_held();
    is_alive && writer.assignment.as_ref().is_none_or(|assignment| assignment.is_outdated)
}

fn forward(inlets: &mut [Inlet], writer: &mut LocalWriter, reader: usize, mut sample: Sample) {
    if !writer.accepts(reader, &sample) {
        return;
    }
    let Some(assignment) = &writer.assignment else { return };
    if assignment.logged.is_some_and(|logged| logged.includes(&sample.info)) {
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

impl Ros {
    /// Gives a writer its node, and the type that the node describes, as far as they are known by now.
    fn describe(
        &mut self,
        bus: &Bus,
        topic: &str,
        endpoint: &EndpointInfo,
        writer: &mut LocalWriter,
    ) {
        let node = self.graph.node_of(&endpoint.guid).cloned();
        // The writer on which a participant lists its nodes may be discovered after its other writers.
        let may_be_node = !endpoint.local && writer.age() < NODE_DISCOVERY_TIME;
        let awaits_node = node.is_none() && (may_be_node || self.graph.expects(&endpoint.guid));
        let alone = TopicInfo {
            name: topic.to_owned(),
            type_name: endpoint.type_name.clone(),
            keyed: endpoint.guid.is_keyed(),
            writers: vec![endpoint.clone()],
            readers: Vec::new(),
        };
        let described =
            self.descriptions.of(&alone, writer.ty.as_ref(), &self.graph, &bus.participant);
        writer.awaits_ros = awaits_node || matches!(described, Described::Pending);
        let mut has_changed = node != writer.node;
        writer.node = node;
        match described {
            Described::Type(ty)
                if !writer.ty.as_ref().is_some_and(|own| is_same_type(own, &ty)) =>
            {
                writer.ty = Some(ty);
                has_changed = true;
            }
            Described::Failed(why) if writer.ty.is_none() && !awaits_node => tracing::warn!(
                "topic {topic:?} crosses without its type, since {why}: give its definition with --types"
            ),
            _ => {}
        }
        if has_changed {
            writer.mark_outdated();
        }
    }
}

fn is_same_type(one: &TypeHandle, other: &TypeHandle) -> bool {
    Arc::ptr_eq(one, other) || one.is_same(other)
}
