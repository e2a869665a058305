//! The buffer's sender thread. It sends one batch at a time, the oldest first, and repeats it until
//! the server has acknowledged it.
//!
//! The order of the steps keeps a crash from losing or duplicating lines:
//! 1. The batch's lines are synced, and then its bounds and idempotency key in the cursor file.
//! 2. The batch is sent. After a crash it is sent again with the same bytes and the same key.
//! 3. The cursor moves on. A finished segment is removed only once that is on disk.

use std::io;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_text::duration::system_time_ns;

use super::cursor::{Cursor, CursorFile, InFlight};
use super::segment::{LineBatch, UnsentRange};
use super::{BufferContext, Outage, refused};
use crate::BufferError;
use crate::key::IdempotencyKey;
use crate::response::{Refusal, Retryable, SendOutcome};
use crate::retry::RetryDelay;

pub struct BatchSender {
    context: Arc<BufferContext>,
    cursor_file: CursorFile,
    cursor: Cursor,
    /// An acknowledgement has moved the cursor since the file was last written.
    has_unsaved_progress: bool,
    /// A failure to write the cursor file is logged as a warning only once.
    has_warned: bool,
    /// The batch size, which is halved when the server rejects a batch as too large.
    batch_bytes: u64,
}

/// Why the cursor is not on disk.
#[derive(Debug, thiserror::Error)]
enum SaveError {
    #[error(transparent)]
    SyncLines(#[from] BufferError),
    #[error("{}/sent: cannot write it: {source}", dir.display())]
    WriteCursor { dir: PathBuf, source: io::Error },
}

/// What has ended the pause between two attempts.
enum PauseEnd {
    Elapsed,
    Closing,
    Stopped,
}

impl BatchSender {
    pub fn new(context: Arc<BufferContext>, cursor_file: CursorFile, cursor: Cursor) -> Self {
        let batch_bytes = context.options.batch_bytes as u64;
        Self {
            context,
            cursor_file,
            cursor,
            has_unsaved_progress: false,
            has_warned: false,
            batch_bytes,
        }
    }

    pub fn run(mut self) {
        while let Some(unsent) = self.wait_for_lines() {
            if self.deliver_with_retries(&unsent).is_break() {
                break;
            }
        }
        self.save_progress();
    }

    /// Waits for lines, and then a little for more of them. Returns `None` if the thread must stop.
    fn wait_for_lines(&mut self) -> Option<UnsentRange> {
        let context = self.context.clone();
        let mut gather_deadline = None;
        let mut state = context.state.lock();
        while !state.must_stop {
            let Some(unsent) = state.queue.front() else {
                context.drained.notify_all();
                if self.has_unsaved_progress {
                    drop(state);
                    self.save_progress();
                    state = context.state.lock();
                } else {
                    context.wakeup.wait(&mut state);
                }
                continue;
            };

            let deadline =
                *gather_deadline.get_or_insert_with(|| Instant::now() + context.options.gather);
            let is_full_batch = state.queue.waiting_bytes() >= self.batch_bytes;
            if is_full_batch || state.is_closing {
                return Some(unsent);
            }
            if context.wakeup.wait_until(&mut state, deadline).timed_out() {
                return Some(unsent);
            }
        }
        None
    }

    /// Delivers one batch, however long that takes. Breaks if the thread must stop first.
    fn deliver_with_retries(&mut self, unsent: &UnsentRange) -> ControlFlow<()> {
        let mut delays = RetryDelay::default();
        while let Err(Retryable { why, after }) = self.deliver(unsent) {
            // Stopping aborts the request in flight, which is no outage of the server.
            if !self.context.state.lock().must_stop {
                self.record_outage(why);
            }
            match self.pause(delays.next(after), after.is_some()) {
                PauseEnd::Elapsed => {}
                PauseEnd::Closing => delays = RetryDelay::default(),
                PauseEnd::Stopped => return ControlFlow::Break(()),
            }
        }
        ControlFlow::Continue(())
    }

    /// Sends the next batch, and halves it for as long as the server finds it too large.
    fn deliver(&mut self, unsent: &UnsentRange) -> Result<(), Retryable> {
        loop {
            let (batch, key) = self.prepare_batch(unsent).map_err(|error| {
                Retryable::new(format!("{}: cannot read it: {error}", unsent.path.display()))
            })?;
            if batch.lines == 0 {
                // The whole range is damaged, and is skipped.
                self.acknowledge(&unsent.destination, &batch, None);
                return Ok(());
            }

            let refusal = match self.context.client.send(&unsent.destination, key, &batch.text) {
                SendOutcome::Accepted(refusal) => refusal,
                SendOutcome::TooLarge(_) if batch.lines > 1 => {
                    self.batch_bytes = (batch.to - unsent.from) / 2;
                    self.cursor.batch = None;
                    continue;
                }
                SendOutcome::TooLarge(reason) => Some(Refusal::all(reason)),
                SendOutcome::Retry(retryable) => return Err(retryable),
            };
            self.acknowledge(&unsent.destination, &batch, refusal);
            return Ok(());
        }
    }

