//! Crashes a writer of numbered samples at random moments. Every sample that it has acknowledged
//! must be in the recording exactly once.
//!
//! The victim is this test binary itself, started again with a folder in its environment.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::Sample;
use tidewire_skip::{ChildProgram, kill_after};
use tidewire_store::{Store, StoreOptions, StoreReader, TopicMeta, verify};

use crate::common::{fast, lazy, sample, vibration_payload, vibration_topic};

const DIR_VARIABLE: &str = "TIDEWIRE_STORE_VICTIM";
const START_VARIABLE: &str = "TIDEWIRE_STORE_START";

const POINTS: [&str; 3] = ["a", "b", "c"];
const SAMPLE_INTERVAL_NS: i64 = 50_000_000;

fn numbered_sample(number: u64) -> Sample {
    let point = POINTS[number as usize % POINTS.len()];
    sample(point, number as i64 * SAMPLE_INTERVAL_NS, number, &vibration_payload(point, number))
}

/// Appends numbered samples for ever and prints how many are acknowledged.
fn victim() {
    let dir = std::env::var(DIR_VARIABLE).unwrap();
    let start: u64 = std::env::var(START_VARIABLE).unwrap().parse().unwrap();
    let options = StoreOptions { segment_bytes: 64 << 10, ..fast() };
    let store = Store::open(&dir, options).unwrap();
    assert_eq!(store.recovery().problems, []);
    let typed = store.register_topic(&vibration_topic()).unwrap();
    let raw = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    let mut out = std::io::stdout();

    // This holds the journal position and the number of each sample that is not yet reported.
    let mut appended: Vec<(u64, u64)> = Vec::new();
    let mut reported = 0;
    for number in start..u64::MAX {
        let sample = numbered_sample(number);
        let topic = if number % 5 == 0 { raw } else { typed };
        appended.push((store.append(topic, &sample).unwrap(), number));

        let acknowledged = store.acknowledged();
        if acknowledged > reported {
            reported = acknowledged;
            let done = appended.partition_point(|(seq, _)| *seq <= acknowledged);
            if let Some((_, last)) = appended.drain(..done).next_back() {
                // One write bypasses the test harness's capture, and leaves no half line.
                out.write_all(format!("acknowledged {last}\n").as_bytes()).unwrap();
                out.flush().unwrap();
            }
        }
        if number % 64 == 0 {
            std::thread::sleep(Duration::from_micros(200));
        }
    }
}

/// Runs the victim from number `from` for `life`, and returns the last number that it reported as
/// acknowledged.
fn run_and_kill(program: &ChildProgram, dir: &Path, from: u64, life: Duration) -> Option<u64> {
    let mut victim = program.command();
    victim.env(DIR_VARIABLE, dir).env(START_VARIABLE, from.to_string());
    let lines = kill_after(&mut victim, life);
    lines.iter().rev().find_map(|line| Some(line.rsplit_once("acknowledged ")?.1.parse().unwrap()))
}

/// Returns the numbers of all samples in time order, and checks that each sample is intact.
fn read_numbers(dir: &Path) -> Vec<u64> {
    let reader = StoreReader::open(dir).unwrap();
    assert_eq!(reader.problems(), []);
    let all_topics: &[&str] = &[];
    let samples = reader.merged(all_topics, None, None).unwrap();

    let mut numbers = Vec::new();
    for entry in samples {
        let (_, sample) = entry.unwrap();
        let number = sample.info.sequence;
        assert_eq!(&*sample.info.point, POINTS[number as usize % POINTS.len()]);
        assert_eq!(sample.info.source_time, number as i64 * SAMPLE_INTERVAL_NS);
        assert_eq!(sample.payload, vibration_payload(&sample.info.point, number));
        numbers.push(number);
    }
    numbers
}

#[test]
fn killed_at_random_moments_nothing_acknowledged_is_lost_or_duplicated() {
    let program = ChildProgram::new(victim);
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(0x7469_6465);
    let mut next = 0;
    // All numbers of earlier rounds that must be there for good.
    let mut kept: BTreeSet<u64> = BTreeSet::new();

    // On few cores a victim may be killed before it prints anything. Then there are more rounds.
    for round in 0..40 {
        if round >= 10 && next > 100 {
            break;
        }
        let life = Duration::from_millis(random.random_range(5..400));
        let acknowledged = run_and_kill(&program, dir.path(), next, life);
        if !dir.path().join("tidewire.json").exists() {
            // The victim died before it had created the recording.
            continue;
        }

        let report = verify(dir.path(), |_| {}).unwrap();
        assert_eq!(report.problems, [], "round {round}");
        // Before recovery: a reader alone must already see all of it.
        let found = read_numbers(dir.path());
        let distinct: BTreeSet<u64> = found.iter().copied().collect();
        assert_eq!(distinct.len(), found.len(), "doubled in round {round}");
        if let Some(last) = acknowledged {
            kept.extend(next..=last);
        }
        let lost: Vec<_> = kept.difference(&distinct).take(5).collect();
        assert!(lost.is_empty(), "round {round} lost {lost:?}, acknowledged {acknowledged:?}");
        assert_eq!(report.samples(), distinct.len() as u64);

        // What was seen once stays, acknowledged or not.
        kept = distinct;
        next = kept.last().map_or(0, |last| last + 1);
    }
    assert!(next > 100, "the victim lived long enough to say something");

    // A recovery moves exactly these samples from the journal into files.
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems, []);
    store.close().unwrap();
    let found = read_numbers(dir.path());
    assert_eq!(found.iter().copied().collect::<BTreeSet<_>>(), kept);
    assert_eq!(found.len(), kept.len());
    let report = verify(dir.path(), |_| {}).unwrap();
    assert_eq!((report.problems.len(), report.journal_samples), (0, 0));
}

#[test]
fn abandoned_in_process_at_every_stage_nothing_is_lost_or_duplicated() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = StdRng::seed_from_u64(42);
    let mut written = 0u64;
    for round in 0..30 {
        let options = if round % 2 == 0 { fast() } else { lazy() };
        let store = Store::open(dir.path(), options).unwrap();
        assert_eq!(store.recovery().problems, []);
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let until = written + random.random_range(0..300);
        for number in written..until {
            store.append(topic, &numbered_sample(number)).unwrap();
        }
        store.sync().unwrap();
        written = until;

        if random.random_bool(0.3) {
            store.seal().unwrap();
        }
        if random.random_bool(0.2) {
            store.close().unwrap();
        } else {
            store.abandon();
        }

        let found = read_numbers(dir.path());
        assert!(found.iter().copied().eq(0..written), "round {round}");
        assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    }
}
