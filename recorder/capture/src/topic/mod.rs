//! Records one topic. The recorder's thread has a [`TopicRecorder`] for each.
//!
//! This file has the state, and each submodule one part of the work:
//!
//! - `registration` keeps the topic's type and its writers' QoS up to date in the store;
//! - `versions` follows writers that have another version of the type, or need no recording;
//! - `readers` creates the readers that the topic's writers need;
//! - `handover` replaces them when the recorder moves to another participant;
//! - `drain` moves samples from those readers into the recording;
//! - `filter` applies the user's content filter;
//! - `counters` tracks which samples have reached the store, and the disk.
//!
//! Samples are stored byte for byte, except those of line protocol, which become *rows* of a table.
//! The writers of rows get *receipts*, which tell them what is on disk.

mod counters;
mod drain;
mod filter;
mod handover;
mod readers;
mod registration;
mod versions;

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use tidewire_bus::latency::{Stage, Stopwatch};
use tidewire_bus::origin::RecordingMark;
use tidewire_bus::qos_class::QosClass;
use tidewire_bus::{EndpointInfo, Participant, RawTopic, TopicInfo};
use tidewire_idl::{Guid, KeyReader, Sample, TypeHandle, TypeSupport};
use tidewire_memory::Charge;
use tidewire_store::{Store, TableName, TopicId, TopicMeta};
use tidewire_types::line::Row;

use crate::durable::DurableTopic;
use crate::error::CaptureError;
use crate::history::RecordedIds;
use crate::instances::InstanceCache;
use crate::latency::Histogram;
use crate::pause::{PauseSwitch, SkippedSamples};
use crate::rate::Throttle;
use crate::receipts::TopicReceipts;
use crate::source_clocks::SourceClocks;
use crate::stats::TopicStats;
use counters::UnsyncedBatch;
pub(crate) use counters::{Appended, NO_SYNC_NEEDED};
pub(crate) use drain::{AppendedPrefix, NO_CUTOFF};
use filter::ContentFilter;
use handover::{Delivered, Handover, InterruptedWriters};
use readers::ClassReader;
use versions::{OwnRecording, WriterRoutes};

/// Takes a topic's samples from the bus and hands them to the store.
pub(crate) struct TopicRecorder {
    pub(crate) stats: TopicStats,
    bus_topic: RawTopic,
    /// The topic's ID in the store, or `None` if its samples become rows.
    store_id: Option<TopicId>,
    /// The table that has the topic's name. Rows go there.
    pub(crate) table: TableName,
    /// The type with which samples are recorded, if it is known.
    pub(crate) ty: Option<TypeHandle>,
    /// Whether the type is being requested from a ROS 2 node.
    pub(crate) is_type_pending: bool,

    pub(crate) throttle: Option<Throttle>,
    /// Whether even the topic's KEEP_ALL writers go on while the recorder is behind.
    pub(crate) never_blocks: bool,
    pub(crate) pause: PauseSwitch,
    pub(crate) skipped: SkippedSamples,
    receipts: Option<TopicReceipts>,

    /// Samples that were taken from the readers and are not recorded yet.
    waiting: VecDeque<Sample>,
    waiting_bytes: usize,
    /// Books `waiting_bytes` against the memory budget of the process.
    waiting_memory: Charge,
    filter: ContentFilter,
    /// Samples that the filter has dropped outside the readers, which count their own.
    filtered_in_recorder: u64,
    /// Only a keyed topic of a known type has one.
    key_reader: Option<KeyReader>,

    readers: Vec<ClassReader>,
    handover: Option<Handover>,
    /// This is kept up only where new readers could repeat a sample: in a handover, and for writers
    /// that have a history.
    delivered: Delivered,
    delivered_by_former_readers: Delivered,
    lost_by_former_readers: u64,
    interrupted_writers: InterruptedWriters,
    /// Every writer that has had a reader so far, with the QoS class of that reader.
    writer_classes: HashMap<Guid, QosClass>,
    /// One of those writers, which spares a look-up for each sample.
    last_discovered: Option<Guid>,
    routes: WriterRoutes,
    own_recording: OwnRecording,
    /// Writers of a filtered topic whose type has the name of the topic's, and other members. Their
    /// samples are rejected.
    mismatched_writers: HashSet<Guid>,
    /// Writers that stand for others, such as a bridge's. Their collection point is that of the
    /// original.
    proxy_writers: HashSet<Guid>,
    instances: InstanceCache,

    /// The times from source to reception.
    latency: Histogram,
    pub(crate) source_clocks: SourceClocks,
    unsynced: VecDeque<UnsyncedBatch>,
    /// The times from reception to disk, if the process measures its stages.
    disk_latency: Option<Stopwatch>,
    /// An empty buffer that each poll borrows, so that it need not allocate one.
    spare_batch: Vec<Sample>,
    already_recorded: RecordedIds,
    /// Samples that neither this recorder nor another one of its cluster could keep.
    pub(crate) lost_in_cluster: u64,
    /// Samples that had arrived and could not be written before the recording ended. No receipt
    /// covers them.
    pub(crate) abandoned: u64,

