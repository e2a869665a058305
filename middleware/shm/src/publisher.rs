//! One iceoryx2 publisher of a writer: the chunks it preallocates and how they grow.

use std::mem::MaybeUninit;
use std::sync::Arc;

use iceoryx2::port::backpressure_strategy::BackpressureStrategy;
use iceoryx2::port::publisher::PublisherCreateError;
use iceoryx2::port::{LoanError, SendError};
use iceoryx2::prelude::{AllocationStrategy, PortFactory};
use iceoryx2::sample_mut_uninit::SampleMutUninit;
use tidewire_transport::{EndpointSpec, SampleMeta};

use crate::backing::{back, check_space, release_pages};
use crate::backpressure::Backpressure;
use crate::error::ShmError;
use crate::presence::Channel;
use crate::sample::{MAX_COPY_BYTES, MAX_DROPPED};
use crate::service::{Factory, Ipc, MAX_BORROWED, MAX_BUFFER, MAX_PUBLISHERS, Publisher};
use crate::wire::{ALIGN, Cell, HEAD, PAD, WireMeta};

type Chunk = SampleMutUninit<Ipc, [MaybeUninit<Cell>], WireMeta>;

/// Enough for one reader's full queue and loans, and as much again for readers that hold other samples.
const MAX_CHUNKS: usize = 2 * (MAX_BUFFER + MAX_BORROWED);
/// A stopped BEST_EFFORT reader holds up to 64 samples of a large type; the rest must still flow.
const MIN_BEST_EFFORT: usize = 128;
const MIN_RELIABLE: usize = 32;
/// Chunk size in bytes where the spec gives no hint.
const DEFAULT_LEN: usize = 512;
/// A BEST_EFFORT writer whose chunks are all in use gets more, up to this much address space.
const MAX_SEGMENT_BYTES: usize = 2 << 30;

/// The longest sample whose chunk is loaned in advance. Longer ones gain more from reusing the
/// chunk that is still in the CPU cache.
const MAX_PRELOAN_BYTES: usize = 4096;

/// A publisher on one channel, and the chunk being filled for it.
pub(crate) struct PublisherPort {
    /// The next sample's chunk and its length, including the pad. It is loaned in advance while
    /// samples have a constant length. Declared before the publisher, so that it drops first.
    draft: Option<(usize, Chunk)>,
    last_len: usize,
    publisher: Publisher,
    factory: Arc<Factory>,
    topic: String,
    pub(crate) channel: Channel,
    backpressure: Backpressure,
    capacity: usize,
    chunks: usize,
    /// The domain generation from which readers can map this publisher.
    pub(crate) generation: u64,
    pub(crate) sent: u64,
    /// Whether it replaces another publisher, and the sequence number of its first live sample.
    succeeds: bool,
    first: u64,
    /// Whether every RELIABLE reader had mapped it at the last check.
    pub(crate) mapped: bool,
    /// A wait for a reader to map it has timed out, and is not repeated.
    pub(crate) waited: bool,
    /// The last loan timed out without a free chunk. Do not wait again until one succeeds.
    starved: bool,
}

// SAFETY: the publisher and the chunk share state with a non-atomic reference count. Both are owned
// by this struct and never handed out, and every call takes it by value or `&mut`, so only one
// thread at a time touches that state.
unsafe impl Send for PublisherPort {}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loaned {
    Ready,
    /// No chunk is free: grow the publisher and retry.
    Full,
}

pub(crate) struct Sent {
    pub(crate) readers: usize,
    pub(crate) timed_out: usize,
    pub(crate) was_full: bool,
}

pub(crate) fn first_len(spec: &EndpointSpec) -> usize {
    let payload = spec.plain_size.map(|body| body + 4).or(spec.max_payload).unwrap_or(DEFAULT_LEN);
    (payload + PAD).next_multiple_of(ALIGN)
}

