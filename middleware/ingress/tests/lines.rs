//! Line protocol: how lines become samples of `Row`, of `Field`, or of a user's type.
//!
//! A [`Site`] is an ingress on a bus of its own, where `DIR` stands for a temporary folder. It
//! answers only the lines that it refuses.

use std::net::UdpSocket;
use std::time::Duration;

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, Transports};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport, Value};
use tidewire_ingress::line::{self, FieldValue};
use tidewire_ingress::{IngressOptions, Precision, Running};
use tidewire_qos::Qos;
use tidewire_types::line::{Field, Row, Scalar};

use crate::common::{self, Client, Site, TIMEOUT, next_sample, wait_until};

/// One line with escapes, unsorted tags and five fields, one of each type.
const LINE: &[u8] = b"# a comment\r\ncpu,z=2,host=web\\ 1,a=x\\=y idle=97.5,n=-3i,\
    big=18446744073709551615u,up=t,note=\"a \\\"b\\\"\" 1700000000123\n\n";

fn options() -> IngressOptions {
    IngressOptions {
        point: "plant/gw".into(),
        point_tag: "host".into(),
        precision: Precision::Ms,
        ..IngressOptions::default()
    }
}

#[test]
fn a_line_becomes_a_row() {
    let site = Site::new(&["line+unix://DIR/in"], options());
    let reader = site.bus.reader::<Row>("cpu", &Qos::reliable()).unwrap();
    let mut client = site.client("in");
    client.send(LINE);
    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a row");

    assert_eq!((&*sample.data.point, &*sample.data.tags), ("web 1", r"a=x\=y,z=2"));
    assert_eq!(sample.info.source_time, 1_700_000_000_123_000_000);
    assert_eq!(sample.info.key, sample.data.key_hash());

    let fields: Vec<_> =
        sample.data.fields.into_iter().map(|field| (field.name, field.value)).collect();
    let expected = [
        ("idle", Scalar::Number(97.5)),
        ("n", Scalar::Integer(-3)),
        ("big", Scalar::UnsignedInteger(u64::MAX)),
        ("up", Scalar::Flag(true)),
        ("note", Scalar::Text("a \"b\"".into())),
    ];

    assert_eq!(fields, expected.map(|(name, value)| (name.to_owned(), value)));
    assert!(client.finish().is_empty());
    assert!(site.has_written_only("cpu", 1), "{:?}", site.ingress.stats().topics());
}

/// Programs from before there were rows read each field as a sample of its own.
#[test]
fn readers_of_single_fields_get_the_first_line() {
    for transports in [Transports { dds: false, shm: true }, Transports { dds: true, shm: false }] {
        eprintln!("{transports:?}");
        assert_fields_are_written_while_read(transports);
    }
}

fn cpu_writers(bus: &Participant, type_name: &str) -> usize {
    let topic = bus.topics().into_iter().find(|topic| topic.name == "cpu");
    let writers = topic.into_iter().flat_map(|topic| topic.writers);
    writers.filter(|writer| writer.type_name == type_name).count()
}

fn assert_fields_are_written_while_read(transports: Transports) {
    let join =
        |domain| Participant::builder().domain(domain).transports(transports).build().unwrap();
    let bus = join(free_domain());
    let other = join(bus.domain());
    let site = Site::on(bus, &["line+unix://DIR/in"], options());
    let rows = other.reader::<Row>("cpu", &Qos::reliable()).unwrap();
    let fields = other.reader::<Field>("cpu", &Qos::reliable()).unwrap();

    let mut client = site.client("in");
    client.send(LINE);

    let row = rows.recv_timeout(TIMEOUT).unwrap().expect("a row");
    for name in ["idle", "n", "big", "up", "note"] {
        let field = fields.recv_timeout(TIMEOUT).unwrap().expect("five fields");
        assert_eq!(field.data.field, name);
        assert_eq!((&field.data.point, &field.data.tags), (&row.data.point, &row.data.tags));
        assert_eq!(field.info.source_time, row.info.source_time);
    }

    // A row is counted after it was written. Its fields are not counted.
    wait_until("the row is counted", || site.has_written_only("cpu", 1));
    wait_until("one writer of each type is listed", || {
        cpu_writers(&other, Row::TYPE_NAME) == 1 && cpu_writers(&other, Field::TYPE_NAME) == 1
    });

    // The fields cost nothing once their readers are gone.
    drop(fields);
    wait_until("the fields' writer goes", || cpu_writers(&other, Field::TYPE_NAME) == 0);

    // A later reader gets what is written from then on.
    let late = other.reader::<Field>("cpu", &Qos::reliable()).unwrap();
    wait_until("a late reader is matched", || late.matched_writers() == 1);
    wait_until("both know it", || {
        client.send(b"cpu idle=1\n");
        late.recv_timeout(Duration::from_millis(50)).unwrap().is_some()
    });

    assert!(client.finish().is_empty());
}

