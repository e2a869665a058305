//! Tests that offline compaction and deletion change nothing else, also if the process is killed,
//! and that they and repair work on a recording of format 1. `readable` counts the samples and
//! values that a recording gives back.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::{ChildProgram, until_within};
use tidewire_store::repair::{RepairOptions, repair};
use tidewire_store::tables::compact;
use tidewire_store::{Store, StoreError, StoreReader, TopicMeta, verify};

use crate::common::folder::{Readable, copy, files, readable};
use crate::common::{
    ALL, HOUR, Model, fast, fill, lazy, read, read_all, sample, vibration_payload, vibration_topic,
};

const DIR_VARIABLE: &str = "TIDEWIRE_COMPACT_VICTIM";

/// Records rows and samples in many files, with late rows, and leaves the last round in the journal
/// alone. Each of seven hours has 50 samples, a nanosecond apart. Returns the rows.
fn record_scattered(dir: &Path) -> Model {
    let mut model = Model::new();
    let mut random = StdRng::seed_from_u64(2);
    for round in 0..7 {
        // The store closes before it can compact the files.
        let store = Store::open(dir, lazy()).unwrap();
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let mut batch = store.batch();
        fill(&mut batch, &mut model, &mut random, 200, 0..=70);
        store.write(batch).unwrap();
        for number in 0..50 {
            let payload = vibration_payload("p", number);
            store
                .append(topic, &sample("p", round * HOUR + number as i64, number, &payload))
                .unwrap();
        }
        if round == 6 {
            store.sync().unwrap();
            store.abandon();
        }
    }
    model
}

fn count_files(dir: &Path) -> usize {
    files(&dir.join("parts")).len()
}

#[test]
fn a_compacted_recording_has_the_same_in_fewer_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let model = record_scattered(dir.path());
    let before = readable(dir.path());

    let report = compact(dir.path(), |_| {}).unwrap();

    assert!(report.after < report.before && report.files_after < report.files_before, "{report:?}");
    assert_eq!(report.files_after, count_files(dir.path()));
    assert!(report.files_after <= 2, "one for rows, one for samples: {report:?}");
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    assert_eq!(read(&StoreReader::open(dir.path()).unwrap().tables()), model);
    assert_eq!(readable(dir.path()), before);

    let again = compact(dir.path(), |_| {}).unwrap();
    assert_eq!(again.files_before, again.files_after);

    let _writer = Store::open(dir.path(), fast()).unwrap();
    assert!(matches!(compact(dir.path(), |_| {}), Err(StoreError::Locked { .. })));
}

#[test]
fn a_store_that_spares_its_device_merges_only_its_small_files() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    store.sync_every(Duration::from_secs(1));
    let topic = store.register_topic(&TopicMeta::raw("scan", "Scan")).unwrap();
    let mut random = StdRng::seed_from_u64(3);

    // Each file spans eight minutes. The first four have 5 MiB that cannot be compressed.
    let mut number = 0;
    for sample_bytes in [[1 << 20; 4], [100; 4]].concat() {
        for _ in 0..5 {
            let mut payload = vec![0u8; sample_bytes];
            random.fill(&mut payload[..]);
            let time = number as i64 * HOUR / 30;
            store.append(topic, &sample("p", time, number, &payload)).unwrap();
            number += 1;
        }
        store.seal().unwrap();
    }
    until_within(Duration::from_secs(60), "a merge", || store.data_file_count() <= 5);
    store.close().unwrap();

    let files = files(&dir.path().join("parts"));
    let mut mebibytes: Vec<u64> =
        files.iter().map(|file| file.metadata().unwrap().len() >> 20).collect();
    mebibytes.sort();
    assert_eq!(mebibytes, [0, 5, 5, 5, 5]);
}

/// The child process compacts a recording, unless it is killed first.
fn victim() {
    let dir = std::env::var(DIR_VARIABLE).unwrap();
    compact(dir, |_| {}).unwrap();
}

