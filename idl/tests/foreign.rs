//! Tests of forms of CDR that other vendors write and Cyclone DDS does not (DDS-XTypes 1.3, 7.4).
//!
//! The payloads are spelled out. Their first four bytes name the encoding. In a parameter list
//! (`PL_`), each member has a header with its id, its flags and its length.

use tidewire_idl::cdr::{FieldStep, FieldValue, Fields};
use tidewire_idl::{Codec, KeyReader, TypeHandle, TypeRegistry, Value};

fn struct_t(idl: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_str("t.idl", idl).unwrap_or_else(|error| panic!("{error}"));
    types.get("T").unwrap()
}

fn codec_of(idl: &str) -> Codec {
    Codec::new(&struct_t(idl)).unwrap()
}

fn decode_to_json(codec: &Codec, payload: &[u8]) -> String {
    codec.decode(payload).unwrap_or_else(|error| panic!("{error}")).to_json().to_string()
}

const MUTABLE: &str = "@mutable struct T { @id(1) long a; @id(2) string s; @id(3) double d; };";

#[test]
fn short_parameter_headers_are_read() {
    let payload = [
        0, 3, 0, 0, // PL_CDR_LE
        1, 0x40, 4, 0, 7, 0, 0, 0, // must understand, id 1
        9, 0, 2, 0, 0xff, 0xff, 0, 0, // unknown, its length not padded
        3, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f, // id 3: aligned as if at 0
        2, 0, 6, 0, 2, 0, 0, 0, b'x', 0, 0, 0, // id 2
        2, 0x3f, 0, 0, // end of list
    ];

    assert_eq!(decode_to_json(&codec_of(MUTABLE), &payload), r#"{"a":7,"s":"x","d":1.0}"#);
}

#[test]
fn an_unknown_member_that_must_be_understood_refuses_the_sample() {
    let payload = [
        0, 3, 0, 0, // PL_CDR_LE
        9, 0x40, 4, 0, 0, 0, 0, 0, // must understand, id 9
        2, 0x3f, 0, 0, // end of list
    ];

    let error = codec_of(MUTABLE).decode(&payload).unwrap_err().to_string();
    assert!(error.contains("member id 9 is marked @must_understand"), "{error}");
}

#[test]
fn an_implementations_own_parameter_is_no_member() {
    let payload = [
        0, 3, 0, 0, // PL_CDR_LE
        1, 0x80, 4, 0, 7, 0, 0, 0, // FLAG_IMPL_EXTENSION, id 1
        2, 0x3f, 0, 0, // end of list
    ];

    assert_eq!(decode_to_json(&codec_of(MUTABLE), &payload), r#"{"a":0,"s":"","d":0.0}"#);
}

#[test]
fn any_length_code_is_read() {
    let payload = [
        0, 0x0b, 0, 0, // PL_CDR2_LE
        36, 0, 0, 0, // all members
        1, 0, 0, 0x40, 4, 0, 0, 0, 7, 0, 0, 0, // length code 4 where 2 would do
        2, 0, 0, 0x40, 6, 0, 0, 0, 2, 0, 0, 0, b'x', 0, 0, 0, // 4 where Cyclone writes 5
        5, 0, 0, 0x10, 1, 2, // unknown, 2 bytes
        0, 0, // padding
    ];

    assert_eq!(decode_to_json(&codec_of(MUTABLE), &payload), r#"{"a":7,"s":"x","d":0.0}"#);
}

#[test]
fn short_headers_of_optional_members_are_read() {
    let codec = codec_of(
        "@final struct T { octet o; @id(5) @optional double d; @id(6) @optional long l; \
                       octet e; };",
    );
    let payload = [
        0, 1, 0, 0, // CDR_LE
        1, 0, 0, 0, 5, 0, 8, 0, 0, 0, 0, 0, 0, 0, 0xf0, 0x3f, // d is there
        6, 0, 0, 0, // l is not
        9, // e
    ];

    assert_eq!(decode_to_json(&codec, &payload), r#"{"o":1,"d":1.0,"l":null,"e":9}"#);
}

#[test]
fn announced_padding_is_no_content() {
    let codec = codec_of("@appendable struct T { octet a; octet b; octet c; };");
    // Under XCDR1 nothing but the end of the payload says that `b` and `c` are missing.
    // The last byte of the header counts the bytes of padding.
    assert_eq!(decode_to_json(&codec, &[0, 1, 0, 3, 7, 0, 0, 0]), r#"{"a":7,"b":0,"c":0}"#);
    assert_eq!(decode_to_json(&codec, &[0, 1, 0, 0, 7, 8, 9, 0]), r#"{"a":7,"b":8,"c":9}"#);
}

#[test]
fn wide_strings_are_a_byte_count_and_utf16() {
    let codec = codec_of("struct T { wstring w; wchar c; };");
    let value = Value::Struct(vec![
        ("w".into(), Value::String("a€𝄞".into())),
        ("c".into(), Value::Char('€')),
    ]);

    let payload = codec.encode(&value, tidewire_idl::Encoding::XCDR1.big_endian()).unwrap();
    let expected = [
        0, 0, 0, 0, // CDR_BE
        0, 0, 0, 8, // bytes in w
        0, b'a', 0x20, 0xac, 0xd8, 0x34, 0xdd, 0x1e, // w
        0x20, 0xac, // c
    ];
    assert_eq!(payload, expected);
    assert_eq!(codec.decode(&payload).unwrap(), value);

    let unpaired_surrogate = [0, 1, 0, 0, 2, 0, 0, 0, 0x34, 0xd8, 0, 0];
    assert!(codec.decode(&unpaired_surrogate).unwrap_err().to_string().contains("not UTF-16"));
}

#[test]
fn wide_strings_of_fast_dds_are_read() {
    let codec = codec_of("struct T { wstring w; long n; };");
    let fast_dds_3 = [
        0, 1, 0, 0, // CDR_LE
        3, 0, 0, 0, // characters in w
        b'a', 0, b'b', 0, b'c', 0, 0, 0, // two bytes each, and padding
        5, 0, 0, 0, // n
    ];
    assert_eq!(decode_to_json(&codec, &fast_dds_3), r#"{"w":"abc","n":5}"#);

    let fast_dds_2 = [
        0, 1, 0, 0, // CDR_LE
        2, 0, 0, 0, // characters in w
        b'a', 0, 0, 0, 0x1e, 0xd1, 1, 0, // four bytes each
        5, 0, 0, 0, // n
    ];
    assert_eq!(decode_to_json(&codec, &fast_dds_2), r#"{"w":"a𝄞","n":5}"#);

    // Padding must not hide the end of the text.
    let codec = codec_of("struct T { wstring w; double d; };");
    let mut fast_dds_2 = vec![0u8, 1, 0, 0, 3, 0, 0, 0];
    fast_dds_2.extend(b"a\0\0\0b\0\0\0c\0\0\0");
    fast_dds_2.extend(1f64.to_le_bytes());
    assert_eq!(decode_to_json(&codec, &fast_dds_2), r#"{"w":"abc","d":1.0}"#);

    // Cyclone DDS, with a newer type: the number behind the text is no part of it.
    let codec = codec_of("@appendable struct T { wstring w; };");
    let newer = [
        0, 9, 0, 0, // D_CDR2_LE
        12, 0, 0, 0, // all members
        4, 0, 0, 0, b'a', 0, b'b', 0, // w
        5, 0, 0, 0, // the new member
    ];
    assert_eq!(decode_to_json(&codec, &newer), r#"{"w":"ab"}"#);
}

const ENUM_COLLECTIONS: &str =
    "enum E { A, B, C }; struct T { @key long id; sequence<E> list; E pair[2]; double d; };";

/// Encodes `ENUM_COLLECTIONS` as XCDR2, but without the byte count before each collection.
fn undelimited_payload(list: &[u32]) -> Vec<u8> {
    let id = 9;
    let pair = [2, 1];
    let words = [&[id, list.len() as u32], list, &pair].concat();
    let mut payload = vec![0, 7, 0, 0];
    payload.extend(words.iter().flat_map(|word| word.to_le_bytes()));
    payload.extend(1.0f64.to_le_bytes());
    payload
}

#[test]
fn collections_of_enumerations_may_lack_their_delimiter() {
    let codec = codec_of(ENUM_COLLECTIONS);

    // Four literals that begin with 0 look like an empty list with its delimiter at first.
    for list in [&[][..], &[0], &[0, 0, 0, 0], &[0, 1, 2, 0]] {
        let names: Vec<_> = list.iter().map(|literal| ["A", "B", "C"][*literal as usize]).collect();
        let expected = serde_json::json!({ "id": 9, "list": names, "pair": ["C", "B"], "d": 1.0 });
        assert_eq!(codec.decode(&undelimited_payload(list)).unwrap().to_json(), expected);
    }

    // The list is written with its delimiter (12), as the standard and Cyclone DDS have it.
    let value = codec.decode(&undelimited_payload(&[0, 1])).unwrap();
    let written = codec.encode(&value, tidewire_idl::Encoding::XCDR2).unwrap();
    assert_eq!(written[8..24], [12, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0]);
    assert_eq!(codec.decode(&written).unwrap(), value);

    // The readers of keys and of single fields accept the undelimited form too.
    let ty = struct_t(ENUM_COLLECTIONS);
    let keys = KeyReader::new(&ty).unwrap();
    assert_eq!(keys.key_hash(&undelimited_payload(&[0, 1])), keys.key_hash(&written));

    let mut fields = Fields::new(&ty).unwrap();
    let slot = fields.add(&[FieldStep::Member("d".into())]).unwrap();
    let payload = undelimited_payload(&[0, 0, 0, 0]);
    let mut values = [FieldValue::Null];
    fields.read(&payload, &mut values).unwrap();
    assert_eq!(values[slot], FieldValue::F64(1.0));
}
