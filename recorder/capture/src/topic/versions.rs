//! Records the writers of a topic that do not go the usual way.
//!
//! A writer may have another *version* of the topic's type, as during a staged update. The store has
//! a registration for each version, so each sample is read with its own type. And the recording may
//! have a writer's samples anyway, if the writer announces its [`RecordingMark`].

use std::collections::{HashMap, HashSet};

use tidewire_bus::origin::{Origin, RecordingMark};
use tidewire_bus::{EndpointInfo, Participant};
use tidewire_idl::{Guid, KeyReader, TypeHandle};
use tidewire_store::{Store, TopicId, TopicMeta};

use super::TopicRecorder;
use crate::error::CaptureError;

pub(super) struct TypeVersion {
    pub store_id: TopicId,
    pub ty: TypeHandle,
    pub key_reader: Option<KeyReader>,
}

/// How the samples of an unusual writer are recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriterRoute {
    /// With the type at this index of [`WriterRoutes::versions`].
    Version(usize),
    /// Its node is still asked for its version.
    AwaitsType,
    /// Not from the bus: its bridge hands them over.
    HandedOver,
    /// Not at all: it replays what the recording has as the history of other sites.
    Replayed,
}

#[derive(Default)]
pub(super) struct WriterRoutes {
    pub versions: Vec<TypeVersion>,
    routes: HashMap<Guid, WriterRoute>,
    /// The writers whose first sample has arrived, and the last of them to deliver.
    delivering: HashSet<Guid>,
    last_writer: Option<Guid>,
    /// The readers of two versions may both match a writer. It is recorded from the one that has
    /// delivered first, which is named by its version here.
    pub chosen_readers: HashMap<Guid, Option<usize>>,
    /// Registrations of versions that the cluster has not got yet.
    pub unreplicated: Vec<TopicMeta>,
}

impl WriterRoutes {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.routes.is_empty()
    }

    #[inline]
    pub fn of(&self, writer: &Guid) -> Option<WriterRoute> {
        if self.is_empty() { None } else { self.routes.get(writer).copied() }
    }

    pub fn version_of(&self, writer: &Guid) -> Option<usize> {
        match self.of(writer)? {
            WriterRoute::Version(version) => Some(version),
            _ => None,
        }
    }

    pub fn has_delivered(&self, writer: &Guid) -> bool {
        self.delivering.contains(writer)
    }
}

/// Tells the writers whose samples a recording has anyway.
pub(super) struct OwnRecording {
    /// It follows the recorder to another network.
    pub participant: Participant,
    /// `None` if no bridge can hand samples over to the recording, as in a cluster.
    pub mark: Option<RecordingMark>,
}

impl TopicRecorder {
    /// Looks at a writer when its first sample arrives, which may be before its discovery.
    #[inline]
    pub(super) fn note_delivery(&mut self, writer: Guid) {
        if self.routes.last_writer.replace(writer) != Some(writer)
            && self.routes.delivering.insert(writer)
        {
            self.route_if_recorded_anyway(writer);
        }
    }

    #[cold]
    fn route_if_recorded_anyway(&mut self, writer: Guid) {
        let Some(route) = self.route_by_origin(&writer) else { return };
        let is_first = !self.routes.routes.values().any(|known| *known == route);
        if route == WriterRoute::Replayed && is_first {
            tracing::warn!(
                "a replay of topic \"{}\" is not recorded, since it would double the history: record it into another folder",
                self.stats.topic
            );
        }
        self.routes.routes.insert(writer, route);
    }

    /// The route of a writer whose samples the recording has anyway.
    pub(super) fn route_by_origin(&self, writer: &Guid) -> Option<WriterRoute> {
        let OwnRecording { participant, mark } = &self.own_recording;
        let is_replay = participant.origin_of(writer)?.site.is_empty();
        let is_marked = mark.is_some() && participant.recording_of(writer) == *mark;
        if is_replay {
            (is_marked || self.is_from_other_sites()).then_some(WriterRoute::Replayed)
        } else {
            is_marked.then_some(WriterRoute::HandedOver)
        }
    }

    /// Whether the recording has got this topic through a bridge.
    fn is_from_other_sites(&self) -> bool {
        let Some(meta) = &self.meta else { return false };
        let offers = meta.offers();
        offers.all().iter().filter_map(Origin::of).any(|origin| !origin.site.is_empty())
    }

    /// Whether a writer's version has yet to be found. Only a topic without a filter can have
    /// several, since that is compiled for one type.
    pub(crate) fn lacks_version_of(&self, writer: &EndpointInfo) -> bool {
        self.meta.is_some()
            && !self.filter.is_set()
            && self.has_type_name_of(writer)
            && matches!(self.routes.of(&writer.guid), None | Some(WriterRoute::AwaitsType))
    }

    pub(crate) fn awaits_version_of(&self, writer: &Guid) -> bool {
        self.routes.of(writer) == Some(WriterRoute::AwaitsType)
    }

    /// Holds a writer's samples back, or lets them go with the topic's own type.
    pub(crate) fn await_version(&mut self, writer: Guid, is_awaited: bool) {
        if is_awaited {
            self.routes.routes.insert(writer, WriterRoute::AwaitsType);
        } else {
            self.routes.routes.remove(&writer);
        }
    }

    /// Records a writer's samples with this type from now on, whichever the topic has.
    pub(crate) fn set_version(
        &mut self,
        writer: &EndpointInfo,
        ty: TypeHandle,
        store: &Store,
    ) -> Result<(), CaptureError> {
        let Some(meta) = &self.meta else { return Ok(()) };
        let mut meta = TopicMeta { descriptor: Some((*ty).clone()), ..meta.clone() };
        meta.add_writer(writer.guid, &writer.qos);
        let store_id = store.register_topic(&meta)?;
        if store.is_replicated() {
            self.routes.unreplicated.push(meta);
        }

        let versions = &mut self.routes.versions;
        let known = versions.iter().position(|version| version.store_id == store_id);
        let version = known.unwrap_or(versions.len());
        if known.is_none() {
            tracing::info!(topic = self.stats.topic, "recording a further version of the type");
            let key_reader = if self.bus_topic.keyed { KeyReader::new(&ty) } else { None };
            versions.push(TypeVersion { store_id, ty, key_reader });
        }

        if self.routes.has_delivered(&writer.guid) {
            self.routes.chosen_readers.entry(writer.guid).or_insert(None);
        }
        self.routes.routes.insert(writer.guid, WriterRoute::Version(version));
        Ok(())
    }
}
