//! Tests of the diagnostics for invalid IDL and ROS messages: the message, the place and the help.
//! Each case adds a short text to an empty registry.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_idl::descriptor::{Definition, Member, TypeRef};
use tidewire_idl::{Codec, IdlError, TypeDescriptor, TypeRegistry};

/// Returns the error for a file with this name and text, as the user sees it.
fn error_text(name: &str, text: &str) -> String {
    TypeRegistry::new().add_str(name, text).unwrap_err().to_string()
}

#[test]
fn a_mistyped_type_is_shown_with_what_was_meant() {
    let text = "module m {\n  struct P {\n    flot x;\n  };\n};\n";
    let expected = "\
error: unknown type `flot`
 --> a.idl:3:5
  |
3 |     flot x;
  |     ^^^^
  = help: did you mean `float`?";

    assert_eq!(error_text("a.idl", text), expected);
}

#[test]
fn a_missing_semicolon_is_shown_behind_the_last_token() {
    let text = "struct P {\n  float x\n  float y;\n};\n";
    let expected = "\
error: `;` missing, found `float`
 --> a.idl:2:10
  |
2 |   float x
  |          ^
  = help: add `;` here";

    assert_eq!(error_text("a.idl", text), expected);
}

#[test]
fn a_duplicate_member_is_refused() {
    let expected = "\
error: `P` already has a member `x`
 --> a.idl:1:28
  |
1 | struct P { float x; double x; };
  |                            ^
  = help: rename one of them";

    assert_eq!(error_text("a.idl", "struct P { float x; double x; };"), expected);
}

#[test]
fn a_missing_include_lists_the_search_path() {
    let mut types = TypeRegistry::new();
    types.include_dir("/nowhere/idl");

    let error = types.add_str("here/a.idl", "#include \"geometry.idl\"\n").unwrap_err();

    let expected = "\
error: cannot find include file `geometry.idl`
 --> here/a.idl:1:10
  |
1 | #include \"geometry.idl\"
  |          ^^^^^^^^^^^^^^
  = help: searched in `here`, `/nowhere/idl`; name the folder it is in, too";
    assert_eq!(error.to_string(), expected);
}