    /// The topic's registration in the store, or `None` if its samples become rows.
    meta: Option<TopicMeta>,
    /// Whether the current `meta` has been passed to the cluster.
    is_meta_replicated: bool,
    /// Whether a writer keeps samples for late joiners: it offers at least TRANSIENT_LOCAL.
    pub(crate) is_durable: bool,
    /// The topic as the durability service sees it, once a writer offers TRANSIENT or PERSISTENT.
    service_topic: Option<Arc<DurableTopic>>,
}

impl TopicRecorder {
    /// Registers the topic with the store, unless its samples become rows. It has no readers until
    /// [`Self::create_readers`].
    ///
    /// A filter that does not fit `ty` is an error, except while the type is pending. Then
    /// [`Self::check_filter`] checks it later.
    pub(crate) fn new(
        info: &TopicInfo,
        ty: Option<TypeHandle>,
        is_type_pending: bool,
        filter_expression: Option<&str>,
        participant: &Participant,
        store: &Store,
    ) -> Result<Self, CaptureError> {
        let mark = RecordingMark::of_folder(store.dir()).ok().filter(|_| !store.is_replicated());
        let bus_topic = RawTopic {
            name: info.name.clone(),
            type_name: info.type_name.clone(),
            keyed: info.keyed,
        };
        let filter =
            ContentFilter::new(filter_expression, info, &bus_topic, ty.as_ref(), is_type_pending)?;
        let key_reader = if info.keyed { ty.as_deref().and_then(KeyReader::new) } else { None };

        let has_rows = info.type_name == Row::TYPE_NAME;
        let mut meta = None;
        let mut store_id = None;
        // Rows need no list of what is recorded, since a repeated row overwrites itself.
        let mut already_recorded = RecordedIds::default();
        if !has_rows {
            let first_meta = registration::first_meta(info, ty.as_ref(), participant, store);
            store_id = Some(store.register_topic(&first_meta)?);
            already_recorded = RecordedIds::read(info, store)?;
            meta = Some(first_meta);
        }

        Ok(Self {
            stats: TopicStats {
                topic: info.name.clone(),
                type_name: info.type_name.clone(),
                known_type: ty.is_some(),
                ..TopicStats::default()
            },
            bus_topic,
            store_id,
            table: TableName::new(&info.name),
            ty,
            is_type_pending,
            throttle: None,
            never_blocks: false,
            pause: PauseSwitch::default(),
            skipped: SkippedSamples::default(),
            receipts: None,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            waiting_memory: Charge::default(),
            filter,
            filtered_in_recorder: 0,
            key_reader,
            readers: Vec::new(),
            handover: None,
            delivered: Delivered::default(),
            delivered_by_former_readers: Delivered::default(),
            lost_by_former_readers: 0,
            interrupted_writers: InterruptedWriters::default(),
            writer_classes: HashMap::new(),
            last_discovered: None,
            routes: WriterRoutes::default(),
            own_recording: OwnRecording { participant: participant.clone(), mark },
            mismatched_writers: HashSet::new(),
            proxy_writers: HashSet::new(),
            instances: InstanceCache::default(),
            latency: Histogram::default(),
            source_clocks: SourceClocks::new(&info.name, has_rows),
            unsynced: VecDeque::new(),
            disk_latency: Stopwatch::new(Stage::Disk, &info.name),
            spare_batch: Vec::new(),
            already_recorded,
            lost_in_cluster: 0,
            abandoned: 0,
            meta,
            is_meta_replicated: false,
            is_durable: false,
            service_topic: None,
        })
    }

    /// Fails if the filter does not compile for the current type.
    pub(crate) fn check_filter(&self) -> Result<(), CaptureError> {
        self.filter.check(&self.bus_topic, self.ty.as_ref())
    }

    /// Whether samples wait for their type or node, or for the end of a pause or a handover.
    pub(crate) fn holds_samples(&self) -> bool {
        !self.waiting.is_empty() || self.skipped.has_latched() || self.handover.is_some()
    }

    fn has_rows(&self) -> bool {
        self.store_id.is_none()
    }

    /// Whether every sample becomes a row, with no option that drops some. Only such a topic can
    /// give receipts.
    pub(crate) fn keeps_every_row(&self) -> bool {
        self.has_rows() && !self.filter.is_set() && self.throttle.is_none() && !self.never_blocks
    }

    pub(crate) fn enable_receipts(&mut self) {
        self.receipts = Some(TopicReceipts::default());
    }

    /// Begins receipts for new writers, and ends them for those that have left. Call it after
    /// [`Self::create_readers`], since only a writer with a reader gets any.
    pub(crate) fn address_receipts(&mut self, writers: &[EndpointInfo], store: &Store) {
        let Some(receipts) = &mut self.receipts else { return };
        let with_reader: Vec<&EndpointInfo> = writers
            .iter()
            .filter(|writer| self.writer_classes.contains_key(&writer.guid))
            .collect();
        receipts.set_writers(&with_reader, store.keeps_events(&self.table));
    }

    /// The topic's receipts, and whether the recorder has finished with all samples that it has
    /// received.
    pub(crate) fn receipts(&mut self) -> Option<(&mut TopicReceipts, bool)> {
        let finished = self.stats.recorded + self.stats.rejected + self.lost_in_cluster;
        let is_idle = finished >= self.stats.received;
        Some((self.receipts.as_mut()?, is_idle))
    }
}
