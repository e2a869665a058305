//! Tests of the IDL type `fixed<digits, scale>`, an exact decimal.
//!
//! On the wire, each digit takes half a byte. The last half is the sign: `c` is plus, `d` is minus.

use serde_json::json;
use tidewire_idl::cdr::{FieldStep, FieldValue, Fields};
use tidewire_idl::xtypes::TypeObjects;
use tidewire_idl::{
    Codec, Columns, Encoding, FixedType, KeyReader, TypeHandle, TypeRegistry, Value, decode, encode,
};

/// The header of a little-endian XCDR1 payload.
const HEADER: [u8; 4] = [0, 1, 0, 0];

fn with_header(octets: [u8; 2]) -> Vec<u8> {
    [&HEADER[..], &octets].concat()
}

/// Parses IDL whose only topic type is `S`.
fn struct_s(idl: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_str("test.idl", idl).unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(types.names(), ["S"]);
    types.get("S").unwrap()
}

#[test]
fn octets_are_those_of_ace() {
    // From `ACE_CDR::Fixed::to_octets` of ACE 7.0.8, which OpenDDS sends.
    for (fixed, number, octets) in [
        ("1,0", "7", "7c"),
        ("5,2", "-123.45", "12345d"),
        ("6,2", "1234.50", "0123450c"),
        ("4,4", "-0.1001", "01001d"),
        ("31,0", "9999999999999999999999999999999", "9999999999999999999999999999999c"),
        ("31,12", "-1234567890123456789.012345678901", "1234567890123456789012345678901d"),
    ] {
        let ty = struct_s(&format!("struct S {{ octet o; fixed<{fixed}> x; }};"));
        let sample = json!({ "o": 1, "x": number });
        for encoding in [Encoding::XCDR1, Encoding::XCDR2.big_endian()] {
            let payload = encode(&ty, &Value::from_json(&ty, &sample).unwrap(), encoding).unwrap();
            let after_octet = &payload[HEADER.len() + 1..];
            assert_eq!(tidewire_text::hex(&after_octet[..octets.len() / 2]), octets);
            assert_eq!(decode(&ty, &payload).unwrap().to_json(), sample);
        }
    }
}

#[test]
fn nothing_is_rounded() {
    let codec = Codec::new(&struct_s("struct S { fixed<20,2> x; };")).unwrap();
    let read = |input| codec.value_from_json(&json!({ "x": input })).map(|value| value.to_string());

    for (input, shown) in
        [(json!(12), "12.00"), (json!(-0.1), "-0.10"), (json!("1.500e1"), "15.00")]
    {
        assert_eq!(read(input).unwrap(), format!("x: {shown}"));
    }

    for input in [
        // Too many digits after or before the point.
        json!("0.125"),
        json!("1e18"),
        // No numbers.
        json!("many"),
        json!(true),
        // More digits than a float is sure to keep.
        json!(1234567890123456.5),
    ] {
        let error = read(input).unwrap_err().to_string();
        assert!(
            error.starts_with("member `x`: expected") && error.contains("fixed<20,2>"),
            "{error}"
        );
    }
}

#[test]
fn other_octets_are_an_error() {
    let ty = struct_s("struct S { fixed<2,1> x; };");
    assert_eq!(decode(&ty, &with_header([0x01, 0x2d])).unwrap().to_string(), "x: -1.2");

    let no_sign = [0x01, 0x20];
    let no_digit = [0x0a, 0x2c];
    let three_digits = [0x11, 0x2c];
    for octets in [no_sign, no_digit, three_digits] {
        let error = decode(&ty, &with_header(octets)).unwrap_err();
        assert_eq!((error.path(), error.offset()), ("x", Some(4)), "{error}");
    }
}

#[test]
fn zero_is_one_instance_with_either_sign() {
    let keys = KeyReader::new(&struct_s("struct S { @key fixed<3,1> x; };")).unwrap();
    let hash = |last| keys.key_hash(&with_header([0, last])).unwrap();

    assert_eq!(hash(0x0c), hash(0x0d), "0.0 and -0.0");
    assert_ne!(hash(0x1c), hash(0x1d), "0.1 and -0.1");
}

#[test]
fn constants_are_exact() {
    let idl = "const fixed TICK = 0.05d;
               const double HALF = .5D;
               typedef fixed<25,22> P;
               struct S {
                   @default((TICK * 3 - 1d) / 8) P a;
                   @default(0.1) P b;
                   @default(TICK) float c;
               };";

    let value = Codec::new(&struct_s(idl)).unwrap().default_value().unwrap();
    let shown = "a: -0.1062500000000000000000\nb: 0.1000000000000000000000\nc: 0.05";
    assert_eq!(value.to_string(), shown);

    for idl in [
        // Constants that would be rounded, or are no numbers.
        "const fixed<3,1> A = 1.25d;",
        "const fixed A = 1d / 3;",
        "const fixed A = \"1\";",
        // Missing or impossible parameters.
        "struct S { fixed x; };",
        "struct S { fixed<2,3> x; };",
        // A decimal is neither a base nor a discriminator.
        "typedef fixed<2,1> P; struct S : P { };",
        "union S switch (fixed<2,0>) { case 1: long a; };",
    ] {
        assert!(TypeRegistry::new().add_str("a.idl", idl).is_err(), "{idl}");
    }
}

#[test]
fn columns_and_filters_see_numbers() {
    let ty = struct_s("struct S { long n; fixed<5,2> a[2]; sequence<fixed<3,1>> list; };");
    let columns = Columns::new(&ty);
    let all = columns.columns().iter().enumerate();
    let all: Vec<_> = all.map(|(index, column)| (&*column.name, columns.fixed(index))).collect();
    let fixed = FixedType::new(5, 2);
    assert_eq!(all, [("n", None), ("a[0]", fixed), ("a[1]", fixed), ("list", None)]);

    let value = Value::from_json(&ty, &json!({ "list": [0.5, "-1.1"] })).unwrap();
    assert_eq!(value.to_string(), "n: 0\na: [0.00, 0.00]\nlist: [0.5, -1.1]");
    assert_eq!(value.get("list[-1]").and_then(Value::as_f64), Some(-1.1));

    let payload = encode(&ty, &value, Encoding::XCDR2).unwrap();
    let mut fields = Fields::new(&ty).unwrap();
    let mut found = [FieldValue::Null];
    fields.add(&[FieldStep::Member("list".into()), FieldStep::Index(1)]).unwrap();
    fields.read(&payload, &mut found).unwrap();
    assert_eq!(found, [FieldValue::F64(-1.1)]);

    assert!(TypeObjects::of(&ty).is_err(), "it is not announced as a struct");
}
