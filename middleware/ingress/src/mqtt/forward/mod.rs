//! Writes the rows of a buffer to the bus, and releases them once a recorder has confirmed them.

pub(super) mod direct;
mod progress;
mod table;

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::receipts::ReceiptReader;
use tidewire_bus::{Participant, WriteError};
use tidewire_qos::Durability;

use super::buffer::{Buffer, Row};
use super::stats::{BrokerStats, Count};
use crate::publish::{Port, Publisher};
use crate::{Reason, Reject};
use progress::{Progress, TableProgress};
use table::{Sent, Table};

/// How often the tables are reviewed while anything happens, and while nothing does.
const BUSY_INTERVAL: Duration = Duration::from_millis(10);
const IDLE_INTERVAL: Duration = Duration::from_millis(100);

const SAVE_INTERVAL: Duration = Duration::from_millis(100);

/// How long after a change in discovery the readers are looked up at each review, and how often otherwise.
const MATCH_TIME: Duration = Duration::from_millis(300);

const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Rows that may wait for a receipt.
const MAX_PENDING: usize = 1 << 18;

/// How long a stopping ingress still writes rows and waits for receipts.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(2500);

/// A table and its writer.
struct Output {
    table: Table,
    writer: Writer,
}

enum Writer {
    Unused,
    /// It cannot be created, and is tried again at this time.
    Failed(Instant),
    /// The options no longer allow its topic.
    Forbidden,
    /// It waits for the topic's readers.
    Opening(Arc<Port>),
    Open(Arc<Port>),
}

impl Output {
    fn port(&self) -> Option<&Port> {
        match &self.writer {
            Writer::Opening(port) | Writer::Open(port) => Some(port),
            _ => None,
        }
    }

    fn create_writer(&mut self, name: &str, publisher: &Publisher<'_>, stats: &BrokerStats) {
        self.writer = match publisher.port_of_rows(name) {
            Ok(port) => Writer::Opening(port),
            Err(reject) if reject.reason == Reason::Topic => Writer::Forbidden,
            Err(reject) => {
                stats.endpoint.reject(&reject, &"the buffer");
                Writer::Failed(Instant::now() + RETRY_DELAY)
            }
        };
    }

    /// Returns false if no reader had space for the row, which is then to be tried again.
    fn write(&mut self, position: u64, row: &Row<'_>, stats: &BrokerStats) -> bool {
        let Writer::Open(port) = &self.writer else { return true };
        let before = port.writer.dds_data_written();
        let (time, payload) = row.for_table(self.table.is_events);
        // A recorder that comes during the write would get the row without its arrival number now, and with it later.
        if self.table.awaits_first_reader() && port.writer.qos().durability == Durability::Volatile
        {
            if let Err(error) = port.withhold(&payload, time) {
                stats.endpoint.reject(&Reject::new(Reason::Bus, error.to_string()), &"the buffer");
            }
            self.table.add_unread(position);
            return true;
        }
        let Some(written) = port.offer(&payload, time, row.key) else { return false };
        let (local, after) = (port.writer.local_sequence(), port.writer.dds_data_written());
        let mut sent = Sent { position, local, remote: if after > before { after } else { 0 } };
        match written {
            Ok(()) | Err(WriteError::Timeout { .. }) => {}
            Err(error) => {
                // The profile's limit is permanent, so the row shares the receipt of the one before.
                if matches!(error, WriteError::Instances { .. }) {
                    sent.remote = after;
                }
                stats.endpoint.reject(&Reject::new(Reason::Bus, error.to_string()), &"the buffer");
            }
        }
        stats.add(Count::ResentRows, self.table.add(sent).into());
        true
    }
}

pub(super) struct Forwarder<'a> {
    bus: &'a Participant,
    publisher: &'a Publisher<'a>,
    buffer: &'a Buffer,
    receipts: ReceiptReader,
    drop_oldest: bool,
    stats: &'a BrokerStats,
    outputs: HashMap<String, Output>,
    /// The position up to which the buffer has been read.
    scanned: u64,
    saved: Progress,
    /// The count of changes in discovery, when it was last seen to differ, and when the readers were last looked up.
    discovery: (u64, Instant, Instant),
}

