//! Whatever the type and the value: what is written is read back, keys and columns agree with the
//! values, and broken bytes are errors.
//!
//! Most tests draw a random type and value from each seed, and name the seed when they fail.

use std::sync::Arc;

use crate::random::{self, Dice, Rng};
use serde_json::json;
use tidewire_idl::{
    Codec, ColumnSink, ColumnType, Columns, Definition, Encoding, KeyReader, TypeDescriptor,
    TypeRegistry, Value,
};

const ENCODINGS: [Encoding; 4] =
    [Encoding::XCDR1, Encoding::XCDR1.big_endian(), Encoding::XCDR2, Encoding::XCDR2.big_endian()];

#[test]
fn values_survive_every_encoding_and_json() {
    for seed in 0..1500 {
        let mut rng = Rng(seed);
        let descriptor = random::descriptor(&mut rng);
        let codec = Codec::new(&descriptor).unwrap();
        for _ in 0..3 {
            let value = random::value(&descriptor, &mut rng);
            for encoding in ENCODINGS {
                let payload = codec.encode(&value, encoding).unwrap();
                let decoded = codec.decode(&payload);
                let decoded =
                    decoded.unwrap_or_else(|error| panic!("{seed} {encoding:?}: {error}\n{value}"));
                assert_eq!(decoded, value, "seed {seed} {encoding:?}");
            }

            let json = value.to_json();
            let decoded = codec.value_from_json(&json);
            let decoded = decoded.unwrap_or_else(|error| panic!("seed {seed}: {error}\n{json}"));
            assert_eq!(decoded, value, "seed {seed} {json}");
        }

        // Recordings store the descriptor as JSON.
        let text = serde_json::to_string(&descriptor).unwrap();
        assert_eq!(serde_json::from_str::<TypeDescriptor>(&text).unwrap(), descriptor);
    }
}

#[test]
fn keys_are_the_same_from_samples_and_from_keys() {
    let mut keyed = 0;
    for seed in 0..1500 {
        let mut rng = Rng(seed);
        let descriptor = random::descriptor(&mut rng);
        let Some(keys) = KeyReader::new(&descriptor) else { continue };
        let codec = Codec::new(&descriptor).unwrap();
        let value = random::value(&descriptor, &mut rng);

        let mut hashes = Vec::new();
        for encoding in ENCODINGS {
            let payload = codec.encode(&value, encoding).unwrap();
            let Ok(hash) = keys.key_hash(&payload) else {
                // Mutable unions have no key form.
                assert!(has_mutable_union(&descriptor), "seed {seed}");
                continue;
            };
            let key = keys.key_payload(&payload).unwrap();
            assert_eq!(keys.key_hash_of_key(&key).unwrap(), hash, "seed {seed} {encoding:?}");
            codec
                .decode_key(&key)
                .unwrap_or_else(|error| panic!("seed {seed} {encoding:?}: {error}"));
            let other = keys.transcode_key(&key, encoding).unwrap();
            assert_eq!(other, key, "seed {seed} {encoding:?}");
            hashes.push(hash);
            keyed += 1;
        }

        hashes.dedup();
        assert!(hashes.len() <= 1, "seed {seed}: an instance has one hash: {hashes:?}");
    }
    assert!(keyed > 500, "{keyed}");
}