#[test]
fn fields_of_a_durable_topic_reach_late_joiners() {
    let profile = tidewire_qos::load("Event").unwrap();
    let types = tidewire_types::registry();
    let site = Site::with_types_and_qos(&["line+unix://DIR/in"], options(), types, Some(profile));

    assert_eq!(site.send_lines(LINE), "");

    let late = site.bus.reader::<Field>("cpu", &Qos::event()).unwrap();
    for _ in 0..5 {
        late.recv_timeout(TIMEOUT).unwrap().expect("five fields");
    }
}

const IDL: &str = "module plant { enum Mode { OFF, ON }; struct Base { @key string<63> point; }; \
    struct Pump : Base { @key long unit; double pressure; float flow; boolean alarm; Mode mode; \
    string note; unsigned long long total; }; };";

#[test]
fn a_line_becomes_a_type_of_the_users_by_names() {
    let mut types = TypeRegistry::new();
    types.add_str("plant.idl", IDL).unwrap();
    let options = IngressOptions {
        point: "plant/gw".into(),
        measurements: [("pump".to_owned(), "plant::Pump@plant/pumps".to_owned())].into(),
        ..IngressOptions::default()
    };
    let site = Site::with_types_and_qos(&["line+unix://DIR/in"], options, types.clone(), None);
    let reader = site.keyed_reader("plant/pumps", "plant::Pump");
    let mut client = site.client("in");
    let pump = types.get("plant::Pump").unwrap();

    tags_and_fields_fill_the_members(&mut client, &reader, &pump);
    lines_that_do_not_fit_are_refused(client, &reader, &pump);
}

fn tags_and_fields_fill_the_members(client: &mut Client, reader: &RawReader, pump: &TypeHandle) {
    // Repeat the line until the reader has been matched.
    let sample = loop {
        client.send(
            b"pump,unit=7 pressure=4,flow=1.5,alarm=true,mode=\"ON\",note=\"ok\",total=9u 5\n",
        );
        if let Some(sample) = reader.recv_timeout(Duration::from_millis(100)).unwrap() {
            break sample;
        }
    };
    let value = tidewire_idl::decode(pump, &sample.payload).unwrap();
    let member = |path: &str| value.get(path).cloned().unwrap();

    assert_eq!(member("point"), Value::String("plant/gw".into()));
    assert_eq!(member("unit"), Value::I32(7));
    assert_eq!(member("pressure"), Value::F64(4.0));
    assert_eq!(member("alarm"), Value::Bool(true));
    assert_eq!(member("total"), Value::U64(9));
    assert_eq!(member("mode").as_str(), Some("ON"));
    assert_eq!(sample.info.source_time, 5);

    let keys = tidewire_idl::KeyReader::new(pump).unwrap();
    assert_eq!(sample.info.key, keys.key_hash(&sample.payload).unwrap());
}

