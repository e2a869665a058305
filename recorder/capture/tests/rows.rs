//! Tests that samples of the type `Row` are recorded as rows of a table, on both transports.
//! Three hosts each send two samples for every time, with one field each, which merge into one row.

use std::ops::ControlFlow;
use std::path::Path;

use tidewire_bus::{RawTopic, Transports, testing};
use tidewire_capture::CaptureOptions;
use tidewire_idl::TypeSupport;
use tidewire_store::{Piece, StoreReader, TableName, Value, Want};
use tidewire_types::line::{Cell, Field, Row, Scalar};

use crate::common::*;

const START: i64 = 1_700_000_000_000_000_000;
const HOSTS: usize = 3;
const ROWS: usize = 600;

fn row_with_field(host: usize, name: &str, value: f64) -> Row {
    let cell = Cell { name: name.to_owned(), value: Scalar::Number(value) };
    Row { point: "gw".into(), tags: format!("host=h{host}"), fields: vec![cell] }
}

#[derive(Debug, PartialEq)]
struct StoredRow {
    host: String,
    time: i64,
    a: Option<f64>,
    b: Option<f64>,
}

fn float_at(piece: &Piece<'_>, field: usize, row: usize) -> Option<f64> {
    match piece.cells[field]?.get(row)? {
        Value::Float(value) => Some(value),
        other => panic!("{other:?}"),
    }
}

/// Reads a table by host and time. Checks its fields and points, and that no topic was recorded.
fn read_table(dir: &Path, name: &str) -> Vec<StoredRow> {
    let reader = StoreReader::open(dir).unwrap();
    assert!(reader.topics().is_empty(), "no samples are kept beside the rows");
    let all_times = i64::MIN..=i64::MAX;
    let view =
        reader.tables().view(&TableName::new(name), &all_times).unwrap().expect("it is there");
    assert_eq!(view.fields().iter().map(|field| &*field.name).collect::<Vec<_>>(), ["a", "b"]);
    let series = view.series_in(&all_times);
    let all_series = view.all_series();
    let host = all_series.tag("host").unwrap();
    let point = all_series.tag("point").unwrap();

    let mut rows = Vec::new();
    let mut collect = |series: u32, piece: &Piece<'_>| {
        assert_eq!(all_series.value(series, point), "gw");
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let host = all_series.value(series, host).to_owned();
            rows.push(StoredRow {
                host,
                time: *time,
                a: float_at(piece, 0, row),
                b: float_at(piece, 1, row),
            });
        }
        ControlFlow::Continue(())
    };
    view.read(&Want::new(&series, &[0, 1]), &mut collect).unwrap();
    rows.sort_by(|left, right| (&left.host, left.time).cmp(&(&right.host, right.time)));
    rows
}

fn record_and_compare_rows(transports: Transports) {
    let domain = testing::free_domain();
    let [site, office] = ["plant", "desk"].map(|name| participant(domain, name, transports));
    let dir = tempfile::tempdir().unwrap();
    let recorder = start_recorder(&office, dir.path(), CaptureOptions::default());

    let qos = blocking_qos();
    let writer = site.writer::<Row>("plant/cpu", &qos).unwrap();
    // An ingress has such a second writer, for readers of single fields. The recorder ignores it.
    let field_writer = site.writer::<Field>("plant/cpu", &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    for i in 0..ROWS {
        let time = START + (i / HOSTS) as i64;
        writer.write_at(&row_with_field(i % HOSTS, "a", i as f64), time).unwrap();
        writer.write_at(&row_with_field(i % HOSTS, "b", -(i as f64)), time).unwrap();
    }

    // One more sample claims to be a row, but does not decode.
    let broken = RawTopic::new("plant/cpu", Row::TYPE_NAME, true);
    let broken = site.raw_writer(&broken, &qos).unwrap();
    broken.wait_for_readers(1, TIMEOUT).unwrap();
    broken.write(&[0, 1, 0, 0, 9, 9, 9, 9], 0, None).unwrap();
    until_stats(&recorder, "the rows", |stats| {
        stats.topics.first().is_some_and(|topic| (topic.received, topic.rejected) == (1201, 1))
    });
    let stats = recorder.stop(TIMEOUT).unwrap();
    drop(field_writer);

    let topic = stats.topic("plant/cpu").unwrap();
    assert_eq!((topic.recorded, topic.acknowledged, topic.lost), (1200, 1200, 0), "{stats:#?}");
    assert_eq!((&*topic.type_name, topic.known_type), (Row::TYPE_NAME, true));
    assert_eq!(stats.problems.len(), 1, "{:?}", stats.problems);
    assert!(stats.problems[0].contains("not a `tidewire::line::Row`"), "{:?}", stats.problems);

    let found = read_table(dir.path(), "plant/cpu");
    assert_eq!(found.len(), ROWS);
    let rows_per_host = ROWS / HOSTS;
    for (index, row) in found.into_iter().enumerate() {
        let host = index / rows_per_host;
        let step = index % rows_per_host;
        let value = (step * HOSTS + host) as f64;
        let expected = StoredRow {
            host: format!("h{host}"),
            time: START + step as i64,
            a: Some(value),
            b: Some(-value),
        };
        assert_eq!(row, expected);
    }
}

#[test]
fn rows_are_recorded_over_shared_memory() {
    record_and_compare_rows(DDS_AND_SHM);
}

#[test]
fn rows_are_recorded_over_dds() {
    record_and_compare_rows(DDS);
}
