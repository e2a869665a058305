//! Compares the sample counts of writers and readers.
//!
//! Samples "between live endpoints" run from the first one that a reader took from a writer to the last one written, with both
//! alive at the audit. A RELIABLE reader receives each of them once and in order, except:
//! - over DDS, those whose write failed with [`WriteError::Timeout`], and a few samples
//!   of 1 MiB, which `lost` counts and the runner limits (`docs/concepts/dds.md`);
//! - on shared memory, those that found the reader's queue full for `max_blocking_time` because it
//!   was not running: `lost` counts them.
//!
//! [`WriteError::Timeout`]: tidewire_bus::WriteError::Timeout

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Read, Written};
use crate::topics::{DEPTH, Form, MAX_BLOCKING, Topic};

/// Time a write may take on top of each transport's blocking time: encoding, copying, and scheduling on a loaded machine. Pauses
/// of the whole process do not count.
const MARGIN: Duration = Duration::from_secs(1);

/// The state of one process at an audit.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Its name.
    pub name: String,
    /// Its process id.
    pub pid: u32,
    /// Whether it is on shared memory.
    pub shm: bool,
    /// Whether it is on DDS.
    pub dds: bool,
    /// Whether it was stopped or started since the last audit.
    pub disturbed: bool,
    /// Its longest pause since the last audit.
    pub frozen: Duration,
    /// What it wrote.
    pub written: Vec<Written>,
    /// What it read.
    pub read: Vec<Read>,
}

/// State that is carried from one audit to the next.
#[derive(Debug, Default)]
pub struct Audit {
    /// Each writer's timed-out samples, by GUID.
    refused: BTreeMap<String, Refusals>,
    /// Total of timed-out writes.
    count: u64,
    /// Samples that readers miss because the write timed out, by process id and topic.
    excused: BTreeMap<(u32, usize), u64>,
    /// Writer-reader pairs compared.
    pub pairs: u64,
    /// Large samples that DDS readers lost between live endpoints, and where.
    pub given_up: u64,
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
    /// Records a timed-out write.
    pub fn refuse(&mut self, writer: &str, shm: bool, counter: u64) {
        self.count += 1;
        let refusals = self.refused.entry(writer.to_owned()).or_default();
        refusals.shm = shm;
        refusals.counters.insert(counter);
    }

    /// Total of timed-out writes.
    pub fn refused(&self) -> u64 {
        self.count
    }

    /// Returns a message for each mismatch.
    pub fn check(&mut self, topics: &[Topic], snapshots: &[Snapshot]) -> Vec<String> {
        let mut failures = Vec::new();
        let mut writers = BTreeMap::new();
        for snapshot in snapshots {
            for stats in &snapshot.written {
                writers.insert(stats.writer.as_str(), (snapshot, stats));
                failures.extend(Self::stalled(topics, snapshot, stats));
            }
        }
        for reader in snapshots {
            for stats in &reader.read {
                self.check_reader(&topics[stats.topic], reader, stats, &mut failures);
                let of_topic = writers.values().filter(|(writer, written)| {
                    let meet = writer.shm && reader.shm || writer.dds && reader.dds;
                    meet && written.topic == stats.topic
                });
                for (writer, written) in of_topic {
                    self.pairs += 1;
                    let check_pair =
                        format!("{}: {} to {}", topics[stats.topic].name, writer.name, reader.name);
                    let found =
                        self.check_pair(&topics[stats.topic], (writer, written), (reader, stats));
                    failures.extend(found.into_iter().map(|what| format!("{check_pair}: {what}")));
                }
            }
        }
        failures
    }

    /// Forgets all writers but these; the others have exited.
    pub fn keep(&mut self, writers: &BTreeSet<String>) {
        self.refused.retain(|writer, _| writers.contains(writer));
    }

    /// Whether the write of this sample timed out.
    pub fn is_refused(&self, writer: &str, counter: u64) -> bool {
        self.refused.get(writer).is_some_and(|refused| refused.counters.contains(&counter))
    }

