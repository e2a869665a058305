//! A *port*: a writer whose samples are held back until its expected readers are matched.
//!
//! A port starts closed, and the opener thread opens it once and for all. Until then a Unix client
//! blocks, samples from UDP are queued here, and rows from MQTT stay in their buffer on disk.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_bus::{RawWriter, WriteError};
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_memory::Share;

use super::fields::FieldPublisher;
use crate::stats::TopicCount;
use crate::{Reason, Reject};

/// The limit for the queued samples of all topics together.
const QUEUE_MEMORY: Share = Share::one_in(8).at_most(64 << 20);

/// What a queued sample counts towards that limit beside its payload.
const SAMPLE_OVERHEAD_BYTES: usize = 64;

/// The writer of one topic in one representation.
pub(crate) struct WriterPort {
    pub writer: RawWriter,
    /// On a topic of rows, this repeats each row for the readers of single fields.
    pub(super) fields: Option<FieldPublisher>,
    /// The index of this port among those of its topic, which share `count`.
    index: usize,
    count: Arc<TopicCount>,
    /// This is set only while `queue` is locked and empty, so no sample overtakes a queued one.
    is_open: AtomicBool,
    queue: Mutex<VecDeque<QueuedSample>>,
    opened: Condvar,
}

/// What the bus needs to know of a sample beside its payload.
#[derive(Clone, Copy)]
pub(super) struct SampleHeader {
    pub state: InstanceState,
    /// The source time, in ns since the Unix epoch.
    pub time: i64,
    pub key: Option<KeyHash>,
}

struct QueuedSample {
    header: SampleHeader,
    payload: Box<[u8]>,
}

/// The memory that the queues of all ports share.
pub(super) struct QueueBudget {
    free_bytes: AtomicUsize,
}

impl Default for QueueBudget {
    fn default() -> Self {
        Self { free_bytes: AtomicUsize::new(QUEUE_MEMORY.bytes()) }
    }
}

impl QueueBudget {
    fn try_reserve(&self, payload: &[u8]) -> bool {
        let bytes = payload.len() + SAMPLE_OVERHEAD_BYTES;
        self.free_bytes
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |free| free.checked_sub(bytes))
            .is_ok()
    }

    fn release(&self, payload: &[u8]) {
        self.free_bytes.fetch_add(payload.len() + SAMPLE_OVERHEAD_BYTES, Ordering::Relaxed);
    }
}

impl WriterPort {
    pub(super) fn new(
        writer: RawWriter,
        fields: Option<FieldPublisher>,
        index: usize,
        count: Arc<TopicCount>,
    ) -> Self {
        Self {
            writer,
            fields,
            index,
            count,
            is_open: AtomicBool::new(false),
            queue: Mutex::default(),
            opened: Condvar::new(),
        }
    }

    pub fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Acquire)
    }

    pub fn matched_readers(&self) -> usize {
        let field_readers = self.fields.as_ref().map_or(0, FieldPublisher::matched_readers);
        self.writer.matched_readers() + field_readers
    }

    /// Waits until remote RELIABLE readers have acknowledged everything. Returns false on timeout.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        if !self.writer.wait_for_acknowledgments(timeout) {
            return false;
        }
        let Some(fields) = &self.fields else { return true };
        fields.wait_for_acknowledgments(deadline.saturating_duration_since(Instant::now()))
    }

    /// Writes a sample. While the port is closed, the sample is queued if there is a budget with
    /// enough left. Otherwise the caller blocks until the port opens.
    pub(super) fn write_when_open(
        &self,
        header: SampleHeader,
        payload: &[u8],
        queue_budget: Option<&QueueBudget>,
    ) -> Result<(), Reject> {
        if !self.is_open() {
            let mut queue = self.queue.lock();
            // The port may have opened before we got the lock, and then the queue is never read
            // again.
            if let Some(budget) = queue_budget
                && !self.is_open()
                && budget.try_reserve(payload)
            {
                queue.push_back(QueuedSample { header, payload: payload.into() });
                return Ok(());
            }
            while !self.is_open() {
                self.opened.wait(&mut queue);
            }
        }
        self.write_now(header, payload)
    }

    /// Writes a row to an open port. Returns `None` if no reader had space for it. The write is
    /// then undone and not counted, so that the row can be offered again.
    pub fn offer(&self, payload: &[u8], time: i64, key: KeyHash) -> Option<Result<(), WriteError>> {
        let row_result = self.writer.write(payload, time, Some(key));
        if matches!(row_result, Err(WriteError::Timeout { .. })) && self.writer.take_back() {
            return None;
        }

        let fields_result = self.write_fields(payload, time);
        let result = row_result.and(fields_result);
        self.count_write(&result);
        Some(result)
    }

    /// Counts a row as written and unread. Only the readers of single fields get it.
    pub fn withhold(&self, payload: &[u8], time: i64) -> Result<(), WriteError> {
        self.count.withheld.fetch_add(1, Ordering::Relaxed);
        let result = self.write_fields(payload, time);
        self.count_write(&result);
        result
    }

    /// Writes the queued samples in order, then lets new ones through. If `is_stopping`, the first
    /// failure discards the rest, so that a full reader is waited for only once.
    pub(super) fn open(&self, budget: &QueueBudget, is_stopping: &dyn Fn() -> bool) {
        let mut has_given_up = false;
        loop {
            let mut queue = self.queue.lock();
            let Some(QueuedSample { header, payload }) = queue.pop_front() else {
                self.is_open.store(true, Ordering::Release);
                self.opened.notify_all();
                return;
            };
            // The write may block, and further samples must be able to queue meanwhile.
            drop(queue);

            budget.release(&payload);
            if has_given_up {
                self.count.refused.fetch_add(1, Ordering::Relaxed);
            } else if let Err(reject) = self.write_now(header, &payload) {
                tracing::warn!(topic = self.writer.topic(), "a sample was refused: {reject}");
                has_given_up = is_stopping();
            }
        }
    }

    fn write_now(&self, header: SampleHeader, payload: &[u8]) -> Result<(), Reject> {
        let SampleHeader { state, time, key } = header;
        let result = match state {
            InstanceState::Alive => {
                let sample_result = self.writer.write(payload, time, key);
                // The fields are written even if their row has failed.
                let fields_result = self.write_fields(payload, time);
                sample_result.and(fields_result)
            }
            InstanceState::Disposed => self.writer.dispose(payload, key, time),
            InstanceState::Unregistered => self.writer.unregister(payload, key, time),
        };
        self.count_write(&result);
        result.map_err(to_reject)
    }

    fn write_fields(&self, payload: &[u8], time: i64) -> Result<(), WriteError> {
        match &self.fields {
            Some(fields) => fields.write(payload, time),
            None => Ok(()),
        }
    }

    fn count_write(&self, result: &Result<(), WriteError>) {
        if result.is_ok() {
            self.count.written.fetch_add(1, Ordering::Relaxed);
            self.count.set_unread(self.index, self.writer.unread());
        } else {
            self.count.refused.fetch_add(1, Ordering::Relaxed);
        }
    }
}

fn to_reject(error: WriteError) -> Reject {
    let reason = match error {
        WriteError::Timeout { .. } => Reason::Backpressure,
        WriteError::NoKey(_) => Reason::Key,
        _ => Reason::Bus,
    };
    Reject::new(reason, error.to_string())
}
