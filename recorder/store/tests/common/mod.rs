//! Fixtures of the store's tests: options, samples of a known type, random rows with a model of
//! them, and functions that read everything back. The tests of the tiers include this file too.
#![allow(dead_code)]

pub mod folder;

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::path::Path;
use std::time::Duration;

use rand::Rng;
use rand::rngs::StdRng;
use tidewire_idl::{
    Definition, Extensibility, Guid, InstanceState, KeyHash, Member, Primitive, Sample, SampleInfo,
    TypeDescriptor, TypeRef,
};
use tidewire_store::tables::Tables;
use tidewire_store::{Batch, Scan, StoreOptions, StoreReader, TableName, TopicMeta, Value, Want};

/// Returns options with short waits and small blocks, so that commits and seals happen often.
pub fn fast() -> StoreOptions {
    StoreOptions {
        commit_interval: Duration::from_millis(1),
        block_bytes: 2 << 10,
        block_age: Duration::from_millis(50),
        shard_interval: Duration::from_millis(20),
        map_bytes: 1 << 20,
        min_free_bytes: 0,
        ..StoreOptions::default()
    }
}

/// Returns options with which data stays in the journal until a test seals it into files.
pub fn lazy() -> StoreOptions {
    StoreOptions {
        block_bytes: 64 << 20,
        block_age: Duration::from_secs(3600),
        shard_interval: Duration::from_secs(3600),
        ..fast()
    }
}

/// Builds a sample. Points whose names differ in length get different writers.
pub fn sample(point: &str, time: i64, sequence: u64, payload: &[u8]) -> Sample {
    Sample {
        info: SampleInfo {
            source_time: time,
            reception_time: time.wrapping_add(1_000),
            writer: Guid([point.len() as u8; 16]),
            sequence,
            key: KeyHash([7; 16]),
            state: InstanceState::Alive,
            point: point.into(),
        },
        payload: payload.to_vec().into(),
    }
}

/// Describes `struct Vibration { @key string<63> point; float x, y; double z; long long t; unsigned
/// short q[3]; }`.
pub fn vibration() -> TypeDescriptor {
    let member = |name: &str, id, ty| Member {
        name: name.to_owned(),
        id,
        ty,
        key: id == 0,
        optional: false,
        must_understand: false,
        default: None,
        unit: None,
    };
    let number = TypeRef::Primitive;
    let members = vec![
        member("point", 0, TypeRef::String { bound: Some(63) }),
        member("x", 1, number(Primitive::F32)),
        member("y", 2, number(Primitive::F32)),
        member("z", 3, number(Primitive::F64)),
        member("t", 4, number(Primitive::I64)),
        member("q", 5, TypeRef::Array { element: Box::new(number(Primitive::U16)), dims: vec![3] }),
    ];
    let root = Definition::Struct { extensibility: Extensibility::Final, base: None, members };
    TypeDescriptor {
        name: "test::Vibration".into(),
        types: BTreeMap::from([("test::Vibration".to_owned(), root)]),
        inexact: Default::default(),
    }
}

pub fn vibration_topic() -> TopicMeta {
    TopicMeta {
        keyed: true,
        descriptor: Some(vibration()),
        ..TopicMeta::raw("vibration", "test::Vibration")
    }
}

/// The encapsulation header of little-endian XCDR1. Alignment counts from its end.
const CDR_HEADER: [u8; 4] = [0, 1, 0, 0];

fn align(payload: &mut Vec<u8>, alignment: usize) {
    while !(payload.len() - CDR_HEADER.len()).is_multiple_of(alignment) {
        payload.push(0);
    }
}

/// Encodes a `Vibration` whose numeric members all follow from `number`.
pub fn vibration_payload(point: &str, number: u64) -> Vec<u8> {
    let mut out = CDR_HEADER.to_vec();
    out.extend_from_slice(&(point.len() as u32 + 1).to_le_bytes());
    out.extend_from_slice(point.as_bytes());
    out.push(0);

    // The members `x` and `y`.
    align(&mut out, 4);
    out.extend_from_slice(&((number as f32) * 0.25).to_le_bytes());
    out.extend_from_slice(&(-(number as f32)).to_le_bytes());

    // The members `z`, `t` and `q`.
    align(&mut out, 8);
    out.extend_from_slice(&((number as f64) * 1.5).to_le_bytes());
    out.extend_from_slice(&(number as i64 - 5).to_le_bytes());
    for index in 0..3u16 {
        out.extend_from_slice(&(number as u16 % 50 + index).to_le_bytes());
    }
    out
}

