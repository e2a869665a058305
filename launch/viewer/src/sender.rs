//! Sends Rerun's messages to an external viewer, which may start late, disconnect and come back.
//!
//! Messages go into a bounded queue that drops the oldest, and a thread sends them from there. The
//! messages that are no samples form a *preamble*, which each new connection gets first.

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

const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection is never dropped, because that would block on a viewer that may be gone.
type ViewerConnection = ManuallyDrop<GrpcSink>;

/// A sink that never blocks; its own thread sends the messages. Rerun's client blocks when its
/// queue is full and no viewer is connected, which would stall reading the bus.
#[derive(Clone)]
pub struct ViewerSender(Arc<SenderCore>);

struct SenderCore {
    uri: ProxyUri,
    /// Bytes of samples that are buffered for a viewer.
    max_queued_bytes: usize,
    state: Mutex<SenderState>,
    /// This wakes the thread for new work, and a flushing caller when the flush is done.
    wakeup: Condvar,
}

#[derive(Default)]
struct SenderState {
    /// What every viewer needs first: the store info and the blueprint.
    preamble: Vec<LogMsg>,
    queue: VecDeque<QueuedMessage>,
    queued_bytes: usize,
    is_connected: bool,
    /// A caller waits until everything is sent.
    is_flush_requested: bool,
    is_stopped: bool,
}

struct QueuedMessage {
    message: LogMsg,
    bytes: usize,
}

impl SenderState {
    /// Queues a message, and drops the oldest ones while the queue is over the limit.
    fn enqueue(&mut self, message: LogMsg, bytes: usize, max_queued_bytes: usize) {
        self.queue.push_back(QueuedMessage { message, bytes });
        self.queued_bytes += bytes;
        while self.queued_bytes > max_queued_bytes
            && let Some(oldest) = self.queue.pop_front()
        {
            self.queued_bytes -= oldest.bytes;
        }
    }

    fn take_queue(&mut self) -> Vec<LogMsg> {
        self.queued_bytes = 0;
        self.queue.drain(..).map(|queued| queued.message).collect()
    }
}

impl ViewerSender {
    /// Starts connecting to the viewer.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(uri: ProxyUri, max_queued_bytes: usize) -> std::io::Result<Self> {
        let core =
            SenderCore { uri, max_queued_bytes, state: Mutex::default(), wakeup: Condvar::new() };
        let sender = Self(Arc::new(core));
        let core = sender.0.clone();
        std::thread::Builder::new()
            .name("viewer-courier".into())
            .spawn(move || core.send_loop())?;
        Ok(sender)
    }

    pub fn is_connected(&self) -> bool {
        self.0.state.lock().is_connected
    }

    /// Stops the thread.
    pub fn stop(&self) {
        self.0.state.lock().is_stopped = true;
        self.0.wakeup.notify_all();
    }
}

impl LogSink for ViewerSender {
    fn send(&self, message: LogMsg) {
        let mut state = self.0.state.lock();
        let size = match &message {
            LogMsg::ArrowMsg(store, arrow) if store.is_recording() => {
                arrow.batch.get_array_memory_size()
            }
            _ => {
                // A connected viewer has had the preamble so far, and gets this through the queue.
                // Only samples count against the limit.
                state.preamble.push(message.clone());
                if !state.is_connected {
                    return;
                }
                0
            }
        };
        state.enqueue(message, size, self.0.max_queued_bytes);
        self.0.wakeup.notify_all();
    }

    /// Returns at once if no viewer is connected.
    fn flush_blocking(&self, timeout: Duration) -> Result<(), SinkFlushError> {
        let start = Instant::now();
        let mut state = self.0.state.lock();
        state.is_flush_requested = true;
        self.0.wakeup.notify_all();

        while state.is_flush_requested && state.is_connected {
            let time_left = timeout.saturating_sub(start.elapsed());
            if time_left.is_zero() {
                return Err(SinkFlushError::Timeout);
            }
            self.0.wakeup.wait_for(&mut state, time_left.min(POLL_INTERVAL));
        }
        Ok(())
    }

    fn default_batcher_config(&self) -> ChunkBatcherConfig {
        ChunkBatcherConfig::LOW_LATENCY
    }
}

impl SenderCore {
    /// Connects and sends, and reconnects until stopped.
    fn send_loop(&self) {
        while let Some(viewer) = self.wait_for_connection() {
            let preamble = self.state.lock().preamble.clone();
            viewer.send_all(preamble);
            while let Some(messages) = self.next_messages(&viewer) {
                viewer.send_all(messages);
            }
            if self.state.lock().is_stopped {
                return;
            }
            tracing::warn!("the viewer at {} disconnected", self.uri);
        }
    }

    /// Waits for a connection to the viewer; `None` when stopped.
    fn wait_for_connection(&self) -> Option<ViewerConnection> {
        let connect = || ManuallyDrop::new(GrpcSink::new(self.uri.clone()));
        let mut viewer = connect();
        let start = Instant::now();
        let mut warned = false;
        let mut state = self.state.lock();

        while !state.is_stopped {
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
            if !warned && start.elapsed() > CONNECT_WARNING_DELAY {
                warned = true;
                self.warn_of_no_viewer();
            }
            self.wakeup.wait_for(&mut state, POLL_INTERVAL);
        }
        None
    }

    fn warn_of_no_viewer(&self) {
        let Self { uri, max_queued_bytes, .. } = self;
        tracing::warn!(
            "no viewer responds at {uri}: start one there with `rerun --port {}`, \
             or check the address; retrying, and buffering the last {} MiB",
            uri.origin.port,
            max_queued_bytes >> 20,
        );
    }

    /// Waits for messages to send, and serves flushes while there are none. Returns `None` if the
    /// viewer has disconnected, or when stopped.
    fn next_messages(&self, viewer: &GrpcSink) -> Option<Vec<LogMsg>> {
        let mut state = self.state.lock();
        loop {
            if !matches!(viewer.status(), GrpcSinkConnectionState::Connected) {
                state.is_connected = false;
                return None;
            }
            if !state.queue.is_empty() {
                return Some(state.take_queue());
            }
            if state.is_flush_requested {
                // The lock is released meanwhile, since `send` must never wait for the viewer.
                parking_lot::MutexGuard::unlocked(&mut state, || {
                    let _ = viewer.flush_blocking(FLUSH_TIMEOUT);
                });
                state.is_flush_requested = false;
                self.wakeup.notify_all();
            }
            if state.is_stopped {
                return None;
            }
            self.wakeup.wait_for(&mut state, POLL_INTERVAL);
        }
    }
}
