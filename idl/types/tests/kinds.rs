//! Generated code and the dynamic codec, which is checked against Cyclone DDS's bytes, agree on
//! every kind of type and on all shipped types.
//!
//! The build script generates the module `kinds` from `kinds.idl`, which has a type of each kind.
//! The values are random, from fixed seeds.

#[path = "../../tests/support/random.rs"]
mod random;

mod generated {
    #![allow(clippy::all, clippy::pedantic, clippy::undocumented_unsafe_blocks)]
    #![allow(dead_code, unused_imports, unused_variables, unused_mut, non_camel_case_types)]
    include!(concat!(env!("OUT_DIR"), "/kinds.rs"));
}

use generated::kinds;
use random::{Dice, Rng};
use tidewire_idl::typed::{plain_bytes, plain_mut, plain_ref};
use tidewire_idl::{
    CdrType, Codec, Encoding, KeyHash, KeyReader, PlainCdr, TypeSupport, Value, serde, serde_json,
};
use tidewire_types::{bench, event, line, market, sensor};

const ENCODINGS: [Encoding; 4] =
    [Encoding::XCDR1, Encoding::XCDR1.big_endian(), Encoding::XCDR2, Encoding::XCDR2.big_endian()];

/// Asserts that the generated `T` reads, writes, keys and refuses as the dynamic codec does.
fn assert_agrees<T>()
where
    T: TypeSupport + PartialEq + std::fmt::Debug + Default + serde::Serialize,
    T: serde::de::DeserializeOwned,
{
    let descriptor = T::descriptor();
    let name = T::TYPE_NAME;
    assert_eq!(descriptor.name, name);
    let codec = Codec::new(&descriptor).unwrap();
    let keys = KeyReader::new(&descriptor);
    assert_eq!(keys.is_some(), T::KEYED, "{name}");

    let mut payload = Vec::new();
    T::default().encode(Encoding::XCDR2, &mut payload);
    let default = codec.decode(&payload).unwrap();
    assert_eq!(default, codec.default_value().unwrap(), "{name}: default");

    for seed in 0..60 {
        let mut rng = Rng(seed);
        let value = random::value(&descriptor, &mut rng);
        for encoding in ENCODINGS {
            let expected = codec.encode(&value, encoding).unwrap();
            let typed = T::decode(&expected);
            let typed = typed
                .unwrap_or_else(|error| panic!("{name} {seed} {encoding:?}: {error}\n{value}"));

            // Encoding appends, and bytes that are there already must not shift the alignment.
            let mut appended = vec![0xee; 3];
            typed.encode(encoding, &mut appended);
            assert_eq!(appended[3..], expected, "{name} {seed} {encoding:?}\n{value}");
            typed.validate().unwrap();

            assert_same_key(&typed, &expected, encoding, &keys, &codec);
            assert_same_refusals::<T>(&expected, &codec, &mut rng);
        }

        // The generated type also survives serde's JSON.
        let expected = codec.encode(&value, Encoding::XCDR1).unwrap();
        let typed = T::decode(&expected).unwrap();
        let text = serde_json::to_string(&typed).unwrap();
        let deserialized: T =
            serde_json::from_str(&text).unwrap_or_else(|error| panic!("{name}: {error}\n{text}"));
        assert_eq!(deserialized, typed, "{name} {text}");
    }
}

fn assert_same_key<T: TypeSupport>(
    typed: &T,
    payload: &[u8],
    encoding: Encoding,
    keys: &Option<KeyReader>,
    codec: &Codec,
) {
    let name = T::TYPE_NAME;
    let Some(keys) = keys else {
        assert_eq!(typed.key_hash(), KeyHash::default(), "{name}");
        return;
    };

    let mut key = Vec::new();
    typed.encode_key(encoding, &mut key);
    assert_eq!(key, keys.key_payload(payload).unwrap(), "{name} {encoding:?}");
    assert_eq!(typed.key_hash(), keys.key_hash(payload).unwrap(), "{name} {encoding:?}");
    assert_eq!(typed.key_hash(), keys.key_hash_of_key(&key).unwrap(), "{name} {encoding:?}");

    let from_key =
        T::decode_key(&key).unwrap_or_else(|error| panic!("{name} {encoding:?}: {error}"));
    assert_eq!(from_key.key_hash(), typed.key_hash(), "{name}");
    codec.decode_key(&key).unwrap();
    assert_eq!(typed.point().map(str::to_owned), keys.point(payload).unwrap(), "{name}");
    assert_eq!(typed.point().map(str::to_owned), keys.point_of_key(&key).unwrap(), "{name}");
}