/// Reads every sample of a topic, sorted by [`order`]. The recording must have no damage.
pub fn read_all(dir: &Path, topic: &str) -> Vec<Sample> {
    let reader = StoreReader::open(dir).unwrap();
    assert!(reader.problems().is_empty(), "{:?}", reader.problems());
    scan_all(&reader, topic)
}

/// Does what [`read_all`] does with an open reader, and checks the count and order of each chunk.
pub fn scan_all(reader: &StoreReader, topic: &str) -> Vec<Sample> {
    let mut samples = Vec::new();
    for chunk in reader.scan(&Scan::topic(topic)).unwrap() {
        let chunk = chunk.unwrap();
        let found = chunk.samples().unwrap();
        assert_eq!(chunk.header().count as usize, found.len());
        assert!(found.is_sorted_by_key(|sample| sample.info.source_time));
        samples.extend(found);
    }
    order(&mut samples);
    samples
}

/// Decodes the samples that a scan finds, and counts them.
pub fn count_samples(reader: &StoreReader, scan: &Scan) -> usize {
    reader.scan(scan).unwrap().map(|chunk| chunk.unwrap().samples().unwrap().len()).sum()
}

/// Sorts samples by time, point and sequence number.
pub fn order(samples: &mut [Sample]) {
    samples.sort_by(|a, b| {
        let key = |sample: &Sample| {
            (sample.info.source_time, sample.info.point.clone(), sample.info.sequence)
        };
        key(a).cmp(&key(b))
    });
}

/// The range of all times.
pub const ALL: RangeInclusive<i64> = i64::MIN..=i64::MAX;
pub const HOUR: i64 = 3_600_000_000_000;

/// The expected content of tables: values by table, host, time and field.
pub type Model = BTreeMap<(String, String, i64, String), i64>;

/// Adds random rows at full hours to a batch and to the model. They belong to the tables `t0` to
/// `t2` and the hosts `h0` to `h8`. All have the field `a`, and about half have `b`.
pub fn fill(
    batch: &mut Batch,
    model: &mut Model,
    rng: &mut StdRng,
    rows: usize,
    hours: RangeInclusive<i64>,
) {
    for _ in 0..rows {
        let table = format!("t{}", rng.random_range(0..3));
        let host = format!("h{}", rng.random_range(0..9));
        let time = rng.random_range(hours.clone()) * HOUR;

        let table_rows = batch.rows(&TableName::new(&table));
        let series = table_rows.series([("host", host.as_str())]);
        for field in ["a", "b"] {
            if field == "a" || rng.random() {
                let value = rng.random_range(0..1000);
                let column = table_rows.column(field, Value::Integer(0).kind());
                table_rows.set(column, Value::Integer(value));
                model.insert((table.clone(), host.clone(), time, field.into()), value);
            }
        }
        table_rows.end(series, time);
    }
}

/// Reads all tables that [`fill`] has written, for a comparison with the model.
pub fn read(tables: &Tables) -> Model {
    let mut model = Model::new();
    for name in &tables.catalog().tables {
        let view = tables.view(name, &ALL).unwrap().expect("it is listed");
        let series = view.series_in(&ALL);
        let fields: Vec<usize> = (0..view.fields().len()).collect();
        view.read(&Want::new(&series, &fields), &mut |series, piece| {
            let host = view.all_series().value(series, 0);
            for (field, cells) in view.fields().iter().zip(piece.cells) {
                for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                    let value = cells.and_then(|cells| cells.get(row));
                    if let Some(Value::Integer(value)) = value {
                        let key = (name.name.clone(), host.into(), *time, field.name.to_string());
                        assert_eq!(model.insert(key, value), None, "a value comes once");
                    }
                }
            }
            ControlFlow::Continue(())
        })
        .unwrap();
    }
    model
}
