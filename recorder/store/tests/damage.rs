//! Damages the data files and journals of small recordings. Damage must be reported with its file
//! and offset, the rest must stay readable, and nothing may panic.
//!
//! A store appends samples to its *journal*, and later *seals* them into data files, the *parts*.
//! With the options `lazy()` nothing is sealed until a test asks, and `abandon` leaves a store as a
//! kill would. Damage is seen in three ways: by `verify`, by a reader, and by the recovery that
//! runs when a store opens.

use std::fs;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_store::{Scan, Store, StoreError, StoreOptions, StoreReader, TopicMeta, verify};

use crate::common::folder::{copy, parts};
use crate::common::{HOUR, fast, lazy, read_all, sample, vibration_payload, vibration_topic};

/// A sample's record in the journal has this many bytes before its payload.
const RECORD_HEADER_BYTES: u64 = 80;

/// The size of each payload that [`record_journal_only`] writes.
const PAYLOAD_BYTES: usize = 20;

/// Records 800 samples of two points, 400 in each file. The files are an hour apart.
fn record_two_files(dir: &Path) {
    let store = Store::open(dir, fast()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    for number in 0..800u64 {
        let point = ["a", "b"][number as usize % 2];
        let time = (number as i64 / 400) * HOUR + number as i64;
        let payload = vibration_payload(point, number);
        store.append(topic, &sample(point, time, number, &payload)).unwrap();
        if number == 399 {
            store.seal().unwrap();
        }
    }
    store.close().unwrap();
}

/// Leaves one journal segment and no data file, as a kill does, and returns the segment. The
/// payload of each sample repeats its number, so that a test can find it in the file.
fn record_journal_only(dir: &Path, samples: u64) -> PathBuf {
    let store = Store::open(dir, lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    for number in 0..samples {
        let payload = [number as u8; PAYLOAD_BYTES];
        store.append(topic, &sample("p", number as i64, number, &payload)).unwrap();
        if number % 10 == 9 {
            store.sync().unwrap();
        }
    }
    store.sync().unwrap();
    store.abandon();
    only_file(&dir.join("journal"))
}

/// Leaves 800 samples in data files, and 50 more in the journal.
fn record_files_and_journal(dir: &Path) {
    record_two_files(dir);
    let options = StoreOptions { block_bytes: 1 << 20, ..lazy() };
    let store = Store::open(dir, options).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    for number in 0..50u64 {
        let payload = vibration_payload("a", number);
        store.append(topic, &sample("a", number as i64, number, &payload)).unwrap();
    }
    store.sync().unwrap();
    store.abandon();
}

fn only_file(dir: &Path) -> PathBuf {
    let mut files: Vec<PathBuf> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    files.remove(0)
}

/// How many samples a scan could read, and how often it reported damage.
#[derive(Debug, PartialEq)]
struct Scanned {
    samples: usize,
    errors: usize,
}

/// Reads all that [`record_two_files`] has written, and continues after damage.
fn scan(dir: &Path) -> Scanned {
    let reader = StoreReader::open(dir).unwrap();
    let mut samples = 0;
    let mut errors = 0;
    for chunk in reader.scan(&Scan::topic("vibration")).unwrap() {
        match chunk.and_then(|chunk| chunk.samples()) {
            Ok(found) => samples += found.len(),
            Err(StoreError::Damaged { .. }) => errors += 1,
            Err(other) => panic!("{other}"),
        }
    }
    Scanned { samples, errors }
}

#[test]
fn a_truncated_file_is_reported_and_the_others_stay_readable() {
    let dir = tempfile::tempdir().unwrap();
    record_two_files(dir.path());
    assert_eq!(scan(dir.path()), Scanned { samples: 800, errors: 0 });
    let parts = parts(dir.path());
    assert_eq!(parts.len(), 2);
    let part = &parts[1];
    let intact = fs::read(part).unwrap();

    for len in [1, 100, intact.len() / 2, intact.len() - 1] {
        fs::write(part, &intact[..len]).unwrap();

        let report = verify(dir.path(), |_| {}).unwrap();
        assert!(
            report.problems.iter().all(|problem| problem.file == *part),
            "{:?}",
            report.problems
        );
        assert!(!report.is_clean());
        assert!(!report.problems[0].remedy.is_empty());

        assert_eq!(scan(dir.path()), Scanned { samples: 400, errors: 1 }, "cut at {len}");
        let reader = StoreReader::open(dir.path()).unwrap();
        assert_eq!(reader.problems()[0].file, *part);
        let error = reader.require_whole("vibration").unwrap_err();
        assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    }

    // A foreign file and a missing file cost no more than a truncated one.
    fs::write(part, b"this was never ours".repeat(1000)).unwrap();
    assert!(!verify(dir.path(), |_| {}).unwrap().is_clean());
    assert_eq!(scan(dir.path()), Scanned { samples: 400, errors: 1 });
    fs::remove_file(part).unwrap();
    assert!(verify(dir.path(), |_| {}).unwrap().problems[0].to_string().contains("missing"));
    assert_eq!(scan(dir.path()), Scanned { samples: 400, errors: 1 });

    // With the original back, no trace of the damage is left.
    fs::write(part, &intact).unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    assert_eq!(scan(dir.path()), Scanned { samples: 800, errors: 0 });
}

#[test]
fn flipped_bytes_in_a_file_never_go_unseen_where_they_matter() {
    let dir = tempfile::tempdir().unwrap();
    record_two_files(dir.path());
    let part = &parts(dir.path())[0];
    let intact = fs::read(part).unwrap();
    let clean = verify(dir.path(), |_| {}).unwrap();

    let mut random = StdRng::seed_from_u64(7);
    let mut detected = 0;
    for _ in 0..400 {
        let mut flipped = intact.clone();
        let offset = random.random_range(0..flipped.len());
        flipped[offset] ^= 1 << random.random_range(0..8);
        fs::write(part, &flipped).unwrap();

        let report = verify(dir.path(), |_| {}).unwrap();
        // A flip in an unused byte may go unreported, but then it must not change the report.
        if report.is_clean() {
            assert_eq!(report, clean, "flip at {offset}");
        } else {
            detected += 1;
            assert!(report.problems.iter().all(|problem| problem.file == *part));
        }
    }
    assert!(detected > 390, "only {detected} of 400 flips were seen");
}

#[test]
fn a_flipped_byte_in_a_block_is_named_by_the_reader_too() {
    let dir = tempfile::tempdir().unwrap();
    record_two_files(dir.path());
    let part = &parts(dir.path())[0];
    let mut bytes = fs::read(part).unwrap();
    // A block of samples holds the point's name as plain text. This turns `a` into `A`, which only
    // the block's checksum can reveal.
    let offset = bytes.windows(2).rposition(|window| window == b"a\0").unwrap();
    bytes[offset] ^= 0x20;
    fs::write(part, &bytes).unwrap();

    let report = verify(dir.path(), |_| {}).unwrap();
    let text = report.problems[0].to_string();
    assert!(text.contains("checksum") && text.contains(".tws, offset"), "{text}");
    let Scanned { samples, errors } = scan(dir.path());
    assert!(samples < 800, "the damaged block was read");
    assert!(errors >= 1, "the damaged block was skipped silently");
}

#[test]
fn a_torn_journal_is_truncated_and_reported() {
    let dir = tempfile::tempdir().unwrap();
    let path = record_journal_only(dir.path(), 50);
    let intact = fs::read(&path).unwrap();
    // A crash in mid-write leaves 70 of the last record's 100 bytes. That is expected after a
    // crash, so it is counted as torn bytes and not as a problem.
    let cut = intact.len() - 30;
    fs::write(&path, &intact[..cut]).unwrap();

    let report = verify(dir.path(), |_| {}).unwrap();
    assert_eq!(report.problems, []);
    assert_eq!(report.journal_samples, 49);
    assert_eq!(report.torn_bytes, 70);

    let store = Store::open(dir.path(), lazy()).unwrap();
    let recovery = store.recovery().clone();
    assert_eq!(recovery.replayed, 49);
    assert_eq!(recovery.torn_bytes, 70);
    assert_eq!(recovery.problems, []);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len(), 49);
}

#[test]
fn a_bad_record_in_the_middle_is_reported_and_what_follows_survives() {
    let dir = tempfile::tempdir().unwrap();
    let path = record_journal_only(dir.path(), 50);
    let mut bytes = fs::read(&path).unwrap();
    // Flip a bit in the payload of sample 20.
    let payload = [20u8; PAYLOAD_BYTES];
    let payload_offset = bytes.windows(PAYLOAD_BYTES).position(|window| window == payload).unwrap();
    bytes[payload_offset + 3] ^= 1;
    fs::write(&path, &bytes).unwrap();

    let report = verify(dir.path(), |_| {}).unwrap();
    assert_eq!(report.problems.len(), 1);
    let problem = &report.problems[0];
    assert_eq!(problem.file, path);
    assert_eq!(problem.offset, payload_offset as u64 - RECORD_HEADER_BYTES);
    assert!(problem.what.contains("1 samples are lost"), "{problem}");

    let reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(reader.problems().len(), 1);
    assert_eq!(reader.topics()[0].samples, 49);

    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.recovery().problems.len(), 1);
    assert_eq!(store.recovery().replayed, 49);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len(), 49);

    // Recovery keeps the damaged segment under another name.
    let kept = only_file(&dir.path().join("journal"));
    assert!(kept.to_str().unwrap().ends_with(".damaged"));
}

