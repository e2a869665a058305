//! One topic under record: its readers, its place in the store, its books.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::{EndpointInfo, Filter, Participant, RawReader, RawTopic, TopicInfo, now_ns};
use tidewire_idl::{Guid, InstanceState, KeyHash, KeyReader, Sample, TypeHandle, TypeSupport};
use tidewire_qos::names::ros_topic;
use tidewire_qos::{Durability, Profile};
use tidewire_store::{Store, TableName, TopicId, TopicMeta};
use tidewire_types::line::Row;

use crate::classes::Class;
use crate::durable::{Durable, DurableTopic, Fed};
use crate::error::CaptureError;
use crate::history::Recorded;
use crate::latency::Histogram;
use crate::rate::Throttle;
use crate::ros::{Ros, SimClock};
use crate::stats::TopicStats;

/// Samples taken from one reader before the next one gets its turn.
const TURN: usize = 512;

/// Instances whose point is remembered; past it the table starts anew.
const MAX_INSTANCES: usize = 1 << 16;

/// Bytes of samples that wait for the name of their node, or for their type.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// A reader and the writers it stands for.
struct Slot {
    class: Class,
    reader: RawReader,
}

/// Takes a topic's samples from the bus and hands them to the store.
pub(crate) struct TopicRecorder {
    pub(crate) stats: TopicStats,
    raw: RawTopic,
    /// `None` if its samples become rows.
    id: Option<TopicId>,
    /// Where they do then.
    pub(crate) table: TableName,
    pub(crate) ty: Option<TypeHandle>,
    /// Whether a node is being asked for its type.
    pub(crate) lacks_type: bool,
    pub(crate) throttle: Option<Throttle>,
    /// Samples that were taken and are not recorded yet, and their bytes.
    waiting: (VecDeque<Sample>, usize),
    /// Which samples are taken, if not all.
    filter: Option<String>,
    key: Option<KeyReader>,
    slots: Vec<Slot>,
    /// Class of each writer discovered so far.
    writers: HashMap<Guid, Class>,
    points: HashMap<KeyHash, Arc<str>>,
    latency: Histogram,
    /// Journal number after each batch, the count of samples up to it, and when its last one came.
    unacknowledged: VecDeque<(u64, u64, i64)>,
    to_disk: Option<Stopwatch>,
    batch: Vec<Sample>,
    before: Recorded,
    /// Samples that neither this recorder nor another one of its cluster could keep.
    pub(crate) missed: u64,
    /// As the store has it; `None` if its samples become rows.
    meta: Option<TopicMeta>,
    /// Whether the others of a cluster have heard of it.
    is_announced: bool,
    /// Whether a writer keeps samples for late readers.
    pub(crate) is_durable: bool,
    /// Where a writer offers TRANSIENT or PERSISTENT.
    durable: Option<Arc<DurableTopic>>,
}

/// Takes a sample of a topic into the recording.
type Append<'a> = dyn FnMut(Option<TopicId>, &Sample) -> Result<Appended, CaptureError> + 'a;

impl TopicRecorder {
    /// Registers the topic, of this type if it is known, with the store, unless its samples become rows; the
    /// readers come with [`TopicRecorder::follow`].
    pub(crate) fn new(
        info: &TopicInfo,
        known: Option<TypeHandle>,
        filter: Option<&str>,
        store: &Store,
    ) -> Result<Self, CaptureError> {
        if let Some(expression) = filter {
            check(info, known.as_ref(), expression)?;
        }
        let key = if info.keyed { known.as_ref().and_then(|ty| KeyReader::new(ty)) } else { None };
        // A row that comes again is the same row.
        let meta = (info.type_name != Row::TYPE_NAME).then(|| {
            let raw = TopicMeta::raw(&*info.name, &*info.type_name);
            let mut meta = store.with_known_offers(TopicMeta {
                keyed: info.keyed,
                descriptor: known.as_deref().cloned(),
                ..raw
            });
            info.writers.first().map(|writer| meta.add_writer(writer.guid, &writer.qos));
            meta
        });
        let id = meta.as_ref().map(|meta| store.register_topic(meta)).transpose()?;
        let before = if id.is_some() { Recorded::of(info, store)? } else { Recorded::default() };
        Ok(Self {
            stats: TopicStats {
                topic: info.name.clone(),
                type_name: info.type_name.clone(),
                known_type: known.is_some(),
                ..TopicStats::default()
            },
            raw: RawTopic {
                name: info.name.clone(),
                type_name: info.type_name.clone(),
                keyed: info.keyed,
            },
            id,
            table: TableName::new(&info.name),
            ty: known,
            lacks_type: false,
            throttle: None,
            waiting: Default::default(),
            filter: filter.map(str::to_owned),
            key,
            slots: Vec::new(),
            writers: HashMap::new(),
            points: HashMap::new(),
            latency: Histogram::default(),
            unacknowledged: VecDeque::new(),
            to_disk: Stopwatch::new(Stage::Disk, &info.name),
            batch: Vec::new(),
            before,
            missed: 0,
            meta,
            is_announced: false,
            is_durable: false,
            durable: None,
        })
    }

