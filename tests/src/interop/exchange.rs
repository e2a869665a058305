//! The basic scenario: numbered samples go from the vendor's program to Tidewire, and the other
//! way.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tidewire_bus::{InstanceState, RawWriter, Sample, WriteError, now_ns};
use tidewire_idl::Encoding;
use tidewire_qos::{Qos, Reliability};

use super::{Model, Session, Vendor, assert_same, by_instance, encoding_option, in_encoding, take};
use crate::TIMEOUT;

/// How many bytes the encapsulation header takes (RTPS 2.5, 10.2).
const ENCAPSULATION: usize = 4;

/// The samples to exchange.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// How many samples.
    pub count: u32,
    /// How many octets each holds, where it holds octets.
    pub size: usize,
    /// How they are encoded.
    pub encoding: Encoding,
}

impl Load {
    /// Samples without octets, XCDR1.
    pub const fn small(count: u32) -> Self {
        Self { count, size: 0, encoding: Encoding::XCDR1 }
    }

    /// Samples of `size` octets, XCDR1.
    pub const fn large(count: u32, size: usize) -> Self {
        Self { count, size, encoding: Encoding::XCDR1 }
    }

    /// The same under XCDR2.
    pub const fn xcdr2(self) -> Self {
        Self { encoding: Encoding::XCDR2, ..self }
    }
}

/// Exchanges samples in both directions, and checks values, keys, order within instances and
/// payload bytes.
///
/// # Panics
/// Anything differs.
pub fn both_ways(vendor: Vendor, alias: &'static str, load: Load) {
    both_ways_with(vendor, alias, load, load);
}

/// As [`both_ways`], with a separate load for each direction.
///
/// # Panics
/// Anything differs.
pub fn both_ways_with(vendor: Vendor, alias: &'static str, from_them: Load, from_us: Load) {
    let Some(session) = Session::with(vendor) else { return };
    let model = Model::of(alias);
    check_incoming(&session, &model, from_them);
    check_outgoing(&session, &model, from_us);
    session.peer.quit();
}

/// Checks the peer's samples at a Tidewire reader.
///
/// # Panics
/// Any differs.
pub fn check_incoming(session: &Session, model: &Model, load: Load) {
    let topic = format!("theirs/{}_{}", model.alias, load.size);
    let reader = session.reader(model, &topic, &Qos::reliable());
    let peer = &session.peer;
    peer.request(
        &format!("writer w {topic} {} {}", model.alias, encoding_option(load.encoding)),
        "created",
    );
    peer.request("await w 1", "matched");
    reader.wait_for_writers(1, TIMEOUT).expect("their writer is found");

    peer.send(&format!("write w 0 {} size={}", load.count, load.size));
    let samples = take(&reader, load.count as usize);
    peer.expect_event("written", TIMEOUT);

    check(model, &samples, load);
    assert_eq!(reader.lost(), 0);
    peer.request("close w", "closed");
}

/// Asserts that `samples` are those of `load`, including bytes and keys.
///
/// # Panics
/// They are not.
pub fn check(model: &Model, samples: &[Sample], load: Load) {
    let expected = by_instance(model, (0..load.count).map(|i| model.json(i, load.size)));
    let got = by_instance(model, samples.iter().map(|sample| model.decode(&sample.payload)));
    assert_same(&got, &expected);

    // The numbers of each instance's samples are stacked with the first on top.
    let mut pending_numbers = BTreeMap::<String, Vec<u32>>::new();
    for i in (0..load.count).rev() {
        pending_numbers.entry(model.key(&model.json(i, 0))).or_default().push(i);
    }

    let mut hashes = BTreeMap::new();
    for sample in samples {
        assert_eq!(sample.info.state, InstanceState::Alive);
        assert!(sample.info.source_time > 1_700_000_000_000_000_000, "{}", sample.info.source_time);
        let key = model.key(&model.decode(&sample.payload));
        let i = pending_numbers.get_mut(&key).and_then(Vec::pop).expect("as many as were written");
        let expected_bytes = model.payload(i, load.size, load.encoding);
        // Their serialiser and ours agree byte for byte, except that a parameter list may be
        // written in more than one way.
        if !model.mutable() {
            assert_bytes(model, &sample.payload, &expected_bytes, i);
        }

        // Each instance has one key hash, and no other has it.
        let hash = *hashes.entry(key.clone()).or_insert(sample.info.key);
        assert_eq!(hash, sample.info.key, "key hash of {key}");
    }

    let different: BTreeSet<_> = hashes.values().collect();
    assert_eq!(different.len(), hashes.len(), "instances share a key hash");
}