/// Runs the victim for `life`. Returns whether the kill came before it had finished.
fn run_and_kill(program: &ChildProgram, dir: &Path, life: Duration) -> bool {
    let mut command = program.command();
    command.env(DIR_VARIABLE, dir).stdout(Stdio::null()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    std::thread::sleep(life);
    child.kill().unwrap();
    child.wait().unwrap().code().is_none()
}

#[test]
fn a_killed_compaction_changes_nothing() {
    let program = ChildProgram::new(victim);
    let dir = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    record_scattered(dir.path());
    let before = readable(dir.path());

    let mut random = StdRng::seed_from_u64(9);
    let mut killed = 0;
    for round in 0..10 {
        let trial = scratch.path().join(round.to_string());
        copy(dir.path(), &trial);

        let life = Duration::from_micros(random.random_range(1000..60_000));
        killed += usize::from(run_and_kill(&program, &trial, life));

        assert_eq!(verify(&trial, |_| {}).unwrap().problems, [], "round {round}");
        assert_eq!(readable(&trial), before, "round {round}");
        compact(&trial, |_| {}).unwrap();
        assert_eq!(readable(&trial), before, "round {round}");
        std::fs::remove_dir_all(&trial).unwrap();
    }
    assert!(killed > 2, "{killed}");
}

#[test]
fn samples_are_deleted_to_the_nanosecond() {
    let dir = tempfile::tempdir().unwrap();
    record_scattered(dir.path());
    let times = |dir: &Path| -> Vec<i64> {
        read_all(dir, "vibration").iter().map(|sample| sample.info.source_time).collect()
    };
    let before = times(dir.path());

    // The range has the last 40 samples of one hour, all of the next, and 5 of the third.
    let range = HOUR + 10..=3 * HOUR + 4;
    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.delete_samples("vibration", &range).unwrap(), 40 + 50 + 5);
    assert_eq!(store.delete_samples("vibration", &range).unwrap(), 0);
    store.abandon();
    let left: Vec<i64> = before.into_iter().filter(|time| !range.contains(time)).collect();
    assert_eq!(times(dir.path()), left);

    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.delete_samples("vibration", &ALL).unwrap(), left.len() as u64);
    assert_eq!(store.delete_samples("nothing", &ALL).unwrap(), 0);
    store.close().unwrap();
    assert!(times(dir.path()).is_empty());
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

/// Unpacks the archived recording of format 1, and returns its folder.
fn unpack_format_1(to: &Path) -> std::path::PathBuf {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats/1/mixed.tar.zst");
    let plain = zstd::decode_all(&std::fs::read(archive).unwrap()[..]).unwrap();
    std::fs::write(to.join("plain.tar"), plain).unwrap();
    let tar = Command::new("tar").args(["-xf", "plain.tar"]).current_dir(to).status().unwrap();
    assert!(tar.success());
    to.join("format-1/mixed")
}

/// Truncates a file, flips a bit of it or overwrites a stretch, depending on the round.
fn damage_shard(shard: &Path, round: usize, random: &mut StdRng) {
    let mut bytes = std::fs::read(shard).unwrap();
    let offset = random.random_range(0..bytes.len());
    match round % 5 {
        0 => bytes.truncate(offset),
        1 => bytes[offset] ^= 1 << random.random_range(0..8),
        _ => {
            let end = bytes.len().min(offset + random.random_range(2..6000));
            bytes[offset..end].iter_mut().for_each(|byte| *byte = random.random());
        }
    }
    std::fs::write(shard, bytes).unwrap();
}

/// Damages and repairs copies of a recording, of which `before` can be read. A repair must keep
/// what is readable, and report any loss.
fn assert_repairs_damaged_copies(dir: &Path, scratch: &Path, before: Readable) {
    let mut random = StdRng::seed_from_u64(21);
    let mut lossy_rounds = 0;
    for round in 0..40 {
        let trial = scratch.join(round.to_string());
        copy(dir, &trial);
        let shards = files(&trial.join("shards"));
        let shard = &shards[round % shards.len()];
        damage_shard(shard, round, &mut random);
        let when_damaged = readable(&trial);

        let repaired = repair(&trial, &RepairOptions::default(), |_| {}).unwrap();

        assert_eq!(repaired.left, [], "round {round}: {repaired:#?}");
        assert_eq!(verify(&trial, |_| {}).unwrap().problems, []);
        let when_repaired = readable(&trial);
        assert!(
            when_repaired.samples >= when_damaged.samples,
            "round {round}: {when_damaged:?} {when_repaired:?} {repaired:#?}"
        );
        assert!(
            when_repaired == before || repaired.damage.iter().any(|damage| !damage.is_lossless()),
            "{repaired:#?}"
        );
        lossy_rounds += usize::from(when_repaired != before);

        Store::open(&trial, fast()).unwrap().close().unwrap();
        assert_eq!(readable(&trial), when_repaired);
        std::fs::remove_dir_all(&trial).unwrap();
    }
    assert!(lossy_rounds > 5, "{lossy_rounds}");
}

#[test]
fn a_recording_of_format_1_is_maintained_as_well() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = unpack_format_1(scratch.path());
    let before = readable(&dir);
    assert!(before.samples > 100);

    let compacted = scratch.path().join("whole");
    copy(&dir, &compacted);
    let report = compact(&compacted, |_| {}).unwrap();
    assert!(report.after < report.before, "{report:?}");
    assert_eq!(
        (readable(&compacted), verify(&compacted, |_| {}).unwrap().problems),
        (before, vec![])
    );

    assert_repairs_damaged_copies(&dir, scratch.path(), before);

    let store = Store::open(&dir, fast()).unwrap();
    let deleted = store.delete_samples("seal", &ALL).unwrap();
    store.close().unwrap();
    assert!(deleted > 0);
    assert_eq!(readable(&dir).samples, before.samples - deleted);
    assert_eq!(verify(&dir, |_| {}).unwrap().problems, []);
}
