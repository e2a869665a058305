//! Deduplicates the live samples and the resent history of durable writers on shared memory.
//!
//! When a reader joins, a writer resends its history to *all* readers, with the original sequence
//! numbers and a flag on the first sample. So a reader may see the tail of a history for an earlier
//! reader, then its own, and then those for later readers. It must deliver each sample once.
//!
//! A *generation* counts the changes of the endpoints on this host. Each live sample carries the
//! one in which its writer last looked for readers, which shows whether it knew this reader.

use std::collections::HashMap;

use tidewire_idl::Guid;
use tidewire_transport::{PruneThreshold, SampleMeta};

/// After this many generations every writer has found the reader, and the generation in samples may
/// have wrapped.
const MAX_GENERATION_DISTANCE: u64 = 1 << 20;

/// What the reader has seen of each durable writer on shared memory.
pub(crate) struct Deduplicator {
    writers: HashMap<Guid, WriterTrack>,
    /// Whether the start of a history is certain to arrive. BEST_EFFORT readers lose the oldest
    /// samples.
    reliable: bool,
    /// The generation from which writers find this reader.
    joined: u64,
    prune: PruneThreshold,
}

#[derive(Default)]
struct WriterTrack {
    /// The sequence number of the first delivered live sample. History lies before it.
    first_live: Option<u64>,
    last_live: u64,
    /// Whether a live sample was sent after the writer had found this reader, and so after this
    /// reader's history.
    writer_knows_reader: bool,
    /// Whether a history has arrived from its first sample on.
    history_started: bool,
    /// History arrives in order, so nothing up to this number is new.
    last_history: u64,
    /// Whether all further history is for other readers.
    history_over: bool,
}

impl WriterTrack {
    fn accept_history(&mut self, meta: &SampleMeta, reliable: bool) -> bool {
        if meta.starts_history() {
            // This reader's history preceded the live samples, so this one is another reader's.
            // What was missed of the former is lost, and must not arrive late.
            let had_history =
                self.writer_knows_reader || self.history_started || self.last_history > 0;
            self.history_over |= had_history && self.first_live.is_some();
            self.history_started = true;
        }
        let is_tail_of_another = reliable && !self.history_started;
        if self.history_over || is_tail_of_another {
            return false;
        }

        let precedes_live = self.first_live.is_none_or(|first| meta.sequence < first);
        let is_new = precedes_live && meta.sequence > self.last_history;
        if is_new {
            self.last_history = meta.sequence;
        }
        is_new
    }

    fn accept_live(&mut self, sequence: u64, reliable: bool) -> bool {
        let is_first = !self.history_started && self.first_live.is_none();
        if reliable && is_first && !self.writer_knows_reader {
            // The sample comes again, in order, with the history.
            return false;
        }

        let is_new = sequence > self.last_live && sequence > self.last_history;
        if is_new {
            self.first_live.get_or_insert(sequence);
            self.last_live = sequence;
        }
        is_new
    }
}

impl Deduplicator {
    pub fn new(reliable: bool, joined: u64) -> Self {
        Self { writers: HashMap::new(), reliable, joined, prune: PruneThreshold::default() }
    }

    /// Records a sample, and returns whether to deliver it. `generation` gives the current one.
    pub fn is_new(&mut self, meta: &SampleMeta, generation: impl FnOnce() -> u64) -> bool {
        let track = self.writers.entry(meta.writer).or_default();
        if meta.is_history() {
            return track.accept_history(meta, self.reliable);
        }
        if !track.writer_knows_reader {
            track.writer_knows_reader = meta.looked_since(self.joined)
                || generation().wrapping_sub(self.joined) >= MAX_GENERATION_DISTANCE;
        }
        track.accept_live(meta.sequence, self.reliable)
    }

    #[inline]
    pub fn needs_pruning(&self) -> bool {
        self.prune.is_exceeded(self.writers.len())
    }

