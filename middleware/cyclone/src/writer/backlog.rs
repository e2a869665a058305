//! Queues what listeners write while the send window is full.
//!
//! A *listener* is application code that is called with each received sample. It runs on the thread
//! that receives acknowledgments, so blocking it would keep the window full. Its samples are queued
//! instead, and a separate thread writes them in order.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::KeyHash;
use tidewire_transport::dds::{DdsWriteError, RequestId};

/// Beyond this backlog, a listener's write times out like any other.
const MAX_BACKLOG_BYTES: usize = 16 << 20;

/// A sample, dispose or unregister that is not written yet.
#[derive(Clone)]
pub(crate) struct PendingChange {
    pub payload: Bytes,
    pub key: KeyHash,
    /// Cyclone's `DDSI_STATUSINFO_*` bits for a dispose or unregister, or 0 for data.
    pub status: u32,
    /// The source time, in ns since the Unix epoch.
    pub time: i64,
    /// Present if the sample is a reply.
    pub request: Option<RequestId>,
}

/// Pending changes, oldest first. The holder of the writer's sequence lock removes each after
/// writing it.
#[derive(Default)]
pub(super) struct Backlog {
    queue: Mutex<BacklogQueue>,
    /// The queue's length. It is almost always 0, which a write can see without the lock.
    len: AtomicUsize,
}

#[derive(Default)]
struct BacklogQueue {
    pending: VecDeque<PendingChange>,
    bytes: usize,
    /// Whether a thread is draining the queue.
    has_thread: bool,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.len.load(Ordering::Acquire) == 0
    }

    /// Appends a change, and calls `start_thread` unless a thread is draining the queue. An empty
    /// backlog takes a change of any size.
    ///
    /// # Errors
    /// The backlog is full, or no thread can be started. The change is then not queued.
    pub fn push(
        &self,
        pending: PendingChange,
        start_thread: impl FnOnce() -> Result<(), DdsWriteError>,
    ) -> Result<(), DdsWriteError> {
        let mut queue = self.queue.lock();
        if queue.bytes > 0 && queue.bytes + pending.payload.len() > MAX_BACKLOG_BYTES {
            return Err(DdsWriteError::Timeout);
        }
        if !queue.has_thread {
            // The new thread waits for the queue's lock, so it finds the change.
            start_thread()?;
            queue.has_thread = true;
        }

        queue.bytes += pending.payload.len();
        queue.pending.push_back(pending);
        self.len.store(queue.pending.len(), Ordering::Release);
        Ok(())
    }

    /// The oldest change. It stays queued until [`remove_oldest`](Self::remove_oldest), so that a
    /// failed write can be retried.
    pub fn oldest(&self) -> Option<PendingChange> {
        if self.is_empty() {
            return None;
        }
        self.queue.lock().pending.front().cloned()
    }

    /// Removes the oldest change, which has been written or never will be.
    pub fn remove_oldest(&self) {
        let mut queue = self.queue.lock();
        if let Some(pending) = queue.pending.pop_front() {
            queue.bytes -= pending.payload.len();
            self.len.store(queue.pending.len(), Ordering::Release);
        }
    }

    /// Returns true if nothing waits. The draining thread must then end, since the next push asks
    /// for a new one.
    pub fn try_finish_draining(&self) -> bool {
        let mut queue = self.queue.lock();
        let is_empty = queue.pending.is_empty();
        queue.has_thread = !is_empty;
        is_empty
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

    /// Queues a change, and returns whether that has asked for a thread.
    fn push_starts_thread(backlog: &Backlog, length: usize) -> bool {
        let mut has_started = false;
        let start_thread = || {
            has_started = true;
            Ok(())
        };
        backlog.push(pending(length), start_thread).unwrap();
        has_started
    }

    #[test]
    fn a_thread_that_cannot_start_leaves_nothing_queued_and_is_asked_for_again() {
        let backlog = Backlog::default();
        let no_thread = || Err(DdsWriteError::Backend("no thread".into()));
        assert!(backlog.push(pending(1), no_thread).is_err());
        assert!(backlog.is_empty());
        assert!(push_starts_thread(&backlog, 1));
    }

    #[test]
    fn one_thread_at_a_time_is_asked_for_and_none_is_missed() {
        let backlog = Backlog::default();
        assert!(push_starts_thread(&backlog, 1));
        assert!(!push_starts_thread(&backlog, 2));
        assert!(!backlog.try_finish_draining());
        for length in [1, 2] {
            assert_eq!(backlog.oldest().unwrap().payload.len(), length);
            backlog.remove_oldest();
        }
        assert!(backlog.try_finish_draining() && backlog.is_empty());
        assert!(push_starts_thread(&backlog, MAX_BACKLOG_BYTES + 1), "one always fits");
        assert!(matches!(backlog.push(pending(1), || Ok(())), Err(DdsWriteError::Timeout)));
    }
}
