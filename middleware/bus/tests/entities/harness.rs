//! Runs a test of cached readers on every transport, typed and raw, keyed and unkeyed.
//!
//! A cached reader keeps samples with their DDS states until they are taken. Keyed topics carry a
//! number as a `Temperature`, unkeyed ones as a `Block64`, and [`Seen`] hides the difference.

use bytes::Bytes;
use tidewire_bus::{
    BusError, CachedReader, CachedSample, Participant, RawCachedReader, RawTopic, ReadError,
    SampleInfo, SampleRejected, SampleStates, States, Transports,
};
use tidewire_idl::{Encoding, KeyHash, TypeSupport};
use tidewire_qos::Qos;
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

pub use crate::common::writing::{AnyWriter, Ending, Instance, block, temperature};
use crate::common::writing::{block_value, instance_number};
use crate::common::{BOTH, DDS, SHM, TIMEOUT, participant_pair};

/// A limit for reads and takes that is above the number of samples that they find.
pub const MAX_SAMPLES: usize = 9;

/// Two participants, and the kind of endpoints they get.
pub struct Fixture {
    pub writing: Participant,
    pub reading: Participant,
    pub transports: Transports,
    pub typed: bool,
    pub keyed: bool,
}

/// Runs a test on shared memory, on DDS and on both.
pub fn on_each_transport(mut run: impl FnMut(&Participant, &Participant, Transports)) {
    for transports in [SHM, DDS, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        run(&publisher, &subscriber, transports);
    }
}

/// Runs a test on each transport with each kind of endpoint.
pub fn with_each_endpoint_kind(run: impl Fn(&Fixture)) {
    on_each_transport(|writing, reading, transports| {
        for (typed, keyed) in [(true, true), (true, false), (false, true), (false, false)] {
            let writing = writing.clone();
            let reading = reading.clone();
            run(&Fixture { writing, reading, transports, typed, keyed });
        }
    });
}

impl Fixture {
    fn topic(&self, name: &str) -> RawTopic {
        let name = format!("{name}/{}/{}", self.typed, self.keyed);
        let ty = if self.keyed { Temperature::TYPE_NAME } else { Block64::TYPE_NAME };
        RawTopic::new(name, ty, self.keyed)
    }

    pub fn writer(&self, name: &str, qos: &Qos) -> AnyWriter {
        let topic = self.topic(name);
        match (self.typed, self.keyed) {
            (true, true) => AnyWriter::Keyed(self.writing.writer(&topic.name, qos).unwrap()),
            (true, false) => AnyWriter::Unkeyed(self.writing.writer(&topic.name, qos).unwrap()),
            (false, keyed) => {
                AnyWriter::Raw { writer: self.writing.raw_writer(&topic, qos).unwrap(), keyed }
            }
        }
    }

    pub fn reader(&self, name: &str, qos: &Qos) -> Result<AnyCachedReader, BusError> {
        let topic = self.topic(name);
        Ok(match (self.typed, self.keyed) {
            (true, true) => AnyCachedReader::Keyed(self.reading.cached_reader(&topic.name, qos)?),
            (true, false) => {
                AnyCachedReader::Unkeyed(self.reading.cached_reader(&topic.name, qos)?)
            }
            (false, keyed) => {
                let ty = keyed.then(Temperature::descriptor);
                AnyCachedReader::Raw {
                    reader: self.reading.raw_cached_reader(&topic, ty.as_ref(), qos)?,
                    keyed,
                }
            }
        })
    }

    /// A writer and a reader that have met.
    pub fn matched_pair(
        &self,
        name: &str,
        offered: &Qos,
        requested: &Qos,
    ) -> (AnyWriter, AnyCachedReader) {
        let reader = self.reader(name, requested).unwrap();
        let writer = self.writer(name, offered);
        writer.wait_for_matches(1);
        reader.wait_for_matches(1);
        (writer, reader)
    }

    /// The handle of an instance: topics without a key have one.
    pub fn handle(&self, instance: Instance) -> KeyHash {
        if self.keyed { temperature(instance, 0).key_hash() } else { KeyHash::default() }
    }
}

pub enum AnyCachedReader {
    Keyed(CachedReader<Temperature>),
    Unkeyed(CachedReader<Block64>),
    Raw { reader: RawCachedReader, keyed: bool },
}

/// What the tests look at of a sample.
#[derive(Clone, Debug)]
pub struct Seen {
    pub value: Option<u32>,
    /// The instance's number in the key of a sample without a value.
    pub key: Option<u8>,
    pub info: SampleInfo,
    pub states: SampleStates,
}

/// Reduces samples to what the tests look at, given how to read a value and a key from their data.
fn summarise<D>(
    samples: Result<Vec<CachedSample<D>>, ReadError>,
    value_of: fn(&D) -> u32,
    key_of: fn(&D) -> u8,
) -> ReadResult {
    let seen = samples?.into_iter().map(|sample| Seen {
        value: sample.data.as_ref().map(value_of),
        key: sample.key.as_ref().map(key_of),
        info: sample.info,
        states: sample.states,
    });
    Ok(seen.collect())
}

