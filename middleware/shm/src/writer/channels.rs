//! The publishers of a writer, one per channel that has readers: filling them, sending, waiting.
//!
//! A *channel* is an iceoryx2 service that a group of the topic's readers share. A sample is filled
//! in a *chunk* of the first channel's publisher, and copied for the others. This file has the slow
//! paths of a write: readers have changed, there are several channels, or a publisher must be
//! replaced by a larger one.
//!
//! Readers report when they have *mapped* a new publisher, and when they are *drained*, meaning
//! that they have taken everything. Raising the domain's *generation*, its count of changes, makes
//! them report at their next poll.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_transport::SampleMeta;

use super::{Delivered, SampleStorage, ShmWriter};
use crate::error::ShmError;
use crate::presence::Channel;
use crate::publisher::{LoanOutcome, PublisherPort, initial_chunk_len};
use crate::routes::{ActiveChannel, Routes};
use crate::service;
use crate::wire::PAD_BYTES;

/// How long a non-blocking writer waits for readers to drain the old publisher before it uses
/// larger chunks. This preserves order where possible.
const GROW_TIMEOUT: Duration = Duration::from_millis(20);

/// Readers that keep up report within this time that they are drained. Others are
/// [prompted](ShmWriter::prompt_readers), which costs every participant a rescan.
const PROMPT_DELAY: Duration = Duration::from_micros(300);
const PROMPT_PERIOD: Duration = Duration::from_millis(20);

/// Readers do not wake a writer, so it polls their reports at these intervals.
const DRAINED_POLL_PERIOD: Duration = Duration::from_micros(50);
const MAPPED_POLL_PERIOD: Duration = Duration::from_micros(200);

/// What has become of one sample, summed over the channels.
#[derive(Default)]
struct DeliveryTally {
    delivered: Delivered,
    /// How many RELIABLE readers' queues stayed full.
    timed_out: usize,
}

impl ShmWriter {
    /// Sends the sample in `source` on every channel. A failure on one does not stop the others.
    pub(super) fn commit_on_all_channels(
        &mut self,
        source: SampleStorage,
        meta: &SampleMeta,
    ) -> Result<Delivered, ShmError> {
        if source == SampleStorage::Nowhere {
            return Ok(Delivered::default());
        }
        let mut tally = DeliveryTally::default();
        let mut last_error = None;

        // All chunks are filled before any is sent, since waiting for a reader may change the
        // routes.
        let mut is_filled = [false; Channel::COUNT];
        for index in 0..self.routes.channels.len() {
            let ActiveChannel { channel, readers } = self.routes.channels[index];
            match self.copy_to_channel(source, channel) {
                Ok(true) => is_filled[channel.index()] = true,
                Ok(false) => tally.delivered.missed += readers,
                Err(error) => last_error = Some(error),
            }
        }
        for channel in Channel::all().filter(|channel| is_filled[channel.index()]) {
            if let Err(error) = self.send_on_channel(channel, meta, &mut tally) {
                last_error = Some(error);
            }
        }

        self.backpressure.reset();
        self.routes.wake();
        for port in self.ports.iter_mut().flatten() {
            port.loan_in_advance(self.reserved_len + PAD_BYTES);
        }

        self.has_sent_nothing = tally.timed_out > 0 && tally.delivered.readers == 0;
        if tally.timed_out > 0 {
            return Err(self.timeout_error(tally.timed_out));
        }
        match last_error {
            Some(error) => Err(error),
            None => Ok(tally.delivered),
        }
    }

    pub(super) fn timeout_error(&self, readers: usize) -> ShmError {
        ShmError::WriteTimeout {
            topic: self.spec.topic.clone(),
            waited: self.backpressure.limit(),
            readers,
        }
    }

    /// Updates the routes. It costs one load if no reader came or went.
    pub(super) fn refresh_routes(&mut self) {
        let generation = self.context.control.generation();
        if self.generation == generation {
            return;
        }
        self.generation = generation;

        let mut routes = Routes::find(&self.context.peers, self.topic_hash, &self.spec.qos);
        // This participant's readers may ignore its writers. They are left out only if there are no
        // others, since they get the samples of a shared channel and must be woken to drop them.
        if routes.list.iter().all(|route| self.context.is_ignored(route.prefix())) {
            routes = Routes::default();
        }
        routes.inherit(&self.routes);
        self.routes = routes;

        for entry in &mut self.ports {
            let Some(port) = entry else { continue };
            // A new reader may not have mapped the publisher yet.
            port.is_mapped = false;
            if self.routes.reader_count_on(port.channel) == 0 {
                // No reader is left for its samples.
                *entry = None;
            }
        }
    }

    /// Creates a publisher on each channel that has readers.
    pub(super) fn open_ports(&mut self) -> Result<(), ShmError> {
        for index in 0..self.routes.channels.len() {
            self.port(self.routes.channels[index].channel)?;
        }
        Ok(())
    }

    /// The publisher on `channel`, which is created on first use.
    fn port(&mut self, channel: Channel) -> Result<&mut PublisherPort, ShmError> {
        let entry = &mut self.ports[channel.index()];
        if entry.is_none() {
            let factory = Arc::new(service::open(&self.context.node, &self.spec, channel)?);
            let len = initial_chunk_len(&self.spec);
            let budget = self.context.options.segment_budget;
            let backpressure = self.backpressure.for_another_publisher();
            let mut port =
                PublisherPort::open(factory, &self.spec, channel, len, budget, backpressure)?;
            port.generation = self.context.control.announce_change();
            *entry = Some(port);
        }
        Ok(entry.as_mut().expect("filled just above"))
    }

