//! Compares the sample counts of writers and readers.
//!
//! Samples "between live endpoints" run from the first one that a reader took from a writer to the
//! last one written, with both alive at the audit. A RELIABLE reader receives each of them once and
//! in order, except:
//! - over DDS, those whose write failed with [`WriteError::Timeout`], and a few samples
//!   of 1 MiB, which `lost` counts and the runner limits (`docs/concepts/dds.md`);
//! - on shared memory, those that found the reader's queue full for `max_blocking_time` because it
//!   was not running: `lost` counts them.
//!
//! [`WriteError::Timeout`]: tidewire_bus::WriteError::Timeout

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{ReaderStats, RefusedWrite, Track, WriterStats};
use crate::topics::{EVENT_DEPTH, MAX_BLOCKING, SampleForm, Topic};

/// Time a write may take on top of each transport's blocking time: encoding, copying, and
/// scheduling on a loaded machine. Pauses of the whole process do not count.
const MARGIN: Duration = Duration::from_secs(1);

/// The state of one process at an audit.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub name: String,
    pub pid: u32,
    /// Whether it is on shared memory.
    pub shm: bool,
    /// Whether it is on DDS.
    pub dds: bool,
    /// Whether it was stopped or started since the last audit.
    pub disturbed: bool,
    /// The node's longest pause since the last audit.
    pub frozen: Duration,
    /// What it wrote.
    pub written: Vec<WriterStats>,
    /// What it read.
    pub read: Vec<ReaderStats>,
}

impl Snapshot {
    fn shares_transport_with(&self, other: &Self) -> bool {
        (self.shm && other.shm) || (self.dds && other.dds)
    }
}

/// A writer and a reader of one topic that reach each other, with their processes.
#[derive(Clone, Copy)]
struct EndpointPair<'a> {
    topic: &'a Topic,
    writer: &'a Snapshot,
    written: &'a WriterStats,
    reader: &'a Snapshot,
    read: &'a ReaderStats,
}

/// State that is carried from one audit to the next.
#[derive(Debug, Default)]
pub struct Audit {
    /// Each writer's timed-out samples, by GUID.
    refused: BTreeMap<String, Refusals>,
    /// Total of timed-out writes.
    refused_total: u64,
    /// Samples that readers miss because the write timed out, by process id and topic.
    excused: BTreeMap<(u32, usize), u64>,
    /// Writer-reader pairs compared.
    pub pairs: u64,
    /// Large samples that DDS readers lost between live endpoints.
    pub given_up: u64,
    /// Describes where those samples were lost.
    pub gaps: Vec<String>,
}

/// The samples of one writer whose write timed out.
#[derive(Debug, Default)]
struct Refusals {
    /// Whether the writer is on shared memory.
    shm: bool,
    counters: BTreeSet<u64>,
}

impl Audit {
    pub fn record_refused(&mut self, write: RefusedWrite) {
        self.refused_total += 1;
        let refusals = self.refused.entry(write.writer).or_default();
        refusals.shm = write.shm;
        refusals.counters.insert(write.counter);
    }

    /// Total of timed-out writes.
    pub fn refused(&self) -> u64 {
        self.refused_total
    }

    /// Returns a message for each mismatch.
    pub fn check(&mut self, topics: &[Topic], snapshots: &[Snapshot]) -> Vec<String> {
        let mut failures = Vec::new();
        let mut writers = BTreeMap::new();
        for snapshot in snapshots {
            for stats in &snapshot.written {
                writers.insert(stats.writer.as_str(), (snapshot, stats));
                failures.extend(Self::check_stall(topics, snapshot, stats));
            }
        }

        for reader in snapshots {
            for read in &reader.read {
                let topic = &topics[read.topic];
                self.check_reader(topic, reader, read, &mut failures);

                for &(writer, written) in writers.values() {
                    if written.topic != read.topic || !writer.shares_transport_with(reader) {
                        continue;
                    }
                    self.pairs += 1;
                    let route = format!("{}: {} to {}", topic.name, writer.name, reader.name);
                    let pair = EndpointPair { topic, writer, written, reader, read };
                    for failure in self.check_pair(pair) {
                        failures.push(format!("{route}: {failure}"));
                    }
                }
            }
        }
        failures
    }

