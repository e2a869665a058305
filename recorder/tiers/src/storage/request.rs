//! Runs the asynchronous requests to a bucket for synchronous callers, with timeouts and
//! cancellation.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use super::error::StorageError;

/// How long the store may be silent.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// How often a waiting thread checks for cancellation.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

thread_local! {
    static CANCELLED: RefCell<Arc<AtomicBool>> = RefCell::default();
}

/// Requests of this thread fail as soon as the flag is set.
pub fn cancel_on(flag: Arc<AtomicBool>) {
    CANCELLED.set(flag);
}

/// Runs a request to its end, unless this thread is [cancelled](cancel_on) first.
///
/// The caller may be on a thread that must not block on a future. So the request runs on a runtime
/// of its own, and the caller waits on a channel.
pub fn wait<T: Send + 'static>(
    request: impl Future<Output = Result<T, StorageError>> + Send + 'static,
) -> Result<T, StorageError> {
    static RUNTIME: OnceLock<Option<Runtime>> = OnceLock::new();
    let runtime = RUNTIME.get_or_init(start_runtime).as_ref().ok_or(StorageError::NoRuntime)?;
    let (sender, receiver) = sync_channel(1);
    let task = runtime.spawn(async move {
        // The receiver is gone if the process is ending.
        let _ = sender.send(request.await);
    });

    while !CANCELLED.with_borrow(|flag| flag.load(Ordering::Relaxed)) {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(result) => return result,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    task.abort();
    Err(StorageError::Cancelled)
}

fn start_runtime() -> Option<Runtime> {
    Builder::new_multi_thread().worker_threads(2).thread_name("tiers").enable_all().build().ok()
}

/// Awaits one step of a request for at most `limit`.
pub async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, object_store::Error>>,
) -> Result<T, StorageError> {
    let result = tokio::time::timeout(limit, step).await.map_err(|_| StorageError::Timeout)?;
    Ok(result?)
}
