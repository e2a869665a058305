//! RustDDS without Tidewire, as a contender of the bus benchmark.

use bytes::Bytes;
use mio::event::Source;
use mio::{Events, Interest, Poll, Token};
use rustdds::policy::{History, Reliability, ResourceLimits};
use rustdds::{
    DataWriterStatus, DomainParticipant, QosPolicies, QosPolicyBuilder, StatusEvented, Timestamp,
    TopicKind, no_key, with_key,
};

use super::passthrough::{Block, Passthrough};
use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::process::fail;

/// Raw RustDDS: RELIABLE, samples of `bytes`, carried as they are.
pub struct Raw {
    pub domain: u16,
    pub bytes: usize,
    /// Whether the topic has a key, the first four bytes.
    pub keyed: bool,
    /// Whether it waits for samples instead of polling.
    pub waits: bool,
    /// Whether the history is KEEP_ALL, otherwise KEEP_LAST(256).
    pub keep_all: bool,
}

impl Raw {
    /// 64 B without key, polling, KEEP_LAST.
    pub fn new(domain: u16) -> Self {
        Self { domain, bytes: 64, keyed: false, waits: false, keep_all: false }
    }

    fn qos(&self) -> QosPolicies {
        let max_blocking_time = rustdds::Duration::from_secs(1);
        let qos = QosPolicyBuilder::new().reliability(Reliability::Reliable { max_blocking_time });
        if !self.keep_all {
            return qos.history(History::KeepLast { depth: super::QUEUE_SAMPLES.into() }).build();
        }

        // Without limits, RustDDS keeps 64 samples.
        let limits = ResourceLimits {
            max_samples: MAX_SAMPLES,
            max_instances: 1,
            max_samples_per_instance: MAX_SAMPLES,
        };
        qos.history(History::KeepAll).resource_limits(limits).build()
    }
}

/// The resource limit of KEEP_ALL.
const MAX_SAMPLES: i32 = 8192;

/// A writer and a reader. RustDDS has other types for them if the topic has a key.
enum Ports {
    Unkeyed(no_key::DataWriter<Block, Passthrough>, no_key::DataReader<Block, Passthrough>),
    Keyed(with_key::DataWriter<Block, Passthrough>, with_key::DataReader<Block, Passthrough>),
}

impl Ports {
    fn source(&mut self) -> &mut dyn Source {
        match self {
            Self::Unkeyed(_, reader) => reader,
            Self::Keyed(_, reader) => reader,
        }
    }

    fn write(&self, block: Block) -> Result<(), BenchError> {
        // DDS requires a source timestamp, and we send one too.
        let time = Some(Timestamp::now());
        match self {
            Self::Unkeyed(writer, _) => writer.write(block, time).map_err(fail),
            Self::Keyed(writer, _) => writer.write(block, time).map_err(fail),
        }
    }

    fn take(&mut self) -> Result<Option<u64>, BenchError> {
        Ok(match self {
            Self::Unkeyed(_, reader) => {
                let sample = reader.take_next_sample().map_err(fail)?;
                sample.map(|sample| super::sum(&sample.value().0))
            }
            Self::Keyed(_, reader) => {
                let sample = reader.take_next_sample().map_err(fail)?;
                sample
                    .and_then(|sample| sample.into_value().value())
                    .map(|block| super::sum(&block.0))
            }
        })
    }

    fn is_matched(&self) -> bool {
        let status = match self {
            Self::Unkeyed(writer, _) => writer.try_recv_status(),
            Self::Keyed(writer, _) => writer.try_recv_status(),
        };
        matches!(status, Some(DataWriterStatus::PublicationMatched { .. }))
    }
}

struct RustDdsEndpoint {
    ports: Ports,
    bytes: usize,
    /// This is `None` if the contender polls instead of waiting.
    waits: Option<(Poll, Events)>,
    matched: bool,
    _participant: DomainParticipant,
}

impl Contender for Raw {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let participant = DomainParticipant::new(self.domain).map_err(fail)?;
        let qos = self.qos();
        let kind = if self.keyed { TopicKind::WithKey } else { TopicKind::NoKey };
        let topic = |name: &str| {
            participant
                .create_topic(name.to_owned(), "bench::Block".into(), &qos, kind)
                .map_err(fail)
        };
        let (outgoing, incoming) = role.topics();
        let publisher = participant.create_publisher(&qos).map_err(fail)?;
        let subscriber = participant.create_subscriber(&qos).map_err(fail)?;
        let outgoing = topic(outgoing)?;
        let incoming = topic(incoming)?;
        let mut ports = if self.keyed {
            Ports::Keyed(
                publisher.create_datawriter(&outgoing, None).map_err(fail)?,
                subscriber.create_datareader(&incoming, None).map_err(fail)?,
            )
        } else {
            Ports::Unkeyed(
                publisher.create_datawriter_no_key(&outgoing, None).map_err(fail)?,
                subscriber.create_datareader_no_key(&incoming, None).map_err(fail)?,
            )
        };

        let mut waits = None;
        if self.waits {
            let poll = Poll::new().map_err(fail)?;
            let registry = poll.registry();
            registry.register(ports.source(), Token(0), Interest::READABLE).map_err(fail)?;
            waits = Some((poll, Events::with_capacity(8)));
        }
        let bytes = self.bytes;
        Ok(Box::new(RustDdsEndpoint {
            ports,
            bytes,
            waits,
            matched: false,
            _participant: participant,
        }))
    }
}

impl Endpoint for RustDdsEndpoint {
    fn send(&mut self, fill: u8) -> Result<(), BenchError> {
        let mut block = vec![fill; self.bytes];
        if let Ports::Keyed(..) = self.ports {
            // The key is constant, so there is one instance, as on our side.
            block[..4].fill(0);
        }
        self.ports.write(Block(Bytes::from(block)))
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        let sum = self.ports.take()?;
        if sum.is_some() {
            return Ok(sum);
        }
        let Some((poll, events)) = &mut self.waits else { return Ok(None) };
        poll.poll(events, Some(super::WAIT_TIMEOUT)).map_err(fail)?;
        self.ports.take()
    }

    fn connected(&mut self) -> bool {
        // The match is an event, which is reported only once.
        self.matched |= self.ports.is_matched();
        self.matched
    }
}
