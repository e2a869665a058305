//! Import and export of tables: CSV, JSON, line protocol, Parquet, Arrow, MDF and Rerun files.
//!
//! Python programs in `tests/interop` write and read the binary formats with their own libraries.
//! `run` is the recording. An import's report counts new `rows`, `known` ones that the recording
//! already had, and `rejected` ones.

use std::fmt::Write;
use std::path::Path;

use serde_json::{Value, json};
use tidewire_tests::{CommandOutput, Peer, cli, query, text, tidewire, until};

/// What a Python program of `tests/interop` prints, a JSON value in each line.
fn run_peer(script: &str, mode: &str, path: &Path) -> Vec<Value> {
    Peer::run_python(script, &[mode, text(path)])
}

fn table_peer(mode: &str, path: &Path) -> Vec<Value> {
    run_peer("table_peer.py", mode, path)
}

/// Writes three files with two good rows each. The last has two bad rows, and the others one.
fn write_text_files(dir: &Path) {
    let tank = "Nordtank\n\n\
        Datum;Zeit;Level [m];Ort\n\
        01.05.2026;12:00;1.024,5;Öl\n\
        01.05.2026;12:01;zu hoch;Öl\n\
        15.05.2026;12:02;998,25;\n";
    let room = "{\"t\": \"2026-05-01T12:00:00Z\", \"air\": {\"co2\": 400}}\n\
        {\"t\": \"2026-05-01T12:01:00Z\", \"air\": \n\
        {\"t\": \"2026-05-01T12:02:00Z\", \"air\": {\"co2\": 410.5}, \"on\": true}\n";
    let wind = "wind,mast=a speed=4.5 1777636800\n\
        wind,mast=a speed=\n\
        wind,mast=b speed=5 1777636800\n\
        wind,mast=b speed=6";
    for (name, content) in [("tank.csv", tank), ("room.jsonl", room), ("wind.lp", wind)] {
        std::fs::write(dir.join(name), content).unwrap();
    }
}

/// One of the counts in an import's report, for each file.
fn counts(report: &Value, name: &str) -> Vec<u64> {
    report.as_array().unwrap().iter().map(|file| file[name].as_u64().unwrap()).collect()
}

#[test]
fn imports_of_every_format_are_idempotent() {
    let dir = tempfile::tempdir().unwrap();
    table_peer("write", dir.path());
    write_text_files(dir.path());
    let run = dir.path().join("run");
    let rejected = dir.path().join("rejected.csv");
    let files = ["pump.parquet", "pump.arrow", "pump.arrows", "tank.csv", "room.jsonl", "wind.lp"];
    let files = files.map(|name| dir.path().join(name));
    let mut command = vec!["import", "--json", "-d", text(&run), "--rejected", text(&rejected)];
    command.extend(files.iter().map(|file| text(file)));

    let report = cli(&command).fails(1).json();
    // The Arrow files have the same rows as the Parquet file, and go to the same table.
    assert_eq!(counts(&report, "rows"), [20, 0, 0, 2, 2, 2], "{report:#}");
    assert_eq!(counts(&report, "known"), [0, 20, 20, 0, 0, 0], "{report:#}");
    assert_eq!(counts(&report, "rejected"), [0, 0, 0, 1, 1, 2], "{report:#}");

    let again = cli(&command).fails(1).json();
    assert_eq!(counts(&again, "rows"), [0; 6], "{again:#}");
    assert_eq!(counts(&again, "known"), [20, 20, 20, 2, 2, 2], "{again:#}");
    assert_eq!(counts(&again, "rejected"), [0, 0, 0, 1, 1, 2], "{again:#}");

    let reasons = std::fs::read_to_string(&rejected).unwrap();
    assert_eq!(reasons.lines().count(), 5, "{reasons}");
    for part in [
        "tank.csv,5,\"`zu hoch` in column `Level [m]` is not a number",
        "room.jsonl,2,",
        "wind.lp,2,",
        "it has no time",
    ] {
        assert!(reasons.contains(part), "{part} is not in:\n{reasons}");
    }

    assert_eq!(
        query(&run, "SELECT time, \"Level\", \"Ort\" FROM tank ORDER BY time"),
        json!([
            {"time": "2026-05-01T12:00:00.000000000Z", "Level": 1024.5, "Ort": "Öl"},
            {"time": "2026-05-15T12:02:00.000000000Z", "Level": 998.25, "Ort": null},
        ])
    );

    let sql = "SELECT site, count(*) AS n, count(level) AS levels, max(turns) AS turns, \
               max(\"engine.speed\") AS speed, max(last) AS last \
               FROM pump GROUP BY site ORDER BY site";
    assert_eq!(
        query(&run, sql),
        json!([
            {"site": "bergen", "n": 10, "levels": 9, "turns": (1_u64 << 60) + 19, "speed": 19, "last": "[9, 10]"},
            {"site": "oslo", "n": 10, "levels": 10, "turns": (1_u64 << 60) + 18, "speed": 18, "last": "[8, 9]"},
        ])
    );

    let sql = "SELECT sum(\"air.co2\") AS co2, count(\"on\") AS told FROM room";
    assert_eq!(query(&run, sql), json!([{"co2": 810.5, "told": 1}]));
}