/// Evaluates a read or a take on whichever reader it is, and summarises the samples.
macro_rules! read_any {
    ($any:expr, $reader:ident => $read:expr) => {
        match $any {
            AnyCachedReader::Keyed($reader) => {
                summarise($read, |data| data.celsius as u32, instance_number)
            }
            AnyCachedReader::Unkeyed($reader) => summarise($read, block_value, |_| 0),
            AnyCachedReader::Raw { reader: $reader, keyed: true } => summarise(
                $read,
                |payload: &Bytes| Temperature::decode(payload).unwrap().celsius as u32,
                |key| instance_number(&Temperature::decode_key(key).unwrap()),
            ),
            AnyCachedReader::Raw { reader: $reader, keyed: false } => {
                summarise($read, |payload| block_value(&Block64::decode(payload).unwrap()), |_| 0)
            }
        }
    };
}

/// Evaluates an expression on whichever reader it is.
macro_rules! with_reader {
    ($on:expr, $reader:ident => $run:expr) => {
        match $on {
            AnyCachedReader::Keyed($reader) => $run,
            AnyCachedReader::Unkeyed($reader) => $run,
            AnyCachedReader::Raw { reader: $reader, .. } => $run,
        }
    };
}

type ReadResult = Result<Vec<Seen>, ReadError>;

impl AnyCachedReader {
    pub fn read(&self, states: States) -> Vec<Seen> {
        read_any!(self, reader => reader.read(usize::MAX, states)).unwrap()
    }

    pub fn take(&self, states: States) -> Vec<Seen> {
        read_any!(self, reader => reader.take(usize::MAX, states)).unwrap()
    }

    pub fn take_some(&self, max: usize) -> Vec<Seen> {
        read_any!(self, reader => reader.take(max, States::ANY)).unwrap()
    }

    pub fn read_instance(&self, handle: KeyHash) -> ReadResult {
        read_any!(self, reader => reader.read_instance(handle, usize::MAX, States::ANY))
    }

    pub fn take_instance(&self, handle: KeyHash) -> ReadResult {
        read_any!(self, reader => reader.take_instance(handle, usize::MAX, States::ANY))
    }

    pub fn read_next_instance(&self, previous: Option<KeyHash>) -> Vec<Seen> {
        read_any!(self, reader => reader.read_next_instance(previous, usize::MAX, States::ANY))
            .unwrap()
    }

    pub fn take_next_instance(&self, previous: Option<KeyHash>) -> Vec<Seen> {
        read_any!(self, reader => reader.take_next_instance(previous, usize::MAX, States::ANY))
            .unwrap()
    }

    /// The handle of an instance, if it is known.
    pub fn lookup(&self, instance: Instance) -> Option<KeyHash> {
        let value = temperature(instance, 0);
        match self {
            Self::Keyed(reader) => reader.lookup_instance(&value),
            Self::Unkeyed(reader) => reader.lookup_instance(&block(0)),
            Self::Raw { reader, .. } => {
                let mut key = Vec::new();
                value.encode_key(Encoding::default(), &mut key);
                reader.lookup_instance(&key)
            }
        }
        .unwrap()
    }

    /// The number of the instance with this handle, by its key.
    pub fn key_value(&self, handle: KeyHash) -> Option<u8> {
        match self {
            Self::Keyed(reader) => reader.key_value(handle).unwrap().as_ref().map(instance_number),
            Self::Unkeyed(reader) => reader.key_value(handle).unwrap().map(|_| unreachable!()),
            Self::Raw { reader, .. } => {
                let key = reader.key_value(handle).unwrap();
                key.map(|key| instance_number(&Temperature::decode_key(&key).unwrap()))
            }
        }
    }

    /// Reads all samples and returns their values. They stay in the cache.
    pub fn read_values(&self) -> Vec<u32> {
        values(&self.read(States::ANY))
    }

    /// Reads the samples of instances that are not alive, and returns whether there are any.
    pub fn has_ended_instance(&self) -> bool {
        !self.read(States::NOT_ALIVE).is_empty()
    }

    pub fn matched_writers(&self) -> u64 {
        with_reader!(self, reader => reader.subscription_matched().current)
    }

    pub fn rejected(&self) -> SampleRejected {
        with_reader!(self, reader => reader.sample_rejected())
    }

    pub fn lost(&self) -> u64 {
        with_reader!(self, reader => reader.lost())
    }

    pub fn wait_for_matches(&self, writers: usize) {
        with_reader!(self, reader => reader.wait_for_writers(writers, TIMEOUT)).unwrap();
    }
}

/// The values of these samples, without the ends of instances.
pub fn values(seen: &[Seen]) -> Vec<u32> {
    seen.iter().filter_map(|seen| seen.value).collect()
}
