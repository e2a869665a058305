//! The writers of one track.

use std::sync::Arc;

use tidewire_bus::{BusError, EndpointInfo, Participant, RawTopic, RawWriter, representation_of};
use tidewire_idl::{Sample, TypeHandle};
use tidewire_qos::policy::{DataRepresentation, Ownership};
use tidewire_qos::{Qos, check};

use crate::bridges::{Reach, create_writer};
use crate::error::ReplayError;
use crate::offers::{Offers, without};
use crate::plan::Track;
use crate::points::{SHARED_POINT, WriterPoints};
use crate::report::TopicSummary;

/// The most writers that a topic gets for its collection points.
const MAX_POINT_WRITERS: usize = 32;

/// Points get no writers once a topic has this many. A host has 64 in shared memory, and its bridge may need more for live samples.
const MAX_TOPIC_WRITERS: usize = 56;

/// What the samples of one writer have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WriterKind {
    /// The index of the recorded QoS offer.
    pub(crate) offer: usize,
    /// A writer announces its representation, and some readers accept only one.
    pub(crate) representation: DataRepresentation,
    /// The index in [`WriterPoints`].
    pub(crate) point: usize,
}

/// A track's counters, and its writer for each [`WriterKind`].
pub(crate) struct Publisher<'a> {
    participant: &'a Participant,
    pub(crate) track: &'a Track,
    /// The track's type, unless that was withdrawn.
    ty: Option<TypeHandle>,
    may_withdraw_type: bool,
    /// The QoS for each recorded offer, apart from the representation.
    offers: Vec<Qos>,
    /// Whether a policy that cannot be offered is left out.
    is_lenient: bool,
    /// Whether bridges must not forward its writers.
    pub(crate) is_local: bool,
    points: WriterPoints,
    /// One for each of `writers`.
    kinds: Vec<WriterKind>,
    pub(crate) writers: Vec<RawWriter>,
    pub(crate) done: TopicSummary,
}

impl<'a> Publisher<'a> {
    /// With the writers for the representation of the first sample.
    pub(crate) fn new(
        participant: &'a Participant,
        track: &'a Track,
        offers: &Offers,
        reach: Reach,
    ) -> Result<Self, ReplayError> {
        let done = TopicSummary {
            recorded: track.recorded.clone(),
            topic: track.topic.clone(),
            ..TopicSummary::default()
        };
        let (is_lenient, offers) = (offers.are_recorded(), offers.of(track, participant));
        let mut publisher = Self {
            participant,
            track,
            ty: track.ty.clone(),
            may_withdraw_type: track.is_type_unconfirmed && !track.is_ros(),
            offers,
            is_lenient,
            is_local: track.is_bridged || reach == Reach::Local,
            points: WriterPoints::new(&track.points, track.ty.as_deref()),
            kinds: Vec::new(),
            writers: Vec::new(),
            done,
        };
        publisher.open_offers(SHARED_POINT)?;
        publisher.open_points()?;
        Ok(publisher)
    }

    /// Creates the writers of one point, for all offers.
    fn open_offers(&mut self, point: usize) -> Result<(), ReplayError> {
        for offer in 0..self.offers.len() {
            let kind = WriterKind { offer, representation: self.track.representation, point };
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
        // Counted beforehand, since shared memory may refuse a writer only at its first sample.
        let topics = self.participant.topics();
        let same_name = topics.iter().filter(|topic| topic.name == self.track.topic);
        let existing: usize = same_name.map(|topic| topic.writers.len()).sum();
        let room = MAX_TOPIC_WRITERS.saturating_sub(existing).min(MAX_POINT_WRITERS);
        let writers_per_point = self.writers.len();
        let shared = self.points.truncate(1 + room / writers_per_point);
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

    /// The kind of writer that a recorded sample needs.
    pub(crate) fn kind_of(&self, sample: &Sample) -> WriterKind {
        WriterKind {
            offer: self.track.offer_of(&sample.info.writer),
            representation: representation(&sample.payload),
            point: self.points.index_of(&sample.info.point),
        }
    }

    /// Adds a writer, and returns its index.
    pub(crate) fn open(&mut self, kind: WriterKind) -> Result<usize, ReplayError> {
        let writer = self.create(kind)?;
        if self.kinds.iter().any(|own| own.offer == kind.offer && own.point == kind.point)
            && self.offers[kind.offer].ownership == Ownership::Exclusive
        {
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
        let WriterKind { offer, representation, point } = kind;
        let local_point = self.is_local.then(|| self.points.announced(point));
        let Track { topic, type_name, keyed, .. } = self.track;
        let raw = RawTopic::new(topic, type_name, *keyed);
        let writer = loop {
            let qos =
                Qos { data_representation: vec![representation], ..self.offers[offer].clone() };
            let ty = self.ty.as_ref();
            let writer = create_writer(self.participant, &raw, ty, &qos, local_point);
            let Err(BusError::Policy { policy, value, remedy, .. }) = &writer else { break writer };
            let Some(rest) = without(&self.offers[offer], *policy).filter(|_| self.is_lenient)
            else {
                break writer;
            };
            tracing::warn!("{topic} is played without its recorded {policy} ({value}): {remedy}");
            self.offers[offer] = rest;
        };
        writer.map_err(|source| ReplayError::Writer { topic: topic.clone(), source })
    }

    /// Replaces its writers by ones that announce no type, unless it has begun to play or the recorded writers are known to have
    /// announced that type. Returns whether it did.
    pub(crate) fn withdraw_unconfirmed_type(&mut self) -> bool {
        if !std::mem::take(&mut self.may_withdraw_type) || self.done.samples > 0 {
            return false;
        }
        let Some(ty) = &self.ty else { return false };
        let topic = self.track.topic.clone();
        self.ty = Some(Arc::new(ty.unannounced()));
        // One by one, since a topic has room for only so many writers.
        for at in 0..self.kinds.len() {
            match self.create(self.kinds[at]) {
                Ok(writer) => self.writers[at] = writer,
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

    /// The writer of a kind, if there is one yet. Options can make offers equal.
    pub(crate) fn find(&self, kind: WriterKind) -> Option<usize> {
        self.kinds.iter().position(|own| {
            own.point == kind.point
                && own.representation == kind.representation
                && (own.offer == kind.offer || self.offers[own.offer] == self.offers[kind.offer])
        })
    }

    /// The most readers that one of its writers has: many readers accept every representation.
    pub(crate) fn readers(&self) -> usize {
        self.writers.iter().map(RawWriter::matched_readers).max().unwrap_or(0)
    }

    /// How many readers known by now will match a writer.
    pub(crate) fn awaited(&self, writer: usize) -> usize {
        let (track, offered) = (self.track, self.writers[writer].qos());
        let fits = |reader: &&EndpointInfo| {
            reader.type_name == track.type_name
                && reader.guid.is_keyed() == track.keyed
                && check(offered, &reader.qos).is_empty()
        };
        let topics = self.participant.topics();
        let readers = topics.iter().filter(|t| t.name == track.topic).flat_map(|t| &t.readers);
        readers.filter(fits).count()
    }
}

/// From the encapsulation header. The writer reports an unknown one.
pub(crate) fn representation(payload: &[u8]) -> DataRepresentation {
    representation_of(payload).unwrap_or(DataRepresentation::Xcdr1)
}
