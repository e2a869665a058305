//! All commands read a file alike, and its readings keep their meaning: their machine, their unit
//! and their validity.

use std::path::{Path, PathBuf};

use serde_json::json;
use tidewire_tests::{cli, query, scratch, text};

fn write(dir: &Path, name: &str, content: &str) -> PathBuf {
    let path = dir.join(name);
    std::fs::write(&path, content).unwrap();
    path
}

/// Imports a file into the table `t` of the recording beside it.
fn import(file: &Path, options: &[&str]) -> tidewire_tests::CommandOutput {
    let run = file.with_file_name("run");
    cli(&[&["import", text(file), "-d", text(&run), "--table", "t"], options].concat())
}

#[test]
fn the_machines_of_a_file_are_the_same_for_an_import_and_a_query() {
    let dir = scratch();
    let lines = (0..200).map(|row| {
        let (hour, meter) = (row / 2, row % 2);
        format!("{},m{meter},{}\n", 1_790_000_000 + hour * 3600, meter * 5000 + hour)
    });
    let file = write(dir.path(), "t.csv", &format!("time,meter,kwh\n{}", String::from_iter(lines)));
    let growth = "SELECT increase(kwh) AS kwh FROM t";

    import(&file, &[]).succeeds();

    assert_eq!(query(&dir.path().join("run"), growth), json!([{"kwh": 198.0}]));
    assert_eq!(query(&file, growth), json!([{"kwh": 198.0}]));
}

#[test]
fn a_unit_stays_with_its_field() {
    let dir = scratch();
    let run = dir.path().join("run");
    let file = |name: &str, unit: &str, row: &str| {
        write(dir.path(), name, &format!("time,Power ({unit})\n{row}\n"))
    };

    import(&file("a.csv", "kW", "2026-05-01T08:00:00Z,1.5"), &[]).succeeds();
    import(&file("b.csv", "W", "2026-05-02T08:00:00Z,2500"), &[]).succeeds();
    import(&file("c.csv", "bar", "2026-05-03T08:00:00Z,7"), &[]).fails_with(1, &["bar", "kW"]);

    assert_eq!(query(&run, r#"SELECT sum("Power") AS kw FROM t"#), json!([{"kw": 4.0}]));
    assert!(cli(&["info", "-d", text(&run)]).succeeds().out.contains("kW"));
    let exported = dir.path().join("all.csv");
    cli(&["export", "-d", text(&run), "-o", text(&exported), "--topic", "t"]).succeeds();
    assert!(std::fs::read_to_string(exported).unwrap().starts_with("time,Power [kW]"));
}

#[test]
fn an_option_chooses_the_line_of_the_header() {
    let dir = scratch();
    let content = "time,A1,A2\ntime,volts,amperes\n2026-05-01T08:00:00Z,231.5,2.5\n";
    let file = write(dir.path(), "t.csv", content);
    let row = |options: &[&str]| {
        let command = ["query", "-d", text(&file), "--json", "SELECT * EXCLUDE (time) FROM t"];
        cli(&[&command, options].concat()).succeeds().json()
    };

    assert_eq!(row(&["--header", "1"]), json!([{"A1": 231.5, "A2": 2.5}]));
    assert_eq!(row(&["--header", "2"]), json!([{"volts": 231.5, "amperes": 2.5}]));
    import(&file, &["--header", "3"]).fails_with(1, &["--header"]);
}

#[test]
fn json_may_wrap_its_rows_in_an_object() {
    let dir = scratch();
    let content = r#"{"meta": {"pages": [1]}, "data": [
        {"time": "2026-05-01T08:00:00Z", "bar": 1.5}, {"time": "2026-05-01T09:00:00Z", "bar": 2.5}
    ], "next": null}"#;
    let file = write(dir.path(), "t.json", content);

    assert_eq!(query(&file, "SELECT sum(bar) AS bar FROM t"), json!([{"bar": 4.0}]));
}

#[test]
fn invalid_values_of_wincc_are_no_readings() {
    let dir = scratch();
    let content = "VarName;TimeString;VarValue;Validity\n\
                   Oven;19.03.2026 10:00:00;180,5;1\n\
                   Oven;19.03.2026 10:01:00;0;0\n";
    let file = write(dir.path(), "t.csv", content);

    assert_eq!(query(&file, r#"SELECT min("VarValue") AS low FROM t"#), json!([{"low": 180.5}]));
}
