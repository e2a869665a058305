//! Bytes made by Cyclone DDS (`tests/interop/golden/make_golden.py` in the repository's root), not
//! by us: decoding gives the values, encoding gives the bytes.
//!
//! A file in `tests/golden` lists cases. Each has the IDL of a type, and samples with a value and
//! its payload in each encoding. The tests count what they compare, so that no case is skipped.

use std::path::Path;

use serde_json::Value as Json;
use tidewire_idl::{Codec, Encoding, Endian, KeyReader, Representation, TypeRegistry, Value};

const ENCODINGS: [&str; 4] = ["xcdr1_le", "xcdr1_be", "xcdr2_le", "xcdr2_be"];
const SAMPLES_PER_TYPE: usize = 6;

fn parse_encoding(name: &str) -> Encoding {
    let representation = match &name[..5] {
        "xcdr1" => Representation::Xcdr1,
        _ => Representation::Xcdr2,
    };
    let endian = if name.ends_with("le") { Endian::Little } else { Endian::Big };
    Encoding { representation, endian }
}

fn load_cases(name: &str) -> Vec<Json> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    let text = std::fs::read_to_string(&path).unwrap();
    let json: Json = serde_json::from_str(&text).unwrap();
    assert!(json["made_by"].as_str().unwrap().starts_with("Cyclone DDS"));
    json["cases"].as_array().unwrap().clone()
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len())
        .step_by(2)
        .map(|start| u8::from_str_radix(&text[start..start + 2], 16).unwrap())
        .collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn registry(case: &Json) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    let idl = case["idl"].as_str().unwrap();
    types.add_str("golden.idl", idl).unwrap_or_else(|error| panic!("{error}\n{idl}"));
    types
}

/// Checks all samples of a file; returns how many payloads there were.
fn check_payloads(file: &str) -> usize {
    let mut checked = 0;
    for case in load_cases(file) {
        let name = case["type"].as_str().unwrap();
        let descriptor = registry(&case).get(name).unwrap();
        let codec = Codec::new(&descriptor).unwrap();
        for sample in case["samples"].as_array().unwrap() {
            let value = Value::from_json(&descriptor, &sample["value"])
                .unwrap_or_else(|error| panic!("{name}: {error}"));
            for encoding_name in ENCODINGS {
                let Some(golden) = sample[encoding_name].as_str() else { continue };
                let golden = unhex(golden);

                let decoded = codec.decode(&golden);
                let decoded = decoded
                    .unwrap_or_else(|error| panic!("{name} {encoding_name}: {error}\n{sample}"));
                assert_eq!(decoded, value, "{name} {encoding_name}");

                let encoded = codec.encode(&value, parse_encoding(encoding_name)).unwrap();
                assert_eq!(hex(&encoded), hex(&golden), "{name} {encoding_name}\n{value}");
                checked += 1;
            }
        }
    }
    checked
}

#[test]
fn final_types_match_cyclone() {
    let types = 7;
    assert_eq!(check_payloads("final.json"), types * SAMPLES_PER_TYPE * ENCODINGS.len());
}

#[test]
fn appendable_types_match_cyclone() {
    let types = 5;
    assert_eq!(check_payloads("appendable.json"), types * SAMPLES_PER_TYPE * ENCODINGS.len());
}

#[test]
fn mutable_types_match_cyclone() {
    let types = 6;
    assert_eq!(check_payloads("mutable.json"), types * SAMPLES_PER_TYPE * ENCODINGS.len());
}

#[test]
fn bit_bounds_match_cyclone() {
    let types = 2;
    let encodings = 2;
    assert_eq!(check_payloads("bit_bound.json"), types * SAMPLES_PER_TYPE * encodings);
}

