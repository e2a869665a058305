//! Sites that use the same keys are recorded as different collection points.

use tidewire_bus::origin::{Origin, any_point_at, point_at};
use tidewire_bus::{Participant, RawTopic, RawWriter, now_ns, testing};
use tidewire_capture::CaptureOptions;
use tidewire_idl::{Encoding, TypeHandle, TypeRegistry, TypeSupport, Value};
use tidewire_store::{StoreReader, TableName};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const SITES: [&str; 2] = ["robot1", "robot2"];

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

#[test]
fn equal_keys_of_two_sites_are_two_points() {
    let domain = testing::free_domain();
    let [bridge, office] = ["bridge", "office"].map(|name| participant(domain, name, BOTH));
    let dir = tempfile::tempdir().unwrap();
    let recorder = recorder(&office, dir.path(), CaptureOptions::default());

    let mut types = TypeRegistry::new();
    types.add_str("wheel.idl", "@final struct Wheel { @key long id; double rpm; };").unwrap();
    let wheel_type = types.get("Wheel").unwrap();
    let wheel = Value::Struct(vec![("id".into(), Value::I32(1)), ("rpm".into(), Value::F64(9.0))]);
    let wheel = tidewire_idl::encode(&wheel_type, &wheel, Encoding::XCDR1).unwrap();
    let temperature = encoded(&Temperature { point: "pump1".into(), celsius: 40.0 });
    let fields = vec![Cell { name: "idle".into(), value: Scalar::Number(1.0) }];
    let row = encoded(&Row { point: "gw".into(), tags: String::new(), fields });

    let mut writers = Vec::new();
    for site in SITES {
        let of_keys = Origin { site: site.into(), point: any_point_at(site) };
        let of_node = Origin { site: site.into(), point: point_at(site, "base") };
        writers.push((proxy(&bridge, "heat", &Temperature::descriptor(), &of_keys), &temperature));
        writers.push((proxy(&bridge, "cpu", &Row::descriptor(), &of_keys), &row));
        writers.push((proxy(&bridge, "wheel", &wheel_type, &of_node), &wheel));
    }
    // The second round finds its keys in the recorder's cache.
    for _ in 0..2 {
        for (writer, payload) in &writers {
            writer.write(payload, now_ns(), None).unwrap();
        }
    }
    until_stats(&recorder, "all samples", |stats| {
        stats.topics.iter().map(|topic| topic.received).sum::<u64>() == 12
    });
    recorder.stop(TIMEOUT).unwrap();

    let reader = StoreReader::open(dir.path()).unwrap();
    for (topic, point) in [("heat", "pump1"), ("wheel", "base")] {
        let samples = reader.merged_at(&[topic], None, None, None).unwrap();
        let mut points: Vec<String> =
            samples.map(|sample| sample.unwrap().1.info.point.to_string()).collect();
        points.sort();
        let expected = ["robot1", "robot1", "robot2", "robot2"].map(|site| point_at(site, point));
        assert_eq!(points, expected, "{topic}");
    }
    let all = i64::MIN..=i64::MAX;
    let view = reader.tables().view(&TableName::new("cpu"), &all).unwrap().unwrap();
    let series = view.all_series();
    let tag = series.tag("point").unwrap();
    let mut points: Vec<&str> =
        view.series_in(&all).into_iter().map(|one| series.value(one, tag)).collect();
    points.sort_unstable();
    assert_eq!(points, ["robot1/gw", "robot2/gw"]);
}
