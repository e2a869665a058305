//! Fuzzes the codec of CDR, the encoding of DDS samples. The input chooses a type, and then a value
//! or a payload for it.

use std::sync::Arc;

use tidewire_idl::{
    Codec, Columns, Definition, Encoding, KeyReader, TypeDescriptor, TypeRef, Value,
};

use crate::input::Input;
use crate::memory::bounded;
use crate::random::{self, Dice, Discard};

pub const ENCODINGS: [Encoding; 4] =
    [Encoding::XCDR1, Encoding::XCDR1.big_endian(), Encoding::XCDR2, Encoding::XCDR2.big_endian()];

/// Encapsulation identifiers, the last one unknown (RTPS 2.5, 10.2; XTypes 1.3, table 60).
const HEADERS: [u8; 11] = [0, 1, 2, 3, 6, 7, 8, 9, 10, 11, 12];

const MAX_NESTED_VALUES: usize = 5_000;

/// These bytes are likely to leave JSON valid, but with another meaning.
const JSON_BYTES: &[u8] = b"0\"[]{},:-e1ntfu";

/// Generates a type from the input; `None` if its values would be too large to be useful.
pub fn descriptor(input: &mut Input<'_>) -> Option<TypeDescriptor> {
    let descriptor = random::descriptor(input);
    (values_in_named(&descriptor, &descriptor.name) <= MAX_NESTED_VALUES).then_some(descriptor)
}

/// Upper bound on the nested values in one value of a named type, as [`random::value`] generates
/// it.
fn values_in_named(types: &TypeDescriptor, name: &str) -> usize {
    let values_in = |ty: &TypeRef| values_in_type(types, ty);
    match types.get(name) {
        Some(Definition::Struct { members, .. }) => {
            members.iter().fold(1, |sum, member| values_in(&member.ty).saturating_add(sum))
        }
        Some(Definition::Union { cases, .. }) => {
            cases.iter().map(|case| values_in(&case.member.ty)).max().unwrap_or(0).saturating_add(1)
        }
        _ => 1,
    }
}

fn values_in_type(types: &TypeDescriptor, ty: &TypeRef) -> usize {
    match ty {
        TypeRef::Named(name) => values_in_named(types, name),
        TypeRef::Sequence { element, .. } => values_in_type(types, element).saturating_mul(4),
        TypeRef::Array { element, dims } => {
            dims.iter().fold(values_in_type(types, element), |product, dim| {
                product.saturating_mul(*dim as usize)
            })
        }
        _ => 1,
    }
}

/// Decodes arbitrary or nearly valid bytes as a random type. Whatever is accepted must round-trip.
pub fn decode(data: &[u8]) {
    let mut input = Input::new(data);
    let Some(descriptor) = descriptor(&mut input).map(Arc::new) else { return };
    let codec = Codec::new(&descriptor).expect("a valid description");
    let mut payload = if input.chance(2) {
        vec![0, input.pick(&HEADERS), 0, input.below(4) as u8]
    } else {
        nearly_valid_payload(&descriptor, &codec, &mut input)
    };
    payload.extend_from_slice(input.rest());
    bounded(payload.len(), || read_in_every_way(&descriptor, &codec, &payload));
}

fn nearly_valid_payload(ty: &TypeDescriptor, codec: &Codec, input: &mut Input<'_>) -> Vec<u8> {
    let value = random::value(ty, input);
    let mut payload = codec.encode(&value, input.pick(&ENCODINGS)).expect("a value of the type");
    for _ in 0..input.below(6) {
        input.corrupt_byte(&mut payload);
    }
    payload.truncate(payload.len() - input.below(payload.len().min(16)));
    payload
}

fn read_in_every_way(descriptor: &Arc<TypeDescriptor>, codec: &Codec, payload: &[u8]) {
    match codec.decode(payload) {
        Ok(value) => check_reencoding(codec, &value),
        Err(error) => {
            assert!(error.offset().is_none_or(|offset| offset <= payload.len() + 8), "{error}");
            assert!(!error.to_string().is_empty());
        }
    }

    let _ = codec.decode_key(payload);
    let _ = Columns::new(descriptor).read(payload, &mut Discard);
    if let Some(keys) = KeyReader::new(descriptor) {
        let _ = keys.key_hash(payload);
        let _ = keys.key_hash_of_key(payload);
        let _ = keys.point(payload);
        let _ = keys.transcode_key(payload, Encoding::XCDR2);
        if let Ok(key) = keys.key_payload(payload) {
            let hash = keys.key_hash(payload);
            assert_eq!(keys.key_hash_of_key(&key), hash, "a key names another instance");
        }
    }
}

/// Values are compared by their bytes: NaN is not equal to itself.
fn check_reencoding(codec: &Codec, value: &Value) {
    for encoding in ENCODINGS {
        // Replacing invalid UTF-8 can make a string exceed its bound.
        let Ok(payload) = codec.encode(value, encoding) else { continue };
        let decoded = codec.decode(&payload);
        let decoded = decoded
            .unwrap_or_else(|error| panic!("{encoding:?}: {error}\n{value}\n{payload:02x?}"));
        assert_eq!(
            codec.encode(&decoded, encoding).as_ref(),
            Ok(&payload),
            "{encoding:?}\n{value}"
        );
    }
}

/// A random value of a random type round-trips through every encoding and through JSON, with equal
/// keys. JSON that does not fit the type is rejected.
pub fn round_trip(data: &[u8]) {
    let mut input = Input::new(data);
    let Some(descriptor) = descriptor(&mut input).map(Arc::new) else { return };
    let codec = Codec::new(&descriptor).expect("a valid description");
    let value = random::value(&descriptor, &mut input);
    check_encodings(&descriptor, &codec, &value);
    check_json(&codec, &value, &mut input);
}

fn check_encodings(descriptor: &Arc<TypeDescriptor>, codec: &Codec, value: &Value) {
    let keys = KeyReader::new(descriptor);
    let mut hashes = Vec::new();
    for encoding in ENCODINGS {
        let payload = codec.encode(value, encoding).expect("a value of the type");
        let decoded =
            codec.decode(&payload).unwrap_or_else(|error| panic!("{encoding:?}: {error}\n{value}"));
        assert_eq!(&decoded, value, "{encoding:?}");
        Columns::new(descriptor).read(&payload, &mut Discard).expect("what was just written");

        if let Some(keys) = &keys
            && let Ok(hash) = keys.key_hash(&payload)
        {
            let key = keys.key_payload(&payload).expect("it has a hash");
            assert_eq!(keys.key_hash_of_key(&key), Ok(hash), "{encoding:?}");
            assert!(codec.decode_key(&key).is_ok(), "{encoding:?}\n{value}");
            hashes.push(hash);
        }
    }
    hashes.dedup();
    assert!(hashes.len() <= 1, "the encoding changes the instance: {hashes:?}");
}

fn check_json(codec: &Codec, value: &Value, input: &mut Input<'_>) {
    let json = value.to_json();
    let text = json.to_string();
    let parsed: serde_json::Value = serde_json::from_str(&text).expect("JSON of ours");
    assert_eq!(codec.value_from_json(&parsed).as_ref(), Ok(value), "{text}");

    let mut text = text.into_bytes();
    for _ in 0..1 + input.below(4) {
        let offset = input.below(text.len());
        text[offset] = input.pick(JSON_BYTES);
    }
    if let Ok(json) = serde_json::from_slice(&text)
        && let Ok(value) = codec.value_from_json(&json)
    {
        check_reencoding(codec, &value);
    }
}
