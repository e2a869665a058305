//! Tests the reader of points in Protocol Buffers, as `points.proto` defines them.
//!
//! Most messages are built here from bytes, since no encoder would produce all their oddities.
//! Rows are compared as `table,tag=value time field=Kind(value)`.

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::Arc;

use crate::rows::read_all;
use tidewire_points::{Format, Heads};

/// `data/points.txt`, encoded by `protoc`.
const POINTS: &[u8] = include_bytes!("data/points.bin");

// The wire types of Protocol Buffers.
const VARINT: u8 = 0;
const FIXED64: u8 = 1;
const DELIMITED: u8 = 2;
const GROUP_START: u8 = 3;
const GROUP_END: u8 = 4;

// The field numbers of `points.proto`, named by message. `Series` begins as `Point` does.
const POINTS_POINT: u8 = 1;
const POINTS_SERIES: u8 = 2;
const POINT_MEASUREMENT: u8 = 1;
const POINT_TAGS: u8 = 2;
const POINT_FIELDS: u8 = 3;
const POINT_TIME: u8 = 4;
const ENTRY_KEY: u8 = 1;
const ENTRY_VALUE: u8 = 2;
const VALUE_DOUBLE: u8 = 1;
const VALUE_STRING: u8 = 4;
const SERIES_TIMES: u8 = 3;
const SERIES_COLUMNS: u8 = 4;
const COLUMN_NAME: u8 = 1;
const COLUMN_DOUBLES: u8 = 2;
const COLUMN_INTS: u8 = 3;
const COLUMN_ROWS: u8 = 7;

fn key(number: u8, wire_type: u8) -> u8 {
    number << 3 | wire_type
}

/// Encodes a key, the length as a varint, and the bytes.
fn delimited(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut out = vec![key(number, DELIMITED)];
    let mut len = bytes.len();
    while len >= 0x80 {
        out.push(len as u8 | 0x80);
        len >>= 7;
    }
    out.push(len as u8);
    [out, bytes.to_vec()].concat()
}

fn map_entry(name: &str, value: &[u8]) -> Vec<u8> {
    [delimited(ENTRY_KEY, name.as_bytes()), delimited(ENTRY_VALUE, value)].concat()
}

fn measurement(name: &[u8]) -> Vec<u8> {
    delimited(POINT_MEASUREMENT, name)
}

fn tag(name: &str, value: &str) -> Vec<u8> {
    delimited(POINT_TAGS, &map_entry(name, value.as_bytes()))
}

fn field(name: &str, value: &[u8]) -> Vec<u8> {
    delimited(POINT_FIELDS, &map_entry(name, value))
}

fn double(number: f64) -> Vec<u8> {
    [&[key(VALUE_DOUBLE, FIXED64)][..], &number.to_le_bytes()].concat()
}

fn string(bytes: &[u8]) -> Vec<u8> {
    delimited(VALUE_STRING, bytes)
}

fn time(time: i64) -> Vec<u8> {
    [&[key(POINT_TIME, FIXED64)][..], &time.to_le_bytes()].concat()
}

fn point(parts: &[&[u8]]) -> Vec<u8> {
    delimited(POINTS_POINT, &parts.concat())
}

fn series(parts: &[&[u8]]) -> Vec<u8> {
    delimited(POINTS_SERIES, &parts.concat())
}

fn column(name: &str, parts: &[&[u8]]) -> Vec<u8> {
    delimited(SERIES_COLUMNS, &[delimited(COLUMN_NAME, name.as_bytes()), parts.concat()].concat())
}

