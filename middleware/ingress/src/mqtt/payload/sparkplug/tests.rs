//! Tests quality, compression and rebirth requests by the rows that Sparkplug messages give.
//!
//! A brief row such as `0 flow=1.5` is its seconds after the payload's timestamp, and its fields.

use std::io::Read;

use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};
use prost::Message;

use super::proto::{Metric, Payload, PropertySet, PropertyValue, Value};
use crate::mqtt::testing::TestSubscriber;

const DATA: &str = "spBv1.0/g/DDATA/n/d";
const BIRTH: &str = "spBv1.0/g/DBIRTH/n/d";

fn flow() -> Metric {
    Metric {
        name: Some("flow".into()),
        alias: Some(1),
        value: Some(Value::Double(1.5)),
        ..Metric::default()
    }
}

fn payload(seq: u64, metric: Metric) -> Vec<u8> {
    let timestamp = Some(1_777_636_800_000);
    Payload { timestamp, seq: Some(seq), metrics: vec![metric], ..Payload::default() }
        .encode_to_vec()
}

/// Wraps what `encoder` yields in a payload that declares it as compressed with `algorithm`.
fn compressed(algorithm: &str, mut encoder: impl Read) -> Vec<u8> {
    let metric = Metric {
        name: Some("algorithm".into()),
        value: Some(Value::String(algorithm.into())),
        ..Metric::default()
    };
    let mut outer =
        Payload { uuid: b"SPBV1.0_COMPRESSED".into(), metrics: vec![metric], ..Payload::default() };
    encoder.read_to_end(&mut outer.body).unwrap();
    outer.encode_to_vec()
}

#[test]
fn quality_and_nulls_have_their_own_columns() {
    for (code, is_null, expected) in [
        (192, false, "0 flow=1.5"),
        (0, false, "0 flow_bad=1.5 flow_quality=0"),
        (500, false, "0 flow_bad=1.5 flow_quality=500"),
        (0x4000_0100, false, "0 flow=1.5 flow_quality=1073742080"),
        (0x8000_0204, true, "0 flow_quality=-2147483132"),
        (192, true, "0 flow_quality=null"),
    ] {
        let values = vec![PropertyValue { int: Some(code), ..PropertyValue::default() }];
        let properties = Some(Box::new(PropertySet { keys: vec![b"Quality".into()], values }));
        let message = payload(0, Metric { properties, is_null, ..flow() });
        assert_eq!(TestSubscriber::with_filter("#").brief(DATA, message), expected);
    }
}

#[test]
fn a_compressed_payload_is_read_also_after_a_restart() {
    let plain = payload(0, flow());
    for message in [
        compressed("gzip", GzEncoder::new(&plain[..], Compression::fast())),
        compressed("DEFLATE", ZlibEncoder::new(&plain[..], Compression::fast())),
        compressed("DEFLATE", DeflateEncoder::new(&plain[..], Compression::fast())),
    ] {
        assert_eq!(TestSubscriber::with_filter("#").brief(DATA, &message), "0 flow=1.5");
        let mut restarted = TestSubscriber::with_filter("#");
        restarted.intake.decoder.sparkplug.restore(BIRTH, &message);
        assert_eq!(
            restarted.brief(DATA, payload(1, Metric { name: None, ..flow() })),
            "0 flow=1.5"
        );
    }
}

#[test]
fn an_unreadable_compressed_payload_is_refused() {
    let zeros = std::io::repeat(0).take(5 << 20);
    for (message, words) in [
        (compressed("GZIP", GzEncoder::new(zeros, Compression::fast())), "--max-frame"),
        (compressed("GZIP", &b"cut"[..]), "damaged"),
        (compressed("LZ4", &b""[..]), "DEFLATE or GZIP"),
    ] {
        let mut subscriber = TestSubscriber::with_filter("#");
        let rows = subscriber.rows(DATA, message);
        assert_eq!((rows.len(), subscriber.count("quarantined")), (1, 1));
        let problem = subscriber.stats.endpoint.report().last_problem;
        assert!(problem.contains(words), "{problem}");
    }
}

#[test]
fn a_rebirth_is_requested_only_where_it_helps() {
    for (filter, first, requests) in [
        ("spBv1.0/#", BIRTH, 1),
        ("spBv1.0/g/+/n/d", BIRTH, 0),
        ("spBv1.0/g/+/n/d", DATA, 1),
        ("spBv1.0/g/DDATA/#", DATA, 0),
        ("$share/hosts/spBv1.0/#", BIRTH, 0),
    ] {
        let mut subscriber = TestSubscriber::with_filter(filter);
        for (topic, seq) in [(first, 1), (DATA, 4), (DATA, 7)] {
            subscriber.rows(topic, payload(seq, flow()));
        }
        assert_eq!(
            subscriber.intake.decoder.sparkplug.take_rebirth_requests(0).count(),
            requests,
            "{filter}"
        );
    }
}
