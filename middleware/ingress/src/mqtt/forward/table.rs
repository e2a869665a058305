//! Follows the rows of one table from a broker's buffer to a recorder's disk. This is only the
//! bookkeeping: the forwarder reads the buffer, writes to the bus, and reports both here.
//!
//! A row is known by its *position* in the buffer, and `scanned` is always how far the forwarder
//! has read that. A recorder's *receipt* names the latest range of sequence numbers that it has
//! stored without a gap.
//!
//! While a recorder is expected, each written row is *pending* until a receipt covers it. If none
//! will, the table *owes* its rows from the oldest pending one on, and new rows still go to the
//! other readers. Once a recorder is there, a *rewind* writes the owed rows again. Rows that cannot
//! be written yet are *deferred*: the forwarder passes them over, and comes back later.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::receipts::Receipt;

use super::progress::TableProgress;

/// Without a confirmation for this long, rows count as missed by an idle or absent recorder.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);

/// A recorder repeats its receipts more often than this, unless it is blocked.
const RECEIPT_MAX_AGE: Duration = Duration::from_secs(1);

/// How long a table without a recorder waits for a new reader to turn out to be one, which is to
/// get the owed rows first.
const NEW_READER_DELAY: Duration = Duration::from_secs(2);

/// A missed row causes no further rewind for this long after the last one.
const MIN_REWIND_INTERVAL: Duration = Duration::from_millis(250);

/// The GUID prefix of a participant.
pub(super) type ParticipantId = [u8; 12];

/// The sequence number of a row that a transport has not carried.
pub(super) const NOT_SENT: u64 = 0;

/// A row on the bus.
#[derive(Clone, Copy, Debug)]
pub(super) struct SentRow {
    pub position: u64,
    /// The sequence number that readers on shared memory see.
    pub local: u64,
    /// The sequence number that readers over DDS see, or [`NOT_SENT`].
    pub remote: u64,
}

impl SentRow {
    /// Returns the row's sequence number on the transport that a receipt speaks of.
    fn sequence_for(&self, receipt: &Receipt) -> u64 {
        if receipt.is_local { self.local } else { self.remote }
    }
}

/// A recorder of the table, with its latest receipt.
#[derive(Debug)]
struct RecorderStatus {
    participant: ParticipantId,
    receipt: Receipt,
    heard_at: Instant,
}

impl RecorderStatus {
    /// Whether the row was never sent to this recorder, or it has gone on to later rows without it.
    fn has_missed(&self, row: &SentRow) -> bool {
        let sequence = row.sequence_for(&self.receipt);
        sequence == NOT_SENT || self.receipt.stored.start > sequence
    }

    /// Whether a recent receipt shows that the recorder is not working on the row.
    fn is_done_without(&self, row: &SentRow, now: Instant) -> bool {
        let is_recent = now.duration_since(self.heard_at) < RECEIPT_MAX_AGE;
        is_recent && (self.receipt.is_idle || self.has_missed(row))
    }
}

#[derive(Debug)]
pub(super) struct TableDelivery {
    /// Rows before this position are not to be written.
    next: u64,
    /// Whether the row at `next` has been passed over. So are all later ones then, to keep the
    /// order.
    is_deferred: bool,
    /// The pending rows, the oldest first. It stays empty while rows are owed.
    pending: VecDeque<SentRow>,
    /// The position of the oldest owed row.
    owed_from: Option<u64>,
    /// Rows before this position have been on the bus.
    written: u64,
    /// Whether a recorder has ever sent a receipt for the table, also in an earlier run.
    pub is_recorded: bool,
    /// Whether a recorder keeps it as an event table, whose rows need their arrival numbers.
    pub is_event_table: bool,
    recorders: Vec<RecorderStatus>,
    /// The participants that read the table, whether they are recorders or not.
    readers: Vec<ParticipantId>,
    /// Rows are deferred until then, because a new reader may turn out to be a recorder.
    held_until: Option<Instant>,
    /// The last confirmation, or when the oldest pending row was written.
    progressed_at: Instant,
    rewound_at: Option<Instant>,
}

