//! Fuzzes what an MQTT broker sends: packets, topics, and payloads in every format.

use std::collections::HashSet;

use tidewire_ingress::IngressOptions;
use tidewire_ingress::mqtt::fuzzing::{self, Messages, Rows};
use tidewire_ingress::mqtt::{MqttOptions, Version};
use tidewire_types::line::read_tags;

const NOW: i64 = 1_777_636_800_000_000_000;

pub const WORDS: &[&str] = &[
    "\"time\":",
    "\"id\":",
    "\"_arrival\":",
    "1777636800",
    "\"2026-05-01T12:00:00Z\"",
    "\\u0000",
    "[{",
    "}]",
    "null",
    "1e999",
    ",t=1 v=1i",
];

pub const PATTERN_WORDS: &[&str] =
    &["/", "+", "#", "{table}", "{field}", "{a}", "{a#}", "t=", "\n"];

/// Checks that a recorder would accept every row.
fn assert_storable(rows: &Rows) {
    for (table, _, row) in rows {
        let names: HashSet<_> = row.fields.iter().map(|cell| cell.name.as_str()).collect();
        assert!(
            !table.is_empty() && !names.is_empty() && names.len() == row.fields.len(),
            "{row:?}"
        );
        assert!(!names.contains("") && !names.contains("time"), "{row:?}");
        let tags = read_tags(&row.tags).unwrap_or_else(|error| panic!("{row:?}: {error}"));
        assert!(tags.iter().all(|(name, _)| name != "time"), "{row:?}");
    }
}

/// Decodes the input as a payload: JSON, a bare value or lines. The same bytes are also read as
/// packets.
pub fn payloads(data: &[u8]) {
    let patterns = vec!["a/{site}/{field}".into()];
    let mqtt = MqttOptions { patterns, tag_members: vec!["id".into()], ..MqttOptions::default() };
    let options = IngressOptions::default();
    let mut messages = Messages::new(&mqtt, &options).expect("a valid pattern");
    for topic in ["a/b/c", "other"] {
        assert_storable(&messages.decode(topic, data, NOW).0);
    }
    for version in [Version::V3, Version::V5] {
        assert!(fuzzing::payloads(data, version, 16).iter().all(|payload| payload.len() <= 16));
    }
}

pub fn payload_seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 5] = [
        br#"{"id": "p", "m": {"x": [1, 2.5]}, "all": [{"ts": 1777636800.5, "on": true}]}"#,
        br#"[{"time": "2026-05-01 12:00:00", "v": 18446744073709551615}, {"v": "a"}]"#,
        b"cpu,host=a idle=97.5,n=3i 1777636800000000000\ncpu up=t",
        b"-21.5e3",
        b"\x32\x09\0\x01a\0\x07\0abc\x20\x03\0\0\0\x90\x04\0\x01\0\x01\xe0\x01\x8e",
    ];
    seeds.map(<[u8]>::to_vec).into()
}

/// Decodes the input as each type of Sparkplug B message, after a valid *birth*: the message in
/// which a node declares its metrics.
pub fn sparkplug(data: &[u8]) {
    let mqtt = MqttOptions::default();
    let options = IngressOptions::default();
    let mut messages = Messages::new(&mqtt, &options).expect("no pattern");
    let (born, reject) = messages.decode("spBv1.0/g/NBIRTH/n", BIRTH, NOW);
    assert!(born.len() == 2 && reject.is_none(), "{born:?} {reject:?}");
    for topic in ["NDATA/n", "DBIRTH/n/d", "DDATA/n/d", "NDEATH/n", "NBIRTH/n", "DDEATH/n/d"] {
        assert_storable(&messages.decode(&format!("spBv1.0/g/{topic}"), data, NOW).0);
    }
}

/// This birth declares the Int16 `v` with alias 1, and `bdSeq`.
const BIRTH: &[u8] =
    b"\x12\x09\x0a\x01v\x10\x01\x20\x02\x50\x07\x12\x0b\x0a\x05bdSeq\x20\x04\x58\x01\x18\0";

pub fn sparkplug_seeds() -> Vec<Vec<u8>> {
    let by_alias =
        b"\x08\x80\xa0\xb4\xb0\xde\x33\x12\x04\x10\x01\x50\x7f\x12\x04\x10\x01\x38\x01\x18\x01";
    let template = b"\x12\x10\x0a\x01t\x20\x13\x92\x01\x08\x12\x06\x0a\x01m\x7a\x01x";
    vec![BIRTH.to_vec(), by_alias.to_vec(), template.to_vec()]
}

/// The input is a pattern, a line feed and a topic. The pattern matches if its topic filter does,
/// according to rumqttc.
pub fn patterns(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let (pattern, topic) = text.split_once('\n').unwrap_or((&text, "a/b"));
    let Some((ours, theirs)) = fuzzing::matches(pattern, topic) else { return };
    // No broker sends a topic with a wildcard, and rumqttc matches none that begins with `$`.
    if !topic.contains('#') && !topic.starts_with('$') {
        assert_eq!(ours, theirs, "{pattern:?} {topic:?}");
    }
    let mqtt = MqttOptions { patterns: vec![pattern.into()], ..MqttOptions::default() };
    let options = IngressOptions::default();
    assert_storable(
        &Messages::new(&mqtt, &options).expect("it was parsed").decode(topic, b"1", NOW).0,
    );
}

pub fn pattern_seeds() -> Vec<Vec<u8>> {
    ["p/{site}/{table}/{field}\np/oslo/pump/flow", "t=/+/{rest#}\n/a/b/c", "a/#\na"]
        .map(Into::into)
        .into()
}