fn lines_that_do_not_fit_are_refused(mut client: Client, reader: &RawReader, pump: &TypeHandle) {
    // Five wrong lines are followed by a valid one, of unit 8.
    client.send(b"pump,unit=x pressure=4\npump presure=4\npump,unit=1 unit=2i\npump total=-1i\n");
    client.send(b"pump pressure=\"high\"\npump,unit=8 pressure=1\n");
    loop {
        let sample = next_sample(reader);
        let value = tidewire_idl::decode(pump, &sample.payload).unwrap();
        if value.get("unit") == Some(&Value::I32(8)) {
            break;
        }
    }

    let replies = client.finish_text();
    let lines: Vec<_> = replies.lines().collect();
    assert_eq!(lines.len(), 5, "{replies}");

    for (line, expected) in
        lines.iter().zip(["unit", "did you mean `pressure`", "both a tag and", "total", "pressure"])
    {
        assert!(line.contains(expected) && line.ends_with("(type)"), "{line}");
    }
}

#[test]
fn wrong_mappings_are_refused_at_the_start() {
    let bus = common::bus();
    for (target, expected) in [
        ("tidewire::sensor::Temperatur", "did you mean `tidewire::sensor::Temperature`"),
        ("nothing::Alike", "--types"),
    ] {
        let options = IngressOptions {
            listen: vec!["line+udp://127.0.0.1:0".into()],
            measurements: [("m".to_owned(), target.to_owned())].into(),
            ..IngressOptions::default()
        };
        let error = Running::start(&bus, options).map(drop).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn fields_too_long_for_the_bus_are_refused_whole() {
    let site = Site::new(&["line+unix://DIR/in"], IngressOptions::default());
    let mut client = site.client("in");

    // A field's name, a point and a timestamp are each too long.
    let line = format!(
        "m ok=1,{}=2\nm,point={} f=1\nm f=1 9223372036854775807999\n",
        "f".repeat(300),
        "p".repeat(64)
    );
    client.send(line.as_bytes());
    let replies = client.finish_text();

    assert_eq!(replies.lines().count(), 3, "{replies}");
    assert!(site.ingress.stats().topics().iter().all(|(_, written, _)| *written == 0));
}

/// A timestamp of 0 means 1970. Only a line without one gets the current time.
#[test]
fn a_timestamp_is_taken_as_it_is() {
    let options = IngressOptions { precision: Precision::S, ..IngressOptions::default() };
    let site = Site::new(&["line+unix://DIR/in", "line+udp://127.0.0.1:0"], options);
    let reader = site.bus.reader::<Row>("valve", &Qos::reliable()).unwrap();
    let before = tidewire_bus::now_ns();
    let mut client = site.client("in");
    client.send(b"valve open=t 0\nvalve open=f -3\nvalve open=t 1700000001\nvalve open=f\n");

    assert_eq!(client.finish(), b"");

    let next = || reader.recv_timeout(TIMEOUT).unwrap().expect("four lines").info.source_time;
    assert_eq!([next(), next(), next()], [0, -3_000_000_000, 1_700_000_001_000_000_000]);
    assert!(next() >= before);
}

#[test]
fn a_string_may_have_several_lines() {
    let site = Site::new(&["line+unix://DIR/in"], IngressOptions::default());
    let reader = site.bus.reader::<Row>("memo", &Qos::reliable()).unwrap();
    let mut client = site.client("in");
    client.send(
        b"memo text=\"one\r\ntwo, \\\"x\\\"=3\n\",n=1i\r\nmemo text=\"open\nmemo text=\"last\"\n",
    );
    let refused = client.finish_text();

    assert!(
        refused.starts_with("error: line 2: column 11: this string has no closing quote"),
        "{refused}"
    );
    assert_eq!(refused.lines().count(), 1, "{refused}");

    let next = || {
        let row = reader.recv_timeout(TIMEOUT).unwrap().expect("two rows").data;
        row.fields.into_iter().map(|field| field.value).collect::<Vec<_>>()
    };
    let text = |text: &str| Scalar::Text(text.to_owned());

    assert_eq!(next(), [text("one\r\ntwo, \"x\"=3\n"), Scalar::Integer(1)]);
    assert_eq!(next(), [text("last")]);
}

/// The client neither hangs up nor closes the quote before the ingress is stopped.
#[test]
fn whole_lines_behind_an_open_string_are_written_at_the_stop() {
    let mut site = Site::new(&["line+unix://DIR/in"], IngressOptions::default());
    let reader = site.bus.reader::<Row>("level", &Qos::reliable()).unwrap();
    let mut client = site.client("in");
    client.send(b"level now=1i\n");
    site.report_where(|report| report.received == 1);
    client.send(b"memo text=\"open\nlevel now=2i\nlevel now=3");
    site.ingress.stop().unwrap();
    let next = || {
        let mut row = reader.recv_timeout(TIMEOUT).unwrap().expect("two lines").data;
        row.fields.remove(0).value
    };

    assert_eq!([next(), next()], [1, 2].map(Scalar::Integer));
    assert!(reader.take().unwrap().is_none(), "half a line is none");
}

#[test]
fn error_messages_escape_control_characters() {
    let site =
        Site::new(&["line+unix://DIR/in", "line+udp://127.0.0.1:0"], IngressOptions::default());
    let line = b"m,\x1b[2J=1,\x1b[2J=1 f=1\n";
    let assert_escaped = |replies: &str| {
        assert!(replies.contains(r"`\u{1b}[2J` is given twice"), "{replies:?}");
        assert!(!replies.contains(char::is_control), "{replies:?}");
    };
    let mut client = site.client("in");
    client.send(line);
    let replies = client.finish_text();

    assert_escaped(replies.strip_suffix('\n').unwrap());
    assert_escaped(&site.report().last_problem);

    let udp_report = || site.ingress.stats().endpoints().remove(1);
    let address = udp_report().endpoint.replace("line+udp://", "");
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(line, address).unwrap();
    wait_until("the datagram is refused", || !udp_report().last_problem.is_empty());
    assert_escaped(&udp_report().last_problem);
}

/// The golden file holds what InfluxData's own parser makes of a thousand valid and invalid lines.
/// `tests/interop/lines` writes it.
#[test]
fn lines_parse_as_in_the_reference_parser() {
    let golden = include_str!("golden/lines.jsonl");
    let mut both_accept = 0;
    let mut both_refuse = 0;
    for golden in golden.lines() {
        let golden: serde_json::Value = serde_json::from_str(golden).unwrap();
        let text = golden["line"].as_str().unwrap();
        match (line::parse(text), &golden["means"]) {
            (Ok(Some(line)), theirs) if !theirs.is_null() => {
                assert_eq!(meaning(&line), *theirs, "{text}");
                both_accept += 1;
            }
            (Err(_) | Ok(None), serde_json::Value::Null) => both_refuse += 1,
            (Ok(_), _) => assert!(only_we_accept(text), "{text}: only we take it"),
            (Err(error), _) => {
                assert!(only_reference_accepts(&error.text, text), "{text}: {error}")
            }
        }
    }

    assert!(both_accept > 300 && both_refuse > 300, "{both_accept} {both_refuse}");
}

/// A parsed line in the form of the golden file.
fn meaning(line: &line::Line<'_>) -> serde_json::Value {
    let field = |value: &FieldValue<'_>| match value {
        FieldValue::Float(value) => serde_json::json!(["f", value.to_bits().to_string()]),
        FieldValue::Integer(value) => serde_json::json!(["i", value.to_string()]),
        FieldValue::Unsigned(value) => serde_json::json!(["u", value.to_string()]),
        FieldValue::Boolean(value) => serde_json::json!(["b", value.to_string()]),
        FieldValue::String(value) => serde_json::json!(["s", value]),
    };
    let fields: Vec<_> = line.fields.iter().map(|(name, value)| (name, field(value))).collect();
    serde_json::json!({
        "measurement": line.measurement,
        "tags": line.tags,
        "fields": fields,
        "timestamp": line.timestamp,
    })
}

/// The reference refuses a plus sign and spaces at the end; the specification knows neither rule.
fn only_we_accept(line: &str) -> bool {
    line.contains("=+1") || line.ends_with(' ')
}

/// The reference reads numbers beyond a double as infinite, and takes fields given twice.
fn only_reference_accepts(error: &str, line: &str) -> bool {
    error.contains("is given twice") || line.contains("=1e400")
}
