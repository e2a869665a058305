//! Tests the detection of formats, times and limits by the rows that single messages give.

use tidewire_types::line::Scalar;

use crate::IngressOptions;
use crate::mqtt::fuzzing::Messages;
use crate::mqtt::{MqttOptions, PayloadFormat};

/// The arrival time of every message, in ns. Further rows without a time follow 1 ns apart.
const NOW: i64 = 1000;

/// Decodes a message. Returns each row in a form like line protocol, and last the reason of any
/// rejection.
fn lines(mqtt: &MqttOptions, topic: &str, payload: &str) -> Vec<String> {
    let options = IngressOptions::default();
    let (rows, reject) =
        Messages::new(mqtt, &options).unwrap().decode(topic, payload.as_bytes(), NOW);
    let lines = rows.into_iter().map(|(table, time, row)| {
        let fields = row.fields.iter().map(|cell| match &cell.value {
            Scalar::Number(value) => format!("{}={value:?}", cell.name),
            Scalar::Integer(value) => format!("{}={value}i", cell.name),
            Scalar::UnsignedInteger(value) => format!("{}={value}u", cell.name),
            Scalar::Flag(value) => format!("{}={value}", cell.name),
            Scalar::Text(value) => format!("{}='{value}'", cell.name),
            other => panic!("{other:?}"),
        });
        format!("{table},{} {} {time}", row.tags, fields.collect::<Vec<_>>().join(","))
    });
    lines.chain(reject.map(|reject| reject.reason.name().to_owned())).collect()
}

