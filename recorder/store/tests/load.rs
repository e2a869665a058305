//! Tests loads, which write samples straight to files without the journal, as an import does.
//!
//! A load may be given frames: compressed stretches of the imported file, which it keeps as they
//! are. What it has loaded must read like any other data, also beside what is recorded meanwhile.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::{Definition, Member, Primitive, Sample, TypeDescriptor, TypeRef};
use tidewire_store::{Leaf, Scan, Store, StoreReader, TopicId, TopicMeta, verify};

use crate::common::{fast, lazy, order, read_all, sample, vibration_payload, vibration_topic};

/// Describes a topic of `struct Picture { long width; sequence<octet> data; }`.
fn picture_topic() -> TopicMeta {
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

/// Encodes a `Picture` of compressible noise as little-endian CDR.
fn picture(width: i32, random: &mut StdRng) -> Vec<u8> {
    let data: Vec<u8> =
        (0..random.random_range(30_000..60_000)).map(|_| random.random_range(0..9)).collect();
    let head = [&[0, 1, 0, 0][..], &width.to_le_bytes(), &(data.len() as u32).to_le_bytes()];
    [&head.concat()[..], &data].concat()
}

const SAMPLES_PER_FRAME: usize = 3;

struct Frame {
    packed: Bytes,
    plain: Bytes,
}

/// Packs the payloads between other bytes, and makes the samples point into the plain frame.
fn pack_frame(samples: &mut [Sample]) -> Frame {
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
    Frame { packed, plain }
}

fn times_and_payloads(samples: &[Sample]) -> Vec<(i64, Bytes)> {
    samples.iter().map(|sample| (sample.info.source_time, sample.payload.clone())).collect()
}

fn data_file_bytes(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir.join("parts")).unwrap();
    files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
}

/// Returns 30 pictures whose width is their number. Every second one comes late.
fn picture_samples(random: &mut StdRng) -> Vec<Sample> {
    let make = |number: i64| {
        let time = (number ^ 1) * 1000;
        sample("eye", time, number as u64, &picture(number as i32, random))
    };
    (0..30).map(make).collect()
}

/// Loads the samples of each topic in frames, and returns the size of all packed frames.
fn load_in_frames(store: &Store, topics: [(TopicId, &mut [Sample]); 2]) -> u64 {
    let mut load = store.load().unwrap();
    let mut packed_bytes = 0;
    for (topic, samples) in topics {
        for samples in samples.chunks_mut(SAMPLES_PER_FRAME) {
            let frame = pack_frame(samples);
            packed_bytes += frame.packed.len() as u64;
            load.enter(frame.packed, frame.plain).unwrap();
            for sample in samples {
                load.append(topic, sample.clone()).unwrap();
            }
            load.leave().unwrap();
        }
    }
    load.finish().unwrap();
    packed_bytes
}

/// Reads the member `width` as a column, without the pictures' data.
fn sorted_widths(reader: &StoreReader) -> Vec<i64> {
    let mut widths = Vec::new();
    for chunk in reader.scan(&Scan::topic("pictures")).unwrap() {
        let chunk = chunk.unwrap();
        assert_eq!(chunk.stats()[0].1.count as usize, SAMPLES_PER_FRAME);
        match &chunk.leaves(&["width"]).unwrap().values[..] {
            [Leaf::I64(values)] => widths.extend_from_slice(values),
            other => panic!("{other:?}"),
        }
    }
    widths.sort_unstable();
    widths
}

