//! The output formats of `query`, and how a topic appears in it as a table.

use serde_json::json;
use tidewire_tests::{CommandOutput, Recording, cli, scratch, text};
use tidewire_types::event::{Health, Log};

use super::{make_recording, shell_command};

#[test]
fn the_formats_of_a_query_agree() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let sql = "SELECT time, point, celsius FROM \"plant/temperature\" ORDER BY time";
    let run =
        |format: &str| cli(&["query", "-d", text(&recording), "--format", format, sql]).succeeds();

    let rows = run("json").json();
    let rows = rows.as_array().unwrap();
    assert_eq!(rows.len(), 10);
    assert_eq!(rows[0]["point"], "plant/a, \"b\"");
    assert_eq!(rows[9]["celsius"], 29.0);

    // CSV and the table have the same rows as JSON.
    let csv = run("csv").out;
    let mut lines = csv.lines();
    assert_eq!(lines.next(), Some("time,point,celsius"));
    let table = run("table").out;
    for (row, line) in rows.iter().zip(lines) {
        // Times are written the same way everywhere.
        let time = row["time"].as_str().unwrap();
        assert!(line.starts_with(&format!("{time},")), "{time} and {line}");
        let point = row["point"].as_str().unwrap();
        let quoted = if point.contains('"') { "\"plant/a, \"\"b\"\"\"" } else { point };
        assert!(line.contains(&format!(",{quoted},")), "{line}");
        let celsius = row["celsius"].as_f64().unwrap();
        assert_eq!(line.rsplit(',').next().unwrap().parse::<f64>().unwrap(), celsius);
        assert!(table.contains(time) && table.contains(point), "{row}: {table}");
    }
    assert_eq!(csv.lines().count(), 11);

    let json = cli(&["query", "-d", text(&recording), "--json", sql]).succeeds().json();
    assert_eq!(json.as_array(), Some(rows));

    let none =
        cli(&["query", "-d", text(&recording), "--json", "SELECT * FROM vibration WHERE x < -1"]);
    assert_eq!(none.succeeds().json(), json!([]));

    let tables =
        cli(&["query", "-d", text(&recording), "--format", "csv", "SHOW TABLES"]).succeeds().out;
    assert!(tables.contains("vibration") && tables.contains("plant/temperature"), "{tables}");

    // The statement may come from a pipe.
    let line = format!(
        "echo 'SELECT max(x) AS top FROM vibration' | tidewire query -d '{}' -f csv -",
        text(&recording)
    );
    let out = CommandOutput::of(&mut shell_command(&line)).succeeds().out;
    assert_eq!(out.lines().collect::<Vec<_>>(), ["top", "99"]);

    // A reader that goes away early is no failure.
    let line =
        format!("tidewire query -d '{}' 'SELECT * FROM vibration' | head -n 1", text(&recording));
    CommandOutput::of(&mut shell_command(&line)).succeeds();
}

#[test]
fn a_topic_is_a_table_of_the_same_name_with_time_point_and_its_fields() {
    let dir = scratch();
    let path = dir.path().join("recording");
    let store = Recording::open(&path);
    Recording::append(&store, "site/log", 3, 1_000, |i| Log {
        point: "plant".into(),
        text: format!("line {i}"),
        ..Log::default()
    });
    Recording::append(&store, "health", 2, 1_000, |_| Health {
        point: "plant".into(),
        ..Health::default()
    });
    store.close().unwrap();

    let sql = "SELECT text FROM \"site/log\" ORDER BY time";
    let rows = cli(&["query", "-d", text(&path), "--json", sql]).succeeds().json();
    assert_eq!(rows, json!([{"text": "line 0"}, {"text": "line 1"}, {"text": "line 2"}]));

    let columns =
        cli(&["query", "-d", text(&path), "--format", "csv", "SELECT * FROM health LIMIT 1"]);
    let header = columns.succeeds().out.lines().next().unwrap_or_default().to_owned();
    assert!(header.starts_with("time,point,"), "{header}");
}
