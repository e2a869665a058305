//! Tests the streaming reader of JSON points, which gets its text in pieces: it agrees with
//! `json::read` on random points, and an error costs only the point that has it.

use std::sync::Arc;

use crate::rows::{NOW, read_all, shown};
use rand::{Rng, SeedableRng, rngs::StdRng};
use tidewire_points::{Format, Heads, Target, json};
use tidewire_table::Batch;

/// JSON texts to draw from. Those after the first `usual` ones are drawn rarely, and are invalid
/// for the most part.
struct Choices {
    usual: usize,
    texts: &'static [&'static str],
}

impl Choices {
    fn pick(&self, rng: &mut StdRng) -> &'static str {
        let count = if rng.random_ratio(1, 30) { self.texts.len() } else { self.usual };
        self.texts[rng.random_range(0..count)]
    }
}

const MEASUREMENTS: Choices = Choices {
    usual: 5,
    texts: &[
        "\"cpu\"",
        "\"cpu\"",
        "\"cpu\"",
        "\"mem\"",
        "\"gr\\u00f6\\u00dfe\"",
        "\"\"",
        "5",
        "\"a\\u0000\"",
    ],
};

const TAGS: Choices = Choices {
    usual: 8,
    texts: &[
        r#"{"host":"a","region":"b"}"#,
        r#"{"host":"b","region":"b"}"#,
        r#"{"host": "c", "region": "b"}"#,
        r#"{"region":"b","host":"a"}"#,
        r#"{"host":5,"on":true,"no":null}"#,
        r#"{"path":"c:\\new\t"}"#,
        "{}",
        "null",
        r#"{"host":"a","host":"b"}"#,
        r#"{"time":"noon"}"#,
    ],
};

const VALUES: Choices = Choices {
    usual: 21,
    texts: &[
        "0.5",
        "3",
        "-7",
        "0",
        "-0",
        "1e-05",
        "99.123456789012345",
        "9007199254740993",
        "18446744073709551615",
        "-9223372036854775808",
        "\"warm\"",
        "\"two\\nlines\"",
        "\"東京\"",
        "\"\"",
        "true",
        "false",
        "null",
        "1.0",
        "12345678",
        "0.1",
        "123456789012345678901234567890",
        r#"[1, {"a": 2}]"#,
        "{}",
        "2",
    ],
};

const TIMES: Choices = Choices {
    usual: 8,
    texts: &[
        "1700000000000000000",
        "1700000000",
        "1700000000.25",
        "-3",
        "null",
        r#""2026-05-01T12:00:00Z""#,
        r#""2026-05-01T12:00:00.123+02:00""#,
        r#""2026-05-01T12:00Z""#,
        "\"noon\"",
        "1700000000123",
        "true",
        "99999999999999999999",
    ],
};

const FIELD_NAMES: Choices = Choices {
    usual: 9,
    texts: &["usage", "idle", "user", "system", "value", "us\\u0061ge", "time", "größe", ""],
};

/// A member of a point's object.
enum Member {
    Measurement,
    Tags,
    Fields,
    Value,
    Timestamp,
    Unknown,
}

fn shuffled_members(rng: &mut StdRng) -> [Member; 6] {
    let mut order = [
        Member::Measurement,
        Member::Tags,
        Member::Fields,
        Member::Value,
        Member::Timestamp,
        Member::Unknown,
    ];
    for index in (1..order.len()).rev() {
        order.swap(index, rng.random_range(0..=index));
    }
    order
}

