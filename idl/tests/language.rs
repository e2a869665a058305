//! Tests of what IDL and ROS messages mean: the preprocessor, constants, scopes, member ids,
//! annotations, keys, and the values of a type as JSON.
//!
//! Each test parses a short text, and inspects the resulting type or a value of it.

use serde_json::json;
use tidewire_idl::{
    Codec, Columns, Definition, Encoding, Extensibility, Member, Primitive, TypeDescriptor,
    TypeRef, TypeRegistry, Value, decode, encode,
};

fn registry(idl: &str) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    types.add_str("test.idl", idl).unwrap_or_else(|error| panic!("{error}"));
    types
}

fn write(dir: &tempfile::TempDir, name: &str, text: &str) {
    std::fs::write(dir.path().join(name), text).unwrap();
}

fn members(descriptor: &TypeDescriptor) -> &[Member] {
    match descriptor.root() {
        Definition::Struct { members, .. } => members,
        other => panic!("{other:?}"),
    }
}

#[test]
fn includes_guards_and_macros() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("geo")).unwrap();
    let point_idl = "\
        #ifndef P\n\
        #define P\n\
        #include \"../base.idl\"\n\
        struct Point { SCALAR x, y; };\n\
        #endif\n";
    let main_idl = "\
        #include <geo/point.idl>\n\
        #include \"geo/point.idl\"\n\
        #define ROW(T, N) T row[N]\n\
        #define TWO (1 + \\\n 1)\n\
        #ifdef NOT_DEFINED\n\
        broken {{{\n\
        #elif TWO >= 2 && !defined(SCALAR)\n\
        broken\n\
        #else\n\
        struct Line { ROW(Point, TWO); };\n\
        #endif\n";
    write(&dir, "geo/point.idl", point_idl);
    write(&dir, "base.idl", "#define SCALAR double\n");
    write(&dir, "main.idl", main_idl);

    let mut types = TypeRegistry::new();
    types.include_dir(dir.path());
    types.add_file(dir.path().join("main.idl")).unwrap_or_else(|error| panic!("{error}"));

    let line = types.get("Line").unwrap();
    let element = Box::new(TypeRef::Named("Point".into()));
    assert_eq!(members(&line)[0].ty, TypeRef::Array { element, dims: vec![2] });
    let point = types.get("Point").unwrap();
    assert_eq!(members(&point)[0].ty, TypeRef::Primitive(Primitive::F64));
}

#[test]
fn habits_of_c_are_understood() {
    let dir = tempfile::tempdir().unwrap();
    write(&dir, "valve.idl", "struct Valve { long turns; };");
    let text = r##"// This comment goes on \
        and is no definition
#define FILE_OF(name) #name
#define PART "valve.idl"
#include PART
#if 0
Here's prose that isn't IDL: $ 08 "
#endif
#define VALUES(type, ...) enum type { type##_NONE, __VA_ARGS__ }
#define HELP "turn it \
off"
#if (1 << 3 | 0x1) == 9 && ~0 < 0 && +2 >= 'A' - 'A' + 2 && (0 ? 0 : 1)
VALUES(Gate, OPEN, SHUT);
#elif !defined GATE
#error isn't reached
#endif
struct Pipe {
    Gate gate; Valve valve; @default(HELP) string help; @default(FILE_OF(pipe <1>)) string name;
};
"##;
    write(&dir, "pipe.idl", text);

    let mut types = TypeRegistry::new();
    types.add_file(dir.path().join("pipe.idl")).unwrap_or_else(|error| panic!("{error}"));

    let pipe = Codec::new(&types.get("Pipe").unwrap()).unwrap().default_value().unwrap();
    let expected = json!({ "gate": "Gate_NONE", "valve": { "turns": 0 }, "help": "turn it off",
                           "name": "pipe <1>" });
    assert_eq!(pipe.to_json(), expected);
}