fn has_rows(recording: &Path, table: &str) -> bool {
    let Ok(reader) = tidewire_store::StoreReader::open(recording) else { return false };
    let name = tidewire_store::TableName::new(table);
    let view = reader.tables().view(&name, &(i64::MIN..=i64::MAX));
    matches!(view, Ok(Some(view)) if !view.is_empty())
}

#[test]
fn a_killed_import_is_completed_by_the_next_one() {
    const ROWS: usize = 200_000;
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("scan.csv");
    let run = dir.path().join("run");
    // A lidar has many rows for each time.
    let mut table = "time,azimuth,distance\n".to_owned();
    for row in 0..ROWS {
        writeln!(table, "{},{},{}", 1_777_636_800 + row / 1000, row % 1000, row % 77).unwrap();
    }
    std::fs::write(&file, table).unwrap();

    let command = ["import", text(&file), "-d", text(&run), "--json"];
    let mut child = tidewire(&command).stdout(std::process::Stdio::null()).spawn().unwrap();
    until("some rows are there", || has_rows(&run, "scan"));
    child.kill().unwrap();
    child.wait().unwrap();
    let report = cli(&command).succeeds().json();

    let count = |name: &str| report[0][name].as_u64().unwrap() as usize;
    assert!(count("known") > 0, "{report}");
    assert_eq!(count("rows") + count("known"), ROWS);
    let sql = "SELECT count(*) AS n, sum(azimuth) AS azimuth, max(time) AS last FROM scan";
    let azimuth = (0..ROWS).map(|row| row % 1000).sum::<usize>() as f64;
    assert_eq!(
        query(&run, sql),
        json!([{"n": ROWS, "azimuth": azimuth, "last": "2026-05-01T12:03:19.000000000Z"}])
    );
}

#[test]
fn tables_round_trip_through_export_and_import() {
    let dir = tempfile::tempdir().unwrap();
    let lines = dir.path().join("all.lp");
    let run = dir.path().join("run");
    std::fs::write(
        &lines,
        "pump,site=oslo,unit=a\\ 1 flow=1.5,turns=9007199254740993i,on=true,note=\"say \\\"no\\\", or\" 1777636800000000001\n\
         pump,site=oslo flow=-0.25 1777636801000000000\n\
         pump,site=bergen flow=1e300,note=\"=1+1\" 1777636800000000001\n\
         other v=1 1777636800000000000\n",
    )
    .unwrap();
    cli(&["import", text(&lines), "-d", text(&run)]).succeeds();
    let sql = "SELECT * FROM pump ORDER BY time, site";
    let original = query(&run, sql);
    assert_eq!(original.as_array().unwrap().len(), 3);

    for extension in ["parquet", "arrow", "csv", "jsonl", "lp"] {
        let file = dir.path().join(format!("pump.{extension}"));
        let copy = dir.path().join(extension);
        let report =
            cli(&["export", "-d", text(&run), "-o", text(&file), "--table", "pump", "--json"]);
        assert_eq!(report.succeeds().json()["files"][0]["rows"], 3);
        if matches!(extension, "parquet" | "arrow") {
            let rows = table_peer("read", &file);
            assert_eq!(rows.len(), 3);
            assert_eq!(rows[2]["time"], 1_777_636_801_000_000_000_i64, "{rows:?}");
            assert_eq!(rows[2]["flow"], json!(-0.25));
            assert_eq!(rows[2]["site"], "oslo");
        }

        let mut command = vec!["import", text(&file), "-d", text(&copy)];
        // These formats do not say which columns are tags.
        if matches!(extension, "csv" | "jsonl") {
            command.extend(["--tag", "site", "--tag", "unit"]);
        }
        cli(&command).succeeds();
        assert_eq!(query(&copy, sql), original, "{extension}");
        let show = "SHOW TAG KEYS FROM pump";
        let tags = cli(&["query", "-d", text(&copy), "--influxql", show, "--format", "csv"]);
        assert_eq!(tags.succeeds().out, "tagKey\nsite\nunit\n", "{extension}");
    }

    // One file takes one table, a folder takes all.
    let one = dir.path().join("one.csv");
    let all = dir.path().join("all");
    cli(&["export", "-d", text(&run), "-o", text(&one)]).fails_with(1, &["--table", "other, pump"]);
    cli(&["export", "-d", text(&run), "-o", text(&all), "--format", "csv"]).succeeds();
    assert_eq!(std::fs::read_dir(&all).unwrap().count(), 2);
    cli(&["export", "-d", text(&run), "-o", text(&one), "--sql", "SELECT v FROM other"]).succeeds();
    assert_eq!(std::fs::read_to_string(&one).unwrap(), "v\n1\n");
}

