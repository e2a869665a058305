//! Tells the writers of rows which of their samples are on disk.
//!
//! A *receipt* names a writer's latest *run*: consecutive sequence numbers whose samples are all on
//! disk, or rejected for good. A lost sample starts a new run, so a receipt never covers a gap.
//!
//! Two kinds of numbers meet here. A `sequence` is a writer's number for its sample. A `seq` is a
//! position in the store's journal, which is synced in order.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use tidewire_bus::receipts::{Receipt, ReceiptWriter};
use tidewire_bus::{BusError, EndpointInfo, Participant};
use tidewire_idl::{Guid, InstanceState, SampleInfo};

/// Receipts travel BEST_EFFORT, so they are repeated at this interval even without a change.
const REPEAT_INTERVAL: Duration = Duration::from_millis(250);

/// A message is sent once it has this many receipts.
const RECEIPTS_PER_MESSAGE: usize = 32;

/// What is stored of each writer of one topic.
#[derive(Default)]
pub(crate) struct TopicReceipts {
    writers: Vec<WriterProgress>,
    /// The final receipts of runs that a gap has ended. Each is sent once.
    superseded: Vec<Receipt>,
    /// Whether there is news since the receipts were last collected.
    has_changed: bool,
    /// Whether the rows go to an event table, so that writers should number them.
    is_event_table: bool,
}

struct WriterProgress {
    guid: Guid,
    /// Whether the writer is read through shared memory, which numbers samples differently from
    /// DDS. It is `None` until discovery has shown the writer.
    is_local: Option<bool>,
    unsynced: VecDeque<UnsyncedRun>,
    /// The latest run that is on disk.
    stored: Range<u64>,
}

/// Samples that are on disk once the journal is synced up to `seq`.
struct UnsyncedRun {
    sequences: Range<u64>,
    seq: u64,
}

impl WriterProgress {
    fn new(guid: Guid) -> Self {
        Self { guid, is_local: None, unsynced: VecDeque::new(), stored: 0..0 }
    }

    /// Returns `None` until discovery has shown the writer.
    fn receipt(&self, is_topic_idle: bool, is_event_table: bool) -> Option<Receipt> {
        Some(Receipt {
            writer: self.guid,
            stored: self.stored.clone(),
            is_local: self.is_local?,
            is_idle: is_topic_idle && self.unsynced.is_empty(),
            is_events: is_event_table,
        })
    }
}

impl TopicReceipts {
    /// Finds a writer, or adds it.
    fn writer(&mut self, guid: Guid) -> &mut WriterProgress {
        let index = match self.writers.iter().rposition(|writer| writer.guid == guid) {
            Some(index) => index,
            None => {
                self.writers.push(WriterProgress::new(guid));
                self.writers.len() - 1
            }
        };
        &mut self.writers[index]
    }

    /// Notes the writers that the recorder reads now, and forgets all others.
    pub fn set_writers(&mut self, present: &[&EndpointInfo], is_event_table: bool) {
        self.is_event_table = is_event_table;
        for writer in present {
            let progress = self.writer(writer.guid);
            let is_newly_discovered = progress.is_local.is_none();
            progress.is_local = Some(writer.local);
            self.has_changed |= is_newly_discovered;
        }
        self.writers.retain(|known| present.iter().any(|writer| writer.guid == known.guid));
    }

    /// Notes a sample that is on disk once the journal is synced up to `seq`.
    pub fn add(&mut self, sample: &SampleInfo, seq: u64) {
        // Readers generate some disposes and unregisters themselves, without a sequence number.
        if sample.state != InstanceState::Alive {
            return;
        }

        let sequences = sample.sequence..sample.sequence.saturating_add(1);
        let unsynced = &mut self.writer(sample.writer).unsynced;
        match unsynced.back_mut() {
            Some(run) if run.sequences.end == sequences.start && seq <= run.seq => {
                run.sequences.end = sequences.end;
            }
            _ => unsynced.push_back(UnsyncedRun { sequences, seq }),
        }
    }

    /// Extends the receipts to the samples that the journal has synced.
    pub fn acknowledge(&mut self, synced_seq: u64) {
        for writer in &mut self.writers {
            while let Some(run) = writer.unsynced.pop_front_if(|run| run.seq <= synced_seq) {
                self.has_changed = true;
                if writer.stored.end == run.sequences.start {
                    writer.stored.end = run.sequences.end;
                    continue;
                }

                // A gap ends the stored run, of whose end the writer may not have heard yet.
                if !writer.stored.is_empty() {
                    self.superseded.extend(writer.receipt(false, self.is_event_table));
                }
                writer.stored = run.sequences;
            }
        }
    }

    /// Appends the receipts to `message` if they have changed, or are to be repeated.
    fn collect(&mut self, is_repeat_due: bool, is_idle: bool, message: &mut Vec<Receipt>) {
        if !self.has_changed && !is_repeat_due {
            return;
        }
        self.has_changed = false;

        message.append(&mut self.superseded);
        for writer in &self.writers {
            message.extend(writer.receipt(is_idle, self.is_event_table));
        }
    }
}

/// Sends the receipts of all topics.
pub(crate) struct ReceiptSender {
    writer: ReceiptWriter,
    repeated_at: Instant,
}

impl ReceiptSender {
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        Ok(Self { writer: ReceiptWriter::new(participant)?, repeated_at: Instant::now() })
    }

    /// Sends what is due. Each topic comes with whether it is idle: all its samples have reached
    /// the store.
    pub fn send<'a>(&mut self, topics: impl Iterator<Item = (&'a mut TopicReceipts, bool)>) {
        let is_repeat_due = self.repeated_at.elapsed() >= REPEAT_INTERVAL;
        if is_repeat_due {
            self.repeated_at = Instant::now();
        }

        let mut message = Vec::new();
        for (topic, is_idle) in topics {
            topic.collect(is_repeat_due, is_idle, &mut message);
            if message.len() >= RECEIPTS_PER_MESSAGE {
                self.write(&message);
                message.clear();
            }
        }
        if !message.is_empty() {
            self.write(&message);
        }
    }

    fn write(&self, message: &[Receipt]) {
        if let Err(error) = self.writer.write(message) {
            tracing::debug!(%error, "receipts are sent again later");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_covers_only_what_is_synced_and_never_a_gap() {
        let mut topic = TopicReceipts::default();
        let writer = Guid([1; 16]);
        topic.writer(writer).is_local = Some(true);
        for (sequence, seq) in [(3, 10), (4, 10), (5, 11), (8, 12)] {
            let info = SampleInfo {
                source_time: 0,
                reception_time: 0,
                writer,
                sequence,
                key: Default::default(),
                state: InstanceState::Alive,
                point: "".into(),
            };
            topic.add(&info, seq);
        }
        let mut after = |acknowledged| {
            let mut receipts = Vec::new();
            topic.acknowledge(acknowledged);
            topic.collect(true, true, &mut receipts);
            receipts
                .into_iter()
                .map(|receipt| (receipt.stored, receipt.is_idle))
                .collect::<Vec<_>>()
        };
        assert_eq!(after(9), [(0..0, false)]);
        assert_eq!(after(10), [(3..5, false)]);
        assert_eq!(after(12), [(3..6, false), (8..9, true)]);
    }
}
