//! The threads of a bulk load: a pool that encodes blocks, and one that writes them in their
//! original order.
//!
//! Each job gets a channel for its result. The sending end goes to the pool, and the receiving end
//! into the writer's queue. So the writer keeps the order, whichever encoder finishes first.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use parking_lot::{Condvar, Mutex};

use super::writer::LoadWriter;
use crate::base::StoreError;
use crate::engine::{Shared, encoder_count};
use crate::samples::{
    Encoded, Framed, FramedSample, OpenBlock, Plan, encode_searchable, rows_cost,
};

#[derive(Debug)]
pub enum EncodeJob {
    /// Samples whose payloads were copied into a block.
    Block(OpenBlock),
    /// Samples whose payloads lie in `plain`, which `packed` holds compressed.
    Framed { framed: Vec<FramedSample>, packed: Bytes, plain: Bytes },
}

/// What the writer is told. If its channel closes without `Finish`, it discards the files that are
/// not listed in the index yet.
pub enum WriterCommand {
    Write(PendingBlocks),
    Finish,
}

/// The result of a job that may still be running.
pub struct PendingBlocks {
    pub series: u32,
    pub encoded: Receiver<Encoded>,
    /// The bytes to give back to the [`LoadBudget`] once the blocks are written.
    pub cost: usize,
}

struct EncodeTask {
    plan: Option<Arc<Plan>>,
    job: EncodeJob,
    block_bytes: usize,
    result: Sender<Encoded>,
}

/// Backpressure: limits the bytes that are queued but not written yet.
#[derive(Debug)]
pub struct LoadBudget {
    /// This is `None` once the writer has stopped.
    used: Mutex<Option<usize>>,
    freed: Condvar,
}

#[derive(Debug)]
pub struct LoadWorkers {
    tasks: Option<Sender<EncodeTask>>,
    commands: Sender<WriterCommand>,
    writer: Option<JoinHandle<Result<(), StoreError>>>,
    budget: Arc<LoadBudget>,
    shared: Arc<Shared>,
}

impl LoadWorkers {
    pub fn start(shared: &Arc<Shared>) -> Result<Self, StoreError> {
        Self::spawn(shared).map_err(StoreError::io(&shared.dir, "start a thread for"))
    }

    fn spawn(shared: &Arc<Shared>) -> io::Result<Self> {
        let (tasks, task_queue) = unbounded();
        for _ in 0..encoder_count() {
            let task_queue: Receiver<EncodeTask> = task_queue.clone();
            let encode = move || task_queue.iter().for_each(EncodeTask::run);
            std::thread::Builder::new().name("load-encode".into()).spawn(encode)?;
        }

        let (commands, command_queue) = unbounded();
        let budget = Arc::new(LoadBudget { used: Mutex::new(Some(0)), freed: Condvar::new() });
        let write = {
            let shared = shared.clone();
            let budget = budget.clone();
            move || {
                let result = LoadWriter::new(&shared).run(&command_queue, &budget);
                budget.close();
                result
            }
        };
        let writer = std::thread::Builder::new().name("load-write".into()).spawn(write)?;
        Ok(Self {
            tasks: Some(tasks),
            commands,
            writer: Some(writer),
            budget,
            shared: shared.clone(),
        })
    }

    /// Queues a block for encoding and writing. Blocks while too many bytes are in flight.
    pub fn send(
        &mut self,
        series: u32,
        plan: Option<Arc<Plan>>,
        job: EncodeJob,
    ) -> Result<(), StoreError> {
        let cost = match &job {
            EncodeJob::Block(block) => rows_cost(block),
            EncodeJob::Framed { packed, plain, .. } => packed.len() + plain.len(),
        };
        let options = &self.shared.options;
        if !self.budget.take(cost, options.max_unsealed_bytes / 2) {
            return self.join_writer();
        }

        let (result, encoded) = bounded(1);
        let task = EncodeTask { plan, job, block_bytes: options.block_bytes, result };
        let command = WriterCommand::Write(PendingBlocks { series, encoded, cost });
        let Some(tasks) = &self.tasks else { return self.join_writer() };
        if tasks.send(task).is_err() || self.commands.send(command).is_err() {
            // The threads are gone, and the writer returns the reason.
            return self.join_writer();
        }
        Ok(())
    }

    /// Returns once everything is in the recording.
    pub fn finish(&mut self) -> Result<(), StoreError> {
        // If the writer is gone, joining it returns the reason.
        let _ = self.commands.send(WriterCommand::Finish);
        self.join_writer()
    }

    /// Joins the writer and returns its result.
    fn join_writer(&mut self) -> Result<(), StoreError> {
        let Some(writer) = self.writer.take() else { return Err(StoreError::Closed) };
        writer.join().unwrap_or(Err(StoreError::Closed))
    }
}

impl Drop for LoadWorkers {
    fn drop(&mut self) {
        // The encoders end when their channel closes.
        self.tasks = None;
        if let Some(writer) = self.writer.take() {
            // Closing the channel makes the writer discard what is not listed yet.
            self.commands = unbounded().0;
            let _ = writer.join();
        }
    }
}

impl LoadBudget {
    /// Waits for capacity. Returns `false` if the writer has stopped.
    fn take(&self, bytes: usize, max: usize) -> bool {
        let mut used = self.used.lock();
        // A job that exceeds the whole budget runs alone.
        while used.is_some_and(|used| used > 0 && used + bytes > max) {
            self.freed.wait(&mut used);
        }
        let Some(used) = used.as_mut() else { return false };
        *used += bytes;
        true
    }

    pub fn release(&self, bytes: usize) {
        let mut used = self.used.lock();
        if let Some(used) = used.as_mut() {
            *used -= bytes;
        }
        self.freed.notify_one();
    }

    fn close(&self) {
        *self.used.lock() = None;
        self.freed.notify_one();
    }
}

impl EncodeTask {
    fn run(self) {
        let Self { plan, job, block_bytes, result } = self;
        let plan = plan.as_deref();
        let encoded = match job {
            EncodeJob::Block(block) => Encoded {
                blocks: vec![encode_searchable(&block, plan, block_bytes)],
                has_excerpts: false,
            },
            EncodeJob::Framed { framed, packed, plain } => {
                Framed::new(framed, packed, plain).encode(plan, block_bytes)
            }
        };
        // The receiver is gone if the writer has failed.
        let _ = result.send(encoded);
    }
}