/// Checks a sample's key and its hashes in one representation. Returns whether the file has a hash
/// to compare with.
fn check_key(
    name: &str,
    keys: &KeyReader,
    codec: &Codec,
    sample: &Json,
    representation: &str,
) -> bool {
    let little = format!("{representation}_le");
    let payload = unhex(sample[&little].as_str().unwrap());
    let key = unhex(sample["key"][&little].as_str().unwrap());
    assert_eq!(hex(&keys.key_payload(&payload).unwrap()), hex(&key), "{name} {little}");
    codec.decode_key(&key).unwrap();

    // The hash that is sent depends on the representation, but not on the byte order.
    let Some(golden) = sample["key_hash"][representation].as_str() else { return false };
    let sent = keys.key_hash_sent(&payload).unwrap();
    assert_eq!(hex(&sent.0), golden, "{name} {representation} {}", sample["value"]);
    let big = unhex(sample[&format!("{representation}_be")].as_str().unwrap());
    assert_eq!(keys.key_hash_sent(&big).unwrap(), sent, "{name} {representation}");

    // The hash that identifies an instance is that of XCDR1 in both representations.
    if let Some(golden) = sample["key_hash"]["xcdr1"].as_str() {
        let hash = keys.key_hash(&payload).unwrap();
        assert_eq!(hex(&hash.0), golden, "{name} {representation} {}", sample["value"]);
        assert_eq!(keys.key_hash_of_key(&key).unwrap(), hash, "{name} {representation}");
        assert_eq!(keys.key_hash(&big).unwrap(), hash, "{name} {representation}");
    }
    true
}

#[test]
fn keys_match_cyclone() {
    let types = 12;
    assert_eq!(check_payloads("keys.json"), types * SAMPLES_PER_TYPE * ENCODINGS.len());

    let mut hashes = 0;
    for case in load_cases("keys.json") {
        let name = case["type"].as_str().unwrap();
        let descriptor = registry(&case).get(name).unwrap();
        let keys = KeyReader::new(&descriptor).unwrap();
        let codec = Codec::new(&descriptor).unwrap();
        for sample in case["samples"].as_array().unwrap() {
            for representation in ["xcdr1", "xcdr2"] {
                if check_key(name, &keys, &codec, sample, representation) {
                    hashes += 1;
                }
            }
        }
    }
    assert!(hashes >= types * SAMPLES_PER_TYPE, "{hashes} key hashes");
}

/// What Cyclone's Python package cannot make: wide strings, enums of 8 and 16 bits under XCDR1, and
/// hashes of short keys that have no bound. Written by its C library.
#[test]
fn what_only_the_c_library_makes_matches() {
    // The sums list the samples of each type. Each sample has two representations.
    assert_eq!(check_payloads("core.json"), (2 + 2 + 2 + 2 + 1 + 2) * 2);

    let mut hashes = 0;
    for case in load_cases("core.json") {
        let descriptor = registry(&case).get(case["type"].as_str().unwrap()).unwrap();
        let Some(keys) = KeyReader::new(&descriptor) else { continue };
        for sample in case["samples"].as_array().unwrap() {
            for representation in ["xcdr1", "xcdr2"] {
                let payload = unhex(sample[format!("{representation}_le")].as_str().unwrap());
                let hash = keys.key_hash_sent(&payload).unwrap();
                let golden = sample["key_hash"][representation].as_str().unwrap();
                assert_eq!(hex(&hash.0), golden, "{representation} {}", sample["value"]);
                hashes += 1;
            }
        }
    }
    assert_eq!(hashes, (2 + 1 + 2) * 2);
}

#[test]
fn older_and_newer_versions_read_as_cyclone_reads_them() {
    let cases = load_cases("evolution.json");
    assert!(cases.len() >= 24);
    for case in cases {
        let types = registry(&case);
        let reader = types.get(case["reader"].as_str().unwrap()).unwrap();
        let expected = Value::from_json(&reader, &case["read"]).unwrap();
        let payload = unhex(case["payload"].as_str().unwrap());

        let read = tidewire_idl::decode(&reader, &payload);
        let read = read.unwrap_or_else(|error| panic!("{error}: {case}"));

        assert_eq!(read, expected, "{case}");
    }
}