    /// Forgets all writers but these; the others have exited.
    pub fn retain_writers(&mut self, writers: &BTreeSet<String>) {
        self.refused.retain(|writer, _| writers.contains(writer));
    }

    /// Whether the write of this sample timed out.
    pub fn is_refused(&self, writer: &str, counter: u64) -> bool {
        self.refused.get(writer).is_some_and(|refused| refused.counters.contains(&counter))
    }

    /// A write ends within `max_blocking_time`, counted once for each transport it waits on.
    fn check_stall(topics: &[Topic], snapshot: &Snapshot, stats: &WriterStats) -> Option<String> {
        let topic = &topics[stats.topic];
        let waits = u32::from(snapshot.shm) + u32::from(snapshot.dds);
        let limit = if topic.is_reliable() { waits * MAX_BLOCKING + MARGIN } else { MARGIN };
        let stall = Duration::from_nanos(stats.stall_ns);
        (stall > limit).then(|| {
            format!(
                "{}: a write of {} took {stall:?}, the limit is {limit:?}",
                topic.name, snapshot.name
            )
        })
    }

    /// Checks the invariants of a reader that hold for any writer.
    fn check_reader(
        &mut self,
        topic: &Topic,
        snapshot: &Snapshot,
        stats: &ReaderStats,
        failures: &mut Vec<String>,
    ) {
        let place = format!("{}: {}", topic.name, snapshot.name);
        if stats.corrupt > 0 {
            failures.push(format!("{place}: {} samples were corrupt", stats.corrupt));
        }
        for (writer, track) in &stats.tracks {
            if track.repeats > 0 {
                failures.push(format!(
                    "{place}: {} samples of {writer} came twice or late",
                    track.repeats
                ));
            }
        }
        if !topic.is_stream() {
            return;
        }

        // Each missing sample must be counted as lost, or be excused by a write that timed out.
        let excused = self.excused.entry((snapshot.pid, stats.topic)).or_default();
        for (writer, track) in &stats.tracks {
            // A write that times out on shared memory still uses a sequence number, so `lost`
            // counts it.
            if let Some(refused) = self.refused.get(writer)
                && !(snapshot.shm && refused.shm)
            {
                let counters = track.missing().filter(|counter| refused.counters.contains(counter));
                *excused += counters.count() as u64;
            }
        }
        if stats.missing != stats.lost + *excused {
            failures.push(format!(
                "{place}: {} samples are missing, the reader says {} are lost and writers were refused {excused}",
                stats.missing, stats.lost
            ));
        }
    }

    /// Checks that the reader has what the writer wrote.
    fn check_pair(&mut self, pair: EndpointPair<'_>) -> Vec<String> {
        let EndpointPair { topic, written, read, .. } = pair;
        if written.last == 0 {
            return vec!["nothing was written".to_owned()];
        }
        if !topic.is_stream() {
            return Self::check_last_values(written, read);
        }
        let Some(track) = read.tracks.get(&written.writer) else {
            return vec!["no sample ever came".to_owned()];
        };
        if !topic.is_reliable() {
            return Vec::new();
        }

        let mut failures = Vec::new();
        if track.last != written.last {
            failures
                .push(format!("{} is the last sample that came of {}", track.last, written.last));
        }
        failures.extend(self.check_gaps(pair, track));

        let history_start = written.last.saturating_sub(u64::from(EVENT_DEPTH) - 1).max(1);
        if topic.is_durable() && track.first > history_start {
            failures.push(format!(
                "a late joiner's history begins at {}, {} at the latest",
                track.first, history_start
            ));
        }
        failures
    }

    fn check_last_values(written: &WriterStats, read: &ReaderStats) -> Vec<String> {
        let mut failures = Vec::new();
        for (point, value) in &written.values {
            let seen = read.values.get(point);
            if seen != Some(value) {
                failures.push(format!("`{point}` was last {value}, and is {seen:?} to the reader"));
            }
        }
        failures
    }

