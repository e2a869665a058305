//! The recordings of a bridge: the one that it writes, and the one that it backfills from.
//!
//! The bridge records in rounds: it passes batches to [`Recording::keep`], then calls
//! [`Recording::sync`]. After a failure or a restart it passes samples again, so [`BridgeRecorder`]
//! looks them up in the recording to store each only once.
//!
//! A writer has an [`Origin`] in its QoS if it republishes the samples of another site.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tidewire_bridge::{Failure, Past, Recording, Topic};
use tidewire_bus::origin::{Origin, point_of_key};
use tidewire_idl::{Guid, InstanceState, KeyReader, Sample};
use tidewire_qos::Qos;
use tidewire_store::tables::Retention;
use tidewire_store::{Scan, Store, StoreError, StoreOptions, StoreReader, TopicId, TopicMeta};

use crate::base::{edition, shards};

/// How many samples of a backfill are handed to the bridge at a time.
const BATCH_SAMPLES: usize = 256;

/// Records the forwarded samples, with their original writers, sequence numbers, times and
/// collection points.
pub struct BridgeRecorder {
    store: Arc<Store>,
    /// A snapshot of the recording from the start of this round, opened on first use.
    round_reader: Option<StoreReader>,
    /// Topics whose last batch had duplicates. More may follow: a bridge with a new log receives
    /// again all that other sites still have.
    topics_with_duplicates: HashSet<String>,
}

/// Identifies a sample within its topic.
#[derive(PartialEq, Eq, Hash)]
struct SampleIdentity {
    writer: [u8; 16],
    sequence: u64,
    source_time: i64,
    key: [u8; 16],
    state: u8,
}

impl SampleIdentity {
    fn of(Sample { info, .. }: &Sample) -> Self {
        Self {
            writer: info.writer.0,
            sequence: info.sequence,
            source_time: info.source_time,
            key: info.key.0,
            state: info.state as u8,
        }
    }
}

impl BridgeRecorder {
    pub fn open(dir: &Path, keep: Retention) -> anyhow::Result<Self> {
        shards::refuse_share(dir, "record into another folder")?;
        let tier = edition::current().tier_access(dir)?;
        let store = Store::open_tiered(dir, StoreOptions::default(), tier);
        let store = store.with_context(|| format!("cannot record into {}", dir.display()))?;
        store.configure_rollups(&[], Some(keep))?;
        Ok(Self {
            store: Arc::new(store),
            round_reader: None,
            topics_with_duplicates: HashSet::new(),
        })
    }

    pub fn store(&self) -> Arc<Store> {
        self.store.clone()
    }

    /// Closes the store, unless it is still shared.
    pub fn close(self) -> anyhow::Result<()> {
        if let Some(store) = Arc::into_inner(self.store) {
            store.close()?;
        }
        Ok(())
    }

    /// Registers a topic with the QoS and the origin of these samples' writers.
    fn register(&self, topic: &Topic, samples: &[Sample]) -> Result<TopicId, StoreError> {
        let mut meta = self.store.with_known_offers(TopicMeta {
            keyed: topic.keyed,
            descriptor: topic.descriptor.clone(),
            ..TopicMeta::raw(&*topic.name, &*topic.type_name)
        });
        let mut writers: HashSet<Guid> = HashSet::new();
        for Sample { info, .. } in samples {
            let is_new_writer = writers.insert(info.writer);
            if !is_new_writer {
                continue;
            }
            let mut qos = topic.qos.clone();
            if let Some(origin) = Origin::of(&qos) {
                Origin { point: info.point.to_string(), ..origin }.announce(&mut qos);
            }
            meta.add_writer(info.writer, &qos);
        }
        self.store.register_topic(&meta)
    }

