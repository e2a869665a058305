//! Typed and raw readers behind one interface, which reduces every change to a [`Received`].

use tidewire_bus::{Change, DeadlineMissed, LivelinessChanged, RawReader, Reader};
use tidewire_idl::{InstanceState, KeyHash, TypeSupport};
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use super::Received;
use crate::common::writing::{Instance, block_value, instance_number, temperature};
use crate::common::{TIMEOUT, until};

pub enum AnyReader {
    Keyed(Reader<Temperature>),
    Unkeyed(Reader<Block64>),
    Raw { reader: RawReader, keyed: bool },
}

pub fn key_hash_of(instance: Instance) -> KeyHash {
    temperature(instance, 0).key_hash()
}

impl Received {
    fn from_temperature(data: &Temperature, state: InstanceState) -> Self {
        Self { instance: instance_number(data), value: data.celsius as u32, state }
    }

    fn from_block(data: &Block64, state: InstanceState) -> Self {
        Self { instance: 0, value: block_value(data), state }
    }

    /// The end of an instance that came without its key. The suite uses only low instance numbers.
    fn from_key_hash(hash: KeyHash, state: InstanceState) -> Self {
        let known = (0..8).find(|&number| key_hash_of(Instance(number)) == hash);
        Self { instance: known.expect("an instance of ours"), value: 0, state }
    }
}

impl AnyReader {
    /// The next change, if one is there.
    pub fn take_next(&self) -> Option<Received> {
        Some(match self {
            Self::Keyed(reader) => match reader.take_change().unwrap()? {
                Change::Data(sample) => {
                    Received::from_temperature(&sample.data, InstanceState::Alive)
                }
                Change::Ended { info, key: Some(key) } => {
                    Received::from_temperature(&key, info.state)
                }
                Change::Ended { info, key: None } => Received::from_key_hash(info.key, info.state),
            },
            Self::Unkeyed(reader) => {
                let sample = reader.take().unwrap()?;
                Received::from_block(&sample.data, InstanceState::Alive)
            }
            Self::Raw { reader, keyed: false } => {
                let sample = reader.take().unwrap()?;
                Received::from_block(&Block64::decode(&sample.payload).unwrap(), sample.info.state)
            }
            Self::Raw { reader, keyed: true } => {
                let sample = reader.take().unwrap()?;
                let state = sample.info.state;
                let value = match state {
                    InstanceState::Alive => Temperature::decode(&sample.payload).unwrap(),
                    _ => Temperature::decode_key(&sample.payload).unwrap(),
                };
                Received::from_temperature(&value, state)
            }
        })
    }

    /// Takes the changes that have arrived so far.
    pub fn drain(&self) -> Vec<Received> {
        std::iter::from_fn(|| self.take_next()).collect()
    }

    /// Takes until `last` has arrived, and returns the values without the ends of instances.
    pub fn take_values_up_to(&self, last: u32) -> Vec<u32> {
        let mut received: Vec<u32> = Vec::new();
        until("the last sample", || {
            let data =
                self.drain().into_iter().filter(|change| change.state == InstanceState::Alive);
            received.extend(data.map(|change| change.value));
            received.contains(&last)
        });
        received
    }

    /// Runs `write`, which sends one sample over DDS, and waits until that is queued or filtered
    /// out. An acknowledgment does not show that, but the call of a listener does.
    pub(super) fn wait_for_arrival(&self, write: impl FnOnce()) {
        let (sender, calls) = std::sync::mpsc::channel();
        let report = move || {
            let _ = sender.send(());
        };
        match self {
            Self::Keyed(reader) => reader.on_data(move |_| report()),
            Self::Unkeyed(reader) => reader.on_data(move |_| report()),
            Self::Raw { reader, .. } => reader.on_data(move |_| report()),
        }
        .unwrap();
        // A new listener is called at once, for the samples that came before it.
        calls.recv_timeout(TIMEOUT).expect("the first call");

        write();
        calls.recv_timeout(TIMEOUT).expect("the sample arrives");
        match self {
            Self::Keyed(reader) => reader.no_listener(),
            Self::Unkeyed(reader) => reader.no_listener(),
            Self::Raw { reader, .. } => reader.no_listener(),
        }
    }

    pub fn incompatible_writers(&self) -> u64 {
        match self {
            Self::Keyed(reader) => reader.requested_incompatible_qos().total,
            Self::Unkeyed(reader) => reader.requested_incompatible_qos().total,
            Self::Raw { reader, .. } => reader.requested_incompatible_qos().total,
        }
    }

    pub fn wait_for_matches(&self, writers: usize) {
        match self {
            Self::Keyed(reader) => reader.wait_for_writers(writers, TIMEOUT),
            Self::Unkeyed(reader) => reader.wait_for_writers(writers, TIMEOUT),
            Self::Raw { reader, .. } => reader.wait_for_writers(writers, TIMEOUT),
        }
        .unwrap();
    }

    pub fn matched_writers(&self) -> usize {
        match self {
            Self::Keyed(reader) => reader.matched_writers(),
            Self::Unkeyed(reader) => reader.matched_writers(),
            Self::Raw { reader, .. } => reader.matched_writers(),
        }
    }

    pub fn liveliness(&self) -> LivelinessChanged {
        match self {
            Self::Keyed(reader) => reader.liveliness_changed(),
            Self::Unkeyed(reader) => reader.liveliness_changed(),
            Self::Raw { reader, .. } => reader.liveliness_changed(),
        }
    }

    pub fn deadline_missed(&self) -> DeadlineMissed {
        match self {
            Self::Keyed(reader) => reader.requested_deadline_missed(),
            Self::Unkeyed(reader) => reader.requested_deadline_missed(),
            Self::Raw { reader, .. } => reader.requested_deadline_missed(),
        }
    }

    pub fn wait_for_history(&self) -> bool {
        match self {
            Self::Keyed(reader) => reader.wait_for_historical_data(TIMEOUT),
            Self::Unkeyed(reader) => reader.wait_for_historical_data(TIMEOUT),
            Self::Raw { reader, .. } => reader.wait_for_historical_data(TIMEOUT),
        }
        .unwrap()
    }

    pub fn lost(&self) -> u64 {
        match self {
            Self::Keyed(reader) => reader.lost(),
            Self::Unkeyed(reader) => reader.lost(),
            Self::Raw { reader, .. } => reader.lost(),
        }
    }
}
