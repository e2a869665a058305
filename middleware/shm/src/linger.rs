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
/// How often a participant that is leaving checks whether the readers are done.
const FINISH_POLL_PERIOD: Duration = Duration::from_micros(500);

/// The retired publishers of one participant. Writers add them, and the janitor thread sweeps.
#[derive(Clone, Default)]
pub(crate) struct LingeringPublishers {
    publishers: Arc<Mutex<Vec<RetiredPublisher>>>,
}

struct RetiredPublisher {
    /// Keeps the samples' memory.
    _port: PublisherPort,
    /// The readers that the writer had when it retired the publisher.
    routes: Routes,
    retired_at: Instant,
}

impl RetiredPublisher {
    fn is_needed(&self) -> bool {
        !self.routes.is_drained() && self.retired_at.elapsed() < LINGER_TIMEOUT
    }
}

impl LingeringPublishers {
    /// Keeps `port` until the readers in `routes` have taken everything.
    pub(crate) fn keep(&self, port: PublisherPort, routes: Routes) {
        if !routes.is_drained() {
            self.publishers.lock().push(RetiredPublisher {
                _port: port,
                routes,
                retired_at: Instant::now(),
            });
        }
    }

    /// Drops the publishers that are no longer needed. Returns true if none is left.
    pub(crate) fn sweep(&self) -> bool {
        let mut publishers = self.publishers.lock();
        publishers.retain(RetiredPublisher::is_needed);
        publishers.is_empty()
    }

    /// Waits at most `limit` for the readers, then drops everything.
    pub(crate) fn finish(&self, limit: Duration) {
        let start = Instant::now();
        while !self.sweep() && start.elapsed() < limit {
            std::thread::sleep(FINISH_POLL_PERIOD);
        }
        self.publishers.lock().clear();
    }
}
