//! A *track*: one recorded topic or table, with all that is needed to play it as a topic.
//!
//! A track may come from several recordings. Its *offers* are the QoS of the recorded writers. A
//! recording keeps each different offer once, and knows which writer made which.

use std::sync::Arc;

use tidewire_idl::{Guid, Sample, TypeHandle, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::names::{dds_topic, is_called, is_ros};
use tidewire_qos::policy::DataRepresentation;
use tidewire_store::{Offers, TopicMeta};
use tidewire_types::line::Row;

use crate::catalog::{Occurrence, RecordedSource, SourceKind};
use crate::options::Remap;
use crate::timeline::Source;
use crate::versions::TypeVersions;

/// The index of a track in the replay's plan, and one of its samples.
pub(crate) type TrackSample = (usize, Sample);

#[derive(Clone, Debug)]
pub(crate) struct Track {
    pub(crate) recorded_name: String,
    inputs: Vec<TrackInput>,
    /// The name on the bus, after remapping.
    pub(crate) topic: String,
    pub(crate) type_name: String,
    pub(crate) keyed: bool,
    /// The type to announce.
    pub(crate) ty: Option<TypeHandle>,
    /// Where this is set, writers announce these types instead.
    pub(crate) versions: Option<Arc<TypeVersions>>,
    /// The index of the version of the first sample that is played.
    pub(crate) first_version: usize,
    /// Whether the recorded writers may have announced another type. Imports and earlier releases
    /// do not record that.
    pub(crate) is_type_unconfirmed: bool,
    /// The offers of all recordings. There is at least one.
    pub(crate) offers: Vec<Qos>,
    offers_by_recording: Vec<RecordingOffers>,
    /// The encoding of the first sample that is played. Later samples may have the other one.
    pub(crate) representation: DataRepresentation,
    /// Whether the topic was recorded from another site, entirely or in part.
    pub(crate) is_bridged: bool,
    /// The collection points of a bridged topic, ascending. Others have none: they are played under
    /// the replay's name.
    pub(crate) points: Vec<String>,
}

/// Where one recording has samples of a track.
#[derive(Clone, Debug)]
struct TrackInput {
    recording: usize,
    source: Source,
}

impl TrackInput {
    fn new(occurrence: &Occurrence) -> Self {
        let source = match &occurrence.kind {
            SourceKind::Topic(summary) => Source::Topic(summary.meta.name.clone()),
            SourceKind::Table(name) => Source::Table(name.clone()),
        };
        Self { recording: occurrence.recording, source }
    }
}

/// The offers that one recording has for a track.
#[derive(Clone, Debug)]
struct RecordingOffers {
    offers: Offers,
    /// The index of each in [`Track::offers`].
    track_indices: Vec<usize>,
}

impl Track {
    pub(crate) fn new(source: &RecordedSource, remaps: &[Remap]) -> Self {
        let topic = bus_name(source, remaps);
        match source.kind() {
            SourceKind::Topic(summary) => Self::from_topic(source, &summary.meta, topic),
            SourceKind::Table(_) => Self::from_table(source, topic),
        }
    }

    fn from_topic(source: &RecordedSource, meta: &TopicMeta, topic: String) -> Self {
        let (offers, offers_by_recording) = merge_offers(source);
        let is_bridged = source.is_bridged();
        let is_type_announced = source.is_type_announced();
        Self {
            recorded_name: meta.name.clone(),
            inputs: source.occurrences.iter().map(TrackInput::new).collect(),
            topic,
            type_name: meta.type_name.clone(),
            keyed: meta.keyed,
            ty: writer_type(meta, is_type_announced),
            versions: TypeVersions::of(&source.descriptions, &meta.type_name).map(Arc::new),
            first_version: 0,
            is_type_unconfirmed: is_type_announced.is_none(),
            // The plan replaces this by the encoding of the first sample, if there is one.
            representation: offers[0].representations()[0],
            offers,
            offers_by_recording,
            is_bridged,
            points: if is_bridged { source.points() } else { Vec::new() },
        }
    }

    /// The rows of a table are played as samples of line protocol.
    fn from_table(source: &RecordedSource, topic: String) -> Self {
        Self {
            recorded_name: source.name.clone(),
            inputs: source.occurrences.iter().map(TrackInput::new).collect(),
            topic,
            type_name: Row::TYPE_NAME.to_owned(),
            keyed: true,
            ty: Some(Row::descriptor()),
            versions: None,
            first_version: 0,
            is_type_unconfirmed: false,
            offers: vec![Qos::reliable()],
            offers_by_recording: Vec::new(),
            representation: DataRepresentation::Xcdr1,
            is_bridged: false,
            points: Vec::new(),
        }
    }

    pub(crate) fn is_table(&self) -> bool {
        self.inputs.first().is_some_and(|input| matches!(input.source, Source::Table(_)))
    }

    pub(crate) fn is_ros(&self) -> bool {
        is_ros(&self.topic, &self.type_name)
    }

    /// What to read for this track from the recording with this index.
    pub(crate) fn sources_in(&self, recording: usize) -> impl Iterator<Item = &Source> {
        self.inputs
            .iter()
            .filter(move |input| input.recording == recording)
            .map(|input| &input.source)
    }

    pub(crate) fn is_topic_in(&self, recording: usize) -> bool {
        !self.is_table() && self.sources_in(recording).next().is_some()
    }

    /// The index of a recorded writer's version of the type.
    #[inline]
    pub(crate) fn version_of(&self, writer: &Guid) -> usize {
        self.versions.as_ref().map_or(0, |versions| versions.index_of(writer))
    }

    /// The index in `offers` of the offer that a recorded writer made.
    pub(crate) fn offer_of(&self, writer: &Guid) -> usize {
        if self.offers.len() == 1 {
            return 0;
        }

        // A recording lists only the writers that did not make its first offer, and answers 0 for
        // all others. So the highest answer is that of a recording that knows the writer.
        self.offers_by_recording
            .iter()
            .map(|recording| (recording, recording.offers.index_of(writer)))
            .max_by_key(|(_, index)| *index)
            .map_or(0, |(recording, index)| recording.track_indices[index])
    }
}

/// The name under which a source is played.
pub(crate) fn bus_name(source: &RecordedSource, remaps: &[Remap]) -> String {
    let Some(remap) = remaps.iter().find(|remap| is_called(&source.name, &remap.from)) else {
        return source.name.clone();
    };

    // `/scan:=/front` names both topics as ROS 2 does, and means `rt/scan:=rt/front`.
    let has_ros_names = remap.from != source.name;
    if has_ros_names && let Some(topic) = dds_topic(&remap.to) {
        return topic;
    }
    remap.to.clone()
}

/// The type for a track's writers. They do not announce it if a recorded writer is known not to
/// have.
fn writer_type(meta: &TopicMeta, is_type_announced: Option<bool>) -> Option<TypeHandle> {
    let ty = meta.descriptor.as_ref()?;
    // A type of which only the minimal TypeObject was discovered has no name, nor have its members.
    if ty.name != meta.type_name {
        return None;
    }
    let ty = if is_type_announced == Some(false) { ty.unannounced() } else { ty.clone() };
    Some(Arc::new(ty))
}

/// Returns the offers of a track, and where those of each recording are among them.
///
/// The first offers of all recordings are merged into one that matches the readers of each. All
/// further offers follow it unchanged.
fn merge_offers(source: &RecordedSource) -> (Vec<Qos>, Vec<RecordingOffers>) {
    let recorded: Vec<Offers> = source.topics().map(|topic| topic.meta.offers()).collect();
    // A recording without QoS, such as an imported one, is played RELIABLE so that nothing gets
    // lost.
    let first_offers =
        recorded.iter().map(|offers| offers.all().first().cloned().unwrap_or_else(Qos::reliable));
    let common_first = first_offers.reduce(Qos::or_stronger).unwrap_or_else(Qos::reliable);

    let mut merged = vec![common_first];
    let mut by_recording = Vec::new();
    for offers in recorded {
        let mut track_indices = vec![0];
        for further in offers.all().iter().skip(1) {
            track_indices.push(merged.len());
            merged.push(further.clone());
        }
        by_recording.push(RecordingOffers { offers, track_indices });
    }
    (merged, by_recording)
}
