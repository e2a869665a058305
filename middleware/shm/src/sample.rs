//! A received sample, still in shared memory.

use std::collections::HashSet;
use std::ops::Deref;
use std::ptr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use iceoryx2::port::ReceiveError;
use tidewire_transport::{Latch, SampleMeta};

use crate::domain::Shared;
use crate::loan::Heap;
use crate::service::{Factory, Ipc, MAX_BORROWED, MAX_OUTLIVED, Subscriber};
use crate::wire::{Cell, PAD, WireMeta};

pub(crate) type Borrowed = iceoryx2::sample::Sample<Ipc, [Cell], WireMeta>;

/// Payloads up to this size are copied, which is cheaper than tracking a loan.
pub(crate) const MAX_COPY_BYTES: usize = 4096;
/// Samples that may be kept on loan as [`Bytes`] before copying instead, so that a reader which
/// collects samples never runs into the limit of [`MAX_BORROWED`].
const MAX_KEPT_SAMPLES: usize = MAX_BORROWED / 2;

/// Dropped samples are released in batches: at the next poll from this many, and at the next drop from the maximum.
const RELEASE_BATCH: usize = 8;
pub(crate) const MAX_DROPPED: usize = 16;
/// After this many empty polls, all dropped samples are released.
const IDLE_POLLS: u32 = 64;

/// A reader's subscriber, shared with the samples taken from it. See [`ShmReader::state`].
///
/// [`ShmReader::port`]: crate::ShmReader::port
pub struct SubscriberPort {
    /// Locked whenever the subscriber or a sample of it is touched.
    state: Latch<PortState>,
    /// Samples on loan as [`Bytes`].
    kept: AtomicUsize,
    me: Weak<Self>,
    /// Keeps the service open for new writers.
    _factory: Factory,
    /// Dropped last, so that the domain's files outlive everything that needs them.
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct PortState {
    /// Samples on loan, by the index in their [`ShmSample`]. Declared before the subscriber, so that they drop first.
    borrowed: Vec<Option<Borrowed>>,
    free: Vec<u32>,
    /// Small dropped samples, released later in a batch. Each release takes a cache line from the
    /// writer, and a reply need not wait for it.
    dropped: Vec<u32>,
    /// Consecutive empty polls.
    idle: u32,
    subscriber: Subscriber,
}

// SAFETY: the subscriber and its samples share state with a non-atomic reference count. All of them
// are owned by this struct, and touched only under the lock of `SubscriberPort::state`.
unsafe impl Send for PortState {}

impl SubscriberPort {
    pub(crate) fn new(subscriber: Subscriber, factory: Factory, shared: Arc<Shared>) -> Arc<Self> {
        let state = Latch::new(PortState::new(subscriber));
        let kept = AtomicUsize::new(0);
        Arc::new_cyclic(|me| Self { state, kept, me: me.clone(), _factory: factory, shared })
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    /// Called when the reader is dropped. The subscriber stays while samples are on loan, and would
    /// block RELIABLE writers. So a polling thread discards what they send.
    pub(crate) fn outlive_reader(&self) {
        let port = self.me.clone();
        let discard = move || {
            let mut idle = 0u32;
            while let Some(port) = port.upgrade() {
                idle = idle.saturating_add(1);
                // After an error there is nothing to discard.
                let _ = port.receive(|_| {
                    idle = 0;
                    Pick::Drop
                });
                drop(port);
                std::thread::sleep(Duration::from_micros(if idle < 1000 { 500 } else { 20_000 }));
            }
        };
        if self.kept.load(Ordering::Relaxed) > 0
            && let Err(error) =
                std::thread::Builder::new().name("tidewire-loan".into()).spawn(discard)
        {
            tracing::warn!(%error, "writers wait for a closed reader until its samples are dropped");
        }
    }

    /// Whether samples are queued. `receive` reports a publisher that cannot be mapped.
    pub(crate) fn waits(&self) -> bool {
        self.state.lock().subscriber.has_samples().unwrap_or(true)
    }

    /// Receives samples until the queue is empty or `pick` accepts one by its header. `pick` gets
    /// `None` for an invalid header, and that sample is skipped.
    #[inline(always)]
    pub(crate) fn receive(
        &self,
        mut pick: impl FnMut(Option<&WireMeta>) -> Pick,
    ) -> Result<Option<Taken>, ReceiveError> {
        let mut state = self.state.lock();
        if state.dropped.len() >= RELEASE_BATCH {
            state.release_dropped();
        }
        while let Some(index) = state.receive()? {
            let Some(borrowed) = &state.borrowed[index as usize] else { continue };
            let meta = borrowed.user_header();
            let Some(payload) = meta.payload(borrowed.payload()) else {
                pick(None);
                state.release(index);
                continue;
            };
            if pick(Some(meta)) == Pick::Drop {
                state.release(index);
                continue;
            }
            let (meta, data, len) = (ptr::from_ref(meta), payload.as_ptr(), payload.len());
            state.idle = 0;
            // Fewer samples than this cannot come from too many publishers.
            if state.borrowed.len() - state.free.len() > MAX_OUTLIVED
                && let Some(copy) = state.copied(index)
            {
                let (meta, data) = (&raw const copy.meta, copy.body.bytes()[PAD..].as_ptr());
                return Ok(Some(Taken { meta, data, len, hold: Hold::Copy(copy) }));
            }
            return Ok(Some(Taken { meta, data, len, hold: Hold::Loan(index) }));
        }
        state.idle += 1;
        if state.idle == IDLE_POLLS {
            state.release_dropped();
            state.idle = 0;
        }
        Ok(None)
    }
}

impl PortState {
    fn new(subscriber: Subscriber) -> Self {
        Self {
            borrowed: Vec::new(),
            free: Vec::new(),
            dropped: Vec::with_capacity(MAX_DROPPED),
            idle: 0,
            subscriber,
        }
    }

