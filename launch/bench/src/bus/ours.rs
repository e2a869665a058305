//! Tidewire's bus as a contender of the bus benchmark, on shared memory, RustDDS or Cyclone DDS.

use std::marker::PhantomData;

use tidewire_bus::{Backend, Participant, Reader, Transports, Writer};
use tidewire_idl::{PlainCdr, TypeSupport};
use tidewire_qos::{Duration, History, Qos, Reliability};
use tidewire_types::bench::{Block1K, Block1M, Block64, Block64K, KeyedBlock64};

use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::process::fail;

/// Our typed path: loan, fill in place, send; take on loan, read in place.
pub struct Typed<T> {
    transports: Transports,
    domain: u16,
    backend: Backend,
    /// LATENCY_BUDGET, within which samples may be batched.
    latency_budget: Duration,
    /// Whether it waits for samples instead of polling.
    waits: bool,
    /// Whether the history is KEEP_ALL.
    keep_all: bool,
    _type: PhantomData<fn() -> T>,
}

impl<T> Typed<T> {
    /// DDS only, or shared memory with DDS discovery beside it as in real use.
    pub fn new(domain: u16, dds: bool) -> Self {
        Self {
            transports: Transports { dds: true, shm: !dds },
            domain,
            backend: Backend::RustDds,
            latency_budget: Duration::ZERO,
            waits: false,
            // On shared memory every sample is counted; RustDDS keeps as many as its peer does.
            keep_all: !dds,
            _type: PhantomData,
        }
    }

    /// Shared memory, waiting instead of polling.
    pub fn woken(domain: u16) -> Self {
        Self { waits: true, ..Self::new(domain, false) }
    }

    /// DDS only, waiting.
    pub fn waiting(domain: u16) -> Self {
        Self { waits: true, ..Self::new(domain, true) }
    }

    /// DDS only, waiting, with KEEP_ALL.
    pub fn keep_all(domain: u16) -> Self {
        Self { keep_all: true, ..Self::waiting(domain) }
    }

    /// DDS only, on Cyclone.
    #[cfg(feature = "cyclone")]
    pub fn cyclone(domain: u16) -> Self {
        Self { backend: Backend::Cyclone, ..Self::keep_all(domain) }
    }

    /// DDS only, on Cyclone, with several samples in a packet.
    #[cfg(feature = "cyclone")]
    pub fn packed(domain: u16) -> Self {
        Self { latency_budget: Duration::from_millis(2), ..Self::cyclone(domain) }
    }
}

struct BusEndpoint<T: TypeSupport> {
    writer: Writer<T>,
    reader: Reader<T>,
    /// The participant to wait on, or `None` if the contender polls.
    waits: Option<Participant>,
}

/// A sample whose bytes can all be set and read: what both sides of the benchmark do.
pub trait ByteBlock: PlainCdr + Default {
    fn bytes(&self) -> &[u8];
    fn bytes_mut(&mut self) -> &mut [u8];
}

macro_rules! impl_byte_block {
    ($($block:ty),*) => {$(
        impl ByteBlock for $block {
            fn bytes(&self) -> &[u8] {
                &self.data
            }
            fn bytes_mut(&mut self) -> &mut [u8] {
                &mut self.data
            }
        }
    )*};
}
impl_byte_block!(Block64, KeyedBlock64, Block1K, Block64K, Block1M);

impl<T: ByteBlock> Contender for Typed<T> {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let participant = Participant::builder()
            .domain(self.domain)
            .name(if role == Role::Ping { "bench/ping" } else { "bench/pong" })
            .transports(self.transports)
            .dds(self.backend)
            .build()
            .map_err(fail)?;
        let (outgoing, incoming) = role.topics();
        let history = if self.keep_all {
            History::KeepAll
        } else {
            History::KeepLast(super::QUEUE_SAMPLES.into())
        };
        // The other contenders block for as long.
        let reliability = Reliability::Reliable { max_blocking_time: Duration::from_millis(1000) };
        let qos =
            Qos { history, reliability, latency_budget: self.latency_budget, ..Qos::reliable() };
        let reader = participant.reader(incoming, &qos).map_err(fail)?;
        let writer = participant.writer(outgoing, &qos).map_err(fail)?;
        let waits = self.waits.then_some(participant);
        Ok(Box::new(BusEndpoint::<T> { writer, reader, waits }))
    }
}

impl<T: ByteBlock> Endpoint for BusEndpoint<T> {
    fn send(&mut self, fill: u8) -> Result<(), BenchError> {
        let mut loan = self.writer.loan().map_err(fail)?;
        loan.bytes_mut().fill(fill);
        loan.send().map_err(fail)
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        let take = || {
            let sample = self.reader.take_loaned().map_err(fail)?;
            Ok(sample.map(|sample| super::sum(sample.bytes())))
        };
        let Some(bus) = &self.waits else { return take() };
        // Read the epoch first: a sample that arrives in between ends the wait.
        let epoch = bus.epoch();
        match take()? {
            None if bus.wait_since(epoch, super::WAIT_TIMEOUT) => take(),
            taken => Ok(taken),
        }
    }

    fn connected(&mut self) -> bool {
        self.writer.matched_readers() > 0 && self.reader.matched_writers() > 0
    }
}
