//! The recordings of a bridge: the one that it writes, and the one that it backfills from.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tidewire_bridge::{Failure, Past, Recording, Topic};
use tidewire_bus::origin::{Origin, point_of_key};
use tidewire_idl::{Guid, InstanceState, KeyReader, Sample, SampleInfo};
use tidewire_qos::Qos;
use tidewire_store::tables::Retention;
use tidewire_store::{Scan, Store, StoreError, StoreOptions, StoreReader, TopicId, TopicMeta};

use crate::base::shards;

const BATCH_SAMPLES: usize = 256;

/// Records the forwarded samples, with their original writers, sequence numbers, times and collection points.
pub struct Recorder {
    store: Arc<Store>,
    /// A snapshot of the recording from the start of this round, opened on first use.
    before: Option<StoreReader>,
    /// Topics whose last batch had duplicates. More may follow: a bridge with a new log receives again all that other sites still have.
    repeating: HashSet<String>,
}

/// Identifies a sample within its topic.
type Identity = ([u8; 16], u64, i64, [u8; 16], u8);

fn identity(info: &SampleInfo) -> Identity {
    (info.writer.0, info.sequence, info.source_time, info.key.0, info.state as u8)
}

impl Recorder {
    pub fn open(dir: &Path, keep: Retention) -> anyhow::Result<Self> {
        shards::refuse_share(dir, "record into another folder")?;
        let store = Store::open(dir, StoreOptions::default());
        let store = store.with_context(|| format!("cannot record into {}", dir.display()))?;
        store.configure_rollups(&[], Some(keep))?;
        Ok(Self { store: Arc::new(store), before: None, repeating: HashSet::new() })
    }

    pub fn store(&self) -> Arc<Store> {
        self.store.clone()
    }

    pub fn close(self) -> anyhow::Result<()> {
        Ok(Arc::into_inner(self.store).map_or(Ok(()), Store::close)?)
    }

    /// Registers a topic with the QoS and the origin of these samples' writers.
    fn register(&self, topic: &Topic, samples: &[Sample]) -> Result<TopicId, StoreError> {
        let mut meta = self.store.with_known_offers(TopicMeta {
            keyed: topic.keyed,
            descriptor: topic.descriptor.clone(),
            ..TopicMeta::raw(&*topic.name, &*topic.type_name)
        });
        let mut writers: HashSet<Guid> = HashSet::new();
        for info in samples.iter().map(|it| &it.info).filter(|info| writers.insert(info.writer)) {
            let mut qos = topic.qos.clone();
            if let Some(origin) = Origin::of(&qos) {
                Origin { point: info.point.to_string(), ..origin }.announce(&mut qos);
            }
            meta.add_writer(info.writer, &qos);
        }
        self.store.register_topic(&meta)
    }

    /// The recorded samples of a topic in the time range of `samples`.
    fn known(&mut self, topic: &str, samples: &[Sample]) -> Result<HashSet<Identity>, StoreError> {
        let mut known = HashSet::new();
        if !self.store.has_topic(topic) {
            return Ok(known);
        }
        let reader = match &mut self.before {
            Some(reader) => reader,
            none => {
                self.store.sync()?;
                none.insert(StoreReader::open(self.store.dir())?)
            }
        };
        if !reader.topics().iter().any(|it| it.meta.name == topic && it.samples > 0) {
            return Ok(known);
        }
        let times: BTreeSet<i64> = samples.iter().map(|sample| sample.info.source_time).collect();
        let (start, end) =
            (times.first().copied(), times.last().and_then(|last| last.checked_add(1)));
        for chunk in reader.scan(&Scan { start, end, ..Scan::topic(topic) })? {
            let read = chunk.and_then(|chunk| {
                let header = chunk.header();
                let is_near = times.range(header.min_time..=header.max_time).next().is_some();
                if is_near { chunk.samples() } else { Ok(Vec::new()) }
            });
            match read {
                // Damaged samples count as missing, and are recorded again.
                Err(StoreError::Damaged { .. }) => {}
                read => known.extend(read?.iter().map(|sample| identity(&sample.info))),
            }
        }
        Ok(known)
    }

    fn append(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        let may_have = self.repeating.remove(&topic.name) || may_have;
        let known = if may_have { self.known(&topic.name, samples)? } else { HashSet::new() };
        if samples.iter().any(|it| !known.is_empty() && known.contains(&identity(&it.info))) {
            self.repeating.insert(topic.name.clone());
        }
        let id = self.register(topic, samples)?;
        let key = topic.descriptor.as_ref().and_then(KeyReader::new);
        for sample in
            samples.iter().filter(|it| known.is_empty() || !known.contains(&identity(&it.info)))
        {
            // As in a recorder, the key's `point` takes precedence over the name of the writer's participant.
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

impl Recording for Recorder {
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        // The round begins again after a failure.
        self.append(topic, samples, may_have).inspect_err(|_| self.before = None)
    }

    fn sync(&mut self) -> Result<(), Failure> {
        self.before = None;
        Ok(self.store.sync().map(drop)?)
    }
}

/// The folder of a recording that a recorder writes.
pub struct Recorded(pub PathBuf);

impl Past for Recorded {
    fn since(
        &mut self,
        time: i64,
        wanted: &dyn Fn(&str) -> bool,
        take: &mut dyn FnMut(&Topic, Vec<Sample>) -> bool,
    ) -> Result<(), Failure> {
        shards::warn_if_share(&self.0);
        let reader = StoreReader::open(&self.0)?;
        for summary in reader.topics() {
            let TopicMeta { name, type_name, keyed, descriptor, qos } =
                TopicMeta::clone(&summary.meta);
            if !wanted(&name) || summary.last.is_none_or(|last| last < time) {
                continue;
            }
            let offers = summary.meta.offers();
            let has_origin: Vec<bool> =
                offers.all().iter().map(|qos| Origin::of(qos).is_some()).collect();
            let is_local = |sample: &Sample| {
                has_origin.get(offers.index_of(&sample.info.writer)) != Some(&true)
            };
            let qos = serde_json::from_value(qos).unwrap_or_else(|_| Qos::reliable());
            let topic = Topic { name, type_name, keyed, descriptor, qos };
            let warn = |error: &StoreError| {
                tracing::warn!("samples of topic {:?} cannot be backfilled: {error}", topic.name)
            };
            let samples = reader.merged_at(&[&topic.name], None, Some(time), None)?;
            let samples = samples.filter_map(|read| Some(read.inspect_err(warn).ok()?.1));
            let mut samples = samples.filter(is_local).peekable();
            while samples.peek().is_some() {
                if !take(&topic, samples.by_ref().take(BATCH_SAMPLES).collect()) {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}
