//! Tests of ROS 2's type files (`.msg`, `.srv`, `.action` and generated `.idl`), as they lie in
//! packages and in an installation.
//!
//! Most tests load a temporary folder, whose files they give as pairs of a path and a text.

use std::path::Path;

use serde_json::json;
use tidewire_idl::{Codec, Encoding, IdlError, TypeRegistry, Value, decode, encode};

/// Writes files, with the folders they are in.
fn write_files(root: &Path, files: &[(&str, &str)]) {
    for (name, text) in files {
        let path = root.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
}

fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    write_files(dir.path(), files);
    dir
}

fn default_value(types: &TypeRegistry, name: &str) -> Value {
    Codec::new(&types.get(name).unwrap()).unwrap().default_value().unwrap()
}

/// Returns each error as one line, with paths relative to `root`.
fn brief_messages(errors: &[IdlError], root: &Path) -> Vec<String> {
    let prefix = format!("{}/", root.display());
    errors.iter().map(|error| error.brief().replace(&prefix, "")).collect()
}

// The types of an action refer to these two messages.
const UUID: (&str, &str) = ("unique_identifier_msgs/msg/UUID.msg", "uint8[16] uuid\n");
const TIME: (&str, &str) = ("builtin_interfaces/msg/Time.msg", "int32 sec\nuint32 nanosec\n");

#[test]
fn services_and_actions_have_the_types_that_travel() {
    let dir = folder_with(&[
        UUID,
        TIME,
        ("mill/srv/Grind.srv", "# grain\nfloat32 kilos 1.5\nint8 FINE=1\n---\n"),
        ("mill/srv/Sieve_Request.msg", "uint8 mesh\n"),
        ("mill/action/Bake.action", "uint8 loaves\n---\nbool burnt\n---\nfloat32 heat\n"),
    ]);

    let mut types = TypeRegistry::new();
    let loaded = types.load(dir.path()).unwrap();

    assert!(loaded.unusable.is_empty(), "{:?}", loaded.unusable);
    let mill: Vec<_> = loaded.types.iter().filter_map(|name| name.strip_prefix("mill::")).collect();
    let expected = [
        "action::dds_::Bake_FeedbackMessage_",
        "action::dds_::Bake_Feedback_",
        "action::dds_::Bake_GetResult_Request_",
        "action::dds_::Bake_GetResult_Response_",
        "action::dds_::Bake_Goal_",
        "action::dds_::Bake_Result_",
        "action::dds_::Bake_SendGoal_Request_",
        "action::dds_::Bake_SendGoal_Response_",
        "srv::dds_::Grind_Request_",
        "srv::dds_::Grind_Response_",
        "srv::dds_::Sieve_Request_",
    ];
    assert_eq!(mill, expected);

    let goal = types.get("mill/action/Bake_SendGoal_Request").unwrap();
    let value = json!({
        "goal_id": { "uuid": "000102030405060708090a0b0c0d0e0f" },
        "goal": { "loaves": 3 }
    });
    assert_eq!(Value::from_json(&goal, &value).unwrap().to_json(), value);

    // A service has an event type for introspection once `ServiceEventInfo` is known.
    assert!(types.get("mill/srv/Grind_Event").is_none());
    let info = "uint8 event_type\n";
    types.add_str("service_msgs/msg/ServiceEventInfo.msg", info).unwrap();
    let event = Codec::new(&types.get("mill/srv/Grind_Event").unwrap()).unwrap();
    let call =
        json!({ "info": { "event_type": 1 }, "request": [{ "kilos": 2.0 }], "response": [] });
    assert_eq!(event.value_from_json(&call).unwrap().to_json(), call);
}

#[test]
fn parts_of_services_are_separated_by_lines() {
    let error =
        |name: &str, text: &str| TypeRegistry::new().add_str(name, text).unwrap_err().brief();

    let missing = error("mill/srv/Grind.srv", "float32 kilos\n");
    assert_eq!(
        missing,
        "mill/srv/Grind.srv:1:14: `---` missing: a service has a request and a response; \
         put a line `---` between its parts"
    );

    let many = error("mill/action/Bake.action", "uint8 a\n---\n---\n\n---\n");
    assert!(many.starts_with("mill/action/Bake.action:5:1: one `---` too many"), "{many}");
}

