//! Fuzzes the data points that are written to the server: line protocol and JSON.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_points::{Heads, Target, json as points};
use tidewire_table::Batch;

use crate::input::Input;
use crate::memory::bounded;
use crate::random::Dice;

#[path = "../../../recorder/points/tests/support/mod.rs"]
mod reference;

/// Line protocol, split anywhere: the fast path matches the reference parser, also for repeated
/// lines, which are cached.
pub fn lines(data: &[u8]) {
    // Both rounds share these caches, and the types that fields have got.
    let heads = Heads::default();
    let registry = Arc::default();
    let mut kinds = HashMap::new();

    let mut input = Input::new(data);
    let max_chunk = 1 + input.below(200);
    let text = input.rest();
    for round in 0..2 {
        let (rows, taken, refused) = reference::expected(text, &mut kinds);
        let mut choices = Input::new(text);
        let next_chunk =
            || if round == 0 { text.len().max(1) } else { 1 + choices.below(max_chunk) };
        let (found, report) =
            bounded(data.len(), || reference::read(&heads, &registry, text, next_chunk));
        assert_eq!(found, rows, "round {round}");
        assert_eq!((report.taken, report.refused), (taken, refused), "{report}");
    }
}

/// JSON: all data points of a document are accepted, or it is rejected with a position.
pub fn json(data: &[u8]) {
    let mut batch = Batch::new(Arc::default());
    let read = bounded(data.len(), || points::read(data, &mut batch, &Target::default()));
    match read {
        Ok(count) => {
            // RFC 8259 lets a parser ignore a byte order mark. Ours does, unlike `serde_json`.
            let text = data.strip_prefix("\u{feff}".as_bytes()).unwrap_or(data);
            let document: Json = serde_json::from_slice(text).expect("it was read");
            assert_eq!(count, document.as_array().map_or(1, Vec::len));
            assert_eq!(batch.len(), count);
            batch.into_runs();
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    }
}

pub const WORDS: &[&str] = &[
    "cpu,host=a ",
    "usage=",
    "time=",
    "=1.25",
    "=17i",
    "=3u",
    "=true",
    "=\"text\"",
    "=\"",
    "\",",
    "\\ ",
    "\\,",
    "\\=",
    "\\\"",
    "\n",
    "\r\n",
    " 1700000000",
    " -5",
    "#",
    "1e308",
    ".5",
    "99999999999999999999",
    "123456789.123456789",
];

pub fn seeds() -> Vec<Vec<u8>> {
    [
        "7cpu,host=a,zone=x user=1,system=2.5,idle=97.123456789 1\ncpu,host=b,zone=x user=3,system=4,idle=5 1\n\
         cpu,host=a,zone=x user=1,system=2.5,idle=97 2\ncpu,host=b,zone=x user=3,system=4,idle=5 2\n",
        "9m,t=1 a=1i,b=2u,c=t,d=\"x y\" 5\r\nm,t=1 a=-7i,b=12345678u,c=false,d=\"two\nlines\" 6\r\n# no line\n\nm,t=1 d=\"\"",
        "3oil\\ tank,no=a\\ 1 fill\\ level=3,a\\=b=4 1\noil\\ tank,no=a\\ 1 fill\\ level=\"x\" 2\noil\\ tank x=1,x=2 3\n",
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect()
}

pub const MEMBERS: &[&str] = &[
    "\"measurement\":",
    "\"value\":",
    "\"fields\":{",
    "\"tags\":{",
    "\"timestamp\":",
    "\"time\":",
    "null",
    "true",
    "1e999",
    "-1",
    "18446744073709551615",
    "9007199254740993",
    "\"2026-05-01T12:00:00Z\"",
    "[",
    "]",
    "{",
    "}",
    ",",
    "\\u0000",
];

pub fn documents() -> Vec<Vec<u8>> {
    [
        r#"{"timestamp": 1678886400, "measurement": "cpu", "value": 0.75, "tags": {"host": "a", "no": 5}}"#,
        r#"[{"measurement": "m", "fields": {"a": 1, "b": "x", "c": true, "d": null}}, {"measurement": "m", "value": -7}]"#,
        r#"{"timestamp": "2026-05-01T12:00:00Z", "measurement": "m", "value": 18446744073709551615}"#,
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect()
}
