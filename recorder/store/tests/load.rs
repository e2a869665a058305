//! What is loaded without the journal is in the recording like everything else, also beside what is recorded meanwhile.

use std::collections::BTreeMap;
use std::path::Path;

use crate::common::*;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::{Definition, Member, Primitive, Sample, TypeDescriptor, TypeRef};
use tidewire_store::{Leaf, Scan, Store, StoreReader, TopicMeta, verify};

/// struct Picture { long width; sequence<octet> data; };
fn pictures() -> TopicMeta {
    let octet = Box::new(TypeRef::Primitive(Primitive::U8));
    let members = vec![
        Member::new(0, "width", TypeRef::Primitive(Primitive::I32)),
        Member::new(1, "data", TypeRef::Sequence { element: octet, bound: None }),
    ];
    let root = Definition::structure(members);
    let descriptor = TypeDescriptor {
        name: "test::Picture".into(),
        types: BTreeMap::from([("test::Picture".to_owned(), root)]),
        inexact: Default::default(),
    };
    TopicMeta { descriptor: Some(descriptor), ..TopicMeta::raw("pictures", "test::Picture") }
}

fn picture(width: i32, random: &mut StdRng) -> Vec<u8> {
    let data: Vec<u8> =
        (0..random.random_range(30_000..60_000)).map(|_| random.random_range(0..9)).collect();
    let head = [&[0, 1, 0, 0][..], &width.to_le_bytes(), &(data.len() as u32).to_le_bytes()];
    [&head.concat()[..], &data].concat()
}

/// Frames with some samples each, which lie between other bytes.
fn frames(samples: &mut [Sample]) -> Vec<(Bytes, Bytes, Vec<Sample>)> {
    let frame = |samples: &mut [Sample]| {
        let mut plain = Vec::new();
        let mut starts = Vec::new();
        for sample in &*samples {
            plain.extend_from_slice(b"something else");
            starts.push(plain.len());
            plain.extend_from_slice(&sample.payload);
        }
        let packed = zstd::bulk::compress(&plain, 3).unwrap().into();
        let plain = Bytes::from(plain);
        for (sample, start) in samples.iter_mut().zip(starts) {
            sample.payload = plain.slice(start..start + sample.payload.len());
        }
        (packed, plain, samples.to_vec())
    };
    samples.chunks_mut(3).map(frame).collect()
}

fn times(samples: &[Sample]) -> Vec<(i64, Bytes)> {
    samples.iter().map(|sample| (sample.info.source_time, sample.payload.clone())).collect()
}

fn size(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir.join("parts")).unwrap();
    files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
}

#[test]
fn frames_are_kept_as_they_are_and_give_back_what_is_in_them() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let mut random = StdRng::seed_from_u64(5);
    let known = store.register_topic(&pictures()).unwrap();
    // Nothing is known of its type.
    let raw = store.register_topic(&TopicMeta::raw("raw", "R")).unwrap();
    let mut load = store.load().unwrap();
    let (mut all, mut packed) = (Vec::new(), 0);
    for topic in [known, raw] {
        let mut own: Vec<Sample> = (0..30_i64)
            // Some come late.
            .map(|at| (at, (at ^ 1) * 1000))
            .map(|(at, time)| sample("eye", time, at as u64, &picture(at as i32, &mut random)))
            .collect();
        for (frame, plain, samples) in frames(&mut own) {
            packed += frame.len() as u64;
            load.enter(frame, plain).unwrap();
            for sample in samples {
                load.append(topic, sample).unwrap();
            }
            load.leave().unwrap();
        }
        order(&mut own);
        all.push(own);
    }
    load.finish().unwrap();
    assert_eq!(store.stats().samples, 60);
    let check = |dir: &Path| {
        assert_eq!(times(&read_all(dir, "pictures")), times(&all[0]));
        assert_eq!(times(&read_all(dir, "raw")), times(&all[1]));
        assert_eq!(verify(dir, |_| {}).unwrap().problems, []);
    };
    check(dir.path());
    let size = size(dir.path());
    assert!((packed..packed + packed / 20).contains(&size), "{size} bytes for {packed}");
    assert_eq!(store.manifest().format, 2);
    assert!(
        std::fs::read_to_string(dir.path().join("tidewire.json"))
            .unwrap()
            .contains("\"format\": 4")
    );

    // Small members are read without the pictures.
    let reader = StoreReader::open(dir.path()).unwrap();
    let mut widths = Vec::new();
    for chunk in reader.scan(&Scan::topic("pictures")).unwrap() {
        let chunk = chunk.unwrap();
        assert_eq!(chunk.stats()[0].1.count, 3);
        match &chunk.leaves(&["width"]).unwrap().values[..] {
            [Leaf::I64(own)] => widths.extend_from_slice(own),
            other => panic!("{other:?}"),
        }
    }
    widths.sort_unstable();
    assert_eq!(widths, (0..30).collect::<Vec<i64>>());

    // A rewrite keeps the samples.
    assert_eq!(store.delete_samples("pictures", &(0..=0)).unwrap(), 1);
    all[0].remove(0);
    store.close().unwrap();
    assert_eq!(times(&read_all(dir.path(), "pictures")), times(&all[0]));
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

