//! The writers of one track.

use tidewire_bus::{BusError, EndpointInfo, Participant, RawTopic, RawWriter, representation_of};
use tidewire_qos::policy::{DataRepresentation, Ownership};
use tidewire_qos::{Qos, check};

use crate::error::ReplayError;
use crate::offers::{Offers, without};
use crate::plan::Track;
use crate::report::TopicSummary;

/// A track's writers and counters. There is one writer for each recorded QoS offer and each data representation of the
/// samples: a writer announces its representation, and some readers accept only one.
pub(crate) struct Publisher<'a> {
    participant: &'a Participant,
    pub(crate) track: &'a Track,
    /// The QoS for each recorded offer, apart from the representation.
    offers: Vec<Qos>,
    /// Whether a policy that cannot be offered is left out.
    is_lenient: bool,
    /// The offer and the representation of each of `writers`.
    kinds: Vec<(usize, DataRepresentation)>,
    pub(crate) writers: Vec<RawWriter>,
    pub(crate) done: TopicSummary,
}

impl<'a> Publisher<'a> {
    /// With the writers for the representation of the first sample.
    pub(crate) fn new(
        participant: &'a Participant,
        track: &'a Track,
        offers: &Offers,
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
            offers,
            is_lenient,
            kinds: Vec::new(),
            writers: Vec::new(),
            done,
        };
        for offer in 0..publisher.offers.len() {
            if publisher.find(offer, track.representation).is_none() {
                publisher.open(offer, track.representation)?;
            }
        }
        Ok(publisher)
    }

    /// Creates the writer for an offer and a representation, and returns its index.
    pub(crate) fn open(
        &mut self,
        offer: usize,
        representation: DataRepresentation,
    ) -> Result<usize, ReplayError> {
        let Track { topic, type_name, keyed, .. } = self.track;
        let raw = RawTopic::new(topic, type_name, *keyed);
        let writer = loop {
            let qos =
                Qos { data_representation: vec![representation], ..self.offers[offer].clone() };
            let writer = match &self.track.ty {
                Some(ty) => self.participant.raw_writer_of(&raw, ty, &qos),
                None => self.participant.raw_writer(&raw, &qos),
            };
            let Err(BusError::Policy { policy, value, remedy, .. }) = &writer else { break writer };
            let Some(rest) = without(&self.offers[offer], *policy).filter(|_| self.is_lenient)
            else {
                break writer;
            };
            tracing::warn!("{topic} is played without its recorded {policy} ({value}): {remedy}");
            self.offers[offer] = rest;
        };
        if self.kinds.iter().any(|(own, _)| *own == offer)
            && self.offers[offer].ownership == Ownership::Exclusive
        {
            tracing::warn!(
                %topic,
                "has samples in XCDR1 and XCDR2: of an instance in both, a reader receives only one writer's samples"
            );
        }
        let failed = |source| ReplayError::Writer { topic: topic.clone(), source };
        self.writers.push(writer.map_err(failed)?);
        self.kinds.push((offer, representation));
        Ok(self.writers.len() - 1)
    }

    /// Which writer is for an offer and a representation, if there is one yet. Options can make offers equal.
    pub(crate) fn find(&self, offer: usize, representation: DataRepresentation) -> Option<usize> {
        let is_same = |own: usize| own == offer || self.offers[own] == self.offers[offer];
        self.kinds.iter().position(|(own, kind)| *kind == representation && is_same(*own))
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