/// Writes the `share` folder of an installation, with the clutter of a real one:
///
/// - `silo` has each message both as `.msg` and as `.idl`.
/// - `probe` has only IDL.
/// - `cart` has a message that uses `probe`, and a link that leads in a circle.
fn write_installation(share: &Path) {
    let level = "\
        #include \"builtin_interfaces/msg/Time.idl\"\n\
        #include \"silo/msg/Fill.idl\"\n\
        module silo { module msg { \
            typedef double double__3[3]; \
            struct Level {\n\
                @verbatim (language=\"comment\", text=\"in C:\\data\")\n\
                builtin_interfaces::msg::Time stamp; \
                silo::msg::Fill fill; \
                @default (value=\"(0.5, 1.0, 2.0)\") double__3 marks; \
            }; \
        }; };";
    let fill = "\
        module silo { module msg { \
            typedef double double__3[3]; \
            struct Fill { double__3 at; }; \
        }; };";
    let probe = "\
        #include \"silo/msg/Fill.idl\"\n\
        module probe { module msg { struct Tip { silo::msg::Fill fill; }; }; };";
    let xml = |name: &str| format!("<?xml version=\"1.0\"?><package><name>{name}</name></package>");

    write_files(
        share,
        &[
            TIME,
            UUID,
            (
                "silo/msg/Level.msg",
                "builtin_interfaces/Time stamp\nFill fill\nfloat64[3] marks [0.5, 1, 2]\n",
            ),
            ("silo/msg/Level.idl", level),
            ("silo/msg/Fill.msg", "float64[3] at\n"),
            ("silo/msg/Fill.idl", fill),
            ("silo/package.xml", &xml("silo")),
            ("silo/cmake/siloConfig.cmake", "set(silo_FOUND TRUE)"),
            ("silo/msg/Level.json", "{}"),
            ("probe/msg/Tip.idl", probe),
            ("probe/package.xml", &xml("probe")),
            ("cart/msg/Reach.msg", "probe/Tip[] tips\n"),
            ("cart/config/limits.yaml", "a: 1"),
        ],
    );
    #[cfg(unix)]
    std::os::unix::fs::symlink(share, share.join("cart/again")).unwrap();
}

#[test]
fn an_installation_is_a_folder_of_types() {
    let dir = tempfile::tempdir().unwrap();
    let share = dir.path().join("share");
    write_installation(&share);

    let mut types = TypeRegistry::new();
    let loaded = types.load(&share).unwrap();

    assert!(loaded.unusable.is_empty(), "{:?}", loaded.unusable);
    let expected = [
        "builtin_interfaces::msg::dds_::Time_",
        "cart::msg::dds_::Reach_",
        "probe::msg::Tip",
        "silo::msg::dds_::Fill_",
        "silo::msg::dds_::Level_",
        "unique_identifier_msgs::msg::dds_::UUID_",
    ];
    assert_eq!(loaded.types, expected, "each type once");
    for name in ["probe/msg/Tip", "probe::msg::dds_::Tip_", "silo/msg/Level", "silo::msg::Fill"] {
        assert!(types.get(name).is_some(), "{name}");
    }
    let value = default_value(&types, "silo/Level");
    assert_eq!(value.to_json()["marks"], json!([0.5, 1.0, 2.0]));

    // One file finds its neighbours as rosidl does.
    let mut types = TypeRegistry::new();
    types.add_file(share.join("probe/msg/Tip.idl")).unwrap_or_else(|error| panic!("{error}"));
    assert!(types.get("probe/msg/Tip").is_some());

    // Without the `.msg` files, the IDL gives the same type.
    std::fs::remove_file(share.join("silo/msg/Level.msg")).unwrap();
    std::fs::remove_file(share.join("silo/msg/Fill.msg")).unwrap();
    let mut types = TypeRegistry::new();
    assert!(types.load(&share).unwrap().unusable.is_empty());
    assert_eq!(default_value(&types, "silo/msg/Level"), value);
}

