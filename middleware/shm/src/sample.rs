//! A received sample that is still in shared memory, and the subscriber that it is borrowed from.
//!
//! An iceoryx2 sample is not thread-safe, and costly to move through the layers of a take. So it
//! stays in a table of its [`SubscriberPort`], and an [`ShmSample`] holds only pointers into it and
//! its index. Dropping the `ShmSample` *releases* the entry, which returns the memory to the
//! writer. See `docs/decisions/0006-shared-memory-layout.md`.

use std::collections::HashSet;
use std::ops::Deref;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use iceoryx2::port::ReceiveError;
use tidewire_transport::{Latch, SampleMeta};

use crate::aligned::AlignedBuffer;
use crate::domain::DomainContext;
use crate::service::{Ipc, MAX_BORROWED, MAX_OUTLIVED, ServiceFactory, Subscriber};
use crate::wire::{Cell, PAD_BYTES, WireMeta};

pub(crate) type BorrowedSample = iceoryx2::sample::Sample<Ipc, [Cell], WireMeta>;

/// Payloads up to this size are copied, which is cheaper than tracking a loan.
pub(crate) const MAX_COPY_BYTES: usize = 4096;
/// Samples that may be kept on loan as [`Bytes`] before copying instead, so that a reader which
/// collects samples never runs into the limit of [`MAX_BORROWED`].
const MAX_KEPT_SAMPLES: usize = MAX_BORROWED / 2;

/// A poll releases the dropped samples once there are this many.
const RELEASE_BATCH: usize = 8;
/// A drop releases them once there are this many, so that no more are ever held back.
pub(crate) const MAX_DROPPED: usize = 16;
/// After this many empty polls, all dropped samples are released.
const IDLE_POLLS: u32 = 64;

/// The queue of a closed reader is emptied at the busy period, and at the quiet one after this many
/// rounds without a sample.
const DISCARD_QUIET_ROUNDS: u32 = 1000;
const DISCARD_BUSY_PERIOD: Duration = Duration::from_micros(500);
const DISCARD_QUIET_PERIOD: Duration = Duration::from_millis(20);

/// A reader's subscriber, shared with the samples taken from it. See [`ShmReader::port`].
///
/// [`ShmReader::port`]: crate::ShmReader::port
pub struct SubscriberPort {
    /// Locked whenever the subscriber or a sample of it is touched.
    state: Latch<PortState>,
    /// Samples on loan as [`Bytes`].
    kept_samples: AtomicUsize,
    /// Gives an `Arc` to a sample that has only borrowed the port.
    weak_self: Weak<Self>,
    /// Keeps the service open for new writers.
    _factory: ServiceFactory,
    /// Dropped last, so that the domain's files outlive everything that needs them.
    context: Arc<DomainContext>,
}

#[derive(Debug)]
struct PortState {
    /// Samples on loan, by the index in their [`ShmSample`]. Declared before the subscriber, so
    /// that they drop first.
    borrowed: Vec<Option<BorrowedSample>>,
    /// The indexes of the empty entries of `borrowed`.
    free_indexes: Vec<u32>,
    /// Small dropped samples, released later in a batch. Each release takes a cache line from the
    /// writer, and a reply need not wait for it.
    dropped: Vec<u32>,
    /// Consecutive empty polls.
    empty_polls: u32,
    subscriber: Subscriber,
}

// SAFETY: the subscriber and its samples share state with a non-atomic reference count. All of them
// are owned by this struct, and touched only under the lock of `SubscriberPort::state`.
unsafe impl Send for PortState {}

impl SubscriberPort {
    pub(crate) fn new(
        subscriber: Subscriber,
        factory: ServiceFactory,
        context: Arc<DomainContext>,
    ) -> Arc<Self> {
        let state = Latch::new(PortState::new(subscriber));
        let kept_samples = AtomicUsize::new(0);
        Arc::new_cyclic(|weak_self| Self {
            state,
            kept_samples,
            weak_self: weak_self.clone(),
            _factory: factory,
            context,
        })
    }

    pub(crate) fn context(&self) -> &DomainContext {
        &self.context
    }