/// RTPS aligns a payload to 4 bytes (RTPS 2.5, 9.4.5.4); some vendors let a reader see that. The
/// two option bytes may give the amount of padding.
fn unpadded(bytes: &[u8], length: usize) -> Vec<u8> {
    let extra = bytes.len().checked_sub(length);
    assert!(extra.is_some_and(|extra| extra < 4), "{} bytes, not {length}", bytes.len());
    let mut bytes = bytes[..length].to_vec();
    bytes[2..4].fill(0);
    bytes
}

/// Asserts that sample `i` has the expected bytes, ignoring padding.
pub(super) fn assert_bytes(model: &Model, got: &[u8], expected: &[u8], i: u32) {
    let differs = differing_offsets(model, &unpadded(got, expected.len()), expected);
    assert!(differs.is_empty(), "bytes {differs:?} of sample {i} differ");
}

/// The offsets at which `got` differs from `same`, ignoring alignment padding, in which Fast CDR
/// leaves stale buffer contents.
fn differing_offsets(model: &Model, got: &[u8], expected: &[u8]) -> Vec<usize> {
    let different = (0..expected.len()).filter(|offset| got[*offset] != expected[*offset]);
    different.filter(|offset| !is_padding(model, expected, *offset)).collect()
}

/// Whether a byte is padding: the decoded value does not depend on it.
fn is_padding(model: &Model, payload: &[u8], offset: usize) -> bool {
    let mut other = payload.to_vec();
    other[offset] = !other[offset];
    let value = |payload| tidewire_idl::decode(&model.ty, payload).ok();
    offset >= ENCAPSULATION && value(&other) == value(payload)
}

/// RELIABLE, with time for the first sample: a reader on Cyclone DDS may need a second or two.
fn reliable_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(5);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

/// Checks Tidewire's samples at the peer's reader.
///
/// # Panics
/// Any differs.
pub fn check_outgoing(session: &Session, model: &Model, load: Load) {
    let topic = format!("ours/{}_{}", model.alias, load.size);
    let writer = session.writer(model, &topic, &in_encoding(reliable_qos(), load.encoding));
    let peer = &session.peer;
    peer.request(
        &format!("reader r {topic} {} {}", model.alias, encoding_option(load.encoding)),
        "created",
    );
    writer.wait_for_readers(1, TIMEOUT).expect("their reader is found");
    peer.request("await r 1", "matched");

    for i in 0..load.count {
        write(&writer, &model.payload(i, load.size, load.encoding));
    }
    // Lost fragments are repaired a few at a time.
    let timeout = if load.size > 1 << 20 { 4 * TIMEOUT } else { TIMEOUT };
    let printed: Vec<Value> =
        (0..load.count).map(|_| peer.expect_event("received", timeout)).collect();

    let got = by_instance(model, printed.iter().map(|line| line["value"].clone()));
    let expected = by_instance(model, (0..load.count).map(|i| model.json(i, load.size)));
    assert_same(&got, &expected);
    // The peer prints bytes in hexadecimal.
    for line in printed.iter().filter(|line| line["bytes"].is_string()) {
        let length = line["length"].as_u64().unwrap_or_default();
        assert_eq!(line["bytes"].as_str().map_or(0, str::len) as u64, 2 * length);
    }
    peer.request("close r", "closed");
}

/// Writes a sample, and retries while a reader's queue is full.
///
/// # Panics
/// The queue stays full.
pub fn write(writer: &RawWriter, payload: &[u8]) {
    for _ in 0..TIMEOUT.as_secs() {
        match writer.write(payload, now_ns(), None) {
            Ok(()) => return,
            Err(WriteError::Timeout { .. }) => std::thread::yield_now(),
            Err(error) => panic!("{error}"),
        }
    }
    panic!("the reader's queue stays full");
}

/// The default of a JSON value, for a member that a version of its type lacks.
pub fn default_like(value: &Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => serde_json::json!(0.0),
        Value::Number(_) => serde_json::json!(0),
        Value::Array(_) => serde_json::json!([]),
        Value::String(_) => serde_json::json!(""),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_padding_may_differ() {
        let model = Model::of("Valve");
        let expected = model.payload(184, 0, Encoding::XCDR1);
        // "line-1" ends one byte before `number` is aligned; 4 bytes lie between the empty sequence
        // and `opened`.
        let gaps: Vec<_> =
            (0..expected.len()).filter(|offset| is_padding(&model, &expected, *offset)).collect();
        assert_eq!(gaps, [15_usize, 32, 33, 34, 35]);

        let mut got = expected.clone();
        for offset in gaps {
            got[offset] = 0xa5;
        }
        assert!(differing_offsets(&model, &got, &expected).is_empty());

        got[16] ^= 1;
        assert_eq!(differing_offsets(&model, &got, &expected), [16_usize]);
    }
}
