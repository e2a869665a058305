//! Tests Prometheus' remote write and remote read on two requests that Prometheus 2.42 sent, a
//! scrape and a query, and on small messages that are spelled out in Protocol Buffers.

use std::sync::Arc;

use crate::rows::read_all;
use tidewire_points::prometheus::{Comparison, Matcher, ReadResponse, read_request};
use tidewire_points::{Format, Heads, Report};

const WRITE_REQUEST: &[u8] = include_bytes!("data/prometheus-write.bin");
const READ_REQUEST: &[u8] = include_bytes!("data/prometheus-read.bin");

fn read(bytes: &[u8]) -> (Vec<String>, Report) {
    read_all(&Format::Prometheus, &Arc::default(), &Heads::default(), bytes, || bytes.len())
}

#[test]
fn samples_become_rows_of_their_metric() {
    let (rows, report) = read(WRITE_REQUEST);

    assert_eq!(
        rows,
        [
            "Up,Zone=a,instance=127.0.0.1:19999,job=rooms 1798020375426000000 value=Float(3.0)",
            "level,instance=127.0.0.1:19999,job=rooms 1798020375426000000 non_finite=Text(\"+Inf\")",
            "temp,instance=127.0.0.1:19999,job=rooms,room=cellar 1798020375426000000 non_finite=Text(\"NaN\")",
            "up,instance=127.0.0.1:19999,job=rooms 1798020375426000000 value=Float(1.0)",
        ]
    );
    // One series of the scrape has a label called `time`.
    assert_eq!((report.taken, report.refused, report.left_out), (4, 1, 0));
    let message = "point 0, `tags.time`: each point has a time of its own";
    assert!(report.to_string().starts_with(message), "{report}");

    // The result is the same in pieces, and with series that are already known.
    let heads = Heads::default();
    let registry = Arc::default();
    for piece in [1, 50, WRITE_REQUEST.len()] {
        let again = read_all(&Format::Prometheus, &registry, &heads, WRITE_REQUEST, || piece);
        assert_eq!(again, (rows.clone(), report.clone()));
    }
}

/// Encodes a write request with one series of the metric `m`. `content` follows its label.
fn request_with(content: &[u8]) -> Vec<u8> {
    let label = b"\x0a\x0d\x0a\x08__name__\x12\x01m";
    let series_header = [0x0a, (label.len() + content.len()) as u8];
    [&series_header[..], label, content].concat()
}

#[test]
fn what_cannot_be_stored_is_reported() {
    let native_histogram = b"\x22\x02\x08\x01";
    let sample_at_max_time = b"\x12\x0a\x10\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
    for (content, message) in [
        (&native_histogram[..], "point 0: native histograms are not stored"),
        (sample_at_max_time, "point 0: its time is beyond 64 bits of nanoseconds"),
    ] {
        let (_, report) = read(&request_with(content));
        assert_eq!(report.refused, 1);
        assert!(report.to_string().starts_with(message), "{report}");
    }

    let series_without_name = b"\x0a\x07\x0a\x05\x0a\x03job";
    let (_, report) = read(series_without_name);
    assert!(report.to_string().contains("expected a label with the metric's name"), "{report}");
}

#[test]
fn queries_are_decoded() {
    let queries = read_request(READ_REQUEST).unwrap();

    let matcher =
        |name: &str, how, value: &str| Matcher { name: name.into(), how, value: value.into() };
    assert_eq!(queries.len(), 1);
    assert_eq!((queries[0].start, queries[0].end), (1_798_020_079_025, 1_798_020_379_025));
    assert_eq!(
        queries[0].matchers,
        [
            matcher("room", Comparison::NotEqual, "a"),
            matcher("room", Comparison::Matches, "k.*"),
            matcher("__name__", Comparison::Equal, "temp"),
        ]
    );

    let error = read_request(b"what?").unwrap_err().to_string();
    assert!(error.starts_with("this is not a prometheus.ReadRequest"), "{error}");
}

#[test]
fn responses_follow_the_specification() {
    let mut response = ReadResponse::default();
    // The first query has a series, and the second has none.
    response.add([("job", "a"), ("__name__", "up"), ("none", "")], [(1000, 1.0)]);
    response.end();
    response.end();

    let expected = [
        // The headers of the first result and of its series.
        &b"\x0a\x2a\x0a\x28"[..],
        // The labels are sorted, and the empty one is left out.
        b"\x0a\x0e\x0a\x08__name__\x12\x02up",
        b"\x0a\x08\x0a\x03job\x12\x01a",
        // The sample has its value and then its time.
        b"\x12\x0c\x09\0\0\0\0\0\0\xf0\x3f\x10\xe8\x07",
        // The second result is empty.
        b"\x0a\x00",
    ];
    let bytes = response.into_bytes();
    assert_eq!(bytes.len(), expected.concat().len());
    assert_eq!(bytes, expected.concat());
}
