//! The fixture of the conformance suite. A [`Combination`] is one cell of the support table, and
//! makes the endpoints of its kind on a pair of [`Hosts`].
//!
//! Keyed topics carry a number as a `Temperature`, and unkeyed ones as a `Block64`.

mod reader;
mod writer;

use std::fmt;

use tidewire_bus::{
    Backend, BusError, EndpointInfo, Participant, RawReader, RawTopic, RawWriter, Transports,
};
use tidewire_idl::{InstanceState, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::support::{Entry, Support};
use tidewire_types::bench::Block64;
use tidewire_types::sensor::Temperature;

pub use crate::common::writing::{AnyWriter, Ending, Instance};
pub use reader::{AnyReader, key_hash_of};

use crate::common::{DDS, SHM, lossless_qos, participant_pair, settle, until};
use crate::conformance::cases::Case;

/// Two participants of one domain.
pub struct Hosts {
    /// The name in the support table: `shm`, or that of a DDS backend.
    pub transport: String,
    transports: Transports,
    writing: Participant,
    reading: Participant,
}

impl Hosts {
    pub fn new(transport: &str) -> Self {
        Self::with(transport, if transport == "shm" { SHM } else { DDS })
    }

    fn with(transport: &str, transports: Transports) -> Self {
        let (writing, reading) = participant_pair(transports);
        Self { transport: transport.to_owned(), transports, writing, reading }
    }

    /// Hosts in a new domain that have DDS beside the cell's transport, because durability services
    /// are discovered by DDS alone.
    pub fn with_dds_discovery(cell: &Combination<'_>) -> Self {
        Self::with(&cell.hosts.transport, Transports { shm: cell.is_shm(), ..DDS })
    }

    /// One more participant beside the two.
    pub fn join_another(&self, name: &str) -> Participant {
        let builder = Participant::builder().domain(self.writing.domain()).name(name);
        builder.transports(self.transports).build().unwrap()
    }
}

/// One cell of the suite: a transport, an interface, a kind of topic.
#[derive(Clone, Copy)]
pub struct Combination<'hosts> {
    hosts: &'hosts Hosts,
    pub typed: bool,
    pub keyed: bool,
    /// The policy and the value of the running case, which keep its topics apart from others.
    policy: &'static str,
    value: &'static str,
}

impl<'hosts> Combination<'hosts> {
    pub fn all(hosts: &'hosts Hosts) -> impl Iterator<Item = Self> {
        [(true, true), (true, false), (false, true), (false, false)]
            .into_iter()
            .map(move |(typed, keyed)| Self { hosts, typed, keyed, policy: "", value: "" })
    }

