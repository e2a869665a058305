//! How the columns of a CSV file become the members of a generated or an existing type.
//!
//! The tests use the player's [`Preview`], which needs no bus.

use tidewire_idl::{TypeRegistry, Value};
use tidewire_sim::csv::{Options, Preview};

/// Previews the first three rows of `text`, with `silo::Level` as the only known type.
fn preview(text: &str, options: Options) -> Result<Preview, String> {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("a.csv");
    std::fs::write(&file, text).unwrap();
    let mut registry = TypeRegistry::new();
    let idl =
        "module silo { struct Level { @key string<63> point; double level; string state; }; };";
    registry.add_str("silo.idl", idl).unwrap();
    let options = Options { file, ..options };
    Preview::new(&options, &registry, 3).map_err(|error| error.to_string())
}

/// The name and the IDL type of each member.
fn members(preview: &Preview) -> Vec<(&str, &str)> {
    preview.members.iter().map(|shown| (shown.member.as_str(), shown.kind)).collect()
}

#[test]
fn every_header_becomes_a_member() {
    let text = "time;Füllhöhe [m];Füllhöhe [m];default;温度;accel x (m/s²);open;state\n\
                2023-05-17;1,5;2;3;4;5;true;idle\n";

    let preview = preview(text, Options::default()).unwrap();

    assert_eq!(
        members(&preview),
        [
            ("point", "string"),
            ("fuellhoehe_m", "double"),
            ("fuellhoehe_m_2", "double"),
            ("default", "double"),
            ("column_4", "double"),
            ("accel_x_m_s2", "double"),
            ("open", "boolean"),
            ("state", "string"),
        ]
    );
    let (time, row) = &preview.first[0];
    assert_eq!(*time, 1_684_281_600_000_000_000);
    assert_eq!(row.get("fuellhoehe_m"), Some(&Value::F64(1.5)));
    assert_eq!(row.get("open"), Some(&Value::Bool(true)));
    assert_eq!(row.get("state"), Some(&Value::String("idle".into())));
}

#[test]
fn a_column_called_point_is_the_key() {
    let text = "time,point,a\n2023-05-17,silo 7,1\n2023-05-17,silo 8,2\n";

    let preview = preview(text, Options::default()).unwrap();

    assert_eq!(members(&preview), [("point", "string"), ("a", "double")]);

    let points: Vec<_> = preview.first.iter().map(|(_, row)| row.get("point").cloned()).collect();
    assert_eq!(points, ["silo 7", "silo 8"].map(|name| Some(Value::String(name.into()))));
}

#[test]
fn units_and_text_fit_a_type_that_is_there() {
    let level_options = || Options { type_name: "silo::Level".into(), ..Options::default() };
    let shown = preview("time,Level [m],State\n2023-05-17,1.5,7\n", level_options()).unwrap();
    let (_, row) = &shown.first[0];
    assert_eq!(row.get("level"), Some(&Value::F64(1.5)));
    assert_eq!(row.get("state"), Some(&Value::String("7".into())), "a number fits a string member");

    let error = preview("time,Level,State\n2023-05-17,high,7\n", level_options()).unwrap_err();
    assert!(error.contains("`Level` holds text"), "{error}");
}

#[test]
fn a_new_type_has_the_name_that_is_given() {
    let dir = tempfile::tempdir().unwrap();
    let idl = dir.path().join("tank.idl");
    let tank_options =
        |idl_out| Options { type_name: "port::a::Tank".into(), idl_out, ..Options::default() };
    let text = "time,level\n2023-05-17,1.5\n";

    // Unless the user asks for an IDL file, an unknown name is most likely a typo.
    let error = preview(text, tank_options(None)).unwrap_err();
    assert!(error.contains("port::a::Tank"), "{error}");

    preview(text, tank_options(Some(idl.clone()))).unwrap();
    let mut registry = TypeRegistry::new();
    registry.add_file(&idl).unwrap();
    assert_eq!(registry.names(), ["port::a::Tank"]);
}