    /// Loans a chunk of `self.reserved_len` bytes on a channel. Returns false if all chunks are in
    /// use and the channel does not block.
    pub(super) fn loan_chunk(&mut self, channel: Channel) -> Result<bool, ShmError> {
        let len = self.reserved_len + PAD_BYTES;
        let budget = self.context.options.segment_budget;
        if !self.port(channel)?.fits(len) {
            // Readers take from publishers in no particular order: let them finish with the old.
            self.wait_until_drained();
            self.replace_port(channel, |port| port.successor_with_larger_chunks(len, budget))?;
        }

        while self.port(channel)?.loan(len)? == LoanOutcome::Full {
            match self.replace_port(channel, PublisherPort::successor_with_more_chunks) {
                Ok(()) => (),
                Err(ShmError::NoMemory { .. }) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Replaces a channel's publisher. The old one lingers until its samples are taken, or stays in
    /// use if no successor can be created.
    fn replace_port(
        &mut self,
        channel: Channel,
        create_successor: impl FnOnce(&mut PublisherPort) -> Result<PublisherPort, ShmError>,
    ) -> Result<(), ShmError> {
        let Some(port) = &mut self.ports[channel.index()] else { return Ok(()) };
        let mut successor = create_successor(port)?;
        successor.generation = self.context.control.announce_change();
        self.routes.wake();

        let retired = std::mem::replace(port, successor);
        self.context.lingering.keep(retired, self.routes.clone());
        Ok(())
    }

    /// Prompts readers to report whether they are drained. They do so on an empty poll, but may
    /// have polled between our last sample and its wake-up.
    pub(super) fn prompt_readers(&mut self) {
        self.context.control.bump_generation();
        self.routes.wake();
    }

    /// Waits until all readers are drained, for at most the blocking time or [`GROW_TIMEOUT`].
    fn wait_until_drained(&mut self) {
        if self.routes.is_drained() {
            return;
        }
        self.prompt_readers();
        let start = Instant::now();

        while !self.routes.is_drained() {
            let has_timed_out = if self.is_reliable {
                self.backpressure.has_timed_out()
            } else {
                start.elapsed() >= GROW_TIMEOUT
            };
            if has_timed_out {
                return;
            }
            std::thread::sleep(DRAINED_POLL_PERIOD);
        }
    }

    /// Waits until RELIABLE readers have taken everything and polled again, so that a
    /// take-then-process loop has finished with it. Returns false on timeout.
    pub fn wait_until_taken(&mut self, timeout: Duration) -> bool {
        let start = Instant::now();
        let mut last_prompt: Option<Instant> = None;
        loop {
            self.refresh_routes();
            if self.routes.are_reliable_readers_drained() {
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
            if last_prompt.is_none_or(|time| time.elapsed() >= PROMPT_PERIOD) {
                self.prompt_readers();
                last_prompt = Some(Instant::now());
            }
            std::thread::sleep(DRAINED_POLL_PERIOD);
        }
    }

    /// A reader maps a new publisher at its next poll. Until then its queue fills without
    /// back-pressure, so this waits for full queues. Returns how many stay full.
    fn wait_until_mapped(&mut self, channel: Channel) -> usize {
        if self.ports[channel.index()].as_ref().is_none_or(|port| port.is_mapped) {
            return 0;
        }
        loop {
            let Some(port) = &mut self.ports[channel.index()] else { return 0 };
            if port.is_mapped || self.routes.have_all_mapped(channel, port.generation) {
                port.is_mapped = true;
                return 0;
            }

            let full_queues =
                self.routes.count_full_and_unmapped(channel, port.generation, port.sent);
            if full_queues == 0 {
                return 0;
            }
            if port.mapping_timed_out || self.backpressure.has_timed_out() {
                port.mapping_timed_out = true;
                return full_queues;
            }

            // The reader may be asleep, killed or closed.
            self.routes.wake();
            self.backpressure.wake_janitor();
            std::thread::sleep(MAPPED_POLL_PERIOD);
            self.refresh_routes();
        }
    }

    /// Copies the reserved bytes into a chunk of `channel`. Returns false if none is free.
    fn copy_to_channel(
        &mut self,
        source: SampleStorage,
        channel: Channel,
    ) -> Result<bool, ShmError> {
        if source == SampleStorage::PublisherPort(channel) {
            return Ok(true);
        }
        if !self.loan_chunk(channel)? {
            return Ok(false);
        }

        // The port is taken out for the copy, because the source borrows the writer.
        let Some(mut port) = self.ports[channel.index()].take() else { return Ok(false) };
        let mut copied = false;
        if let Some(payload) = self.payload_in(source)
            && let Some(target) = port.bytes_mut().get_mut(PAD_BYTES..PAD_BYTES + self.reserved_len)
        {
            target.copy_from_slice(payload);
            copied = true;
        }
        self.ports[channel.index()] = Some(port);
        Ok(copied)
    }

    /// Sends the filled chunk of `channel`, and adds the outcome to `tally`.
    fn send_on_channel(
        &mut self,
        channel: Channel,
        meta: &SampleMeta,
        tally: &mut DeliveryTally,
    ) -> Result<(), ShmError> {
        let unmapped = if channel.is_reliable() { self.wait_until_mapped(channel) } else { 0 };
        let expected = self.routes.reader_count_on(channel);
        let Some(port) = &mut self.ports[channel.index()] else { return Ok(()) };
        let sent = port.send(meta)?;
        // A reader that has stopped between mapping the publisher and reporting it is in both
        // counts, so their sum could be too high.
        tally.timed_out += unmapped.max(sent.timed_out);

        // iceoryx2 does not count receivers when one of them failed.
        let readers =
            if sent.timed_out > 0 { expected.saturating_sub(sent.timed_out) } else { sent.readers };
        tally.delivered.readers += readers;
        tally.delivered.missed += expected.saturating_sub(readers);
        Ok(())
    }
}