#[test]
fn what_is_recorded_meanwhile_is_safe() {
    let dir = tempfile::tempdir().unwrap();
    let mut expected = Vec::new();
    for round in 0..4_u64 {
        let options = if round % 2 == 0 { fast() } else { lazy() };
        let store = Store::open(dir.path(), options).unwrap();
        let live = store.register_topic(&TopicMeta::raw("live", "L")).unwrap();
        let topic = store.register_topic(&vibration_topic()).unwrap();
        let make = |point: &str, at: u64| {
            let at = round * 10_000 + at;
            sample(point, at as i64, at, &vibration_payload(point, at))
        };
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for at in 0..3000 {
                    store.append(live, &make("live", at)).unwrap();
                }
            });
            let mut load = store.load().unwrap();
            for at in 0..5000 {
                load.append(topic, make(["a", "b"][at as usize % 2], at)).unwrap();
            }
            load.finish().unwrap();
        });
        // On disk, and in no file yet.
        store.append(live, &make("live", 3000)).unwrap();
        store.sync().unwrap();
        store.abandon();
        if round == 2 {
            // The index is rebuilt from the files, which must not hide what only the journal has.
            std::fs::remove_dir_all(dir.path().join("index")).unwrap();
        }
        expected.extend((0..=3000).map(|at| round as i64 * 10_000 + at));
    }
    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems.len(), 0, "{:?}", store.recovery());
    store.close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    let found: Vec<i64> =
        read_all(dir.path(), "live").iter().map(|it| it.info.source_time).collect();
    assert_eq!(found, expected);
    assert_eq!(read_all(dir.path(), "vibration").len(), 20_000);
}

#[test]
fn a_load_that_is_left_takes_nothing_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    let mut load = store.load().unwrap();
    for at in 0..1000 {
        load.append(topic, sample("a", at as i64, at, &vibration_payload("a", at))).unwrap();
    }
    drop(load);
    assert_eq!(size(dir.path()), 0);
    store.append(topic, &sample("a", 5, 5, &vibration_payload("a", 5))).unwrap();
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "vibration").len(), 1);
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

/// Pictures of 20 KB with their numbers, as the release that brought format 4 has imported them.
#[test]
fn a_recording_of_format_4_is_read_whole() {
    let scratch = tempfile::tempdir().unwrap();
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/formats/4/pictures.tar.zst");
    let plain = zstd::decode_all(&std::fs::read(archive).unwrap()[..]).unwrap();
    std::fs::write(scratch.path().join("plain.tar"), plain).unwrap();
    let mut tar = std::process::Command::new("tar");
    let tar = tar.args(["-xf", "plain.tar"]).current_dir(scratch.path()).status().unwrap();
    assert!(tar.success());
    let dir = scratch.path().join("format-4/pictures");
    assert_eq!(verify(&dir, |_| {}).unwrap().problems, []);
    let pictures = read_all(&dir, "rt/eye");
    assert_eq!(pictures.len(), 12);
    for (at, picture) in (0_u32..).zip(&pictures) {
        assert_eq!(picture.payload.len(), 20_012);
        assert_eq!(picture.payload[4..8], at.to_le_bytes());
    }
    let sum = pictures.iter().fold(0, |sum, it| sum ^ crc32fast::hash(&it.payload).rotate_left(1));
    assert_eq!(sum, 0x62a4e082);
}
