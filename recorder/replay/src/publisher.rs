//! The writers that play one track, which is a recorded topic or table.
//!
//! A writer has one QoS, one encoding, one version of its type and one collection point, but the
//! samples of a track may differ in all four. So a [`Publisher`] has a writer for each combination.
//! Those for the encoding and the version of the first sample are created at the start, and any
//! others when a sample needs them.
//!
//! An *offer* is the QoS of a recorded writer.

use std::sync::Arc;

use tidewire_bus::origin::RecordingMark;
use tidewire_bus::{BusError, EndpointInfo, Participant, RawTopic, RawWriter, representation_of};
use tidewire_idl::{Sample, TypeHandle};
use tidewire_qos::policy::{DataRepresentation, Ownership};
use tidewire_qos::{Qos, check};
use tidewire_types::ros::type_hash;

use crate::bridges::{Reach, create_writer};
use crate::error::ReplayError;
use crate::offers::{ReplayQos, with_default_policy};
use crate::points::{SHARED_POINT, WriterPoints};
use crate::report::TopicSummary;
use crate::track::Track;

/// Every payload begins with an encapsulation header, which names its encoding.
const CDR_HEADER_BYTES: usize = 4;

/// The most writers that a topic gets for its collection points.
const MAX_POINT_WRITERS: usize = 32;

/// Points get no writers once a topic has this many. A host has 64 in shared memory, and its bridge
/// may need more for live samples.
const MAX_TOPIC_WRITERS: usize = 56;

/// What the samples of one writer have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriterKind {
    /// The index of the recorded QoS offer.
    pub(crate) offer: usize,
    /// A writer announces its representation, and some readers accept only one.
    pub(crate) representation: DataRepresentation,
    /// The index in [`Track::versions`], or 0.
    pub(crate) version: usize,
    /// The index in [`WriterPoints`].
    pub(crate) point: usize,
}

/// A track's counters, and its writer for each [`WriterKind`].
pub(crate) struct Publisher<'a> {
    participant: &'a Participant,
    pub(crate) track: &'a Track,
    /// The track's type, unless that was withdrawn.
    ty: Option<TypeHandle>,
    /// Whether the type may be withdrawn if a reader refuses it. That happens at most once.
    may_withdraw_type: bool,
    /// The QoS for each recorded offer, apart from the representation.
    offers: Vec<Qos>,
    /// Whether a policy that the bus cannot offer falls back to its default. That is so for a
    /// recorded QoS, but not for a profile that the user chose.
    may_reset_policies: bool,
    /// Whether bridges must not forward its writers.
    pub(crate) is_local: bool,
    /// Tells the recording's own recorder to leave the replay out.
    mark: Option<RecordingMark>,
    points: WriterPoints,
    /// The kind of each of `writers`.
    kinds: Vec<WriterKind>,
    pub(crate) writers: Vec<RawWriter>,
    pub(crate) summary: TopicSummary,
}

impl<'a> Publisher<'a> {
    /// Creates the writers for the encoding of the first sample.
    pub(crate) fn new(
        participant: &'a Participant,
        track: &'a Track,
        qos: &ReplayQos,
        reach: Reach,
        mark: Option<&RecordingMark>,
    ) -> Result<Self, ReplayError> {
        let summary = TopicSummary {
            recorded: track.recorded_name.clone(),
            topic: track.topic.clone(),
            ..TopicSummary::default()
        };
        let is_local = track.is_bridged || reach == Reach::Local;
        let mut publisher = Self {
            participant,
            track,
            ty: track.ty.clone(),
            may_withdraw_type: track.is_type_unconfirmed && !track.is_ros(),
            offers: qos.offers_for(track, participant),
            may_reset_policies: qos.is_as_recorded(),
            is_local,
            mark: mark.filter(|_| is_local).cloned(),
            points: WriterPoints::new(&track.points, track.ty.as_deref()),
            kinds: Vec::new(),
            writers: Vec::new(),
            summary,
        };
        publisher.open_offers(SHARED_POINT)?;
        publisher.open_points()?;
        Ok(publisher)
    }

    /// Creates the writers of one point, for all offers.
    fn open_offers(&mut self, point: usize) -> Result<(), ReplayError> {
        for offer in 0..self.offers.len() {
            let Track { representation, first_version: version, .. } = *self.track;
            let kind = WriterKind { offer, representation, version, point };
            if self.find(kind).is_none() {
                self.open(kind)?;
            }
        }
        Ok(())
    }

    /// Gives as many collection points writers of their own as there is room for.
    fn open_points(&mut self) -> Result<(), ReplayError> {
        if self.track.points.is_empty() {
            return Ok(());
        }

        // So far there are only the writers of the shared point, which stays in any case.
        let versions = self.track.versions.as_ref().map_or(1, |versions| versions.types().len());
        let writers_per_point = self.writers.len() * versions;
        let own_points = self.room_for_point_writers() / writers_per_point;
        let shared = self.points.truncate(1 + own_points);
        for point in SHARED_POINT + 1..self.points.count() {
            self.open_offers(point)?;
        }

        if shared > 0 {
            tracing::warn!(
                "{} has too many collection points for a writer each: {shared} of them are played under the replay's name",
                self.track.topic
            );
        }
        Ok(())
    }

    /// How many more writers the topic can take. That is counted beforehand, since shared memory
    /// may refuse a writer only at its first sample.
    fn room_for_point_writers(&self) -> usize {
        let topics = self.participant.topics();
        let same_name = topics.iter().filter(|topic| topic.name == self.track.topic);
        let existing: usize = same_name.map(|topic| topic.writers.len()).sum();
        MAX_TOPIC_WRITERS.saturating_sub(existing).min(MAX_POINT_WRITERS)
    }

