//! Writes the rows of a broker's buffer to the bus, and releases them once a recorder has confirmed
//! them.
//!
//! The buffer mixes the rows of all tables, and a *position* is an offset in it. One scan passes
//! each row to the `output` of its table. A recorder sends *receipts* for the rows on its disk.
//! Between writes, a *review* takes in the receipts and the changes of readers. If a `table` then
//! needs earlier rows again, the scan moves back, and the other tables skip what they have had.
//!
//! `progress` saves the positions for the next start, and `direct` is the variant without a bus.

pub(super) mod direct;
mod output;
mod progress;
mod table;

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::Participant;
use tidewire_bus::receipts::ReceiptReader;

use super::buffer::RowBuffer;
use super::stats::{BrokerCounter, BrokerStats};
use crate::publish::{Publisher, WriterPort};
use output::{TableOutput, WriterState};
use progress::{ForwardProgress, TableProgress};
use table::{ParticipantId, TableDelivery};

/// How often the tables are reviewed while rows are under way.
const BUSY_INTERVAL: Duration = Duration::from_millis(10);

/// How often the tables are reviewed while nothing happens.
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

/// The pause when there are rows, but the next one cannot be written now.
const BLOCKED_DELAY: Duration = Duration::from_millis(1);

/// How often the progress is saved and confirmed rows are released.
const SAVE_INTERVAL: Duration = Duration::from_millis(100);

/// How long after a change in discovery the readers are looked up at each review, and how often
/// otherwise.
const MATCH_TIME: Duration = Duration::from_millis(300);

/// Writing pauses while this many rows wait for a receipt.
const MAX_PENDING_ROWS: usize = 1 << 18;

/// How long a stopping ingress still writes rows and waits for receipts.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(2500);

/// Notices when readers and writers come or go on the bus.
struct DiscoveryWatch {
    /// The participant's count of such changes, as of the last review.
    changes: u64,
    changed_at: Instant,
    looked_up_at: Instant,
}

impl DiscoveryWatch {
    fn has_unreviewed_change(&self, bus: &Participant) -> bool {
        bus.changes() != self.changes
    }

    /// Marks the changes as reviewed, and returns whether to look up the readers now.
    fn begin_review(&mut self, bus: &Participant, now: Instant) -> bool {
        let changes = bus.changes();
        if changes != self.changes {
            self.changes = changes;
            self.changed_at = now;
        }

        let may_be_matching = now.duration_since(self.changed_at) < MATCH_TIME;
        let is_lookup_due = may_be_matching || now.duration_since(self.looked_up_at) >= MATCH_TIME;
        if is_lookup_due {
            self.looked_up_at = now;
        }
        is_lookup_due
    }
}

pub(super) struct BusForwarder<'a> {
    bus: &'a Participant,
    publisher: &'a Publisher<'a>,
    buffer: &'a RowBuffer,
    receipts: ReceiptReader,
    /// Whether a full buffer also drops rows that a recorder is expected for.
    drop_oldest: bool,
    stats: &'a BrokerStats,
    /// The outputs by the names of their tables.
    outputs: HashMap<String, TableOutput>,
    /// The position at which the scan goes on.
    scanned: u64,
    /// The progress as last loaded or saved, so that an unchanged one is not written again.
    saved: ForwardProgress,
    discovery: DiscoveryWatch,
}

impl<'a> BusForwarder<'a> {
    /// Resumes from the progress that the last run has saved.
    pub fn open(
        bus: &'a Participant,
        publisher: &'a Publisher<'a>,
        buffer: &'a RowBuffer,
        drop_oldest: bool,
        stats: &'a BrokerStats,
    ) -> io::Result<Self> {
        let saved = ForwardProgress::load(buffer.dir())?;
        let range = buffer.range();
        let now = Instant::now();
        let forwarder = Self {
            bus,
            publisher,
            buffer,
            receipts: ReceiptReader::new(bus).map_err(io::Error::other)?,
            drop_oldest,
            stats,
            outputs: restore_outputs(&saved, &range),
            scanned: saved.written_by_all().clamp(range.start, range.end),
            saved,
            discovery: DiscoveryWatch {
                changes: bus.changes(),
                changed_at: now,
                looked_up_at: now,
            },
        };
        forwarder.progress().save_synced(buffer.dir())?;
        Ok(forwarder)
    }

