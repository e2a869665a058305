//! Compaction and deletion change nothing else, also if the process is killed.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::common::folder::{copy, files, readable};
use crate::common::*;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::ChildProgram;
use tidewire_store::repair::{RepairOptions, repair};
use tidewire_store::tables::compact;
use tidewire_store::{Store, StoreError, StoreReader, verify};

const DIR: &str = "TIDEWIRE_COMPACT_VICTIM";

/// Rows and samples of a few days in many files, with late ones, and the last of them in the journal alone.
fn scattered(dir: &Path) -> Model {
    let (mut model, mut random) = (Model::new(), StdRng::seed_from_u64(2));
    for round in 0..7 {
        // Closed before they are compacted.
        let store = Store::open(dir, lazy()).unwrap();
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let mut batch = store.batch();
        fill(&mut batch, &mut model, &mut random, 200, 0..=70);
        store.write(batch).unwrap();
        for i in 0..50 {
            let payload = vibration_payload("p", i);
            store.append(topic, &sample("p", round * HOUR + i as i64, i, &payload)).unwrap();
        }
        if round == 6 {
            store.sync().unwrap();
            store.abandon();
        }
    }
    model
}

fn blocks(dir: &Path) -> usize {
    files(&dir.join("parts")).len()
}

#[test]
fn a_compacted_recording_has_the_same_in_fewer_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let model = scattered(dir.path());
    let before = readable(dir.path());
    let done = compact(dir.path(), |_| {}).unwrap();
    assert!(done.after < done.before && done.files_after < done.files_before, "{done:?}");
    assert_eq!(done.files_after, blocks(dir.path()));
    assert!(done.files_after <= 2, "one for rows, one for samples: {done:?}");
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    assert_eq!(
        (read(&StoreReader::open(dir.path()).unwrap().tables()), readable(dir.path())),
        (model, before)
    );
    let again = compact(dir.path(), |_| {}).unwrap();
    assert_eq!(again.files_before, again.files_after);
    let _writer = Store::open(dir.path(), fast()).unwrap();
    assert!(matches!(compact(dir.path(), |_| {}), Err(StoreError::Locked { .. })));
}

/// The child process compacts a recording, unless it is killed first.
fn victim() {
    let dir = std::env::var(DIR).unwrap();
    compact(dir, |_| {}).unwrap();
}

#[test]
fn a_killed_compaction_changes_nothing() {
    let program = ChildProgram::new(victim);
    let (dir, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    scattered(dir.path());
    let before = readable(dir.path());
    let (mut random, mut killed) = (StdRng::seed_from_u64(9), 0);
    for round in 0..10 {
        let own = scratch.path().join(round.to_string());
        copy(dir.path(), &own);
        let mut child = program
            .command()
            .env(DIR, &own)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(Duration::from_micros(random.random_range(1000..60_000)));
        child.kill().unwrap();
        killed += usize::from(child.wait().unwrap().code().is_none());
        assert_eq!(verify(&own, |_| {}).unwrap().problems, [], "round {round}");
        assert_eq!(readable(&own), before, "round {round}");
        compact(&own, |_| {}).unwrap();
        assert_eq!(readable(&own), before, "round {round}");
        std::fs::remove_dir_all(&own).unwrap();
    }
    assert!(killed > 2, "{killed}");
}

#[test]
fn samples_are_deleted_to_the_nanosecond() {
    let dir = tempfile::tempdir().unwrap();
    scattered(dir.path());
    let times = |dir: &Path| -> Vec<i64> {
        read_all(dir, "vibration").iter().map(|sample| sample.info.source_time).collect()
    };
    let before = times(dir.path());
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

/// The recording of format 1 that the tests keep.
fn format_1(to: &Path) -> std::path::PathBuf {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats/1/mixed.tar.zst");
    let plain = zstd::decode_all(&std::fs::read(archive).unwrap()[..]).unwrap();
    std::fs::write(to.join("plain.tar"), plain).unwrap();
    let tar = Command::new("tar").args(["-xf", "plain.tar"]).current_dir(to).status().unwrap();
    assert!(tar.success());
    to.join("format-1/mixed")
}

#[test]
fn a_recording_of_format_1_is_maintained_as_well() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = format_1(scratch.path());
    let before = readable(&dir);
    assert!(before.0 > 100);
    let whole = scratch.path().join("whole");
    copy(&dir, &whole);
    let done = compact(&whole, |_| {}).unwrap();
    assert!(done.after < done.before, "{done:?}");
    assert_eq!((readable(&whole), verify(&whole, |_| {}).unwrap().problems), (before, vec![]));

    let mut random = StdRng::seed_from_u64(21);
    let mut lost = 0;
    for round in 0..40 {
        let own = scratch.path().join(round.to_string());
        copy(&dir, &own);
        let shards = files(&own.join("shards"));
        let shard = &shards[round % shards.len()];
        let mut bytes = std::fs::read(shard).unwrap();
        let at = random.random_range(0..bytes.len());
        match round % 5 {
            0 => bytes.truncate(at),
            1 => bytes[at] ^= 1 << random.random_range(0..8),
            _ => {
                let end = bytes.len().min(at + random.random_range(2..6000));
                bytes[at..end].iter_mut().for_each(|byte| *byte = random.random());
            }
        }
        std::fs::write(shard, bytes).unwrap();
        let could = readable(&own);
        let repaired = repair(&own, &RepairOptions::default(), |_| {}).unwrap();
        assert_eq!(repaired.left, [], "round {round}: {repaired:#?}");
        assert_eq!(verify(&own, |_| {}).unwrap().problems, []);
        let now = readable(&own);
        assert!(now.0 >= could.0, "round {round}: {could:?} {now:?} {repaired:#?}");
        assert!(
            now == before || repaired.damage.iter().any(|it| !it.is_lossless()),
            "{repaired:#?}"
        );
        lost += usize::from(now != before);
        Store::open(&own, fast()).unwrap().close().unwrap();
        assert_eq!(readable(&own), now);
        std::fs::remove_dir_all(&own).unwrap();
    }
    assert!(lost > 5, "{lost}");

    let store = Store::open(&dir, fast()).unwrap();
    let gone = store.delete_samples("seal", &ALL).unwrap();
    store.close().unwrap();
    assert!(gone > 0);
    assert_eq!(readable(&dir).0, before.0 - gone);
    assert_eq!(verify(&dir, |_| {}).unwrap().problems, []);
}