impl TableDelivery {
    /// Resumes from saved progress, within the positions that the buffer holds. Rows that were
    /// written but not confirmed are owed.
    pub fn new(saved: &TableProgress, buffered: &Range<u64>) -> Self {
        let confirmed = saved.confirmed.clamp(buffered.start, buffered.end);
        let next = saved.written.clamp(buffered.start, buffered.end);
        Self {
            next,
            is_deferred: false,
            pending: VecDeque::new(),
            owed_from: (confirmed < next).then_some(confirmed),
            written: next,
            is_recorded: saved.is_recorded,
            is_event_table: saved.is_events,
            recorders: Vec::new(),
            readers: Vec::new(),
            held_until: None,
            progressed_at: Instant::now(),
            rewound_at: None,
        }
    }

    /// Returns what the next start needs to resume.
    pub fn progress(&self, scanned: u64) -> TableProgress {
        TableProgress {
            confirmed: self.confirmed(scanned),
            written: self.resumes_at(scanned),
            is_recorded: self.is_recorded,
            is_events: self.is_event_table,
        }
    }

    /// Returns the position before which no row is still to be written.
    pub fn resumes_at(&self, scanned: u64) -> u64 {
        if self.is_deferred { self.next } else { self.next.max(scanned) }
    }

    /// Returns the position before which no row is needed any more.
    pub fn confirmed(&self, scanned: u64) -> u64 {
        let oldest = self.owed_from.or(self.pending.front().map(|sent| sent.position));
        oldest.unwrap_or_else(|| self.resumes_at(scanned))
    }

    pub fn pending_rows(&self) -> usize {
        self.pending.len()
    }

    pub fn owes_rows(&self) -> bool {
        self.owed_from.is_some()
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
        self.add(SentRow { position, local: NOT_SENT, remote: NOT_SENT });
        self.owe_pending_rows();
    }

    fn has_remote_recorder(&self) -> bool {
        self.recorders.iter().any(|recorder| !recorder.receipt.is_local)
    }

    /// Returns whether to write the row at `position` now. If it is due but must wait, it is
    /// deferred.
    pub fn admit(&mut self, position: u64, is_writer_ready: bool) -> bool {
        if position < self.next || self.is_deferred {
            return false;
        }
        if !is_writer_ready || self.must_wait() {
            self.next = position;
            self.is_deferred = true;
            return false;
        }
        true
    }

    fn must_wait(&self) -> bool {
        if self.held_until.is_some() {
            return true;
        }
        // Rows after one that a remote recorder has missed would only have to be written again.
        let has_last_row_missed_dds =
            self.pending.back().is_some_and(|last| last.remote == NOT_SENT);
        has_last_row_missed_dds && self.has_remote_recorder()
    }

    /// Notes a written row, and returns whether it has been on the bus before.
    pub fn add(&mut self, sent: SentRow) -> bool {
        if self.owed_from.is_none() {
            if self.pending.is_empty() {
                self.progressed_at = Instant::now();
            }
            self.pending.push_back(sent);
        }

        // Any position after this row's will do, since the next row's is not known.
        self.next = sent.position + 1;
        let is_resent = sent.position < self.written;
        self.written = self.written.max(self.next);
        is_resent
    }

    /// Takes a recorder's receipt. With several recorders, the first confirmation of a row counts.
    pub fn confirm(&mut self, participant: ParticipantId, receipt: Receipt, now: Instant) {
        while let Some(oldest) = self.pending.front()
            && receipt.stored.contains(&oldest.sequence_for(&receipt))
        {
            self.pending.pop_front();
            self.progressed_at = now;
        }

        self.is_recorded = true;
        self.recorders.retain(|recorder| recorder.participant != participant);
        self.recorders.push(RecorderStatus { participant, receipt, heard_at: now });
        self.is_event_table = self.recorders.iter().any(|recorder| recorder.receipt.is_events);
    }

    /// Notes the participants that read the table, and forgets the recorders that no longer do.
    pub fn set_readers(
        &mut self,
        readers: Vec<ParticipantId>,
        domain_has_recorders: bool,
        now: Instant,
    ) {
        let had_recorder = !self.recorders.is_empty();
        self.recorders.retain(|recorder| readers.contains(&recorder.participant));

        if self.recorders.is_empty() {
            // Only its first receipt shows that a reader is a recorder.
            let has_new_reader = readers.iter().any(|reader| !self.readers.contains(reader));
            if has_new_reader && domain_has_recorders {
                self.held_until = Some(now + NEW_READER_DELAY);
            }

            let may_get_receipt =
                domain_has_recorders && !readers.is_empty() && !self.is_stalled(now);
            if had_recorder || !may_get_receipt {
                self.owe_pending_rows();
            }
        }
        self.readers = readers;
    }