impl PublisherPort {
    /// Makes a publisher for samples of up to `len` bytes, pad included.
    pub(crate) fn open(
        factory: Arc<Factory>,
        spec: &EndpointSpec,
        channel: Channel,
        len: usize,
        budget: usize,
        backpressure: Backpressure,
    ) -> Result<Self, ShmError> {
        let least = if channel.is_reliable() { MIN_RELIABLE } else { MIN_BEST_EFFORT };
        let chunks = (budget / len).clamp(least, MAX_CHUNKS);
        Self::with_chunks(factory, &spec.topic, channel, len, chunks, backpressure)
    }

    fn with_chunks(
        factory: Arc<Factory>,
        topic: &str,
        channel: Channel,
        len: usize,
        chunks: usize,
        backpressure: Backpressure,
    ) -> Result<Self, ShmError> {
        check_space(topic, factory.dynamic_config().number_of_subscribers())?;
        let handler = backpressure.clone();
        let mut builder = factory
            .publisher_builder()
            .initial_max_slice_len(Cell::count(len))
            // The writer grows publishers itself: iceoryx2's growth costs a table of 255 segments per connection.
            .allocation_strategy(AllocationStrategy::Static)
            // Only one is filled at a time, but `trim` loans all free ones.
            .max_loaned_samples(chunks)
            .override_sample_preallocation(move |worst| chunks.min(worst))
            .backpressure_strategy(BackpressureStrategy::DiscardData);
        if channel.is_reliable() {
            builder = builder.set_backpressure_handler(move |info| handler.decide(info));
        }
        let publisher = builder.create().map_err(|error| match error {
            PublisherCreateError::ExceedsMaxSupportedPublishers => ShmError::Limit {
                what: "the writers",
                of: topic.to_owned(),
                limit: MAX_PUBLISHERS,
                instead: "topics",
            },
            PublisherCreateError::UnableToCreateDataSegment => {
                ShmError::NoMemory { topic: topic.to_owned(), bytes: len * chunks }
            }
            _ => ShmError::Backend {
                action: format!("making a writer of `{topic}`"),
                detail: format!("{error:?}"),
            },
        })?;
        let mut port = Self {
            draft: None,
            last_len: 0,
            publisher,
            factory,
            topic: topic.to_owned(),
            channel,
            backpressure,
            capacity: len,
            chunks,
            generation: u64::MAX,
            sent: 0,
            succeeds: false,
            first: 0,
            mapped: false,
            waited: false,
            starved: false,
        };
        // Back the first chunks now, so that a writer that was created can write.
        port.loan(len.min(MAX_COPY_BYTES))?;
        port.draft = None;
        Ok(port)
    }

    /// A successor with chunks of `len` bytes.
    #[expect(clippy::result_large_err, reason = "a failure returns the port")]
    pub(crate) fn larger(
        self,
        len: usize,
        budget: usize,
    ) -> Result<(Self, Self), (Self, ShmError)> {
        let len = len.next_power_of_two().max(4 * self.capacity);
        let least = if self.channel.is_reliable() { MIN_RELIABLE } else { MIN_BEST_EFFORT };
        let chunks = (budget / len).clamp(least, MAX_CHUNKS);
        self.succeed(len, chunks)
    }

    /// A successor with more chunks, if the limit allows.
    #[expect(clippy::result_large_err, reason = "a failure returns the port")]
    pub(crate) fn deeper(self) -> Result<(Self, Self), (Self, ShmError)> {
        let chunks = 4 * self.chunks;
        if chunks * self.capacity > MAX_SEGMENT_BYTES {
            let bytes = chunks * self.capacity;
            let topic = self.topic.clone();
            return Err((self, ShmError::NoMemory { topic, bytes }));
        }
        let len = self.capacity;
        self.succeed(len, chunks)
    }

