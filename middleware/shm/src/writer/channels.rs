//! The publishers of a writer, one per channel that has readers: filling them, sending, waiting.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_transport::SampleMeta;

use super::{Delivered, ShmWriter, Storage};
use crate::backpressure::Backpressure;
use crate::error::ShmError;
use crate::presence::Channel;
use crate::publisher::{Loaned, PublisherPort, first_len};
use crate::routes::Routes;
use crate::service;
use crate::wire::PAD;

/// How long a non-blocking writer waits for readers to drain the old publisher before it uses
/// larger chunks. This preserves order where possible.
const GROW_TIMEOUT: Duration = Duration::from_millis(20);

/// Readers that keep up report within this time that they are drained. Others are
/// [prompted](ShmWriter::prompt_readers), which costs every participant a rescan.
const PROMPT_DELAY: Duration = Duration::from_micros(300);
const PROMPT_PERIOD: Duration = Duration::from_millis(20);

impl ShmWriter {
    pub(super) fn commit_all(
        &mut self,
        from: Storage,
        meta: &SampleMeta,
    ) -> Result<Delivered, ShmError> {
        let mut delivered = Delivered::default();
        if from == Storage::Nowhere {
            return Ok(delivered);
        }
        let mut timed_out = 0;
        let mut failure = None;
        // Fill all first, then send: waiting for a reader may change the routes.
        let mut filled = [false; Channel::COUNT];
        for index in 0..self.routes.channels.len() {
            let (channel, expected) = self.routes.channels[index];
            match self.copy(from, channel) {
                Ok(true) => filled[channel.index()] = true,
                Ok(false) => delivered.missed += expected,
                Err(error) => failure = Some(error),
            }
        }
        for channel in Channel::all().filter(|channel| filled[channel.index()]) {
            let posted = self.post(channel, meta, &mut delivered, &mut timed_out);
            failure = posted.err().or(failure);
        }
        self.backpressure.reset();
        self.routes.wake();
        for port in self.ports.iter_mut().flatten() {
            port.prepare(self.len + PAD);
        }
        self.unsent = timed_out > 0 && delivered.readers == 0;
        match failure {
            _ if timed_out > 0 => Err(self.timeout(timed_out)),
            Some(error) => Err(error),
            None => Ok(delivered),
        }
    }

    pub(super) fn timeout(&self, readers: usize) -> ShmError {
        let (topic, waited) = (self.spec.topic.clone(), self.backpressure.limit());
        ShmError::WriteTimeout { topic, waited, readers }
    }

    /// Updates the routes. It costs one load if no reader came or went.
    pub(super) fn refresh(&mut self) {
        let now = self.shared.control.generation();
        if self.generation == now {
            return;
        }
        self.generation = now;
        let mut routes = Routes::find(&self.shared.peers, self.topic, &self.spec.qos);
        // Beside other readers, ignoring ones get the samples of the channel that they share, and must be woken to drop them.
        if routes.list.iter().all(|route| self.shared.is_ignored(route.prefix())) {
            routes = Routes::default();
        }
        routes.inherit(&self.routes);
        self.routes = routes;
        for place in &mut self.ports {
            let Some(port) = place else { continue };
            port.mapped = false;
            if self.routes.on(port.channel) == 0 {
                // No reader is left for its samples.
                *place = None;
            }
        }
    }

    pub(super) fn open_ports(&mut self) -> Result<(), ShmError> {
        for index in 0..self.routes.channels.len() {
            self.port(self.routes.channels[index].0)?;
        }
        Ok(())
    }

    fn port(&mut self, channel: Channel) -> Result<&mut PublisherPort, ShmError> {
        let place = &mut self.ports[channel.index()];
        if place.is_none() {
            let factory = Arc::new(service::open(&self.shared.node, &self.spec, channel)?);
            let (len, budget) = (first_len(&self.spec), self.shared.options.segment_budget);
            let backpressure = self.backpressure.apart();
            let mut port =
                PublisherPort::open(factory, &self.spec, channel, len, budget, backpressure)?;
            port.generation = self.shared.control.bump();
            *place = Some(port);
        }
        Ok(place.as_mut().expect("filled just above"))
    }