/// Damages the payload: neither decoder panics, and both refuse the same bytes.
fn assert_same_refusals<T: TypeSupport>(payload: &[u8], codec: &Codec, rng: &mut Rng) {
    let cut = &payload[..rng.below(payload.len())];
    assert_eq!(T::decode(cut).is_err(), codec.decode(cut).is_err(), "{} {cut:?}", T::TYPE_NAME);

    for _ in 0..4 {
        let mut broken = payload.to_vec();
        let offset = rng.below(broken.len());
        broken[offset] = rng.next() as u8;
        let typed = T::decode(&broken);
        let dynamic = codec.decode(&broken);
        // A dynamic value keeps numbers that are no literals; a Rust enum cannot.
        match (&typed, &dynamic) {
            (Err(typed), Err(dynamic)) => {
                assert_eq!(typed.offset().is_some(), dynamic.offset().is_some())
            }
            (Ok(_), Err(error)) => {
                panic!("{}: only the dynamic codec refuses: {error}", T::TYPE_NAME)
            }
            (Err(error), Ok(_)) => {
                assert!(error.to_string().contains("is not a literal"), "{error}")
            }
            (Ok(_), Ok(_)) => {}
        }
        let _ = T::decode_key(&broken);
    }
}

#[test]
fn every_kind_of_type_agrees_with_the_dynamic_codec() {
    // Structs of each extensibility.
    assert_agrees::<kinds::inner::Point>();
    assert_agrees::<kinds::inner::Pair>();
    assert_agrees::<kinds::inner::Awkward>();
    assert_agrees::<kinds::Growing>();
    assert_agrees::<kinds::Loose>();
    assert_agrees::<kinds::All>();
    assert_agrees::<kinds::AllAppendable>();
    assert_agrees::<kinds::AllMutable>();
    assert_agrees::<kinds::Optionals>();
    // Unions.
    assert_agrees::<kinds::Unions>();
    assert_agrees::<kinds::OnLong>();
    assert_agrees::<kinds::OnShort>();
    assert_agrees::<kinds::OnLongLong>();
    // Inheritance and keys.
    assert_agrees::<kinds::Derived>();
    assert_agrees::<kinds::Keyed>();
    assert_agrees::<kinds::KeyedBackwards>();
    assert_agrees::<kinds::KeyedAppendable>();
    assert_agrees::<kinds::KeyedMutable>();
    assert_agrees::<kinds::KeyedSmall>();
    assert_agrees::<kinds::KeyedUneven>();
    assert_agrees::<kinds::KeyedUnevenDeep>();
    // Names that are keywords.
    assert_agrees::<kinds::Option>();
    // Decimals and typedefs.
    assert_agrees::<kinds::Decimals>();
    assert_agrees::<kinds::DecimalsMutable>();
    assert_agrees::<kinds::OnlyDecimal>();
    assert_agrees::<kinds::Tag_t>();
    assert_agrees::<kinds::Crate>();
    // Plain and empty layouts.
    assert_agrees::<kinds::PlainNot>();
    assert_agrees::<kinds::PlainYes>();
    assert_agrees::<kinds::Empty>();
}

/// Like `assert_agrees`, and asserts that the shipped registry has the type.
fn assert_shipped_agrees<T>()
where
    T: TypeSupport + PartialEq + std::fmt::Debug + Default + serde::Serialize,
    T: serde::de::DeserializeOwned,
{
    assert_agrees::<T>();
    assert_eq!(*tidewire_types::registry().get(T::TYPE_NAME).unwrap(), *T::descriptor());
}

