//! Line protocol: onto rows and onto types of the user's.

use crate::common;
use std::net::UdpSocket;
use std::time::Duration;

use crate::common::{Site, next};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Transports};
use tidewire_idl::{TypeRegistry, TypeSupport, Value};
use tidewire_ingress::line::{self, FieldValue};
use tidewire_ingress::{IngressOptions, Precision, Running};
use tidewire_qos::Qos;
use tidewire_types::line::{Field, Row, Scalar};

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
    let sample = reader.recv_timeout(common::TIMEOUT).unwrap().expect("a row");
    assert_eq!((&*sample.data.point, &*sample.data.tags), ("web 1", r"a=x\=y,z=2"));
    assert_eq!(sample.info.source_time, 1_700_000_000_123_000_000);
    assert_eq!(sample.info.key, sample.data.key_hash());
    let fields: Vec<_> = sample.data.fields.into_iter().map(|f| (f.name, f.value)).collect();
    let expected = [
        ("idle", Scalar::Number(97.5)),
        ("n", Scalar::Integer(-3)),
        ("big", Scalar::UnsignedInteger(u64::MAX)),
        ("up", Scalar::Flag(true)),
        ("note", Scalar::Text("a \"b\"".into())),
    ];
    assert_eq!(fields, expected.map(|(name, value)| (name.to_owned(), value)));
    assert!(client.finish().is_empty());
    assert_eq!(site.ingress.stats().topics(), [("cpu".to_owned(), 1, 0)]);
}

/// Programs from before there were rows: on this host and elsewhere.
#[test]
fn readers_of_single_fields_get_the_first_line() {
    for transports in [Transports { dds: false, shm: true }, Transports { dds: true, shm: false }] {
        let join = |domain: u16| {
            Participant::builder().domain(domain).transports(transports).build().unwrap()
        };
        let bus = join(free_domain());
        let other = join(bus.domain());
        let site = Site::on(bus, &["line+unix://DIR/in"], options());
        let writers = |type_name: &str| {
            let topic = other.topics().into_iter().find(|topic| topic.name == "cpu");
            let writers = topic.into_iter().flat_map(|topic| topic.writers);
            writers.filter(|writer| writer.type_name == type_name).count()
        };
        let wait = |what: &str, done: &mut dyn FnMut() -> bool| {
            let start = std::time::Instant::now();
            while !done() {
                assert!(start.elapsed() < common::TIMEOUT, "{transports:?}: {what}");
                std::thread::sleep(Duration::from_millis(5));
            }
        };
        let rows = other.reader::<Row>("cpu", &Qos::reliable()).unwrap();
        let fields = other.reader::<Field>("cpu", &Qos::reliable()).unwrap();
        let mut client = site.client("in");
        client.send(LINE);
        let row = rows.recv_timeout(common::TIMEOUT).unwrap().expect("a row");
        for name in ["idle", "n", "big", "up", "note"] {
            let field = fields.recv_timeout(common::TIMEOUT).unwrap().expect("five fields");
            assert_eq!(field.data.field, name);
            assert_eq!((&field.data.point, &field.data.tags), (&row.data.point, &row.data.tags));
            assert_eq!(field.info.source_time, row.info.source_time);
        }
        // A row is counted after it was written.
        // The fields' writer is not counted, and costs nothing once its readers are gone.
        wait("the row is counted", &mut || {
            site.ingress.stats().topics() == [("cpu".to_owned(), 1, 0)]
        });
        wait("one writer of each type is listed", &mut || {
            (writers(Row::TYPE_NAME), writers(Field::TYPE_NAME)) == (1, 1)
        });
        drop(fields);
        wait("the fields' writer goes", &mut || writers(Field::TYPE_NAME) == 0);

        // One that comes later gets what is written from then on.
        let late = other.reader::<Field>("cpu", &Qos::reliable()).unwrap();
        wait("a late reader is matched", &mut || late.matched_writers() == 1);
        wait("both know it", &mut || {
            client.send(b"cpu idle=1\n");
            late.recv_timeout(Duration::from_millis(50)).unwrap().is_some()
        });
        assert!(client.finish().is_empty());
    }
}

