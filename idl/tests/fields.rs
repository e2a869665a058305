//! Fields read one by one are what decoding gives, whatever the type, the value and the encoding.
//!
//! `Fields` reads chosen values straight from a CDR payload, each into a slot of its own. A leaf
//! is a single value, as opposed to a struct or a collection.

use crate::random;
use crate::random::{Dice, Rng};
use tidewire_idl::cdr::{FieldStep, FieldType, FieldValue, Fields};
use tidewire_idl::{Codec, Encoding, KeyReader, TypeHandle, TypeRegistry, Value};

const ENCODINGS: [Encoding; 4] =
    [Encoding::XCDR1, Encoding::XCDR1.big_endian(), Encoding::XCDR2, Encoding::XCDR2.big_endian()];

#[derive(Clone)]
struct Leaf {
    path: Vec<FieldStep>,
    expected: FieldValue<'static>,
}

/// Adds the leaves of `value`, which lies at `path`, to `out`.
fn collect_leaves(value: &Value, path: &mut Vec<FieldStep>, out: &mut Vec<Leaf>) {
    let mut descend = |step: FieldStep, value: &Value, path: &mut Vec<FieldStep>| {
        path.push(step);
        collect_leaves(value, path, out);
        path.pop();
    };
    let member = |name: &str| FieldStep::Member(name.to_owned());
    match value {
        Value::Null => {}
        Value::Struct(members) if value.as_decimal().is_none() => {
            for (name, value) in members {
                descend(member(name), value, path);
            }
        }
        Value::Union { discriminator, member: chosen } => {
            descend(member("$discriminator"), discriminator, path);
            if let Some((name, value)) = chosen {
                descend(member(name), value, path);
            }
        }
        Value::Sequence(items) => {
            for (index, value) in items.iter().enumerate() {
                descend(FieldStep::Index(index), value, path);
            }
        }
        // Bytes do not show how many dimensions their array has, so their paths are unknown.
        Value::Bytes(_) => {}
        single => out.push(Leaf { path: path.clone(), expected: field_value(single) }),
    }
}

fn field_value(value: &Value) -> FieldValue<'static> {
    match value {
        Value::Bool(value) => FieldValue::Bool(*value),
        Value::U64(value) | Value::Bitmask { value, .. } => FieldValue::U64(*value),
        Value::F32(value) => FieldValue::F32(*value),
        Value::F64(value) => FieldValue::F64(*value),
        Value::Char(value) => FieldValue::Char(*value),
        Value::String(value) => FieldValue::Text(value.clone().into()),
        // The only struct that is a leaf is a decimal.
        Value::Struct(_) => FieldValue::F64(value.as_f64().unwrap()),
        other => FieldValue::I64(other.as_i64().unwrap()),
    }
}

/// Picks up to six leaves in any order, so that the reader has to step over the others.
fn choose_leaves(value: &Value, rng: &mut Rng) -> Vec<Leaf> {
    let mut all = Vec::new();
    collect_leaves(value, &mut Vec::new(), &mut all);

    let mut chosen: Vec<Leaf> = Vec::new();
    for _ in 0..1 + rng.below(6) {
        if !all.is_empty() {
            chosen.push(all[rng.below(all.len())].clone());
        }
    }
    chosen
}

/// Damaged bytes may give errors or other values, but never a panic.
fn read_damaged_copies(fields: &Fields, payload: &[u8], rng: &mut Rng) {
    for _ in 0..8 {
        let mut broken = payload.to_vec();
        let offset = rng.below(broken.len());
        broken[offset] = rng.next() as u8;
        broken.truncate(rng.below(broken.len() + 1).max(offset));

        let mut out = vec![FieldValue::Null; fields.len()];
        let _ = fields.read(&broken, &mut out);
        let _ = fields.read_key(&broken, &mut out);
    }
}

#[test]
fn every_field_is_what_decoding_gives() {
    let mut fields_compared = 0;
    let mut keys_compared = 0;
    for seed in 0..1500 {
        let mut rng = Rng(seed);
        let descriptor = random::descriptor(&mut rng);
        let codec = Codec::new(&descriptor).unwrap();
        let keys = KeyReader::new(&descriptor);
        let value = random::value(&descriptor, &mut rng);
        let chosen = choose_leaves(&value, &mut rng);
        let mut fields = Fields::new(&descriptor).unwrap();
        let slots: Vec<usize> = chosen
            .iter()
            .map(|Leaf { path, .. }| {
                fields.add(path).unwrap_or_else(|error| panic!("{seed} {path:?}: {error}"))
            })
            .collect();

        for encoding in ENCODINGS {
            let payload = codec.encode(&value, encoding).unwrap();
            let mut out = vec![FieldValue::Bool(true); fields.len()];
            fields
                .read(&payload, &mut out)
                .unwrap_or_else(|error| panic!("{seed} {encoding:?}: {error}"));
            for (Leaf { path, expected }, slot) in chosen.iter().zip(&slots) {
                assert_eq!(out[*slot], *expected, "{seed} {encoding:?} {path:?}\n{value}");
                fields_compared += 1;
            }

            // The fields of the key are also read from a payload that holds only the key.
            let Some(key) = keys.as_ref().and_then(|keys| keys.key_payload(&payload).ok()) else {
                continue;
            };
            let mut out = vec![FieldValue::Bool(true); fields.len()];
            fields.read_key(&key, &mut out).unwrap_or_else(|error| panic!("{seed} key: {error}"));
            for (Leaf { path, expected }, slot) in chosen.iter().zip(&slots) {
                if fields.get(*slot).unwrap().key {
                    assert_eq!(out[*slot], *expected, "{seed} key {encoding:?} {path:?}\n{value}");
                    keys_compared += 1;
                }
            }
        }

        let payload = codec.encode(&value, ENCODINGS[rng.below(4)]).unwrap();
        read_damaged_copies(&fields, &payload, &mut rng);
    }

    assert!(fields_compared > 5000 && keys_compared > 200, "{fields_compared} {keys_compared}");
}

