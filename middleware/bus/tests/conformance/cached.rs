//! Policies that only cached readers support.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use tidewire_bus::{
    BusError, CachedReader, RawCachedReader, RejectedReason, SampleRejected, States,
};
use tidewire_idl::TypeSupport;
use tidewire_qos::{Duration, Qos};
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

use crate::common::{lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{AnyWriter, Combination, Ending, Instance};

enum AnyCachedReader {
    Keyed(CachedReader<Temperature>),
    Unkeyed(CachedReader<Block64>),
    Raw(RawCachedReader),
}

/// Evaluates an expression on whichever reader it is.
macro_rules! with_reader {
    ($on:expr, $reader:ident => $run:expr) => {
        match $on {
            AnyCachedReader::Keyed($reader) => $run,
            AnyCachedReader::Unkeyed($reader) => $run,
            AnyCachedReader::Raw($reader) => $run,
        }
    };
}

impl AnyCachedReader {
    /// A raw reader is given the type, which it needs to distinguish instances.
    fn new(cell: &Combination<'_>, name: &str, qos: &Qos) -> Result<Self, BusError> {
        let bus = cell.reading();
        let topic = cell.raw_topic(name);
        Ok(match (cell.typed, cell.keyed) {
            (true, true) => Self::Keyed(bus.cached_reader(&topic.name, qos)?),
            (true, false) => Self::Unkeyed(bus.cached_reader(&topic.name, qos)?),
            (false, keyed) => {
                let ty = keyed.then(Temperature::descriptor);
                Self::Raw(bus.raw_cached_reader(&topic, ty.as_ref(), qos)?)
            }
        })
    }

    fn matched_pair(cell: &Combination<'_>, name: &str, requested: &Qos) -> (AnyWriter, Self) {
        let reader = Self::new(cell, name, requested).unwrap();
        let writer = cell.writer(name, &lossless_qos()).unwrap();
        writer.wait_for_matches(1);
        until("the writer", || with_reader!(&reader, reader => reader.matched_writers()) == 1);
        (writer, reader)
    }

    /// How many samples in these states are there.
    fn count(&self, states: States) -> usize {
        with_reader!(self, reader => reader.read(usize::MAX, states).unwrap().len())
    }

    fn rejected(&self) -> SampleRejected {
        with_reader!(self, reader => reader.sample_rejected())
    }

    fn take_one(&self) -> bool {
        with_reader!(self, reader => !reader.take(1, States::ANY).unwrap().is_empty())
    }
}

/// Ended instances go when their delay is over, others stay.
pub fn autopurge(cell: &Combination<'_>) -> Finding {
    let mut purging = lossless_qos();
    purging.reader_data_lifecycle.autopurge_disposed_samples_delay = Duration::from_millis(200);
    purging.reader_data_lifecycle.autopurge_nowriter_samples_delay = Duration::from_millis(200);
    let (writer, reader) = AnyCachedReader::matched_pair(cell, "purged", &purging);

    writer.write(Instance(1), 1);
    if cell.keyed {
        writer.write(Instance(2), 2);
        until("both instances", || reader.count(States::ANY) == 2);
        writer.end(Instance(1), Ending::Dispose).unwrap();
        until("the disposed one to go", || reader.count(States::ANY) == 1);
    } else {
        until("the sample", || reader.count(States::ANY) == 1);
    }

    std::thread::sleep(std::time::Duration::from_millis(300));
    assert_eq!(reader.count(States::ALIVE), 1, "what lives stays");

    drop(writer);
    until("the rest to go", || reader.count(States::ANY) == 0);
    Finding::kept()
}

/// A sample beyond the limits is rejected, waits for capacity, and is not lost.
pub fn rejects(cell: &Combination<'_>) -> Finding {
    let mut limited = lossless_qos();
    limited.resource_limits.max_samples_per_instance = Some(2);
    let (writer, reader) = AnyCachedReader::matched_pair(cell, "rejected", &limited);

    for value in 1..=3 {
        writer.write(Instance(1), value);
    }
    until("the rejection", || {
        reader.count(States::ANY) == 2
            && reader.rejected().last_reason == RejectedReason::BySamplesPerInstanceLimit
    });

    assert!(reader.take_one());
    until("the third", || reader.count(States::ANY) == 2);
    assert_eq!(reader.rejected().total, 1);
    Finding::kept()
}