    /// Its description, if that has changed since the last call.
    pub(crate) fn take_meta(&mut self) -> Option<TopicMeta> {
        self.meta.as_ref().filter(|_| !std::mem::replace(&mut self.is_announced, true)).cloned()
    }

    /// Records further samples as of this type.
    pub(crate) fn set_type(&mut self, ty: TypeHandle, store: &Store) -> Result<(), CaptureError> {
        let Some(meta) = &mut self.meta else { return Ok(()) };
        meta.descriptor = Some((*ty).clone());
        self.id = Some(store.register_topic(meta)?);
        (self.ty, self.stats.known_type, self.is_announced) = (Some(ty), true, false);
        Ok(())
    }

    /// Stores the QoS of writers that are new. Call it before [`Self::follow`].
    pub(crate) fn note_offers(
        &mut self,
        writers: &[EndpointInfo],
        store: &Store,
    ) -> Result<(), CaptureError> {
        let new: Vec<_> = writers
            .iter()
            .filter(|it| self.has_type_of(it) && !self.writers.contains_key(&it.guid))
            .collect();
        let Some(meta) = &mut self.meta else { return Ok(()) };
        if new.iter().filter(|writer| meta.add_writer(writer.guid, &writer.qos)).count() > 0 {
            store.register_topic(meta)?;
            self.is_announced = false;
        }
        Ok(())
    }