#[test]
fn every_shipped_type_agrees_with_the_dynamic_codec() {
    assert_shipped_agrees::<sensor::Vibration>();
    assert_shipped_agrees::<sensor::Current>();
    assert_shipped_agrees::<sensor::Temperature>();
    assert_shipped_agrees::<sensor::Imu>();
    assert_shipped_agrees::<sensor::JointState>();
    assert_shipped_agrees::<sensor::Reading>();
    assert_shipped_agrees::<market::Quote>();
    assert_shipped_agrees::<market::Trade>();
    assert_shipped_agrees::<event::Anomaly>();
    assert_shipped_agrees::<event::Incident>();
    assert_shipped_agrees::<event::IncidentExplanation>();
    assert_shipped_agrees::<event::IncidentReview>();
    assert_shipped_agrees::<event::Forecast>();
    assert_shipped_agrees::<event::Label>();
    assert_shipped_agrees::<event::Alert>();
    assert_shipped_agrees::<event::FaultTruth>();
    assert_shipped_agrees::<event::Health>();
    assert_shipped_agrees::<event::Log>();
    assert_shipped_agrees::<bench::Block64>();
    assert_shipped_agrees::<bench::KeyedBlock64>();
    assert_shipped_agrees::<bench::Block1K>();
    assert_shipped_agrees::<line::Row>();
    assert_shipped_agrees::<line::Field>();
}

#[test]
fn types_have_their_ros_2_names_too() {
    let registry = tidewire_types::registry();
    assert_eq!(*registry.get("tidewire/sensor/Imu").unwrap(), *sensor::Imu::descriptor());
}

#[test]
fn enumerations_have_names_both_ways() {
    assert_eq!(market::Side::BUY, market::Side::Buy);
    assert_eq!(market::Side::Sell.to_string(), "SELL");
    assert_eq!(market::Side::from_i32(2), None);
    assert_eq!(kinds::Color::default(), kinds::Color::DarkGreen);
    assert_eq!(kinds::FAVOURITE as i32, 7);
    assert_eq!((kinds::SIZE, kinds::GREETING, kinds::LETTER), (3, "he said \"hi\"", 'x'));

    let both = kinds::Flags::FIRST | kinds::Flags::LAST;
    assert!(both.contains(kinds::Flags::LAST) && both.0 == 0x201);
}

#[test]
fn decimals_and_typedefs_have_rust_types() {
    let limit: kinds::Price = kinds::Decimals::default().limit;
    assert_eq!((limit, limit.to_string()), (kinds::LIMIT, "-5.00".to_owned()));
    assert_eq!(kinds::TICK.to_string(), "0.05");
    assert_eq!(kinds::Tag_t::TYPE_NAME, "kinds::Tag");
    assert_eq!(kinds::Crate::default().place.kind, kinds::Tag_Kind::Red);
}

#[test]
fn words_of_idl_and_rust_are_names() {
    let value = kinds::Option::default();
    assert_eq!((value.Füllstand, value.most, value.pair), (0.0, f64::INFINITY, [3, 1]));
    assert_eq!(value.home, ["a, b", "it's"]);
    assert_eq!((value.map, value.union.0), (kinds::Result::All, 0));
    assert_eq!(kinds::Result::FromI32.name(), "from_i32");
    assert!(kinds::Doors::contains_.contains(kinds::Doors(1)));
}

#[test]
fn bounds_are_checked_where_the_rust_type_does_not() {
    let mut value = kinds::All { short_text: "123456789".into(), ..Default::default() };
    let error = value.validate().unwrap_err();
    assert_eq!((error.path(), error.offset()), ("short_text", None));

    value.short_text.clear();
    value.texts = vec!["1234".into()];
    assert_eq!(value.validate().unwrap_err().path(), "texts");

    value.texts.clear();
    value.validate().unwrap();
    assert!(kinds::OnBool::Yes("12345".into()).validate().is_err());
}