    fn is_stalled(&self, now: Instant) -> bool {
        !self.pending.is_empty() && now.duration_since(self.progressed_at) >= STALL_TIMEOUT
    }

    /// Stops waiting for receipts if they have stalled.
    pub fn give_up_if_stalled(&mut self, now: Instant) {
        if self.is_stalled(now) {
            self.owe_pending_rows();
            self.recorders.clear();
        }
    }

    /// Stops waiting for receipts of the pending rows, which a rewind will write again.
    fn owe_pending_rows(&mut self) {
        if let Some(oldest) = self.pending.front() {
            self.owed_from = Some(oldest.position);
            self.pending = VecDeque::new();
        }
    }

    /// Whether no recorder will confirm the oldest pending row.
    fn is_oldest_missed(&self, now: Instant) -> bool {
        let Some(oldest) = self.pending.front() else { return false };
        if self.recorders.is_empty() {
            return false;
        }
        if self.recorders.iter().all(|recorder| recorder.has_missed(oldest)) {
            return true;
        }
        // A recorder that is merely slow or blocked is waited for, however long it takes.
        self.is_stalled(now)
            && self.recorders.iter().any(|recorder| recorder.is_done_without(oldest, now))
    }

    /// Acts on timeouts and receipts. Returns the position from which the buffer must be read
    /// again, for a rewind or for deferred rows.
    pub fn review(&mut self, now: Instant) -> Option<u64> {
        if self.held_until.is_some_and(|until| now >= until) {
            self.held_until = None;
        }

        let may_rewind =
            self.rewound_at.is_none_or(|last| now.duration_since(last) >= MIN_REWIND_INTERVAL);
        if may_rewind && self.is_oldest_missed(now) {
            self.owe_pending_rows();
        }

        let is_recorder_reading =
            self.recorders.iter().any(|recorder| self.readers.contains(&recorder.participant));
        if is_recorder_reading {
            self.held_until = None;
            if let Some(owed_from) = self.owed_from.take() {
                self.next = owed_from;
                self.is_deferred = false;
                self.rewound_at = Some(now);
                return Some(owed_from);
            }
        }

        if self.is_deferred && !self.must_wait() {
            self.is_deferred = false;
            return Some(self.next);
        }
        None
    }

    /// Gives up the rows before `position`.
    pub fn drop_before(&mut self, position: u64, scanned: u64) {
        if self.confirmed(scanned) >= position {
            return;
        }
        self.pending.retain(|sent| sent.position >= position);
        self.owed_from = self.owed_from.map(|owed_from| owed_from.max(position));
        self.next = self.next.max(position);
    }
}

#[cfg(test)]
mod tests {
    use tidewire_idl::Guid;

    use super::*;

    const RECORDER: ParticipantId = [1; 12];

    fn receipt(stored: Range<u64>, is_idle: bool) -> Receipt {
        Receipt { writer: Guid([7; 16]), stored, is_local: true, is_idle, is_events: false }
    }

    /// It has written rows 1 to 3 at the positions 10, 20 and 30.
    fn table(now: Instant) -> TableDelivery {
        let mut table = TableDelivery::new(&TableProgress::default(), &(0..40));
        table.set_readers(vec![RECORDER], true, now);
        table.confirm(RECORDER, receipt(0..0, true), now);
        assert_eq!(table.review(now), None);
        for local in 1..=3 {
            assert!(table.admit(10 * local, true));
            table.add(SentRow { position: 10 * local, local, remote: 0 });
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
        assert!(!table.admit(10, true) && table.admit(20, true));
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
        let mut table = TableDelivery::new(&before.progress(40), &(0..50));
        table.set_readers(Vec::new(), false, now);
        assert_eq!((table.review(now), table.admit(20, true)), (None, false));
        table.set_readers(vec![RECORDER], true, now);
        assert!(!table.admit(40, true), "the new reader may be a recorder");
        table.confirm(RECORDER, receipt(0..0, true), now);
        assert_eq!((table.review(now), table.admit(20, true)), (Some(20), true));
    }
}
