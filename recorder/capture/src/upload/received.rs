//! Stores the samples that have crossed a bridge live, each once, with their original writers,
//! sequence numbers and times.
//!
//! A bridge works in rounds: it passes batches, and then has them synced. After a failure or a
//! restart it passes some again, which are then looked up in the recording.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};
use tidewire_bus::origin::{Origin, point_of_key};
use tidewire_idl::{Guid, InstanceState, KeyReader, Sample, TypeDescriptor};
use tidewire_qos::Qos;
use tidewire_store::{Store, StoreError, StoreReader, TopicId, TopicMeta};

use super::duplicates::StoredSamples;
use super::import::known_type;

/// A topic with the name and the [`Origin`] that it has on this site's bus.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReceivedTopic {
    pub name: String,
    pub type_name: String,
    pub keyed: bool,
    pub descriptor: Option<TypeDescriptor>,
    pub qos: Qos,
}

#[derive(Default)]
pub struct ReceivedSamples {
    /// A snapshot of the recording from the start of this round, opened on first use.
    round_reader: Option<StoreReader>,
    /// The topics, each with a site, whose last batch was stored and had no duplicate. After one
    /// that had, more may follow: a bridge with a new log receives again all that other sites
    /// still have.
    caught_up: HashSet<(String, Option<String>)>,
}

impl ReceivedSamples {
    /// `may_have` is the bridge's warning that some of the samples may be recorded already.
    ///
    /// # Errors
    /// The store takes no samples now. The round has to begin again.
    pub fn append(
        &mut self,
        store: &Store,
        topic: &ReceivedTopic,
        samples: Vec<Sample>,
        may_have: bool,
    ) -> Result<(), StoreError> {
        let outcome = self.append_new(store, topic, samples, may_have);
        if outcome.is_err() {
            *self = Self::default();
        }
        outcome
    }

    /// Ends the round, and returns once its samples are on disk.
    ///
    /// # Errors
    /// Those of [`Self::append`].
    pub fn sync(&mut self, store: &Store) -> Result<(), StoreError> {
        self.round_reader = None;
        store.sync().map(drop).inspect_err(|_| self.caught_up.clear())
    }

    fn append_new(
        &mut self,
        store: &Store,
        topic: &ReceivedTopic,
        mut samples: Vec<Sample>,
        may_have: bool,
    ) -> Result<(), StoreError> {
        let id = register(store, topic, &samples)?;
        take_points_from_keys(topic, &mut samples);

        let source = (topic.name.clone(), Origin::of(&topic.qos).map(|origin| origin.site));
        let offered = samples.len();
        if !self.caught_up.remove(&source) || may_have {
            let mut stored = self.stored_near(store, &topic.name, &samples)?;
            samples.retain(|sample| !stored.claim(sample));
        }
        if samples.len() == offered {
            self.caught_up.insert(source);
        }

        store.note_arrival(&topic.name, &samples);
        for sample in &samples {
            match store.append(id, sample) {
                Err(error @ StoreError::TooLarge { .. }) => {
                    tracing::warn!(%error, topic = topic.name, "a sample is not recorded");
                }
                appended => drop(appended?),
            }
        }
        Ok(())
    }

    fn stored_near(
        &mut self,
        store: &Store,
        topic: &str,
        samples: &[Sample],
    ) -> Result<StoredSamples, StoreError> {
        let reader = match &mut self.round_reader {
            Some(reader) => reader,
            unopened => {
                store.sync()?;
                unopened.insert(store.reader_without_peers()?)
            }
        };
        match StoredSamples::read(reader, topic, samples) {
            // The topic was registered in this round.
            Err(StoreError::UnknownTopic { .. }) => Ok(StoredSamples::default()),
            stored => stored,
        }
    }
}

/// Registers a topic with the QoS and the origin of these samples' writers.
fn register(
    store: &Store,
    topic: &ReceivedTopic,
    samples: &[Sample],
) -> Result<TopicId, StoreError> {
    let mut meta = store.with_known_offers(TopicMeta {
        keyed: topic.keyed,
        descriptor: topic
            .descriptor
            .clone()
            .or_else(|| known_type(store, &topic.name, &topic.type_name)),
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
    store.register_topic(&meta)
}

/// As in a recorder, the key's `point` takes precedence over the name of the writer's participant.
fn take_points_from_keys(topic: &ReceivedTopic, samples: &mut [Sample]) {
    let Some(key) = topic.descriptor.as_ref().and_then(KeyReader::new) else { return };
    for Sample { info, payload } in samples {
        let point = match info.state {
            InstanceState::Alive => key.point(payload),
            _ => key.point_of_key(payload),
        };
        if let Ok(Some(point)) = point {
            info.point = point_of_key(&info.point, &point).into();
        }
    }
}