    /// The same cell on other participants.
    pub fn on<'others>(&self, hosts: &'others Hosts) -> Combination<'others> {
        let Self { typed, keyed, policy, value, .. } = *self;
        Combination { hosts, typed, keyed, policy, value }
    }

    /// The same cell with topic names that only `case` uses.
    pub fn for_case(mut self, case: &'static Case) -> Self {
        self.policy = case.policy.name();
        self.value = case.value;
        self
    }

    pub fn entry(&self, case: &Case, support: Support, note: String) -> Entry {
        Entry {
            policy: case.policy,
            value: case.value.to_owned(),
            transport: self.hosts.transport.to_owned(),
            typed: self.typed,
            keyed: self.keyed,
            support,
            note,
        }
    }

    pub fn reading(&self) -> &Participant {
        &self.hosts.reading
    }

    /// Whether the topic has a key that the reader cannot find, because it does not know the type.
    pub fn key_is_unknown(&self) -> bool {
        self.keyed && !self.typed
    }

    pub fn is_cyclone(&self) -> bool {
        self.hosts.transport == "cyclone"
    }

    pub fn is_shm(&self) -> bool {
        self.hosts.transports.shm
    }

    pub fn is_rustdds(&self) -> bool {
        self.hosts.transport == Backend::RustDds.name()
    }

    /// Runs on new participants, whose liveliness no other case asserts.
    pub fn on_new_hosts(&self, run: impl FnOnce(&Combination<'_>)) {
        let hosts = Hosts::new(&self.hosts.transport);
        run(&self.on(&hosts));
    }

    /// Asserts the liveliness of the participant that writes.
    pub fn assert_liveliness(&self) {
        self.hosts.writing.assert_liveliness();
    }

    /// The policies of the topic's writer as the reading side sees them, and of its reader as the
    /// writing side does.
    pub fn announced(&self, name: &str) -> (Qos, Qos) {
        let name = self.topic(name);
        let find = |host: &Participant| host.topics().into_iter().find(|topic| topic.name == name);
        let mut offered = None;
        let mut requested = None;
        until("discovery of both", || {
            offered = find(&self.hosts.reading).and_then(|topic| remote_qos(topic.writers));
            requested = find(&self.hosts.writing).and_then(|topic| remote_qos(topic.readers));
            offered.is_some() && requested.is_some()
        });
        (offered.unwrap(), requested.unwrap())
    }

    fn topic(&self, name: &str) -> String {
        let Self { policy, value, .. } = self;
        // Cyclone DDS takes no spaces in topic names.
        format!("{policy}/{value}/{}/{}/{name}", self.typed, self.keyed).replace(' ', "_")
    }

    pub fn raw_topic(&self, name: &str) -> RawTopic {
        let type_name = if self.keyed { Temperature::TYPE_NAME } else { Block64::TYPE_NAME };
        RawTopic::new(self.topic(name), type_name, self.keyed)
    }

    pub fn writer(&self, name: &str, qos: &Qos) -> Result<AnyWriter, BusError> {
        let bus = &self.hosts.writing;
        Ok(match (self.typed, self.keyed) {
            (true, true) => AnyWriter::Keyed(bus.writer(&self.topic(name), qos)?),
            (true, false) => AnyWriter::Unkeyed(bus.writer(&self.topic(name), qos)?),
            (false, keyed) => {
                AnyWriter::Raw { writer: bus.raw_writer(&self.raw_topic(name), qos)?, keyed }
            }
        })
    }

    pub fn reader(&self, name: &str, qos: &Qos) -> Result<AnyReader, BusError> {
        let bus = &self.hosts.reading;
        Ok(match (self.typed, self.keyed) {
            (true, true) => AnyReader::Keyed(bus.reader(&self.topic(name), qos)?),
            (true, false) => AnyReader::Unkeyed(bus.reader(&self.topic(name), qos)?),
            (false, keyed) => {
                AnyReader::Raw { reader: bus.raw_reader(&self.raw_topic(name), qos)?, keyed }
            }
        })
    }

    /// The same topic name with another type.
    fn other_type(&self, name: &str) -> RawTopic {
        RawTopic::new(self.topic(name), "test::Other", self.keyed)
    }

    pub fn foreign_writer(&self, name: &str) -> RawWriter {
        self.hosts.writing.raw_writer(&self.other_type(name), &lossless_qos()).unwrap()
    }

    pub fn foreign_reader(&self, name: &str) -> RawReader {
        self.hosts.reading.raw_reader(&self.other_type(name), &lossless_qos()).unwrap()
    }

    /// A writer and a reader that have met.
    pub fn matched_pair(
        &self,
        name: &str,
        offered: &Qos,
        requested: &Qos,
    ) -> Result<(AnyWriter, AnyReader), BusError> {
        let reader = self.reader(name, requested)?;
        let writer = self.writer(name, offered)?;
        writer.wait_for_matches(1);
        reader.wait_for_matches(1);
        Ok((writer, reader))
    }

    /// Runs `write`, which writes one sample, and returns when that has reached `reader`. Nothing
    /// is taken, and no other sample may be under way.
    pub fn deliver_to(&self, reader: &AnyReader, write: impl FnOnce()) {
        if self.is_shm() {
            write();
            // The sample is there, but KEEP_LAST replaces only those that have waited for 0.1 ms.
            std::thread::sleep(std::time::Duration::from_millis(1));
        } else {
            reader.wait_for_arrival(write);
        }
    }

    /// Asserts that endpoints with these policies exchange samples.
    pub fn assert_compatible(&self, name: &str, offered: &Qos, requested: &Qos) {
        let reader = self.reader(name, requested).unwrap();
        let writer = self.writer(name, offered).unwrap();
        until("a sample", || {
            writer.write(Instance(0), 7);
            reader.take_next().is_some()
        });
    }

    /// Asserts that endpoints with these policies exchange nothing. A witness, which requests just
    /// what is offered, shows that the samples were sent.
    pub fn assert_incompatible(&self, name: &str, offered: &Qos, requested: &Qos) {
        let reader = self.reader(name, requested).unwrap();
        let witness = self.reader(name, offered).unwrap();
        let writer = self.writer(name, offered).unwrap();

        until("the witness", || {
            writer.write(Instance(0), 7);
            witness.take_next().is_some()
        });
        // Different partitions do not count as incompatible QoS.
        if offered.partition == requested.partition {
            until("the reader's status", || reader.incompatible_writers() > 0);
        }
        writer.write(Instance(0), 8);
        witness.take_values_up_to(8);
        // The reader matches no writer, so no later sample can reach it.
        settle();

        assert_eq!(reader.drain(), []);
    }
}

/// The QoS of the first endpoint that belongs to another participant.
fn remote_qos(endpoints: Vec<EndpointInfo>) -> Option<Qos> {
    endpoints.into_iter().find(|endpoint| !endpoint.own).map(|endpoint| endpoint.qos)
}

impl fmt::Display for Combination<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let api = if self.typed { "typed" } else { "raw" };
        let topic = if self.keyed { "keyed" } else { "unkeyed" };
        write!(f, "on {}, {api}, {topic}", self.hosts.transport)
    }
}

/// A test sample: its instance (unkeyed topics have one) and a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received {
    pub instance: u8,
    pub value: u32,
    pub state: InstanceState,
}