    /// The kind of writer that a recorded sample needs.
    pub(crate) fn kind_of(&self, sample: &Sample) -> WriterKind {
        WriterKind {
            offer: self.track.offer_of(&sample.info.writer),
            representation: representation(&sample.payload),
            version: self.track.version_of(&sample.info.writer),
            point: self.points.index_of(&sample.info.point),
        }
    }

    /// Adds a writer, and returns its index.
    pub(crate) fn open(&mut self, kind: WriterKind) -> Result<usize, ReplayError> {
        let writer = self.create(kind)?;

        // With EXCLUSIVE ownership, the writers of the two encodings compete for each instance.
        let has_other_encoding = self.kinds.iter().any(|existing| {
            WriterKind { representation: kind.representation, ..*existing } == kind
        });
        if has_other_encoding && self.offers[kind.offer].ownership == Ownership::Exclusive {
            tracing::warn!(
                topic = %self.track.topic,
                "has samples in XCDR1 and XCDR2: of an instance in both, a reader receives only one writer's samples"
            );
        }

        self.writers.push(writer);
        self.kinds.push(kind);
        Ok(self.writers.len() - 1)
    }

    fn create(&mut self, kind: WriterKind) -> Result<RawWriter, ReplayError> {
        let WriterKind { offer, representation, version, point } = kind;
        let local_point = self.is_local.then(|| self.points.announced(point));
        let Track { topic, type_name, keyed, .. } = self.track;
        let raw = RawTopic::new(topic, type_name, *keyed);

        let own_version = self.track.versions.as_ref().map(|versions| &versions.types()[version]);
        let own_hash = own_version.and_then(|ty| type_hash(ty));
        let ty = own_version.or(self.ty.as_ref());

        loop {
            let mut qos =
                Qos { data_representation: vec![representation], ..self.offers[offer].clone() };
            if let Some(hash) = own_hash.as_ref().filter(|_| self.participant.announces_data()) {
                qos.set_ros_type_hash(hash);
            }
            if let Some(mark) = &self.mark {
                mark.announce(&mut qos);
            }
            let result = create_writer(self.participant, &raw, ty, &qos, local_point);

            // Each retry resets another policy, so the loop ends.
            if self.may_reset_policies
                && let Err(BusError::Policy { policy, value, remedy, .. }) = &result
                && let Some(reduced) = with_default_policy(&self.offers[offer], *policy)
            {
                tracing::warn!(
                    "{topic} is played without its recorded {policy} ({value}): {remedy}"
                );
                self.offers[offer] = reduced;
                continue;
            }
            return result.map_err(|source| ReplayError::Writer { topic: topic.clone(), source });
        }
    }

    /// Replaces its writers by ones that announce no type, unless it has begun to play or the
    /// recorded writers are known to have announced that type. Returns whether it did.
    pub(crate) fn withdraw_unconfirmed_type(&mut self) -> bool {
        if !self.may_withdraw_type || self.summary.samples > 0 {
            return false;
        }
        self.may_withdraw_type = false;

        let Some(ty) = &self.ty else { return false };
        let topic = self.track.topic.clone();
        self.ty = Some(Arc::new(ty.unannounced()));
        // The writers are replaced one by one, since a topic has room for only so many.
        for index in 0..self.kinds.len() {
            match self.create(self.kinds[index]) {
                Ok(writer) => self.writers[index] = writer,
                Err(error) => {
                    tracing::warn!(%error, "topic {topic:?} keeps a writer with its type")
                }
            }
        }
        tracing::warn!(
            "topic {topic:?} is played without announcing its type, so that DDS matches by the type's name: \
             the recording does not say what its writers announced"
        );
        true
    }

    /// The index of the writer for a kind, if there is one yet. Offers that the options have made
    /// equal share a writer.
    pub(crate) fn find(&self, kind: WriterKind) -> Option<usize> {
        self.kinds.iter().position(|existing| {
            existing.point == kind.point
                && existing.representation == kind.representation
                && existing.version == kind.version
                && (existing.offer == kind.offer
                    || self.offers[existing.offer] == self.offers[kind.offer])
        })
    }

    /// The most readers that one of its writers has: many readers accept every representation.
    pub(crate) fn matched_readers(&self) -> usize {
        self.writers.iter().map(RawWriter::matched_readers).max().unwrap_or(0)
    }

    /// How many readers known by now will match a writer.
    pub(crate) fn expected_readers(&self, writer: usize) -> usize {
        let track = self.track;
        let offered = self.writers[writer].qos();
        let will_match = |reader: &&EndpointInfo| {
            reader.type_name == track.type_name
                && reader.guid.is_keyed() == track.keyed
                && check(offered, &reader.qos).is_empty()
        };
        let topics = self.participant.topics();
        let readers = topics
            .iter()
            .filter(|topic| topic.name == track.topic)
            .flat_map(|topic| &topic.readers);
        readers.filter(will_match).count()
    }
}

/// The encoding that a payload's header names. An unknown one counts as XCDR1, and is reported when
/// the sample is written.
pub(crate) fn representation(payload: &[u8]) -> DataRepresentation {
    representation_of(payload).unwrap_or(DataRepresentation::Xcdr1)
}

pub(crate) fn has_cdr_header(payload: &[u8]) -> bool {
    payload.len() >= CDR_HEADER_BYTES
}
