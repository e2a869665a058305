//! Tests that sites which use the same keys are recorded as different collection points.
//! A participant stands in for a bridge, with proxy writers that announce the site they speak for.

use tidewire_bus::origin::{Origin, any_point_at, point_at};
use tidewire_bus::{Participant, RawTopic, RawWriter, now_ns, testing};
use tidewire_capture::CaptureOptions;
use tidewire_idl::{Encoding, TypeHandle, TypeRegistry, TypeSupport, Value};
use tidewire_store::{StoreReader, TableName};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const SITES: [&str; 2] = ["robot1", "robot2"];

/// Creates a proxy writer, and waits until the recorder reads from it.
fn proxy(bridge: &Participant, topic: &str, ty: &TypeHandle, origin: &Origin) -> RawWriter {
    let topic = RawTopic::new(topic, &ty.name, true);
    let writer = bridge.proxy_writer(&topic, Some(ty), &blocking_qos(), origin).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer
}

fn encoded<T: TypeSupport>(value: &T) -> Vec<u8> {
    let mut payload = Vec::new();
    value.encode(Encoding::XCDR1, &mut payload);
    payload
}

/// Returns a type whose key names no point, and an encoded sample of it.
fn wheel_type_and_payload() -> (TypeHandle, Vec<u8>) {
    let mut types = TypeRegistry::new();
    types.add_str("wheel.idl", "@final struct Wheel { @key long id; double rpm; };").unwrap();
    let wheel_type = types.get("Wheel").unwrap();
    let wheel = Value::Struct(vec![("id".into(), Value::I32(1)), ("rpm".into(), Value::F64(9.0))]);
    let payload = tidewire_idl::encode(&wheel_type, &wheel, Encoding::XCDR1).unwrap();
    (wheel_type, payload)
}

/// Returns the point of each sample of a topic, sorted.
fn points_of_samples(reader: &StoreReader, topic: &str) -> Vec<String> {
    let samples = reader.merged_at(&[topic], None, None, None).unwrap();
    let mut points: Vec<String> =
        samples.map(|sample| sample.unwrap().1.info.point.to_string()).collect();
    points.sort();
    points
}

/// Returns the tag `point` of each series of a table, sorted.
fn points_of_series(reader: &StoreReader, table: &str) -> Vec<String> {
    let all_times = i64::MIN..=i64::MAX;
    let view = reader.tables().view(&TableName::new(table), &all_times).unwrap().unwrap();
    let series = view.all_series();
    let tag = series.tag("point").unwrap();
    let mut points: Vec<String> =
        view.series_in(&all_times).into_iter().map(|id| series.value(id, tag).to_owned()).collect();
    points.sort_unstable();
    points
}

#[test]
fn equal_keys_of_two_sites_are_two_points() {
    let domain = testing::free_domain();
    let [bridge, office] = ["bridge", "office"].map(|name| participant(domain, name, DDS_AND_SHM));
    let dir = tempfile::tempdir().unwrap();
    let recorder = start_recorder(&office, dir.path(), CaptureOptions::default());

    let (wheel_type, wheel) = wheel_type_and_payload();
    let temperature = encoded(&Temperature { point: "pump1".into(), celsius: 40.0 });
    let fields = vec![Cell { name: "idle".into(), value: Scalar::Number(1.0) }];
    let row = encoded(&Row { point: "gw".into(), tags: String::new(), fields });

    let mut writers = Vec::new();
    for site in SITES {
        // Temperatures and rows name their point in their key. Wheels get that of their writer.
        let any_point = Origin { site: site.into(), point: any_point_at(site) };
        let base = Origin { site: site.into(), point: point_at(site, "base") };
        writers
            .push((proxy(&bridge, "heat", &Temperature::descriptor(), &any_point), &temperature));
        writers.push((proxy(&bridge, "cpu", &Row::descriptor(), &any_point), &row));
        writers.push((proxy(&bridge, "wheel", &wheel_type, &base), &wheel));
    }

    // The second round finds its keys in the recorder's cache.
    for _ in 0..2 {
        for (writer, payload) in &writers {
            writer.write(payload, now_ns(), None).unwrap();
        }
    }
    until_stats(&recorder, "all samples", |stats| total_received(stats) == 12);
    recorder.stop(TIMEOUT).unwrap();

    let reader = StoreReader::open(dir.path()).unwrap();
    for (topic, point) in [("heat", "pump1"), ("wheel", "base")] {
        let expected = ["robot1", "robot1", "robot2", "robot2"].map(|site| point_at(site, point));
        assert_eq!(points_of_samples(&reader, topic), expected, "{topic}");
    }
    assert_eq!(points_of_series(&reader, "cpu"), ["robot1/gw", "robot2/gw"]);
}