#[test]
fn macros_that_paste_without_end_are_refused() {
    // Each macro doubles the length of the name.
    let mut text = "#define D0(x) x##x\n".to_owned();
    for level in 1..40 {
        text += &format!("#define D{level}(x) D{}(x##x)\n", level - 1);
    }
    text += "struct S { long D39(abcdefgh); };";

    let error = TypeRegistry::new().add_str("paste.idl", &text).unwrap_err().to_string();
    assert!(error.contains("expands without end"), "{error}");
}

#[test]
fn words_that_only_interfaces_need_are_names() {
    let types = registry(
        "module port {
             enum local { home, any };
             struct Object { local component; };
             struct Link {
                 Object interface; float map; boolean default, factory; long Füllstand[2];
             };
         };",
    );

    let link = types.get("port::Link").unwrap();
    let names: Vec<_> = members(&link).iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["interface", "map", "default", "factory", "Füllstand"]);
    let columns = Columns::new(&link);
    assert_eq!(columns.columns()[5].name, "Füllstand[1]");
}

#[test]
fn the_same_typedef_may_stand_twice() {
    let twice =
        "typedef float Row[4]; struct A { Row r; }; typedef float Row[4]; struct B { Row r; };";
    let types = registry(twice);
    assert_eq!(members(&types.get("A").unwrap()), members(&types.get("B").unwrap()));

    let error = TypeRegistry::new().add_str("a.idl", &twice.replacen("[4]", "[5]", 1)).unwrap_err();
    assert!(error.to_string().starts_with("error: `Row` is already defined"), "{error}");
}

#[test]
fn an_absolute_name_may_follow_an_annotation() {
    let types = registry(
        "module wide { typedef short Code; };
         module near { struct Tag { @key ::wide::Code code; @my::own long other; }; };",
    );

    let tag = types.get("near::Tag").unwrap();
    assert_eq!(members(&tag)[0].ty, TypeRef::Primitive(Primitive::I16));
    assert!(members(&tag)[0].key && !members(&tag)[1].key);
}

#[test]
fn key_lists_reach_into_structs() {
    let plate_idl = "module yard { struct Plate { string text; long serial; }; };";
    let truck_idl = "\
        #include \"plate.idl\"\n\
        module yard { \
            struct Base { Plate plate; long lane; }; \
            struct Truck : Base { double load; };\n\
            #pragma keylist Truck plate.serial, lane\n\
        };";
    let dir = tempfile::tempdir().unwrap();
    write(&dir, "plate.idl", plate_idl);
    write(&dir, "truck.idl", truck_idl);

    // `Plate` has no key in its own file. That is no conflict, whichever file is read first.
    for order in [["plate.idl", "truck.idl"], ["truck.idl", "plate.idl"]] {
        let mut types = TypeRegistry::new();
        for file in order {
            types.add_file(dir.path().join(file)).unwrap_or_else(|error| panic!("{error}"));
        }
        let truck = types.get("yard::Truck").unwrap();
        let columns = Columns::new(&truck);
        let keys = columns.columns().iter().filter(|column| column.key);
        assert!(keys.map(|column| column.name.as_str()).eq(["plate.serial", "lane"]), "{order:?}");
    }

    let error = |list: &str| {
        let text = format!(
            "{plate_idl} struct A {{ yard::Plate p; }}; struct B {{ yard::Plate p; }};\n{list}"
        );
        TypeRegistry::new().add_str("a.idl", &text).unwrap_err().brief()
    };
    assert!(error("#pragma keylist A p.colour\n").contains("`yard::Plate` has no member `colour`"));
    let conflict = error("#pragma keylist A p.text\n#pragma keylist B p.serial\n");
    assert!(
        conflict.contains("`yard::Plate` has other keys here than in another key list"),
        "{conflict}"
    );
}

