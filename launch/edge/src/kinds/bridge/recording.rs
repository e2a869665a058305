//! The recordings of a bridge: the one that it writes or hands samples to, and the one that it
//! backfills from.
//!
//! A writer has an [`Origin`] in its QoS if it republishes the samples of another site.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tidewire_bridge::{Failure, Past, Recording, Topic};
use tidewire_bus::origin::Origin;
use tidewire_capture::upload::{HandOver, ReceivedSamples, ReceivedTopic};
use tidewire_idl::Sample;
use tidewire_qos::Qos;
use tidewire_store::tables::Retention;
use tidewire_store::{Store, StoreOptions, TopicMeta};

use crate::base::{edition, shards};

/// How many samples of a backfill are handed to the bridge at a time.
const BATCH_SAMPLES: usize = 256;

/// Records the forwarded samples, with their original writers, sequence numbers, times and
/// collection points.
pub struct BridgeRecorder {
    store: Arc<Store>,
    received: ReceivedSamples,
}

impl BridgeRecorder {
    pub fn open(dir: &Path, keep: Retention) -> anyhow::Result<Self> {
        shards::refuse_share(dir, "record into another folder")?;
        let tier = edition::current().tier_access(dir)?;
        let store = Store::open_tiered(dir, StoreOptions::default(), tier);
        let store = store.with_context(|| format!("cannot record into {}", dir.display()))?;
        store.configure_rollups(&[], Some(keep))?;
        Ok(Self { store: Arc::new(store), received: ReceivedSamples::default() })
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
}

impl Recording for BridgeRecorder {
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        Ok(self.received.append(&self.store, &as_received(topic), samples.to_vec(), may_have)?)
    }

    fn sync(&mut self) -> Result<(), Failure> {
        Ok(self.received.sync(&self.store)?)
    }

    fn abort(&mut self) {
        self.received = ReceivedSamples::default();
    }
}

/// Passes the samples to the process that writes the recording.
pub struct HandingOver<'a>(pub HandOver<'a>);

impl Recording for HandingOver<'_> {
    fn keep(&mut self, topic: &Topic, samples: &[Sample], may_have: bool) -> Result<(), Failure> {
        Ok(self.0.append(as_received(topic), samples, may_have)?)
    }

    fn sync(&mut self) -> Result<(), Failure> {
        Ok(self.0.sync()?)
    }

    fn abort(&mut self) {
        self.0.abort();
    }
}

fn as_received(topic: &Topic) -> ReceivedTopic {
    let Topic { name, type_name, keyed, descriptor, qos } = topic.clone();
    ReceivedTopic { name, type_name, keyed, descriptor, qos }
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
