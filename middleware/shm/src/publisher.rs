//! One iceoryx2 publisher of a writer: the chunks it preallocates and how they grow.
//!
//! A writer has a publisher for each channel that has readers. The publisher owns a segment of
//! shared memory, divided into *chunks* of equal size, one for each sample in flight:
//!
//! ```text
//! | headers (HEADERS_BYTES) | pad (PAD_BYTES) | payload ...      |
//!                           |<------------- capacity ----------->|
//! ```
//!
//! All lengths in this file include the pad. A segment cannot grow, so the writer replaces the
//! publisher by a *successor* when it needs larger or more chunks.
//!
//! The segment is sparse, and touching a new page while /dev/shm is full raises SIGBUS. So pages
//! are *backed*, that is allocated, before use. The first word of each chunk's pad records how many
//! of its bytes are backed.

use std::mem::MaybeUninit;
use std::sync::Arc;
use std::time::Duration;

use iceoryx2::port::backpressure_strategy::BackpressureStrategy;
use iceoryx2::port::publisher::PublisherCreateError;
use iceoryx2::port::{LoanError, SendError};
use iceoryx2::prelude::{AllocationStrategy, PortFactory};
use iceoryx2::sample_mut_uninit::SampleMutUninit;
use tidewire_transport::dds::HEADER as ENCAPSULATION_BYTES;
use tidewire_transport::{EndpointSpec, SampleMeta};

use crate::backing::{back_pages, check_space, release_pages};
use crate::backpressure::Backpressure;
use crate::control::NO_GENERATION;
use crate::error::ShmError;
use crate::presence::Channel;
use crate::sample::{MAX_COPY_BYTES, MAX_DROPPED};
use crate::service::{Ipc, MAX_BORROWED, MAX_PUBLISHERS, MAX_QUEUE_LEN, Publisher, ServiceFactory};
use crate::wire::{ALIGN, Cell, HEADERS_BYTES, PAD_BYTES, WireMeta};

type Chunk = SampleMutUninit<Ipc, [MaybeUninit<Cell>], WireMeta>;

/// A chunk that is on loan from the publisher, and not sent yet.
struct DraftChunk {
    len: usize,
    chunk: Chunk,
}

/// Enough for one reader's full queue and loans, and as much again for readers that hold other
/// samples.
const MAX_CHUNKS: usize = 2 * (MAX_QUEUE_LEN + MAX_BORROWED);
/// A stopped BEST_EFFORT reader holds up to 64 samples of a large type; the rest must still flow.
const MIN_BEST_EFFORT_CHUNKS: usize = 128;
const MIN_RELIABLE_CHUNKS: usize = 32;
/// Chunk size in bytes where the spec gives no hint.
const DEFAULT_PAYLOAD_BYTES: usize = 512;
/// A BEST_EFFORT writer whose chunks are all in use gets more, up to this much address space.
const MAX_SEGMENT_BYTES: usize = 2 << 30;
/// A successor has this many times the chunks, or at least this many times the chunk size.
const GROWTH_FACTOR: usize = 4;
/// How long a RELIABLE writer sleeps between two attempts to get a free chunk.
const LOAN_RETRY_DELAY: Duration = Duration::from_micros(100);

/// The longest sample whose chunk is loaned in advance. Longer ones gain more from reusing the
/// chunk that is still in the CPU cache.
const MAX_PRELOAN_BYTES: usize = 4096;

/// A publisher on one channel, and the chunk being filled for it.
pub(crate) struct PublisherPort {
    /// The next sample's chunk. It is loaned in advance while samples have a constant length. It is
    /// declared before the publisher, so that it drops first.
    draft: Option<DraftChunk>,
    /// The length of the sample that was sent last.
    last_len: usize,
    publisher: Publisher,
    factory: Arc<ServiceFactory>,
    topic: String,
    pub(crate) channel: Channel,
    backpressure: Backpressure,
    /// The bytes that fit into each chunk.
    capacity: usize,
    chunk_count: usize,
    /// The domain generation from which readers can map this publisher.
    pub(crate) generation: u64,
    /// How many samples this publisher has sent.
    pub(crate) sent: u64,
    /// Whether this publisher replaces another.
    is_successor: bool,
    /// The sequence number of a successor's first live sample, and otherwise 0. Readers need it to
    /// restore the order between the two publishers.
    first_sequence: u64,
    /// Whether every RELIABLE reader had mapped it at the last check.
    pub(crate) is_mapped: bool,
    /// Whether a wait for a reader to map this publisher has timed out. It is then not repeated.
    pub(crate) mapping_timed_out: bool,
    /// Whether the last loan timed out without a free chunk. No loan waits again until one
    /// succeeds.
    is_starved: bool,
}

