//! Tests `repair` on copies of a recording with flipped, overwritten, truncated and missing bytes.
//!
//! Each must become whole again and lose only what cannot be read, also if the repair is killed.
//! `readable` counts the samples and values that a recording gives back.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_skip::ChildProgram;
use tidewire_store::repair::{RepairOptions, Repaired, repair};
use tidewire_store::{Scan, Store, StoreError, StoreReader, TopicMeta, verify};

use crate::common::folder::{copy, files, parts, readable};
use crate::common::{
    HOUR, Model, fast, fill, lazy, sample, vibration, vibration_payload, vibration_topic,
};

const DIR_VARIABLE: &str = "TIDEWIRE_REPAIR_VICTIM";
const SAMPLES: u64 = 1200;

/// Records samples of two points and rows of three tables, in files and in the journal, as a killed
/// recorder leaves them.
fn record_and_crash(dir: &Path) {
    let store = Store::open(dir, lazy()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    let mut random = StdRng::seed_from_u64(3);
    for number in 0..SAMPLES {
        let point = ["a", "b"][number as usize % 2];
        let payload = vibration_payload(point, number);
        store.append(topic, &sample(point, number as i64 * HOUR, number, &payload)).unwrap();
        if number % 400 == 0 {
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

/// Repairs a recording, and asserts that no problem is left.
fn repair_fully(dir: &Path) -> Repaired {
    let repaired = repair(dir, &options(), |_| {}).unwrap();
    assert_eq!(repaired.left, [], "{:#?}", repaired.damage);
    assert_eq!(verify(dir, |_| {}).unwrap().problems, []);
    repaired
}

#[test]
fn one_flipped_bit_anywhere_costs_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());
    let before = readable(dir.path());
    assert_eq!(before.samples, SAMPLES);

    let mut random = StdRng::seed_from_u64(11);
    let mut detected = 0;
    let mut lost = 0;
    for round in 0..32 {
        let trial = scratch.path().join(round.to_string());
        copy(dir.path(), &trial);
        let files = files(&trial);
        let file = &files[round % files.len()];
        let mut bytes = fs::read(file).unwrap();
        let offset = random.random_range(0..bytes.len());
        bytes[offset] ^= 1 << random.random_range(0..8);
        fs::write(file, bytes).unwrap();

        let repaired = repair_fully(&trial);

        detected += usize::from(!repaired.damage.is_empty());
        // The manifest has no checksum, and LMDB's pages have none.
        let after = readable(&trial);
        assert_eq!(after, before, "{} at {offset}: {repaired:#?}", file.display());
        lost += repaired.damage.iter().filter(|damage| !damage.is_lossless()).count();
        fs::remove_dir_all(&trial).unwrap();
    }

    assert!(detected > 15, "{detected}");
    assert_eq!(lost, 0);
}

/// Overwrites, cuts or removes a file, as a dying disk or a careless hand does.
fn damage_at_random(file: &Path, random: &mut StdRng) {
    let mut bytes = fs::read(file).unwrap();
    let offset = random.random_range(0..bytes.len());
    match random.random_range(0..8) {
        0 => return fs::remove_file(file).unwrap(),
        1 | 2 => bytes.truncate(offset),
        _ => {
            let end = bytes.len().min(offset + random.random_range(2..5000));
            bytes[offset..end].iter_mut().for_each(|byte| *byte = random.random());
        }
    }
    fs::write(file, bytes).unwrap();
}

#[test]
fn what_can_be_read_stays_and_what_cannot_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());

    let mut random = StdRng::seed_from_u64(5);
    for round in 0..48 {
        let trial = scratch.path().join(round.to_string());
        copy(dir.path(), &trial);
        let files = files(&trial);
        let file = &files[round % files.len()];
        damage_at_random(file, &mut random);
        let file_exists = file.exists();
        let before = readable(&trial);

        // A dry run finds the same damage, and moves nothing aside.
        let dry = repair(&trial, &RepairOptions { dry_run: true, ..options() }, |_| {}).unwrap();
        assert!(!trial.join("damaged").exists());
        let repaired = repair_fully(&trial);
        assert_eq!(dry.damage.len(), repaired.damage.len(), "{dry:#?} {repaired:#?}");

        let after = readable(&trial);
        let context =
            format!("round {round}, {}: {before:?} {after:?} {repaired:#?}", file.display());
        assert!(after.samples >= before.samples && after.values >= before.values, "{context}");
        let reported: u64 = repaired.damage.iter().map(|damage| damage.samples).sum();
        // A missing end of the journal cannot be detected.
        let is_journal = file.extension().is_some_and(|kind| kind == "twj");
        assert!(is_journal || after.samples + reported >= SAMPLES, "{context}");

        // The damaged original is kept.
        if file_exists && let Some(aside) = &repaired.aside {
            assert!(aside.join(file.strip_prefix(&trial).unwrap()).exists(), "{context}");
        }

        // A second repair has nothing to do, and a writer can open the recording.
        assert_eq!(repair(&trial, &options(), |_| {}).unwrap(), Repaired::default());
        Store::open(&trial, fast()).unwrap().close().unwrap();
        assert_eq!(readable(&trial), after);
        fs::remove_dir_all(&trial).unwrap();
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

/// The child process repairs a recording, unless it is killed first.
fn victim() {
    let dir = std::env::var(DIR_VARIABLE).unwrap();
    repair(dir, &options(), |_| {}).unwrap();
    std::io::stdout().write_all(b"repaired\n").unwrap();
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

fn overwrite_middle(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let start = bytes.len() / 2;
    let end = bytes.len().min(start + 40);
    bytes[start..end].fill(0x55);
    fs::write(file, bytes).unwrap();
}

#[test]
fn a_repair_that_is_killed_loses_nothing() {
    let program = ChildProgram::new(victim);
    let dir = tempfile::tempdir().unwrap();
    let scratch = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());
    let mut random = StdRng::seed_from_u64(8);
    // Several files are damaged, so that there is much to do.
    for file in files(dir.path()).iter().filter(|file| !file.ends_with("tidewire.json")) {
        overwrite_middle(file);
    }

    // An uninterrupted repair shows what can be saved.
    let uninterrupted = scratch.path().join("whole");
    copy(dir.path(), &uninterrupted);
    let expected = repair_fully(&uninterrupted);
    let left = readable(&uninterrupted);
    assert!(expected.damage.len() > 3 && left.samples > 0 && left.values > 0);

    let mut killed = 0;
    for round in 0..12 {
        let trial = scratch.path().join(round.to_string());
        copy(dir.path(), &trial);
        for _ in 0..3 {
            let life = Duration::from_micros(random.random_range(1000..40_000));
            killed += usize::from(run_and_kill(&program, &trial, life));
        }

        let repaired = repair(&trial, &options(), |_| {}).unwrap();
        assert_eq!(repaired.left, []);
        assert_eq!(verify(&trial, |_| {}).unwrap().problems, []);
        assert_eq!(readable(&trial), left, "round {round}");
        fs::remove_dir_all(&trial).unwrap();
    }
    assert!(killed > 8, "{killed}");
}

#[test]
fn a_lost_type_is_found_again() {
    let dir = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());
    Store::open(dir.path(), lazy()).unwrap().close().unwrap();
    fs::remove_file(dir.path().join("catalog.twl")).unwrap();

    let without_types = repair(dir.path(), &RepairOptions::default(), |_| {}).unwrap();
    assert!(without_types.left[0].remedy.contains("--types"), "{without_types:#?}");
    assert_eq!(readable(dir.path()).samples, 0);

    repair_fully(dir.path());
    assert_eq!(readable(dir.path()).samples, SAMPLES);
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
    for number in 0..100 {
        for (topic, point) in [(typed, "a"), (typed, "b"), (raw, "c")] {
            store
                .append(
                    topic,
                    &sample(point, number as i64, number, &vibration_payload(point, number)),
                )
                .unwrap();
        }
    }
    store.close().unwrap();
    overwrite_first_block(dir.path(), &vibration_topic().name);
    overwrite_first_block(dir.path(), "raw");
    fs::remove_file(dir.path().join("catalog.twl")).unwrap();

    let without_types = repair(dir.path(), &RepairOptions::default(), |_| {}).unwrap();
    repair(dir.path(), &options(), |_| {}).unwrap();
    assert_eq!(readable(dir.path()).samples, 100, "{without_types:#?}");
}

#[test]
fn a_missing_manifest_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());
    let before = readable(dir.path());
    fs::remove_file(dir.path().join("tidewire.json")).unwrap();

    assert_eq!(repair_fully(dir.path()).damage[0].what.split(';').next(), Some("it is missing"));
    assert_eq!(readable(dir.path()), before);

    // A torn write at the end of the journal is no damage, and goes all the same.
    let dir = tempfile::tempdir().unwrap();
    record_and_crash(dir.path());
    let segment = files(&dir.path().join("journal")).pop().unwrap();
    OpenOptions::new().append(true).open(segment).unwrap().write_all(&[9; 50]).unwrap();
    assert!(repair_fully(dir.path()).damage.iter().all(|damage| damage.is_lossless()));
    assert_eq!(readable(dir.path()), before);
}