    /// Called when the reader is dropped. The subscriber stays while samples are on loan, and would
    /// block RELIABLE writers. So a polling thread discards what they send.
    pub(crate) fn outlive_reader(&self) {
        if self.kept_samples.load(Ordering::Relaxed) == 0 {
            return;
        }
        let port = self.weak_self.clone();
        let thread = std::thread::Builder::new().name("tidewire-loan".into());
        if let Err(error) = thread.spawn(move || discard_until_dropped(&port)) {
            tracing::warn!(%error, "writers wait for a closed reader until its samples are dropped");
        }
    }

    /// Whether samples are queued. This also maps new publishers. If one cannot be mapped, the
    /// answer is true, so that `receive` is called and reports it.
    pub(crate) fn has_samples(&self) -> bool {
        self.state.lock().subscriber.has_samples().unwrap_or(true)
    }

    /// Receives samples until the queue is empty or `accept` returns true for the header of one.
    /// `accept` gets `None` for an invalid header, and that sample is skipped.
    #[inline(always)]
    pub(crate) fn receive(
        &self,
        mut accept: impl FnMut(Option<&WireMeta>) -> bool,
    ) -> Result<Option<DetachedSample>, ReceiveError> {
        let mut state = self.state.lock();
        if state.dropped.len() >= RELEASE_BATCH {
            state.release_dropped();
        }

        while let Some(index) = state.receive()? {
            let Some(borrowed) = &state.borrowed[index as usize] else { continue };
            let meta = borrowed.user_header();
            let Some(payload) = meta.payload(borrowed.payload()) else {
                accept(None);
                state.release(index);
                continue;
            };
            if !accept(Some(meta)) {
                state.release(index);
                continue;
            }

            let meta = ptr::from_ref(meta);
            let data = payload.as_ptr();
            let len = payload.len();
            state.empty_polls = 0;
            // Fewer samples than this cannot come from too many publishers.
            let held_samples = state.borrowed.len() - state.free_indexes.len();
            if held_samples > MAX_OUTLIVED
                && let Some(copy) = state.copy_if_too_many_publishers(index)
            {
                let meta = &raw const copy.meta;
                let data = copy.body.bytes()[PAD_BYTES..].as_ptr();
                return Ok(Some(DetachedSample {
                    meta,
                    data,
                    len,
                    owner: SampleOwner::Copy(copy),
                }));
            }
            return Ok(Some(DetachedSample { meta, data, len, owner: SampleOwner::Loan(index) }));
        }

        state.empty_polls += 1;
        if state.empty_polls == IDLE_POLLS {
            state.release_dropped();
            state.empty_polls = 0;
        }
        Ok(None)
    }
}

/// Discards all that arrives at the port of a closed reader, until its last sample is dropped.
fn discard_until_dropped(port: &Weak<SubscriberPort>) {
    let mut quiet_rounds = 0u32;
    while let Some(port) = port.upgrade() {
        quiet_rounds = quiet_rounds.saturating_add(1);
        // No sample is accepted, so this empties the queue. After an error there is nothing to
        // discard.
        let _ = port.receive(|_| {
            quiet_rounds = 0;
            false
        });
        // This thread must not keep the port alive while it sleeps.
        drop(port);

        let is_busy = quiet_rounds < DISCARD_QUIET_ROUNDS;
        std::thread::sleep(if is_busy { DISCARD_BUSY_PERIOD } else { DISCARD_QUIET_PERIOD });
    }
}

impl PortState {
    fn new(subscriber: Subscriber) -> Self {
        Self {
            borrowed: Vec::new(),
            free_indexes: Vec::new(),
            dropped: Vec::with_capacity(MAX_DROPPED),
            empty_polls: 0,
            subscriber,
        }
    }

    /// Borrows the next sample; gives its index in `borrowed`.
    #[inline]
    fn receive(&mut self) -> Result<Option<u32>, ReceiveError> {
        match self.subscriber.receive() {
            Ok(Some(borrowed)) => Ok(Some(self.insert(borrowed))),
            Ok(None) => Ok(None),
            Err(error) => self.retry_receive(error),
        }
    }