fn registry(idl: &str) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    types.add_str("t.idl", idl).unwrap();
    types
}

/// Parses a path such as `list[1].y`.
fn parse_path(text: &str) -> Vec<FieldStep> {
    text.replace('[', ".[")
        .split('.')
        .map(|part| match part.strip_prefix('[') {
            Some(index) => FieldStep::Index(index.trim_end_matches(']').parse().unwrap()),
            None => FieldStep::Member(part.to_owned()),
        })
        .collect()
}

fn read_field(ty: &TypeHandle, field: &str, payload: &[u8]) -> FieldValue<'static> {
    let mut fields = Fields::new(ty).unwrap();
    fields.add(&parse_path(field)).unwrap();
    let mut out = [FieldValue::Null];
    fields.read(payload, &mut out).unwrap();
    // The value borrows from the payload, so it is rebuilt as an owned one.
    match std::mem::take(&mut out[0]) {
        FieldValue::Text(text) => FieldValue::Text(text.into_owned().into()),
        FieldValue::Null => FieldValue::Null,
        FieldValue::Bool(value) => FieldValue::Bool(value),
        FieldValue::I64(value) => FieldValue::I64(value),
        FieldValue::U64(value) => FieldValue::U64(value),
        FieldValue::F32(value) => FieldValue::F32(value),
        FieldValue::F64(value) => FieldValue::F64(value),
        FieldValue::Char(value) => FieldValue::Char(value),
    }
}

#[test]
fn members_an_older_writer_lacks_have_their_defaults() {
    for kind in ["appendable", "mutable"] {
        let types = registry(&format!(
            "enum E {{ X, @default_literal Y }};
             struct In {{ long l; @optional long o; }};
             union U switch (long) {{ case 0: @default(9) long zero; case 1: long one; }};
             @{kind} struct Old {{ @id(1) long a; }};
             @{kind} struct New {{
                 @id(1) long a;
                 @id(2) @default(7) long b;
                 @id(3) string s;
                 @id(4) E e;
                 @id(5) In i[2];
                 @id(6) sequence<long> q;
                 @id(7) U u;
                 @id(8) @optional long n;
             }};"
        ));
        let old = types.get("Old").unwrap();
        let new = types.get("New").unwrap();
        let value = Value::from_json(&old, &serde_json::json!({ "a": 5 })).unwrap();

        for encoding in ENCODINGS {
            let payload = tidewire_idl::encode(&old, &value, encoding).unwrap();
            for (field, expected) in [
                ("a", FieldValue::I64(5)),
                ("b", FieldValue::I64(7)),
                ("s", FieldValue::Text("".into())),
                ("e", FieldValue::I64(1)),
                ("i[1].l", FieldValue::I64(0)),
                ("i[1].o", FieldValue::Null),
                ("q[0]", FieldValue::Null),
                ("u.$discriminator", FieldValue::I64(0)),
                ("u.zero", FieldValue::I64(9)),
                ("u.one", FieldValue::Null),
                ("n", FieldValue::Null),
            ] {
                assert_eq!(
                    read_field(&new, field, &payload),
                    expected,
                    "{kind} {encoding:?} {field}"
                );
            }
        }
    }
}

#[test]
fn invalid_paths_are_reported_with_position_and_reason() {
    let types = registry(
        "struct V { float x; float y; }; enum E { A };
         struct P { string name; V v; V list[3]; sequence<long, 2> s; double grid[2][3]; E e; };",
    );
    let mut fields = Fields::new(&types.get("P").unwrap()).unwrap();

    for (field, failing_step, message, help) in [
        // Unknown members.
        ("nmae", 0, "`P` has no member `nmae`", "did you mean `name`?"),
        ("v.z1z", 1, "`V` has no member `z1z`", "its members are `x`, `y`"),
        // Paths that end before a leaf.
        ("v", 1, "`v` is a struct `V`, not a single value", "such as `v.x`"),
        ("s", 1, "`s` is a sequence, not a single value", "such as `s[0]`"),
        // Steps of the wrong kind.
        ("name.x", 1, "`name` is a string: it has no members", ""),
        ("e[0]", 1, "`e` is an enumeration `E`: it has no elements", ""),
        ("list.x", 1, "`list` is an array: it has no members", "`list[0].x`"),
        // Indexes that are too large or missing.
        ("list[3].x", 1, "`list` has at most 3 elements", "from 0 to 2"),
        ("s[2]", 1, "`s` has at most 2 elements", "from 0 to 1"),
        ("grid[1]", 2, "`grid[1]` lacks an index: the array has 2 of them", "`grid[1][0]`"),
        ("grid[1][3]", 2, "`grid[1]` has at most 3 elements", "from 0 to 2"),
    ] {
        let error = fields.add(&parse_path(field)).unwrap_err();
        assert_eq!(error.step, failing_step, "{field}: {error}");
        assert!(error.message.contains(message), "{field}: {error}");
        assert!(error.help.unwrap_or_default().contains(help), "{field}");
    }
    assert!(fields.is_empty());

    let slot = fields.add(&parse_path("list[1].y")).unwrap();
    assert_eq!(
        (fields.add(&parse_path("list[1].y")).unwrap(), fields.len()),
        (slot, 1),
        "the same field"
    );
    assert_eq!(fields.get(slot).unwrap().ty, FieldType::F32);
}
