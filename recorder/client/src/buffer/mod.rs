//! A store-and-forward buffer: lines stay in a folder until the server has acknowledged them.

mod cursor;
mod queue;
mod record;
mod refused;
mod send;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use serde::Serialize;
use tidewire_log::{FolderLock, LockError};

use crate::client::lines;
use crate::{BufferError, Client};
use cursor::CursorFile;
use queue::Queue;
use send::Sender;

/// How long lines may stay in the page cache only.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// How long the threads get to stop. One that is connecting stops by itself later.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// How a buffer keeps and sends lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BufferOptions {
    /// The folder's size limit.
    pub max_bytes: u64,
    /// What happens at that limit.
    pub when_full: WhenFull,
    /// Bytes that are sent together. Batches shrink if the server rejects them as too large.
    pub batch_bytes: usize,
    /// How long lines wait for others, so that they are sent together.
    pub gather: Duration,
}

impl Default for BufferOptions {
    fn default() -> Self {
        Self {
            max_bytes: 1 << 30,
            when_full: WhenFull::Refuse,
            batch_bytes: 1 << 20,
            gather: Duration::from_millis(100),
        }
    }
}

/// What happens when a folder is full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WhenFull {
    /// New lines are refused with [`BufferError::Full`].
    #[default]
    Refuse,
    /// The oldest lines are dropped, at most a sixteenth of the folder at a time.
    DropOldest,
}

/// The buffer's backlog, and its counters since it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Status {
    /// Lines that the server does not have yet.
    pub waiting_lines: u64,
    /// Bytes of them.
    pub waiting_bytes: u64,
    /// Lines that the server has stored.
    pub sent_lines: u64,
    /// Lines that the server refused. `refused.txt` in the folder has them.
    pub refused_lines: u64,
    /// Lines that were dropped because the folder was full.
    pub dropped_lines: u64,
    /// Why the server last refused a line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_refusal: Option<String>,
    /// Set during an outage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub away: Option<Outage>,
}

/// A time in which the server does not accept lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Outage {
    /// Since when, in ns since the Unix epoch.
    pub since: i64,
    /// Its response, or why there is none.
    pub why: String,
}

/// Keeps lines in a folder and sends them to a server, the oldest first.
///
/// All threads may use it. Dropping it is like [`close`](Self::close) without waiting.
pub struct Buffer {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// What the callers and the threads of a buffer share.
struct Shared {
    dir: PathBuf,
    client: Client,
    options: BufferOptions,
    destination: Arc<str>,
    state: Mutex<State>,
    /// Wakes the sender: there are lines, or the buffer is closing.
    wakeup: Condvar,
    /// All is sent.
    empty: Condvar,
    /// Serialises syncs, so that concurrent callers share one.
    syncing: Mutex<()>,
    _lock: FolderLock,
}

struct State {
    queue: Queue,
    /// The buffer is closing: send without delay.
    hurry: bool,
    stop: bool,
    sent: u64,
    refused: u64,
    last_refusal: Option<String>,
    away: Option<Outage>,
    /// Whether the last append failed.
    failed: bool,
}

impl Buffer {
    /// Opens or creates a folder, and begins to send the lines in it.
    ///
    /// # Errors
    /// Another process has the folder, or it cannot be read and written.
    pub fn open(
        dir: impl AsRef<Path>,
        client: Client,
        options: BufferOptions,
    ) -> Result<Self, BufferError> {
        let dir = dir.as_ref().to_owned();
        std::fs::create_dir_all(&dir).map_err(BufferError::io(&dir, "make it"))?;
        let lock = FolderLock::exclusive(&dir).and_then(FolderLock::with_pid);
        let lock = lock.map_err(|error| match error {
            LockError::Held(pid) => BufferError::Locked { dir: dir.clone(), pid },
            LockError::Io(action, e) => BufferError::io(&dir.join(FolderLock::FILE), action)(e),
        })?;
        let path = dir.join("sent");
        let (file, cursor) = CursorFile::open(&path).map_err(BufferError::io(&path, "open it"))?;
        let queue = Queue::open(&dir, &options, &cursor)?;
        let state = State {
            queue,
            hurry: false,
            stop: false,
            sent: 0,
            refused: 0,
            last_refusal: None,
            away: None,
            failed: false,
        };
        let shared = Arc::new(Shared {
            destination: client.destination().into(),
            dir,
            client,
            options,
            state: Mutex::new(state),
            wakeup: Condvar::new(),
            empty: Condvar::new(),
            syncing: Mutex::new(()),
            _lock: lock,
        });
        let mut buffer = Self { shared, threads: Vec::new() };
        let sender = Sender::new(buffer.shared.clone(), file, cursor);
        buffer.spawn("send lines", move || sender.run())?;
        let shared = buffer.shared.clone();
        buffer.spawn("sync lines", move || shared.sync_periodically())?;
        Ok(buffer)
    }

