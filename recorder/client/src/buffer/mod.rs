//! A store-and-forward buffer: lines stay in a folder until the server has acknowledged them.
//!
//! [`Buffer::push`] appends to a `queue` of `segment` files. One thread syncs them at the sync interval.
//! Another (`send`) delivers them in batches, saves its progress in the `cursor` file, and keeps
//! the lines that the server has `refused`.

mod cursor;
mod queue;
mod record;
mod refused;
mod segment;
mod send;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use serde::Serialize;
use tidewire_log::files::{OsFiles, make_root};
use tidewire_log::sync::SyncTimer;
use tidewire_log::{FolderLock, LockError};

use crate::lines::points;
use crate::{BufferError, Client};
use cursor::CursorFile;
use queue::{LineQueue, PendingSync};
use send::BatchSender;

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
    /// The size of those lines in the folder.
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
    /// When the outage began, in ns since the Unix epoch.
    pub since: i64,
    /// The server's response, or why there is none.
    pub why: String,
}

/// Keeps lines in a folder and sends them to a server, the oldest first.
///
/// All threads may use it. Dropping it is like [`close`](Self::close) without waiting.
pub struct Buffer {
    context: Arc<BufferContext>,
    threads: Vec<JoinHandle<()>>,
}

/// What the callers and the threads of a buffer share.
struct BufferContext {
    dir: PathBuf,
    client: Client,
    options: BufferOptions,
    /// The query string for `/write` under which new lines are queued.
    destination: Arc<str>,
    state: Mutex<BufferState>,
    /// Wakes the sender: there are lines, or the buffer is closing.
    wakeup: Condvar,
    /// Wakes [`Buffer::close`] when all lines are sent.
    drained: Condvar,
    /// Serialises syncs, so that concurrent callers share one.
    syncing: Mutex<()>,
    sync_timer: SyncTimer,
    _lock: FolderLock,
}

struct BufferState {
    queue: LineQueue,
    /// The buffer is closing: send without delay.
    is_closing: bool,
    /// The threads must end, whether or not lines are left.
    must_stop: bool,
    sent_lines: u64,
    refused_lines: u64,
    last_refusal: Option<String>,
    outage: Option<Outage>,
    /// Whether the last append failed.
    has_append_failed: bool,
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
        make_root(&OsFiles, &dir).map_err(BufferError::io(&dir, "make it"))?;
        let lock = lock_folder(&dir)?;
        let path = dir.join("sent");
        let (file, cursor) = CursorFile::open(&path).map_err(BufferError::io(&path, "open it"))?;
        let queue = LineQueue::open(&dir, &options, &cursor)?;

        let state = BufferState {
            queue,
            is_closing: false,
            must_stop: false,
            sent_lines: 0,
            refused_lines: 0,
            last_refusal: None,
            outage: None,
            has_append_failed: false,
        };
        let context = Arc::new(BufferContext {
            destination: client.destination().into(),
            dir,
            client,
            options,
            state: Mutex::new(state),
            wakeup: Condvar::new(),
            drained: Condvar::new(),
            syncing: Mutex::new(()),
            sync_timer: SyncTimer::default(),
            _lock: lock,
        });