#[test]
fn fields_of_a_durable_topic_reach_late_joiners() {
    let (bus, dir) = (common::bus(), tempfile::tempdir().unwrap());
    let listen = vec![format!("line+unix://{}", dir.path().join("in").display())];
    let options = IngressOptions { listen, ..options() };
    let profile = tidewire_qos::load("Event").unwrap();
    let ingress = Running::with(&bus, options, tidewire_types::registry(), Some(profile)).unwrap();
    let site = Site { dir, bus, ingress };
    let mut client = site.client("in");
    client.send(LINE);
    assert!(client.finish().is_empty());
    let late = site.bus.reader::<Field>("cpu", &Qos::event()).unwrap();
    for _ in 0..5 {
        late.recv_timeout(common::TIMEOUT).unwrap().expect("five fields");
    }
}

const IDL: &str = "module plant { enum Mode { OFF, ON }; struct Base { @key string<63> point; }; \
    struct Pump : Base { @key long unit; double pressure; float flow; boolean alarm; Mode mode; \
    string note; unsigned long long total; }; };";

#[test]
fn a_line_becomes_a_type_of_the_users_by_names() {
    let mut types = TypeRegistry::new();
    types.add_str("plant.idl", IDL).unwrap();
    let (bus, dir) = (common::bus(), tempfile::tempdir().unwrap());
    let options = IngressOptions {
        listen: vec![format!("line+unix://{}", dir.path().join("in").display())],
        point: "plant/gw".into(),
        measurements: [("pump".to_owned(), "plant::Pump@plant/pumps".to_owned())].into(),
        ..IngressOptions::default()
    };
    let ingress = Running::with(&bus, options, types.clone(), None).unwrap();
    let site = Site { dir, bus, ingress };
    let reader = site.reader("plant/pumps", "plant::Pump", true);
    let mut client = site.client("in");
    let sample = loop {
        client.send(
            b"pump,unit=7 pressure=4,flow=1.5,alarm=true,mode=\"ON\",note=\"ok\",total=9u 5\n",
        );
        if let Some(sample) = reader.recv_timeout(Duration::from_millis(100)).unwrap() {
            break sample;
        }
    };
    let pump = types.get("plant::Pump").unwrap();
    let value = tidewire_idl::decode(&pump, &sample.payload).unwrap();
    let of = |path: &str| value.get(path).cloned().unwrap();
    assert_eq!(of("point"), Value::String("plant/gw".into()));
    assert_eq!((of("unit"), of("pressure")), (Value::I32(7), Value::F64(4.0)));
    assert_eq!((of("alarm"), of("total")), (Value::Bool(true), Value::U64(9)));
    assert_eq!(of("mode").as_str(), Some("ON"));
    assert_eq!(sample.info.source_time, 5);
    let keys = tidewire_idl::KeyReader::new(&pump).unwrap();
    assert_eq!(sample.info.key, keys.key_hash(&sample.payload).unwrap());

    client.send(b"pump,unit=x pressure=4\npump presure=4\npump,unit=1 unit=2i\npump total=-1i\n");
    client.send(b"pump pressure=\"high\"\npump,unit=8 pressure=1\n");
    loop {
        let sample = next(&reader);
        let value = tidewire_idl::decode(&pump, &sample.payload).unwrap();
        if value.get("unit") == Some(&Value::I32(8)) {
            break;
        }
    }
    let replies = String::from_utf8(client.finish()).unwrap();
    let lines: Vec<_> = replies.lines().collect();
    assert_eq!(lines.len(), 5, "{replies}");
    for (line, word) in
        lines.iter().zip(["unit", "did you mean `pressure`", "both a tag and", "total", "pressure"])
    {
        assert!(line.contains(word) && line.ends_with("(type)"), "{line}");
    }
}

#[test]
fn wrong_mappings_are_refused_at_the_start() {
    let bus = common::bus();
    for (target, word) in [
        ("tidewire::sensor::Temperatur", "did you mean `tidewire::sensor::Temperature`"),
        ("nothing::Alike", "--types"),
    ] {
        let options = IngressOptions {
            listen: vec!["line+udp://127.0.0.1:0".into()],
            measurements: [("m".to_owned(), target.to_owned())].into(),
            ..IngressOptions::default()
        };
        let error = Running::start(&bus, options).map(drop).unwrap_err().to_string();
        assert!(error.contains(word), "{error}");
    }
}

