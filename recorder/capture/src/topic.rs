//! Records one topic: its readers, its registration in the store, and its counters.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::qos_class::QosClass;
use tidewire_bus::{
    BusError, EndpointInfo, Filter, Participant, RawReader, RawTopic, Spared, TopicInfo, now_ns,
};
use tidewire_idl::{Guid, InstanceState, KeyReader, Sample, TypeHandle, TypeSupport};
use tidewire_memory::Charge;
use tidewire_qos::names::ros_topic;
use tidewire_qos::{Durability, Profile};
use tidewire_store::{Store, TableName, TopicId, TopicMeta};
use tidewire_types::line::Row;

use crate::durable::{Durable, DurableSample, DurableTopic};
use crate::error::CaptureError;
use crate::history::RecordedIds;
use crate::instances::Instances;
use crate::latency::Histogram;
use crate::pause::{PauseSwitch, Pauses, Skipped};
use crate::rate::Throttle;
use crate::receipts::TopicReceipts;
use crate::ros::{Descriptions, Ros, SimClock};
use crate::source_clocks::SourceClocks;
use crate::stats::TopicStats;
use crate::types::{has_other_members, note_announced_type};

/// Samples taken from one reader before the next reader is polled.
const MAX_SAMPLES_PER_POLL: usize = 512;
const MAX_BYTES_PER_POLL: usize = 4 << 20;

/// Bytes of samples that wait for the name of their node, or for their type.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// The reader for one class of writers.
struct ClassReader {
    class: QosClass,
    reader: RawReader,
}

/// Where a topic's content filter is applied.
enum FilterStage {
    Readers,
    /// For a type that a ROS 2 node describes, which may come after the first samples, or change. `None` if the filter does not
    /// compile for the current type: then samples are rejected.
    Recorder(Option<Filter>),
}

/// Takes a topic's samples from the bus and hands them to the store.
pub(crate) struct TopicRecorder {
    pub(crate) stats: TopicStats,
    raw: RawTopic,
    /// `None` if its samples become rows.
    id: Option<TopicId>,
    /// The table of those rows.
    pub(crate) table: TableName,
    pub(crate) ty: Option<TypeHandle>,
    /// Whether its type is being requested from a node.
    pub(crate) lacks_type: bool,
    pub(crate) throttle: Option<Throttle>,
    /// Whether even its KEEP_ALL writers go on while the recorder is behind.
    pub(crate) never_blocks: bool,
    pub(crate) pause: PauseSwitch,
    pub(crate) skipped: Skipped,
    /// Present if its writers are told what is on disk.
    receipts: Option<TopicReceipts>,
    /// Samples that were taken and are not recorded yet, and their bytes.
    waiting: (VecDeque<Sample>, usize),
    waiting_charge: Charge,
    filter: Option<String>,
    filter_stage: FilterStage,
    /// Samples that the filter dropped outside the readers.
    filtered: u64,
    key: Option<KeyReader>,
    slots: Vec<ClassReader>,
    /// Class of each writer discovered so far.
    writers: HashMap<Guid, QosClass>,
    /// Writers whose type has the name of the topic's, and other members. Their samples are rejected.
    mismatched: HashSet<Guid>,
    /// Writers that stand for others, such as a bridge's. Their collection point is that of the original.
    proxies: HashSet<Guid>,
    instances: Instances,
    latency: Histogram,
    pub(crate) clocks: SourceClocks,
    /// For each batch: its journal sequence number, the samples up to it, and when its last one was received.
    unacknowledged: VecDeque<(u64, u64, i64)>,
    to_disk: Option<Stopwatch>,
    batch: Vec<Sample>,
    already_recorded: RecordedIds,
    /// Samples that neither this recorder nor another one of its cluster could keep.
    pub(crate) missed: u64,
    /// Samples that had arrived and could not be written before the recording ended. No receipt covers them.
    pub(crate) abandoned: u64,
    /// As registered in the store; `None` if its samples become rows.
    meta: Option<TopicMeta>,
    /// Whether its registration has been passed to the cluster.
    is_announced: bool,
    /// Whether a writer keeps samples for late joiners.
    pub(crate) is_durable: bool,
    /// Where a writer offers TRANSIENT or PERSISTENT.
    durable: Option<Arc<DurableTopic>>,
}

/// Appends the first samples of a topic to the recording. Returns how many, which is at least one, and what became of them.
type Append<'a> =
    dyn FnMut(Option<TopicId>, &[Sample]) -> Result<(usize, Appended), CaptureError> + 'a;