    /// Reports the missing samples that no exception in the module's comment covers.
    fn check_gaps(&mut self, pair: EndpointPair<'_>, track: &Track) -> Option<String> {
        let EndpointPair { topic, writer, written, reader, .. } = pair;
        let by_shm = writer.shm && reader.shm;
        let paused = reader.disturbed || reader.frozen >= MAX_BLOCKING;
        let is_explained =
            |counter| if by_shm { paused } else { self.is_refused(&written.writer, counter) };

        let unexplained: Vec<u64> =
            track.missing().filter(|&counter| !is_explained(counter)).collect();
        let first = unexplained.first()?;
        let last = unexplained.last()?;
        let count = unexplained.len();
        if by_shm || topic.form != SampleForm::Large {
            return Some(format!("{count} samples between {first} and {last} never came"));
        }

        // Large samples over DDS fail the run only if their total exceeds the runner's limit.
        self.given_up += count as u64;
        self.gaps.push(format!(
            "{count} of {first} to {last} of {} that {} was to have{}",
            writer.name,
            reader.name,
            if paused { ", which was stopped" } else { "" }
        ));
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::topics::topics;

    #[derive(PartialEq)]
    enum Via {
        Shm,
        Dds,
    }

    /// The reader's index in the result of `snapshots`.
    const READER: usize = 1;

    // Indices into `topics()`.
    const PLAIN: usize = 0;
    const LARGE: usize = 4;
    const EVENT: usize = 5;
    const STATE: usize = 6;

    fn track(numbers: impl IntoIterator<Item = u64>) -> Track {
        let mut track = Track::default();
        for number in numbers {
            track.see(number);
        }
        track
    }

    fn written_up_to(topic: usize, last: u64) -> WriterStats {
        WriterStats { topic, writer: "w".into(), last, ..WriterStats::default() }
    }

    fn read(topic: usize, track: Track) -> ReaderStats {
        let missing = track.missing().count() as u64;
        let tracks = [("w".to_owned(), track)].into();
        ReaderStats { topic, missing, tracks, ..ReaderStats::default() }
    }

    fn snapshots(via: Via, written: WriterStats, read: ReaderStats) -> [Snapshot; 2] {
        let shm = via == Via::Shm;
        let writer = Snapshot {
            name: "writer".into(),
            shm,
            dds: !shm,
            written: vec![written],
            ..Snapshot::default()
        };
        let reader = Snapshot {
            name: "reader".into(),
            shm,
            dds: !shm,
            read: vec![read],
            ..Snapshot::default()
        };
        [writer, reader]
    }

    #[track_caller]
    fn assert_failures(audit: &mut Audit, snapshots: &[Snapshot], expected: &[&str]) {
        let failures = audit.check(&topics(), snapshots);
        assert_eq!(failures.len(), expected.len(), "{failures:?}");
        for (failure, part) in failures.iter().zip(expected) {
            assert!(failure.contains(part), "`{failure}` lacks `{part}`");
        }
    }

    #[test]
    fn complete_counts_match() {
        let mut audit = Audit::default();
        assert_failures(
            &mut audit,
            &snapshots(Via::Shm, written_up_to(PLAIN, 9), read(PLAIN, track(4..=9))),
            &[],
        );
        assert_eq!(audit.pairs, 1);
    }

    #[test]
    fn missing_duplicate_and_corrupt_samples_are_found() {
        let mut audit = Audit::default();
        let mut check = |read: ReaderStats, expected: &[&str]| {
            assert_failures(
                &mut audit,
                &snapshots(Via::Shm, written_up_to(PLAIN, 9), read),
                expected,
            );
        };
        check(read(PLAIN, track(4..=8)), &["8 is the last"]);
        check(
            ReaderStats { lost: 1, ..read(PLAIN, track([4, 5, 7, 8, 9])) },
            &["between 6 and 6 never"],
        );
        check(read(PLAIN, track([4, 5, 7, 8, 9])), &["1 samples are missing", "never came"]);
        check(ReaderStats { lost: 2, ..read(PLAIN, track(4..=9)) }, &["0 samples are missing"]);
        check(read(PLAIN, track([8, 9, 9])), &["came twice"]);
        check(ReaderStats { corrupt: 1, ..read(PLAIN, track(4..=9)) }, &["were corrupt"]);
        check(ReaderStats { topic: PLAIN, ..ReaderStats::default() }, &["no sample ever"]);
    }

    #[test]
    fn a_stopped_reader_may_lose_what_it_counts() {
        let gap = || ReaderStats { lost: 1, ..read(PLAIN, track([4, 5, 7, 8, 9])) };
        let mut stopped = snapshots(Via::Shm, written_up_to(PLAIN, 9), gap());
        stopped[READER].disturbed = true;
        assert_failures(&mut Audit::default(), &stopped, &[]);
        let mut asleep = snapshots(Via::Shm, written_up_to(PLAIN, 9), gap());
        asleep[READER].frozen = MAX_BLOCKING;
        assert_failures(&mut Audit::default(), &asleep, &[]);
        let mut silent =
            snapshots(Via::Shm, written_up_to(PLAIN, 9), ReaderStats { lost: 0, ..gap() });
        silent[READER].disturbed = true;
        assert_failures(&mut Audit::default(), &silent, &["the reader says 0"]);
    }

    #[test]
    fn over_dds_what_is_missing_was_refused_or_is_counted() {
        let gap = || read(PLAIN, track([4, 5, 7, 8, 9]));
        let mut audit = Audit::default();
        audit.record_refused(RefusedWrite { writer: "w".into(), shm: false, counter: 6 });
        assert_failures(&mut audit, &snapshots(Via::Dds, written_up_to(PLAIN, 9), gap()), &[]);
        assert_eq!(audit.given_up, 0);
        let lost = snapshots(Via::Dds, written_up_to(PLAIN, 9), ReaderStats { lost: 1, ..gap() });
        assert_failures(&mut Audit::default(), &lost, &["between 6 and 6 never"]);
        let large = ReaderStats { topic: LARGE, lost: 1, ..gap() };
        let mut audit = Audit::default();
        assert_failures(&mut audit, &snapshots(Via::Dds, written_up_to(LARGE, 9), large), &[]);
        assert_eq!((audit.given_up, audit.gaps.len()), (1, 1), "the runner has a limit for these");
        let silent = snapshots(Via::Dds, written_up_to(PLAIN, 9), gap());
        assert_failures(&mut Audit::default(), &silent, &["the reader says 0", "never"]);
    }

    #[test]
    fn histories_values_and_stalls_are_checked() {
        let last = 2 * u64::from(EVENT_DEPTH);
        let late = |first| {
            snapshots(Via::Shm, written_up_to(EVENT, last), read(EVENT, track(first..=last)))
        };
        let due = u64::from(EVENT_DEPTH) + 1;
        assert_failures(&mut Audit::default(), &late(due), &[]);
        assert_failures(&mut Audit::default(), &late(due + 1), &["a late joiner"]);

        let values = |value| BTreeMap::from([("p".to_owned(), value)]);
        let state = |seen| {
            let wrote = WriterStats { values: values(7), ..written_up_to(STATE, 9) };
            snapshots(
                Via::Shm,
                wrote,
                ReaderStats { topic: STATE, values: values(seen), ..ReaderStats::default() },
            )
        };
        assert_failures(&mut Audit::default(), &state(7), &[]);
        assert_failures(&mut Audit::default(), &state(6), &["`p` was last 7"]);

        let slow = |stall_ns| {
            let wrote = WriterStats { stall_ns, ..written_up_to(PLAIN, 9) };
            snapshots(Via::Dds, wrote, read(PLAIN, track(4..=9)))
        };
        let limit = (MAX_BLOCKING + MARGIN).as_nanos() as u64;
        assert_failures(&mut Audit::default(), &slow(limit), &[]);
        assert_failures(&mut Audit::default(), &slow(limit + 1), &["took"]);
    }
}