    /// Runs until shortly after `stopped`. What is unconfirmed then stays in the buffer.
    pub fn run(mut self, stopped: &dyn Fn() -> bool) -> io::Result<()> {
        let mut reviewed_at = Instant::now();
        let mut saved_at = Instant::now();
        let mut deadline = None;
        loop {
            let now = Instant::now();
            if stopped() {
                deadline.get_or_insert(now + SHUTDOWN_GRACE);
            }

            if now.duration_since(reviewed_at) >= BUSY_INTERVAL
                || self.discovery.has_unreviewed_change(self.bus)
            {
                reviewed_at = now;
                self.review(now);
                let has_made_space = self.make_space()?;
                if has_made_space || now.duration_since(saved_at) >= SAVE_INTERVAL {
                    saved_at = now;
                    self.save_and_release()?;
                }
            }

            let scanned_before = self.scanned;
            let has_rows = scanned_before < self.buffer.range().end;
            if has_rows {
                self.write_rows()?;
            }
            if deadline.is_some_and(|deadline| now >= deadline) {
                return self.save_and_release();
            }
            if self.scanned != scanned_before {
                continue;
            }

            if has_rows {
                std::thread::sleep(BLOCKED_DELAY);
            } else if self.outputs.values().any(|output| output.delivery.is_busy()) {
                self.buffer.wait(self.scanned, BUSY_INTERVAL);
            } else if deadline.is_some() {
                // Nothing is under way, so the rest of the grace period is not needed.
                return self.save_and_release();
            } else {
                self.buffer.wait(self.scanned, IDLE_INTERVAL);
            }
        }
    }

    /// Continues the scan with one read of the buffer.
    fn write_rows(&mut self) -> io::Result<()> {
        let pending: usize =
            self.outputs.values().map(|output| output.delivery.pending_rows()).sum();
        if pending >= MAX_PENDING_ROWS {
            // Other readers must not wait for a recorder that hangs.
            let now = Instant::now();
            for output in self.outputs.values_mut() {
                output.delivery.give_up_if_stalled(now);
            }
            return Ok(());
        }

        let outcome = self.buffer.read(self.scanned, |position, row| {
            // A recorder that has just come must first tell its event tables, or it would store the
            // next rows twice.
            if self.discovery.has_unreviewed_change(self.bus) {
                return false;
            }
            // Looking up first spares a copy of the name for each row.
            let output = match self.outputs.get_mut(row.table) {
                Some(output) => output,
                None => {
                    let delivery =
                        TableDelivery::new(&TableProgress::default(), &(position..position));
                    self.outputs.entry(row.table.to_owned()).or_insert(TableOutput::new(delivery))
                }
            };
            output.offer(position, &row, self.publisher, self.stats)
        })?;
        self.scanned = outcome.next_position;
        report_damage(outcome.damaged_bytes, self.buffer, self.stats);
        Ok(())
    }

    /// Updates each table with the receipts, its writer and its readers, and moves the scan back to
    /// the earliest row that one of them needs again.
    fn review(&mut self, now: Instant) {
        let is_lookup_due = self.discovery.begin_review(self.bus, now);
        self.take_receipts(now);

        for (table, output) in &mut self.outputs {
            let mut has_just_opened = false;
            match &output.writer {
                // A recorder reads only topics with a writer, so waiting rows need one even if no
                // new row comes.
                WriterState::NotCreated if output.delivery.owes_rows() => {
                    output.create_writer(table, self.publisher, self.stats);
                }
                WriterState::Failed { retry_at } if now >= *retry_at => {
                    output.create_writer(table, self.publisher, self.stats);
                }
                WriterState::Forbidden => {
                    output.delivery.drop_before(self.buffer.range().end, self.scanned);
                }
                WriterState::Opening(port) if port.is_open() => {
                    output.writer = WriterState::Open(port.clone());
                    has_just_opened = true;
                }
                _ => {}
            }

            let WriterState::Open(port) = &output.writer else { continue };
            if is_lookup_due || has_just_opened {
                let readers = live_readers(port, self.bus);
                output.delivery.set_readers(readers, self.receipts.has_recorders(), now);
            }
            if let Some(position) = output.delivery.review(now) {
                self.scanned = self.scanned.min(position);
            }
        }
    }

