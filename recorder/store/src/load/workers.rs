//! The threads of a bulk load: a pool that encodes blocks, and one that writes them in their original order.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use parking_lot::{Condvar, Mutex};

use super::writer::Writer;
use crate::base::StoreError;
use crate::engine::{Shared, encoder_count};
use crate::samples::{
    Encoded, Framed, FramedSample, OpenBlock, Plan, encode_searchable, rows_cost,
};

#[derive(Debug)]
pub enum Job {
    Rows(OpenBlock),
    Framed { framed: Vec<FramedSample>, packed: Bytes, plain: Bytes },
}

pub struct PendingBlocks {
    pub series: u32,
    pub encoded: Receiver<Encoded>,
    /// Bytes in memory until they are written.
    pub cost: usize,
}

struct Task {
    plan: Option<Arc<Plan>>,
    job: Job,
    enough: usize,
    done: Sender<Encoded>,
}

/// Backpressure: the bytes in flight. `None` once the writer has stopped.
#[derive(Debug)]
pub struct Budget {
    used: Mutex<Option<usize>>,
    freed: Condvar,
}

#[derive(Debug)]
pub struct Workers {
    tasks: Option<Sender<Task>>,
    /// `None` commits the load. Without it, nothing more is listed.
    order: Sender<Option<PendingBlocks>>,
    writer: Option<JoinHandle<Result<(), StoreError>>>,
    budget: Arc<Budget>,
    shared: Arc<Shared>,
}

impl Workers {
    pub fn start(shared: &Arc<Shared>) -> Result<Self, StoreError> {
        let failed = StoreError::io(&shared.dir, "start a thread for");
        let (tasks, waiting) = unbounded();
        let (order, due) = unbounded();
        let budget = Arc::new(Budget { used: Mutex::new(Some(0)), freed: Condvar::new() });
        let start = || -> io::Result<_> {
            for _ in 0..encoder_count() {
                let waiting: Receiver<Task> = waiting.clone();
                let work = move || waiting.iter().for_each(Task::run);
                std::thread::Builder::new().name("load-encode".into()).spawn(work)?;
            }
            let (shared, budget) = (shared.clone(), budget.clone());
            let write = move || {
                let done = Writer::new(&shared).run(&due, &budget);
                budget.close();
                done
            };
            std::thread::Builder::new().name("load-write".into()).spawn(write)
        };
        let writer = Some(start().map_err(failed)?);
        Ok(Self { tasks: Some(tasks), order, writer, budget, shared: shared.clone() })
    }

    /// Queues a block for encoding and writing. Blocks while too many bytes are in flight.
    pub fn send(
        &mut self,
        series: u32,
        plan: Option<Arc<Plan>>,
        job: Job,
    ) -> Result<(), StoreError> {
        let cost = match &job {
            Job::Rows(rows) => rows_cost(rows),
            Job::Framed { packed, plain, .. } => packed.len() + plain.len(),
        };
        let options = &self.shared.options;
        if !self.budget.take(cost, options.max_unsealed_bytes / 2) {
            return self.end();
        }
        let (done, encoded) = bounded(1);
        let task = Task { plan, job, enough: options.block_bytes, done };
        // If the threads are gone, the writer returns the reason.
        let sent = self.tasks.as_ref().is_some_and(|tasks| tasks.send(task).is_ok());
        let sent = sent && self.order.send(Some(PendingBlocks { series, encoded, cost })).is_ok();
        if sent { Ok(()) } else { self.end() }
    }

    /// Returns once everything is in the recording.
    pub fn finish(&mut self) -> Result<(), StoreError> {
        // If the writer is gone, `end` returns the reason.
        let _ = self.order.send(None);
        self.end()
    }

    /// Joins the writer and returns its result.
    fn end(&mut self) -> Result<(), StoreError> {
        let done = self.writer.take().and_then(|writer| writer.join().ok());
        done.unwrap_or(Err(StoreError::Closed))
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        self.tasks = None;
        if let Some(writer) = self.writer.take() {
            // Closing the channel makes the writer discard what is not listed yet.
            self.order = unbounded().0;
            let _ = writer.join();
        }
    }
}

impl Budget {
    /// Waits for capacity. Returns `false` if the writer has stopped.
    fn take(&self, bytes: usize, max: usize) -> bool {
        let mut used = self.used.lock();
        // A job that exceeds the whole budget runs alone.
        while used.is_some_and(|used| used > 0 && used + bytes > max) {
            self.freed.wait(&mut used);
        }
        *used = used.map(|used| used + bytes);
        used.is_some()
    }

    pub fn release(&self, bytes: usize) {
        let mut used = self.used.lock();
        *used = used.map(|used| used - bytes);
        self.freed.notify_one();
    }

    fn close(&self) {
        *self.used.lock() = None;
        self.freed.notify_one();
    }
}

impl Task {
    fn run(self) {
        let Self { plan, job, enough, done } = self;
        let plan = plan.as_deref();
        let encoded = match job {
            Job::Rows(rows) => Encoded {
                blocks: vec![encode_searchable(&rows, plan, enough)],
                has_excerpts: false,
            },
            Job::Framed { framed, packed, plain } => {
                Framed::new(framed, packed, plain).encode(plan, enough)
            }
        };
        // The receiver is gone if the writer has failed.
        let _ = done.send(encoded);
    }
}