#[test]
fn an_instance_is_the_same_however_it_is_encoded() {
    // XCDR1 pads before the `long long`, XCDR2 does not; it puts a delimiter before the enums.
    let mut types = TypeRegistry::new();
    let idl = "@final struct Uneven { @key long a; double value; @key long long b; };\n\
               enum E { ZERO, ONE };\n\
               @mutable struct Deep { @key @id(9) Uneven uneven; @key @id(2) string<5> name; };\n\
               @appendable struct Enums { @key E enums[2]; @key Uneven uneven; };";
    types.add_str("uneven.idl", idl).unwrap();
    let uneven = json!({ "a": 1, "value": 0.5, "b": 2 });

    for (name, json) in [
        ("Uneven", uneven.clone()),
        ("Deep", json!({ "uneven": uneven, "name": "x" })),
        ("Enums", json!({ "enums": ["ZERO", "ONE"], "uneven": uneven })),
    ] {
        let ty = types.get(name).unwrap();
        let codec = Codec::new(&ty).unwrap();
        let keys = KeyReader::new(&ty).unwrap();
        let value = codec.value_from_json(&json).unwrap();
        let encoded = |encoding| codec.encode(&value, encoding).unwrap();
        let hash = keys.key_hash(&encoded(Encoding::XCDR1)).unwrap();

        for encoding in ENCODINGS {
            let payload = encoded(encoding);
            assert_eq!(keys.key_hash(&payload).unwrap(), hash, "{name} {encoding:?}");
            let key = keys.key_payload(&payload).unwrap();
            assert_eq!(keys.key_hash_of_key(&key).unwrap(), hash, "{name} {encoding:?}");
        }

        // The case shows something only if its key really differs between the representations.
        let sent = keys.key_hash_sent(&encoded(Encoding::XCDR2)).unwrap();
        assert_ne!(sent, hash, "{name} is no example");
    }
}

#[test]
fn a_union_belongs_to_a_key_as_a_whole() {
    let mut types = TypeRegistry::new();
    let idl = "struct P { @key octet id; long rest; };\n\
               union I switch (@key long) { case 3: long i; };\n\
               union U switch (long) { case 0: P p; case 1: I i; default: octet o; };\n\
               struct T { @key U u; double value; };";
    types.add_str("union.idl", idl).unwrap();
    let ty = types.get("T").unwrap();
    let codec = Codec::new(&ty).unwrap();
    let keys = KeyReader::new(&ty).unwrap();
    let value_with_rest = |rest: i32| {
        let json = json!({ "u": { "p": { "id": 1, "rest": rest } }, "value": 0.5 });
        codec.value_from_json(&json).unwrap()
    };

    for encoding in ENCODINGS {
        // `rest` is no key of `P`, but it counts inside the union.
        let payload = codec.encode(&value_with_rest(7), encoding).unwrap();
        let key = keys.key_payload(&payload).unwrap();
        assert_eq!(keys.key_hash_of_key(&key), keys.key_hash(&payload), "{encoding:?}");
        assert_eq!(codec.decode_key(&key).unwrap().get("u.p.rest"), Some(&Value::I32(7)));
        let other = codec.encode(&value_with_rest(8), encoding).unwrap();
        assert_ne!(keys.key_hash(&other), keys.key_hash(&payload), "{encoding:?}");

        // The same holds for the member of `I`, whose own key is only its discriminator.
        let json = json!({ "u": { "i": { "i": 77 } } });
        let payload = codec.encode(&codec.value_from_json(&json).unwrap(), encoding).unwrap();
        let key = keys.key_payload(&payload).unwrap();
        assert_eq!(keys.key_hash_of_key(&key), keys.key_hash(&payload), "{encoding:?}");
        assert_eq!(codec.decode_key(&key).unwrap().get("u.i.i"), Some(&Value::I32(77)));
    }
}

fn has_mutable_union(descriptor: &TypeDescriptor) -> bool {
    descriptor.types.values().any(|definition| {
        matches!(
            definition,
            Definition::Union { extensibility: tidewire_idl::Extensibility::Mutable, .. }
        )
    })
}

/// Keeps all values that each column receives, as JSON.
struct JsonSink {
    received: Vec<Vec<serde_json::Value>>,
}

impl JsonSink {
    fn put(&mut self, column: usize, value: serde_json::Value) {
        self.received[column].push(value);
    }
}

impl ColumnSink for JsonSink {
    fn null(&mut self, column: usize) {
        self.put(column, serde_json::Value::Null);
    }
    fn bool(&mut self, column: usize, value: bool) {
        self.put(column, value.into());
    }
    fn i64(&mut self, column: usize, value: i64) {
        self.put(column, value.into());
    }
    fn u64(&mut self, column: usize, value: u64) {
        self.put(column, value.into());
    }
    fn f32(&mut self, column: usize, value: f32) {
        self.put(column, Value::F32(value).to_json());
    }
    fn f64(&mut self, column: usize, value: f64) {
        self.put(column, Value::F64(value).to_json());
    }
    fn decimal(&mut self, column: usize, value: tidewire_idl::Decimal) {
        self.put(column, value.to_string().into());
    }
    fn text(&mut self, column: usize, value: &str) {
        self.put(column, value.into());
    }
    fn bytes(&mut self, column: usize, value: &[u8]) {
        self.put(column, Value::Bytes(value.to_vec()).to_json());
    }
}