impl TopicRecorder {
    /// Registers the topic with the store, with its type if known, unless its samples become rows.
    /// [`TopicRecorder::follow`] creates the readers. With `lacks_type`, [`Self::check_filter`] checks the filter later.
    pub(crate) fn new(
        info: &TopicInfo,
        known: Option<TypeHandle>,
        lacks_type: bool,
        filter: Option<&str>,
        participant: &Participant,
        store: &Store,
    ) -> Result<Self, CaptureError> {
        let raw = RawTopic {
            name: info.name.clone(),
            type_name: info.type_name.clone(),
            keyed: info.keyed,
        };
        let filter_stage = match filter.map(|it| compile(&raw, known.as_ref(), it)) {
            Some(Err(error)) if !lacks_type => return Err(error),
            Some(compiled) if Descriptions::hash_of(info).is_some() => {
                FilterStage::Recorder(compiled.ok())
            }
            _ => FilterStage::Readers,
        };
        let key = if info.keyed { known.as_ref().and_then(|ty| KeyReader::new(ty)) } else { None };
        // A repeated row overwrites itself.
        let meta = (info.type_name != Row::TYPE_NAME).then(|| {
            let raw = TopicMeta::raw(&*info.name, &*info.type_name);
            let mut meta = store.with_known_offers(TopicMeta {
                keyed: info.keyed,
                descriptor: known.as_deref().cloned(),
                ..raw
            });
            // Each further registration would wait for the disk before the topic has a reader.
            if let Some(writer) = info.writers.first() {
                meta.add_writer(writer.guid, &writer.qos);
                note_announced_type(&mut meta, writer, participant);
            }
            meta
        });
        let id = meta.as_ref().map(|meta| store.register_topic(meta)).transpose()?;
        let already_recorded =
            if id.is_some() { RecordedIds::of(info, store)? } else { RecordedIds::default() };
        Ok(Self {
            stats: TopicStats {
                topic: info.name.clone(),
                type_name: info.type_name.clone(),
                known_type: known.is_some(),
                ..TopicStats::default()
            },
            raw,
            id,
            table: TableName::new(&info.name),
            ty: known,
            lacks_type,
            throttle: None,
            never_blocks: false,
            pause: PauseSwitch::default(),
            skipped: Skipped::default(),
            receipts: None,
            waiting: Default::default(),
            waiting_charge: Charge::default(),
            filter: filter.map(str::to_owned),
            filter_stage,
            filtered: 0,
            key,
            slots: Vec::new(),
            writers: HashMap::new(),
            mismatched: HashSet::new(),
            proxies: HashSet::new(),
            instances: Instances::default(),
            latency: Histogram::default(),
            clocks: SourceClocks::new(&info.name, id.is_none()),
            unacknowledged: VecDeque::new(),
            to_disk: Stopwatch::new(Stage::Disk, &info.name),
            batch: Vec::new(),
            already_recorded,
            missed: 0,
            abandoned: 0,
            meta,
            is_announced: false,
            is_durable: false,
            durable: None,
        })
    }

    /// Whether every sample becomes a row.
    pub(crate) fn has_complete_rows(&self) -> bool {
        self.id.is_none() && self.filter.is_none() && self.throttle.is_none() && !self.never_blocks
    }

    pub(crate) fn keep_receipts(&mut self) {
        self.receipts = Some(TopicReceipts::default());
    }

    /// Begins or ends the receipts for writers. Call it after [`Self::follow`].
    pub(crate) fn address_receipts(&mut self, writers: &[EndpointInfo], store: &Store) {
        if let Some(receipts) = &mut self.receipts {
            let read = writers.iter().filter(|writer| self.writers.contains_key(&writer.guid));
            receipts.follow(&read.collect::<Vec<_>>(), store.keeps_events(&self.table));
        }
    }

    /// Its receipts, and whether all samples that it has taken have reached the store.
    pub(crate) fn receipts(&mut self) -> Option<(&mut TopicReceipts, bool)> {
        let finished = self.stats.recorded + self.stats.rejected + self.missed;
        Some((self.receipts.as_mut()?, finished >= self.stats.received))
    }

    /// Its description, if that has changed since the last call.
    pub(crate) fn take_meta(&mut self) -> Option<TopicMeta> {
        self.meta.as_ref().filter(|_| !std::mem::replace(&mut self.is_announced, true)).cloned()
    }