    fn spawn(
        &mut self,
        name: &str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<(), BufferError> {
        let thread = std::thread::Builder::new().name(name.into()).spawn(work);
        self.threads.push(thread.map_err(BufferError::io(&self.shared.dir, "begin to send"))?);
        Ok(())
    }

    /// Appends one or more lines. When it returns they survive the end of this program, `kill -9` included, and about a second
    /// later also a power failure ([`sync`](Self::sync) waits for that).
    ///
    /// Empty lines and comments are left out. Malformed lines are reported later, by the server.
    ///
    /// # Errors
    /// The folder or its disk is full ([`BufferError::is_full`]), or a line is too long. No line is appended then.
    pub fn push(&self, text: impl AsRef<[u8]>) -> Result<(), BufferError> {
        let shared = &*self.shared;
        let text = shared.client.stamped(text.as_ref());
        let (mut records, mut count) = (Vec::with_capacity(text.len() + 16), 0);
        for line in lines(&text) {
            if line.len() > record::MAX_LINE_BYTES {
                return Err(BufferError::TooLong {
                    length: line.len(),
                    most: record::MAX_LINE_BYTES,
                });
            }
            record::put(&mut records, line);
            count += 1;
        }
        if count == 0 {
            return Ok(());
        }
        let mut state = shared.state.lock();
        let before = state.queue.waiting_bytes();
        state.queue.add(&shared.destination, &records, count).map_err(|error| match error {
            BufferError::Full { dir, waiting, limit, .. } => {
                let why = state.away.as_ref().map(|away| away.why.clone());
                BufferError::Full { dir, waiting, limit, why }
            }
            other => {
                // The caller may retry silently, so the first error is logged.
                if !std::mem::replace(&mut state.failed, true) {
                    tracing::warn!("{other}");
                }
                other
            }
        })?;
        state.failed = false;
        // The sender sleeps until there is a line, and then until there is a full batch.
        let batch_bytes = shared.options.batch_bytes as u64;
        if before == 0 || (before < batch_bytes && before + records.len() as u64 >= batch_bytes) {
            shared.wakeup.notify_all();
        }
        Ok(())
    }

    /// Returns when all lines pushed so far are on disk. Concurrent callers share one sync.
    ///
    /// # Errors
    /// The disk has failed. Lines that the server does not have yet may be lost when the power fails.
    pub fn sync(&self) -> Result<(), BufferError> {
        self.shared.sync()
    }

    /// The backlog and the counters.
    pub fn status(&self) -> Status {
        self.shared.status()
    }

    /// Sends the remaining lines for at most `max_wait`, and returns the final status. Unsent lines stay in the folder, for the
    /// next opening.
    ///
    /// # Errors
    /// As [`sync`](Self::sync).
    pub fn close(mut self, max_wait: Duration) -> Result<Status, BufferError> {
        let until = Instant::now() + max_wait;
        let mut state = self.shared.state.lock();
        state.hurry = true;
        self.shared.wakeup.notify_all();
        while state.queue.waiting_lines() > 0
            && !self.shared.empty.wait_until(&mut state, until).timed_out()
        {}
        drop(state);
        self.stop();
        self.shared.sync()?;
        Ok(self.shared.status())
    }

    fn stop(&mut self) {
        self.shared.state.lock().stop = true;
        self.shared.wakeup.notify_all();
        self.shared.client.disconnect();
        let until = Instant::now() + STOP_TIMEOUT;
        for thread in self.threads.drain(..) {
            thread.thread().unpark();
            while !thread.is_finished() && Instant::now() < until {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Shared {
    fn sync(&self) -> Result<(), BufferError> {
        let wanted = self.state.lock().queue.written();
        let _turn = self.syncing.lock();
        let Some((file, written)) = self.state.lock().queue.unsynced(wanted)? else {
            return Ok(());
        };
        let synced = file.sync_data();
        self.state.lock().queue.now_synced(written, synced)
    }

    fn sync_periodically(&self) {
        while !self.state.lock().stop {
            std::thread::park_timeout(SYNC_INTERVAL);
            if let Err(error) = self.sync() {
                tracing::debug!("{error}");
            }
        }
    }

    fn status(&self) -> Status {
        let state = self.state.lock();
        Status {
            waiting_lines: state.queue.waiting_lines(),
            waiting_bytes: state.queue.waiting_bytes(),
            sent_lines: state.sent,
            refused_lines: state.refused,
            dropped_lines: state.queue.dropped,
            last_refusal: state.last_refusal.clone(),
            away: state.away.clone(),
        }
    }
}