#[test]
fn a_file_is_queried_through_a_cached_recording() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tank.csv");
    std::fs::write(&file, "time,level\n2026-05-01T12:00:00Z,1\n2026-05-01T12:00:10Z,2\n").unwrap();
    let run_query = || {
        let mut command =
            tidewire(&["query", "-d", text(&file), "SELECT sum(level) AS s FROM tank", "--json"]);
        CommandOutput::of(command.env("XDG_CACHE_HOME", dir.path().join("cache")))
    };

    let first = run_query().succeeds();
    assert_eq!(first.json(), json!([{"s": 3.0}]));
    assert!(first.err.contains("is kept in"), "{}", first.err);

    let second = run_query().succeeds();
    assert_eq!(second.json(), json!([{"s": 3.0}]));
    assert!(!second.err.contains("is kept in"), "{}", second.err);

    // Another content is another recording.
    std::fs::write(&file, "time,level\n2026-05-01T12:00:00Z,1\n2026-05-01T12:00:10Z,20\n").unwrap();
    assert_eq!(run_query().succeeds().json(), json!([{"s": 21.0}]));
}

#[test]
fn a_bad_file_or_row_does_not_affect_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let mut table = "time,level,anomaly\n".to_owned();
    for minute in 0..60 {
        writeln!(table, "2026-05-01T10:{minute:02}:00Z,{},0", minute % 7).unwrap();
    }
    std::fs::write(path("a.csv"), &table).unwrap();
    std::fs::write(path("b.csv"), "").unwrap();
    std::fs::write(path("c.csv"), table.replace("10:30:00Z,2", "10:30:00Z,high")).unwrap();

    // The first file is good, the second is empty, and the third has one bad row.
    let run = path("run");
    let files = ["a.csv", "b.csv", "c.csv"].map(path);
    let files = files.each_ref().map(|file| text(file));
    let report = cli(&[&["import", "-d", text(&run), "--json"], &files[..]].concat());
    let report = report.fails_with(1, &["b.csv", "the file is empty"]).json();
    assert_eq!(report[0]["rows"], 60, "{report}");
    assert_eq!(report[2]["rows"], 59, "{report}");
    assert!(report[1]["error"].as_str().unwrap().contains("the file is empty"), "{report}");

    // The other commands that read files skip the bad row, too. They take `anomaly` for a label.
    let complaint = "`high` in column `level` is not a number";
    cli(&["detect", files[2]]).succeeds().stderr_contains(&["1 row rejected", complaint]);
    let forecasts =
        cli(&["forecast", files[2], "--json"]).succeeds().stderr_contains(&[complaint]).json();
    assert_eq!(forecasts.as_array().unwrap().len(), 1, "a label is not forecast: {forecasts}");
    let model = path("a.twm");
    let train = ["train", "-d", text(&run), "--topic", "a", "--kind", "pca", "-o", text(&model)];
    let trained = cli(&[&train[..], &["--json"]].concat()).succeeds().json();
    assert_eq!(trained["model"]["fields"], json!(["level"]), "{trained}");

    let rules = path("rules.yaml");
    std::fs::write(&rules, "rules: [{table: c, field: level, range: {max: 9}}]").unwrap();
    std::fs::write(path("c.csv"), "time,level\n2026-05-01,1\n2026-05-02,1,2\n").unwrap();
    let test = ["rules", "test", text(&rules), files[2]];
    cli(&[&test[..], &["--time", "nothing"]].concat()).fails_with(1, &["cannot be read"]);
}