    /// Borrows the next sample; gives its index in `borrowed`.
    #[inline]
    fn receive(&mut self) -> Result<Option<u32>, ReceiveError> {
        match self.subscriber.receive() {
            Ok(Some(borrowed)) => Ok(Some(self.keep(borrowed))),
            Ok(None) => Ok(None),
            Err(error) => self.receive_after(error),
        }
    }

    #[cold]
    fn receive_after(&mut self, error: ReceiveError) -> Result<Option<u32>, ReceiveError> {
        if error != ReceiveError::ExceedsMaxBorrows || self.dropped.is_empty() {
            return Err(error);
        }
        self.release_dropped();
        Ok(self.subscriber.receive()?.map(|borrowed| self.keep(borrowed)))
    }

    #[inline]
    fn keep(&mut self, borrowed: Borrowed) -> u32 {
        if let Some(index) = self.free.pop() {
            self.borrowed[index as usize] = Some(borrowed);
            return index;
        }
        self.borrowed.push(Some(borrowed));
        self.borrowed.len() as u32 - 1
    }

    /// Replaces the sample at `index` with a copy, if holding it could outlive too many publishers.
    #[cold]
    fn copied(&mut self, index: u32) -> Option<Arc<Copied>> {
        let held = self.borrowed.iter().flatten();
        let origins: HashSet<u128> = held.map(|sample| sample.origin().value()).collect();
        if origins.len() <= MAX_OUTLIVED {
            return None;
        }
        let copy = Copied::of(self.borrowed[index as usize].as_ref()?);
        self.release(index);
        Some(copy)
    }

