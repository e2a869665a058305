//! Follows the rows of one table from the buffer to a recorder's disk.
//!
//! While a recorder is expected, each written row is *pending* until a receipt covers it. If none will, the table *owes* its rows
//! from the oldest pending one on, and new rows still go to the other readers. A *rewind* writes the owed rows again.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::receipts::Receipt;

use super::progress::TableProgress;

/// Without a confirmation for this long, rows count as missed by an idle or absent recorder.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A recorder repeats its receipts more often than this, unless it is blocked.
const RECEIPT_MAX_AGE: Duration = Duration::from_secs(1);

/// How long a table without a recorder waits for a new reader to turn out to be one, which is to get the owed rows first.
const NEW_READER_DELAY: Duration = Duration::from_secs(2);

const MIN_REWIND_INTERVAL: Duration = Duration::from_millis(250);

/// The GUID prefix of a participant.
pub(super) type Prefix = [u8; 12];

/// A row on the bus.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub position: u64,
    /// Its sequence numbers on shared memory and over DDS; 0 if DDS has not carried it.
    pub local: u64,
    pub remote: u64,
}

impl Sent {
    fn number(&self, receipt: &Receipt) -> u64 {
        if receipt.is_local { self.local } else { self.remote }
    }
}

#[derive(Debug)]
struct Recorder {
    prefix: Prefix,
    receipt: Receipt,
    heard: Instant,
}

#[derive(Debug)]
pub(super) struct Table {
    /// Rows before this position are not to be written.
    next: u64,
    /// The row at `next` has been passed over, and so will all later ones be.
    is_deferred: bool,
    /// Empty while rows are owed.
    pending: VecDeque<Sent>,
    owed: Option<u64>,
    /// Rows before this position have been on the bus.
    written: u64,
    pub is_recorded: bool,
    pub is_events: bool,
    recorders: Vec<Recorder>,
    readers: Vec<Prefix>,
    held_until: Option<Instant>,
    /// The last confirmation, or when the oldest pending row was written.
    progressed: Instant,
    rewound: Option<Instant>,
}

impl Table {
    /// `range` is what the buffer holds.
    pub fn new(saved: &TableProgress, range: &Range<u64>) -> Self {
        let within = |position: u64| position.clamp(range.start, range.end);
        let (confirmed, next) = (within(saved.confirmed), within(saved.written));
        Self {
            next,
            is_deferred: false,
            pending: VecDeque::new(),
            owed: (confirmed < next).then_some(confirmed),
            written: next,
            is_recorded: saved.is_recorded,
            is_events: saved.is_events,
            recorders: Vec::new(),
            readers: Vec::new(),
            held_until: None,
            progressed: Instant::now(),
            rewound: None,
        }
    }

    /// `scanned` is how far the buffer has been read.
    pub fn progress(&self, scanned: u64) -> TableProgress {
        let (confirmed, written) = (self.confirmed(scanned), self.resumes_at(scanned));
        TableProgress {
            confirmed,
            written,
            is_recorded: self.is_recorded,
            is_events: self.is_events,
        }
    }

    /// No row before this position is still to be written.
    pub fn resumes_at(&self, scanned: u64) -> u64 {
        if self.is_deferred { self.next } else { self.next.max(scanned) }
    }

    /// No row before this position is needed any more.
    pub fn confirmed(&self, scanned: u64) -> u64 {
        let oldest = self.owed.or(self.pending.front().map(|sent| sent.position));
        oldest.unwrap_or_else(|| self.resumes_at(scanned))
    }

    pub fn pending(&self) -> usize {
        self.pending.len()
    }

    pub fn owes(&self) -> bool {
        self.owed.is_some()
    }

    /// Whether stopping now would leave rows that could be delivered soon.
    pub fn is_busy(&self) -> bool {
        self.is_deferred || self.held_until.is_some() || !self.pending.is_empty()
    }

    /// Whether it has no reader, and no recorder has ever told whether it is an event table.
    pub fn awaits_first_reader(&self) -> bool {
        self.readers.is_empty() && !self.is_recorded
    }

    /// Notes a row that has had no reader, and so is owed.
    pub fn add_unread(&mut self, position: u64) {
        self.add(Sent { position, local: 0, remote: 0 });
        self.give_up();
    }

    pub fn has_remote_recorder(&self) -> bool {
        self.recorders.iter().any(|recorder| !recorder.receipt.is_local)
    }

    /// Whether to write the row at `position` now. If the writer `is_ready` only later, the row is deferred.
    pub fn takes(&mut self, position: u64, is_ready: bool) -> bool {
        if position < self.next || self.is_deferred {
            return false;
        }
        if !is_ready || self.must_wait() {
            (self.next, self.is_deferred) = (position, true);
        }
        !self.is_deferred
    }

    /// Rows after one that a remote recorder has missed would only have to be written again.
    fn must_wait(&self) -> bool {
        self.held_until.is_some()
            || self.pending.back().is_some_and(|last| last.remote == 0)
                && self.has_remote_recorder()
    }

    /// Notes a written row, and returns whether it has been on the bus before.
    pub fn add(&mut self, sent: Sent) -> bool {
        if self.owed.is_none() {
            if self.pending.is_empty() {
                self.progressed = Instant::now();
            }
            self.pending.push_back(sent);
        }
        self.next = sent.position + 1;
        let is_repeated = sent.position < self.written;
        self.written = self.written.max(self.next);
        is_repeated
    }

    /// Takes a recorder's receipt.
    pub fn confirm(&mut self, prefix: Prefix, receipt: Receipt, now: Instant) {
        while self
            .pending
            .pop_front_if(|it| receipt.stored.contains(&it.number(&receipt)))
            .is_some()
        {
            self.progressed = now;
        }
        self.is_recorded = true;
        self.recorders.retain(|recorder| recorder.prefix != prefix);
        self.recorders.push(Recorder { prefix, receipt, heard: now });
        self.is_events = self.recorders.iter().any(|recorder| recorder.receipt.is_events);
    }