/// What a column of this type should receive for a decoded value.
fn expected_cell(column_type: ColumnType, decoded: &Value) -> serde_json::Value {
    match (column_type, decoded) {
        (_, Value::Null) => serde_json::Value::Null,
        (ColumnType::Json, other) => other.to_json().to_string().into(),
        (ColumnType::U64, Value::Bitmask { value, .. }) => (*value).into(),
        (_, other) => other.to_json(),
    }
}

#[test]
fn columns_hold_what_decoding_finds() {
    let mut compared = 0;
    for seed in 0..1500 {
        let mut rng = Rng(seed);
        let descriptor = Arc::new(random::descriptor(&mut rng));
        let codec = Codec::new(&descriptor).unwrap();
        let columns = Columns::new(&descriptor);
        let value = random::value(&descriptor, &mut rng);

        for encoding in ENCODINGS {
            let payload = codec.encode(&value, encoding).unwrap();
            let mut sink = JsonSink { received: vec![Vec::new(); columns.columns().len()] };

            columns
                .read(&payload, &mut sink)
                .unwrap_or_else(|error| panic!("seed {seed}: {error}"));

            for (column, received) in columns.columns().iter().zip(&sink.received) {
                assert_eq!(received.len(), 1, "seed {seed} {}", column.name);
                let actual = &received[0];
                // An absent struct has no members to look up.
                let Some(expected) = value.get(&column.name) else {
                    assert!(actual.is_null(), "seed {seed} {}", column.name);
                    continue;
                };
                let expected = expected_cell(column.ty, expected);
                assert_eq!(*actual, expected, "seed {seed} {}", column.name);
                compared += 1;
            }
        }
    }
    assert!(compared > 10_000, "{compared}");
}

/// Returns truncated copies, copies with up to three changed bytes, and one that is too long.
fn damaged_copies(payload: &[u8], rng: &mut Rng) -> Vec<Vec<u8>> {
    let mut inputs: Vec<Vec<u8>> =
        (0..payload.len()).step_by(3).map(|length| payload[..length].to_vec()).collect();
    for _ in 0..40 {
        let mut broken = payload.to_vec();
        for _ in 0..1 + rng.below(3) {
            let offset = rng.below(broken.len());
            broken[offset] = match rng.below(4) {
                0 => 0xff,
                1 => 0,
                2 => broken[offset] ^ (1 << rng.below(8)),
                _ => rng.next() as u8,
            };
        }
        inputs.push(broken);
    }
    inputs.push([payload, &[0; 9]].concat());
    inputs
}

#[test]
fn cut_and_mutated_payloads_never_panic() {
    let mut errors = 0;
    for seed in 0..400 {
        let mut rng = Rng(seed);
        let descriptor = Arc::new(random::descriptor(&mut rng));
        let codec = Codec::new(&descriptor).unwrap();
        let columns = Columns::new(&descriptor);
        let keys = KeyReader::new(&descriptor);
        let value = random::value(&descriptor, &mut rng);

        for encoding in ENCODINGS {
            let payload = codec.encode(&value, encoding).unwrap();
            for input in damaged_copies(&payload, &mut rng) {
                if let Err(error) = codec.decode(&input) {
                    errors += 1;
                    assert!(
                        error.offset().is_none_or(|offset| offset <= input.len() + 8),
                        "{error}"
                    );
                    assert!(!error.to_string().is_empty());
                }

                let _ = codec.decode_key(&input);
                let _ = columns.read(&input, &mut random::Discard);
                if let Some(keys) = &keys {
                    let _ = keys.key_hash(&input);
                    let _ = keys.key_payload(&input);
                    let _ = keys.point(&input);
                }
            }
        }
    }
    assert!(errors > 1000, "{errors}");
}