impl<'a> Forwarder<'a> {
    pub fn open(
        bus: &'a Participant,
        publisher: &'a Publisher<'a>,
        buffer: &'a Buffer,
        drop_oldest: bool,
        stats: &'a BrokerStats,
    ) -> io::Result<Self> {
        let (saved, range, now) = (Progress::load(buffer.dir())?, buffer.range(), Instant::now());
        let restore = |(name, saved): (&String, &TableProgress)| {
            (name.clone(), Output { table: Table::new(saved, &range), writer: Writer::Unused })
        };
        let matters = |(_, it): &(_, &TableProgress)| it.is_recorded || it.confirmed < range.end;
        let resumes = saved.tables.values().map(|table| table.written);
        let forwarder = Self {
            bus,
            publisher,
            buffer,
            receipts: ReceiptReader::new(bus).map_err(io::Error::other)?,
            drop_oldest,
            stats,
            outputs: saved.tables.iter().filter(matters).map(restore).collect(),
            scanned: resumes.fold(saved.scanned, u64::min).clamp(range.start, range.end),
            saved,
            discovery: (bus.changes(), now, now),
        };
        forwarder.progress().save_synced(buffer.dir())?;
        Ok(forwarder)
    }

    /// Runs until shortly after `stopped`. What is unconfirmed then stays in the buffer.
    pub fn run(mut self, stopped: &dyn Fn() -> bool) -> io::Result<()> {
        let (mut reviewed, mut saved, mut deadline) = (Instant::now(), Instant::now(), None);
        loop {
            let now = Instant::now();
            if stopped() {
                deadline.get_or_insert(now + SHUTDOWN_GRACE);
            }
            if now.duration_since(reviewed) >= BUSY_INTERVAL
                || self.bus.changes() != self.discovery.0
            {
                reviewed = now;
                self.review(now);
                if self.make_space()? || now.duration_since(saved) >= SAVE_INTERVAL {
                    saved = now;
                    self.save()?;
                }
            }
            let before = self.scanned;
            let has_rows = before < self.buffer.range().end;
            if has_rows {
                self.write_rows()?;
            }
            if self.scanned != before && deadline.is_none_or(|deadline| now < deadline) {
                continue;
            }
            let is_busy = has_rows || self.outputs.values().any(|output| output.table.is_busy());
            if deadline.is_some_and(|deadline| !is_busy || now >= deadline) {
                return self.save();
            }
            match has_rows {
                true => std::thread::sleep(Duration::from_millis(1)),
                false if is_busy => self.buffer.wait(before, BUSY_INTERVAL),
                false => self.buffer.wait(before, IDLE_INTERVAL),
            }
        }
    }

    fn pending(&self) -> usize {
        self.outputs.values().map(|output| output.table.pending()).sum()
    }

    fn write_rows(&mut self) -> io::Result<()> {
        if self.pending() >= MAX_PENDING {
            // Other readers do not wait for a recorder that hangs.
            let now = Instant::now();
            self.outputs.values_mut().for_each(|output| output.table.give_up_if_stalled(now));
            return Ok(());
        }
        let reviewed_changes = self.discovery.0;
        let Self { bus, outputs, publisher, stats, buffer, .. } = self;
        let (scanned, damaged) = buffer.read(self.scanned, |position, row| {
            // A recorder that has just come must first tell its event tables, or it would store the next rows twice.
            if bus.changes() != reviewed_changes {
                return false;
            }
            let output = match outputs.get_mut(row.table) {
                Some(output) => output,
                None => {
                    let table = Table::new(&TableProgress::default(), &(position..position));
                    let output = Output { table, writer: Writer::Unused };
                    outputs.entry(row.table.to_owned()).or_insert(output)
                }
            };
            if matches!(output.writer, Writer::Unused) {
                output.create_writer(row.table, publisher, stats);
            }
            if matches!(output.writer, Writer::Forbidden) {
                let text = || format!("buffered rows of `{}` are dropped: see --allow", row.table);
                stats.warn(Count::DroppedRows, 1, text);
                return true;
            }
            let is_open = matches!(output.writer, Writer::Open(_));
            !output.table.takes(position, is_open) || output.write(position, &row, stats)
        })?;
        self.scanned = scanned;
        if damaged > 0 {
            let dir = self.buffer.dir().display();
            let text = || format!("{dir} is damaged, and the rows there are left out");
            self.stats.warn(Count::DamagedBytes, damaged, text);
        }
        Ok(())
    }

