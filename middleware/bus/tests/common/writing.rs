//! Typed and raw writers behind one interface, so that one test covers each kind.
//!
//! A test writes a number to an [`Instance`]. Keyed topics carry it as a `Temperature`, and unkeyed
//! ones as a `Block64`.

use tidewire_bus::{Participant, RawWriter, WriteError, Writer, now_ns};
use tidewire_idl::{Encoding, Endian, Representation, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::policy::DataRepresentation;
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::{TIMEOUT, until};

/// An instance of a keyed topic, by its number. Unkeyed topics ignore it.
#[derive(Clone, Copy)]
pub struct Instance(pub u8);

/// The two ways in which a writer ends an instance.
#[derive(Clone, Copy, PartialEq)]
pub enum Ending {
    Dispose,
    Unregister,
}

pub enum AnyWriter {
    Keyed(Writer<Temperature>),
    Unkeyed(Writer<Block64>),
    Raw { writer: RawWriter, keyed: bool },
}

pub fn temperature(Instance(number): Instance, value: u32) -> Temperature {
    Temperature { point: format!("p{number}"), celsius: f64::from(value) }
}

/// The number of the instance that was given to [`temperature`].
pub fn instance_number(temperature: &Temperature) -> u8 {
    temperature.point[1..].parse().unwrap()
}

pub fn block(value: u32) -> Block64 {
    let mut block = Block64::default();
    block.data[..4].copy_from_slice(&value.to_le_bytes());
    block
}

/// The value that was given to [`block`].
pub fn block_value(block: &Block64) -> u32 {
    u32::from_le_bytes(block.data[..4].try_into().unwrap())
}

fn encoding(qos: &Qos) -> Encoding {
    let representation = match qos.representations()[0] {
        DataRepresentation::Xcdr2 => Representation::Xcdr2,
        _ => Representation::Xcdr1,
    };
    Encoding { representation, endian: Endian::Little }
}

impl AnyWriter {
    /// Waits until all remote readers have acknowledged.
    pub fn wait_for_acknowledgments(&self) {
        assert!(match self {
            Self::Keyed(writer) => writer.wait_for_acknowledgments(TIMEOUT),
            Self::Unkeyed(writer) => writer.wait_for_acknowledgments(TIMEOUT),
            Self::Raw { writer, .. } => writer.wait_for_acknowledgments(TIMEOUT),
        });
    }

    pub fn write(&self, instance: Instance, value: u32) {
        self.write_at(instance, value, now_ns());
    }

    pub fn write_at(&self, instance: Instance, value: u32, time: i64) {
        self.try_write(instance, value, time).unwrap();
    }

    pub fn try_write(&self, instance: Instance, value: u32, time: i64) -> Result<(), WriteError> {
        match self {
            Self::Keyed(writer) => writer.write_at(&temperature(instance, value), time),
            Self::Unkeyed(writer) => writer.write_at(&block(value), time),
            Self::Raw { writer, keyed: true } => {
                let value = temperature(instance, value);
                let mut payload = Vec::new();
                value.encode(encoding(writer.qos()), &mut payload);
                writer.write(&payload, time, Some(value.key_hash()))
            }
            Self::Raw { writer, keyed: false } => {
                let mut payload = Vec::new();
                block(value).encode(encoding(writer.qos()), &mut payload);
                writer.write(&payload, time, None)
            }
        }
    }

    /// Ends an instance of a keyed topic.
    pub fn end(&self, instance: Instance, ending: Ending) -> Result<(), WriteError> {
        let dispose = ending == Ending::Dispose;
        let value = temperature(instance, 0);
        match self {
            Self::Keyed(writer) if dispose => writer.dispose(&value),
            Self::Keyed(writer) => writer.unregister(&value),
            Self::Raw { writer, keyed: true } => {
                let mut key = Vec::new();
                let hash = Some(value.key_hash());
                value.encode_key(encoding(writer.qos()), &mut key);
                if dispose {
                    writer.dispose(&key, hash, now_ns())
                } else {
                    writer.unregister(&key, hash, now_ns())
                }
            }
            Self::Unkeyed(_) | Self::Raw { .. } => unreachable!("no instances"),
        }
    }

    pub fn wait_for_matches(&self, readers: usize) {
        match self {
            Self::Keyed(writer) => writer.wait_for_readers(readers, TIMEOUT),
            Self::Unkeyed(writer) => writer.wait_for_readers(readers, TIMEOUT),
            Self::Raw { writer, .. } => writer.wait_for_readers(readers, TIMEOUT),
        }
        .unwrap();
    }

    /// Drops the writer, and waits until `observer` no longer lists it. It owns its instances until
    /// then, which may be a moment after a reader's count of matches has fallen.
    pub fn leave(self, observer: &Participant) {
        let guid = match &self {
            Self::Keyed(writer) => writer.guid(),
            Self::Unkeyed(writer) => writer.guid(),
            Self::Raw { writer, .. } => writer.guid(),
        };
        drop(self);

        until("the writer's end", || {
            let mut writers = observer.topics().into_iter().flat_map(|topic| topic.writers);
            writers.all(|writer| writer.guid != guid)
        });
    }
}
