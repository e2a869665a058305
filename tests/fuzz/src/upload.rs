//! Fuzzes the *chunks* in which another site uploads a snapshot: each has a JSON header and
//! samples.

use serde_json::json;
use tidewire_capture::upload::fuzzing::{is_chunk, reencode};
use tidewire_idl::TypeSupport;
use tidewire_types::sensor::Temperature;

use crate::input::{derived_offset, split_first_line};
use crate::memory::bounded;

pub const WORDS: &[&str] =
    &["TWUPLD1\n", "\"topic\":null", "\"descriptor\":", "\"interrupted\"", "18446744073709551615"];

/// The input is a header, a line break and samples, so that mutations get past the checksums. What
/// is accepted is a chunk, and is none with a changed byte or without its end.
pub fn run(data: &[u8]) {
    bounded(data.len(), || is_chunk(data));

    let (header, samples) = split_first_line(data);
    let Some(mut chunk) = bounded(data.len(), || reencode(header, samples)) else {
        return;
    };
    assert!(is_chunk(&chunk));
    assert!(chunk.ends_with(samples), "the samples come back");

    let offset = derived_offset(data, chunk.len());
    assert!(!is_chunk(&chunk[..offset]));
    chunk[offset] ^= 0x40;
    assert!(!bounded(chunk.len(), || is_chunk(&chunk)));
}

pub fn seeds() -> Vec<Vec<u8>> {
    let mut header = json!({
        "id": "3f09a1c27b", "start_ns": 1, "end_ns": 9, "state": "finished", "index": 0,
        "trigger": {"topic": "anomaly", "time_ns": 5}, "topic": null,
    });
    let last = format!("{header}\n").into_bytes();
    header["topic"] = json!({"name": "camera", "type_name": "Image", "keyed": false});
    let untyped = [format!("{header}\n").into_bytes(), sample(), sample()].concat();
    header["topic"]["descriptor"] = json!(*Temperature::descriptor());
    let typed = [format!("{header}\n").into_bytes(), sample()].concat();
    let seeds = vec![last, untyped, typed];
    for seed in &seeds {
        let (header, samples) = split_first_line(seed);
        assert!(reencode(header, samples).is_some(), "a seed is valid");
    }
    seeds
}

/// The pieces are: times, sequence number, writer and key; the state; the collection point; the
/// payload.
fn sample() -> Vec<u8> {
    [&[7; 56][..], &[0], b"\x04\0\0\0/cam", &[4, 0, 0, 0, 0, 1, 0, 0]].concat()
}
