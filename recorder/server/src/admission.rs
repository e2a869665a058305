//! Admission control: limits on concurrent requests and on the memory of their bodies.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::response::ApiError;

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
}

impl Permit {
    /// Runs blocking or CPU-heavy work on its own thread, and then releases the permit.
    pub fn work<T: Send + 'static>(
        self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ApiError>> {
        let done = spawn_blocking(move || {
            let _permit = self.0;
            job()
        });
        async {
            done.await.map_err(|error| {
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
    memory: Arc<MemoryPool>,
    bytes: usize,
}

impl MemoryPool {
    pub fn new(limit: usize) -> Arc<Self> {
        Arc::new(Self { limit, reserved: AtomicUsize::new(0) })
    }

    pub fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation { memory: self.clone(), bytes: 0 }
    }
}

impl Reservation {
    /// Reserves more bytes, unless the pool is exhausted.
    pub fn grow(&mut self, bytes: usize) -> Result<(), ApiError> {
        let before = self.memory.reserved.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
        // A request that has the pool to itself always succeeds.
        if before + bytes > self.memory.limit && before + bytes > self.bytes {
            return Err(ApiError::busy("too many large requests wait in memory"));
        }
        Ok(())
    }

    /// Grows or shrinks the reservation to `bytes`.
    pub fn resize(&mut self, bytes: usize) -> Result<(), ApiError> {
        if bytes > self.bytes {
            return self.grow(bytes - self.bytes);
        }
        self.memory.reserved.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.reserved.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