#[test]
fn messages_nest_no_deeper_than_structs() {
    let link = |index: usize| {
        let text = if index == 0 {
            "int32 angle\n".to_owned()
        } else {
            format!("Link{} next\n", index - 1)
        };
        (format!("arm/msg/Link{index}.msg"), text)
    };
    let files: Vec<_> = (0..200).map(link).collect();
    let dir = folder_with(&Vec::from_iter(files.iter().map(|(name, text)| (&**name, &**text))));

    let mut types = TypeRegistry::new();
    let loaded = types.load(dir.path()).unwrap();

    assert!(types.get("arm/msg/Link60").is_some() && types.get("arm/msg/Link64").is_none());
    assert!(loaded.unusable.iter().all(|error| error.to_string().contains("nest deeper than 64")));
}

#[test]
fn an_unusable_file_does_not_affect_the_others() {
    let dir = folder_with(&[
        ("silo/msg/Fill.msg", "float64 at\n"),
        ("silo/msg/Route.msg", "# Lane by Lane\n\nroad_msgs/Lane[] lanes\n"),
        ("silo/msg/Tour.msg", "Route route\n"),
        ("silo/msg/Typo.msg", "flaot64 at\n"),
        ("silo/msg/Loop.msg", "Loop[] more\n"),
        ("silo/srv/Plan.srv", "road_msgs/Map map\n---\nroad_msgs/Map map\n"),
        ("idl/good.idl", "struct Good { long x; };"),
        ("idl/half.idl", "struct Half { long x; "),
        ("idl/twice.idl", "struct Good { short x; };"),
    ]);
    let outlook_mail = [0xd0, 0xcf, 0x11, 0xe0, 0, 0];
    std::fs::write(dir.path().join("silo/msg/mail.msg"), outlook_mail).unwrap();

    let mut types = TypeRegistry::new();
    let loaded = types.load(dir.path()).unwrap();

    assert!(
        loaded.types.iter().map(String::as_str).eq(["Good", "silo::msg::dds_::Fill_"]),
        "{loaded:?}"
    );
    let mut messages = brief_messages(&loaded.unusable, dir.path());
    messages.sort();
    let expected = [
        "idl/half.idl:1:8: struct `Half` is not closed",
        "silo/msg/Loop.msg:1:1: unusable type description: `silo::msg::dds_::Loop_` contains itself",
        "silo/msg/Route.msg:3:1: message `road_msgs/Lane` is not here; add `road_msgs/msg/Lane.msg`",
        "silo/msg/Tour.msg:1:1: message `silo/Route` cannot be used",
        "silo/msg/Typo.msg:1:1: unknown type `flaot64`; did you mean `float64`?",
        "silo/msg/mail.msg is not a text file",
        "silo/srv/Plan.srv:1:1: message `road_msgs/Map` is not here",
        "type `Good` is already defined differently",
    ];
    assert_eq!(messages.len(), expected.len(), "{messages:#?}");
    for (message, expected) in messages.iter().zip(expected) {
        assert!(message.starts_with(expected), "{message}");
    }
    assert!(
        loaded.unusable.iter().all(|error| error.diagnostics().len() < 2),
        "each reported once"
    );

    // `add_dir` requires all files to be valid, and fails.
    let error = TypeRegistry::new().add_dir(dir.path()).unwrap_err();
    assert!(!matches!(error, IdlError::Source(_)), "what is no text cannot be shown: {error}");
    assert!(types.load(dir.path().join("nothing")).unwrap_err().to_string().contains("nothing"));
}

#[test]
fn one_message_brings_those_of_its_package() {
    let dir = folder_with(&[
        ("hoist-main/package.xml", "<package><name>hoist</name></package>"),
        ("hoist-main/msg/Drum.msg", "load/Nothing none\n"),
        ("hoist-main/msg/Cable.msg", "Strand[] strands\n"),
        ("hoist-main/msg/Strand.msg", "float32 pull\n"),
        ("hoist-main/srv/Wind.srv", "Cable cable\n---\n"),
    ]);

    let mut types = TypeRegistry::new();
    let loaded = types.load(dir.path().join("hoist-main/srv/Wind.srv")).unwrap();

    assert!(loaded.unusable.is_empty(), "{:?}", loaded.unusable);
    assert!(types.get("hoist/srv/Wind_Request").is_some());
    assert!(types.get("hoist/msg/Strand").is_some());
}