    /// The recorded samples of a topic in the time range of `samples`.
    fn recorded_near(
        &mut self,
        topic: &str,
        samples: &[Sample],
    ) -> Result<HashSet<SampleIdentity>, StoreError> {
        let mut known = HashSet::new();
        if !self.store.has_topic(topic) {
            return Ok(known);
        }
        let reader = match &mut self.round_reader {
            Some(reader) => reader,
            unopened => {
                self.store.sync()?;
                unopened.insert(self.store.reader_without_peers()?)
            }
        };
        if !reader.topics().iter().any(|summary| summary.meta.name == topic && summary.samples > 0)
        {
            return Ok(known);
        }

        let times: BTreeSet<i64> = samples.iter().map(|sample| sample.info.source_time).collect();
        let start = times.first().copied();
        let end = times.last().and_then(|last| last.checked_add(1));
        for chunk in reader.scan(&Scan { start, end, ..Scan::topic(topic) })? {
            let read = chunk.and_then(|chunk| {
                let header = chunk.header();
                // A chunk is decoded only if one of the times falls into it.
                let is_near = times.range(header.min_time..=header.max_time).next().is_some();
                if is_near { chunk.samples() } else { Ok(Vec::new()) }
            });
            match read {
                // Damaged samples count as missing, and are recorded again.
                Err(StoreError::Damaged { .. }) => {}
                read => known.extend(read?.iter().map(SampleIdentity::of)),
            }
        }
        Ok(known)
    }

    /// `may_have` is the bridge's warning that some of the samples may be recorded already.
    fn append(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        let had_duplicates = self.topics_with_duplicates.remove(&topic.name);
        let known = if had_duplicates || may_have {
            self.recorded_near(&topic.name, samples)?
        } else {
            HashSet::new()
        };
        let is_duplicate =
            |sample: &Sample| !known.is_empty() && known.contains(&SampleIdentity::of(sample));
        if samples.iter().any(is_duplicate) {
            self.topics_with_duplicates.insert(topic.name.clone());
        }

        let id = self.register(topic, samples)?;
        self.store.note_arrival(&topic.name, samples);
        let key = topic.descriptor.as_ref().and_then(KeyReader::new);
        for sample in samples.iter().filter(|sample| !is_duplicate(sample)) {
            // As in a recorder, the key's `point` takes precedence over the name of the writer's
            // participant.
            let point = key.as_ref().and_then(|key| match sample.info.state {
                InstanceState::Alive => key.point(&sample.payload).ok()?,
                _ => key.point_of_key(&sample.payload).ok()?,
            });
            let mut sample = sample.clone();
            if let Some(point) = point {
                sample.info.point = point_of_key(&sample.info.point, &point).into();
            }
            self.store.append(id, &sample)?;
        }
        Ok(())
    }
}

impl Recording for BridgeRecorder {
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        let outcome = self.append(topic, samples, may_have);
        if outcome.is_err() {
            // The round begins again after a failure.
            self.round_reader = None;
        }
        outcome
    }

    fn sync(&mut self) -> Result<(), Failure> {
        self.round_reader = None;
        self.store.sync()?;
        Ok(())
    }
}

/// A recording of this site that another process writes. It supplies the samples that were written
/// while the bridge was down.
pub struct BackfillSource {
    pub dir: PathBuf,
}

impl Past for BackfillSource {
    fn since(
        &mut self,
        time: i64,
        wanted: &dyn Fn(&str) -> bool,
        take: &mut dyn FnMut(&Topic, Vec<Sample>) -> bool,
    ) -> Result<(), Failure> {
        shards::warn_if_share(&self.dir);
        let reader = edition::open_reader(&self.dir)?;
        for summary in reader.topics() {
            let TopicMeta { name, type_name, keyed, descriptor, qos } =
                TopicMeta::clone(&summary.meta);
            if !wanted(&name) || summary.last.is_none_or(|last| last < time) {
                continue;
            }

            // The recording also has samples that came from other sites, which are not sent back.
            let offers = summary.meta.offers();
            let has_origin: Vec<bool> =
                offers.all().iter().map(|qos| Origin::of(qos).is_some()).collect();
            let is_local = |sample: &Sample| {
                has_origin.get(offers.index_of(&sample.info.writer)) != Some(&true)
            };

            let qos = serde_json::from_value(qos).unwrap_or_else(|_| Qos::reliable());
            let topic = Topic { name, type_name, keyed, descriptor, qos };
            let samples = reader.merged_at(&[&topic.name], None, Some(time), None)?;
            let samples = samples.filter_map(|read| match read {
                Ok((_, sample)) => Some(sample),
                Err(error) => {
                    tracing::warn!(
                        "samples of topic {:?} cannot be backfilled: {error}",
                        topic.name
                    );
                    None
                }
            });
            let mut samples = samples.filter(is_local).peekable();
            while samples.peek().is_some() {
                let batch = samples.by_ref().take(BATCH_SAMPLES).collect();
                let wants_more = take(&topic, batch);
                if !wants_more {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
