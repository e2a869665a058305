//! The thread that frees the memory of series whose rows have all expired or been deleted.
//!
//! A series is one combination of tag values in a table. Where such values are short-lived, like
//! the names of Kubernetes pods, the series in memory would otherwise grow without bound.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::context::ServerContext;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// After a search that frees nothing, the thread rests this many times as long as it has searched.
/// So it takes a small part of a core however many series there are.
const REST_FACTOR: u32 = 20;

/// Owns the thread, which runs until this is dropped.
pub struct SeriesSweeper {
    /// Nothing is ever sent: dropping the sender stops the thread.
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl SeriesSweeper {
    pub fn start(context: Arc<ServerContext>) -> std::io::Result<Self> {
        let (stop, stopped) = channel();
        let thread = std::thread::Builder::new()
            .name("gone-series".into())
            .spawn(move || sweep_until_stopped(&context, &stopped))?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

fn sweep_until_stopped(context: &ServerContext, stopped: &Receiver<()>) {
    let mut rest = POLL_INTERVAL;
    while stopped.recv_timeout(rest) == Err(RecvTimeoutError::Timeout) {
        let began = Instant::now();
        let has_freed = sweep(context);
        rest = if has_freed {
            POLL_INTERVAL
        } else {
            POLL_INTERVAL.max(began.elapsed() * REST_FACTOR)
        };
    }
}

/// Returns whether any series was freed.
fn sweep(context: &ServerContext) -> bool {
    match context.store.free_gone_series() {
        Ok(0) => false,
        Ok(_) => {
            // The parsers' cache may still refer to the freed series.
            context.series_heads.clear();
            true
        }
        Err(error) => {
            tracing::debug!(%error, "the memory of series that are gone is not freed now");
            false
        }
    }
}

impl Drop for SeriesSweeper {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // An error is a panic, which was already logged.
            let _ = thread.join();
        }
    }
}
