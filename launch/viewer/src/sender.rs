//! Sends log messages to an external viewer, which may start late, disconnect and come back.

use std::collections::VecDeque;
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use rerun::external::re_uri::ProxyUri;
use rerun::log::{ChunkBatcherConfig, LogMsg};
use rerun::sink::{GrpcSink, GrpcSinkConnectionState, LogSink, SinkFlushError};

/// How long a viewer may take to connect before a warning is logged.
const CONNECT_WARNING_DELAY: Duration = Duration::from_millis(500);

/// How often the connection state is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A connection. Dropping it would block on a viewer that may be gone.
type Viewer = ManuallyDrop<GrpcSink>;

/// A sink that never blocks; its own thread sends the messages. Rerun's client blocks when its
/// queue is full and no viewer is connected, which would stall reading the bus.
#[derive(Clone)]
pub struct Sender(Arc<Shared>);

struct Shared {
    uri: ProxyUri,
    /// Bytes of samples that are buffered for a viewer.
    limit: usize,
    state: Mutex<State>,
    wakeup: Condvar,
}

#[derive(Default)]
struct State {
    /// What every viewer needs first: the store info and the blueprint.
    preamble: Vec<LogMsg>,
    /// Unsent messages, each with its size in bytes.
    waiting: VecDeque<(LogMsg, usize)>,
    bytes: usize,
    is_connected: bool,
    /// A caller waits until everything is sent.
    flushing: bool,
    ended: bool,
}

impl Sender {
    /// Starts connecting to the viewer.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(uri: ProxyUri, limit: usize) -> std::io::Result<Self> {
        let shared = Shared { uri, limit, state: Mutex::default(), wakeup: Condvar::new() };
        let sender = Self(Arc::new(shared));
        let shared = sender.0.clone();
        std::thread::Builder::new()
            .name("viewer-courier".into())
            .spawn(move || shared.send_loop())?;
        Ok(sender)
    }

    pub fn is_connected(&self) -> bool {
        self.0.state.lock().is_connected
    }

    /// Stops the thread.
    pub fn end(&self) {
        self.0.state.lock().ended = true;
        self.0.wakeup.notify_all();
    }
}

impl LogSink for Sender {
    fn send(&self, message: LogMsg) {
        let mut state = self.0.state.lock();
        let size = match &message {
            LogMsg::ArrowMsg(store, arrow) if store.is_recording() => {
                arrow.batch.get_array_memory_size()
            }
            _ => {
                state.preamble.push(message.clone());
                if !state.is_connected {
                    return;
                }
                0
            }
        };
        state.waiting.push_back((message, size));
        state.bytes += size;
        while state.bytes > self.0.limit
            && let Some((_, size)) = state.waiting.pop_front()
        {
            state.bytes -= size;
        }
        self.0.wakeup.notify_all();
    }

    /// Returns at once if no viewer is connected.
    fn flush_blocking(&self, timeout: Duration) -> Result<(), SinkFlushError> {
        let begun = Instant::now();
        let mut state = self.0.state.lock();
        state.flushing = true;
        self.0.wakeup.notify_all();
        while state.flushing && state.is_connected {
            let left = timeout.saturating_sub(begun.elapsed());
            if left.is_zero() {
                return Err(SinkFlushError::Timeout);
            }
            self.0.wakeup.wait_for(&mut state, left.min(POLL_INTERVAL));
        }
        Ok(())
    }

    fn default_batcher_config(&self) -> ChunkBatcherConfig {
        ChunkBatcherConfig::LOW_LATENCY
    }
}

impl Shared {
    /// Connects and sends, and reconnects until stopped.
    fn send_loop(&self) {
        while let Some(viewer) = self.find() {
            let preamble = self.state.lock().preamble.clone();
            viewer.send_all(preamble);
            while let Some(messages) = self.next(&viewer) {
                viewer.send_all(messages);
            }
            if self.state.lock().ended {
                return;
            }
            tracing::warn!("the viewer at {} disconnected", self.uri);
        }
    }

    /// Waits for a connection to the viewer; `None` when stopped.
    fn find(&self) -> Option<Viewer> {
        let connect = || ManuallyDrop::new(GrpcSink::new(self.uri.clone()));
        let (mut viewer, begun) = (connect(), Instant::now());
        let mut warned = false;
        let mut state = self.state.lock();
        while !state.ended {
            match viewer.status() {
                GrpcSinkConnectionState::Connected => {
                    state.is_connected = true;
                    return Some(viewer);
                }
                GrpcSinkConnectionState::Connecting { .. } => {}
                // Rerun's client has given up: start a new one.
                GrpcSinkConnectionState::Disconnected(_) => {
                    viewer = connect();
                }
            }
            if begun.elapsed() > CONNECT_WARNING_DELAY && !std::mem::replace(&mut warned, true) {
                self.warn();
            }
            self.wakeup.wait_for(&mut state, POLL_INTERVAL);
        }
        None
    }

    fn warn(&self) {
        let Self { uri, limit, .. } = self;
        tracing::warn!(
            "no viewer responds at {uri}: start one there with `rerun --port {}`, or check the address; retrying, and buffering the last {} MiB",
            uri.origin.port,
            limit >> 20,
        );
    }

    /// The next messages to send; `None` if the viewer has disconnected, or when stopped.
    fn next(&self, viewer: &GrpcSink) -> Option<Vec<LogMsg>> {
        let mut state = self.state.lock();
        loop {
            if !matches!(viewer.status(), GrpcSinkConnectionState::Connected) {
                state.is_connected = false;
                return None;
            }
            if !state.waiting.is_empty() {
                state.bytes = 0;
                return Some(state.waiting.drain(..).map(|(message, _)| message).collect());
            }
            if state.flushing {
                parking_lot::MutexGuard::unlocked(&mut state, || {
                    viewer.flush_blocking(Duration::from_secs(1)).ok()
                });
                state.flushing = false;
                self.wakeup.notify_all();
            }
            if state.ended {
                return None;
            }
            self.wakeup.wait_for(&mut state, POLL_INTERVAL);
        }
    }
}
