//! The thread that frees the memory of series whose rows are all gone, as when pods come and go.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::routes::Shared;

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// After a search it rests this many times as long, so that it takes a small part of a core however many series there are.
const REST_FACTOR: u32 = 20;

/// It runs until it is dropped.
pub struct SeriesSweeper {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl SeriesSweeper {
    pub fn start(shared: Arc<Shared>) -> std::io::Result<Self> {
        let (stop, stopped) = channel();
        let run = move || {
            let mut rest = POLL_INTERVAL;
            while stopped.recv_timeout(rest) == Err(RecvTimeoutError::Timeout) {
                let began = Instant::now();
                rest = if sweep(&shared) {
                    POLL_INTERVAL
                } else {
                    POLL_INTERVAL.max(began.elapsed() * REST_FACTOR)
                };
            }
        };
        let thread = std::thread::Builder::new().name("gone-series".into()).spawn(run)?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

/// Returns whether it has freed any.
fn sweep(shared: &Shared) -> bool {
    match shared.store.free_gone_series() {
        Ok(0) => false,
        Ok(_) => {
            shared.heads.clear();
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
        // An error is a panic, which was already logged.
        self.thread.take().map(JoinHandle::join);
    }
}