    /// A write ends within `max_blocking_time`, counted once for each transport it waits on.
    fn stalled(topics: &[Topic], snapshot: &Snapshot, stats: &Written) -> Option<String> {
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
        stats: &Read,
        failures: &mut Vec<String>,
    ) {
        let here = format!("{}: {}", topic.name, snapshot.name);
        if stats.corrupt > 0 {
            failures.push(format!("{here}: {} samples were corrupt", stats.corrupt));
        }
        for (writer, track) in &stats.tracks {
            if track.repeats > 0 {
                failures.push(format!(
                    "{here}: {} samples of {writer} came twice or late",
                    track.repeats
                ));
            }
        }
        if !topic.is_stream() {
            return;
        }
        let excused = self.excused.entry((snapshot.pid, stats.topic)).or_default();
        for (writer, track) in &stats.tracks {
            // A write that times out on shared memory still uses a sequence number, so `lost` counts it.
            if let Some(refused) = self.refused.get(writer).filter(|by| !(snapshot.shm && by.shm)) {
                let counters = track.missing().filter(|counter| refused.counters.contains(counter));
                *excused += counters.count() as u64;
            }
        }
        if stats.missing != stats.lost + *excused {
            failures.push(format!(
                "{here}: {} samples are missing, the reader says {} are lost and writers were refused {excused}",
                stats.missing, stats.lost
            ));
        }
    }