    fn take_receipts(&mut self, now: Instant) {
        let mut next = self.receipts.take();
        if next.is_none() {
            return;
        }

        let mut deliveries_by_writer = HashMap::new();
        for output in self.outputs.values_mut() {
            if let Some(port) = output.port() {
                deliveries_by_writer.insert(port.writer.guid(), &mut output.delivery);
            }
        }

        while let Some((recorder, receipts)) = next {
            next = self.receipts.take();
            for receipt in receipts {
                if let Some(delivery) = deliveries_by_writer.get_mut(&receipt.writer) {
                    delivery.confirm(recorder.prefix(), receipt, now);
                }
            }
        }
    }

    /// Gives up the oldest segment of a nearly full buffer, unless its rows are still needed and
    /// `drop_oldest` is off. Returns whether the segment may be released.
    fn make_space(&mut self) -> io::Result<bool> {
        let Some(oldest) = self.buffer.oldest_segment_if_nearly_full() else { return Ok(false) };
        if !self.drop_oldest && self.needs_rows_before(oldest.end) {
            return Ok(false);
        }

        let dropped = self.count_unconfirmed_rows(&oldest)?;
        self.stats.add_and_warn(BrokerCounter::DroppedRows, dropped, || {
            let dir = self.buffer.dir().display();
            format!("{dir} is full, so the oldest rows that no recorder has confirmed are dropped")
        });

        for output in self.outputs.values_mut() {
            output.delivery.drop_before(oldest.end, self.scanned);
        }
        self.scanned = self.scanned.max(oldest.end);
        Ok(true)
    }

    /// Whether a reader is still to get a row before `end`, or a recorder is expected for one.
    fn needs_rows_before(&self, end: u64) -> bool {
        self.scanned < end
            || self.outputs.values().any(|output| output.needs_rows_before(end, self.scanned))
    }

    fn count_unconfirmed_rows(&self, segment: &Range<u64>) -> io::Result<u64> {
        let mut count = 0;
        let mut next_position = segment.start;
        while next_position < segment.end {
            let outcome = self.buffer.read(next_position, |position, row| {
                let output = self.outputs.get(row.table);
                if output.is_none_or(|output| output.delivery.confirmed(self.scanned) <= position) {
                    count += 1;
                }
                true
            })?;
            next_position = outcome.next_position;
        }
        Ok(count)
    }

    fn progress(&self) -> ForwardProgress {
        let tables = self
            .outputs
            .iter()
            .map(|(table, output)| (table.clone(), output.delivery.progress(self.scanned)));
        ForwardProgress { scanned: self.scanned, tables: tables.collect() }
    }

    /// Saves and reports the progress, and releases the part of the buffer that no table needs.
    fn save_and_release(&mut self) -> io::Result<()> {
        let progress = self.progress();
        let confirmed = progress.confirmed_by_all();
        // A failed save is no error: on a full disk, the release below makes space for the next.
        if progress != self.saved && progress.save(self.buffer.dir()).is_ok() {
            self.saved = progress;
        }

        let mut state = self.stats.state.lock();
        state.waiting_bytes = self.buffer.range().end.saturating_sub(confirmed);
        state.awaits_recorder = self.outputs.values().any(|output| output.delivery.owes_rows());
        drop(state);

        self.buffer.release(confirmed)
    }
}

/// Restores the tables that a recorder has read, or that may have unconfirmed rows in the buffer.
fn restore_outputs(saved: &ForwardProgress, buffered: &Range<u64>) -> HashMap<String, TableOutput> {
    let mut outputs = HashMap::new();
    for (table, progress) in &saved.tables {
        if progress.is_recorded || progress.confirmed < buffered.end {
            outputs.insert(table.clone(), TableOutput::new(TableDelivery::new(progress, buffered)));
        }
    }
    outputs
}

/// Returns the participants that read a port. A reader can stay matched for a while after its
/// death.
fn live_readers(port: &WriterPort, bus: &Participant) -> Vec<ParticipantId> {
    let matched = port.writer.matched_subscriptions().into_iter();
    matched.filter(|reader| bus.is_there(reader)).map(|reader| reader.prefix()).collect()
}

/// Counts the bytes that a read has skipped, if there are any.
fn report_damage(damaged_bytes: u64, buffer: &RowBuffer, stats: &BrokerStats) {
    stats.add_and_warn(BrokerCounter::DamagedBytes, damaged_bytes, || {
        format!("{} is damaged, and the rows there are left out", buffer.dir().display())
    });
}