    /// Tries once more if the limit of borrowed samples was reached, and some of them are only
    /// waiting to be released.
    #[cold]
    fn retry_receive(&mut self, error: ReceiveError) -> Result<Option<u32>, ReceiveError> {
        if error != ReceiveError::ExceedsMaxBorrows || self.dropped.is_empty() {
            return Err(error);
        }
        self.release_dropped();
        Ok(self.subscriber.receive()?.map(|borrowed| self.insert(borrowed)))
    }

    /// Stores a sample in `borrowed`, and returns its index.
    #[inline]
    fn insert(&mut self, borrowed: BorrowedSample) -> u32 {
        if let Some(index) = self.free_indexes.pop() {
            self.borrowed[index as usize] = Some(borrowed);
            return index;
        }
        self.borrowed.push(Some(borrowed));
        self.borrowed.len() as u32 - 1
    }

    /// Replaces the sample at `index` with a copy, if the held samples come from too many
    /// publishers. iceoryx2 aborts the process if they outlive more than [`MAX_OUTLIVED`].
    #[cold]
    fn copy_if_too_many_publishers(&mut self, index: u32) -> Option<Arc<CopiedSample>> {
        let held = self.borrowed.iter().flatten();
        let origins: HashSet<u128> = held.map(|sample| sample.origin().value()).collect();
        if origins.len() <= MAX_OUTLIVED {
            return None;
        }
        let copy = CopiedSample::new(self.borrowed[index as usize].as_ref()?);
        self.release(index);
        Some(copy)
    }

    /// Releases a dropped sample of `len` bytes: a large one now, a small one with the next batch.
    fn on_sample_dropped(&mut self, index: u32, len: usize) {
        if len > MAX_COPY_BYTES {
            self.release(index);
            return;
        }
        if self.dropped.len() == MAX_DROPPED {
            self.release_dropped();
        }
        self.dropped.push(index);
    }

    #[cold]
    fn release_dropped(&mut self) {
        while let Some(index) = self.dropped.pop() {
            self.release(index);
        }
    }

    fn release(&mut self, index: u32) {
        let entry = &mut self.borrowed[index as usize];
        if entry.is_some() {
            *entry = None;
            self.free_indexes.push(index);
        }
    }
}

/// A payload in the writer's shared memory, read in place. The writer cannot reuse the memory until
/// this is dropped; at most 64 samples of one writer can be held by one reader.
///
/// `I` keeps the reader's port alive: an `Arc`, or a reference.
pub struct ShmSample<I: Deref<Target = SubscriberPort> = Arc<SubscriberPort>> {
    meta: *const WireMeta,
    data: *const u8,
    len: usize,
    owner: SampleOwner,
    port: I,
}

/// A sample without its handle on the port. It must get one before it is dropped, and may be stored
/// only together with the port.
#[must_use]
pub(crate) struct DetachedSample {
    meta: *const WireMeta,
    data: *const u8,
    len: usize,
    owner: SampleOwner,
}

// SAFETY: as for `ShmSample`: its owner also keeps the port alive.
unsafe impl Send for DetachedSample {}
// SAFETY: as above; shared access only reads the header.
unsafe impl Sync for DetachedSample {}

impl DetachedSample {
    pub(crate) fn meta(&self) -> &WireMeta {
        // SAFETY: as for `data` in `deref` of `ShmSample`: the port is kept with it.
        unsafe { &*self.meta }
    }

    /// Attaches the sample to `port`, which must be the one that it was taken from.
    #[inline(always)]
    pub(crate) fn with_port<I: Deref<Target = SubscriberPort>>(self, port: I) -> ShmSample<I> {
        let Self { meta, data, len, owner } = self;
        ShmSample { meta, data, len, owner, port }
    }
}