#[test]
fn a_failed_reading_costs_only_its_value() {
    let mqtt = MqttOptions::default();
    let json = lines(&mqtt, "a/b", r#"{"t": nan, "h": 40, "note": "nan"}"#);
    assert_eq!(json, ["a,topic=a/b t_quality='null',h=40i,note='nan' 1000"]);
    assert_eq!(lines(&mqtt, "a/b", "cpu t=nan,h=40 7"), ["cpu, h=40.0 7"]);
}

#[test]
fn a_stray_byte_is_latin_1() {
    let (mqtt, options) = (MqttOptions::default(), IngressOptions::default());
    let mut messages = Messages::new(&mqtt, &options).unwrap();
    let (rows, reject) = messages.decode("a/b", b"{\"unit\": \"\xb0C\"}", NOW);
    assert!(reject.is_none());
    let (_, _, row) = &rows[0];
    assert_eq!(row.fields[0].value, Scalar::Text("°C".into()));
}

#[test]
fn the_format_is_detected() {
    let cases: &[(&str, &[&str])] = &[
        ("21", &["a,topic=a/b value=21i 1000"]),
        (" -2.5e1\r\n\0", &["a,topic=a/b value=-25.0 1000"]),
        ("18446744073709551615", &["a,topic=a/b value=18446744073709551615u 1000"]),
        ("True", &["a,topic=a/b value_boolean=true 1000"]),
        ("door open", &["a,topic=a/b value_string='door open' 1000"]),
        ("[WARN] oil", &["a,topic=a/b value_string='[WARN] oil' 1000"]),
        ("\"a b=1\"", &["a,topic=a/b value_string='a b=1' 1000"]),
        ("", &[]),
        ("null", &["a,topic=a/b value_quality='null' 1000"]),
        ("cpu,h=1 v=2i 7\nbad\ncpu v=3", &["cpu,h=1 v=2i 7", "cpu, v=3.0 1001", "malformed"]),
        ("cpu,h=1 v=", &["malformed"]),
        ("\u{feff}{\"id\": 9007199254740993}", &["a,topic=a/b id=9007199254740993i 1000"]),
        (
            r#"{"m": {"x": [1, null, true]}}"#,
            &["a,topic=a/b m.x.0=1i,m.x.1_quality='null',m.x.2=true 1000"],
        ),
        (r#"[{"v": 1}, {"v": 2}]"#, &["a,topic=a/b v=1i 1000", "a,topic=a/b v=2i 1001"]),
        ("{\"v\": 1}\n{\"v\"", &["a,topic=a/b v=1i 1000", "malformed"]),
        (
            r#"{"f": [{"ts": 1777636800, "v": 1}], "t": [{"ts": 1777636800, "v": 2}]}"#,
            &["a,topic=a/b f.v=1i 1777636800000000000", "a,topic=a/b t.v=2i 1777636800000000000"],
        ),
        (
            r#"{"f": [{"ts": 1777636800, "value": 1}]}"#,
            &["a,topic=a/b f.value=1i 1777636800000000000"],
        ),
        ("[1, 2.5]", &["a,topic=a/b value.0=1i,value.1=2.5 1000"]),
        (
            r#"{"time": 5, "": 1, "a.b": 2, "a": {"b": "\u0000"}}"#,
            &["a,topic=a/b time_=5i,_=1i,a.b=2i,a.b_='\u{fffd}' 1000"],
        ),
    ];
    for (payload, expected) in cases {
        assert_eq!(lines(&MqttOptions::default(), "a/b", payload), *expected, "{payload}");
    }
    let text = MqttOptions { payload: Some(PayloadFormat::Value), ..MqttOptions::default() };
    assert_eq!(lines(&text, "/a", "[x] y=1"), ["a,topic=/a value_string='[x] y=1' 1000"]);
}

#[test]
fn times_are_read_in_the_usual_forms() {
    for time in [
        r#""time": 1777636800.25"#,
        r#""ts": 1777636800250"#,
        r#""Timestamp": "1777636800250000""#,
        r#""_time": 1777636800250000000"#,
        r#""@timestamp": "2026-05-01T14:00:00.25+02:00""#,
        r#""time": "2026-05-01T14:00:00.250+0200""#,
        r#""Time": "2026-05-01 12:00:00.25""#,
        r#""time": null, "ts": "2026-05-01T12:00:00.25Z""#,
    ] {
        let found = lines(&MqttOptions::default(), "a", &format!(r#"{{"v": 1, {time}}}"#));
        assert_eq!(found, ["a,topic=a v=1i 1777636800250000000"], "{time}");
    }
}

#[test]
fn options_choose_tags_and_time() {
    let options = MqttOptions {
        patterns: vec!["p/{site}/{table}/{field}".into()],
        tag_members: vec!["id".into()],
        time_member: Some("at.s".into()),
        ..MqttOptions::default()
    };
    let lines = |payload| lines(&options, "p/oslo/pump/flow", payload);
    assert_eq!(lines("1.5"), ["pump,site=oslo flow=1.5 1000"]);
    assert_eq!(lines("unavailable"), ["pump,site=oslo flow_string='unavailable' 1000"]);
    assert_eq!(lines("cpu,site=own v=1"), ["pump,site=own v=1.0 1000"]);
    let batch = r#"{"id": 7, "unit": "l", "all": [{"at": {"s": 1777636800}, "v": 1}, {"at": {"s": 1777636801}, "id": "b", "v": 2}]}"#;
    assert_eq!(
        lines(batch),
        [
            "pump,id=7,site=oslo flow.unit='l',flow.v=1i 1777636800000000000",
            "pump,id=b,site=oslo flow.unit='l',flow.v=2i 1777636801000000000",
        ]
    );
}

#[test]
fn a_small_message_cannot_become_huge_rows() {
    let options = MqttOptions::default();
    assert_eq!(lines(&options, "a", &format!("[{}0]", "0,".repeat(2000))), ["too_large"]);
    let batch = vec![r#"{"ts": 1777636800}"#; 1000].join(",");
    let payload = format!(r#"{{"note": "{}", "all": [{batch}]}}"#, "x".repeat(500_000));
    let found = lines(&options, "a", &payload);
    assert!(found.len() < 200 && found.last().unwrap() == "too_large");
}
