//! Fuzzes the server's write formats as streams: rows and errors must not depend on how the input
//! is cut into chunks.

use std::sync::Arc;

use tidewire_points::{
    CsvOptions, Format, Heads, Report, Target, json as points, prometheus::read_request,
};
use tidewire_table::Batch;

use crate::input::Input;
use crate::memory::bounded;
use crate::random::Dice;

#[path = "../../../recorder/points/tests/support/rows.rs"]
mod rows;

/// Parses the input whole and in chunks. State cached by the first pass must not change the result.
fn read_whole_and_chunked(format: &Format, bytes: &[u8]) -> (Vec<String>, Report) {
    let length = bytes.len();
    let whole = bounded(length, || {
        rows::read_all(format, &Arc::default(), &Heads::default(), bytes, || length)
    });
    let (_, report) = &whole;
    assert_eq!(report.to_string().is_empty(), report.refused == 0);

    let mut choices = Input::new(bytes);
    let max_chunk = 1 + choices.below(200);
    let next_chunk = || 1 + choices.below(max_chunk);
    let heads = Heads::default();
    let registry = Arc::default();
    let chunked = bounded(length, || rows::read_all(format, &registry, &heads, bytes, next_chunk));
    assert_eq!(chunked, whole, "in pieces, and whole");

    // The column types are fixed by now, so numbers may be converted. Only the counts must agree.
    let (_, cached) = rows::read_all(format, &registry, &heads, bytes, || length);
    assert_eq!((cached.taken, cached.refused), (report.taken, report.refused));
    whole
}

/// The stream's reader also agrees with the one for whole documents.
pub fn json(data: &[u8]) {
    let (rows, report) = read_whole_and_chunked(&Format::Json, data);
    let mut batch = Batch::new(Arc::default());
    let target = Target { now: rows::NOW, ..Target::default() };
    if let Ok(count) = points::read(data, &mut batch, &target) {
        // This accepts older data points than a server does.
        let document_rows = rows::shown(batch);
        assert_eq!(report.taken + report.refused, count as u64, "{report}");
        assert!(report.refused > 0 || rows == document_rows, "{rows:?}\n{document_rows:?}");
    }
}

pub fn csv(data: &[u8]) {
    // The first byte selects the options.
    let mut options = CsvOptions { measurement: "m".into(), ..CsvOptions::default() };
    match data.first() {
        Some(b'\x01') => options.time_format = "day-first".into(),
        Some(b'\x02') => options.tags = vec!["1".into(), "2".into()],
        Some(b'\x03') => options.encoding = "windows-1252".into(),
        _ => {}
    }
    let text = if matches!(data.first(), Some(1..=3)) { &data[1..] } else { data };
    read_whole_and_chunked(&Format::Csv(options), text);
}

pub fn protobuf(data: &[u8]) {
    read_whole_and_chunked(&Format::Protobuf, data);
}

pub fn prometheus(data: &[u8]) {
    read_whole_and_chunked(&Format::Prometheus, data);
    if let Err(error) = bounded(data.len(), || read_request(data)) {
        assert!(!error.to_string().is_empty());
    }
}

/// Returns single documents, several on a line each, and two behind a byte order mark.
pub fn documents() -> Vec<Vec<u8>> {
    let mut texts = crate::points::documents();
    texts.push(texts.join(&b'\n'));
    texts.push([b"\xef\xbb\xbf", &texts[0][..], &texts[2]].concat());
    texts
}

pub fn messages() -> Vec<Vec<u8>> {
    vec![include_bytes!("../../../recorder/points/tests/data/points.bin").to_vec()]
}

pub fn requests() -> Vec<Vec<u8>> {
    vec![
        include_bytes!("../../../recorder/points/tests/data/prometheus-write.bin").to_vec(),
        include_bytes!("../../../recorder/points/tests/data/prometheus-read.bin").to_vec(),
    ]
}