    /// Queues a dropped sample of `len` bytes for release.
    fn drop_later(&mut self, index: u32, len: usize) {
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
        let place = &mut self.borrowed[index as usize];
        if place.is_some() {
            *place = None;
            self.free.push(index);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pick {
    Take,
    Drop,
}

/// A payload in the writer's shared memory, read in place. The writer cannot reuse the memory until
/// this is dropped; at most 64 samples of one writer can be held by one reader.
///
/// `I` keeps the reader's port alive: an `Arc`, or a reference.
pub struct ShmSample<I: Deref<Target = SubscriberPort> = Arc<SubscriberPort>> {
    meta: *const WireMeta,
    data: *const u8,
    len: usize,
    hold: Hold,
    port: I,
}

/// A sample without its handle on the port. It must get one before it is dropped, and may be stored
/// only together with the port.
#[must_use]
pub(crate) struct Taken {
    meta: *const WireMeta,
    data: *const u8,
    len: usize,
    hold: Hold,
}

// SAFETY: as for `ShmSample`: its owner also keeps the port alive.
unsafe impl Send for Taken {}
// SAFETY: as above; shared access only reads the header.
unsafe impl Sync for Taken {}

impl Taken {
    pub(crate) fn meta(&self) -> &WireMeta {
        // SAFETY: as for `data` in `deref` of `ShmSample`: the port is kept with it.
        unsafe { &*self.meta }
    }

    /// The sample that was taken from `port`.
    #[inline(always)]
    pub(crate) fn through<I: Deref<Target = SubscriberPort>>(self, port: I) -> ShmSample<I> {
        let Self { meta, data, len, hold } = self;
        ShmSample { meta, data, len, hold, port }
    }
}

enum Hold {
    /// The port, at this index.
    Loan(u32),
    /// The sample itself. Not a `Box`, since moving one invalidates pointers into it.
    Copy(#[expect(dead_code, reason = "keeps the memory")] Arc<Copied>),
    /// Another sample.
    Moved,
}

struct Copied {
    meta: WireMeta,
    body: Heap,
}

impl Copied {
    fn of(sample: &Borrowed) -> Arc<Self> {
        let bytes = Cell::bytes(sample.payload());
        let mut body = Heap::default();
        body.reserve(bytes.len());
        body.bytes_mut()[..bytes.len()].copy_from_slice(bytes);
        Arc::new(Self { meta: *sample.user_header(), body })
    }
}

// SAFETY: `meta` and `data` point into memory that `hold` or the port keeps mapped and unchanged
// until this is dropped. All other shared state is behind the port's lock.
unsafe impl<I: Deref<Target = SubscriberPort> + Send> Send for ShmSample<I> {}
// SAFETY: shared access only reads the payload and the header.
unsafe impl<I: Deref<Target = SubscriberPort> + Sync> Sync for ShmSample<I> {}

impl<I: Deref<Target = SubscriberPort>> Drop for ShmSample<I> {
    #[inline]
    fn drop(&mut self) {
        match &self.hold {
            Hold::Loan(index) => self.port.state.lock().drop_later(*index, self.len),
            Hold::Copy(_) | Hold::Moved => (),
        }
    }
}

impl<I: Deref<Target = SubscriberPort>> ShmSample<I> {
    /// The writer, time and instance of a sample.
    #[inline]
    pub fn meta(&self) -> SampleMeta {
        // SAFETY: as for `data` in `deref`.
        unsafe { &*self.meta }.read()
    }

    /// When it was written, ns since the Unix epoch.
    #[inline]
    pub fn source_time(&self) -> i64 {
        // SAFETY: as for `data` in `deref`.
        unsafe { &*self.meta }.source_time
    }

    /// Whether it is a live sample without a lifespan.
    #[inline]
    pub fn is_ordinary(&self) -> bool {
        // SAFETY: as for `data` in `deref`.
        unsafe { &*self.meta }.is_ordinary()
    }

    /// Whether it carries data, not the end of an instance.
    #[inline]
    pub fn is_alive(&self) -> bool {
        // SAFETY: as for `data` in `deref`.
        unsafe { &*self.meta }.is_alive()
    }

    /// The payload as [`Bytes`]: without a copy if it is large and not too many are held already.
    pub fn into_bytes(mut self) -> Bytes {
        let port = self.port.me.upgrade();
        match (&self.hold, port) {
            (Hold::Loan(index), Some(port))
                if self.len > MAX_COPY_BYTES
                    && port.kept.load(Ordering::Relaxed) < MAX_KEPT_SAMPLES =>
            {
                port.kept.fetch_add(1, Ordering::Relaxed);
                let (meta, data, len, hold) = (self.meta, self.data, self.len, Hold::Loan(*index));
                self.hold = Hold::Moved;
                Bytes::from_owner(Kept(ShmSample { meta, data, len, hold, port }))
            }
            _ => Bytes::copy_from_slice(&self),
        }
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

/// A sample on loan through [`Bytes`], counted.
struct Kept(ShmSample);

impl AsRef<[u8]> for Kept {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        self.0.port.kept.fetch_sub(1, Ordering::Relaxed);
    }
}