#[test]
fn fields_too_long_for_the_bus_are_refused_whole() {
    let site = Site::new(&["line+unix://DIR/in"], IngressOptions::default());
    let mut client = site.client("in");
    let line = format!(
        "m ok=1,{}=2\nm,point={} f=1\nm f=1 9223372036854775807999\n",
        "f".repeat(300),
        "p".repeat(64)
    );
    client.send(line.as_bytes());
    let replies = String::from_utf8(client.finish()).unwrap();
    assert_eq!(replies.lines().count(), 3, "{replies}");
    assert!(site.ingress.stats().topics().iter().all(|(_, written, _)| *written == 0));
}

/// 0 is 1970; only a line without a time is of now.
#[test]
fn a_timestamp_is_taken_as_it_is() {
    let options = IngressOptions { precision: Precision::S, ..IngressOptions::default() };
    let site = Site::new(&["line+unix://DIR/in", "line+udp://127.0.0.1:0"], options);
    let reader = site.bus.reader::<Row>("valve", &Qos::reliable()).unwrap();
    let before = tidewire_bus::now_ns();
    let mut client = site.client("in");
    client.send(b"valve open=t 0\nvalve open=f -3\nvalve open=t 1700000001\nvalve open=f\n");
    assert_eq!(client.finish(), b"");
    let next =
        || reader.recv_timeout(common::TIMEOUT).unwrap().expect("four lines").info.source_time;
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
    let refused = String::from_utf8(client.finish()).unwrap();
    assert!(
        refused.starts_with("error: line 2: column 11: this string has no closing quote"),
        "{refused}"
    );
    assert_eq!(refused.lines().count(), 1, "{refused}");
    let next = || {
        let row = reader.recv_timeout(common::TIMEOUT).unwrap().expect("two rows").data;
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
        let mut row = reader.recv_timeout(common::TIMEOUT).unwrap().expect("two lines").data;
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
    let check = |replies: &str| {
        assert!(replies.contains(r"`\u{1b}[2J` is given twice"), "{replies:?}");
        assert!(!replies.contains(char::is_control), "{replies:?}");
    };
    let mut client = site.client("in");
    client.send(line);
    let replies = String::from_utf8(client.finish()).unwrap();
    check(replies.strip_suffix('\n').unwrap());
    check(&site.report().last_problem);

    let udp = || site.ingress.stats().endpoints().remove(1);
    let address = udp().endpoint.replace("line+udp://", "");
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(line, address).unwrap();
    let start = std::time::Instant::now();
    while udp().last_problem.is_empty() {
        assert!(start.elapsed() < common::TIMEOUT, "{:#?}", udp());
        std::thread::sleep(Duration::from_millis(5));
    }
    check(&udp().last_problem);
}

/// What InfluxData's own parser makes of a thousand lines, right ones and wrong ones
/// (`tests/interop/lines` makes the file).
#[test]
fn lines_parse_as_in_the_reference_parser() {
    let golden = include_str!("golden/lines.jsonl");
    let (mut both, mut neither) = (0, 0);
    for golden in golden.lines() {
        let golden: serde_json::Value = serde_json::from_str(golden).unwrap();
        let text = golden["line"].as_str().unwrap();
        match (line::parse(text), &golden["means"]) {
            (Ok(Some(line)), theirs) if !theirs.is_null() => {
                assert_eq!(meaning(&line), *theirs, "{text}");
                both += 1;
            }
            (Err(_) | Ok(None), serde_json::Value::Null) => neither += 1,
            (Ok(_), _) => assert!(only_ours(text), "{text}: only we take it"),
            (Err(error), _) => assert!(only_theirs(&error.text, text), "{text}: {error}"),
        }
    }
    assert!(both > 300 && neither > 300, "{both} {neither}");
}

fn meaning(line: &line::Line<'_>) -> serde_json::Value {
    let field = |value: &FieldValue<'_>| match value {
        FieldValue::Float(v) => serde_json::json!(["f", v.to_bits().to_string()]),
        FieldValue::Integer(v) => serde_json::json!(["i", v.to_string()]),
        FieldValue::Unsigned(v) => serde_json::json!(["u", v.to_string()]),
        FieldValue::Boolean(v) => serde_json::json!(["b", v.to_string()]),
        FieldValue::String(v) => serde_json::json!(["s", v]),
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
fn only_ours(line: &str) -> bool {
    line.contains("=+1") || line.ends_with(' ')
}

/// The reference reads numbers beyond a double as infinite, and takes fields given twice.
fn only_theirs(error: &str, line: &str) -> bool {
    error.contains("is given twice") || line.contains("=1e400")
}