// SAFETY: the publisher and its chunks share state with a non-atomic reference count. This struct
// owns the publisher and the only chunk that outlives a call, and hands out neither, so all holders
// of the count change threads together. It is not `Sync`, so calls through `&self` also come from
// one thread at a time. The slices of `bytes` and `bytes_mut` are plain memory without that state.
unsafe impl Send for PublisherPort {}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LoanOutcome {
    Ready,
    /// No chunk is free: grow the publisher and retry.
    Full,
}

pub(crate) struct SendOutcome {
    /// How many readers got the sample. iceoryx2 does not count them if one has timed out.
    pub(crate) readers: usize,
    /// How many readers missed the sample because their queues stayed full.
    pub(crate) timed_out: usize,
}

/// The chunk size of a writer's first publisher, from the size hints of its type.
pub(crate) fn initial_chunk_len(spec: &EndpointSpec) -> usize {
    let payload = match spec.plain_size {
        Some(body) => body + ENCAPSULATION_BYTES,
        None => spec.max_payload.unwrap_or(DEFAULT_PAYLOAD_BYTES),
    };
    (payload + PAD_BYTES).next_multiple_of(ALIGN)
}

/// How many chunks of `len` bytes a publisher gets. The channel's minimum may exceed `budget`.
fn chunks_for_budget(channel: Channel, len: usize, budget: usize) -> usize {
    let minimum = if channel.is_reliable() { MIN_RELIABLE_CHUNKS } else { MIN_BEST_EFFORT_CHUNKS };
    (budget / len).clamp(minimum, MAX_CHUNKS)
}

/// The first word of a chunk's pad, which records how many bytes from there on are backed.
#[inline]
fn backed_len_word(chunk: &mut Chunk) -> *mut u64 {
    const _: () = assert!(PAD_BYTES >= size_of::<u64>());
    chunk.payload_mut().as_mut_ptr().cast()
}

fn creation_error(
    error: PublisherCreateError,
    topic: &str,
    len: usize,
    chunk_count: usize,
) -> ShmError {
    match error {
        PublisherCreateError::ExceedsMaxSupportedPublishers => ShmError::Limit {
            what: "the writers",
            of: topic.to_owned(),
            limit: MAX_PUBLISHERS,
            instead: "topics",
        },
        PublisherCreateError::UnableToCreateDataSegment => {
            ShmError::NoMemory { topic: topic.to_owned(), bytes: len * chunk_count }
        }
        _ => ShmError::Backend {
            action: format!("making a writer of `{topic}`"),
            detail: format!("{error:?}"),
        },
    }
}

impl PublisherPort {
    /// Creates a publisher for samples of up to `len` bytes, in about `budget` bytes of address
    /// space.
    pub(crate) fn open(
        factory: Arc<ServiceFactory>,
        spec: &EndpointSpec,
        channel: Channel,
        len: usize,
        budget: usize,
        backpressure: Backpressure,
    ) -> Result<Self, ShmError> {
        let chunk_count = chunks_for_budget(channel, len, budget);
        Self::with_chunks(factory, &spec.topic, channel, len, chunk_count, backpressure)
    }

    fn with_chunks(
        factory: Arc<ServiceFactory>,
        topic: &str,
        channel: Channel,
        len: usize,
        chunk_count: usize,
        backpressure: Backpressure,
    ) -> Result<Self, ShmError> {
        check_space(topic, factory.dynamic_config().number_of_subscribers())?;

        let handler = backpressure.clone();
        let mut builder = factory
            .publisher_builder()
            .initial_max_slice_len(Cell::count(len))
            // The writer grows publishers itself: iceoryx2's growth costs a table of 255 segments
            // per connection.
            .allocation_strategy(AllocationStrategy::Static)
            // Only one is filled at a time, but `trim` loans all free ones.
            .max_loaned_samples(chunk_count)
            .override_sample_preallocation(move |worst_case| chunk_count.min(worst_case))
            .backpressure_strategy(BackpressureStrategy::DiscardData);
        if channel.is_reliable() {
            builder = builder.set_backpressure_handler(move |info| handler.decide(info));
        }
        let publisher =
            builder.create().map_err(|error| creation_error(error, topic, len, chunk_count))?;

        let mut port = Self {
            draft: None,
            last_len: 0,
            publisher,
            factory,
            topic: topic.to_owned(),
            channel,
            backpressure,
            capacity: len,
            chunk_count,
            generation: NO_GENERATION,
            sent: 0,
            is_successor: false,
            first_sequence: 0,
            is_mapped: false,
            mapping_timed_out: false,
            is_starved: false,
        };
        // Back the first chunks now, so that a writer that was created can write.
        port.loan(len.min(MAX_COPY_BYTES))?;
        port.draft = None;
        Ok(port)
    }