    /// Returns the successor first, then the old one to linger.
    #[expect(clippy::result_large_err, reason = "a failure returns the port")]
    fn succeed(mut self, len: usize, chunks: usize) -> Result<(Self, Self), (Self, ShmError)> {
        self.draft = None;
        let factory = self.factory.clone();
        let backpressure = self.backpressure.clone();
        match Self::with_chunks(factory, &self.topic, self.channel, len, chunks, backpressure) {
            Ok(next) => Ok((Self { succeeds: true, ..next }, self)),
            Err(error) => Err((self, error)),
        }
    }

    /// Whether a sample of `len` bytes, pad included, fits.
    pub(crate) fn fits(&self, len: usize) -> bool {
        len <= self.capacity
    }

    /// Whether a chunk of `len` bytes, including the pad, was loaned in advance.
    #[inline]
    pub(crate) fn is_ready(&self, len: usize) -> bool {
        matches!(&self.draft, Some((ready, _)) if *ready == len)
    }

    /// Loans a chunk of `len` bytes, including the pad. On a RELIABLE channel it waits as long as
    /// the writer may block.
    pub(crate) fn loan(&mut self, len: usize) -> Result<Loaned, ShmError> {
        if self.is_ready(len) {
            return Ok(Loaned::Ready);
        }
        self.draft = None;
        match self.publisher.loan_slice_uninit(Cell::count(len)) {
            Ok(chunk) => self.drafted(len, chunk),
            Err(error) => self.loan_late(len, error),
        }
    }

    fn drafted(&mut self, len: usize, mut chunk: Chunk) -> Result<Loaned, ShmError> {
        self.starved = false;
        if !self.is_backed(len, &mut chunk) {
            return Err(ShmError::NoMemory { topic: self.topic.clone(), bytes: len });
        }
        self.draft = Some((len, chunk));
        Ok(Loaned::Ready)
    }

    /// Backs `len` bytes of a chunk and the header of the next one. iceoryx2 writes that header
    /// when it loans the chunk, and loans unused chunks in address order.
    #[inline]
    fn is_backed(&self, len: usize, chunk: &mut Chunk) -> bool {
        let data = chunk.payload_mut().as_mut_ptr().cast::<u64>();
        // The pad, which is otherwise unused, records how many bytes of the chunk are backed.
        const _: () = assert!(PAD >= size_of::<u64>());
        // SAFETY: the pad is aligned and was backed with the chunk before; memory comes zeroed from the kernel.
        let backed = unsafe { data.read() } as usize;
        if backed >= len {
            return true;
        }
        if !self.back(data as usize, backed, len) {
            return false;
        }
        // SAFETY: as above; the chunk is ours alone.
        unsafe { data.write(len as u64) };
        true
    }

    #[cold]
    fn back(&self, start: usize, backed: usize, len: usize) -> bool {
        let stride = HEAD + self.capacity;
        // Readers release small samples late. With fewer backed chunks than they may hold, a writer could starve.
        let first = if self.sent == 0 && len <= MAX_COPY_BYTES { MAX_DROPPED + 2 } else { 0 };
        back(start + backed, start + len)
            && (backed > 0 || back(start + self.capacity, start + stride + PAD))
            && (1..first).all(|i| back(start + i * stride - HEAD, start + i * stride + len))
    }

    #[cold]
    fn loan_late(&mut self, len: usize, mut error: LoanError) -> Result<Loaned, ShmError> {
        loop {
            match error {
                LoanError::OutOfMemory if !self.channel.is_reliable() => {
                    return Ok(Loaned::Full);
                }
                LoanError::OutOfMemory => {
                    if self.starved || self.backpressure.is_over() {
                        self.starved = true;
                        return Err(ShmError::WriteTimeout {
                            topic: self.topic.clone(),
                            waited: self.backpressure.limit(),
                            readers: 1,
                        });
                    }
                    self.backpressure.wake_janitor();
                    std::thread::sleep(std::time::Duration::from_micros(100));
                }
                error => {
                    return Err(ShmError::Backend {
                        action: format!("loaning {len} bytes on `{}`", self.topic),
                        detail: format!("{error:?}"),
                    });
                }
            }
            error = match self.publisher.loan_slice_uninit(Cell::count(len)) {
                Ok(chunk) => return self.drafted(len, chunk),
                Err(error) => error,
            };
        }
    }