        // If the second thread cannot start, dropping the buffer stops the first.
        let mut buffer = Self { context, threads: Vec::new() };
        let sender = BatchSender::new(buffer.context.clone(), file, cursor);
        buffer.spawn("send lines", move || sender.run())?;
        let context = buffer.context.clone();
        buffer.spawn("sync lines", move || context.sync_until_closed())?;
        Ok(buffer)
    }

    fn spawn(
        &mut self,
        name: &str,
        work: impl FnOnce() + Send + 'static,
    ) -> Result<(), BufferError> {
        let thread = std::thread::Builder::new().name(name.into()).spawn(work);
        self.threads.push(thread.map_err(BufferError::io(&self.context.dir, "begin to send"))?);
        Ok(())
    }

    /// Appends one or more lines. When it returns they survive the end of this program, `kill -9`
    /// included, and about a second later also a power failure ([`sync`](Self::sync) waits for
    /// that).
    ///
    /// Empty lines and comments are left out. Malformed lines are reported later, by the server.
    ///
    /// # Errors
    /// The folder or its disk is full ([`BufferError::is_full`]), or a line is too long. No line is
    /// appended then.
    pub fn push(&self, text: impl AsRef<[u8]>) -> Result<(), BufferError> {
        let context = &*self.context;
        let text = context.client.with_timestamps(text.as_ref());
        let mut records = Vec::with_capacity(text.len() + 16);
        let mut line_count = 0;
        for line in points(&text) {
            if line.len() > record::MAX_LINE_BYTES {
                return Err(BufferError::TooLong {
                    length: line.len(),
                    most: record::MAX_LINE_BYTES,
                });
            }
            record::put(&mut records, line);
            line_count += 1;
        }
        if line_count == 0 {
            return Ok(());
        }

        let mut state = context.state.lock();
        let bytes_before = state.queue.waiting_bytes();
        state.append(&context.destination, &records, line_count)?;
        context.sync_timer.note_write(records.len());
        let bytes_after = bytes_before + records.len() as u64;

        // The sender sleeps until there is a line, and then until there is a full batch.
        let batch_bytes = context.options.batch_bytes as u64;
        let has_filled_batch = bytes_before < batch_bytes && bytes_after >= batch_bytes;
        if bytes_before == 0 || has_filled_batch {
            context.wakeup.notify_all();
        }
        Ok(())
    }

    /// Returns when all lines pushed so far are on disk. Concurrent callers share one sync.
    ///
    /// # Errors
    /// The disk has failed. Lines that the server does not have yet may be lost when the power
    /// fails.
    pub fn sync(&self) -> Result<(), BufferError> {
        self.context.sync()
    }

    /// The backlog and the counters.
    pub fn status(&self) -> Status {
        self.context.status()
    }

    /// Sends the remaining lines for at most `max_wait`, and returns the final status. Unsent lines
    /// stay in the folder, for the next opening.
    ///
    /// # Errors
    /// The final [`sync`](Self::sync) has failed.
    pub fn close(mut self, max_wait: Duration) -> Result<Status, BufferError> {
        let deadline = Instant::now() + max_wait;
        let mut state = self.context.state.lock();
        state.is_closing = true;
        self.context.wakeup.notify_all();
        while state.queue.waiting_lines() > 0 {
            if self.context.drained.wait_until(&mut state, deadline).timed_out() {
                break;
            }
        }
        drop(state);

        self.stop();
        self.context.sync()?;
        Ok(self.context.status())
    }

    /// Ends the threads, and aborts a request that is in flight.
    fn stop(&mut self) {
        self.context.state.lock().must_stop = true;
        self.context.wakeup.notify_all();
        self.context.sync_timer.close();
        self.context.client.disconnect();

        // `join` has no timeout, so the threads are polled.
        let deadline = Instant::now() + STOP_TIMEOUT;
        for thread in self.threads.drain(..) {
            while !thread.is_finished() && Instant::now() < deadline {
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

impl BufferContext {
    fn sync(&self) -> Result<(), BufferError> {
        // The goal is fixed before waiting for a turn, so that another caller's sync can reach it.
        let wanted = self.state.lock().queue.written();
        let _turn = self.syncing.lock();
        let pending = self.state.lock().queue.pending_sync(wanted)?;
        let Some(PendingSync { file, written }) = pending else { return Ok(()) };

        // The state is unlocked here, so lines can be pushed while the disk works.
        let result = file.sync_data();
        self.state.lock().queue.record_sync(written, result)
    }

    fn sync_until_closed(&self) {
        loop {
            let is_last = !self.sync_timer.wait();
            if let Err(error) = self.sync() {
                tracing::debug!("{error}");
            }
            if is_last {
                return;
            }
        }
    }

    fn status(&self) -> Status {
        let state = self.state.lock();
        Status {
            waiting_lines: state.queue.waiting_lines(),
            waiting_bytes: state.queue.waiting_bytes(),
            sent_lines: state.sent_lines,
            refused_lines: state.refused_lines,
            dropped_lines: state.queue.dropped_lines,
            last_refusal: state.last_refusal.clone(),
            away: state.outage.clone(),
        }
    }
}

impl BufferState {
    fn append(
        &mut self,
        destination: &Arc<str>,
        records: &[u8],
        line_count: u64,
    ) -> Result<(), BufferError> {
        match self.queue.add(destination, records, line_count) {
            Ok(()) => {
                self.has_append_failed = false;
                Ok(())
            }
            Err(BufferError::Full { dir, waiting, limit, .. }) => {
                let why = self.outage.as_ref().map(|outage| outage.why.clone());
                Err(BufferError::Full { dir, waiting, limit, why })
            }
            Err(error) => {
                // The caller may retry silently, so the first error is logged.
                if !self.has_append_failed {
                    self.has_append_failed = true;
                    tracing::warn!("{error}");
                }
                Err(error)
            }
        }
    }
}

fn lock_folder(dir: &Path) -> Result<FolderLock, BufferError> {
    FolderLock::exclusive(dir).and_then(FolderLock::with_pid).map_err(|error| match error {
        LockError::Held(pid) => BufferError::Locked { dir: dir.to_owned(), pid },
        LockError::Io(action, source) => {
            BufferError::io(&dir.join(FolderLock::FILE), action)(source)
        }
    })
}
