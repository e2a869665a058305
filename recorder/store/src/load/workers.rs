//! Who encodes blocks, and hands them on in the order in which they came.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use parking_lot::{Condvar, Mutex};

use super::writer::Writer;
use crate::StoreError;
use crate::engine::shared::Shared;
use crate::samples::block::encode::encode;
use crate::samples::block::framed::{Encoded, Framed, Held};
use crate::samples::block::plan::Plan;
use crate::samples::block::rows::Rows;
use crate::samples::buffer::rows_cost;

/// More do not help: then the disk, or whoever reads the samples, is slower.
const MOST: usize = 8;

/// Samples that make a block, or some.
#[derive(Debug)]
pub enum Job {
    Rows(Rows),
    Framed { held: Vec<Held>, packed: Bytes, plain: Bytes },
}

/// Blocks on their way to a file.
pub struct Due {
    pub series: u32,
    pub encoded: Receiver<Encoded>,
    /// Bytes in memory until then.
    pub cost: usize,
}

struct Task {
    plan: Option<Arc<Plan>>,
    job: Job,
    enough: usize,
    done: Sender<Encoded>,
}

/// Bytes on their way. `None` once nobody takes them any more.
#[derive(Debug)]
pub struct Room {
    used: Mutex<Option<usize>>,
    freed: Condvar,
}

#[derive(Debug)]
pub struct Crew {
    tasks: Option<Sender<Task>>,
    /// `None` ends it: without that nothing more is written.
    order: Sender<Option<Due>>,
    writer: Option<JoinHandle<Result<(), StoreError>>>,
    room: Arc<Room>,
    shared: Arc<Shared>,
}

impl Crew {
    pub fn start(shared: &Arc<Shared>) -> Result<Self, StoreError> {
        let failed = StoreError::io(&shared.dir, "start a thread for");
        let (tasks, waiting) = unbounded();
        let (order, due) = unbounded();
        let room = Arc::new(Room { used: Mutex::new(Some(0)), freed: Condvar::new() });
        let start = || -> io::Result<_> {
            let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
            for _ in 0..cores.min(MOST) {
                let waiting: Receiver<Task> = waiting.clone();
                let work = move || waiting.iter().for_each(Task::run);
                std::thread::Builder::new().name("load-encode".into()).spawn(work)?;
            }
            let (shared, room) = (shared.clone(), room.clone());
            let write = move || {
                let done = Writer::new(&shared).run(&due, &room);
                room.close();
                done
            };
            std::thread::Builder::new().name("load-write".into()).spawn(write)
        };
        let writer = Some(start().map_err(failed)?);
        Ok(Self { tasks: Some(tasks), order, writer, room, shared: shared.clone() })
    }

    /// Has a block encoded and written. Waits while too much is on its way.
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
        if !self.room.take(cost, options.max_unsealed_bytes / 2) {
            return self.end();
        }
        let (done, encoded) = bounded(1);
        let task = Task { plan, job, enough: options.block_bytes, done };
        // If they are gone, the writer tells why.
        let sent = self.tasks.as_ref().is_some_and(|tasks| tasks.send(task).is_ok());
        let sent = sent && self.order.send(Some(Due { series, encoded, cost })).is_ok();
        if sent { Ok(()) } else { self.end() }
    }

    /// Returns once everything is in the recording.
    pub fn finish(&mut self) -> Result<(), StoreError> {
        // If it is gone, it tells why.
        let _ = self.order.send(None);
        self.end()
    }

    /// What the writer says in the end.
    fn end(&mut self) -> Result<(), StoreError> {
        let done = self.writer.take().and_then(|writer| writer.join().ok());
        done.unwrap_or(Err(StoreError::Closed))
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        self.tasks = None;
        if let Some(writer) = self.writer.take() {
            // Nothing comes any more: it leaves what is not in the recording yet.
            self.order = unbounded().0;
            let _ = writer.join();
        }
    }
}

impl Room {
    /// Waits until there is some; `false` if there will be none.
    fn take(&self, bytes: usize, most: usize) -> bool {
        let mut used = self.used.lock();
        // Whatever is larger than all of it goes alone.
        while used.is_some_and(|used| used > 0 && used + bytes > most) {
            self.freed.wait(&mut used);
        }
        *used = used.map(|used| used + bytes);
        used.is_some()
    }

    pub fn give(&self, bytes: usize) {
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
            Job::Rows(rows) => Encoded { blocks: vec![encode(&rows, plan)], has_excerpts: false },
            Job::Framed { held, packed, plain } => {
                Framed::new(held, packed, plain).encode(plan, enough)
            }
        };
        // Nobody waits for it if the writer has failed.
        let _ = done.send(encoded);
    }
}