#[test]
fn frames_are_kept_as_they_are_and_give_back_what_is_in_them() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let mut random = StdRng::seed_from_u64(5);
    let known = store.register_topic(&picture_topic()).unwrap();
    // Nothing is known of its type.
    let raw = store.register_topic(&TopicMeta::raw("raw", "R")).unwrap();
    let mut pictures = picture_samples(&mut random);
    let mut raw_pictures = picture_samples(&mut random);

    let packed = load_in_frames(&store, [(known, &mut pictures), (raw, &mut raw_pictures)]);

    order(&mut pictures);
    order(&mut raw_pictures);
    assert_eq!(store.stats().samples, 60);
    assert_eq!(
        times_and_payloads(&read_all(dir.path(), "pictures")),
        times_and_payloads(&pictures)
    );
    assert_eq!(times_and_payloads(&read_all(dir.path(), "raw")), times_and_payloads(&raw_pictures));
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);

    // The files are at most 5 % larger than the frames.
    let size = data_file_bytes(dir.path());
    assert!((packed..packed + packed / 20).contains(&size), "{size} bytes for {packed}");

    // Frames raise the format on disk, while the store has the manifest that it was opened with.
    assert_eq!(store.manifest().format, 2);
    let manifest = std::fs::read_to_string(dir.path().join("tidewire.json")).unwrap();
    assert!(manifest.contains("\"format\": 4"));

    // Small members are read without the pictures.
    let reader = StoreReader::open(dir.path()).unwrap();
    let widths = sorted_widths(&reader);
    assert_eq!(widths, (0..30).collect::<Vec<i64>>());

    // A rewrite keeps the samples.
    assert_eq!(store.delete_samples("pictures", &(0..=0)).unwrap(), 1);
    pictures.remove(0);
    store.close().unwrap();
    assert_eq!(
        times_and_payloads(&read_all(dir.path(), "pictures")),
        times_and_payloads(&pictures)
    );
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
        let sample_of_round = |point: &str, number: u64| {
            let number = round * 10_000 + number;
            sample(point, number as i64, number, &vibration_payload(point, number))
        };

        std::thread::scope(|scope| {
            scope.spawn(|| {
                for number in 0..3000 {
                    store.append(live, &sample_of_round("live", number)).unwrap();
                }
            });
            let mut load = store.load().unwrap();
            for number in 0..5000 {
                load.append(topic, sample_of_round(["a", "b"][number as usize % 2], number))
                    .unwrap();
            }
            load.finish().unwrap();
        });

        // At the crash, this sample is only in the journal.
        store.append(live, &sample_of_round("live", 3000)).unwrap();
        store.sync().unwrap();
        store.abandon();
        if round == 2 {
            // The index is rebuilt from the files, which must not hide what only the journal has.
            std::fs::remove_dir_all(dir.path().join("index")).unwrap();
        }
        expected.extend((0..=3000).map(|number| round as i64 * 10_000 + number));
    }

    let store = Store::open(dir.path(), fast()).unwrap();
    assert_eq!(store.recovery().problems.len(), 0, "{:?}", store.recovery());
    store.close().unwrap();
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
    let found: Vec<i64> =
        read_all(dir.path(), "live").iter().map(|sample| sample.info.source_time).collect();
    assert_eq!(found, expected);
    assert_eq!(read_all(dir.path(), "vibration").len(), 20_000);
}

#[test]
fn a_load_that_is_left_takes_nothing_with_it() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    let topic = store.register_topic(&vibration_topic()).unwrap();
    let mut load = store.load().unwrap();
    for number in 0..1000 {
        load.append(topic, sample("a", number as i64, number, &vibration_payload("a", number)))
            .unwrap();
    }

    drop(load);
    assert_eq!(data_file_bytes(dir.path()), 0);

    store.append(topic, &sample("a", 5, 5, &vibration_payload("a", 5))).unwrap();
    store.close().unwrap();
    assert_eq!(read_all(dir.path(), "vibration").len(), 1);
    assert_eq!(verify(dir.path(), |_| {}).unwrap().problems, []);
}

/// The archive has numbered pictures of 20 KB, imported by the release that brought format 4.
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
    for (number, picture) in (0_u32..).zip(&pictures) {
        assert_eq!(picture.payload.len(), 20_012);
        assert_eq!(picture.payload[4..8], number.to_le_bytes());
    }
    let sum = pictures
        .iter()
        .fold(0, |sum, sample| sum ^ crc32fast::hash(&sample.payload).rotate_left(1));
    assert_eq!(sum, 0x62a4e082);
}
