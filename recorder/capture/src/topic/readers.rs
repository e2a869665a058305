//! Creates the readers of a recorded topic.
//!
//! No single reader gets the most from every writer: a RELIABLE one does not match a BEST_EFFORT
//! writer, and a BEST_EFFORT one loses samples that a RELIABLE writer would repeat. So writers are
//! grouped into *classes* by the policies that decide a match, and each class gets a reader.

use std::sync::Arc;

use tidewire_bus::qos_class::QosClass;
use tidewire_bus::{BusError, EndpointInfo, Participant, RawReader, Spared};
use tidewire_idl::Guid;
use tidewire_qos::{Durability, Profile, Qos};

use super::filter::ContentFilter;
use super::handover::Handover;
use super::{NO_CUTOFF, TopicRecorder};
use crate::durable::DurableTopic;
use crate::error::CaptureError;

/// The reader for one class of writers.
pub(super) struct ClassReader {
    class: QosClass,
    /// The version of the type that it announces, if that is not the topic's own.
    version: Option<usize>,
    pub reader: RawReader,
}

impl TopicRecorder {
    /// Creates a reader for every class of writers that has none yet. With a `profile`, all writers
    /// share one reader with that profile's QoS.
    pub(crate) fn create_readers(
        &mut self,
        writers: &[EndpointInfo],
        participant: &Participant,
        profile: Option<&Profile>,
    ) -> Result<(), CaptureError> {
        let profile_qos = profile.map(|profile| profile.reader_qos(&self.bus_topic.name));
        self.stats.writers = writers.len();
        self.own_recording.participant = participant.clone();

        for writer in writers {
            if !self.has_type_name_of(writer) {
                continue;
            }
            self.note_durability(&writer.qos);

            let class = QosClass::of(profile_qos.as_ref().unwrap_or(&writer.qos));
            // DDS may not match a writer with a reader of another version.
            let version = match self.routes.chosen_readers.get(&writer.guid) {
                Some(chosen) => *chosen,
                None => self.routes.version_of(&writer.guid),
            };
            if !self.readers.iter().any(|reader| reader.class == class && reader.version == version)
            {
                let qos = profile_qos.clone().unwrap_or_else(|| class.request());
                let reader = self
                    .create_reader(&participant.for_readers_of(writers), &qos, version)
                    .map_err(|source| self.reader_error(source))?;
                self.readers.push(ClassReader { class: class.clone(), version, reader });
            }

            let is_new = self.writer_classes.insert(writer.guid, class).is_none();
            if is_new && is_proxy(&writer.guid, participant) {
                self.proxy_writers.insert(writer.guid);
            }
            for ClassReader { reader, .. } in &self.readers {
                reader.prepare_for(writer).map_err(|source| self.reader_error(source))?;
            }
        }
        Ok(())
    }

    fn reader_error(&self, source: BusError) -> CaptureError {
        CaptureError::Reader { topic: self.bus_topic.name.clone(), source }
    }

    /// Notes whether a writer keeps samples for late joiners, or expects a durability service to.
    fn note_durability(&mut self, offered: &Qos) {
        self.is_durable |= offered.durability > Durability::Volatile;
        if self.service_topic.is_none() && offered.durability > Durability::TransientLocal {
            self.service_topic = Some(Arc::new(DurableTopic {
                name: self.bus_topic.name.clone(),
                type_name: self.bus_topic.type_name.clone(),
                knows_instances: !self.bus_topic.keyed || self.key_reader.is_some(),
                offered: Arc::new(offered.clone()),
            }));
        }
    }

    fn create_reader(
        &self,
        participant: &Participant,
        qos: &Qos,
        version: Option<usize>,
    ) -> Result<RawReader, BusError> {
        let topic = &self.bus_topic;
        let ty = version.map(|version| &self.routes.versions[version].ty).or(self.ty.as_ref());
        let reader = match (ty, &self.filter) {
            (Some(ty), ContentFilter::InReaders { expression }) => {
                participant.raw_reader_filtered(topic, ty, qos, expression, &[])?
            }
            (Some(ty), _) => participant.raw_reader_of(topic, ty, qos)?,
            (None, _) => participant.raw_reader(topic, qos)?,
        };

        // A slow disk must not stall a robot, so a reader that is behind drops the samples of
        // "spared" writers instead of blocking them. Writers that get receipts are never spared: a
        // receipt would cover the samples that were dropped before it.
        if self.never_blocks {
            reader.spare(Spared::All)?;
        } else if self.receipts.is_none() {
            reader.spare(Spared::KeepLast)?;
        }
        Ok(reader)
    }

    /// Whether a writer's samples are recorded from this one of `readers`.
    ///
    /// A reader that requests less also matches the writers of stronger classes. To record each
    /// sample once, only the reader of the writer's own class counts.
    pub(super) fn is_reader_for(
        &mut self,
        readers: &[ClassReader],
        index: usize,
        writer: &Guid,
    ) -> bool {
        let ClassReader { class, version, .. } = &readers[index];
        if readers.len() == 1 && version.is_none() {
            return true;
        }
        let known_class = self.writer_classes.get(writer);
        // A writer that is not discovered yet may have its sample in any reader that it matches. The
        // weakest one is certain to have it.
        let own_class =
            known_class.unwrap_or_else(|| &readers[weakest_reader(readers).unwrap_or(0)].class);
        if class != own_class {
            return false;
        }

        let chosen_readers = &mut self.routes.chosen_readers;
        if let Some(chosen) = chosen_readers.get(writer) {
            return chosen == version;
        }
        if known_class.is_some() && self.routes.version_of(writer).is_none() {
            return version.is_none();
        }
        self.routes.chosen_readers.insert(*writer, *version);
        true
    }

    /// Lets the next [`Self::create_readers`] make new readers, which take over from the present ones.
    pub(crate) fn begin_handover(&mut self) {
        self.end_handover(NO_CUTOFF);
        self.handover = Some(Handover::new(std::mem::take(&mut self.readers)));
    }

    /// The readers whose losses count.
    pub(super) fn recorded_readers(&self) -> &[ClassReader] {
        self.handover.as_ref().map_or(&self.readers, |handover| &handover.former_readers)
    }
}

/// The index of the first reader that the writers of all classes match.
fn weakest_reader(readers: &[ClassReader]) -> Option<usize> {
    readers
        .iter()
        .position(|candidate| readers.iter().all(|other| other.class.serves(&candidate.class)))
}

/// Whether a writer stands for another one, and announces the collection point of that original.
fn is_proxy(writer: &Guid, participant: &Participant) -> bool {
    participant.origin_of(writer).is_some_and(|origin| !origin.point.is_empty())
}
