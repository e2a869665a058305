//! How much is at work at the same time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::reply::Problem;

/// How long a request waits for its turn.
const PATIENCE: Duration = Duration::from_secs(10);

/// Lets so many requests at work; each has a thread of its own then.
#[derive(Clone, Debug)]
pub struct Gate(Arc<Semaphore>);

/// A request's turn, until its work is done.
#[derive(Debug)]
pub struct Turn(OwnedSemaphorePermit);

impl Gate {
    pub fn new(most: usize) -> Self {
        Self(Arc::new(Semaphore::new(most.max(1))))
    }

    /// Waits for a turn, but not for ever.
    pub async fn turn(&self) -> Result<Turn, Problem> {
        match timeout(PATIENCE, self.0.clone().acquire_owned()).await {
            Ok(Ok(turn)) => Ok(Turn(turn)),
            _ => Err(Problem::busy("too many requests are at work")),
        }
    }
}

impl Turn {
    /// Does something that takes long or waits for the disk.
    pub fn work<T: Send + 'static>(
        self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, Problem>> {
        let done = spawn_blocking(move || {
            let _turn = self.0;
            job()
        });
        async {
            done.await.map_err(|error| {
                tracing::error!(%error, "a request ended in a bug");
                Problem::new(500, "the server failed at this request; its log says more")
            })
        }
    }
}

/// Bytes of requests in memory.
#[derive(Debug)]
pub struct Room {
    most: usize,
    taken: AtomicUsize,
}

/// Some of it, until it is dropped.
#[derive(Debug)]
pub struct Share {
    room: Arc<Room>,
    bytes: usize,
}

impl Room {
    pub fn new(most: usize) -> Arc<Self> {
        Arc::new(Self { most, taken: AtomicUsize::new(0) })
    }

    pub fn share(self: &Arc<Self>) -> Share {
        Share { room: self.clone(), bytes: 0 }
    }
}

impl Share {
    /// Takes more, unless there is too little left.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Problem> {
        let before = self.room.taken.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
        // One request alone always has room.
        if before + bytes > self.room.most && before + bytes > self.bytes {
            return Err(Problem::busy("too many large requests wait in memory"));
        }
        Ok(())
    }

    /// Takes more, or gives some back.
    pub fn resize(&mut self, bytes: usize) -> Result<(), Problem> {
        if bytes > self.bytes {
            return self.grow(bytes - self.bytes);
        }
        self.room.taken.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        self.bytes = bytes;
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.room.taken.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
