//! A writer, and the samples buffered until its expected readers are matched.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_bus::{RawWriter, WriteError};
use tidewire_idl::{InstanceState, KeyHash};

use super::fields::Fields;
use crate::stats::TopicCount;
use crate::{Reason, Reject};

/// The limit for buffered samples across all topics. Each also counts [`OVERHEAD`].
const MAX_BUFFERED_BYTES: usize = 64 << 20;
/// What a sample that waits takes beside its payload.
const OVERHEAD: usize = 64;

/// A writer of one topic in one representation.
pub(crate) struct Port {
    pub writer: RawWriter,
    /// For readers of single fields, if it writes rows.
    pub(super) fields: Option<Fields>,
    /// Its index among the topic's ports.
    index: usize,
    count: Arc<TopicCount>,
    /// Set once its samples go straight to the bus.
    open: AtomicBool,
    waiting: Mutex<VecDeque<(Change, Box<[u8]>)>>,
    opened: Condvar,
}

#[derive(Clone, Copy)]
pub(super) struct Change {
    pub state: InstanceState,
    pub time: i64,
    pub key: Option<KeyHash>,
}

/// The bytes left for buffered samples.
pub(super) struct Budget(AtomicUsize);

impl Default for Budget {
    fn default() -> Self {
        Self(AtomicUsize::new(MAX_BUFFERED_BYTES))
    }
}

impl Budget {
    fn take(&self, bytes: usize) -> bool {
        let less = |left: usize| left.checked_sub(bytes);
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less).is_ok()
    }

    fn release(&self, bytes: usize) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl Port {
    pub(super) fn new(
        writer: RawWriter,
        fields: Option<Fields>,
        index: usize,
        count: Arc<TopicCount>,
    ) -> Self {
        let (open, waiting, opened) = Default::default();
        Self { writer, fields, index, count, open, waiting, opened }
    }

    pub fn matched_readers(&self) -> usize {
        let of_fields = self.fields.as_ref().map_or(0, Fields::matched_readers);
        self.writer.matched_readers() + of_fields
    }

    /// Waits until remote RELIABLE readers have acknowledged everything. Returns false on timeout.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let fields = |fields: &Fields| {
            fields.wait_for_acknowledgments(deadline.saturating_duration_since(Instant::now()))
        };
        self.writer.wait_for_acknowledgments(timeout) && self.fields.as_ref().is_none_or(fields)
    }

    /// Writes a sample. Until the port is open, the sample is buffered if `held` gives a budget
    /// with enough left. Otherwise the caller blocks.
    pub(super) fn put(
        &self,
        change: Change,
        payload: &[u8],
        held: Option<&Budget>,
    ) -> Result<(), Reject> {
        if !self.open.load(Ordering::Acquire) {
            let mut waiting = self.waiting.lock();
            let is_open = || self.open.load(Ordering::Acquire);
            if let Some(budget) = held
                && !is_open()
                && budget.take(payload.len() + OVERHEAD)
            {
                waiting.push_back((change, payload.into()));
                return Ok(());
            }
            while !is_open() {
                self.opened.wait(&mut waiting);
            }
        }
        self.write(change, payload)
    }

    fn write(&self, Change { state, time, key }: Change, payload: &[u8]) -> Result<(), Reject> {
        let written = match state {
            InstanceState::Alive => {
                let fields = |fields: &Fields| fields.write(payload, time);
                // Write the fields even if the row failed.
                let row = self.writer.write(payload, time, key);
                row.and(self.fields.as_ref().map_or(Ok(()), fields))
            }
            InstanceState::Disposed => self.writer.dispose(payload, key, time),
            InstanceState::Unregistered => self.writer.unregister(payload, key, time),
        };
        self.counted(written).map_err(|error| {
            let reason = match error {
                WriteError::Timeout { .. } => Reason::Backpressure,
                WriteError::NoKey(_) => Reason::Key,
                _ => Reason::Bus,
            };
            Reject::new(reason, error.to_string())
        })
    }

    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    /// Writes a sample to an open port. `None` if no reader had space for it, so that it can be offered again.
    pub fn offer(&self, payload: &[u8], time: i64, key: KeyHash) -> Option<Result<(), WriteError>> {
        let row = self.writer.write(payload, time, Some(key));
        if matches!(row, Err(WriteError::Timeout { .. })) && self.writer.take_back() {
            return None;
        }
        let fields = self.fields.as_ref().map_or(Ok(()), |fields| fields.write(payload, time));
        Some(self.counted(row.and(fields)))
    }

    /// Counts a row as written and unread. Only the readers of single fields get it.
    pub fn withhold(&self, payload: &[u8], time: i64) -> Result<(), WriteError> {
        self.count.withheld.fetch_add(1, Ordering::Relaxed);
        self.counted(self.fields.as_ref().map_or(Ok(()), |fields| fields.write(payload, time)))
    }

    fn counted(&self, written: Result<(), WriteError>) -> Result<(), WriteError> {
        if written.is_ok() {
            self.count.written.fetch_add(1, Ordering::Relaxed);
            self.count.set_unread(self.index, self.writer.unread());
        } else {
            self.count.refused.fetch_add(1, Ordering::Relaxed);
        }
        written
    }

    /// Writes the buffered samples in order, then lets new ones through. If `is_stopping`, a full
    /// reader is waited for only once.
    pub(super) fn open(&self, budget: &Budget, is_stopping: &dyn Fn() -> bool) {
        let mut gives_up = false;
        loop {
            let mut waiting = self.waiting.lock();
            let Some((change, payload)) = waiting.pop_front() else {
                self.open.store(true, Ordering::Release);
                self.opened.notify_all();
                return;
            };
            drop(waiting);
            budget.release(payload.len() + OVERHEAD);
            if gives_up {
                self.count.refused.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            if let Err(reject) = self.write(change, &payload) {
                tracing::warn!(topic = self.writer.topic(), "a sample was refused: {reject}");
                gives_up = is_stopping();
            }
        }
    }
}
