//! Tests blocks by instance, which group the samples of a keyed topic by key, in pages behind an
//! index. Through loads, compactions, deletions and repairs, they must give back the same samples
//! in the same order as ordinary blocks. The fixture is a fleet of 60 vehicles.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::json;
use tidewire_idl::cdr::KeyReader;
use tidewire_idl::{
    Encoding, Guid, InstanceState, Sample, TypeHandle, TypeRegistry, Value, encode,
};
use tidewire_store::repair::{RepairOptions, repair};
use tidewire_store::{
    Chunk, Leaf, Manifest, Order, Scan, Store, StoreOptions, StoreReader, TopicId, TopicMeta,
    fuzzing, verify,
};

use crate::common::{lazy, sample};

const MS: i64 = 1_000_000;
const TOPIC: &str = "fleet";
const IDL: &str = "
    @final struct Leg { sequence<short> stops; };
    @final struct Vehicle { double speed; @key string depot; @key long id; sequence<Leg> legs; };";

/// The first block of a data file starts after this many bytes.
const FILE_HEADER_BYTES: usize = 16;
/// The first letter of `depot` follows the CDR header, `speed` and the string's length.
const DEPOT_OFFSET: usize = 16;
/// A recording gets this format version with its first block by instance.
const FORMAT_BY_INSTANCE: u64 = 6;

static VEHICLE: LazyLock<TypeHandle> = LazyLock::new(|| {
    let mut types = TypeRegistry::new();
    types.add_str("fleet.idl", IDL).unwrap();
    types.get("Vehicle").unwrap()
});

/// 1,500 samples of 60 instances and three writers. Many share their time, some are late, and some
/// are disposes.
static SAMPLES: LazyLock<Vec<Sample>> = LazyLock::new(|| {
    let mut random = StdRng::seed_from_u64(59);
    (0..1500).map(|number| vehicle(number, &mut random)).collect()
});

fn vehicle(number: i64, random: &mut StdRng) -> Sample {
    let depot = ["", "north", "north-east"][random.random_range(0..3)];
    let legs = vec![json!({ "stops": vec![number; number as usize % 4] }); number as usize % 3];
    let id = random.random_range(-10..10);
    let json = json!({ "speed": number, "depot": depot, "id": id, "legs": legs });
    let encoding = if number % 5 == 0 { Encoding::XCDR1.big_endian() } else { Encoding::XCDR1 };
    let payload = encode(&VEHICLE, &Value::from_json(&VEHICLE, &json).unwrap(), encoding).unwrap();

    let delay = if number % 37 == 0 { 20 } else { 0 };
    let mut sample = sample("east", (20 + number / 4 - delay) * MS, number as u64 + 1, &payload);
    sample.info.reception_time = (1_000 + number) * MS;
    sample.info.writer = Guid([random.random_range(1..4); 16]);
    sample.info.key = KeyReader::new(&VEHICLE).unwrap().key_hash(&payload).unwrap();

    if number % 101 == 100 {
        sample.info.state = InstanceState::Disposed;
        sample.payload = payload[..number as usize % 9].to_vec().into();
    }
    sample
}

fn open(dir: &Path, block_bytes: usize) -> (Store, TopicId) {
    let store = Store::open(dir, StoreOptions { block_bytes, ..lazy() }).unwrap();
    let descriptor = Some((**VEHICLE).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw(TOPIC, "Vehicle") };
    let topic = store.register_topic(&meta).unwrap();
    (store, topic)
}

/// With this size, all samples make one block of several pages.
const SMALL_BLOCKS: usize = 2 << 10;
/// With this size, all samples make one ordinary block.
const LARGE_BLOCKS: usize = 1 << 20;

fn append_all(store: &Store, topic: TopicId, samples: &[Sample]) {
    for sample in samples {
        store.append(topic, sample).unwrap();
    }
}

fn record(samples: &[Sample], block_bytes: usize) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), block_bytes);
    append_all(&store, topic, samples);
    store.close().unwrap();
    dir
}

fn chunks(dir: &Path) -> Vec<Chunk> {
    let reader = StoreReader::open(dir).unwrap();
    reader.scan(&Scan::topic(TOPIC)).unwrap().map(Result::unwrap).collect()
}

fn only_chunk(dir: &Path) -> Chunk {
    let [chunk] = chunks(dir).try_into().expect("one block");
    chunk
}

/// The samples by source time and arrival.
fn in_order(samples: &[Sample]) -> Vec<Sample> {
    let mut sorted = samples.to_vec();
    sorted.sort_by_key(|sample| sample.info.source_time);
    sorted
}

/// Asserts that the recording is one intact block by instance with exactly these samples.
fn assert_by_instance(dir: &Path, samples: &[Sample]) {
    let chunk = only_chunk(dir);
    assert!(chunk.by_instance().expect("a block by instance").index().pages().len() > 3);
    assert!(chunk.samples().unwrap() == in_order(samples));
    assert_eq!(Manifest::read(dir).unwrap().format, FORMAT_BY_INSTANCE);
    assert_eq!(verify(dir, |_| {}).unwrap().problems, []);
}