    /// Notes the participants that read the table. `has_recorders` is whether the domain has any.
    pub fn set_readers(&mut self, readers: Vec<Prefix>, has_recorders: bool, now: Instant) {
        let had_recorder = !self.recorders.is_empty();
        self.recorders.retain(|recorder| readers.contains(&recorder.prefix));
        let has_new = readers.iter().any(|reader| !self.readers.contains(reader));
        if has_new && has_recorders && self.recorders.is_empty() {
            self.held_until = Some(now + NEW_READER_DELAY);
        }
        let may_come = has_recorders && !readers.is_empty() && !self.is_stalled(now);
        if self.recorders.is_empty() && (had_recorder || !may_come) {
            self.give_up();
        }
        self.readers = readers;
    }

    fn is_stalled(&self, now: Instant) -> bool {
        !self.pending.is_empty() && now.duration_since(self.progressed) >= STALL_TIMEOUT
    }

    /// Stops waiting for receipts if they have stalled.
    pub fn give_up_if_stalled(&mut self, now: Instant) {
        if self.is_stalled(now) {
            self.give_up();
            self.recorders.clear();
        }
    }

    fn give_up(&mut self) {
        if let Some(oldest) = self.pending.front() {
            self.owed = Some(oldest.position);
            self.pending = VecDeque::new();
        }
    }

    /// Whether no recorder will confirm the oldest pending row.
    fn is_missed(&self, now: Instant) -> bool {
        let Some(oldest) = self.pending.front() else { return false };
        let has_passed = |Recorder { receipt, .. }: &Recorder| {
            let number = oldest.number(receipt);
            number == 0 || receipt.stored.start > number
        };
        let has_finished = |recorder: &Recorder| {
            now.duration_since(recorder.heard) < RECEIPT_MAX_AGE
                && (recorder.receipt.is_idle || has_passed(recorder))
        };
        !self.recorders.is_empty() && self.recorders.iter().all(has_passed)
            || self.is_stalled(now) && self.recorders.iter().any(has_finished)
    }

    /// Returns the position from which the buffer must be read again, for a rewind or for deferred rows.
    pub fn review(&mut self, now: Instant) -> Option<u64> {
        self.held_until.take_if(|until| now >= *until);
        let is_due = self.rewound.is_none_or(|at| now.duration_since(at) >= MIN_REWIND_INTERVAL);
        if is_due && self.is_missed(now) {
            self.give_up();
        }
        if self.recorders.iter().any(|recorder| self.readers.contains(&recorder.prefix)) {
            self.held_until = None;
            if let Some(owed) = self.owed.take() {
                (self.next, self.is_deferred, self.rewound) = (owed, false, Some(now));
                return Some(owed);
            }
        }
        (!self.must_wait() && std::mem::take(&mut self.is_deferred)).then_some(self.next)
    }

    /// Gives up the rows before `position`.
    pub fn drop_before(&mut self, position: u64, scanned: u64) {
        if self.confirmed(scanned) >= position {
            return;
        }
        self.pending.retain(|sent| sent.position >= position);
        self.owed = self.owed.map(|owed| owed.max(position));
        self.next = self.next.max(position);
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::Guid;

    use super::*;

    const RECORDER: Prefix = [1; 12];

    fn receipt(stored: Range<u64>, is_idle: bool) -> Receipt {
        Receipt { writer: Guid([7; 16]), stored, is_local: true, is_idle, is_events: false }
    }

    /// It has written rows 1 to 3 at the positions 10, 20 and 30.
    fn table(now: Instant) -> Table {
        let mut table = Table::new(&TableProgress::default(), &(0..40));
        table.set_readers(vec![RECORDER], true, now);
        table.confirm(RECORDER, receipt(0..0, true), now);
        assert_eq!(table.review(now), None);
        for local in 1..=3 {
            assert!(table.takes(10 * local, true));
            table.add(Sent { position: 10 * local, local, remote: 0 });
        }
        table
    }

    #[test]
    fn a_gap_rewinds_to_the_first_missing_row() {
        let now = Instant::now();
        let mut table = table(now);
        table.confirm(RECORDER, receipt(1..2, false), now);
        assert_eq!((table.review(now), table.confirmed(40)), (None, 20));
        table.confirm(RECORDER, receipt(3..4, false), now);
        assert_eq!(table.review(now), Some(20));
        assert!(!table.takes(10, true) && table.takes(20, true));
    }

    #[test]
    fn a_slow_recorder_is_waited_for_and_an_idle_one_is_not() {
        let mut table = table(Instant::now());
        let later = Instant::now() + 2 * STALL_TIMEOUT;
        table.confirm(RECORDER, receipt(0..0, false), later);
        assert_eq!(table.review(later), None);
        table.confirm(RECORDER, receipt(0..0, true), later);
        assert_eq!(table.review(later), Some(10));
    }

    #[test]
    fn after_a_restart_unconfirmed_rows_wait_for_a_recorder() {
        let now = Instant::now();
        let mut before = table(now);
        before.confirm(RECORDER, receipt(1..2, false), now);
        let mut table = Table::new(&before.progress(40), &(0..50));
        table.set_readers(Vec::new(), false, now);
        assert_eq!((table.review(now), table.takes(20, true)), (None, false));
        table.set_readers(vec![RECORDER], true, now);
        assert!(!table.takes(40, true), "the new reader may be a recorder");
        table.confirm(RECORDER, receipt(0..0, true), now);
        assert_eq!((table.review(now), table.takes(20, true)), (Some(20), true));
    }
}
