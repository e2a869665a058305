//! The topics and series of an open store, and the catalog records that wait for the next group
//! commit.
//!
//! A *series* is the samples of one topic from one collection point. Each change updates the
//! catalog in memory and queues a record, which the commit thread writes before the samples that
//! need it. The catalog also reserves *seqs*, the sequence numbers of the journal.

use std::collections::HashMap;
use std::sync::Arc;

use super::block::by_instance::BlockLimit;
use super::block::plan::Plan;
use super::block::rows::OpenBlock;
use crate::base::StoreError;
use crate::catalog::{Catalog, Named, SeriesMeta, TopicId, TopicMeta, put_topic};
use crate::journal::record;

/// Seqs are reserved in the catalog in steps of this many, one fdatasync each.
const SEQS_PER_RESERVATION: u64 = 1 << 24;

/// A topic of an open store, with its statistics since the opening.
#[derive(Debug)]
pub struct Topic {
    pub meta: Arc<TopicMeta>,
    /// How payloads are split into columns, if the type allows it.
    pub plan: Option<Arc<Plan>>,
    /// The id of the series at each collection point.
    pub series: HashMap<Arc<str>, u32>,
    pub samples: u64,
    pub payload_bytes: u64,
}

impl Topic {
    fn new(meta: Arc<TopicMeta>) -> Self {
        let plan = meta.descriptor.as_ref().and_then(Plan::new).map(Arc::new);
        Self { meta, plan, series: Default::default(), samples: 0, payload_bytes: 0 }
    }

    fn has_keys(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| !plan.keys().is_empty())
    }
}

/// The catalog's part of the engine state.
#[derive(Debug)]
pub struct Topics {
    topics: Vec<Topic>,
    catalog: Catalog,
    /// Catalog records that are not written yet.
    pending: Vec<u8>,
}

impl Topics {
    pub fn new(catalog: Catalog) -> Self {
        let mut topics: Vec<Topic> = catalog.topics.iter().cloned().map(Topic::new).collect();
        for (id, series) in (0..).zip(&catalog.series) {
            if let Some(topic) = topics.get_mut(series.topic.0 as usize) {
                topic.series.insert(series.point.clone(), id);
            }
        }
        Self { topics, catalog, pending: Vec::new() }
    }

    /// The topics in the order of their ids.
    pub fn all(&self) -> &[Topic] {
        &self.topics
    }

    pub fn meta(&self, topic: u32) -> Option<Arc<TopicMeta>> {
        self.topics.get(topic as usize).map(|topic| topic.meta.clone())
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// Adds or updates a topic. With another type, the same name gets another id. Returns the id,
    /// and whether the catalog has changed.
    pub fn register(&mut self, meta: &TopicMeta) -> (TopicId, bool) {
        let Some(id) = self.find(meta) else { return (self.add(meta), true) };

        let known = &self.topics[id].meta;
        let is_unchanged = known.same_type(meta) && known.qos == meta.qos;
        if !is_unchanged {
            self.update(id, meta);
        }
        (TopicId(id as u32), !is_unchanged)
    }

    /// The id of the known topic that `meta` describes.
    fn find(&self, meta: &TopicMeta) -> Option<usize> {
        if let Some(id) = self.topics.iter().position(|topic| topic.meta.same_type(meta)) {
            return Some(id);
        }

        // A topic whose type was lost with the catalog gets it back, unless it had several types.
        let mut untyped =
            self.topics.iter().enumerate().filter(|(_, topic)| {
                topic.meta.name == meta.name && topic.meta.type_name.is_empty()
            });
        let (id, _) = untyped.next()?;
        if untyped.next().is_some() { None } else { Some(id) }
    }

    fn add(&mut self, meta: &TopicMeta) -> TopicId {
        let id = self.topics.len() as u32;
        let meta = Arc::new(meta.clone());
        put_topic(&mut self.pending, id, &meta);
        self.catalog.topics.push(meta.clone());
        self.topics.push(Topic::new(meta));
        TopicId(id)
    }

    /// Replaces the description of a topic, which keeps its series and its statistics.
    fn update(&mut self, id: usize, meta: &TopicMeta) {
        let meta = Arc::new(meta.clone());
        put_topic(&mut self.pending, id as u32, &meta);
        self.topics[id].plan = Topic::new(meta.clone()).plan;
        self.topics[id].meta = meta.clone();
        self.catalog.topics[id] = meta;
    }

    /// The series of a topic at a collection point. Creates it if it is new.
    pub fn series_at(&mut self, topic: TopicId, point: &Arc<str>) -> Result<u32, StoreError> {
        let Some(known) = self.topics.get_mut(topic.0 as usize) else {
            return Err(StoreError::UnknownTopicId(topic.0));
        };
        if let Some(series) = known.series.get(point) {
            return Ok(*series);
        }

        let series = self.catalog.series.len() as u32;
        known.series.insert(point.clone(), series);
        record::put_series(&mut self.pending, series, topic.0, point);
        self.catalog.series.push(SeriesMeta { topic, point: point.clone() });
        Ok(series)
    }

    /// Adds to the statistics of a topic.
    pub fn count(&mut self, topic: TopicId, samples: u64, payload_bytes: u64) -> &Topic {
        let topic = &mut self.topics[topic.0 as usize];
        topic.samples += samples;
        topic.payload_bytes += payload_bytes;
        topic
    }

    pub fn of_series(&self, series: u32) -> Option<&Topic> {
        let TopicId(topic) = self.catalog.series.get(series as usize)?.topic;
        self.topics.get(topic as usize)
    }

    /// The limit to which a block grows if it is to be ordered by instance, which means by key.
    /// Returns `None` if there are too many series for that.
    pub fn grown_limit(&self, block_bytes: usize) -> Option<BlockLimit> {
        let keyed = self.topics.iter().filter(|topic| topic.has_keys());
        BlockLimit::grown(block_bytes, keyed.map(|topic| topic.series.len()).sum())
    }

    /// The limit to which a block of the ordinary size grows on, if it `is_worth` ordering by
    /// instance.
    pub fn grow(
        &self,
        rows: &OpenBlock,
        block_bytes: usize,
        is_worth: fn(&OpenBlock, &Plan) -> bool,
    ) -> Option<BlockLimit> {
        let plan = self.of_series(rows.series)?.plan.as_ref()?;
        if is_worth(rows, plan) { self.grown_limit(block_bytes) } else { None }
    }

    /// The topic name of a series.
    pub fn name_of(&self, series: u32) -> String {
        self.of_series(series).map_or("(lost topic)", |topic| &topic.meta.name).to_owned()
    }

    /// A series as the directory of a sample file names it.
    pub fn named(&self, id: u32) -> Named {
        let meta = &self.catalog.series[id as usize];
        let name = self.of_series(id).map_or("", |topic| &topic.meta.name);
        Named { id, topic: meta.topic.0, name: name.to_owned(), point: meta.point.to_string() }
    }

    /// Makes sure that no seq up to `last` is assigned again after the next opening.
    pub fn reserve_seqs(&mut self, last: u64) {
        if last > self.catalog.reserved {
            self.catalog.reserved = last + SEQS_PER_RESERVATION;
            record::put_reserve(&mut self.pending, self.catalog.reserved);
        }
    }

    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Hands the queued catalog records to the commit thread.
    pub fn take_pending(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.pending)
    }
}
