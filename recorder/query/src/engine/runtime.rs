//! The threads that run queries.

use tokio::runtime::Runtime;
use tokio::sync::oneshot;

use crate::error::QueryError;
use crate::sql::limits;
use crate::sql::limits::Cancellation;

/// The threads of one query. Dropping this cancels it.
///
/// IMPORTANT: no other statement may run on them: they are cancelled as a whole.
#[derive(Debug)]
pub(super) struct QueryThreads(Option<Runtime>, Cancellation);

impl QueryThreads {
    pub(super) fn new() -> Result<Self, QueryError> {
        let cancellation = Cancellation::default();
        Ok(Self(Some(new_runtime(cancellation.clone())?), cancellation))
    }

    /// Spawns a task, which ends with the threads.
    pub(super) fn spawn<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        if let Some(runtime) = &self.0 {
            runtime.spawn(async move { sender.send(work.await) });
        }
        receiver
    }
}

impl Drop for QueryThreads {
    fn drop(&mut self) {
        self.1.cancel();
        self.0.take().into_iter().for_each(shut_down);
    }
}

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
/// IMPORTANT: not `shutdown_background`. It detaches threads while they exit, and glibc's `pthread_detach` then reads a stack that
/// may be unmapped (glibc bug 19951). So another thread joins them, and that one is detached before it can exit.
pub(super) fn shut_down(runtime: Runtime) {
    let (sender, receiver) = std::sync::mpsc::channel();
    let join = move || drop(receiver.recv());
    drop(std::thread::Builder::new().name("query-shutdown".into()).spawn(join));
    if let Err(std::sync::mpsc::SendError(runtime)) = sender.send(runtime) {
        // No thread could be started.
        Runtime::shutdown_background(runtime);
    }
}