/// What keeps the memory of a sample valid.
enum SampleOwner {
    /// The port holds iceoryx2's sample at this index.
    Loan(u32),
    /// The sample owns a copy. That is not a `Box`, since moving one invalidates pointers into it.
    Copy(#[expect(dead_code, reason = "keeps the memory")] Arc<CopiedSample>),
    /// The loan has passed to another sample, and this one is only dropped.
    Moved,
}

/// A sample in process memory. The body begins with the pad, which keeps the payload aligned.
struct CopiedSample {
    meta: WireMeta,
    body: AlignedBuffer,
}

impl CopiedSample {
    fn new(sample: &BorrowedSample) -> Arc<Self> {
        let bytes = Cell::bytes(sample.payload());
        let mut body = AlignedBuffer::default();
        body.reserve(bytes.len());
        body.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        Arc::new(Self { meta: *sample.user_header(), body })
    }
}

// SAFETY: `meta` and `data` point into memory that `owner` or the port keeps mapped and unchanged
// until this is dropped. All other shared state is behind the port's lock.
unsafe impl<I: Deref<Target = SubscriberPort> + Send> Send for ShmSample<I> {}
// SAFETY: shared access only reads the payload and the header.
unsafe impl<I: Deref<Target = SubscriberPort> + Sync> Sync for ShmSample<I> {}

impl<I: Deref<Target = SubscriberPort>> Drop for ShmSample<I> {
    #[inline]
    fn drop(&mut self) {
        match &self.owner {
            SampleOwner::Loan(index) => self.port.state.lock().on_sample_dropped(*index, self.len),
            SampleOwner::Copy(_) | SampleOwner::Moved => (),
        }
    }
}

impl<I: Deref<Target = SubscriberPort>> ShmSample<I> {
    #[inline]
    fn header(&self) -> &WireMeta {
        // SAFETY: the port holds the sample until `self` is dropped, and no writer touches it until
        // then. Otherwise the header is part of our own copy.
        unsafe { &*self.meta }
    }

    /// The writer, time and instance of a sample.
    #[inline]
    pub fn meta(&self) -> SampleMeta {
        self.header().read()
    }

    /// When it was written, ns since the Unix epoch.
    #[inline]
    pub fn source_time(&self) -> i64 {
        self.header().source_time
    }

    /// Whether it is a live sample without a lifespan.
    #[inline]
    pub fn is_ordinary(&self) -> bool {
        self.header().is_ordinary()
    }

    /// Whether it carries data, not the end of an instance.
    #[inline]
    pub fn is_alive(&self) -> bool {
        self.header().is_alive()
    }

    /// The payload as [`Bytes`]: without a copy if it is large and not too many are held already.
    pub fn into_bytes(mut self) -> Bytes {
        if let Some(port) = self.port.weak_self.upgrade()
            && let SampleOwner::Loan(index) = self.owner
            && self.len > MAX_COPY_BYTES
            && port.kept_samples.load(Ordering::Relaxed) < MAX_KEPT_SAMPLES
        {
            // `Bytes` may outlive `I`, so the loan moves to a sample that holds the port by an
            // `Arc`.
            port.kept_samples.fetch_add(1, Ordering::Relaxed);
            let sample = ShmSample {
                meta: self.meta,
                data: self.data,
                len: self.len,
                owner: SampleOwner::Loan(index),
                port,
            };
            self.owner = SampleOwner::Moved;
            return Bytes::from_owner(KeptSample(sample));
        }
        Bytes::copy_from_slice(&self)
    }
}

impl<I: Deref<Target = SubscriberPort>> Deref for ShmSample<I> {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: the port holds the sample until `self` is dropped, and no writer touches it until
        // then. Otherwise the bytes are our own copy.
        unsafe { std::slice::from_raw_parts(self.data, self.len) }
    }
}

impl<I: Deref<Target = SubscriberPort>> std::fmt::Debug for ShmSample<I> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShmSample")
            .field("meta", &self.meta())
            .field("len", &self.len)
            .finish_non_exhaustive()
    }
}

/// A sample on loan through [`Bytes`]. The port counts it until it is dropped.
struct KeptSample(ShmSample);

impl AsRef<[u8]> for KeptSample {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for KeptSample {
    fn drop(&mut self) {
        self.0.port.kept_samples.fetch_sub(1, Ordering::Relaxed);
    }
}