#[test]
fn an_export_has_the_format_of_its_extension() {
    use std::os::unix::fs::PermissionsExt;
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let tank = path("tank.csv");
    let json = path("tank.json");
    std::fs::write(&tank, "time,level\n1970-01-01T00:00:00.05Z,1\n1970-01-01T00:00:01Z,2\n")
        .unwrap();
    let run = path("run");
    cli(&["import", text(&tank), "-d", text(&run)]).succeeds();

    for name in ["tank.txt", "tank.xlsx"] {
        let file = path(name);
        cli(&["export", "-d", text(&run), "-o", text(&file)])
            .fails_with(1, &[".mcap", ".json", ".lp"]);
        assert!(!file.exists());
    }

    // A new file gets the usual permissions, and a replaced one keeps its own.
    let mode = |file: &Path| file.metadata().unwrap().permissions().mode() & 0o777;
    for expected in [mode(&tank), 0o640] {
        cli(&["export", "-d", text(&run), "-o", text(&json)]).succeeds();
        assert_eq!(mode(&json), expected);
        std::fs::set_permissions(&json, PermissionsExt::from_mode(0o640)).unwrap();
    }
    let list: Value = serde_json::from_slice(&std::fs::read(&json).unwrap()).unwrap();
    assert_eq!(list[1]["level"].as_f64(), Some(2.0));

    // Times in 1970 come back as they were.
    let stored = query(&run, "SELECT * FROM tank ORDER BY time");
    for extension in ["json", "lp"] {
        let file = path(&format!("tank.{extension}"));
        let copy = path(extension);
        cli(&["export", "-d", text(&run), "-o", text(&file)]).succeeds();
        cli(&["import", text(&file), "-d", text(&copy)]).succeeds();
        assert_eq!(query(&copy, "SELECT * FROM tank ORDER BY time"), stored, "{extension}");
    }
}

#[test]
fn an_export_as_line_protocol_says_that_it_names_no_database() {
    let dir = tempfile::tempdir().unwrap();
    let [lines, run, out] = ["pump.lp", "run", "out"].map(|name| dir.path().join(name));
    std::fs::write(&lines, "pump flow=1 1777615200\n").unwrap();
    cli(&["import", text(&lines), "-d", text(&run), "--db", "plant"]).succeeds();

    cli(&["export", "-d", text(&run), "-o", text(&out), "--format", "lp"])
        .succeeds()
        .stderr_contains(&["names no database", "say only `pump`"]);
}

/// Compares a table with the rows that asammdf reads from its channel group.
fn assert_same_channels(run: &Path, table: &str, expected: &Value) {
    let sql = format!("SELECT *, CAST(time AS BIGINT) AS ns FROM {table} ORDER BY time");
    let ours = query(run, &sql);

    assert_eq!(ours.as_array().unwrap().len(), 40);
    for (ours, theirs) in ours.as_array().unwrap().iter().zip(expected.as_array().unwrap()) {
        for (channel, value) in theirs.as_object().unwrap() {
            let our_value = &ours[if channel == "time" { "ns" } else { channel }];
            let is_same =
                our_value == value || our_value.is_f64() && our_value.as_f64() == value.as_f64();
            assert!(is_same, "{table}, {channel}: {ours} beside {theirs}");
        }
    }
}

#[test]
fn measurements_in_mdf_have_the_values_that_asammdf_reads() {
    let dir = tempfile::tempdir().unwrap();
    run_peer("mdf_peer.py", "write", dir.path());
    let run = dir.path().join("run");

    for name in ["plain", "deflated", "transposed", "logger"] {
        let file = dir.path().join(format!("{name}.mf4"));
        for (rows, known) in [(80, 0), (0, 80)] {
            let report =
                cli(&["import", text(&file), "-d", text(&run), "--json"]).succeeds().json();
            assert_eq!(report[0]["rows"], json!(rows));
            assert_eq!(report[0]["known"], json!(known));
        }

        // The peer prints the name and the rows of each channel group.
        for group in run_peer("mdf_peer.py", "read", &file) {
            let table = format!("{name}_{}", group[0].as_str().unwrap());
            assert_same_channels(&run, &table, &group[1]);
        }
    }
}

