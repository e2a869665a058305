//! The sending thread: one batch at a time, the oldest first, until the server has acknowledged it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_text::duration::system_time_ns;

use super::cursor::{Cursor, CursorFile, InFlight};
use super::queue::{Batch, Front};
use super::{Outage, Shared, refused};
use crate::key::IdempotencyKey;
use crate::response::{Outcome, Refusal, Retryable};
use crate::retry::RetryDelay;

pub struct Sender {
    shared: Arc<Shared>,
    file: CursorFile,
    cursor: Cursor,
    /// Whether the file has the current cursor.
    saved: bool,
    /// Whether a failure to write the file was logged.
    warned: bool,
    /// The batch size, which is halved when the server rejects a batch as too large.
    batch_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Go,
    Stop,
}

impl Sender {
    pub fn new(shared: Arc<Shared>, file: CursorFile, cursor: Cursor) -> Self {
        let batch_bytes = shared.options.batch_bytes as u64;
        Self { shared, file, cursor, saved: true, warned: false, batch_bytes }
    }

    pub fn run(mut self) {
        while let Some(front) = self.wait() {
            if self.deliver(&front) == Next::Stop {
                break;
            }
        }
        self.save_acknowledged();
    }

    /// Waits for lines, and a little for more of them; `None` when nothing more is to be sent.
    fn wait(&mut self) -> Option<Front> {
        let shared = self.shared.clone();
        let mut gathered = None;
        let mut state = shared.state.lock();
        while !state.stop {
            let Some(front) = state.queue.front() else {
                shared.empty.notify_all();
                if self.saved {
                    shared.wakeup.wait(&mut state);
                } else {
                    drop(state);
                    self.save_acknowledged();
                    state = shared.state.lock();
                }
                continue;
            };
            let until = *gathered.get_or_insert_with(|| Instant::now() + shared.options.gather);
            let is_full_batch = state.queue.waiting_bytes() >= self.batch_bytes;
            if is_full_batch
                || state.hurry
                || shared.wakeup.wait_until(&mut state, until).timed_out()
            {
                return Some(front);
            }
        }
        None
    }

    /// Sends the lines at the front until the server has acknowledged them.
    fn deliver(&mut self, front: &Front) -> Next {
        let mut pause = RetryDelay::default();
        loop {
            let trouble = match self.prepare(front) {
                Ok((batch, _)) if batch.lines == 0 => {
                    // All of it was damaged.
                    self.settle(&front.destination, &batch, None);
                    return Next::Go;
                }
                Ok((batch, key)) => {
                    match self.shared.client.send(&front.destination, key, &batch.text) {
                        Outcome::Accepted(refusal) => {
                            self.settle(&front.destination, &batch, refusal);
                            return Next::Go;
                        }
                        Outcome::TooLarge(_) if batch.lines > 1 => {
                            self.batch_bytes = (batch.to - front.from) / 2;
                            self.cursor.batch = None;
                            continue;
                        }
                        Outcome::TooLarge(reason) => {
                            self.settle(&front.destination, &batch, Some(Refusal::all(reason)));
                            return Next::Go;
                        }
                        Outcome::Retry(trouble) => trouble,
                    }
                }
                Err(error) => {
                    Retryable::new(format!("{}: cannot read it: {error}", front.path.display()))
                }
            };
            let Retryable { why, after } = trouble;
            if !self.shared.state.lock().stop {
                self.shared.record_outage(why);
            }
            let (next, hurried) = self.pause(pause.next(after), after.is_some());
            if next == Next::Stop {
                return next;
            }
            if hurried {
                pause = RetryDelay::default();
            }
        }
    }