    /// Creates a successor whose chunks hold at least `len` bytes.
    pub(crate) fn successor_with_larger_chunks(
        &mut self,
        len: usize,
        budget: usize,
    ) -> Result<Self, ShmError> {
        let len = len.next_power_of_two().max(GROWTH_FACTOR * self.capacity);
        let chunk_count = chunks_for_budget(self.channel, len, budget);
        self.successor(len, chunk_count)
    }

    /// Creates a successor with more chunks, unless it would exceed [`MAX_SEGMENT_BYTES`].
    pub(crate) fn successor_with_more_chunks(&mut self) -> Result<Self, ShmError> {
        let chunk_count = GROWTH_FACTOR * self.chunk_count;
        let bytes = chunk_count * self.capacity;
        if bytes > MAX_SEGMENT_BYTES {
            return Err(ShmError::NoMemory { topic: self.topic.clone(), bytes });
        }
        self.successor(self.capacity, chunk_count)
    }

    fn successor(&mut self, len: usize, chunk_count: usize) -> Result<Self, ShmError> {
        self.draft = None;
        let factory = self.factory.clone();
        let backpressure = self.backpressure.clone();
        let successor =
            Self::with_chunks(factory, &self.topic, self.channel, len, chunk_count, backpressure)?;
        Ok(Self { is_successor: true, ..successor })
    }

    /// Whether a sample of `len` bytes, pad included, fits.
    pub(crate) fn fits(&self, len: usize) -> bool {
        len <= self.capacity
    }

    /// Whether a chunk of `len` bytes, including the pad, was loaned in advance.
    #[inline]
    pub(crate) fn has_draft_of(&self, len: usize) -> bool {
        self.draft.as_ref().is_some_and(|draft| draft.len == len)
    }

    /// Loans a chunk of `len` bytes, including the pad. On a RELIABLE channel it waits as long as
    /// the writer may block.
    pub(crate) fn loan(&mut self, len: usize) -> Result<LoanOutcome, ShmError> {
        if self.has_draft_of(len) {
            return Ok(LoanOutcome::Ready);
        }
        self.draft = None;
        match self.publisher.loan_slice_uninit(Cell::count(len)) {
            Ok(chunk) => self.set_draft(len, chunk),
            Err(error) => self.retry_loan(len, error),
        }
    }

    /// Backs a chunk that was just loaned, and makes it the draft.
    fn set_draft(&mut self, len: usize, mut chunk: Chunk) -> Result<LoanOutcome, ShmError> {
        self.is_starved = false;
        if !self.ensure_backed(len, &mut chunk) {
            return Err(ShmError::NoMemory { topic: self.topic.clone(), bytes: len });
        }
        self.draft = Some(DraftChunk { len, chunk });
        Ok(LoanOutcome::Ready)
    }

    /// Backs `len` bytes of a chunk, unless an earlier use has. Returns false if /dev/shm is full.
    #[inline]
    fn ensure_backed(&self, len: usize, chunk: &mut Chunk) -> bool {
        let backed_word = backed_len_word(chunk);
        // SAFETY: the pad is aligned and was backed with the chunk before; memory comes zeroed from
        // the kernel.
        let backed = unsafe { backed_word.read() } as usize;
        if backed >= len {
            return true;
        }
        if !self.extend_backing(backed_word as usize, backed, len) {
            return false;
        }
        // SAFETY: as above; the chunk is ours alone.
        unsafe { backed_word.write(len as u64) };
        true
    }

    /// Extends the backed part of the chunk whose pad is at `start` from `backed` to `len` bytes.
    #[cold]
    fn extend_backing(&self, start: usize, backed: usize, len: usize) -> bool {
        if !back_pages(start + backed, start + len) {
            return false;
        }

        // iceoryx2 loans unused chunks in address order, and writes a chunk's header as it loans
        // it. So the first use of a chunk backs the headers and the pad of the next.
        let stride = HEADERS_BYTES + self.capacity;
        let is_first_use = backed == 0;
        if is_first_use && !back_pages(start + self.capacity, start + stride + PAD_BYTES) {
            return false;
        }

        // Readers release small samples late. With fewer backed chunks than they may hold, a writer
        // could starve. So a new publisher backs that many at once.
        if self.sent == 0 && len <= MAX_COPY_BYTES {
            for index in 1..MAX_DROPPED + 2 {
                let pad = start + index * stride;
                if !back_pages(pad - HEADERS_BYTES, pad + len) {
                    return false;
                }
            }
        }
        true
    }