fn replayed(dir: &Path, order: Order) -> Vec<Sample> {
    let mut reader = StoreReader::open(dir).unwrap();
    reader.set_order(order);
    reader.merged(&[TOPIC], None, None).unwrap().map(|item| item.unwrap().1).collect()
}

fn only_file(dir: &Path) -> std::path::PathBuf {
    fs::read_dir(dir.join("parts")).unwrap().next().unwrap().unwrap().path()
}

#[test]
fn every_reader_gets_what_an_ordinary_block_gives() {
    let by_instance = record(&SAMPLES, SMALL_BLOCKS);
    let ordinary = record(&SAMPLES, LARGE_BLOCKS);

    assert_by_instance(by_instance.path(), &SAMPLES);
    assert_eq!(Manifest::read(ordinary.path()).unwrap().format, 2);
    for order in [Order::Source, Order::Reception] {
        assert!(replayed(by_instance.path(), order) == replayed(ordinary.path(), order));
    }

    let found = only_chunk(by_instance.path());
    let expected = only_chunk(ordinary.path());
    assert_eq!(found.times().unwrap(), expected.times().unwrap());
    assert_eq!(found.writers().unwrap(), expected.writers().unwrap());
    assert_eq!(found.stats(), expected.stats());
}

#[test]
fn leaves_are_those_of_the_data_samples_in_time_order() {
    let mut data_samples = SAMPLES.clone();
    data_samples.retain(|sample| sample.info.state == InstanceState::Alive);
    let by_instance = record(&SAMPLES, SMALL_BLOCKS);
    let ordinary = record(&data_samples, LARGE_BLOCKS);
    let names = ["legs[].stops[]", "speed", "legs#", "@reception_time", "@sequence_number", "id"];

    let found = only_chunk(by_instance.path()).shared_leaves(&names).unwrap();
    let expected = only_chunk(ordinary.path()).shared_leaves(&names).unwrap();
    assert_eq!((found.times, found.values), (expected.times, expected.values));
}

#[test]
fn the_index_finds_the_samples_of_each_instance() {
    let dir = record(&SAMPLES, SMALL_BLOCKS);
    let chunk = only_chunk(dir.path());
    let reader = chunk.by_instance().unwrap();
    let index = reader.index();

    let [(_, Leaf::Text(depots)), (_, Leaf::I64(ids))] = index.keys() else { panic!("{index:?}") };
    let keys: Vec<_> = depots.numbers().iter().map(|number| depots.get(*number)).zip(ids).collect();
    assert!(keys.len() == 60 && keys.is_sorted_by(|a, b| a < b), "{keys:?}");

    for instance in [0, 31, 59] {
        let rows: Vec<u32> = index.rows_of(instance).map(|row| row as u32).collect();
        let found = reader.samples(&rows).unwrap();
        let mut expected = in_order(&SAMPLES);
        expected.retain(|sample| {
            sample.info.key == found[0].info.key && sample.info.state == InstanceState::Alive
        });
        assert_eq!(found, expected);
        let leaves = reader.leaves(&rows, &["id"]).unwrap();
        assert_eq!(*leaves.values[0], Leaf::I64(vec![ids[instance]; rows.len()]));
    }
}

#[test]
fn a_sample_that_does_not_decode_keeps_its_block_ordinary() {
    // The payload is truncated, has a NUL within a string, or has invalid UTF-8.
    let changes: [fn(&mut Vec<u8>); 3] = [
        |payload| payload.truncate(payload.len() - 3),
        |payload| payload[DEPOT_OFFSET] = 0,
        |payload| payload[DEPOT_OFFSET] = 0xff,
    ];
    let has_depot = |sample: &Sample| sample.payload.get(DEPOT_OFFSET) == Some(&b'n');
    let broken = 400 + SAMPLES[400..].iter().position(has_depot).unwrap();

    for change in changes {
        let mut samples = SAMPLES[..500].to_vec();
        let mut payload = samples[broken].payload.to_vec();
        change(&mut payload);
        samples[broken].payload = payload.into();

        let dir = record(&samples, SMALL_BLOCKS);
        let chunk = only_chunk(dir.path());
        assert!(!chunk.is_by_instance());
        assert!(chunk.samples().unwrap() == in_order(&samples));
    }
}

#[test]
fn a_load_orders_the_samples_of_many_frames() {
    let dir = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), SMALL_BLOCKS);

    let mut load = store.load().unwrap();
    for samples in SAMPLES.chunks(250) {
        let plain: Bytes = samples.iter().flat_map(|sample| sample.payload.to_vec()).collect();
        load.enter(zstd::bulk::compress(&plain, 1).unwrap().into(), plain.clone()).unwrap();
        let mut rest = plain;
        for sample in samples {
            // An empty slice would not point into the frame, and overtake those that do.
            if !sample.payload.is_empty() {
                let payload = rest.split_to(sample.payload.len());
                load.append(topic, Sample { info: sample.info.clone(), payload }).unwrap();
            }
        }
    }
    load.finish().unwrap();
    store.close().unwrap();

    let mut expected = SAMPLES.clone();
    expected.retain(|sample| !sample.payload.is_empty());
    assert_by_instance(dir.path(), &expected);
}

