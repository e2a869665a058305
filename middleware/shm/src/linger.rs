//! Retired publishers, kept until their readers have taken all their samples.
//!
//! iceoryx2 removes a publisher's memory with the publisher. A reader that has not polled since its
//! creation would lose its samples. So a writer that closes, or moves to larger chunks, leaves its
//! old publisher here.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::publisher::PublisherPort;
use crate::routes::Routes;

/// Readers that do not poll for this long lose what they have not taken.
const LINGER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct Lingering {
    list: Arc<Mutex<Vec<(PublisherPort, Routes, Instant)>>>,
}

impl Lingering {
    /// Keeps `port` until the readers in `routes` have taken everything.
    pub(crate) fn keep(&self, port: PublisherPort, routes: Routes) {
        if !routes.is_drained() {
            self.list.lock().push((port, routes, Instant::now()));
        }
    }

    /// Drops the publishers that are no longer needed. Returns true if none is left.
    pub(crate) fn sweep(&self) -> bool {
        let mut list = self.list.lock();
        list.retain(|(_, routes, since)| !routes.is_drained() && since.elapsed() < LINGER_TIMEOUT);
        list.is_empty()
    }

    /// Waits at most `limit` for the readers, then drops everything.
    pub(crate) fn finish(&self, limit: Duration) {
        let start = Instant::now();
        while !self.sweep() && start.elapsed() < limit {
            std::thread::sleep(Duration::from_micros(500));
        }
        self.list.lock().clear();
    }
}
