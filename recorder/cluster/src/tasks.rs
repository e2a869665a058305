//! The tasks of a recorder that do blocking work.
//!
//! A runtime that shuts down does not wait for a task that is in `block_in_place`. If that task
//! then uses a timer, it panics. So these tasks are ended before their runtime.

use std::pin::Pin;

use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A set of tasks that can be stopped together. Clones share it.
#[derive(Clone, Debug)]
pub struct Tasks {
    runtime: Handle,
    tracker: TaskTracker,
    stopping: CancellationToken,
}

impl Tasks {
    pub fn new(runtime: Handle) -> Self {
        Self { runtime, tracker: TaskTracker::new(), stopping: CancellationToken::new() }
    }

    /// Starts a task. The result is `None` if the recorder has stopped first.
    pub fn spawn<F>(&self, work: F) -> JoinHandle<Option<F::Output>>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        // Otherwise the runtime's code for a task is compiled again for each kind of work.
        let work: Pin<Box<dyn Future<Output = F::Output> + Send>> = Box::pin(work);
        self.runtime.spawn(self.track(work))
    }

    /// Adds work to the set that the caller spawns or awaits itself.
    pub fn track<F: Future>(&self, work: F) -> impl Future<Output = Option<F::Output>> + use<F> {
        self.tracker.track_future(self.stopping.clone().run_until_cancelled_owned(work))
    }

    /// Ends each task where it next waits, and returns once all have ended.
    pub async fn stop(&self) {
        self.stopping.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use tokio::runtime::Builder;
    use tokio::task::block_in_place;

    use super::*;

    #[test]
    fn a_task_that_blocks_while_the_recorder_stops_ends_without_a_panic() {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let tasks = Tasks::new(runtime.handle().clone());
        let (blocks, is_blocking) = channel();
        let task = tasks.spawn(async move {
            block_in_place(|| {
                blocks.send(()).unwrap();
                std::thread::sleep(Duration::from_millis(200));
            });
            tokio::time::sleep(Duration::from_secs(3600)).await;
        });
        is_blocking.recv().unwrap();
        runtime.block_on(tasks.stop());
        drop(runtime);
        let ended = Builder::new_current_thread().build().unwrap().block_on(task);
        assert_eq!(ended.unwrap(), None);
    }
}