/// Returns the rows and the report of a message. Checks that small pieces give the same.
fn read_message(bytes: &[u8]) -> (Vec<String>, String) {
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
    let (rows, message) = read_message(POINTS);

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
    let name = measurement(b"m");
    let host = tag("host", "a");
    let value = field("v", &double(1.0));
    // A point has no fields with the numbers 7 to 9.
    let unknown = [
        delimited(9, b"later"),
        vec![key(8, VARINT), 5],
        vec![key(7, GROUP_START), key(1, VARINT), 1, key(7, GROUP_END)],
    ]
    .concat();
    let value_before_key = [delimited(ENTRY_VALUE, &double(2.0)), delimited(ENTRY_KEY, b"v")];
    let backwards = delimited(POINT_FIELDS, &value_before_key.concat());
    // A key may have more bytes than it needs.
    let name_with_long_key = [&[0x8a, 0x00, 1][..], b"m"].concat();
    let bytes = [
        point(&[&name, &host, &value, &time(1)]),
        point(&[&time(2), &value, &host, &name]),
        point(&[&unknown, &name, &value, &unknown, &host, &time(3)]),
        point(&[&name_with_long_key, &host, &backwards, &time(4)]),
        delimited(5, b"what a later version adds"),
        // Of two measurements, or two values of a tag, the last counts.
        point(&[&measurement(b"x"), &name, &host, &tag("host", "b"), &value, &time(5)]),
    ]
    .concat();

    let (rows, message) = read_message(&bytes);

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
    let name = measurement(b"m");
    let [a, b, c] = [tag("a", "1"), tag("bb", "2"), tag("c", "3")];
    let [v, w] = [field("v", &double(1.0)), field("w", &double(2.0))];
    let tag_orders = [[&a, &b, &c], [&c, &b, &a], [&b, &c, &a], [&b, &a, &c]];
    let mut bytes = Vec::new();
    for (index, tag_order) in (0..).zip(tag_orders) {
        let field_order = if index % 2 == 0 { [&v, &w] } else { [&w, &v] };
        let fields = field_order.map(Vec::as_slice).concat();
        let tags = tag_order.map(Vec::as_slice).concat();
        bytes.extend(point(&[&name, &tags, &fields, &time(index)]));
        // Of a name that comes twice the last one counts.
        bytes.extend(point(&[&name, &tags, &tag("c", "last"), &fields, &time(10 + index)]));
    }

    // The second round finds all series in the cache.
    let registry = Arc::default();
    let heads = Heads::default();
    for _ in 0..2 {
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
    let two_entries = [field("a", &double(1.0)), field("a", &string(b"x"))].concat();
    let two_values = field("b", &[double(1.0), string(b"text")].concat());

    let (rows, _) =
        read_message(&point(&[&measurement(b"m"), &two_entries, &two_values, &time(1)]));

    assert_eq!(rows, [r#"m 1 a=Text("x") b=Text("text")"#]);
}

#[test]
fn an_invalid_point_does_not_affect_the_others() {
    let name = measurement(b"m");
    let value = field("v", &double(1.0));
    let good = point(&[&name, &value]);
    let two_times = delimited(SERIES_TIMES, &[1i64.to_le_bytes(), 2i64.to_le_bytes()].concat());
    let one_double = delimited(COLUMN_DOUBLES, &1f64.to_le_bytes());

    for (invalid, message) in [
        // The measurement is missing or invalid.
        (point(&[&value]), "point 1, `measurement`: expected a name"),
        (point(&[&measurement(b""), &value]), "point 1, `measurement`: expected a name"),
        (point(&[&measurement(b"\xff"), &value]), "point 1, `measurement`: expected UTF-8"),
        // The fields are missing or invalid.
        (point(&[&name]), "point 1, `fields`: expected at least one field with a value"),
        (point(&[&name, &field("v", b"")]), "point 1, `fields`: expected at least one"),
        (point(&[&name, &field("", &double(1.0))]), "point 1, `fields`: expected a name"),
        (point(&[&name, &field("v", &string(b"\xff"))]), "point 1, `fields.v`: expected UTF-8"),
        (
            point(&[&name, &field("v", &delimited(VALUE_DOUBLE, b"1"))]),
            "point 1, `fields.v`: its type does not match",
        ),
        // The name `time` is reserved.
        (
            point(&[&name, &field("time", &double(1.0))]),
            "point 1, `fields.time`: each point has a time",
        ),
        (point(&[&name, &tag("time", "x"), &value]), "point 1, `tags.time`: each point"),
        // The point ends in a time of the wrong type, in half a key, or in a time that is too old.
        (
            point(&[&name, &value, &[key(POINT_TIME, VARINT), 1]]),
            "point 1, `time`: its type does not match",
        ),
        (point(&[&name, &value, &[0xff]]), "point 1: the message ends in the middle"),
        (point(&[&name, &value, &time(-6_000_000_000)]), "point 1, `time`: the point is older"),
        // The columns of a series do not fit its times.
        (series(&[&name, &two_times]), "`series[0].columns`: expected at least one column"),
        (
            series(&[&name, &two_times, &column("v", &[&one_double])]),
            "`series[0].columns.v`: expected 2 values, one for each row, found 1",
        ),
        (
            series(&[
                &name,
                &two_times,
                &column("v", &[&one_double, &delimited(COLUMN_ROWS, &[2])]),
            ]),
            "`series[0].columns.v`: expected its rows ascending and below 2, found 2",
        ),
        (
            series(&[
                &name,
                &two_times,
                &column("v", &[&one_double, &delimited(COLUMN_INTS, &[1])]),
            ]),
            "`series[0].columns.v`: expected values of one type",
        ),
    ] {
        let (rows, report) = read_message(&[good.clone(), invalid, good.clone()].concat());

        assert_eq!(rows.len(), 2, "{message}");
        assert!(report.starts_with(message), "{report}\n{message}");
    }
}

#[test]
fn other_bytes_are_refused_in_words() {
    for (bytes, message) in [
        (&br#"{"measurement": "m"}"#[..], "point 0: this looks like JSON"),
        (b"cpu,host=a v=1", "point 0: this is not a Protocol Buffers message: nothing after"),
        (&POINTS[..POINTS.len() - 1], "point 2: the message ends in the middle of a field"),
    ] {
        let (_, report) = read_message(bytes);
        assert!(report.starts_with(message), "{report}");
    }
}

#[test]
fn few_bytes_cannot_claim_much_memory() {
    // A thousand columns each have one value, in the last of 10,000 rows: ten million cells.
    let times = delimited(SERIES_TIMES, &vec![0; 10_000 * size_of::<i64>()]);
    let row_9999 = delimited(COLUMN_ROWS, &[0x8f, 0x4e]);
    let value = delimited(COLUMN_DOUBLES, &1f64.to_le_bytes());
    let columns: Vec<u8> =
        (0..1000).flat_map(|name| column(&name.to_string(), &[&value, &row_9999])).collect();

    let (_, report) = read_message(&series(&[&measurement(b"m"), &times, &columns]));

    assert!(report.contains("send less at once"), "{report}");
}

#[test]
fn a_replaced_value_does_not_make_a_row() {
    let name = measurement(b"m");
    let replaced = field("v", &double(1.0));

    // The column of the field is either new or known.
    for earlier in [Vec::new(), point(&[&name, &replaced, &time(1)])] {
        // Neither NaN nor an empty value is stored.
        for last in [field("v", &double(f64::NAN)), field("v", b"")] {
            let once = point(&[&name, &last, &time(2)]);
            let twice = point(&[&name, &replaced, &last, &time(2)]);

            let (expected, _) = read_message(&[earlier.clone(), once].concat());
            let (rows, _) = read_message(&[earlier.clone(), twice].concat());

            assert_eq!(rows, expected);
        }
    }
}
