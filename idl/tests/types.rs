//! Tests of TypeObjects, the form in which DDS-XTypes announces a type to other participants.
//!
//! Ours must equal, byte by byte, those of Cyclone DDS's IDL compiler, which
//! `tests/interop/golden/make_types.py` in the repository's root has saved. A type is inexact if
//! its descriptor lacks something of its IDL, such as a typedef, that would change its hash.

use std::path::Path;

use serde_json::Value as Json;
use tidewire_idl::xtypes::{Relation, TypeObjectError, TypeObjects};
use tidewire_idl::{TypeDescriptor, TypeHandle, TypeRegistry};

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn parse_type(idl: &str, name: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_str("types.idl", idl).unwrap_or_else(|error| panic!("{error}\n{idl}"));
    types.get(name).unwrap()
}

#[test]
fn type_information_and_type_objects_match_cyclone() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/types.json");
    let golden: Json = serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
    assert!(golden["made_by"].as_str().unwrap().starts_with("Cyclone DDS 11"));
    let cases = golden["cases"].as_array().unwrap();

    for case in cases {
        let name = case["type"].as_str().unwrap();
        let objects = TypeObjects::of(&parse_type(case["idl"].as_str().unwrap(), name)).unwrap();
        assert_eq!(hex(&objects.mapping()), case["mapping"], "TypeObjects of {name}");
        assert_eq!(hex(&objects.information()), case["information"], "TypeInformation of {name}");
    }
    assert_eq!(cases.len(), 23);
}

#[test]
fn names_and_units_change_the_complete_hash_alone() {
    let objects_of = |idl: &str| TypeObjects::of(&parse_type(idl, "S")).unwrap();
    let plain = objects_of("@final struct S { float x; };");

    let unit = objects_of("@final struct S { @unit(\"m\") float x; };");
    assert_eq!(plain.hash(Relation::Minimal), unit.hash(Relation::Minimal));
    assert_ne!(plain.hash(Relation::Complete), unit.hash(Relation::Complete));

    let other = objects_of("@final struct S { float y; };");
    assert_ne!(plain.hash(Relation::Minimal), other.hash(Relation::Minimal));
}

const STRUCT_WITH_PART: &str = "struct P { long x; }; struct S { P p; };";

/// Returns the reason why the type `S` has no TypeObjects.
fn refusal(idl: &str) -> TypeObjectError {
    TypeObjects::of(&parse_type(idl, "S")).err().unwrap()
}

#[test]
fn what_does_not_fit_a_type_object_is_refused() {
    check_limits_and_missing_parts();
    check_inexact_parts();
    check_descriptor_of_an_older_release();
}

fn check_limits_and_missing_parts() {
    let name = "n".repeat(256);
    let long = refusal(&format!("@final struct S {{ float {name}; }};"));
    assert_eq!(long, TypeObjectError::Name(name));

    let label = refusal("@final union S switch (long long) { case 4294967296: long x; };");
    assert_eq!(label, TypeObjectError::Label(4_294_967_296));

    let mut parts = (*parse_type(STRUCT_WITH_PART, "S")).clone();
    parts.types.remove("P");
    let missing = TypeObjects::of(&parts).err().unwrap();
    assert_eq!(missing, TypeObjectError::Unknown("P".into()));
}

fn check_inexact_parts() {
    // Other participants compare parts by their hash alone, and ours would differ from theirs.
    for part in [
        "typedef long L; struct P { L x; };",
        "typedef long L; struct P { sequence<L> x; };",
        "@nested struct P { long x; };",
        "@autoid(HASH) struct P { long x; };",
        "typedef long L; union P switch (L) { case 1: long x; };",
        "@appendable enum P { A, B };",
        "@appendable bitmask P { A, B };",
        "struct P { @external long x; };",
        "struct P { @try_construct(TRIM) string<4> x; };",
        "@default_nested module m { struct Q { long x; }; }; struct P { m::Q x; };",
    ] {
        let inexact = refusal(&format!("{part} struct S {{ P p; }};"));
        assert_eq!(inexact, TypeObjectError::Inexact("P".into()), "{part}");
    }

    // A collection is compared by the hash of what it is made of, which may be a typedef.
    for root in [
        "struct P { long x; }; typedef P Q; struct S { sequence<Q> x; };",
        "struct P { long x; }; typedef sequence<P> Q; struct S { sequence<Q> x; };",
        "struct P { long x; }; typedef P Q; struct S { Q x[3]; };",
    ] {
        assert_eq!(refusal(root), TypeObjectError::Inexact("S".into()), "{root}");
    }

    let root = parse_type("typedef long L; struct P { long x; }; struct S { L l; P p; };", "S");
    assert!(TypeObjects::of(&root).is_ok(), "the type itself is compared member by member");
    assert_eq!(root.inexact, ["S".to_owned()].into());
}

/// A descriptor without the list `inexact` does not promise that its parts are exact.
fn check_descriptor_of_an_older_release() {
    let mut old = serde_json::to_value(&*parse_type(STRUCT_WITH_PART, "S")).unwrap();
    old.as_object_mut().unwrap().remove("inexact");
    let old: TypeDescriptor = serde_json::from_value(old).unwrap();

    assert_eq!(TypeObjects::of(&old).err().unwrap(), TypeObjectError::Inexact("P".into()));
    assert!(old.is_same(&parse_type(STRUCT_WITH_PART, "S")));
}