#[test]
fn compaction_orders_ordinary_blocks_and_deletion_keeps_the_order() {
    let dir = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), LARGE_BLOCKS);
    for samples in SAMPLES.chunks(750) {
        append_all(&store, topic, samples);
        store.seal().unwrap();
    }
    store.close().unwrap();
    assert!(!chunks(dir.path()).iter().any(Chunk::is_by_instance));

    let (store, topic) = open(dir.path(), SMALL_BLOCKS);
    let mut expected = SAMPLES.clone();
    // Enough files for a background compaction to take them all.
    for samples in SAMPLES.chunks(750) {
        for sample in samples {
            let mut later = sample.clone();
            later.info.source_time += 1_000 * MS;
            store.append(topic, &later).unwrap();
            expected.push(later);
        }
        store.seal().unwrap();
    }
    store.maintain().unwrap();
    assert_by_instance(dir.path(), &expected);

    let deleted = 100 * MS..=1_100 * MS;
    store.delete_samples(TOPIC, &deleted).unwrap();
    store.close().unwrap();
    expected.retain(|sample| !deleted.contains(&sample.info.source_time));
    assert_by_instance(dir.path(), &expected);
}

#[test]
fn blocks_do_not_grow_if_very_many_series_have_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (store, topic) = open(dir.path(), 16 << 10);
    for point in 0..1_100 {
        let mut sample = SAMPLES[0].clone();
        sample.info.point = point.to_string().into();
        store.append(topic, &sample).unwrap();
    }

    append_all(&store, topic, &SAMPLES);
    store.close().unwrap();

    assert!(chunks(dir.path()).iter().all(|chunk| chunk.header().payload_bytes < 17 << 10));
}

#[test]
fn a_fast_series_is_recorded_by_instance_only_if_it_has_very_many() {
    for (instances, is_by_instance) in [(100, false), (1_000, true)] {
        let mut samples = SAMPLES.clone();
        for (number, sample) in (0u32..).zip(&mut samples) {
            // The samples arrive a nanosecond apart.
            sample.info.reception_time = number.into();
            sample.info.key.0 = [0; 16];
            sample.info.key.0[..4].copy_from_slice(&(number % instances).to_be_bytes());
        }

        let dir = record(&samples, 16 << 10);
        assert_eq!(chunks(dir.path()).iter().any(Chunk::is_by_instance), is_by_instance);
    }
}

#[test]
fn a_flipped_bit_is_found_and_repaired() {
    let dir = record(&SAMPLES[..500], SMALL_BLOCKS);
    let file = only_file(dir.path());
    let data_len = only_chunk(dir.path()).header().data_len as usize;
    let intact = fs::read(&file).unwrap();

    // The first offset is in the index, and the second is in a page.
    for offset in [30, data_len * 2 / 3] {
        let mut bytes = intact.clone();
        bytes[FILE_HEADER_BYTES + offset] ^= 4;
        fs::write(only_file(dir.path()), bytes).unwrap();

        let chunk = only_chunk(dir.path());
        assert!(chunk.samples().is_err() && chunk.shared_leaves(&["speed"]).is_none());
        assert_eq!(verify(dir.path(), |_| {}).unwrap().problems.len(), 1);

        repair(dir.path(), &RepairOptions::default(), |_| {}).unwrap();
        assert_by_instance(dir.path(), &SAMPLES[..500]);
    }
}

#[test]
fn a_wrong_index_with_right_checksums_is_refused_or_harmless() {
    let dir = record(&SAMPLES[..120], SMALL_BLOCKS);
    let mut header = only_chunk(dir.path()).header().clone();
    let intact =
        &fs::read(only_file(dir.path())).unwrap()[FILE_HEADER_BYTES..][..header.data_len as usize];

    // The index begins with its codec (byte 0), its length (1..5) and its CRC (5..9).
    assert_eq!(intact[0], 12, "the codec of the index");
    let index_end = 5 + u32::from_le_bytes(intact[1..5].try_into().unwrap()) as usize;
    let expected = fuzzing::open(&header, intact, Some(&VEHICLE)).unwrap();

    let mut refused = 0;
    for offset in (0..index_end).step_by(3) {
        let mut data = intact.to_vec();
        data[offset] ^= 0x11;
        let index_crc = crc32fast::hash(&data[9..index_end]);
        data[5..9].copy_from_slice(&index_crc.to_le_bytes());
        header.data_crc = crc32fast::hash(&data);

        match fuzzing::open(&header, &data, Some(&VEHICLE)) {
            Ok(payloads) => assert!(payloads == expected, "byte {offset}"),
            Err(_) => refused += 1,
        }
    }
    assert!(refused > 10);
}
