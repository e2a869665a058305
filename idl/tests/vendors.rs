//! Tests of IDL dialects that the compilers of other vendors accept.
//!
//! Most cases pair a text in a dialect with plain IDL that must define the same type `S`. One test
//! also runs `idlc`, the compiler of Cyclone DDS.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use tidewire_idl::{Definition, Extensibility, TypeRegistry, Value};

fn registry(idl: &str) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    types.add_str("test.idl", idl).unwrap_or_else(|error| panic!("{idl}\n{error}"));
    types
}

/// Both texts define the same type `S`, which can be printed and read again.
#[track_caller]
fn assert_same(idl: &str, plain: &str) {
    let ty = registry(idl).get("S").unwrap();
    assert_eq!(ty.types, registry(plain).get("S").unwrap().types, "{idl}");
    assert!(registry(&ty.to_idl()).get("S").unwrap().is_same(&ty), "{idl}");
}

/// What Cyclone DDS takes, and the same in the plain form.
const CYCLONE: &[(&str, &str)] = &[
    // A typedef that defines or declares its type.
    (
        "typedef struct T { long n; } A, B[2]; struct S { A a; B b; };",
        "struct T { long n; }; struct S { T a; T b[2]; };",
    ),
    ("@appendable typedef struct S { @key long n; } A;", "@appendable struct S { @key long n; };"),
    (
        "typedef enum E { X, Y } F; typedef union S switch (F) { case Y: long a; } U;",
        "enum E { X, Y }; union S switch (E) { case Y: long a; };",
    ),
    ("typedef bitmask M { X, Y } N; struct S { N n; };", "bitmask M { X, Y }; struct S { M n; };"),
    (
        "struct T { long n; }; typedef struct T A; struct S : A { long m; };",
        "struct T { long n; }; struct S : T { long m; };",
    ),
    ("typedef struct S A; struct S { long n; };", "struct S { long n; };"),
    // Keywords and booleans in any case.
    (
        "const boolean NO = fAlse; union S switch (boolean) { case True: long a; case NO: char b; };",
        "union S switch (boolean) { case TRUE: long a; case FALSE: char b; };",
    ),
    (
        "struct S { @key(true) long a; @optional(False) long b; @default(True) boolean c; };",
        "struct S { @key long a; long b; @default(TRUE) boolean c; };",
    ),
    (
        "Struct S { Unsigned Long a; LONG LONG b; Sequence<Octet> c; String d; };",
        "struct S { uint32 a; int64 b; sequence<octet> c; string d; };",
    ),
    // A bound of 0 means no bound.
    (
        "struct S { string<0> a; sequence<long, 0> b; };",
        "struct S { string a; sequence<long> b; };",
    ),
];

/// Compiles the IDL in `dir`, and returns the sorted names of the topic types in the C code.
fn topic_types_of_idlc(dir: &Path, idl: &str) -> Vec<String> {
    std::fs::write(dir.join("t.idl"), format!("{idl}\n")).unwrap();
    let idlc = Command::new("idlc").arg("t.idl").current_dir(dir).output();
    let idlc = idlc.expect("idlc is installed by deploy/setup.sh");
    assert!(idlc.status.success(), "{idl}: {}", String::from_utf8_lossy(&idlc.stderr));

    let code = std::fs::read_to_string(dir.join("t.c")).unwrap();
    let names = code.split(".m_typename = \"").skip(1).filter_map(|rest| rest.split('"').next());
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort_unstable();
    names
}

#[test]
fn what_cyclone_takes_has_the_same_topic_types_here() {
    let dir = tempfile::tempdir().unwrap();
    for (idl, plain) in CYCLONE {
        assert_same(idl, plain);
        assert_eq!(registry(idl).names(), topic_types_of_idlc(dir.path(), idl), "{idl}");
    }
}

#[test]
fn habits_of_c_and_of_other_vendors_are_read() {
    for (idl, plain) in [
        // Typedefs and members as in C.
        ("typedef struct S { long n; } S;", "struct S { long n; };"),
        ("typedef @mutable struct { long n; } S, T;", "@mutable struct S { long n; };"),
        (
            "typedef enum { X } E; typedef union switch (E) { case E::X: long a; } S;",
            "enum E { X }; union S switch (E) { case X: long a; };",
        ),
        (
            "struct T { long n; }; struct S { struct T t;; };",
            "struct T { long n; }; struct S { T t; };",
        ),
        // A type that is defined within another gets that one's name as a prefix.
        (
            "struct S { \
                 @key struct In { enum E { X } e; } a, b[2]; \
                 S::In c; \
                 In::E d; \
                 struct { long n; } f; \
             };",
            "enum S_In_E { X }; struct S_In { S_In_E e; }; struct S_f { long n; }; \
             struct S { @key S_In a, b[2]; S_In c; S_In_E d; S_f f; };",
        ),
        (
            "union S switch (enum E { X, Y }) { @id(7) case Y: struct T { long n; } t; };",
            "enum S_E { X, Y }; struct S_T { long n; }; \
             union S switch (S_E) { case Y: @id(7) S_T t; };",
        ),
        // Two enumerations may have the same literals.
        (
            "enum E { A, B }; enum F { B, A }; struct S { E e; @default(A) F f; };",
            "enum E { A, B }; enum F { B, A }; struct S { E e; @default(F::A) F f; };",
        ),
        // CORBA's declarations are skipped, except that a valuetype is a struct.
        (
            "exception X { long n; }; \
             local interface I { void f(in long a) raises (X); }; \
             native N; \
             valuetype T { public long a; }; \
             @extensibility(FINAL) valuetype S : T { private long b[2ULL]; };",
            "struct T { long a; }; struct S : T { long b[2]; };",
        ),
    ] {
        assert_same(idl, plain);
    }
}

#[test]
fn a_typedef_finds_its_type() {
    let types = registry(
        "module m { @appendable typedef struct Tag { struct In { long n; } a; } Tag_t; };",
    );

    let ty = types.get("m::Tag_t").unwrap();

    assert_eq!(ty.name, "m::Tag");
    assert_eq!(types.names(), ["m::Tag"]);
    assert!(matches!(
        ty.root(),
        Definition::Struct { extensibility: Extensibility::Appendable, .. }
    ));
}

#[test]
fn names_that_look_like_keywords_stay_names() {
    let idl = "enum Answer { False, True };
               struct String { char c; };
               struct Case { long Long, Double; };
               union U switch (boolean) { case True: Case a; case False: String b; };
               struct S {
                   @key(True) long true;
                   @default(True) Answer False;
                   @default(True) boolean b;
                   U u;
               };";

    let value = Value::from_json(&registry(idl).get("S").unwrap(), &json!({})).unwrap();

    let union = json!({ "$discriminator": false, "b": { "c": "\0" } });
    assert_eq!(value.to_json(), json!({ "true": 0, "False": "True", "b": true, "u": union }));
}

#[test]
fn mistakes_in_these_forms_are_named() {
    for (idl, message) in [
        ("struct { long n; };", "expected the struct's name"),
        ("typedef struct T { long n; };", "expected the new type's name"),
        ("typedef struct T { long n; } A; struct A { long n; };", "`A` is already defined"),
        ("struct S { struct T t; };", "`T` is declared but never defined"),
        ("enum E { A, A };", "`A` is already defined"),
        ("const long N = True;", "expected a number, found TRUE"),
        ("interface I { void f();", "`interface` has no end"),
    ] {
        let error = TypeRegistry::new().add_str("a.idl", idl).unwrap_err().to_string();
        assert!(error.starts_with(&format!("error: {message}")), "{idl}: {error}");
    }
}