#[test]
fn a_header_is_the_packages_own_if_it_has_one() {
    let std_header = ("std_msgs/msg/Header.msg", "string frame_id\n");
    let dir = folder_with(&[
        std_header,
        ("belt/msg/Speed.msg", "Header header\nfloat32 speed\n"),
        ("kiln/msg/Header.msg", "uint8 zone\n"),
        ("kiln/msg/Heat.msg", "Header header\nstd_msgs/Header other\n"),
    ]);

    let mut types = TypeRegistry::new();
    assert!(types.load(dir.path()).unwrap().unusable.is_empty());

    let default = |name: &str| default_value(&types, name).to_json();
    assert_eq!(default("belt/Speed"), json!({ "header": { "frame_id": "" }, "speed": 0.0 }));
    let heat = json!({ "header": { "zone": 0 }, "other": { "frame_id": "" } });
    assert_eq!(default("kiln/Heat"), heat);
}

#[test]
fn comments_in_a_code_page_cost_nothing_and_names_do() {
    let dir = folder_with(&[]);
    let msg = dir.path().join("kiln/msg");
    std::fs::create_dir_all(&msg).unwrap();
    // In Latin-1, 0xb0 is `°` and 0xe4 is `ä`.
    std::fs::write(
        msg.join("Heat.msg"),
        b"float32 heat 20 # in \xb0C, don't touch\nstring unit '\xb0C'\n",
    )
    .unwrap();
    std::fs::write(msg.join("Bad.msg"), b"float32 w\xe4rme\n").unwrap();
    std::fs::write(
        dir.path().join("kiln.idl"),
        b"// \xb0C\nstruct Oven { @unit(\"\xb0C\") float heat; };",
    )
    .unwrap();
    std::fs::write(dir.path().join("oven.idl"), b"struct Door {\n  float w\xe4rme;\n};").unwrap();
    let wide: Vec<u8> =
        "\u{feff}struct Lid { float wärme; };".encode_utf16().flat_map(u16::to_le_bytes).collect();
    std::fs::write(dir.path().join("wide.idl"), wide).unwrap();

    let mut types = TypeRegistry::new();
    let loaded = types.load(dir.path()).unwrap();

    assert_eq!(loaded.types, ["Lid", "Oven", "kiln::msg::dds_::Heat_"]);
    let messages = brief_messages(&loaded.unusable, dir.path());
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert!(
        messages[0].starts_with("kiln/msg/Bad.msg:1:9: ")
            && messages[0].ends_with("save the file as UTF-8")
    );
    assert!(messages[1].starts_with("oven.idl:2:9: `wärme` has letters"), "{}", messages[1]);
    let heat = default_value(&types, "kiln/Heat");
    assert_eq!(heat.to_json(), json!({ "heat": 20.0, "unit": "°C" }));
}

#[test]
fn wide_strings_are_a_count_and_four_bytes_each() {
    let mut types = TypeRegistry::new();
    types.add_str("sign/msg/Board.msg", "wstring text\nuint8 row\n").unwrap();
    let board = types.get("sign/Board").unwrap();
    let value = Value::from_json(&board, &json!({ "text": "a€", "row": 7 })).unwrap();

    let payload = encode(&board, &value, Encoding::XCDR1).unwrap();
    assert_eq!(payload[4..], [2, 0, 0, 0, b'a', 0, 0, 0, 0xac, 0x20, 0, 0, 7]);
    assert_eq!(decode(&board, &payload).unwrap(), value);

    // The form of DDS-XTypes, a byte count and UTF-16, is read too: recordings may have it.
    let standard = [0, 1, 0, 0, 4, 0, 0, 0, b'a', 0, 0xac, 0x20, 7];
    assert_eq!(decode(&board, &standard).unwrap(), value);
}

#[test]
fn calls_on_cyclone_dds_begin_with_the_caller() {
    let mut types = TypeRegistry::new();
    types.add_str("mill/srv/Grind.srv", "float64 kilos\nwstring who\n---\nuint8 done\n").unwrap();
    let request = types.get("mill/srv/Grind_Request").unwrap();
    let value = Value::from_json(&request, &json!({ "kilos": 2.5, "who": "eva" })).unwrap();
    let payload = encode(&request, &value, Encoding::XCDR1).unwrap();
    let (header, body) = payload.split_at(4);
    let caller = [7; 16];
    let with_caller = [header, &caller, body].concat();

    assert_eq!(decode(&request, &with_caller).unwrap(), value);
    assert_eq!(decode(&request, &payload).unwrap(), value);
}
