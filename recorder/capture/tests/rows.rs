//! Rows of line protocol from any writer are recorded into tables.

use std::ops::ControlFlow;
use std::path::Path;

use tidewire_bus::{RawTopic, Transports, testing};
use tidewire_capture::CaptureOptions;
use tidewire_idl::TypeSupport;
use tidewire_store::{Piece, StoreReader, TableName, Value, Want};
use tidewire_types::line::{Cell, Field, Row, Scalar};

use crate::common::*;

const START: i64 = 1_700_000_000_000_000_000;

fn row(host: usize, fields: &[(&str, f64)]) -> Row {
    let cell = |(name, value): &(&str, f64)| Cell {
        name: (*name).to_owned(),
        value: Scalar::Number(*value),
    };
    Row {
        point: "gw".into(),
        tags: format!("host=h{host}"),
        fields: fields.iter().map(cell).collect(),
    }
}

/// Host, time and the fields `a` and `b` of every row.
fn table(dir: &Path, name: &str) -> Vec<(String, i64, Option<f64>, Option<f64>)> {
    let reader = StoreReader::open(dir).unwrap();
    assert!(reader.topics().is_empty(), "no samples are kept beside the rows");
    let all = i64::MIN..=i64::MAX;
    let view = reader.tables().view(&TableName::new(name), &all).unwrap().expect("it is there");
    assert_eq!(view.fields().iter().map(|f| &*f.name).collect::<Vec<_>>(), ["a", "b"]);
    let (series, known) = (view.series_in(&all), view.all_series());
    let (host, point) = (known.tag("host").unwrap(), known.tag("point").unwrap());
    let mut rows = Vec::new();
    let mut take = |series: u32, piece: &Piece<'_>| {
        assert_eq!(known.value(series, point), "gw");
        let value = |field: usize, row: usize| match piece.cells[field]?.get(row)? {
            Value::Float(value) => Some(value),
            other => panic!("{other:?}"),
        };
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let host = known.value(series, host).to_owned();
            rows.push((host, *time, value(0, row), value(1, row)));
        }
        ControlFlow::Continue(())
    };
    view.read(&Want::new(&series, &[0, 1]), &mut take).unwrap();
    rows.sort_by(|a, b| (&a.0, a.1).cmp(&(&b.0, b.1)));
    rows
}

fn recorded(transports: Transports) {
    let domain = testing::free_domain();
    let [site, office] = ["plant", "desk"].map(|name| participant(domain, name, transports));
    let dir = tempfile::tempdir().unwrap();
    let recorder = recorder(&office, dir.path(), CaptureOptions::default());

    let qos = blocking_qos();
    let writer = site.writer::<Row>("plant/cpu", &qos).unwrap();
    // As an ingress has one for those who read single fields.
    let copies = site.writer::<Field>("plant/cpu", &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    for i in 0..600 {
        writer.write_at(&row(i % 3, &[("a", i as f64)]), START + i as i64 / 3).unwrap();
        // The same time once more, with another field.
        writer.write_at(&row(i % 3, &[("b", -(i as f64))]), START + i as i64 / 3).unwrap();
    }
    let broken = RawTopic::new("plant/cpu", Row::TYPE_NAME, true);
    let broken = site.raw_writer(&broken, &qos).unwrap();
    broken.wait_for_readers(1, TIMEOUT).unwrap();
    broken.write(&[0, 1, 0, 0, 9, 9, 9, 9], 0, None).unwrap();
    until_stats(&recorder, "the rows", |stats| {
        stats.topics.first().is_some_and(|t| (t.received, t.rejected) == (1201, 1))
    });
    let stats = recorder.stop(TIMEOUT).unwrap();
    drop(copies);
    let topic = stats.topic("plant/cpu").unwrap();
    assert_eq!((topic.recorded, topic.acknowledged, topic.lost), (1200, 1200, 0), "{stats:#?}");
    assert_eq!((&*topic.type_name, topic.known_type), (Row::TYPE_NAME, true));
    assert_eq!(stats.problems.len(), 1, "{:?}", stats.problems);
    assert!(stats.problems[0].contains("not a `tidewire::line::Row`"), "{:?}", stats.problems);

    let found = table(dir.path(), "plant/cpu");
    assert_eq!(found.len(), 600);
    for (at, row) in found.into_iter().enumerate() {
        let (host, time) = (at / 200, at % 200);
        let i = (time * 3 + host) as f64;
        assert_eq!(row, (format!("h{host}"), START + time as i64, Some(i), Some(-i)));
    }
}

#[test]
fn rows_are_recorded_over_shared_memory() {
    recorded(Transports { dds: true, shm: true });
}

#[test]
fn rows_are_recorded_over_dds() {
    recorded(Transports { dds: true, shm: false });
}