    /// Forgets departed writers, whose samples have all been taken.
    #[cold]
    pub fn forget(&mut self, mut still_exists: impl FnMut(Guid) -> bool) {
        self.writers.retain(|writer, _| still_exists(*writer));
        self.prune.reset(self.writers.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_transport::{HISTORY, HISTORY_START};

    #[test]
    fn history_and_live_samples_come_once_in_any_interleaving() {
        let mut dedup = Deduplicator::new(true, 0);
        let mut see = |sequence, flags| {
            dedup.is_new(&SampleMeta { sequence, flags, ..SampleMeta::default() }, || 9)
        };
        assert!(!see(7, HISTORY), "of a history that began before we came");
        assert!(see(3, HISTORY | HISTORY_START));
        assert!(see(10, 0), "a live sample slipped in between");
        assert!(see(7, HISTORY), "the rest of the history");
        assert!(!see(10, HISTORY), "repeated, but seen live");
        assert!(see(11, 0));
        for sequence in [3, 7, 10, 11] {
            assert!(!see(sequence, HISTORY), "sent again for another late joiner");
        }
        assert!(!see(11, 0));
    }

    #[test]
    fn what_was_missed_of_a_history_does_not_come_late_with_that_of_another() {
        for reliable in [true, false] {
            let mut dedup = Deduplicator::new(reliable, 0);
            let mut see = |sequence, flags| {
                dedup.is_new(&SampleMeta { sequence, flags, ..SampleMeta::default() }, || 9)
            };
            assert!(see(3, HISTORY | HISTORY_START) && see(4, HISTORY));
            // Stopped, it missed 5 to 9.
            assert!(see(10, 0));
            let again = [(3, HISTORY | HISTORY_START), (4, HISTORY), (5, HISTORY), (9, HISTORY)];
            for (sequence, flags) in again {
                assert!(!see(sequence, flags), "{sequence}");
            }
            assert!(see(11, 0));
        }
    }

    #[test]
    fn what_is_sent_before_the_writer_knows_of_us_comes_with_the_history() {
        let mut dedup = Deduplicator::new(true, 8);
        let mut see = |sequence, flags| {
            dedup.is_new(&SampleMeta { sequence, flags, ..SampleMeta::default() }, || 9)
        };
        assert!(!see(6, SampleMeta::looked(7)));
        assert!(see(5, HISTORY | HISTORY_START) && see(6, HISTORY) && !see(6, HISTORY));
        assert!(see(7, SampleMeta::looked(7)), "the history came all the same");
        // Without a history there is nothing to wait for.
        let mut dedup = Deduplicator::new(true, 8);
        let mut see = |generation| {
            let flags = SampleMeta::looked(generation);
            dedup.is_new(&SampleMeta { sequence: generation, flags, ..SampleMeta::default() }, || 9)
        };
        assert!(!see(7) && see(8) && see(9));
        // A reader so old that the generation in samples has wrapped.
        let mut dedup = Deduplicator::new(true, 8);
        let new = SampleMeta {
            sequence: 1,
            flags: SampleMeta::looked((1 << 23) + 9),
            ..SampleMeta::default()
        };
        assert!(!new.looked_since(8) && dedup.is_new(&new, || (1 << 23) + 9));
    }

    #[test]
    fn best_effort_readers_take_what_is_left_of_a_history() {
        let mut dedup = Deduplicator::new(false, 0);
        let mut see = |sequence| {
            dedup.is_new(&SampleMeta { sequence, flags: HISTORY, ..SampleMeta::default() }, || 9)
        };
        assert!(see(7) && see(9) && !see(7));
    }

    #[test]
    fn best_effort_readers_take_their_history_after_a_sample_sent_before_the_writer_knew_of_them() {
        let mut dedup = Deduplicator::new(false, 8);
        let mut see = |sequence, flags| {
            dedup.is_new(&SampleMeta { sequence, flags, ..SampleMeta::default() }, || 9)
        };
        assert!(see(6, SampleMeta::looked(7)), "they do not wait for it to come again");
        assert!(see(4, HISTORY | HISTORY_START) && see(5, HISTORY) && !see(6, HISTORY));
        assert!(see(7, SampleMeta::looked(8)));
        assert!(!see(3, HISTORY | HISTORY_START) && !see(5, HISTORY), "another's");
    }

    #[test]
    fn writers_that_are_gone_are_forgotten_when_there_are_many() {
        let mut dedup = Deduplicator::new(true, 0);
        let guid = |n: u16| {
            let mut guid = [0; 16];
            guid[..2].copy_from_slice(&n.to_be_bytes());
            Guid(guid)
        };
        for n in 0..10_000 {
            dedup.is_new(&SampleMeta { writer: guid(n), sequence: 1, ..Default::default() }, || 9);
            if dedup.needs_pruning() {
                dedup.forget(|writer| writer == guid(0));
            }
            assert!(dedup.writers.len() <= 257, "{}", dedup.writers.len());
        }
        let again = SampleMeta { writer: guid(0), sequence: 1, ..Default::default() };
        assert!(!dedup.is_new(&again, || 9), "it is there still");
    }
}
