//! Files of exchanges, loggers and historians are imported as pandas reads them when it is told
//! their format.
//!
//! `tests/interop/logger_peer.py` writes the files. For each it prints the `options` of the import,
//! a `note` that the report must have, and an `sql` query with its expected `rows`.

use serde_json::{Value, json};
use tidewire_tests::{Peer, cli, query, text};

#[test]
fn times_states_and_decimals_equal_those_of_pandas() {
    let dir = tempfile::tempdir().unwrap();
    let cases = Peer::run_python("logger_peer.py", &["write", text(dir.path())]);
    assert_eq!(cases.len(), 20);

    for (index, case) in cases.iter().enumerate() {
        let string = |name: &str| case[name].as_str().unwrap();
        let file = dir.path().join(string("file"));
        let run = dir.path().join(format!("run{index}"));
        let mut command = vec!["import", text(&file), "-d", text(&run), "--table", "t", "--json"];
        command.extend(case["options"].as_array().unwrap().iter().filter_map(Value::as_str));

        let report = cli(&command).succeeds().json().to_string();

        assert!(report.contains(string("note")), "{report}");
        assert!(!report.contains("comes twice"), "{report}");
        assert_eq!(query(&run, string("sql")), case["rows"], "{command:?}");
    }
}

#[test]
fn the_next_file_of_a_feed_is_read_as_its_table_has_it() {
    let dir = tempfile::tempdir().unwrap();
    let run = dir.path().join("run");
    let import = |table: &str, content: &str, options: &[&str]| {
        let file = dir.path().join("feed.csv");
        std::fs::write(&file, content).unwrap();
        cli(&[&["import", text(&file), "-d", text(&run), "--table", table], options].concat())
    };

    // A decimal column stays exact without the option.
    import("a", "time,p\n2026-05-01,0.10\n", &["--exact", "p"]).succeeds();
    import("a", "time,p\n2026-05-02,12345678901234567.89\n2026-05-03,1e60\n", &[])
        .fails_with(1, &["`1e60`", "38 digits"]);
    assert_eq!(query(&run, "SELECT sum(p) AS p FROM a"), json!([{"p": "12345678901234567.99"}]));

    // Tag names that are a field stay one, and a file of states alone leaves `value` to the
    // numbers.
    import("b", "time,tag,value\n2026-05-01,x,Running\n", &["--text", "tag"]).succeeds();
    import("b", "time,tag,value\n2026-05-02,y,1.5\n", &[]).succeeds();
    assert_eq!(
        query(&run, "SELECT tag, value, value_text FROM b ORDER BY time"),
        json!([
            {"tag": "x", "value": null, "value_text": "Running"},
            {"tag": "y", "value": 1.5, "value_text": null},
        ])
    );
}