    fn take_receipts(&mut self, now: Instant) {
        let Some(first) = self.receipts.take() else { return };
        let outputs = self.outputs.values_mut();
        let mut tables: HashMap<_, _> =
            outputs.filter_map(|it| Some((it.port()?.writer.guid(), &mut it.table))).collect();
        for (recorder, receipts) in std::iter::successors(Some(first), |_| self.receipts.take()) {
            for receipt in receipts {
                if let Some(table) = tables.get_mut(&receipt.writer) {
                    table.confirm(recorder.prefix(), receipt, now);
                }
            }
        }
    }

    /// Follows receipts and readers.
    fn review(&mut self, now: Instant) {
        let (changes, changed, looked) = &mut self.discovery;
        if std::mem::replace(changes, self.bus.changes()) != *changes {
            *changed = now;
        }
        let looks =
            now.duration_since(*changed) < MATCH_TIME || now.duration_since(*looked) >= MATCH_TIME;
        *looked = if looks { now } else { *looked };
        self.take_receipts(now);
        for (name, output) in &mut self.outputs {
            let mut is_new = false;
            match &output.writer {
                // A recorder reads only what has a writer.
                Writer::Unused if output.table.owes() => {
                    output.create_writer(name, self.publisher, self.stats);
                }
                Writer::Failed(retry) if now >= *retry => {
                    output.create_writer(name, self.publisher, self.stats);
                }
                Writer::Forbidden => {
                    output.table.drop_before(self.buffer.range().end, self.scanned)
                }
                Writer::Opening(port) if port.is_open() => {
                    (output.writer, is_new) = (Writer::Open(port.clone()), true);
                }
                _ => {}
            }
            let Writer::Open(port) = &output.writer else { continue };
            if looks || is_new {
                let readers = port.writer.matched_subscriptions().into_iter();
                let readers = readers.filter(|it| self.bus.is_there(it)).map(|it| it.prefix());
                output.table.set_readers(readers.collect(), self.receipts.has_recorders(), now);
            }
            if let Some(position) = output.table.review(now) {
                self.scanned = self.scanned.min(position);
            }
        }
    }

    /// Gives up the oldest segment of a nearly full buffer, unless a recorder is expected for its rows or a reader is still
    /// to get them. Returns whether the segment may be released.
    fn make_space(&mut self) -> io::Result<bool> {
        let Some(oldest) = self.buffer.overdue() else { return Ok(false) };
        let confirmed = |output: &Output| output.table.confirmed(self.scanned);
        let is_needed = |it: &Output| {
            let is_unwritten =
                it.port().is_some() && it.table.resumes_at(self.scanned) < oldest.end;
            is_unwritten || it.table.is_recorded && confirmed(it) < oldest.end
        };
        if !self.drop_oldest && (self.scanned < oldest.end || self.outputs.values().any(is_needed))
        {
            return Ok(false);
        }
        let (mut position, mut dropped) = (oldest.start, 0);
        while position < oldest.end {
            let count = |at, row: Row<'_>| {
                dropped +=
                    u64::from(self.outputs.get(row.table).is_none_or(|it| confirmed(it) <= at));
                true
            };
            position = self.buffer.read(position, count)?.0;
        }
        self.stats.warn(Count::DroppedRows, dropped, || {
            let dir = self.buffer.dir().display();
            format!("{dir} is full, so the oldest rows that no recorder has confirmed are dropped")
        });
        self.outputs.values_mut().for_each(|it| it.table.drop_before(oldest.end, self.scanned));
        self.scanned = self.scanned.max(oldest.end);
        Ok(true)
    }

    fn progress(&self) -> Progress {
        let tables =
            self.outputs.iter().map(|(name, it)| (name.clone(), it.table.progress(self.scanned)));
        Progress { scanned: self.scanned, tables: tables.collect() }
    }

    /// Saves the progress, and releases what no table needs.
    fn save(&mut self) -> io::Result<()> {
        let progress = self.progress();
        let confirmed =
            progress.tables.values().map(|it| it.confirmed).fold(self.scanned, u64::min);
        // On a full disk, releasing makes the space for it.
        if progress != self.saved && progress.save(self.buffer.dir()).is_ok() {
            self.saved = progress;
        }
        let mut state = self.stats.state.lock();
        state.waiting_bytes = self.buffer.range().end.saturating_sub(confirmed);
        state.awaits_recorder = self.outputs.values().any(|output| output.table.owes());
        drop(state);
        self.buffer.release(confirmed)
    }
}