    /// Handles a failed loan. If readers hold all chunks, a RELIABLE channel waits for one.
    #[cold]
    fn retry_loan(&mut self, len: usize, mut error: LoanError) -> Result<LoanOutcome, ShmError> {
        loop {
            match error {
                LoanError::OutOfMemory if !self.channel.is_reliable() => {
                    return Ok(LoanOutcome::Full);
                }
                LoanError::OutOfMemory => {
                    if self.is_starved || self.backpressure.has_timed_out() {
                        self.is_starved = true;
                        return Err(ShmError::WriteTimeout {
                            topic: self.topic.clone(),
                            waited: self.backpressure.limit(),
                            readers: 1,
                        });
                    }
                    // A killed reader holds its chunks until the janitor cleans up after it.
                    self.backpressure.wake_janitor();
                    std::thread::sleep(LOAN_RETRY_DELAY);
                }
                error => {
                    return Err(ShmError::Backend {
                        action: format!("loaning {len} bytes on `{}`", self.topic),
                        detail: format!("{error:?}"),
                    });
                }
            }

            error = match self.publisher.loan_slice_uninit(Cell::count(len)) {
                Ok(chunk) => return self.set_draft(len, chunk),
                Err(error) => error,
            };
        }
    }

    /// The bytes of the chunk that was loaned, pad included.
    pub(crate) fn bytes(&self) -> &[u8] {
        let Some(DraftChunk { len, chunk }) = &self.draft else { return &[] };
        let cells = chunk.payload();
        // SAFETY: shared memory comes zeroed from the kernel and holds plain bytes ever after;
        // `len` bytes were loaned.
        unsafe { std::slice::from_raw_parts(cells.as_ptr().cast(), *len) }
    }

    /// The bytes of the chunk that was loaned, pad included, to be written.
    #[inline]
    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        let Some(DraftChunk { len, chunk }) = &mut self.draft else { return &mut [] };
        let cells = chunk.payload_mut();
        // SAFETY: as in `bytes`; the chunk is ours alone until it is sent.
        unsafe { std::slice::from_raw_parts_mut(cells.as_mut_ptr().cast(), *len) }
    }

    /// Sends the chunk that was loaned to every reader of the channel.
    pub(crate) fn send(&mut self, meta: &SampleMeta) -> Result<SendOutcome, ShmError> {
        let Some(DraftChunk { len, mut chunk }) = self.draft.take() else {
            return Ok(SendOutcome { readers: 0, timed_out: 0 });
        };

        if self.is_successor && self.first_sequence == 0 && !meta.is_history() {
            self.first_sequence = meta.sequence;
        }
        chunk.user_header_mut().fill(meta, len, self.first_sequence);
        self.sent += 1;
        self.last_len = len;

        // SAFETY: shared memory comes zeroed from the kernel and holds plain bytes ever after, so
        // every byte of it is initialised.
        let sample = unsafe { chunk.assume_init() };
        let result = sample.send();
        let timed_out = self.backpressure.finish_sample();
        match result {
            Ok(readers) => Ok(SendOutcome { readers, timed_out }),
            Err(SendError::UnableToDeliver) => Ok(SendOutcome { readers: 0, timed_out }),
            Err(error) => Err(ShmError::Backend {
                action: format!("sending on `{}`", self.topic),
                detail: format!("{error:?}"),
            }),
        }
    }

    /// Returns the memory of free chunks to the system, except for what a small sample needs of
    /// each.
    pub(crate) fn trim(&mut self) {
        self.draft = None;

        // The only way to find the free chunks is to loan them all.
        let mut free = Vec::new();
        while let Ok(mut chunk) = self.publisher.loan_slice_uninit(1) {
            let backed_word = backed_len_word(&mut chunk);
            // SAFETY: as in `ensure_backed`.
            let backed = unsafe { backed_word.read() } as usize;
            if backed > MAX_COPY_BYTES {
                // SAFETY: the chunk is ours alone, and its pad now records that the rest must be
                // backed again.
                unsafe {
                    backed_word.write(MAX_COPY_BYTES as u64);
                    release_pages(
                        backed_word as usize + MAX_COPY_BYTES,
                        backed_word as usize + backed,
                    );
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

    /// Loans the next chunk in advance, if this publisher's last sample had `len` bytes too. A
    /// failure is left for the next [`loan`](Self::loan) to report.
    pub(crate) fn loan_in_advance(&mut self, len: usize) {
        if len > MAX_PRELOAN_BYTES || self.last_len != len || self.draft.is_some() {
            return;
        }
        let Ok(mut chunk) = self.publisher.loan_slice_uninit(Cell::count(len)) else { return };
        if self.ensure_backed(len, &mut chunk) {
            self.draft = Some(DraftChunk { len, chunk });
        }
    }
}
