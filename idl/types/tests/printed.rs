//! Tests that a type which is printed as IDL or as ROS messages parses to the same type again.
//! They use all shipped types, and IDL with the constructs that are hard to print.

use std::path::Path;

use tidewire_idl::{TypeDescriptor, TypeRegistry};

#[track_caller]
fn assert_round_trips(ty: &TypeDescriptor) {
    let text = ty.to_idl();
    let mut reparsed = TypeRegistry::new();
    reparsed.add_str("again.idl", &text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    let reparsed = reparsed.get(&ty.name).unwrap_or_else(|| panic!("no {}\n{text}", ty.name));
    assert!(reparsed.is_same(ty), "{text}\n{:#?}\n{:#?}", ty.types, reparsed.types);
}

#[test]
fn all_shipped_types_round_trip_through_idl() {
    let types = tidewire_types::registry();
    let names = types.names();
    assert!(names.len() > 50);
    for name in names {
        assert_round_trips(&types.get(&name).unwrap());
    }
}

#[test]
fn every_idl_construct_round_trips() {
    let mut types = TypeRegistry::new();
    let text = r#"
        module a {
            @bit_bound(8) enum Colour { @value(3) RED, @default_literal GREEN };
            @bit_bound(16) bitmask Flags { UP, @position(5) DOWN };
        };
        module a { module b {
            typedef long Row[3];
            @mutable struct Base { @id(7) long first; @optional string<5> text; };
            @appendable union Either switch (a::Colour) {
                case RED: case GREEN: double number;
                default: sequence<Row, 4> rows;
            };
            union Small switch (char) { case 'x': octet x; case '\'': uint8 quote; };
            struct All : Base {
                @key @unit("m/s\"2") float speed[2][3];
                a::Flags flags;
                Either either;
                Small small;
                @default(2.5) double half;
                @default(RED) a::Colour colour;
                wstring _struct;
                sequence<sequence<string>> many;
                @default(-1.5d) fixed<5,2> price;
                sequence<fixed<31,0>> sums;
                struct In { enum E { RED } e; } inner;
            };
        }; };"#;
    types.add_str("all.idl", text).unwrap_or_else(|error| panic!("{error}"));

    for name in ["a::b::All", "a::b::Either", "a::b::Base"] {
        assert_round_trips(&types.get(name).unwrap());
    }
}

#[test]
fn the_members_of_a_union_keep_their_ids() {
    for text in [
        "union U switch (long) { case 1: @id(1) long a; case 2: long b; };",
        "@mutable union U switch (long) { case 1: @id(7) long a; case 2: @id(2) long b; };",
    ] {
        let mut types = TypeRegistry::new();
        types.add_str("u.idl", text).unwrap();
        assert_round_trips(&types.get("U").unwrap());
    }
}

#[test]
fn a_name_is_absolute_where_another_would_hide_it() {
    let mut types = TypeRegistry::new();
    let text = "struct Head { long global; };
        module a { struct Part { long outer; }; };
        module m {
            struct Head { double own; };
            module a { struct Part { double inner; }; };
            struct All { ::Head one; Head two; ::a::Part three; a::Part four; };
        };";
    types.add_str("hidden.idl", text).unwrap_or_else(|error| panic!("{error}"));

    assert_round_trips(&types.get("m::All").unwrap());
}

/// Splits joined definitions into `.msg` files. Each begins with a line `MSG: package/Name`, and a
/// line of `=` separates it from the next.
fn write_msg_files(folder: &Path, definitions: &str) {
    for part in definitions.split("MSG: ").skip(1) {
        let (name, body) = part.split_once('\n').unwrap();
        let (package, message) = name.split_once('/').unwrap();
        let folder = folder.join(package).join("msg");
        std::fs::create_dir_all(&folder).unwrap();
        let body = body.trim_end().trim_end_matches('=');
        std::fs::write(folder.join(format!("{message}.msg")), body).unwrap();
    }
}

#[test]
fn ros_messages_round_trip_through_msg_files() {
    let types = tidewire_types::registry();
    let dir = tempfile::tempdir().unwrap();
    let mut checked = 0;
    for name in types.names().iter().filter(|name| name.contains("::msg::dds_::")) {
        let ty = types.get(name).unwrap();
        let Some(text) = ty.to_ros() else { continue };
        let (package, message) = name.trim_end_matches('_').split_once("::msg::dds_::").unwrap();
        // The text names the messages that the type uses, but not the type itself.
        let definitions = format!("MSG: {package}/{message}\n{text}");
        let folder = dir.path().join(checked.to_string());
        write_msg_files(&folder, &definitions);

        let mut reparsed = TypeRegistry::new();
        let loaded = reparsed.load(&folder).unwrap();

        assert!(loaded.unusable.is_empty(), "{:?}\n{definitions}", loaded.unusable);
        let reparsed = reparsed.get(name).unwrap();
        assert_eq!(reparsed.types.keys().collect::<Vec<_>>(), ty.types.keys().collect::<Vec<_>>());
        checked += 1;
    }
    assert!(checked > 40, "{checked}");
}
