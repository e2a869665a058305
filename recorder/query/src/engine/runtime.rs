//! The threads that run queries.
//!
//! A query that can be cancelled has a Tokio runtime to itself. Cancelling sets a flag that all of
//! its threads see, and shuts the runtime down. A query that ends cleanly leaves it to the next
//! one.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::runtime::{Handle, Runtime};
use tokio::sync::oneshot;

use crate::error::QueryError;
use crate::sql::limits;
use crate::sql::limits::Cancellation;

/// This many runtimes are kept for reuse. Any others end with their query.
const MAX_IDLE_RUNTIMES: usize = 2;

/// The threads of queries that have ended. Starting and ending threads takes longer than a small
/// query.
#[derive(Debug, Default)]
pub(super) struct IdleThreads(Mutex<Vec<QueryThreads>>);

impl IdleThreads {
    /// Returns idle threads, or starts new ones.
    pub(super) fn take(&self) -> Result<QueryThreads, QueryError> {
        // The lock is released before new threads start.
        let idle = self.lock().pop();
        idle.map_or_else(QueryThreads::new, Ok)
    }

    /// Keeps the threads of a query for which [`is_last_task`] was true.
    pub(super) fn give_back(&self, threads: QueryThreads) {
        let mut idle = self.lock();
        if idle.len() < MAX_IDLE_RUNTIMES {
            idle.push(threads);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<QueryThreads>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether no other task of the current query runs. After a `LIMIT` some may, and only the end of
/// their threads cancels them.
pub(super) async fn is_last_task() -> bool {
    // Tasks that were just aborted need a turn to end.
    tokio::task::yield_now().await;
    Handle::current().metrics().num_alive_tasks() <= 1
}

/// The threads of one query. Dropping this cancels it.
///
/// IMPORTANT: no other statement may run on them meanwhile: they are cancelled as a whole.
#[derive(Debug)]
pub(super) struct QueryThreads {
    /// This is `None` only during the drop.
    runtime: Option<Runtime>,
    cancellation: Cancellation,
}

impl QueryThreads {
    fn new() -> Result<Self, QueryError> {
        let cancellation = Cancellation::default();
        let runtime = new_runtime(cancellation.clone())?;
        Ok(Self { runtime: Some(runtime), cancellation })
    }

    /// Spawns a task, which ends with the threads.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        if let Some(runtime) = &self.runtime {
            runtime.spawn(async move { sender.send(work.await) });
        }
        receiver
    }
}

impl Drop for QueryThreads {
    fn drop(&mut self) {
        self.cancellation.cancel();
        if let Some(runtime) = self.runtime.take() {
            shut_down(runtime);
        }
    }
}

/// Starts threads that watch `cancellation`, with stacks that are large enough for deep plans.
pub(super) fn new_runtime(cancellation: Cancellation) -> Result<Runtime, QueryError> {
    tokio::runtime::Builder::new_multi_thread()
        .thread_name("tidewire-query")
        .thread_stack_size(limits::STACK_BYTES)
        .on_thread_start(move || cancellation.adopt_thread())
        .enable_all()
        .build()
        .map_err(QueryError::Runtime)
}

/// Ends a runtime without waiting for it, also from a worker of another runtime.
///
/// IMPORTANT: not `shutdown_background`. It detaches threads while they exit, and glibc's
/// `pthread_detach` then reads a stack that may be unmapped (glibc bug 19951). So another thread
/// joins them, and that one is detached before it can exit.
pub(super) fn shut_down(runtime: Runtime) {
    let (sender, receiver) = std::sync::mpsc::channel();

    // The thread waits for the runtime, and dropping that joins the runtime's threads.
    let join = move || drop(receiver.recv());
    drop(std::thread::Builder::new().name("query-shutdown".into()).spawn(join));
    if let Err(std::sync::mpsc::SendError(runtime)) = sender.send(runtime) {
        // No thread could be started.
        Runtime::shutdown_background(runtime);
    }
}
