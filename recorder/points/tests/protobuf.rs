//! Points in Protocol Buffers, as `points.proto` defines them, from any encoder.

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;

use crate::rows::read_all;
use tidewire_points::{Format, Heads};

/// `points.txt` as the compiler of Google's encodes it.
const POINTS: &[u8] = include_bytes!("data/points.bin");

/// A length-delimited field.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut out = vec![number << 3 | 2];
    let mut len = bytes.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    [out, bytes.to_vec()].concat()
}

/// An entry of a map.
fn entry(number: u8, name: &str, value: &[u8]) -> Vec<u8> {
    field(number, &[field(1, name.as_bytes()), field(2, value)].concat())
}

fn double(number: f64) -> Vec<u8> {
    [&[1 << 3 | 1][..], &number.to_le_bytes()].concat()
}

fn time(time: i64) -> Vec<u8> {
    [&[4 << 3 | 1][..], &time.to_le_bytes()].concat()
}

fn point(parts: &[Vec<u8>]) -> Vec<u8> {
    field(1, &parts.concat())
}

fn outcome(bytes: &[u8]) -> (Vec<String>, String) {
    let read = |piece: usize| {
        read_all(&Format::Protobuf, &Arc::default(), &Heads::default(), bytes, || piece)
    };
    let (rows, report) = read(bytes.len());
    assert_eq!(rows.len() as u64, report.taken);
    for piece in [1, 10, 100] {
        assert_eq!(read(piece), (rows.clone(), report.clone()));
    }
    (rows, report.to_string())
}

#[test]
fn points_and_series_become_rows() {
    let (rows, message) = outcome(POINTS);
    assert_eq!(message, "");
    assert_eq!(
        rows,
        [
            r#"pump 8 flow=Float(2.25)"#,
            r#"pump,site=bergen 1 flow=Float(0.5) on=Boolean(true) state=Text("cold") turns=Integer(5)"#,
            r#"pump,site=bergen 2 on=Boolean(false) state=Text("")"#,
            r#"pump,site=bergen 3 flow=Float(2.0) on=Boolean(true) state=Text("warm") turns=Integer(-300)"#,
            r#"pump,site=oslo,unit=1 1777636800000000000 flow=Float(1.5) on=Boolean(true) state=Text("warm") total=Unsigned(18446744073709551615) turns=Integer(-7)"#,
        ]
    );
}