#[test]
fn a_directory_is_read_whole() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(dir.path().join("nav/msg")).unwrap();
    std::fs::create_dir_all(dir.path().join("idl/deep")).unwrap();
    // `Path` refers to `Stamped`, whose file comes after it.
    write(&dir, "nav/msg/Path.msg", "nav/Stamped[] poses\n");
    write(&dir, "nav/msg/Stamped.msg", "float64 x\nstring<=5 frame\n");
    write(&dir, "idl/a.idl", "#include \"deep/b.idl\"\nstruct A { B b; };");
    write(&dir, "idl/deep/b.idl", "@nested struct B { long x; };");
    write(&dir, "idl/readme.txt", "not IDL");

    let mut types = TypeRegistry::new();
    types.add_dir(dir.path()).unwrap_or_else(|error| panic!("{error}"));

    assert_eq!(types.names(), ["A", "nav::msg::dds_::Path_", "nav::msg::dds_::Stamped_"]);
    for name in ["nav::msg::dds_::Path_", "nav/msg/Path", "nav/Path", "nav::msg::Path"] {
        assert!(types.get(name).is_some(), "{name}");
    }
    assert!(types.get("B").is_some(), "nested types are known, but no topics");

    write(&dir, "nav/msg/Bad.msg", "Missing m\n");
    let error = TypeRegistry::new().add_dir(dir.path()).unwrap_err().to_string();
    assert!(error.contains("message `nav/Missing` is not here"), "{error}");
    assert!(error.contains("add `nav/msg/Missing.msg`"), "{error}");
}

#[test]
fn messages_have_defaults_arrays_and_constants() {
    let mut types = TypeRegistry::new();
    let text = "\
        # A comment\n\
        uint8 KIND=3\n\
        string NAME = a # b\n\
        float64[3] xyz\n\
        int32[<=4] list\n\
        string word \"x # y\"\n\
        bool on true\n\
        byte raw -1\n";

    let error = types.add_str("pkg/msg/M.msg", text).unwrap_err().to_string();
    assert!(error.starts_with("error: `-1` is not a valid default for `byte`"), "{error}");

    let text = text.replace("byte raw -1\n", "uint16 hex 0xff\nwstring wide\n");
    types.add_str("pkg/msg/M.msg", &text).unwrap_or_else(|error| panic!("{error}"));
    types.add_str("pkg/msg/Empty.msg", "# nothing\n").unwrap();
    let message = types.get("pkg/M").unwrap();
    let value = Value::from_json(&message, &json!({})).unwrap();
    let expected = json!({ "xyz": [0.0, 0.0, 0.0], "list": [], "word": "x # y", "on": true,
                           "hex": 255, "wide": "" });
    assert_eq!(value.to_json(), expected);

    let empty = types.get("pkg/Empty").unwrap();
    assert_eq!(members(&empty)[0].name, "structure_needs_at_least_one_member");
}