#[test]
fn a_truncated_mdf_file_and_wrong_options_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    run_peer("mdf_peer.py", "write", dir.path());
    let file = dir.path().join("logger.mf4");
    let run = dir.path().join("run");
    let import = |more: &[&str]| cli(&[&["import", text(&file), "-d", text(&run)], more].concat());

    let mut bytes = std::fs::read(&file).unwrap();
    // The logger is switched off within its last record.
    bytes.truncate(bytes.len() - 2);
    std::fs::write(&file, &bytes).unwrap();
    assert!(import(&[]).succeeds().stderr_contains(&["did not finish"]).out.contains("79 rows"));
    import(&["--time-format", "ms"]).fails_with(1, &["would be duplicated"]);
    import(&["--tag", "colour"]).fails_with(1, &["no column `colour`", "`tilt`"]);

    // The link to the next data group, after the block's header of 24 bytes, is made a cycle.
    let group = bytes.windows(4).position(|bytes| bytes == b"##DG").unwrap();
    bytes[group + 24..group + 32].copy_from_slice(&(group as u64).to_le_bytes());
    std::fs::write(&file, &bytes).unwrap();
    import(&[]).fails_with(1, &["logger.mf4", &format!("byte {group}")]);
}

#[test]
fn rerun_files_are_imported_and_exported() {
    let dir = tempfile::tempdir().unwrap();
    let [file, run, out] = ["robot.rrd", "run", "out.rrd"].map(|name| dir.path().join(name));
    run_peer("rerun_peer.py", "write", &file);
    let import = |file: &Path| cli(&["import", text(file), "-d", text(&run)]);

    import(&file).succeeds().stderr_contains(&[
        "`stamp`",
        "static",
        "4 KiB",
        "`buffer` of /camera",
    ]);
    assert!(import(&file).succeeds().out.contains(": 0 rows"));

    let sql = r#"SELECT entity, frame, scalars, "translation[0]" AS x, text FROM robot
                 WHERE time = '2026-05-01T12:00:03Z' AND entity IN ('/arm/hand', '/arm/speed', '/log') ORDER BY entity"#;
    let rows = query(&run, sql);
    let cells = |name: &str| Value::from_iter((0..3).map(|row| rows[row][name].clone()));
    assert_eq!(cells("entity"), json!(["/arm/hand", "/arm/speed", "/log"]));
    assert_eq!(cells("frame"), json!([103, 103, 103]));
    assert_eq!(cells("scalars"), json!([null, 0.75, null]));
    assert_eq!(cells("x"), json!([3.0, null, null]));
    assert_eq!(cells("text"), json!([null, null, "Öl is low"]));

    let sql = r#"SELECT max("TextLog.text") AS a, max("TextDocument.text") AS b,
                 count(scalars_list) AS c FROM robot"#;
    assert_eq!(query(&run, sql), json!([{"a": "short", "b": "long", "c": 1}]));

    // With another timeline as the time, frame 103 becomes second 103.
    cli(&["import", text(&file), "-d", text(&run), "--table", "steps", "--time", "frame"])
        .succeeds();
    let sql =
        "SELECT scalars FROM steps WHERE time = '1970-01-01T00:01:43Z' AND entity = '/arm/speed'";
    assert_eq!(query(&run, sql), json!([{"scalars": 0.75}]));

    let bytes = std::fs::read(&file).unwrap();
    std::fs::write(&file, &bytes[..bytes.len() / 2]).unwrap();
    import(&file).fails_with(1, &["it ends within a chunk"]);

    // An export has every point, even where there are more in a second than a viewer gets.
    let lines =
        (0..1000).map(|row| format!("fan speed={row} {}\n", 1_777_636_800_000_000_000_i64 + row));
    let fan = dir.path().join("fan.lp");
    std::fs::write(&fan, lines.collect::<String>()).unwrap();
    import(&fan).succeeds();
    cli(&["export", "-d", text(&run), "-o", text(&out), "--table", "fan"]).succeeds();
    let points = run_peer("rerun_peer.py", "read", &out);
    let entity = &points[0][0];
    let point = |row| json!([entity, 1_777_636_800_000_000_000_i64 + row, row as f64]);
    assert_eq!(points, (0..1000).map(point).collect::<Vec<_>>());
    assert!(points[0][0].as_str().unwrap().ends_with("fan/speed"), "{}", points[0]);
}