#[test]
fn the_schema_gives_these_bytes() {
    let root = env!("CARGO_MANIFEST_DIR");
    let protoc = Command::new("protoc")
        .args([&format!("--proto_path={root}"), "--encode=tidewire.v1.Points", "points.proto"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn();
    let Ok(mut protoc) = protoc else { return tidewire_skip::skip!("there is no protoc") };
    let text = include_bytes!("data/points.txt");
    protoc.stdin.take().unwrap().write_all(text).unwrap();
    let output = protoc.wait_with_output().unwrap();
    assert!(output.status.success());
    assert_eq!(output.stdout, POINTS);
}

#[test]
fn fields_may_come_in_any_order_and_unknown_ones_are_passed_over() {
    let name = field(1, b"m");
    let (tag, value) = (entry(2, "host", b"a"), entry(3, "v", &double(1.0)));
    let other =
        [field(9, b"later"), vec![8 << 3, 5], vec![7 << 3 | 3, 0x08, 1, 7 << 3 | 4]].concat();
    let backwards = field(3, &[field(2, &double(2.0)), field(1, b"v")].concat());
    // A key may have more bytes than it needs.
    let long = [&[0x8a, 0x00, 1][..], b"m"].concat();
    let bytes = [
        point(&[name.clone(), tag.clone(), value.clone(), time(1)]),
        point(&[time(2), value.clone(), tag.clone(), name.clone()]),
        point(&[other.clone(), name.clone(), value.clone(), other.clone(), tag.clone(), time(3)]),
        point(&[long, tag.clone(), backwards, time(4)]),
        field(5, b"what a later version adds"),
        point(&[field(1, b"x"), name, tag.clone(), entry(2, "host", b"b"), value, time(5)]),
    ]
    .concat();
    let (rows, message) = outcome(&bytes);
    assert_eq!(message, "");
    assert_eq!(
        rows,
        [
            "m,host=a 1 v=Float(1.0)",
            "m,host=a 2 v=Float(1.0)",
            "m,host=a 3 v=Float(1.0)",
            "m,host=a 4 v=Float(2.0)",
            "m,host=b 5 v=Float(1.0)",
        ]
    );
}

/// Programs in Go write tags and fields in another order each time.
#[test]
fn the_order_of_tags_and_fields_means_nothing() {
    let (registry, heads) = (Arc::default(), Heads::default());
    let name = field(1, b"m");
    let tag = |name: &str, value: &str| entry(2, name, value.as_bytes());
    let (a, b, c) = (tag("a", "1"), tag("bb", "2"), tag("c", "3"));
    let (v, w) = (entry(3, "v", &double(1.0)), entry(3, "w", &double(2.0)));
    let orders = [[&a, &b, &c], [&c, &b, &a], [&b, &c, &a], [&b, &a, &c]];
    // The second time all heads are known.
    for _ in 0..2 {
        let mut bytes = Vec::new();
        for (at, [x, y, z]) in orders.iter().enumerate() {
            let fields = if at % 2 == 0 { [&v, &w] } else { [&w, &v] }.map(Vec::clone).concat();
            let tags = [*x, *y, *z].map(Vec::clone).concat();
            bytes.extend(point(&[name.clone(), tags.clone(), fields.clone(), time(at as i64)]));
            // Of a name that comes twice the last one counts.
            let twice = [tags, tag("c", "last")].concat();
            bytes.extend(point(&[name.clone(), twice, fields, time(10 + at as i64)]));
        }
        let len = bytes.len();
        let (rows, report) = read_all(&Format::Protobuf, &registry, &heads, &bytes, || len);
        assert_eq!((report.taken, report.to_string()), (8, String::new()));
        let row = |c: &str, time| format!("m,a=1,bb=2,c={c} {time} v=Float(1.0) w=Float(2.0)");
        let expected: Vec<_> = (0..4)
            .map(|time| row("3", time))
            .chain((10..14).map(|time| row("last", time)))
            .collect();
        assert_eq!(rows, expected);
    }
}

#[test]
fn the_last_value_of_a_field_counts() {
    let twice = [double(1.0), field(4, b"text")].concat();
    let fields =
        [entry(3, "a", &double(1.0)), entry(3, "a", &field(4, b"x")), entry(3, "b", &twice)];
    let (rows, _) = outcome(&point(&[field(1, b"m"), fields.concat(), time(1)]));
    assert_eq!(rows, [r#"m 1 a=Text("x") b=Text("text")"#]);
}

#[test]
fn an_invalid_point_does_not_affect_the_others() {
    let name = field(1, b"m");
    let value = entry(3, "v", &double(1.0));
    let good = point(&[name.clone(), value.clone()]);
    let column = |parts: &[Vec<u8>]| field(4, &[&[field(1, b"v")], parts].concat().concat());
    let times = field(3, &[1i64.to_le_bytes(), 2i64.to_le_bytes()].concat());
    let doubles = field(2, &1f64.to_le_bytes());
    for (wrong, message) in [
        (point(std::slice::from_ref(&value)), "point 1, `measurement`: expected a name"),
        (point(&[field(1, b""), value.clone()]), "point 1, `measurement`: expected a name"),
        (point(&[field(1, b"\xff"), value.clone()]), "point 1, `measurement`: expected UTF-8"),
        (
            point(std::slice::from_ref(&name)),
            "point 1, `fields`: expected at least one field with a value",
        ),
        (point(&[name.clone(), entry(3, "v", b"")]), "point 1, `fields`: expected at least one"),
        (point(&[name.clone(), entry(3, "", &double(1.0))]), "point 1, `fields`: expected a name"),
        (
            point(&[name.clone(), entry(3, "v", &field(4, b"\xff"))]),
            "point 1, `fields.v`: expected UTF-8",
        ),
        (
            point(&[name.clone(), entry(3, "v", &field(1, b"1"))]),
            "point 1, `fields.v`: its type does not match",
        ),
        (
            point(&[name.clone(), entry(3, "time", &double(1.0))]),
            "point 1, `fields.time`: each point has a time",
        ),
        (
            point(&[name.clone(), entry(2, "time", b"x"), value.clone()]),
            "point 1, `tags.time`: each point",
        ),
        (
            point(&[name.clone(), value.clone(), vec![4 << 3, 1]]),
            "point 1, `time`: its type does not match",
        ),
        (
            point(&[name.clone(), value.clone(), vec![0xff]]),
            "point 1: the message ends in the middle",
        ),
        (
            point(&[name.clone(), value.clone(), time(-6_000_000_000)]),
            "point 1, `time`: the point is older",
        ),
        (
            field(2, &[name.clone(), times.clone()].concat()),
            "`series[0].columns`: expected at least one column",
        ),
        (
            field(
                2,
                &[name.clone(), times.clone(), column(std::slice::from_ref(&doubles))].concat(),
            ),
            "`series[0].columns.v`: expected 2 values, one for each row, found 1",
        ),
        (
            field(
                2,
                &[name.clone(), times.clone(), column(&[doubles.clone(), field(7, &[2])])].concat(),
            ),
            "`series[0].columns.v`: expected its rows ascending and below 2, found 2",
        ),
        (
            field(
                2,
                &[name.clone(), times.clone(), column(&[doubles.clone(), field(3, &[1])])].concat(),
            ),
            "`series[0].columns.v`: expected values of one type",
        ),
    ] {
        let (rows, words) = outcome(&[good.clone(), wrong, good.clone()].concat());
        assert_eq!(rows.len(), 2, "{message}");
        assert!(words.starts_with(message), "{words}\n{message}");
    }
}

#[test]
fn other_bytes_are_refused_in_words() {
    for (bytes, message) in [
        (&br#"{"measurement": "m"}"#[..], "point 0: this looks like JSON"),
        (b"cpu,host=a v=1", "point 0: this is not a Protocol Buffers message: nothing after"),
        (&POINTS[..POINTS.len() - 1], "point 2: the message ends in the middle of a field"),
    ] {
        let words = outcome(bytes).1;
        assert!(words.starts_with(message), "{words}");
    }
}

#[test]
fn few_bytes_cannot_claim_much_memory() {
    let column = |at: u32| {
        let row = field(7, &[0x8f, 0x4e]);
        let name = field(1, at.to_string().as_bytes());
        field(4, &[name, field(2, &1f64.to_le_bytes()), row].concat())
    };
    let columns: Vec<u8> = (0..1000).flat_map(column).collect();
    let series = field(2, &[field(1, b"m"), field(3, &vec![0; 80_000]), columns].concat());
    let words = outcome(&series).1;
    assert!(words.contains("send less at once"), "{words}");
}

#[test]
fn a_replaced_value_does_not_make_a_row() {
    let name = field(1, b"m");
    let replaced = entry(3, "v", &double(1.0));
    // The column of the field is either new or known.
    for earlier in [Vec::new(), point(&[name.clone(), replaced.clone(), time(1)])] {
        for last in [entry(3, "v", &double(f64::NAN)), entry(3, "v", b"")] {
            let once = point(&[name.clone(), last.clone(), time(2)]);
            let twice = point(&[name.clone(), replaced.clone(), last, time(2)]);
            let (expected, _) = outcome(&[earlier.clone(), once].concat());
            let (rows, _) = outcome(&[earlier.clone(), twice].concat());
            assert_eq!(rows, expected);
        }
    }
}
