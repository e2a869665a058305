//! Points in JSON that arrive in chunks: the fast path agrees with `json::read`, and errors stay local.

use std::sync::Arc;

use crate::rows::{NOW, read_all, shown};
use rand::{Rng, SeedableRng, rngs::StdRng};
use tidewire_points::{Format, Heads, Target, json};
use tidewire_table::Batch;

const MEASUREMENTS: [&str; 8] = [
    "\"cpu\"",
    "\"cpu\"",
    "\"cpu\"",
    "\"mem\"",
    "\"gr\\u00f6\\u00dfe\"",
    "\"\"",
    "5",
    "\"a\\u0000\"",
];

const TAGS: [&str; 10] = [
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
];

const VALUES: [&str; 24] = [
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
    "[1, {\"a\": 2}]",
    "{}",
    "2",
];

const TIMES: [&str; 12] = [
    "1700000000000000000",
    "1700000000",
    "1700000000.25",
    "-3",
    "null",
    "\"2026-05-01T12:00:00Z\"",
    "\"2026-05-01T12:00:00.123+02:00\"",
    "\"2026-05-01T12:00Z\"",
    "\"noon\"",
    "1700000000123",
    "true",
    "99999999999999999999",
];

const NAMES: [&str; 9] =
    ["usage", "idle", "user", "system", "value", "us\\u0061ge", "time", "größe", ""];

/// A point whose members most often stand in the same order, and are most often right.
fn point(rng: &mut StdRng, order: &[usize]) -> String {
    let pick = |rng: &mut StdRng, from: &[&'static str], usual: usize| {
        let max = if rng.random_ratio(1, 30) { from.len() } else { usual };
        from[rng.random_range(0..max)]
    };
    let blank = if rng.random_ratio(1, 3) { " " } else { "" };
    let mut members = Vec::new();
    for member in order {
        if rng.random_ratio(1, 20) {
            continue;
        }
        let (name, value) = match member {
            0 => ("measurement", pick(rng, &MEASUREMENTS, 5).to_owned()),
            1 => ("tags", pick(rng, &TAGS, 8).to_owned()),
            2 => {
                let mut fields = Vec::new();
                for name in &NAMES[..rng.random_range(0..5)] {
                    let name = if rng.random_ratio(1, 40) { pick(rng, &NAMES, 9) } else { name };
                    fields.push(format!("\"{name}\":{blank}{}", pick(rng, &VALUES, 21)));
                }
                ("fields", format!("{{{}}}", fields.join(",")))
            }
            3 if rng.random_ratio(1, 4) => ("value", pick(rng, &VALUES, 21).to_owned()),
            4 => ("timestamp", pick(rng, &TIMES, 8).to_owned()),
            5 if rng.random_ratio(1, 50) => ("when", "5".to_owned()),
            _ => continue,
        };
        members.push(format!("\"{name}\":{blank}{value}"));
        if rng.random_ratio(1, 200) {
            members.push(format!("\"{name}\": 5"));
        }
    }
    format!("{{{}}}", members.join(if blank.is_empty() { "," } else { ", " }))
}

#[test]
fn the_fast_path_agrees_with_parsing_the_whole_document() {
    let mut rng = StdRng::seed_from_u64(5);
    let (mut all, mut wrong) = (0, 0);
    for round in 0..600 {
        let (heads, registry, plain) = (Heads::default(), Arc::default(), Arc::default());
        let mut order = [0, 1, 2, 3, 4, 5];
        for at in (1..order.len()).rev() {
            order.swap(at, rng.random_range(0..=at));
        }
        for _ in 0..3 {
            let points: Vec<String> =
                (0..rng.random_range(1..30)).map(|_| point(&mut rng, &order)).collect();
            let (mut batch, mut taken) = (Batch::new(Arc::clone(&plain)), 0);
            for point in &points {
                let target = Target { now: NOW + taken, ..Target::default() };
                taken += i64::from(json::read(point.as_bytes(), &mut batch, &target).is_ok());
            }
            let expected = shown(batch);
            let text = match rng.random_range(0..4) {
                0 => format!("[{}]", points.join(",")),
                1 => format!("\u{feff}[\n  {}\n]\n", points.join(",\n  ")),
                2 => points.join("\n"),
                _ => points.join(" "),
            };
            let max = if rng.random_ratio(1, 2) { text.len() } else { 50 };
            let cut = || rng.random_range(1..=max);
            let (rows, report) = read_all(&Format::Json, &registry, &heads, text.as_bytes(), cut);
            assert_eq!(rows, expected, "round {round}: {text}\n{report}");
            assert_eq!(report.taken as i64, taken, "round {round}: {text}\n{report}");
            assert_eq!(report.refused as usize, points.len() - taken as usize, "{text}\n{report}");
            (all, wrong) = (all + report.taken, wrong + report.refused);
        }
    }
    assert!(all > 8000 && wrong > 1500, "{all} taken, {wrong} refused");
}

/// The accepted rows, and the report of the rest.
fn outcome(text: &str) -> (u64, String) {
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
    let (a, b, c) = (good(1), good(2), good(3));
    for (text, taken, message) in [
        // Lines.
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
        // Arrays.
        (
            format!("[{a}, {{\"value\": oops}}, {b}]"),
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
            format!("[{a}, {{\"value\": [}}, {b}, {c}"),
            1,
            "this is not JSON: expected value\nline 1",
        ),
        (format!("[{a}, {b}"), 2, "point 2: the array is not closed: a part"),
        (format!("[{a}, {b},]"), 2, "point 2: this is not JSON: expected value"),
        (format!("[{a}, {b}, {{\"measu"), 2, "point 2: this is not JSON: EOF while parsing"),
        // What is right as it is.
        (format!("{a}{b}\n\n  {c}\r\n"), 3, ""),
        (format!("[]\n[{a}]\n[{b}, {c}]"), 3, ""),
        (" \n".to_owned(), 0, ""),
    ] {
        let (found, words) = outcome(&text);
        assert_eq!(found, taken, "{text}\n{words}");
        assert!(
            words.contains(message) && words.is_empty() == message.is_empty(),
            "{text}\n{words}"
        );
    }
}

#[test]
fn an_error_has_the_position_of_its_member() {
    for (text, message) in [
        (
            "{\"measurement\": \"größe\", \"fields\": {\"a\": 1, \"b.c\": []}}",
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
            "{\"measurement\": \"m\", \"value\": 1, \"timestamp\": -10}",
            "line 1, column 47, `timestamp`: expected a time that its retention policy keeps, found -10",
        ),
    ] {
        let (_, words) = outcome(text);
        assert!(words.starts_with(message), "{text}\n{words}");
    }
}

#[test]
fn batches_are_bounded() {
    let points: Vec<String> = (0..20_000)
        .map(|i| format!(r#"{{"measurement": "m", "fields": {{"f{i}": 1}}, "timestamp": {i}}}"#))
        .collect();
    let (heads, registry) = (Heads::default(), Arc::default());
    let text = points.join("\n");
    let mut reader = tidewire_points::Reader::new(
        &Format::Json,
        &heads,
        Batch::new(Arc::clone(&registry)),
        Target::default(),
    );
    let (mut at, mut batches, mut rows) = (0, 0, 0);
    while at < text.len() {
        at += reader.read(&text.as_bytes()[at..], true);
        let batch = reader.take(Batch::new(Arc::clone(&registry)));
        (batches, rows) = (batches + 1, rows + batch.len());
    }
    assert_eq!(rows, 20_000);
    assert!(batches > 5, "{batches}");
}