    /// The first writer that uses the topic's name for another type.
    pub(crate) fn stranger<'a>(&self, writers: &'a [EndpointInfo]) -> Option<&'a EndpointInfo> {
        writers.iter().find(|writer| !self.has_type_of(writer))
    }

    fn has_type_of(&self, writer: &EndpointInfo) -> bool {
        writer.type_name == self.raw.type_name && writer.guid.is_keyed() == self.raw.keyed
    }

    /// Makes a reader for every class of writers that has none yet.
    pub(crate) fn follow(
        &mut self,
        writers: &[EndpointInfo],
        participant: &Participant,
        profile: Option<&Profile>,
    ) -> Result<(), CaptureError> {
        let wanted = profile.map(|profile| profile.reader_qos(&self.raw.name));
        self.stats.writers = writers.len();
        for writer in writers {
            if !self.has_type_of(writer) {
                continue;
            }
            self.is_durable |= writer.qos.durability > Durability::Volatile;
            if self.durable.is_none() && writer.qos.durability > Durability::TransientLocal {
                self.durable = Some(Arc::new(DurableTopic {
                    name: self.raw.name.clone(),
                    type_name: self.raw.type_name.clone(),
                    told_apart: !self.raw.keyed || self.key.is_some(),
                    offered: Arc::new(writer.qos.clone()),
                }));
            }
            let class = Class::of(wanted.as_ref().unwrap_or(&writer.qos));
            if !self.slots.iter().any(|slot| slot.class == class) {
                let qos = wanted.clone().unwrap_or_else(|| class.request());
                let reader = match (&self.ty, &self.filter) {
                    (Some(ty), Some(expression)) => {
                        participant.raw_reader_filtered(&self.raw, ty, &qos, expression, &[])
                    }
                    (Some(ty), None) => participant.raw_reader_of(&self.raw, ty, &qos),
                    (None, _) => participant.raw_reader(&self.raw, &qos),
                };
                let reader = reader.map_err(|source| CaptureError::Reader {
                    topic: self.raw.name.clone(),
                    source,
                })?;
                self.slots.push(Slot { class: class.clone(), reader });
            }
            self.writers.insert(writer.guid, class);
        }
        Ok(())
    }

    /// Takes what has arrived, up to a turn's worth per reader, and hands each sample received by
    /// `cutoff_ns` to `append`, and what others are to get of it to `durable`. Returns how many were
    /// taken, without those that came later. Until there is a cutoff, samples of ROS 2 may wait for what `ros` has yet to learn.
    pub(crate) fn drain(
        &mut self,
        cutoff_ns: i64,
        ros: &mut Ros,
        durable: Option<&Durable>,
        append: &mut Append<'_>,
    ) -> Result<usize, CaptureError> {
        let mut taken = 0;
        let mut batch = std::mem::take(&mut self.batch);
        let mut last = None;
        let durable = durable.zip(self.durable.clone());
        for index in 0..self.slots.len() {
            taken += self.slots[index].reader.take_into(&mut batch, TURN);
            for sample in batch.drain(..) {
                if sample.info.reception_time > cutoff_ns {
                    taken -= 1;
                    continue;
                }
                if self.is_mine(&sample.info.writer, index)
                    && self.throttle.as_mut().is_none_or(|it| it.passes(&sample.info))
                {
                    self.waiting.1 += sample.payload.len();
                    self.waiting.0.push_back(sample);
                }
            }
        }
        if !self.waiting.0.is_empty() {
            ros.clock.iter_mut().for_each(SimClock::update);
        }
        while let Some(mut sample) = self.next(ros, cutoff_ns == i64::MAX) {
            if self.before.holds(&sample) {
                self.stats.repeated += 1;
                if let Some((durable, topic)) = &durable {
                    self.identify(&mut sample);
                    durable.feed(Fed { topic: topic.clone(), sample, again: true });
                }
                continue;
            }
            // A row says by itself where it belongs.
            if self.id.is_some() || durable.is_some() {
                self.identify(&mut sample);
            }
            self.stats.received += 1;
            self.stats.disposes += u64::from(sample.info.state != InstanceState::Alive);
            // The source time is whatever the writer says.
            let info = &sample.info;
            self.latency.record(info.reception_time.saturating_sub(info.source_time));
            let received = info.reception_time;
            sample.info.reception_time =
                ros.clock.as_ref().and_then(|it| it.at(received)).unwrap_or(received);
            let appended = append(self.id, &sample)?;
            self.count(&sample, appended);
            match appended {
                Appended::At(seq) => last = Some((seq, received)),
                Appended::Later => {}
                Appended::Rejected => continue,
            }
            if let Some((durable, topic)) = &durable {
                durable.feed(Fed { topic: topic.clone(), sample, again: false });
            }
        }
        self.batch = batch;
        if let Some((seq, reception_time)) = last {
            self.settle(seq, reception_time);
        }
        Ok(taken)
    }

    /// The next sample that need not wait, with the name of its ROS 2 node as its collection point.
    fn next(&mut self, ros: &Ros, may_wait: bool) -> Option<Sample> {
        let (queue, bytes) = &mut self.waiting;
        let is_ros = ros_topic(&self.raw.name).is_some();
        if is_ros
            && may_wait
            && *bytes < MAX_WAITING_BYTES
            && ros.is_awaited(queue.front()?, self.lacks_type)
        {
            return None;
        }
        let mut sample = queue.pop_front()?;
        *bytes -= sample.payload.len();
        if let Some(node) = is_ros.then(|| ros.graph.node_of(&sample.info.writer)).flatten() {
            sample.info.point = node.clone();
        }
        Some(sample)
    }

    /// Counts a sample by what became of it.
    pub(crate) fn count(&mut self, sample: &Sample, appended: Appended) {
        match appended {
            Appended::At(_) => {
                self.stats.recorded += 1;
                self.stats.bytes += sample.payload.len() as u64;
            }
            Appended::Later => {}
            Appended::Rejected => self.stats.rejected += 1,
        }
    }

    /// All that is recorded by now has a journal number up to `seq`; the last of it came at `reception_time`.
    pub(crate) fn settle(&mut self, seq: u64, reception_time: i64) {
        self.unacknowledged.push_back((seq, self.stats.recorded, reception_time));
        self.stats.lag_ns = now_ns() - reception_time;
    }

    /// Where a topic has writers of several classes, the more modest reader also gets what the
    /// other one records; each writer's samples are taken from the reader of its own class.
    fn is_mine(&self, writer: &Guid, slot: usize) -> bool {
        if self.slots.len() == 1 {
            return true;
        }
        match self.writers.get(writer) {
            Some(class) => self.slots[slot].class == *class,
            // Not discovered yet: every reader it serves may have the sample; the first one that
            // all the others' writers serve too has it for sure.
            None => {
                let modest = |s: &Slot| self.slots.iter().all(|o| o.class.serves(&s.class));
                self.slots.iter().position(modest).unwrap_or(0) == slot
            }
        }
    }

    /// Fills in instance and collection point from the payload, where the type is known.
    fn identify(&mut self, sample: &mut Sample) {
        let info = &mut sample.info;
        let Some(key) = &self.key else {
            return;
        };
        if info.state != InstanceState::Alive {
            if info.key == KeyHash::default() {
                info.key = key.key_hash_of_key(&sample.payload).unwrap_or_default();
            }
            if let Some(point) = self.points.get(&info.key) {
                info.point = point.clone();
            } else if let Ok(Some(point)) = key.point_of_key(&sample.payload) {
                info.point = point.into();
            }
            return;
        }
        if info.key == KeyHash::default() {
            match key.key_hash(&sample.payload) {
                Ok(hash) => info.key = hash,
                Err(_) => {
                    self.stats.malformed += 1;
                    return;
                }
            }
        }
        if let Some(point) = self.points.get(&info.key) {
            info.point = point.clone();
            return;
        }
        match key.point(&sample.payload) {
            Ok(point) => {
                if let Some(point) = point {
                    info.point = point.into();
                }
                if self.points.len() >= MAX_INSTANCES {
                    self.points.clear();
                }
                self.points.insert(info.key, info.point.clone());
            }
            Err(_) => self.stats.malformed += 1,
        }
    }

    /// The store has all up to this journal number on disk at `now`, ns since the Unix epoch.
    pub(crate) fn acknowledge(&mut self, acknowledged: u64, now: i64) {
        while let Some((seq, count, came)) = self.unacknowledged.front().copied() {
            if seq > acknowledged {
                break;
            }
            if let Some(stopwatch) = &self.to_disk {
                stopwatch.note(now - came, count - self.stats.acknowledged);
            }
            self.stats.acknowledged = count;
            self.unacknowledged.pop_front();
        }
    }

    /// Whether the store is yet to say that something is on disk, and somebody wants to know how long that takes.
    pub(crate) fn is_timed(&self) -> bool {
        self.to_disk.is_some() && !self.unacknowledged.is_empty()
    }

    /// Brings the books up to date; `acknowledged` is the store's.
    pub(crate) fn balance(&mut self, acknowledged: u64) {
        self.acknowledge(acknowledged, now_ns());
        self.stats.filtered = self.slots.iter().map(|slot| slot.reader.filtered()).sum();
        self.stats.filtered += self.throttle.as_ref().map_or(0, |throttle| throttle.dropped);
        let lost: u64 = self.slots.iter().map(|slot| slot.reader.lost()).sum();
        self.stats.lost = lost + self.missed;
        self.stats.latency = self.latency.summary();
    }
}

/// Whether a filter can be used on a topic.
fn check(info: &TopicInfo, ty: Option<&TypeHandle>, expression: &str) -> Result<(), CaptureError> {
    let topic = info.name.clone();
    let Some(ty) = ty else {
        return Err(CaptureError::FilterType { topic, type_name: info.type_name.clone() });
    };
    match Filter::new(ty, expression, &[]) {
        Ok(_) => Ok(()),
        Err(source) => Err(CaptureError::Filter { topic, source }),
    }
}

/// What became of a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appended {
    /// It has this journal number.
    At(u64),
    /// It is written with others, and counted then.
    Later,
    /// The store will never take it.
    Rejected,
}