    /// Reads the next batch, and saves its Idempotency-Key. After a crash it is sent with the same bytes and the same key.
    fn prepare(&mut self, front: &Front) -> std::io::Result<(Batch, IdempotencyKey)> {
        let Cursor { segment, from, batch } = self.cursor;
        let begun = batch.filter(|in_flight| {
            (segment, from) == (front.segment, front.from) && in_flight.to <= front.end
        });
        if let Some(InFlight { to, key }) = begun {
            let rest = Front { end: to, ..front.clone() };
            return Ok((rest.read(u64::MAX)?, key));
        }
        let (batch, key) = (front.read(self.batch_bytes)?, IdempotencyKey::new());
        let in_flight = Some(InFlight { to: batch.to, key });
        self.cursor = Cursor { segment: front.segment, from: front.from, batch: in_flight };
        // Unsynced lines could be replaced by others after a power failure, under the same key.
        let synced = self.shared.sync().map_err(|error| error.to_string());
        let saved = synced.and_then(|()| self.save(true));
        // A failing disk is no reason not to send the lines.
        if let Err(error) = saved
            && !std::mem::replace(&mut self.warned, true)
        {
            tracing::warn!("{error}; lines may be sent twice after a crash");
        }
        Ok((batch, key))
    }

    /// The server has acknowledged a batch.
    fn settle(&mut self, destination: &str, batch: &Batch, refusal: Option<Refusal>) {
        let shared = self.shared.clone();
        let (mut refused, mut last) = (0, None);
        if let Some(refusal) = &refusal {
            refused = refusal.lines.unwrap_or(batch.lines).min(batch.lines);
            match refused::note(&shared.dir, destination, &batch.text, refusal) {
                Ok(error) => last = Some(error),
                Err(error) => {
                    let dir = shared.dir.display();
                    tracing::warn!(%dir, "cannot record which lines were refused: {error}");
                }
            }
        }
        let mut state = shared.state.lock();
        let (cursor, done) = state.queue.acknowledge(batch.to, batch.lines);
        if let Some(last) = last {
            if state.refused == 0 {
                tracing::warn!(server = shared.client.server(), "the server rejects lines: {last}");
            }
            state.last_refusal = Some(last);
        }
        state.refused += refused;
        state.sent += batch.lines - refused;
        if state.away.take().is_some() {
            tracing::info!(server = shared.client.server(), "the server accepts lines again");
        }
        drop(state);
        (self.cursor, self.saved) = (cursor, false);
        if let Some(segment) = done
            && self.save(true).is_ok()
        {
            shared.state.lock().queue.remove(segment);
        }
    }

    /// Saves that the last batch is acknowledged. If this write is lost, the batch is resent, and the server deduplicates it.
    fn save_acknowledged(&mut self) {
        if !self.saved
            && let Err(error) = self.save(false)
        {
            tracing::debug!("{error}");
            self.saved = true;
        }
    }

    fn save(&mut self, durable: bool) -> Result<(), String> {
        let dir = self.shared.dir.display();
        let saved = self.file.save(&self.cursor, durable);
        saved.map_err(|error| format!("{dir}/sent: cannot write it: {error}"))?;
        self.saved = true;
        Ok(())
    }

    /// Waits. Closing the buffer triggers another attempt at once, unless the delay `is_requested` by the server.
    fn pause(&self, pause: Duration, is_requested: bool) -> (Next, bool) {
        let until = Instant::now() + pause;
        let mut state = self.shared.state.lock();
        let before = state.hurry;
        loop {
            if state.stop {
                return (Next::Stop, false);
            }
            if state.hurry && !before && !is_requested {
                return (Next::Go, true);
            }
            if self.shared.wakeup.wait_until(&mut state, until).timed_out() {
                return (if state.stop { Next::Stop } else { Next::Go }, false);
            }
        }
    }
}

impl Shared {
    /// Records an outage, and logs it once.
    fn record_outage(&self, why: String) {
        let mut state = self.state.lock();
        let since = state.away.as_ref().map(|away| away.since);
        if since.is_none() {
            let (server, dir) = (self.client.server(), self.dir.display());
            tracing::warn!(server, "{why}; lines wait in {dir}");
        }
        state.away = Some(Outage { since: since.unwrap_or_else(system_time_ns), why });
    }
}
