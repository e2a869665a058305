//! Recordings with flipped, overwritten, cut and missing bytes become whole again, and lose no more than what cannot be
//! read; also when the repair is killed.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use crate::common::folder::{copy, files, parts, readable};
use crate::common::*;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::ChildProgram;
use tidewire_store::repair::{RepairOptions, Repaired, repair};
use tidewire_store::{Scan, Store, StoreError, StoreReader, TopicMeta, verify};

const DIR: &str = "TIDEWIRE_REPAIR_VICTIM";
const SAMPLES: u64 = 1200;

/// Samples of two points and rows of three tables, in files and in the journal, as a killed recorder leaves them.
fn recording(dir: &Path) {
    let store = Store::open(dir, lazy()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    let mut random = StdRng::seed_from_u64(3);
    for i in 0..SAMPLES {
        let point = ["a", "b"][i as usize % 2];
        store
            .append(topic, &sample(point, i as i64 * HOUR, i, &vibration_payload(point, i)))
            .unwrap();
        if i % 400 == 0 {
            let mut batch = store.batch();
            fill(&mut batch, &mut Model::new(), &mut random, 3000, 0..=2000);
            store.write(batch).unwrap();
            store.seal().unwrap();
            store.flush().unwrap();
        }
    }
    store.sync().unwrap();
    store.abandon();
}

fn options() -> RepairOptions {
    RepairOptions { types: vec![vibration()], ..RepairOptions::default() }
}

fn whole(dir: &Path) -> Repaired {
    let repaired = repair(dir, &options(), |_| {}).unwrap();
    assert_eq!(repaired.left, [], "{:#?}", repaired.damage);
    assert_eq!(verify(dir, |_| {}).unwrap().problems, []);
    repaired
}

#[test]
fn one_flipped_bit_anywhere_costs_nothing() {
    let (dir, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    recording(dir.path());
    let before = readable(dir.path());
    assert_eq!(before.0, SAMPLES);
    let mut random = StdRng::seed_from_u64(11);
    let (mut seen, mut lost) = (0, 0);
    for round in 0..32 {
        let own = scratch.path().join(round.to_string());
        copy(dir.path(), &own);
        let files = files(&own);
        let file = &files[round % files.len()];
        let mut bytes = fs::read(file).unwrap();
        let at = random.random_range(0..bytes.len());
        bytes[at] ^= 1 << random.random_range(0..8);
        fs::write(file, bytes).unwrap();
        let repaired = whole(&own);
        seen += usize::from(!repaired.damage.is_empty());
        // The manifest has no checksum, and LMDB's pages have none.
        let after = readable(&own);
        assert_eq!(after, before, "{} at {at}: {repaired:#?}", file.display());
        lost += repaired.damage.iter().filter(|damage| !damage.is_lossless()).count();
        fs::remove_dir_all(&own).unwrap();
    }
    assert!(seen > 15, "{seen}");
    assert_eq!(lost, 0);
}

/// Overwrites, cuts or removes a file, as a dying disk or a careless hand does.
fn damage(file: &Path, random: &mut StdRng) {
    let mut bytes = fs::read(file).unwrap();
    let at = random.random_range(0..bytes.len());
    match random.random_range(0..8) {
        0 => return fs::remove_file(file).unwrap(),
        1 | 2 => bytes.truncate(at),
        _ => {
            let end = bytes.len().min(at + random.random_range(2..5000));
            bytes[at..end].iter_mut().for_each(|byte| *byte = random.random());
        }
    }
    fs::write(file, bytes).unwrap();
}

#[test]
fn what_can_be_read_stays_and_what_cannot_is_counted() {
    let (dir, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    recording(dir.path());
    let mut random = StdRng::seed_from_u64(5);
    for round in 0..48 {
        let own = scratch.path().join(round.to_string());
        copy(dir.path(), &own);
        let files = files(&own);
        let file = &files[round % files.len()];
        damage(file, &mut random);
        let is_there = file.exists();
        let before = readable(&own);
        let dry = repair(&own, &RepairOptions { dry_run: true, ..options() }, |_| {}).unwrap();
        assert!(!own.join("damaged").exists());
        let repaired = whole(&own);
        assert_eq!(dry.damage.len(), repaired.damage.len(), "{dry:#?} {repaired:#?}");
        let after = readable(&own);
        let what = format!("round {round}, {}: {before:?} {after:?} {repaired:#?}", file.display());
        assert!(after.0 >= before.0 && after.1 >= before.1, "{what}");
        let reported: u64 = repaired.damage.iter().map(|damage| damage.samples).sum();
        // A missing end of the journal cannot be detected.
        let is_journal = file.extension().is_some_and(|kind| kind == "twj");
        assert!(is_journal || after.0 + reported >= SAMPLES, "{what}");
        // What it was is there.
        if let Some(aside) = repaired.aside.as_ref().filter(|_| is_there) {
            assert!(aside.join(file.strip_prefix(&own).unwrap()).exists(), "{what}");
        }
        assert_eq!(repair(&own, &options(), |_| {}).unwrap(), Repaired::default());
        // It can be written to.
        Store::open(&own, fast()).unwrap().close().unwrap();
        assert_eq!(readable(&own), after);
        fs::remove_dir_all(&own).unwrap();
    }
}

#[test]
fn a_recording_that_is_being_written_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    for dry_run in [true, false] {
        let error =
            repair(dir.path(), &RepairOptions { dry_run, ..options() }, |_| {}).unwrap_err();
        assert!(matches!(error, StoreError::Locked { .. }), "{error}");
    }
    drop(store);
}

/// Repairs a recording and dies somewhere in between.
fn victim() {
    let dir = std::env::var(DIR).unwrap();
    repair(dir, &options(), |_| {}).unwrap();
    std::io::stdout().write_all(b"repaired\n").unwrap();
}

#[test]
fn a_repair_that_is_killed_loses_nothing() {
    let program = ChildProgram::new(victim);
    let (dir, scratch) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    recording(dir.path());
    let mut random = StdRng::seed_from_u64(8);
    // Several files are damaged, so that there is much to do.
    for file in files(dir.path()).iter().filter(|file| !file.ends_with("tidewire.json")) {
        let len = fs::metadata(file).unwrap().len();
        let mut bytes = fs::read(file).unwrap();
        let at = len as usize / 2;
        bytes[at..(at + 40).min(len as usize)].fill(0x55);
        fs::write(file, bytes).unwrap();
    }
    let whole_way = scratch.path().join("whole");
    copy(dir.path(), &whole_way);
    let expected = whole(&whole_way);
    let left = readable(&whole_way);
    assert!(expected.damage.len() > 3 && left.0 > 0 && left.1 > 0);
    let mut killed = 0;
    for round in 0..12 {
        let own = scratch.path().join(round.to_string());
        copy(dir.path(), &own);
        for _ in 0..3 {
            let mut child = program
                .command()
                .env(DIR, &own)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .unwrap();
            std::thread::sleep(Duration::from_micros(random.random_range(1000..40_000)));
            child.kill().unwrap();
            killed += usize::from(child.wait().unwrap().code().is_none());
        }
        let repaired = repair(&own, &options(), |_| {}).unwrap();
        assert_eq!(repaired.left, []);
        assert_eq!(verify(&own, |_| {}).unwrap().problems, []);
        assert_eq!(readable(&own), left, "round {round}");
        fs::remove_dir_all(&own).unwrap();
    }
    assert!(killed > 8, "{killed}");
}

#[test]
fn a_lost_type_is_found_again() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    Store::open(dir.path(), lazy()).unwrap().close().unwrap();
    fs::remove_file(dir.path().join("catalog.twl")).unwrap();
    let blind = repair(dir.path(), &RepairOptions::default(), |_| {}).unwrap();
    assert!(blind.left[0].remedy.contains("--types"), "{blind:#?}");
    assert_eq!(readable(dir.path()).0, 0);
    whole(dir.path());
    assert_eq!(readable(dir.path()).0, SAMPLES);
    let reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(reader.topics()[0].meta.descriptor, Some(vibration()));
}

/// Damages the first block of a topic by more than a checksum can correct.
fn overwrite_first_block(dir: &Path, topic: &str) {
    let reader = StoreReader::open(dir).unwrap();
    let chunk = reader.scan(&Scan::topic(topic)).unwrap().next().unwrap().unwrap();
    let header = chunk.header();
    let is_block = |data: &[u8]| crc32fast::hash(data) == header.data_crc;
    for file in parts(dir) {
        let mut bytes = fs::read(&file).unwrap();
        if let Some(start) = bytes.windows(header.data_len as usize).position(is_block) {
            bytes[start..start + 8].fill(0x55);
            fs::write(file, bytes).unwrap();
        }
    }
}

#[test]
fn a_damaged_block_of_a_lost_type_costs_only_its_own_samples() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let typed = store.register_topic(&vibration_topic()).unwrap();
    let raw = store.register_topic(&TopicMeta::raw("raw", "Raw")).unwrap();
    for i in 0..100 {
        for (topic, point) in [(typed, "a"), (typed, "b"), (raw, "c")] {
            store.append(topic, &sample(point, i as i64, i, &vibration_payload(point, i))).unwrap();
        }
    }
    store.close().unwrap();
    overwrite_first_block(dir.path(), &vibration_topic().name);
    overwrite_first_block(dir.path(), "raw");
    fs::remove_file(dir.path().join("catalog.twl")).unwrap();

    let blind = repair(dir.path(), &RepairOptions::default(), |_| {}).unwrap();
    repair(dir.path(), &options(), |_| {}).unwrap();
    assert_eq!(readable(dir.path()).0, 100, "{blind:#?}");
}

#[test]
fn a_missing_manifest_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let before = readable(dir.path());
    fs::remove_file(dir.path().join("tidewire.json")).unwrap();
    assert_eq!(whole(dir.path()).damage[0].what.split(';').next(), Some("it is missing"));
    assert_eq!(readable(dir.path()), before);
    // A torn write at the end of the journal is no damage, and goes all the same.
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let segment = files(&dir.path().join("journal")).pop().unwrap();
    OpenOptions::new().append(true).open(segment).unwrap().write_all(&[9; 50]).unwrap();
    assert!(whole(dir.path()).damage.iter().all(|damage| damage.is_lossless()));
    assert_eq!(readable(dir.path()), before);
}