    /// Loans a chunk of `self.len` bytes on a channel. Returns false if all chunks are in use and
    /// the channel does not block.
    pub(super) fn draft(&mut self, channel: Channel) -> Result<bool, ShmError> {
        let len = self.len + PAD;
        let budget = self.shared.options.segment_budget;
        if !self.port(channel)?.fits(len) {
            // Readers take from publishers in no particular order: let them finish with the old.
            self.wait_drained();
            #[expect(clippy::result_large_err, reason = "a failure returns the port")]
            self.replace(channel, |port| port.larger(len, budget))?;
        }
        while self.port(channel)?.loan(len)? == Loaned::Full {
            match self.replace(channel, PublisherPort::deeper) {
                Ok(()) => (),
                Err(ShmError::NoMemory { .. }) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn replace(
        &mut self,
        channel: Channel,
        make: impl FnOnce(
            PublisherPort,
        ) -> Result<(PublisherPort, PublisherPort), (PublisherPort, ShmError)>,
    ) -> Result<(), ShmError> {
        let Some(port) = self.ports[channel.index()].take() else { return Ok(()) };
        let (next, result) = match make(port) {
            Ok((mut next, old)) => {
                next.generation = self.shared.control.bump();
                self.routes.wake();
                self.shared.lingering.keep(old, self.routes.watch());
                (next, Ok(()))
            }
            Err((old, error)) => (old, Err(error)),
        };
        self.ports[channel.index()] = Some(next);
        result
    }

    /// Prompts readers to report whether they are drained. They do so on an empty poll, but may
    /// have polled between our last sample and its wake-up.
    pub(super) fn prompt_readers(&mut self) {
        self.shared.control.bump();
        self.routes.wake();
    }

    fn wait_drained(&mut self) {
        if self.routes.is_drained() {
            return;
        }
        self.prompt_readers();
        let start = Instant::now();
        let over = |backpressure: &Backpressure| match self.reliable {
            true => backpressure.is_over(),
            false => start.elapsed() >= GROW_TIMEOUT,
        };
        while !self.routes.is_drained() && !over(&self.backpressure) {
            std::thread::sleep(Duration::from_micros(50));
        }
    }

    /// Waits until RELIABLE readers have taken everything and polled again, so that a
    /// take-then-process loop has finished with it. Returns false on timeout.
    pub fn wait_until_taken(&mut self, timeout: Duration) -> bool {
        let start = Instant::now();
        let mut prompted = start;
        loop {
            self.refresh();
            if self.routes.is_taken() {
                return true;
            }
            let waited = start.elapsed();
            if waited >= timeout {
                return false;
            }
            if waited < PROMPT_DELAY {
                std::thread::yield_now();
                continue;
            }
            if prompted.elapsed() >= PROMPT_PERIOD || prompted == start {
                self.prompt_readers();
                prompted = Instant::now();
            }
            std::thread::sleep(Duration::from_micros(50));
        }
    }

    /// A reader maps a new publisher at its next poll. Until then its queue fills without
    /// back-pressure, so this waits for full queues. Returns how many stay full.
    fn wait_attached(&mut self, channel: Channel) -> usize {
        if self.ports[channel.index()].as_ref().is_none_or(|port| port.mapped) {
            return 0;
        }
        loop {
            let Some(port) = &mut self.ports[channel.index()] else { return 0 };
            if port.mapped || self.routes.all_attached(channel, port.generation) {
                port.mapped = true;
                return 0;
            }
            let full = self.routes.unattached(channel, port.generation, port.sent);
            if full == 0 || port.waited || self.backpressure.is_over() {
                port.waited |= full > 0;
                return full;
            }
            self.routes.wake();
            self.backpressure.wake_janitor();
            std::thread::sleep(Duration::from_micros(200));
            self.refresh();
        }
    }

    /// Copies the reserved bytes into a chunk of `channel`. Returns false as [`draft`](Self::draft) does.
    fn copy(&mut self, from: Storage, channel: Channel) -> Result<bool, ShmError> {
        if from == Storage::PublisherPort(channel) {
            return Ok(true);
        }
        if !self.draft(channel)? {
            return Ok(false);
        }
        let Some(mut into) = self.ports[channel.index()].take() else { return Ok(false) };
        let (from, all) = (self.payload_in(from), PAD..PAD + self.len);
        let copied = match (from, into.bytes_mut().get_mut(all)) {
            (Some(from), Some(to)) => {
                to.copy_from_slice(from);
                true
            }
            _ => false,
        };
        self.ports[channel.index()] = Some(into);
        Ok(copied)
    }

    fn post(
        &mut self,
        channel: Channel,
        meta: &SampleMeta,
        delivered: &mut Delivered,
        timed_out: &mut usize,
    ) -> Result<(), ShmError> {
        if channel.is_reliable() {
            *timed_out += self.wait_attached(channel);
        }
        let expected = self.routes.on(channel);
        let Some(port) = &mut self.ports[channel.index()] else { return Ok(()) };
        let sent = port.send(meta)?;
        *timed_out += sent.timed_out;
        // iceoryx2 does not count receivers when one of them failed.
        let readers =
            if sent.timed_out > 0 { expected.saturating_sub(sent.timed_out) } else { sent.readers };
        delivered.readers += readers;
        delivered.missed += expected.saturating_sub(readers);
        Ok(())
    }
}