    /// The bytes of the chunk that was loaned, pad included.
    pub(crate) fn bytes(&self) -> &[u8] {
        let Some((len, chunk)) = &self.draft else { return &[] };
        let cells = chunk.payload();
        // SAFETY: shared memory comes zeroed from the kernel and holds plain bytes ever after; `len`
        // bytes were loaned.
        unsafe { std::slice::from_raw_parts(cells.as_ptr().cast(), *len) }
    }

    /// The bytes of the chunk that was loaned, pad included, to be written.
    #[inline]
    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        let Some((len, chunk)) = &mut self.draft else { return &mut [] };
        let cells = chunk.payload_mut();
        // SAFETY: as in `bytes`; the chunk is ours alone until it is sent.
        unsafe { std::slice::from_raw_parts_mut(cells.as_mut_ptr().cast(), *len) }
    }

    /// Sends the chunk that was loaned to every reader of the channel.
    pub(crate) fn send(&mut self, meta: &SampleMeta) -> Result<Sent, ShmError> {
        let Some((len, mut chunk)) = self.draft.take() else {
            return Ok(Sent { readers: 0, timed_out: 0, was_full: false });
        };
        if self.succeeds && self.first == 0 && !meta.is_history() {
            self.first = meta.sequence;
        }
        chunk.user_header_mut().fill(meta, len, self.first);
        self.sent += 1;
        self.last_len = len;
        // SAFETY: shared memory comes zeroed from the kernel and holds plain bytes ever after, so
        // every byte of it is initialised.
        let sample = unsafe { chunk.assume_init() };
        let sent = sample.send();
        let (timed_out, was_full) = self.backpressure.settle();
        match sent {
            Ok(readers) => Ok(Sent { readers, timed_out, was_full }),
            Err(SendError::UnableToDeliver) => Ok(Sent { readers: 0, timed_out, was_full }),
            Err(error) => Err(ShmError::Backend {
                action: format!("sending on `{}`", self.topic),
                detail: format!("{error:?}"),
            }),
        }
    }

    /// Returns the memory of free chunks to the system, except for what a small sample needs of each.
    pub(crate) fn trim(&mut self) {
        self.draft = None;
        let mut free = Vec::new();
        while let Ok(mut chunk) = self.publisher.loan_slice_uninit(1) {
            let data = chunk.payload_mut().as_mut_ptr().cast::<u64>();
            // SAFETY: as in `is_backed`.
            let backed = unsafe { data.read() } as usize;
            if backed > MAX_COPY_BYTES {
                // SAFETY: the chunk is ours alone, and its pad now records that the rest must be backed again.
                unsafe {
                    data.write(MAX_COPY_BYTES as u64);
                    release_pages(data as usize + MAX_COPY_BYTES, data as usize + backed);
                }
            }
            free.push(chunk);
            // IMPORTANT: this chunk was never used, so the header of the next one is not backed.
            if backed == 0 {
                break;
            }
        }
        // The free list is LIFO, so dropping in reverse keeps the order.
        free.into_iter().rev().for_each(drop);
    }

    /// Loans the next chunk in advance, if the last two samples had the same length.
    pub(crate) fn prepare(&mut self, len: usize) {
        if len <= MAX_PRELOAN_BYTES && self.last_len == len && self.draft.is_none() {
            let Ok(mut chunk) = self.publisher.loan_slice_uninit(Cell::count(len)) else { return };
            self.draft = self.is_backed(len, &mut chunk).then_some((len, chunk));
        }
    }
}
