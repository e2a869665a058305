//! Queues what listeners write while the send window is full.
//!
//! A listener runs on the thread that receives acknowledgments, so blocking it would keep the
//! window full. Its samples are queued instead, and a separate thread writes them in order.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::KeyHash;
use tidewire_transport::dds::RequestId;

/// Bytes in flight that certainly do not block. Less than
/// [`WINDOW_BYTES`](crate::domain::WINDOW_BYTES), because Cyclone DDS counts differently.
const SAFE_WINDOW_BYTES: usize = crate::domain::WINDOW_BYTES * 3 / 4;

/// What Cyclone counts for a sample beside its payload, or a little more.
const OVERHEAD: usize = 128;

/// Beyond this backlog, a listener's write times out like any other.
const MAX_BACKLOG_BYTES: usize = 16 << 20;

/// Bytes of a RELIABLE writer that Cyclone keeps: not acknowledged, or history.
#[derive(Default)]
pub(crate) struct Window(AtomicUsize);

/// A sample's part of the window, for as long as Cyclone keeps it.
pub(crate) struct Share {
    window: Arc<Window>,
    bytes: usize,
}

impl Share {
    pub fn new(window: &Arc<Window>, payload: usize) -> Self {
        let bytes = payload + OVERHEAD;
        window.0.fetch_add(bytes, Ordering::Relaxed);
        Self { window: window.clone(), bytes }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.window.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Window {
    /// Whether one more sample certainly fits. The first always does.
    pub fn fits(&self, payload: usize) -> bool {
        let kept = self.0.load(Ordering::Relaxed);
        kept == 0 || kept + payload + OVERHEAD <= SAFE_WINDOW_BYTES
    }
}

/// A change that waits to be written.
#[derive(Clone)]
pub(crate) struct PendingChange {
    pub payload: Bytes,
    pub key: KeyHash,
    pub status: u32,
    pub time: i64,
    /// Present if the sample is a reply.
    pub request: Option<RequestId>,
}

/// Pending changes, oldest first. The holder of the writer's sequence lock removes each after writing it.
#[derive(Default)]
pub(super) struct Backlog {
    queue: Mutex<Queue>,
    /// The queue's length, which is almost always 0.
    waiting: AtomicUsize,
}

#[derive(Default)]
struct Queue {
    pending: VecDeque<PendingChange>,
    bytes: usize,
    /// Whether a thread is draining the queue.
    drained: bool,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.waiting.load(Ordering::Acquire) == 0
    }

    /// Appends a change. Returns `None` if the backlog is full, otherwise whether a thread must be started.
    pub fn push(&self, pending: PendingChange) -> Option<bool> {
        let mut queue = self.queue.lock();
        if queue.bytes > 0 && queue.bytes + pending.payload.len() > MAX_BACKLOG_BYTES {
            return None;
        }
        queue.bytes += pending.payload.len();
        queue.pending.push_back(pending);
        self.waiting.store(queue.pending.len(), Ordering::Release);
        Some(!std::mem::replace(&mut queue.drained, true))
    }

    /// The oldest, which stays until [`written`](Self::written).
    pub fn oldest(&self) -> Option<PendingChange> {
        if self.is_empty() {
            return None;
        }
        self.queue.lock().pending.front().cloned()
    }

    /// The oldest has been written, or never will be.
    pub fn written(&self) {
        let mut queue = self.queue.lock();
        if let Some(pending) = queue.pending.pop_front() {
            queue.bytes -= pending.payload.len();
            self.waiting.store(queue.pending.len(), Ordering::Release);
        }
    }

    /// Whether the thread may end: nothing waits. What is added later starts another.
    pub fn is_done(&self) -> bool {
        let mut queue = self.queue.lock();
        queue.drained = !queue.pending.is_empty();
        !queue.drained
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(length: usize) -> PendingChange {
        PendingChange {
            payload: vec![0; length].into(),
            key: KeyHash::default(),
            status: 0,
            time: 0,
            request: None,
        }
    }

    #[test]
    fn a_window_counts_what_is_kept() {
        let window = Arc::new(Window::default());
        assert!(window.fits(10 << 20), "the first always fits");
        let first = Share::new(&window, SAFE_WINDOW_BYTES - 2 * OVERHEAD);
        assert!(window.fits(0) && !window.fits(1));
        drop(first);
        assert!(window.fits(1));
    }

    #[test]
    fn one_thread_at_a_time_is_asked_for_and_none_is_missed() {
        let backlog = Backlog::default();
        assert_eq!(backlog.push(pending(1)), Some(true));
        assert_eq!(backlog.push(pending(2)), Some(false));
        assert!(!backlog.is_done());
        for length in [1, 2] {
            assert_eq!(backlog.oldest().unwrap().payload.len(), length);
            backlog.written();
        }
        assert!(backlog.is_done() && backlog.is_empty());
        assert_eq!(backlog.push(pending(MAX_BACKLOG_BYTES + 1)), Some(true), "one always fits");
        assert_eq!(backlog.push(pending(1)), None);
    }
}
