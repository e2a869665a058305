//! Admission control: limits on concurrent requests and on the memory of their bodies.
//!
//! The server has a [`Limiter`] for each kind of work, such as writes and queries, and one
//! [`MemoryPool`]. A request beyond a limit gets status 503, which tells its client to retry.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::api_error::ApiError;

/// How long a request waits for a permit.
const ADMISSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits the number of concurrent requests. Each admitted request gets a blocking thread.
#[derive(Clone, Debug)]
pub struct Limiter(Arc<Semaphore>);

/// Held by an admitted request until its work is done.
#[derive(Debug)]
pub struct Permit(OwnedSemaphorePermit);

impl Limiter {
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Semaphore::new(limit.max(1))))
    }

    /// Waits for a permit; fails with status 503 after [`ADMISSION_TIMEOUT`].
    pub async fn acquire(&self) -> Result<Permit, ApiError> {
        match timeout(ADMISSION_TIMEOUT, self.0.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(Permit(permit)),
            _ => Err(ApiError::busy("too many requests are in progress")),
        }
    }

    /// Waits for a permit, and runs a job with it on a blocking thread.
    pub async fn run_blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        self.acquire().await?.run_blocking(job).await
    }
}

impl Permit {
    /// Runs blocking or CPU-heavy work on its own thread, and then releases the permit. The work
    /// starts at once, and goes on even if the returned future is dropped.
    pub fn run_blocking<T: Send + 'static>(
        self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ApiError>> {
        // Without the box, the runtime's code for a task is compiled again for each caller.
        let job: Box<dyn FnOnce() -> T + Send> = Box::new(move || {
            let _permit = self.0;
            job()
        });
        let task = spawn_blocking(job);
        async {
            task.await.map_err(|error| {
                tracing::error!(%error, "a request handler panicked");
                ApiError::new(500, "the server failed to handle this request; see its log")
            })
        }
    }
}

/// The memory budget for request bodies.
#[derive(Debug)]
pub struct MemoryPool {
    limit: usize,
    reserved: AtomicUsize,
}

/// Bytes reserved from a [`MemoryPool`], released on drop.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<MemoryPool>,
    bytes: usize,
}

impl MemoryPool {
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, reserved: AtomicUsize::new(0) })
    }

    /// Starts an empty reservation.
    pub fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation { pool: self.clone(), bytes: 0 }
    }
}

impl Reservation {
    /// Reserves more bytes. If the pool is exhausted it fails, but the bytes still count until the
    /// reservation is dropped.
    pub fn grow(&mut self, bytes: usize) -> Result<(), ApiError> {
        let total = self.pool.reserved.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.bytes += bytes;
        // A request that has the pool to itself always succeeds.
        let is_pool_shared = total > self.bytes;
        if total > self.pool.limit && is_pool_shared {
            return Err(ApiError::busy("too many large requests wait in memory"));
        }
        Ok(())
    }

    /// Grows or shrinks the reservation to `bytes`.
    pub fn resize(&mut self, bytes: usize) -> Result<(), ApiError> {
        if bytes > self.bytes {
            return self.grow(bytes - self.bytes);
        }
        self.pool.reserved.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.pool.reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