#[test]
fn constants_are_computed() {
    let types = registry(
        "const long A = 2;
         enum E { X, Y };
         module m { const long B = ::A * (3 - 1) << 1; };
         struct S {
             long a[m::B];
             string<A | 5> s;
             @default(-A) long d;
             @default(E::Y) E e;
             @default(1.5e1) float f;
             @default(\"a\" \"b\") string t;
             @default('\\n') char c;
         };",
    );

    let ty = types.get("S").unwrap();
    assert!(matches!(&members(&ty)[0].ty, TypeRef::Array { dims, .. } if *dims == [8]));
    assert_eq!(members(&ty)[1].ty, TypeRef::String { bound: Some(7) });

    let value = Codec::new(&ty).unwrap().default_value().unwrap();
    assert_eq!(value.get("d"), Some(&Value::I32(-2)));
    assert_eq!(value.get("e").and_then(Value::as_str), Some("Y"));
    assert_eq!(value.get("f"), Some(&Value::F32(15.0)));
    assert_eq!(value.get("t").and_then(Value::as_str), Some("ab"));
    assert_eq!(value.get("c"), Some(&Value::Char('\n')));
}

#[test]
fn names_are_found_from_the_inside_out() {
    let types = registry(
        "struct P { long outer; };
         module a {
             struct P { short inner; };
             module b { struct S { P p; }; };
             struct T { ::P p; b::S s; };
         };
         module a { struct U { T t; }; };",
    );

    let s = types.get("a::b::S").unwrap();
    assert_eq!(members(&s)[0].ty, TypeRef::Named("a::P".into()));
    let t = types.get("a::T").unwrap();
    assert_eq!(members(&t)[0].ty, TypeRef::Named("P".into()));
    // `U` consists of itself, `T`, `S` and both `P`.
    assert_eq!(types.get("::a::U").unwrap().types.len(), 5);
}

#[test]
fn member_ids_follow_the_standard() {
    let types = registry(
        "struct A { long a; @id(5) long b; long c; }; struct B : A { long d; };
         @mutable @autoid(HASH) struct H { long color; @id(3) long x; @hashid(\"other\") long y; };
         @mutable struct J { @hashid long color; };",
    );
    let ids = |name: &str| {
        members(&types.get(name).unwrap()).iter().map(|member| member.id).collect::<Vec<_>>()
    };

    assert_eq!(ids("A"), [0, 5, 6]);
    assert_eq!(ids("B"), [7]);
    assert_eq!(ids("J"), [0x0fa5_dd70], "the example of XTypes 1.3, 7.3.1.2.1.1");
}

#[test]
fn extensibility_is_final_unless_annotated() {
    use Extensibility::{Appendable, Final, Mutable};

    let types = registry(
        "struct A { long a; };
         @appendable struct B { long a; };
         @extensibility(MUTABLE) struct C { long a; };
         @mutable struct D : C { long b; };
         struct E : C { long e; };",
    );

    let kinds = ["A", "B", "C", "E"].map(|name| match types.get(name).unwrap().root() {
        Definition::Struct { extensibility, .. } => *extensibility,
        other => panic!("{other:?}"),
    });

    assert_eq!(kinds, [Final, Appendable, Mutable, Mutable]);
}

#[test]
fn annotations_unknown_here_are_ignored() {
    let types = registry(
        "@verbatim(language=\"c++\", text=\"x()\") @my::own(a=1, b={}) @topic struct A
         { @range(min=0, max=9) @key(FALSE) long a; @unit(\"m\") @external double b; };
         @annotation Foo { long x default 3; };
         #pragma keylist A a\n",
    );

    let a = types.get("A").unwrap();
    assert!(members(&a)[0].key, "keylist");
    assert_eq!(members(&a)[1].unit.as_deref(), Some("m"));
    assert_eq!(Columns::new(&a).columns()[1].unit.as_deref(), Some("m"));
}

#[test]
fn json_of_another_shape_is_refused_with_the_member() {
    let types = registry(
        "enum E { RED, GREEN }; struct P { octet o; }; union U switch (long) { case 1: P p; };
         struct S { P p[2]; E e; string<3> s; U u; sequence<octet> raw; };",
    );
    let ty = types.get("S").unwrap();

    for (json, error) in [
        (json!({ "p": [{ "o": 1 }] }), "member `p`: expected an array of 2, found an array of 1"),
        (
            json!({ "p": [{ "o": 1 }, { "o": 256 }] }),
            "member `p[1].o`: 256 is outside the range of octet",
        ),
        (json!({ "p": [{}, { "O": 1 }] }), "member `p[1]`: no member `O`: did you mean `o`?"),
        (
            json!({ "e": "GREN" }),
            "member `e`: expected a literal of `E`: did you mean `GREEN`?, found \"GREN\"",
        ),
        (json!({ "s": 3 }), "member `s`: expected a string, found 3"),
        (
            json!({ "raw": "0g" }),
            "member `raw`: expected pairs of hexadecimal digits, found \"0g\"",
        ),
        (
            json!({ "u": { "$discriminator": 2, "p": {} } }),
            "member `u`: expected no member, found member `p`",
        ),
    ] {
        assert_eq!(Value::from_json(&ty, &json).unwrap_err().to_string(), error);
    }

    // A bound is checked only when the value is encoded.
    let long = Value::from_json(&ty, &json!({ "s": "abcd" })).unwrap();
    let error = encode(&ty, &long, Encoding::default()).unwrap_err().to_string();
    assert_eq!(error, "member `s`: 4 elements exceed the bound of 3");

    // A union's member chooses the discriminator.
    let value = Value::from_json(&ty, &json!({ "u": { "p": { "o": 9 } }, "e": 1 })).unwrap();
    assert_eq!(value.get("u.p.o"), Some(&Value::U8(9)));
    assert_eq!(value.get("u.$discriminator"), Some(&Value::I32(1)));
    assert_eq!(value.get("e").and_then(Value::as_str), Some("GREEN"));
}

#[test]
fn numbers_json_has_no_form_for_survive() {
    let types = registry("struct S { double a, b, c; float d; unsigned long long e; };");
    let ty = types.get("S").unwrap();
    let value = Value::Struct(vec![
        ("a".into(), Value::F64(f64::INFINITY)),
        ("b".into(), Value::F64(f64::NEG_INFINITY)),
        ("c".into(), Value::F64(0.1)),
        ("d".into(), Value::F32(0.1)),
        ("e".into(), Value::U64(u64::MAX)),
    ]);

    let json = value.to_json();
    assert_eq!(
        json.to_string(),
        r#"{"a":"Infinity","b":"-Infinity","c":0.1,"d":0.1,"e":18446744073709551615}"#
    );
    assert_eq!(Value::from_json(&ty, &json).unwrap(), value);

    let nan = Value::from_json(&ty, &json!({ "a": "NaN" })).unwrap();
    let payload = encode(&ty, &nan, Encoding::default()).unwrap();
    assert!(decode(&ty, &payload).unwrap().get("a").and_then(Value::as_f64).unwrap().is_nan());
}

#[test]
fn a_number_without_literal_keeps_its_value() {
    let old = registry("enum E { A, B }; struct S { E e; };").get("S").unwrap();
    let new = registry("enum E { A, B, C }; struct S { E e; };").get("S").unwrap();
    let value = Value::from_json(&new, &json!({ "e": "C" })).unwrap();
    let payload = encode(&new, &value, Encoding::default()).unwrap();

    let read = decode(&old, &payload).unwrap();

    assert_eq!(read.get("e"), Some(&Value::Enum { value: 2, name: "2".into() }));
    assert_eq!(encode(&old, &read, Encoding::default()).unwrap(), payload);
    assert_eq!(Value::from_json(&old, &read.to_json()).unwrap(), read);
}

#[test]
fn a_type_of_another_shape_is_noticed() {
    let writer_type = registry("struct S { double a, b, c; };").get("S").unwrap();
    let reader_type = registry("struct S { double a; };").get("S").unwrap();
    let value = Codec::new(&writer_type).unwrap().default_value().unwrap();
    let payload = encode(&writer_type, &value, Encoding::default()).unwrap();

    let error = decode(&reader_type, &payload).unwrap_err().to_string();
    assert!(error.starts_with("byte 12: 16 bytes left after the last member"), "{error}");

    let short = decode(&writer_type, &payload[..20]).unwrap_err().to_string();
    assert!(short.starts_with("member `c`, byte 20: 8 bytes needed, 0 left"), "{short}");
}

#[test]
fn keys_are_marked_as_rti_and_opendds_do() {
    let text = "\
module shapes {
#pragma DCPS_DATA_TYPE \"shapes::Ring\"
#pragma DCPS_DATA_KEY \"shapes::Ring color\"
#pragma DCPS_DATA_KEY \"shapes::Ring place.x\"
  struct Place { long x; long y; };
  struct Ring { string color; Place place; long size; };
  struct Disc {
    string<128> color; //@key
    long x, y;  //@key and more
    //@key of nothing: it has a line of its own
    long size; //@keyed
  }; //@top-level true
};";

    let mut types = TypeRegistry::new();
    types.add_str("shapes.idl", text).unwrap();
    let keys = |name: &str| -> Vec<String> {
        let ty = types.get(name).unwrap();
        let Definition::Struct { members, .. } = ty.root() else { panic!("{name}") };
        members.iter().filter(|member| member.key).map(|member| member.name.clone()).collect()
    };

    assert_eq!(keys("shapes::Ring"), ["color", "place"]);
    assert_eq!(keys("shapes::Disc"), ["color", "x", "y"]);
}