    fn check_pair(
        &mut self,
        topic: &Topic,
        (writer, written): (&Snapshot, &Written),
        (reader, read): (&Snapshot, &Read),
    ) -> Vec<String> {
        let mut failures = Vec::new();
        if written.last == 0 {
            return vec!["nothing was written".to_owned()];
        }
        if !topic.is_stream() {
            for (point, value) in &written.values {
                if read.values.get(point) != Some(value) {
                    let seen = read.values.get(point);
                    failures
                        .push(format!("`{point}` was last {value}, and is {seen:?} to the reader"));
                }
            }
            return failures;
        }
        let Some(track) = read.tracks.get(&written.writer) else {
            failures.push("no sample ever came".to_owned());
            return failures;
        };
        if !topic.is_reliable() {
            return failures;
        }
        if track.last != written.last {
            failures
                .push(format!("{} is the last sample that came of {}", track.last, written.last));
        }
        let by_shm = writer.shm && reader.shm;
        let paused = reader.disturbed || reader.frozen >= MAX_BLOCKING;
        let unexplained: Vec<u64> = track
            .missing()
            .filter(
                |counter| {
                    if by_shm { !paused } else { !self.is_refused(&written.writer, *counter) }
                },
            )
            .collect();
        if let (Some(first), Some(last)) = (unexplained.first(), unexplained.last()) {
            let many = unexplained.len();
            if by_shm || topic.form != Form::Large {
                failures.push(format!("{many} samples between {first} and {last} never came"));
            } else {
                self.given_up += many as u64;
                self.gaps.push(format!(
                    "{many} of {first} to {last} of {} that {} was to have{}",
                    writer.name,
                    reader.name,
                    if paused { ", which was stopped" } else { "" }
                ));
            }
        }
        let history = written.last.saturating_sub(u64::from(DEPTH) - 1).max(1);
        if topic.is_durable() && track.first > history {
            failures.push(format!(
                "a late joiner's history begins at {}, {} at the latest",
                track.first, history
            ));
        }
        failures
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stats::Track;
    use crate::topics::topics;

    const PLAIN: usize = 0;
    const LARGE: usize = 4;
    const EVENT: usize = 5;
    const STATE: usize = 6;

    fn track(numbers: impl IntoIterator<Item = u64>) -> Track {
        let mut track = Track::default();
        numbers.into_iter().for_each(|n| {
            track.see(n);
        });
        track
    }

    fn written(topic: usize, last: u64) -> Written {
        Written { topic, writer: "w".into(), last, ..Written::default() }
    }

    fn read(topic: usize, lost: u64, track: Track) -> Read {
        let missing = track.missing().count() as u64;
        let tracks = [("w".to_owned(), track)].into();
        Read { topic, lost, missing, tracks, ..Read::default() }
    }

    fn snapshots(shm: bool, written: Written, read: Read) -> [Snapshot; 2] {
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
    fn finds(audit: &mut Audit, snapshots: &[Snapshot], words: &[&str]) {
        let failures = audit.check(&topics(), snapshots);
        assert_eq!(failures.len(), words.len(), "{failures:?}");
        for (failures, word) in failures.iter().zip(words) {
            assert!(failures.contains(word), "`{failures}` lacks `{word}`");
        }
    }

    #[test]
    fn complete_counts_match() {
        let mut audit = Audit::default();
        finds(&mut audit, &snapshots(true, written(PLAIN, 9), read(PLAIN, 0, track(4..=9))), &[]);
        assert_eq!(audit.pairs, 1);
    }

    #[test]
    fn missing_duplicate_and_corrupt_samples_are_found() {
        let mut audit = Audit::default();
        let mut check = |read: Read, words: &[&str]| {
            finds(&mut audit, &snapshots(true, written(PLAIN, 9), read), words);
        };
        check(read(PLAIN, 0, track(4..=8)), &["8 is the last"]);
        check(read(PLAIN, 1, track([4, 5, 7, 8, 9])), &["between 6 and 6 never"]);
        check(read(PLAIN, 0, track([4, 5, 7, 8, 9])), &["1 samples are missing", "never came"]);
        check(read(PLAIN, 2, track(4..=9)), &["0 samples are missing"]);
        check(read(PLAIN, 0, track([8, 9, 9])), &["came twice"]);
        check(Read { corrupt: 1, ..read(PLAIN, 0, track(4..=9)) }, &["were corrupt"]);
        check(Read { topic: PLAIN, ..Read::default() }, &["no sample ever"]);
    }

    #[test]
    fn a_stopped_reader_may_lose_what_it_counts() {
        let gap = || read(PLAIN, 1, track([4, 5, 7, 8, 9]));
        let mut stopped = snapshots(true, written(PLAIN, 9), gap());
        stopped[1].disturbed = true;
        finds(&mut Audit::default(), &stopped, &[]);
        let mut asleep = snapshots(true, written(PLAIN, 9), gap());
        asleep[1].frozen = MAX_BLOCKING;
        finds(&mut Audit::default(), &asleep, &[]);
        let mut silent = snapshots(true, written(PLAIN, 9), Read { lost: 0, ..gap() });
        silent[1].disturbed = true;
        finds(&mut Audit::default(), &silent, &["the reader says 0"]);
    }

    #[test]
    fn over_dds_what_is_missing_was_refused_or_is_counted() {
        let gap = || read(PLAIN, 0, track([4, 5, 7, 8, 9]));
        let mut audit = Audit::default();
        audit.refuse("w", false, 6);
        finds(&mut audit, &snapshots(false, written(PLAIN, 9), gap()), &[]);
        assert_eq!(audit.given_up, 0);
        let lost = snapshots(false, written(PLAIN, 9), Read { lost: 1, ..gap() });
        finds(&mut Audit::default(), &lost, &["between 6 and 6 never"]);
        let large = Read { topic: LARGE, lost: 1, ..gap() };
        let mut audit = Audit::default();
        finds(&mut audit, &snapshots(false, written(LARGE, 9), large), &[]);
        assert_eq!((audit.given_up, audit.gaps.len()), (1, 1), "the runner has a limit for these");
        let silent = snapshots(false, written(PLAIN, 9), gap());
        finds(&mut Audit::default(), &silent, &["the reader says 0", "never"]);
    }

    #[test]
    fn histories_values_and_stalls_are_checked() {
        let last = 2 * u64::from(DEPTH);
        let late =
            |first| snapshots(true, written(EVENT, last), read(EVENT, 0, track(first..=last)));
        let due = u64::from(DEPTH) + 1;
        finds(&mut Audit::default(), &late(due), &[]);
        finds(&mut Audit::default(), &late(due + 1), &["a late joiner"]);

        let values = |value| BTreeMap::from([("p".to_owned(), value)]);
        let state = |seen| {
            let wrote = Written { values: values(7), ..written(STATE, 9) };
            snapshots(true, wrote, Read { topic: STATE, values: values(seen), ..Read::default() })
        };
        finds(&mut Audit::default(), &state(7), &[]);
        finds(&mut Audit::default(), &state(6), &["`p` was last 7"]);

        let slow = |stall_ns| {
            let wrote = Written { stall_ns, ..written(PLAIN, 9) };
            snapshots(false, wrote, read(PLAIN, 0, track(4..=9)))
        };
        let limit = (MAX_BLOCKING + MARGIN).as_nanos() as u64;
        finds(&mut Audit::default(), &slow(limit), &[]);
        finds(&mut Audit::default(), &slow(limit + 1), &["took"]);
    }
}