/// Asserts that the codec and the readers of keys and columns all refuse a descriptor, and returns
/// the error.
fn refusal(json: serde_json::Value) -> String {
    let descriptor: TypeDescriptor = serde_json::from_value(json).unwrap();
    let error = Codec::new(&descriptor).unwrap_err().to_string();
    assert!(KeyReader::new(&descriptor).is_none());
    let columns = Columns::new(&descriptor);
    assert!(columns.columns().is_empty());
    assert_eq!(columns.read(&[0, 1, 0, 0], &mut random::Discard).unwrap_err().to_string(), error);
    error
}

/// Returns the descriptor of a struct `T` with one member of the type `ty`.
fn struct_with_member(ty: serde_json::Value) -> serde_json::Value {
    let members = json!([{ "name": "m", "id": 0, "ty": ty }]);
    let definition =
        json!({ "kind": "struct", "extensibility": "final", "base": null, "members": members });
    json!({ "name": "T", "types": { "T": definition } })
}

#[test]
fn hostile_descriptions_are_refused() {
    assert!(refusal(struct_with_member(json!({ "named": "T" }))).contains("contains itself"));
    assert!(refusal(struct_with_member(json!({ "named": "X" }))).contains("not contained"));

    let byte = json!({ "primitive": "u8" });
    let huge = json!({ "array": { "element": byte, "dims": [u32::MAX, u32::MAX] } });
    assert!(refusal(struct_with_member(huge)).contains("elements"));

    let mut deep = byte;
    for _ in 0..100 {
        deep = json!({ "sequence": { "element": deep, "bound": null } });
    }
    assert!(refusal(struct_with_member(deep)).contains("nest deeper"));

    assert!(refusal(json!({ "name": "T", "types": {} })).contains("not contained"));
}

/// Most of these keys have so many parts that visiting each would take years.
#[test]
fn keys_of_many_parts_are_prepared() {
    let nested = (0..20).fold("octet".to_owned(), |element, _| format!("sequence<{element}>"));
    let bounded = (0..20).fold("Empty".to_owned(), |element, _| format!("sequence<{element}, 16>"));
    let mut idl = format!(
        "struct Empty {{ }}; struct Nested {{ @key {nested} m; }};\n\
         struct Bounded {{ @key {bounded} m; }};\n\
         struct Optional0 {{ }};\n"
    );
    for level in 0..40 {
        let next = level + 1;
        let two = format!("@optional Optional{level} a; @optional Optional{level} b;");
        idl += &format!("struct Optional{next} {{ {two} }};\n");
    }
    idl += "struct Doubling { @key octet id; @key Optional40 m; };\n\
            struct Wide { @key sequence<sequence<Optional40, 16>, 16> m; };\n\
            struct Empties { @key octet id; @key Empty m[65536]; };\n";
    let mut types = TypeRegistry::new();
    types.add_str("parts.idl", &idl).unwrap();

    // This tells, for XCDR1 and XCDR2, whether every key fits in the 16 bytes of a key hash.
    let fits = |name: &str| KeyReader::new(&types.get(name).unwrap()).unwrap().always_fits();
    assert_eq!(fits("Nested"), [false; 2]);
    assert_eq!(fits("Bounded"), [false; 2]);
    assert_eq!(fits("Doubling"), [true; 2]);
    assert_eq!(fits("Wide"), [false; 2]);
    assert_eq!(fits("Empties"), [true; 2]);
}

#[test]
fn missing_members_do_not_allocate_without_input() {
    // Each element of 4 bytes on the wire stands for 8 MiB of defaults.
    let mut types = TypeRegistry::new();
    types
        .add_str(
            "a.idl",
            "@appendable struct E { double a[1048576]; }; struct T { sequence<E> list; };",
        )
        .unwrap();
    let ty = types.get("T").unwrap();
    let mut payload = vec![0, 7, 0, 0]; // CDR2_LE
    payload.extend_from_slice(&4004u32.to_le_bytes()); // bytes in the list
    payload.extend_from_slice(&1000u32.to_le_bytes()); // elements
    payload.extend(std::iter::repeat_n(0, 4000)); // each has the length 0

    let error = tidewire_idl::decode(&ty, &payload).unwrap_err();

    assert_eq!(error.path(), "list[0].a");
    assert!(error.to_string().contains("more memory"), "{error}");
}