#[test]
fn errors_name_member_and_byte() {
    let encode = |color| {
        let mut payload = Vec::new();
        let sample = kinds::All { colors: vec![kinds::Color::Red, color], ..Default::default() };
        sample.encode(Encoding::XCDR1, &mut payload);
        payload
    };

    // The payloads differ first at the second colour, which is then made invalid.
    let mut payload = encode(kinds::Color::Red);
    let other = encode(kinds::Color::Blue);
    let offset = payload.iter().zip(&other).position(|(a, b)| a != b).unwrap();
    payload[offset] = 99;

    let error = kinds::All::decode(&payload).unwrap_err();
    assert_eq!((error.path(), error.offset()), ("colors[1]", Some(offset + 4)));
    assert!(error.to_string().contains("99 is not a literal of kinds::Color"), "{error}");

    let error = sensor::Imu::decode(&[0, 1, 0, 0, 1, 0, 0, 0, 7]).unwrap_err();
    assert_eq!(
        error.to_string(),
        "member `point`, byte 4: a string of 1 bytes does not end with NUL"
    );
}

/// A plain type has the same bytes in memory as in an XCDR1 payload after its header.
fn assert_is_its_own_bytes<T: PlainCdr + PartialEq + std::fmt::Debug>() {
    let codec = Codec::new(&T::descriptor()).unwrap();
    for seed in 0..20 {
        let value: Value = random::value(&T::descriptor(), &mut Rng(seed));
        let payload = codec.encode(&value, Encoding::XCDR1).unwrap();
        let typed = T::decode(&payload).unwrap();
        assert_eq!(*plain_bytes(&typed), payload[4..]);

        let mut memory = Box::new(typed);
        let bytes = plain_bytes(&*memory).to_vec();
        assert!(plain_ref::<T>(&bytes[1..]).is_none(), "wrong length");
        let copy = typed;
        *memory = copy;
        assert_eq!(plain_ref::<T>(plain_bytes(&*memory)), Some(&typed));
    }
}

#[test]
fn plain_types_are_their_own_bytes() {
    assert_is_its_own_bytes::<kinds::PlainYes>();
    assert_is_its_own_bytes::<bench::Block64>();
    assert_is_its_own_bytes::<bench::Block1K>();
    assert_is_its_own_bytes::<bench::Block64K>();

    // A change through the typed view lands in the memory below it, which `u64` keeps aligned.
    let mut words = [0u64; 8];
    let (_, bytes, _) = {
        // SAFETY: any bytes are valid `u8`s.
        unsafe { words.align_to_mut::<u8>() }
    };
    plain_mut::<bench::Block64>(bytes).unwrap().data[8] = 5;
    assert_eq!(words[1].to_le_bytes()[0], 5);

    let zero = tidewire_idl::typed::plain_boxed::<bench::Block1M>();
    assert!(zero.data.iter().all(|byte| *byte == 0));
}

#[test]
fn generated_code_reads_older_and_newer_versions() {
    let mut types = tidewire_idl::TypeRegistry::new();
    let idl = "module kinds { \
        @appendable struct Growing { octet o; long long l; string<5> s; double more; }; \
        @mutable struct Loose { @id(9) long l; @id(77) string unknown; }; };";
    types.add_str("newer.idl", idl).unwrap();
    let older = "@appendable struct Growing { octet o; };";
    types.add_str("older.idl", older).unwrap();

    for encoding in [Encoding::XCDR2, Encoding::XCDR2.big_endian(), Encoding::XCDR1] {
        let encode = |name: &str, json: serde_json::Value| {
            let descriptor = types.get(name).unwrap();
            let value = Value::from_json(&descriptor, &json).unwrap();
            tidewire_idl::encode(&descriptor, &value, encoding).unwrap()
        };

        let newer = encode("kinds::Growing", serde_json::json!({ "o": 1, "l": 2, "s": "x" }));
        let read = kinds::Growing::decode(&newer).unwrap();
        assert_eq!(read, kinds::Growing { o: 1, l: 2, s: "x".into() });

        let older = encode("Growing", serde_json::json!({ "o": 1 }));
        let read = kinds::Growing::decode(&older).unwrap();
        assert_eq!(read, kinds::Growing { o: 1, ..Default::default() });

        let loose = encode("kinds::Loose", serde_json::json!({ "l": 5, "unknown": "?" }));
        let read = kinds::Loose::decode(&loose).unwrap();
        assert_eq!(read, kinds::Loose { l: 5, ..Default::default() });
    }
}

#[test]
fn the_default_case_of_a_union_has_its_annotated_default() {
    assert_eq!(kinds::OnLong::default(), kinds::OnLong::Rest { discriminator: 0, value: 7 });
}