    /// Records further samples with this type.
    pub(crate) fn set_type(&mut self, ty: TypeHandle, store: &Store) -> Result<(), CaptureError> {
        let Some(meta) = &mut self.meta else { return Ok(()) };
        meta.descriptor = Some((*ty).clone());
        self.id = Some(store.register_topic(meta)?);
        self.key = if self.raw.keyed { KeyReader::new(&ty) } else { None };
        (self.ty, self.stats.known_type, self.is_announced) = (Some(ty), true, false);
        if let (FilterStage::Recorder(compiled), Some(expression)) =
            (&mut self.filter_stage, &self.filter)
        {
            *compiled = compile(&self.raw, self.ty.as_ref(), expression).ok();
        }
        Ok(())
    }

    /// Returns why the filter does not compile for the current type.
    pub(crate) fn check_filter(&self) -> Result<(), CaptureError> {
        match (&self.filter_stage, &self.filter) {
            (FilterStage::Recorder(None), Some(expression)) => {
                compile(&self.raw, self.ty.as_ref(), expression).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Compares the types that new writers announce with the topic's, since one name may stand for several, as
    /// `csv::Row` does. A writer that has the topic to itself sets its type. Returns a writer whose samples are
    /// rejected instead. Call it before [`Self::follow`].
    pub(crate) fn check_types<'a>(
        &mut self,
        writers: &'a [EndpointInfo],
        participant: &Participant,
        announced: impl Fn(&EndpointInfo) -> Option<TypeHandle>,
        store: &Store,
    ) -> Result<Option<&'a EndpointInfo>, CaptureError> {
        // The lookup for its first writers has just failed.
        if self.ty.is_none() && self.writers.is_empty() {
            return Ok(None);
        }
        let (old, new): (Vec<_>, Vec<_>) =
            writers.iter().filter(|it| self.has_type_of(it)).partition(|it| {
                self.writers.contains_key(&it.guid) && !self.mismatched.contains(&it.guid)
            });
        if new.is_empty() {
            return Ok(None);
        }
        // A filter is compiled for one type.
        let mut is_free =
            self.filter.is_none() && !old.iter().any(|it| participant.is_there(&it.guid));
        let mut rejected = None;
        for writer in new {
            if !participant.is_there(&writer.guid)
                || !is_free && self.mismatched.contains(&writer.guid)
            {
                continue;
            }
            let is_other = |ty: &TypeHandle| self.ty.as_ref().is_none_or(|own| !own.is_same(ty));
            match announced(writer).filter(is_other) {
                Some(ty) if is_free => self.set_type(ty, store)?,
                Some(ty) if self.ty.as_ref().is_some_and(|own| has_other_members(own, &ty)) => {
                    self.mismatched.insert(writer.guid);
                    rejected = Some(writer);
                    continue;
                }
                _ => {}
            }
            self.mismatched.remove(&writer.guid);
            is_free = false;
        }
        Ok(rejected)
    }

    /// Stores the QoS of writers that are new, and whether they announce the recorded type. Call it before [`Self::follow`].
    pub(crate) fn record_offers(
        &mut self,
        writers: &[EndpointInfo],
        participant: &Participant,
        store: &Store,
    ) -> Result<(), CaptureError> {
        let new: Vec<_> = writers
            .iter()
            .filter(|it| self.has_type_of(it) && !self.writers.contains_key(&it.guid))
            .collect();
        let Some(meta) = &mut self.meta else { return Ok(()) };
        let mut is_changed = false;
        for writer in new {
            is_changed |= meta.add_writer(writer.guid, &writer.qos);
            if !self.mismatched.contains(&writer.guid) {
                is_changed |= note_announced_type(meta, writer, participant);
            }
        }
        if is_changed {
            store.register_topic(meta)?;
            self.is_announced = false;
        }
        Ok(())
    }

    /// The first writer that uses the topic's name for another type.
    pub(crate) fn conflicting_writer<'a>(
        &self,
        writers: &'a [EndpointInfo],
    ) -> Option<&'a EndpointInfo> {
        writers.iter().find(|writer| !self.has_type_of(writer))
    }

    fn has_type_of(&self, writer: &EndpointInfo) -> bool {
        writer.type_name == self.raw.type_name && writer.guid.is_keyed() == self.raw.keyed
    }

    /// Creates a reader for every class of writers that has none yet.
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
                    has_instances: !self.raw.keyed || self.key.is_some(),
                    offered: Arc::new(writer.qos.clone()),
                }));
            }
            let class = QosClass::of(wanted.as_ref().unwrap_or(&writer.qos));
            if !self.slots.iter().any(|slot| slot.class == class) {
                let qos = wanted.clone().unwrap_or_else(|| class.request());
                let reader = match (&self.ty, &self.filter) {
                    (Some(ty), Some(expression))
                        if matches!(self.filter_stage, FilterStage::Readers) =>
                    {
                        participant.raw_reader_filtered(&self.raw, ty, &qos, expression, &[])
                    }
                    (Some(ty), _) => participant.raw_reader_of(&self.raw, ty, &qos),
                    (None, _) => participant.raw_reader(&self.raw, &qos),
                };
                let reader = reader.and_then(|reader| self.spare_writers(reader));
                let reader = reader.map_err(|source| CaptureError::Reader {
                    topic: self.raw.name.clone(),
                    source,
                })?;
                self.slots.push(ClassReader { class: class.clone(), reader });
            }
            let is_new = self.writers.insert(writer.guid, class).is_none();
            if is_new
                && participant
                    .origin_of(&writer.guid)
                    .is_some_and(|origin| !origin.point.is_empty())
            {
                self.proxies.insert(writer.guid);
            }
        }
        Ok(())
    }

    /// A slow disk must not stall a robot. But a receipt would cover the samples that were dropped before it.
    fn spare_writers(&self, reader: RawReader) -> Result<RawReader, BusError> {
        if self.never_blocks {
            reader.spare(Spared::All)?;
        } else if self.receipts.is_none() {
            reader.spare(Spared::KeepLast)?;
        }
        Ok(reader)
    }

    /// Takes up to [`MAX_SAMPLES_PER_POLL`] samples per reader. Passes each sample received by `cutoff_ns` to `append`, and to
    /// `durable` if it is kept for late joiners. Returns how many were taken, not counting those after the cutoff.
    /// Until there is a cutoff, ROS 2 samples may wait for node names and types that `ros` does not know yet.
    pub(crate) fn drain(
        &mut self,
        cutoff_ns: i64,
        ros: &mut Ros,
        durable: Option<&Durable>,
        append: &mut Append<'_>,
    ) -> Result<usize, CaptureError> {
        let taken = self.take_from_readers(cutoff_ns);
        if self.waiting.0.is_empty() {
            return Ok(taken);
        }
        ros.clock.iter_mut().for_each(SimClock::update);
        let durable = durable.zip(self.durable.clone());
        let filters_early = matches!(self.filter_stage, FilterStage::Readers);
        let mut batch = std::mem::take(&mut self.batch);
        let mut last_received = 0;
        while let Some(mut sample) = self.next(ros, cutoff_ns == i64::MAX) {
            if !filters_early && !self.passes(&sample) {
                continue;
            }
            if self.already_recorded.contains(&sample) {
                self.stats.repeated += 1;
                if let Some((durable, topic)) = &durable {
                    // The service must get the samples in their order.
                    self.append_all(&mut batch, last_received, Some((durable, topic)), append)?;
                    self.identify(&mut sample);
                    durable.feed(DurableSample { topic: topic.clone(), sample, again: true });
                }
                continue;
            }
            // A row carries its own key.
            if self.id.is_some() {
                self.identify(&mut sample);
            }
            self.stats.received += 1;
            self.stats.disposes += u64::from(sample.info.state != InstanceState::Alive);
            self.clocks.observe(&sample.info, self.is_durable, ros.clock.is_some());
            // The writer chooses the source time freely.
            last_received = sample.info.reception_time;
            self.latency.record(last_received.saturating_sub(sample.info.source_time));
            sample.info.reception_time =
                ros.clock.as_ref().and_then(|it| it.at(last_received)).unwrap_or(last_received);
            batch.push(sample);
        }
        let durable = durable.as_ref().map(|(durable, topic)| (*durable, topic));
        self.append_all(&mut batch, last_received, durable, append)?;
        self.batch = batch;
        self.waiting_charge.set(self.waiting.1);
        Ok(taken)
    }

    /// Counts the samples that were refused, or received by `cutoff_ns`, and will not be recorded any more.
    pub(crate) fn abandon_backlog(&mut self, cutoff_ns: i64) {
        self.abandoned += self.slots.iter().map(|slot| slot.reader.refused()).sum::<u64>();
        loop {
            let taken = self.take_from_readers(cutoff_ns);
            let (waiting, _bytes) = std::mem::take(&mut self.waiting);
            self.abandoned += waiting.len() as u64;
            if taken == 0 {
                return;
            }
        }
    }

    /// Moves samples from the readers to those that wait. Returns how many were received by `cutoff_ns`.
    fn take_from_readers(&mut self, cutoff_ns: i64) -> usize {
        let mut taken = 0;
        let mut batch = std::mem::take(&mut self.batch);
        for index in 0..self.slots.len() {
            let reader = &self.slots[index].reader;
            reader.take_batch(&mut batch, MAX_SAMPLES_PER_POLL, MAX_BYTES_PER_POLL);
            if batch.is_empty() {
                continue;
            }
            // Read after the samples are, so that it includes any pause that began before they arrived.
            let pauses = self.pauses();
            for sample in batch.drain(..).filter(|it| it.info.reception_time <= cutoff_ns) {
                taken += 1;
                if !self.is_class_of(&sample.info.writer, index) {
                    continue;
                }
                if self.mismatched.contains(&sample.info.writer) {
                    self.stats.received += 1;
                    self.stats.rejected += 1;
                } else if pauses.cover(sample.info.reception_time) {
                    self.skipped.add(sample, self.is_durable);
                } else {
                    // What the writer has latched in a pause precedes what it writes after it.
                    if self.skipped.has_latched_of(&sample.info.writer) {
                        self.enqueue_latched();
                    }
                    self.enqueue(sample);
                }
            }
        }
        if self.skipped.has_latched() && !self.pause.is_paused() {
            self.enqueue_latched();
        }
        self.batch = batch;
        taken
    }

    /// The pauses that apply to this topic. Writers of rows and of TRANSIENT topics rely on the recorder to keep every sample.
    fn pauses(&self) -> Pauses {
        let is_relied_on = self.id.is_none() || self.durable.is_some();
        if is_relied_on { Pauses::default() } else { self.pause.pauses() }
    }

    fn enqueue_latched(&mut self) {
        for sample in self.skipped.take_latched() {
            self.enqueue(sample);
        }
    }

    /// Adds a sample to those that wait, unless it is filtered out already.
    fn enqueue(&mut self, sample: Sample) {
        let filters_early = matches!(self.filter_stage, FilterStage::Readers);
        if !filters_early || self.passes(&sample) {
            self.waiting.1 += sample.payload.len();
            self.waiting.0.push_back(sample);
        }
    }

    /// Empties `samples` into the recording and the durability service. The last of them was received at `last_received`.
    fn append_all(
        &mut self,
        samples: &mut Vec<Sample>,
        last_received: i64,
        durable: Option<(&Durable, &Arc<DurableTopic>)>,
        append: &mut Append<'_>,
    ) -> Result<(), CaptureError> {
        let mut rest = &samples[..];
        let mut last_seq = None;
        while !rest.is_empty() {
            let outcome = append(self.id, rest);
            let (count, appended) = outcome.inspect_err(|_| self.abandoned += rest.len() as u64)?;
            for sample in &rest[..count] {
                self.count(sample, appended);
                if let Some((durable, topic)) = durable
                    && appended != Appended::Rejected
                {
                    let mut sample = sample.clone();
                    // IMPORTANT: identify a row only after it is appended. Its table needs the writer's point, which has the site.
                    if self.id.is_none() {
                        self.identify(&mut sample);
                    }
                    durable.feed(DurableSample { topic: topic.clone(), sample, again: false });
                }
            }
            if let Appended::At(seq) = appended {
                last_seq = Some(seq);
            }
            rest = &rest[count..];
        }
        samples.clear();
        if let Some(seq) = last_seq {
            self.settle(seq, last_received);
        }
        Ok(())
    }

    /// Applies the filter, unless the readers have, and then the rate limit. Counts what they drop.
    fn passes(&mut self, sample: &Sample) -> bool {
        match &self.filter_stage {
            FilterStage::Recorder(None) => {
                self.stats.received += 1;
                self.stats.rejected += 1;
                false
            }
            FilterStage::Recorder(Some(filter))
                if !filter.passes(sample.info.state, &sample.payload) =>
            {
                self.filtered += 1;
                false
            }
            _ => self.throttle.as_mut().is_none_or(|it| it.passes(&sample.info)),
        }
    }

    /// The next sample that need not wait, with the name of its ROS 2 node as its collection point.
    fn next(&mut self, ros: &Ros, may_wait: bool) -> Option<Sample> {
        let (queue, bytes) = &mut self.waiting;
        let is_ros = ros_topic(&self.raw.name).is_some();
        if is_ros
            && may_wait
            && *bytes < MAX_WAITING_BYTES
            && self.waiting_charge.has_room()
            // A filter waits as long as the request lasts, since it would reject the sample for good.
            && (self.lacks_type && self.filter.is_some() || ros.is_awaited(queue.front()?, self.lacks_type))
        {
            return None;
        }
        let mut sample = queue.pop_front()?;
        *bytes -= sample.payload.len();
        if is_ros
            && !self.proxies.contains(&sample.info.writer)
            && let Some(node) = ros.graph.node_of(&sample.info.writer)
        {
            sample.info.point = node.clone();
        }
        Some(sample)
    }

    /// Counts a sample by the outcome of its append.
    pub(crate) fn count(&mut self, sample: &Sample, appended: Appended) {
        match (&mut self.receipts, appended) {
            (Some(receipts), Appended::At(seq)) => receipts.add(&sample.info, seq),
            (Some(receipts), Appended::Rejected) => receipts.add(&sample.info, 0),
            _ => {}
        }
        match appended {
            Appended::At(_) => {
                self.stats.recorded += 1;
                self.stats.bytes += sample.payload.len() as u64;
            }
            Appended::Later => {}
            Appended::Rejected => self.stats.rejected += 1,
        }
    }

    /// All samples so far have a journal sequence number up to `seq`. The last was received at `reception_time`.
    pub(crate) fn settle(&mut self, seq: u64, reception_time: i64) {
        self.unacknowledged.push_back((seq, self.stats.recorded, reception_time));
        self.stats.lag_ns = now_ns() - reception_time;
    }

    /// Where a topic has writers of several classes, the reader that requests less also gets what the other one
    /// records. Each writer's samples are taken only from the reader of its own class.
    fn is_class_of(&self, writer: &Guid, slot: usize) -> bool {
        if self.slots.len() == 1 {
            return true;
        }
        match self.writers.get(writer) {
            Some(class) => self.slots[slot].class == *class,
            // The writer is not discovered yet, so any reader that it matches may have the sample. The first reader
            // that the writers of all other classes match as well is certain to have it.
            None => {
                let modest = |s: &ClassReader| self.slots.iter().all(|o| o.class.serves(&s.class));
                self.slots.iter().position(modest).unwrap_or(0) == slot
            }
        }
    }

    /// Fills in instance and collection point from the payload, where the type is known.
    fn identify(&mut self, sample: &mut Sample) {
        if let Some(key) = &self.key
            && self.instances.identify(key, sample).is_err()
        {
            self.stats.malformed += 1;
        }
    }

    /// The store has synced everything up to this journal sequence number at `now`, in ns since the Unix epoch.
    pub(crate) fn acknowledge(&mut self, acknowledged: u64, now: i64) {
        self.receipts.iter_mut().for_each(|receipts| receipts.acknowledge(acknowledged));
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

    /// Whether an acknowledgement is pending, and its latency is being measured or a receipt waits for it.
    pub(crate) fn is_timed(&self) -> bool {
        self.to_disk.is_some() && !self.unacknowledged.is_empty()
            || self.receipts.as_ref().is_some_and(TopicReceipts::is_pending)
    }

    /// Updates the counters; `acknowledged` is the store's synced sequence number.
    pub(crate) fn update_stats(&mut self, acknowledged: u64) {
        self.acknowledge(acknowledged, now_ns());
        self.stats.filtered = self.slots.iter().map(|slot| slot.reader.filtered()).sum();
        self.stats.filtered +=
            self.filtered + self.throttle.as_ref().map_or(0, |throttle| throttle.dropped);
        let lost: u64 = self.slots.iter().map(|slot| slot.reader.lost()).sum();
        self.stats.lost = lost + self.missed + self.abandoned;
        self.stats.latency = self.latency.summary();
    }
}

fn compile(
    raw: &RawTopic,
    ty: Option<&TypeHandle>,
    expression: &str,
) -> Result<Filter, CaptureError> {
    let topic = raw.name.clone();
    let Some(ty) = ty else {
        return Err(CaptureError::FilterType { topic, type_name: raw.type_name.clone() });
    };
    Filter::new(ty, expression, &[]).map_err(|source| CaptureError::Filter { topic, source })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appended {
    /// It has this journal sequence number.
    At(u64),
    /// It is buffered, and counted when it is written.
    Later,
    /// The store rejects it permanently.
    Rejected,
}