#[test]
fn an_unterminated_comment_is_shown_where_it_begins() {
    let expected = "\
error: unterminated comment
 --> a.idl:2:1
  |
2 | /* and so on
  | ^^
  = help: add `*/`; everything up to the end of the file is in this comment";

    assert_eq!(error_text("a.idl", "struct P { float x; };\n/* and so on\nstruct Q {"), expected);

    let after_a_define = error_text("a.idl", "#define ROWS 4 /* and so on\nstruct Q { float x; };");
    assert!(
        after_a_define.starts_with("error: unterminated comment\n --> a.idl:1:16"),
        "{after_a_define}"
    );
}

#[test]
fn several_errors_are_reported_at_once() {
    let text = "struct P {\n  flot x;\n  dubble y;\n  long ok;\n};\nstruct Q { P p; strin s; };\n";

    let error = TypeRegistry::new().add_str("a.idl", text).unwrap_err();

    let lines: Vec<_> =
        error.diagnostics().iter().map(|diagnostic| (diagnostic.line, diagnostic.column)).collect();
    assert_eq!(lines, [(2, 3), (3, 3), (6, 17)]);
    let helps: Vec<_> =
        error.diagnostics().iter().filter_map(|diagnostic| diagnostic.help.as_deref()).collect();
    let meant = ["float", "double", "string"].map(|name| format!("did you mean `{name}`?"));
    assert_eq!(helps, meant);
}

#[test]
fn names_of_other_languages_are_translated() {
    for (foreign_name, idl_name) in [("bool", "boolean"), ("int", "long"), ("f64", "double")] {
        let text = format!("struct P {{ {foreign_name} x; }};");
        let help = format!("= help: IDL calls it `{idl_name}`");
        assert!(error_text("a.idl", &text).ends_with(&help), "{}", error_text("a.idl", &text));
    }
}

#[test]
fn what_is_not_supported_is_named() {
    for (text, message) in [
        ("struct P { long double x; };", "`long double` is not supported"),
        ("struct P { fixed<32,2> x; };", "`fixed` needs 1 to 31 digits"),
        ("struct P { any x; };", "`any` is not supported"),
        ("struct P { map<long, long> x; };", "`map` is not supported"),
        ("bitset B { bitfield<3> a; };", "`bitset` is not supported"),
        ("custom valuetype V { };", "`custom` is not supported"),
        ("struct P { @non_serialized long x; };", "`@non_serialized` is not supported"),
        ("struct N { sequence<N> children; };", "`N` contains itself"),
        ("struct P { @key @optional long x; };", "a key member cannot be optional"),
    ] {
        let error = error_text("a.idl", text);
        assert!(error.starts_with(&format!("error: {message}")), "{text}: {error}");
    }
}

#[test]
fn values_outside_their_type_are_refused() {
    for text in [
        // Constants and defaults that do not fit their type.
        "const octet A = 256;",
        "const short A = 1 << 15;",
        "const long A = \"one\";",
        "const string<2> A = \"abc\";",
        "struct P { @default(300) octet x; };",
        "struct P { @default(TRUE) long x; };",
        // Literals and flags that collide or exceed their bit bound.
        "enum E { @value(5) A, @value(5) B };",
        "@bit_bound(8) enum E { @value(200) A };",
        "@bit_bound(8) bitmask M { @position(8) A };",
        // Sizes below 1.
        "struct P { long x[0]; };",
        "struct P { sequence<long, -1> x; };",
        // An id or a label that is used twice.
        "struct P { @id(1) long a; @id(1) long b; };",
        "union U switch (long) { case 1: long a; case 1: long b; };",
        // A discriminator that is no integer, a division by zero, and too large an array.
        "union U switch (double) { case 1: long a; };",
        "const long A = 1 / 0;",
        "struct P { long x[1000][1000][1000]; };",
    ] {
        let error = TypeRegistry::new().add_str("a.idl", text).unwrap_err();
        let place = &error.diagnostics()[0];
        assert!(place.line == 1 && place.column > 1, "{text}: {error}");
    }
}

#[test]
fn an_error_inside_an_include_is_shown_there() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("inner.idl"), "struct I { lnog x; };\n").unwrap();
    let main = dir.path().join("main.idl");
    std::fs::write(&main, "#include \"inner.idl\"\nstruct M { I i; };\n").unwrap();

    let error = TypeRegistry::new().add_file(&main).unwrap_err();

    assert!(error.diagnostics()[0].file.ends_with("inner.idl"), "{error}");
    assert_eq!(error.diagnostics()[0].help.as_deref(), Some("did you mean `long`?"));
}

#[test]
fn two_definitions_of_one_name_conflict_across_files() {
    let mut types = TypeRegistry::new();
    types.add_str("a.idl", "struct P { long x; };").unwrap();
    // An equal definition is no conflict.
    types.add_str("b.idl", "struct P { long x; };").unwrap();

    let error = types.add_str("c.idl", "struct P { short x; };").unwrap_err();
    assert!(matches!(&error, IdlError::Conflict { name, .. } if name == "P"), "{error}");

    assert!(types.add_file("no/such.idl").unwrap_err().to_string().contains("no/such.idl"));
}

#[test]
fn a_wrong_message_is_shown_too() {
    let error = error_text("pkg/msg/Pose.msg", "float64 x\nflaot64 y  # typo\n");

    let expected = "\
error: unknown type `flaot64`
 --> pkg/msg/Pose.msg:2:1
  |
2 | flaot64 y  # typo
  | ^^^^^^^
  = help: did you mean `float64`?";
    assert_eq!(error, expected);
}

#[test]
fn a_long_chain_of_structs_does_not_overflow_the_stack() {
    // The outermost struct has the first name, and so is checked first.
    let mut text = "struct S20000 { long x; };\n".to_owned();
    for level in (0..20_000).rev() {
        text += &format!("struct S{level} {{ S{} inner; }};\n", level + 1);
    }

    let error = error_text("a.idl", &text);
    assert!(error.contains("types nest deeper than 64 at `S64`"), "{error}");
}

/// Defines `T0` as `long`, and each type up to `T{depth}` as a sequence or an array of the last.
fn nested_typedefs(depth: usize) -> String {
    let mut text = "typedef long T0;\n".to_owned();
    for inner in 0..depth {
        let outer = inner + 1;
        text += &match inner % 2 {
            0 => format!("typedef sequence<T{inner}> T{outer};\n"),
            _ => format!("typedef T{inner} T{outer}[1];\n"),
        };
    }
    text
}

#[test]
fn a_long_chain_of_typedefs_is_an_error_only_where_it_is_used() {
    let typedefs = nested_typedefs(20_000);

    let error = error_text("a.idl", &format!("{typedefs} struct Deep {{ T20000 x; }};"));
    assert!(error.contains("types nest deeper than 64"), "{error}");

    let shallow = format!("{typedefs} struct Shallow {{ T10 x; }};");
    TypeRegistry::new().add_str("a.idl", &shallow).unwrap();
}

#[test]
fn long_chains_of_aliases_and_constants_are_resolved() {
    let mut text = "typedef long T0; const T0 C0 = 0;\n".to_owned();
    for last in 0..10_000 {
        let next = last + 1;
        text += &format!("typedef T{last} T{next}; const T{next} C{next} = C{last} + 1;\n");
    }
    text += "struct S { sequence<T10000, C10000> x; };";

    TypeRegistry::new().add_str("a.idl", &text).unwrap();
}

#[test]
fn the_search_for_a_key_ends_in_a_cycle_of_bases() {
    let mut types = TypeRegistry::new();
    types.add_str("a.idl", "struct A { long a; };").unwrap();
    let cycle = "struct B : A { long b; };\nstruct A : B { long c; };\n#pragma keylist B id\n";

    let error = types.add_str("b.idl", cycle).unwrap_err().to_string();

    assert!(error.contains("`B` has no member `id`"), "{error}");
}

#[test]
fn a_descriptor_cannot_hide_its_depth_by_using_inner_types_first() {
    // Each struct holds the one before it, and `All` lists them all, innermost first.
    let member = |level: usize| {
        Member::new(level, &format!("s{level}"), TypeRef::Named(format!("S{level}")))
    };
    let mut types = BTreeMap::from([("S0".to_owned(), Definition::structure(Vec::new()))]);
    for level in 1..300 {
        types.insert(format!("S{level}"), Definition::structure(vec![member(level - 1)]));
    }
    types.insert("All".to_owned(), Definition::structure((0..300).map(member).collect()));

    let descriptor = TypeDescriptor { name: "All".to_owned(), types, inexact: BTreeSet::new() };
    let Err(error) = Codec::new(&descriptor) else { panic!("the type is accepted") };
    assert!(error.to_string().contains("nest deeper"), "{error}");
}