#[test]
fn a_lost_journal_does_not_reuse_seqs() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    for number in 0..100u64 {
        store.append(topic, &sample("p", number as i64, number, &[1])).unwrap();
    }
    store.seal().unwrap();
    store.abandon();

    // The journal vanishes. New samples must still get positions (seqs) after the sealed ones,
    // or they would be taken for sealed already, and skipped.
    fs::remove_dir_all(dir.path().join("journal")).unwrap();
    fs::create_dir(dir.path().join("journal")).unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    for number in 100..200u64 {
        store.append(topic, &sample("p", number as i64, number, &[1])).unwrap();
    }
    store.sync().unwrap();
    store.abandon();

    assert_eq!(read_all(dir.path(), "raw").len(), 200);
    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.recovery().replayed, 100);
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "raw").len(), 200);
}

/// Overwrites random stretches of a file, and sometimes truncates it too.
fn scramble(path: &Path, random: &mut StdRng) {
    let mut bytes = fs::read(path).unwrap();
    for _ in 0..random.random_range(1..30) {
        let offset = random.random_range(0..bytes.len());
        let run = random.random_range(1..50).min(bytes.len() - offset);
        random.fill(&mut bytes[offset..offset + run]);
    }
    if random.random_bool(0.3) {
        bytes.truncate(random.random_range(0..bytes.len()));
    }
    fs::write(path, &bytes).unwrap();
}

#[test]
fn random_bytes_anywhere_never_panic() {
    let template = tempfile::tempdir().unwrap();
    record_files_and_journal(template.path());

    let mut random = StdRng::seed_from_u64(99);
    for round in 0..60 {
        let dir = tempfile::tempdir().unwrap();
        copy(template.path(), dir.path());
        let mut files = parts(dir.path());
        files.push(dir.path().join("index/data.mdb"));
        files.push(only_file(&dir.path().join("journal")));
        files.push(dir.path().join("catalog.twl"));
        let path = &files[random.random_range(0..files.len())];
        scramble(path, &mut random);

        let report = verify(dir.path(), |_| {}).unwrap();
        // LMDB trusts its pages and may crash on damaged ones, so a damaged index is not opened.
        if report.problems.iter().any(|problem| problem.file.ends_with("data.mdb")) {
            continue;
        }

        // Opening may fail, but it must neither panic nor invent samples.
        if let Ok(reader) = StoreReader::open(dir.path()) {
            let all_topics: &[&str] = &[];
            let merged = reader.merged(all_topics, None, None).unwrap().count();
            assert!(merged <= 850, "round {round}");
        }
        if let Ok(store) = Store::open(dir.path(), lazy()) {
            store.abandon();
        }
    }
}