/// An object with up to four fields. They have the first names of the list, or rarely any other.
fn random_fields(rng: &mut StdRng, blank: &str) -> String {
    let mut fields = Vec::new();
    for name in &FIELD_NAMES.texts[..rng.random_range(0..5)] {
        let name = if rng.random_ratio(1, 40) { FIELD_NAMES.pick(rng) } else { name };
        fields.push(format!(r#""{name}":{blank}{}"#, VALUES.pick(rng)));
    }
    format!("{{{}}}", fields.join(","))
}

/// A point with its members in the given order. Now and then one is missing, invalid or repeated.
fn random_point(rng: &mut StdRng, order: &[Member]) -> String {
    let blank = if rng.random_ratio(1, 3) { " " } else { "" };
    let mut members = Vec::new();
    for member in order {
        if rng.random_ratio(1, 20) {
            continue;
        }
        let (name, value) = match member {
            Member::Measurement => ("measurement", MEASUREMENTS.pick(rng).to_owned()),
            Member::Tags => ("tags", TAGS.pick(rng).to_owned()),
            Member::Fields => ("fields", random_fields(rng, blank)),
            Member::Value if rng.random_ratio(1, 4) => ("value", VALUES.pick(rng).to_owned()),
            Member::Timestamp => ("timestamp", TIMES.pick(rng).to_owned()),
            Member::Unknown if rng.random_ratio(1, 50) => ("when", "5".to_owned()),
            _ => continue,
        };
        members.push(format!(r#""{name}":{blank}{value}"#));
        if rng.random_ratio(1, 200) {
            members.push(format!("\"{name}\": 5"));
        }
    }
    format!("{{{}}}", members.join(if blank.is_empty() { "," } else { ", " }))
}

/// Puts points into an array, or simply one after the other.
fn random_document(rng: &mut StdRng, points: &[String]) -> String {
    match rng.random_range(0..4) {
        0 => format!("[{}]", points.join(",")),
        1 => format!("\u{feff}[\n  {}\n]\n", points.join(",\n  ")),
        2 => points.join("\n"),
        _ => points.join(" "),
    }
}

/// Reads each point alone with `json::read`. Returns the rows and the number of valid points.
fn read_one_by_one(points: &[String], mut batch: Batch) -> (Vec<String>, i64) {
    let mut taken = 0;
    for point in points {
        // In a stream, the default time advances by a nanosecond with each accepted point.
        let target = Target { now: NOW + taken, ..Target::default() };
        taken += i64::from(json::read(point.as_bytes(), &mut batch, &target).is_ok());
    }
    (shown(batch), taken)
}

#[test]
fn the_fast_path_agrees_with_parsing_the_whole_document() {
    let mut rng = StdRng::seed_from_u64(5);
    let mut total_taken = 0;
    let mut total_refused = 0;
    for round in 0..600 {
        // The documents of a round share their caches and their order, as those of one sender do.
        let heads = Heads::default();
        let registry = Arc::default();
        let reference_registry = Arc::default();
        let order = shuffled_members(&mut rng);
        for _ in 0..3 {
            let points: Vec<String> =
                (0..rng.random_range(1..30)).map(|_| random_point(&mut rng, &order)).collect();
            let (expected, taken) =
                read_one_by_one(&points, Batch::new(Arc::clone(&reference_registry)));
            let text = random_document(&mut rng, &points);

            let max_piece = if rng.random_ratio(1, 2) { text.len() } else { 50 };
            let next_piece_len = || rng.random_range(1..=max_piece);
            let (rows, report) =
                read_all(&Format::Json, &registry, &heads, text.as_bytes(), next_piece_len);

            assert_eq!(rows, expected, "round {round}: {text}\n{report}");
            assert_eq!(report.taken as i64, taken, "round {round}: {text}\n{report}");
            assert_eq!(report.refused as usize, points.len() - taken as usize, "{text}\n{report}");
            total_taken += report.taken;
            total_refused += report.refused;
        }
    }

    // The generator has produced enough of both.
    assert!(
        total_taken > 8000 && total_refused > 1500,
        "{total_taken} taken, {total_refused} refused"
    );
}

/// Returns the number of accepted points and the report. Checks that small pieces give the same.
fn taken_and_report(text: &str) -> (u64, String) {
    let read = |piece: usize| {
        read_all(&Format::Json, &Arc::default(), &Heads::default(), text.as_bytes(), || piece)
    };
    let (rows, report) = read(text.len());
    assert_eq!(rows.len() as u64, report.taken, "{text}");
    for piece in [1, 7, 40] {
        assert_eq!(read(piece), (rows.clone(), report.clone()), "{piece}: {text}");
    }
    (report.taken, report.to_string())
}

#[test]
fn malformed_json_does_not_affect_other_points() {
    let good =
        |value: u8| format!(r#"{{"measurement": "m", "timestamp": {value}, "value": {value}}}"#);
    let [a, b, c] = [1, 2, 3].map(good);

    for (text, taken, message) in [
        // Outside an array, reading resumes on a later line.
        (
            format!("{a}\noops\n{b}\nno, no\n{c}"),
            3,
            "line 2, column 1: this is not JSON: expected value\nline 4",
        ),
        (
            format!("{a}\n{{\"measurement\": \"m\n{b}\n{c}"),
            3,
            "line 2, column 19: this is not JSON: control character",
        ),
        (
            format!("{a}\n{{\"measurement\": \"m\", \"value\": 1\n{b}"),
            2,
            "line 3, column 1: this is not JSON: expected `,` or `}`",
        ),
        (
            format!("{a}\n{}\n{b}", a.replace(": 1}", ": NaN}")),
            2,
            "line 2, column 47: NaN and Infinity are not JSON",
        ),
        (
            format!("{{\n  \"measurement\": \"m\",\n  \"value\": -Infinity\n}}\n{b}"),
            1,
            "line 3, column 13: NaN and Infinity",
        ),
        (format!("{a} x {b}\n{c}"), 2, "line 1, column 50: this is not JSON: expected value"),
        // In an array, errors also name the number of the point.
        (
            format!(r#"[{a}, {{"value": oops}}, {b}]"#),
            2,
            "line 1, column 62, point 1: this is not JSON: expected",
        ),
        (
            format!("[{a}, 5, [{c}], {b}]"),
            2,
            "line 1, column 52, point 1: expected an object with a point, found 5\n",
        ),
        (
            format!("[{a} {b}, {c}]"),
            2,
            "line 1, column 51, point 1: expected `,` and another point, or `]`",
        ),
        (
            format!("[{a},\n{{\"measurement\": \"m\",\n{b}]"),
            2,
            "line 3, column 1, point 1: this is not JSON: key must be a string",
        ),
        (
            format!(r#"[{a}, {{"value": [}}, {b}, {c}"#),
            1,
            "this is not JSON: expected value\nline 1",
        ),
        (format!("[{a}, {b}"), 2, "point 2: the array is not closed: a part"),
        (format!("[{a}, {b},]"), 2, "point 2: this is not JSON: expected value"),
        (format!(r#"[{a}, {b}, {{"measu"#), 2, "point 2: this is not JSON: EOF while parsing"),
        // These are unusual, but valid.
        (format!("{a}{b}\n\n  {c}\r\n"), 3, ""),
        (format!("[]\n[{a}]\n[{b}, {c}]"), 3, ""),
        (" \n".to_owned(), 0, ""),
    ] {
        let (found, report) = taken_and_report(&text);

        assert_eq!(found, taken, "{text}\n{report}");
        assert!(
            report.contains(message) && report.is_empty() == message.is_empty(),
            "{text}\n{report}"
        );
    }
}

#[test]
fn an_error_has_the_position_of_its_member() {
    for (text, message) in [
        (
            r#"{"measurement": "größe", "fields": {"a": 1, "b.c": []}}"#,
            "line 1, column 52, `fields.b.c`: expected a number, a string, true or false, found an array",
        ),
        (
            "[{\"measurement\": \"m\", \"value\": 1},\n {\"measurement\": \"m\",\n  \"value\": {}}]",
            "line 3, column 12, point 1, `value`: expected",
        ),
        (
            "\n{\"value\": 1}",
            "line 2, column 1, `measurement`: expected a name as a string, found nothing",
        ),
        (
            r#"{"measurement": "m", "value": 1, "timestamp": -10}"#,
            "line 1, column 47, `timestamp`: expected a time that its retention policy keeps, found -10",
        ),
    ] {
        let (_, report) = taken_and_report(text);
        assert!(report.starts_with(message), "{text}\n{report}");
    }
}

#[test]
fn batches_are_bounded() {
    // Each point has a field of its own, so a single batch would have 20,000 columns.
    let points: Vec<String> = (0..20_000)
        .map(|i| format!(r#"{{"measurement": "m", "fields": {{"f{i}": 1}}, "timestamp": {i}}}"#))
        .collect();
    let heads = Heads::default();
    let registry = Arc::default();
    let text = points.join("\n");
    let mut reader = tidewire_points::Reader::new(
        &Format::Json,
        &heads,
        Batch::new(Arc::clone(&registry)),
        Target::default(),
    );

    let mut index = 0;
    let mut batches = 0;
    let mut rows = 0;
    while index < text.len() {
        index += reader.read(&text.as_bytes()[index..], true);
        let batch = reader.take(Batch::new(Arc::clone(&registry)));
        batches += 1;
        rows += batch.len();
    }

    assert_eq!(rows, 20_000);
    assert!(batches > 5, "{batches}");
}