    /// Reads the batch that is in flight again, or else begins a new one.
    fn prepare_batch(&mut self, unsent: &UnsentRange) -> io::Result<(LineBatch, IdempotencyKey)> {
        if let Some(InFlight { to, key }) = self.cursor.batch
            && self.cursor.segment == unsent.segment
            && self.cursor.from == unsent.from
            && to <= unsent.end
        {
            let same_range = UnsentRange { end: to, ..unsent.clone() };
            return Ok((same_range.read(u64::MAX)?, key));
        }

        let batch = unsent.read(self.batch_bytes)?;
        let key = IdempotencyKey::new();
        let in_flight = InFlight { to: batch.to, key };
        self.cursor = Cursor { segment: unsent.segment, from: unsent.from, batch: Some(in_flight) };
        // A failing disk is no reason not to send the lines.
        if let Err(error) = self.save_in_flight()
            && !self.has_warned
        {
            self.has_warned = true;
            tracing::warn!("{error}; lines may be sent twice after a crash");
        }
        Ok((batch, key))
    }

    /// Takes a batch off the queue, and counts its lines as sent or refused.
    fn acknowledge(&mut self, destination: &str, batch: &LineBatch, refusal: Option<Refusal>) {
        let mut refused_lines = 0;
        let mut last_error = None;
        if let Some(refusal) = &refusal {
            refused_lines = refusal.count_among(batch.lines);
            match refused::append(&self.context.dir, destination, &batch.text, refusal) {
                Ok(line_error) => last_error = Some(line_error),
                Err(error) => {
                    let dir = self.context.dir.display();
                    tracing::warn!(%dir, "cannot record which lines were refused: {error}");
                }
            }
        }

        let server = self.context.client.server();
        let mut state = self.context.state.lock();
        let progress = state.queue.acknowledge(batch.to, batch.lines);
        if let Some(error) = last_error {
            if state.refused_lines == 0 {
                tracing::warn!(server, "the server rejects lines: {error}");
            }
            state.last_refusal = Some(error);
        }
        state.refused_lines += refused_lines;
        state.sent_lines += batch.lines - refused_lines;
        if state.outage.take().is_some() {
            tracing::info!(server, "the server accepts lines again");
        }
        drop(state);

        self.cursor = progress.cursor;
        self.has_unsaved_progress = true;
        if let Some(segment) = progress.finished_segment
            && self.save_cursor(true).is_ok()
        {
            self.context.state.lock().queue.remove(segment);
        }
    }

    fn save_in_flight(&mut self) -> Result<(), SaveError> {
        // Unsynced lines could be replaced by others after a power failure, under the same key.
        self.context.sync()?;
        self.save_cursor(true)
    }

    /// Saves that the last batch is acknowledged. This is neither synced nor retried: if the write
    /// is lost, the batch is resent, and the server deduplicates it.
    fn save_progress(&mut self) {
        if self.has_unsaved_progress
            && let Err(error) = self.save_cursor(false)
        {
            tracing::debug!("{error}");
            self.has_unsaved_progress = false;
        }
    }

    fn save_cursor(&mut self, durable: bool) -> Result<(), SaveError> {
        self.cursor_file
            .save(&self.cursor, durable)
            .map_err(|source| SaveError::WriteCursor { dir: self.context.dir.clone(), source })?;
        self.has_unsaved_progress = false;
        Ok(())
    }

    /// Waits before the next attempt. If the buffer begins to close meanwhile, the pause ends
    /// early, unless the server has asked for it.
    fn pause(&self, delay: Duration, is_requested_by_server: bool) -> PauseEnd {
        let deadline = Instant::now() + delay;
        let mut state = self.context.state.lock();
        let may_end_early = !state.is_closing && !is_requested_by_server;
        loop {
            if state.must_stop {
                return PauseEnd::Stopped;
            }
            if state.is_closing && may_end_early {
                return PauseEnd::Closing;
            }
            if self.context.wakeup.wait_until(&mut state, deadline).timed_out() {
                return if state.must_stop { PauseEnd::Stopped } else { PauseEnd::Elapsed };
            }
        }
    }

    /// Records the latest reason of an outage. Only the beginning of the outage is logged.
    fn record_outage(&self, why: String) {
        let mut state = self.context.state.lock();
        if let Some(outage) = &mut state.outage {
            outage.why = why;
            return;
        }
        let dir = self.context.dir.display();
        tracing::warn!(server = self.context.client.server(), "{why}; lines wait in {dir}");
        state.outage = Some(Outage { since: system_time_ns(), why });
    }
}
