//! Every write format of the server: rows and errors must not depend on how the input is chunked.

use std::sync::Arc;

use tidewire_points::{
    CsvOptions, Format, Heads, Report, Target, json as points, prometheus as read,
};
use tidewire_table::Batch;

use crate::input::Input;
use crate::memory::bounded;
use crate::random::Dice;

#[path = "../../../recorder/points/tests/support/rows.rs"]
mod rows;

/// Parses the input whole and in chunks. State cached by the first pass must not change the result.
fn both(format: &Format, bytes: &[u8]) -> (Vec<String>, Report) {
    let (heads, registry) = (Heads::default(), Arc::default());
    let len = bytes.len();
    let whole = bounded(len, || rows::read_all(format, &registry, &heads, bytes, || len));
    assert_eq!(whole.1.to_string().is_empty(), whole.1.refused == 0);
    let mut dice = Input::new(bytes);
    let max = 1 + dice.below(200);
    let cut = || 1 + dice.below(max);
    let (heads, registry) = (Heads::default(), Arc::default());
    let pieces = bounded(len, || rows::read_all(format, &registry, &heads, bytes, cut));
    assert_eq!(pieces, whole, "in pieces, and whole");
    // The column types are fixed by now, so numbers may be converted.
    let again = rows::read_all(format, &registry, &heads, bytes, || len).1;
    assert_eq!((again.taken, again.refused), (whole.1.taken, whole.1.refused));
    whole
}

pub fn json(data: &[u8]) {
    let (rows, report) = both(&Format::Json, data);
    let mut batch = Batch::new(Arc::default());
    let target = Target { now: rows::NOW, ..Target::default() };
    if let Ok(count) = points::read(data, &mut batch, &target) {
        // This accepts older data points than a server does.
        let all = rows::shown(batch);
        assert_eq!(report.taken + report.refused, count as u64, "{report}");
        assert!(report.refused > 0 || rows == all, "{rows:?}\n{all:?}");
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
    both(&Format::Csv(options), text);
}

pub fn protobuf(data: &[u8]) {
    both(&Format::Protobuf, data);
}

pub fn prometheus(data: &[u8]) {
    both(&Format::Prometheus, data);
    if let Err(error) = bounded(data.len(), || read::read_request(data)) {
        assert!(!error.to_string().is_empty());
    }
}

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
