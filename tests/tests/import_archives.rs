//! Import of compressed files, archives, workbooks and decimals, compared with pandas, openpyxl and
//! pyarrow.
//!
//! `tests/interop/archive_peer.py` writes the files, and prints what those packages read from them.
//! A wrapping is a compression or an archive around a file.

use std::path::Path;

use serde_json::{Value, json};
use tidewire_tests::{CommandOutput, Peer, binary, query, text, tidewire};

/// The number of rows in the table `tank`, which every wrapping holds.
const TANK_ROWS: u64 = 3000;

/// A folder with the files that `archive_peer.py` writes, in which commands run.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn dir(&self) -> &Path {
        self.0.path()
    }

    /// Has the peer write the files of a kind, and returns what it prints.
    fn write_with_peer(&self, kind: &str) -> Vec<Value> {
        Peer::run_python("archive_peer.py", &[kind, text(self.dir())])
    }

    /// Runs `tidewire` with the space-separated arguments in `line`.
    fn run(&self, line: &str) -> CommandOutput {
        self.run_with(&line.split(' ').collect::<Vec<_>>())
    }

    fn run_with(&self, args: &[&str]) -> CommandOutput {
        let cache = self.dir().join("cache");
        CommandOutput::of(tidewire(args).current_dir(self.dir()).env("XDG_CACHE_HOME", cache))
    }

    fn query(&self, recording: &str, sql: &str) -> Value {
        query(&self.dir().join(recording), sql)
    }

    /// Asserts that the import of a file fails, and that its JSON names the file and has these
    /// words.
    fn assert_refused(&self, file: &str, words: &str) {
        let report = self.run(&format!("import {file} -d refused --json")).fails(1).json();
        let error = report[0]["error"].as_str().unwrap_or_default();
        assert!(error.contains(words) && error.contains(file), "{file}: {report}");
        assert!(!error.contains("/proc/"), "{error}");
    }
}

/// Sums a field over all the files in an import's report.
fn total(report: &Value, field: &str) -> u64 {
    report.as_array().unwrap().iter().map(|part| part[field].as_u64().unwrap()).sum()
}

#[test]
fn every_wrapping_gives_what_pandas_reads_and_doubles_nothing() {
    let files = Files::new();
    let expected = files.write_with_peer("wrapped");
    let all_rows = "SELECT time, level, note FROM tank ORDER BY time";

    for (index, expected) in expected.iter().enumerate() {
        files
            .run(&format!("import {} -d run{index}", expected["file"].as_str().unwrap()))
            .succeeds();
        assert!(
            files.query(&format!("run{index}"), all_rows) == expected["rows"],
            "{}",
            expected["file"]
        );
    }

    // These hold the same table eleven times, so they add nothing to the first recording.
    let others = "tank.csv tank.zst tank.parquet.gz tank.json tank.lp tank.tsv tank.xlsx \
                  nested.zip mixed.zip";
    let report = files.run(&format!("import {others} -d run0 --json")).succeeds().json();
    assert_eq!(total(&report, "rows"), 0, "{report:#}");
    assert_eq!(total(&report, "known"), 11 * TANK_ROWS, "{report:#}");
    assert_eq!(report[7]["file"], "nested.zip/a.zip/../../tank.csv");

    // An archive of several files fills one table, and a second import adds nothing.
    for new_rows in [TANK_ROWS, 0] {
        let report = files.run("import days.zip -d days --table tank --json").succeeds().json();
        assert_eq!(total(&report, "rows"), new_rows, "{report:#}");
        assert_eq!(report[0]["skipped"].as_array().unwrap().len(), 5, "{report:#}");
        assert!(files.query("days", all_rows) == expected[0]["rows"]);
    }

    // A wrapped file can be queried without an import.
    for file in ["tank.zip", "tank.xlsx", "tank.parquet.gz"] {
        let count = ["query", "-d", file, "--json", "SELECT count(*) AS n FROM tank"];
        assert_eq!(files.run_with(&count).succeeds().json(), json!([{"n": TANK_ROWS}]));
    }

    check_faulty_archives(&files);
}

fn check_faulty_archives(files: &Files) {
    let partly = files.run("import partly.zip -d partly");
    assert!(partly.fails_with(1, &["partly.zip/a.csv", "day-first"]).out.contains("3,000 rows"));

    files.assert_refused("beside.zip", "this archive has no data; skipped beside.zip/README.txt");
    files.assert_refused("empty.zip", "this archive has no data");
    files.assert_refused("bzip2.zip", "compressed with Bzip2");
    files.assert_refused("encrypted.zip", "it is encrypted");
    files.assert_refused("flipped.zip", "checksum");
}

#[test]
fn workbooks_give_what_openpyxl_reads() {
    let files = Files::new();

    for expected in files.write_with_peer("workbooks") {
        let name = expected["name"].as_str().unwrap();
        files.run(&format!("import {name}.xlsx -d run")).succeeds().stderr_contains(&["E11"]);
        let rows = files.query("run", &format!("SELECT * FROM \"{name}\" ORDER BY time"));
        let with_float_numbers =
            |cell: &Value| cell.as_f64().map_or_else(|| cell.clone(), Value::from);
        let columns = ["time", "Level", "Twice", "Code", "On", "Note"];
        assert_eq!(rows.as_array().unwrap().len(), 40);
        for (row, expected) in
            rows.as_array().unwrap().iter().zip(expected["rows"].as_array().unwrap())
        {
            let expected: Vec<Value> =
                expected.as_array().unwrap().iter().map(with_float_numbers).collect();
            assert_eq!(
                columns.map(|column| with_float_numbers(&row[column]))[..],
                expected,
                "{name}"
            );
        }
    }

    check_workbook_with_several_sheets(&files);
    check_durations_and_times(&files);

    files.run("init mac.xlsx").succeeds();
    files.run("check mac.yaml").succeeds();
    files.run("init plant.xlsx").fails_with(1, &["tidewire import"]);
}

fn check_workbook_with_several_sheets(files: &Files) {
    let import = files.run("import plant.xlsx -d run").succeeds();
    import.stderr_contains(&["skipped plant.xlsx[Sheet]", "[Old]: it is hidden", "no results"]);
    assert_eq!(
        files.query("run", r#"SELECT time, flow, runtime FROM "plant_South" WHERE flow > 2"#),
        json!([{"time": "2026-05-14T02:00:00.000000000Z", "flow": 2.1, "runtime": 108_000.0}])
    );

    let report = files.run("import plant.xlsx -d run --sheet north --json").succeeds().json();
    assert_eq!(total(&report, "rows"), 0);
    assert_eq!(total(&report, "known"), 3);

    files.run("import plant.xlsx -d one --table flow --exact flow --zone +02:00").succeeds();
    assert_eq!(
        files.query("one", "SELECT min(time) AS first, CAST(sum(flow) AS TEXT) AS sum FROM flow"),
        json!([{"first": "2026-05-12T22:00:00.000000000Z", "sum": "6.6"}])
    );

    files.run("import plant.xlsx -d run --sheet East").fails_with(1, &["`North`, `South`"]);
    files.assert_refused("empty.xlsx", "no sheet of this workbook has data");
}

fn check_durations_and_times(files: &Files) {
    files.run("import shifts.xlsx -d run").succeeds().stderr_contains(&["C2", "durations"]);
    assert_eq!(
        files.query("run", "SELECT sum(idle) AS idle, min(cost) AS cost FROM shifts_idle"),
        json!([{"idle": 64_800.0, "cost": 12.0}])
    );
    assert_eq!(
        files.query("run", r#"SELECT min(time) AS first FROM "shifts_Time""#),
        json!([{"first": "2026-05-01T06:00:00.000000000Z"}])
    );
}

fn without_trailing_zeros(cell: &Value) -> Option<String> {
    let cell = cell.as_str()?;
    let cell = if cell.contains('.') { cell.trim_end_matches('0') } else { cell };
    Some(cell.trim_end_matches('.').to_owned())
}

/// Compares the three rows of a table with `columns`, each a `name` and its `values` as text.
fn assert_decimals(files: &Files, recording: &str, table: &str, columns: &[Value]) {
    let cast = |column: &Value| format!("CAST({0} AS TEXT) AS {0}", column["name"]);
    let casts = columns.iter().map(cast).collect::<Vec<_>>().join(", ");
    let rows = files.query(recording, &format!("SELECT {casts} FROM \"{table}\" ORDER BY time"));

    for column in columns {
        let name = column["name"].as_str().unwrap();
        let ours = [0, 1, 2].map(|row| without_trailing_zeros(&rows[row][name]));
        assert_eq!(
            ours,
            [0, 1, 2].map(|row| without_trailing_zeros(&column["values"][row])),
            "{table} {name}"
        );
    }
}

#[test]
fn decimals_stay_exact_through_import_and_export() {
    let files = Files::new();
    let columns = files.write_with_peer("decimals");

    files.run("import parquet arrow -d run").succeeds();
    assert_decimals(&files, "run", "parquet", &columns[..columns.len() - 1]);
    assert_decimals(&files, "run", "arrow", &columns);
    files.run("import huge -d run").fails_with(1, &["1 row rejected", "more than 38 digits"]);

    for format in ["parquet", "arrow", "csv", "json", "jsonl"] {
        let export = files.run(&format!("export -d run --table arrow -o out.{format}")).succeeds();
        // Where a format loses the types, the export names the options that bring them back.
        let options = export.err.split_once("say").map_or("", |(_, options)| options);
        let line = format!("import out.{format} -d back.{format} {options}");
        files.run_with(&line.split_whitespace().collect::<Vec<_>>()).succeeds();
        assert_decimals(&files, &format!("back.{format}"), "out", &columns);
    }

    // Line protocol has no decimals, so long ones are rounded.
    let export = files.run("export -d run --table arrow -o out.lp").succeeds();
    let export = export.stderr_contains(&["`long` is rounded", "--events"]);
    assert!(!export.err.contains("`d32`"), "{export}");
    files.run("import out.lp -d lines --events").succeeds();
    let rows = files.query("lines", "SELECT d32 FROM arrow ORDER BY time");
    assert_eq!(rows, json!([{"d32": -0.05}, {"d32": 1_234_567.89}, {"d32": 0.0}]));
}

#[test]
fn a_long_id_that_goes_into_a_field_of_floats_is_reported() {
    const ID: &str = "1234567890123456789";
    let files = Files::new();
    let write = |name: &str, text: &str| std::fs::write(files.dir().join(name), text).unwrap();
    write("first.csv", "time,id\n2026-01-01T00:00:00Z,5\n");
    write("later.csv", &format!("time,id\n2026-01-01T00:00:01Z,{ID}\n"));
    write("later.jsonl", &format!(r#"{{"time": "2026-01-01T00:00:02Z", "id": {ID}}}"#));
    write("later.lp", &format!("trades id={ID}i 1767225603000000000\n"));
    let reports = |line: &str| {
        let output = files.run(line).succeeds();
        [output.out, output.err].concat().contains(&format!("queries round `{ID}`"))
    };

    assert!(!reports("import first.csv -d floats --table trades"));
    assert!(reports("import later.csv -d floats --table trades"));
    assert!(reports("import later.jsonl -d floats --table trades"));
    assert!(reports("import later.lp -d floats"));

    assert!(!reports("import later.csv -d integers --table trades"));
    assert!(!reports("import first.csv later.csv -d exact --table trades --exact id"));
    let sql = "SELECT CAST(max(id) AS VARCHAR) AS id FROM trades";
    assert_eq!(files.query("exact", sql), json!([{ "id": ID }]));
}

#[test]
fn messages_are_found_in_any_wrapping_and_the_converter_for_ros_1_works() {
    let files = Files::new();
    Peer::run_python("bag_peer.py", &["bag", text(&files.dir().join("bag")), "torn"]);
    Peer::run_python("bag_peer.py", &["many", text(&files.dir().join("many.mcap"))]);
    files.write_with_peer("bags");

    let first = files.run("import bag.zip many.mcap.zst -d run --json").succeeds().json();
    assert_eq!(total(&first, "messages"), 40_040, "{first:#}");
    let again = files.run("import bag many.mcap many.mcap.gz many.zip -d run --json").succeeds();
    assert_eq!(total(&again.json(), "messages"), 0);
    assert_eq!(total(&again.json(), "known"), 120_040);

    // A ROS 1 bag is refused with a command that converts it.
    files.assert_refused("old.bag.zst", "ROS 1 bag");
    let report = files.run("import old.bag -d run --json").fails(1).json();
    let command = report[0]["error"].as_str().unwrap().split('`').nth(1).unwrap();
    let (program, args) = command.split_once(' ').unwrap();
    let mut convert = std::process::Command::new(tidewire_skip::venv().join("bin").join(program));
    CommandOutput::of(convert.args(args.split(' ')).current_dir(files.dir())).succeeds();
    assert!(files.run("import converted -d old").succeeds().out.contains("1 message"));
}

#[test]
fn files_that_expand_enormously_are_refused_in_little_memory() {
    let files = Files::new();
    files.write_with_peer("bombs");

    for (file, words) in [
        // A single record exceeds a size limit.
        ("line.zst", "iB"),
        ("commas.zst", "iB"),
        ("quote.zst", "iB"),
        ("string.zst", "iB"),
        ("list.zst", "iB"),
        // An archive expands too much, or nests too deeply.
        ("parquet.zst", "200 times"),
        ("members.zip", "200 times"),
        ("declared.zip", "200 times"),
        ("nested.zip", "nested"),
        // A part of a workbook is too large.
        ("strings.xlsx", "shared strings"),
        ("styles.xlsx", "styles"),
        ("cell.xlsx", "a cell"),
        ("used.xlsx", "200 times"),
        ("corners.xlsx", "corners.xlsx"),
    ] {
        let program = binary();
        let path = files.dir().join(file);
        let run = files.dir().join("run");
        let import = ["peak", text(&program), "import", text(&path), "-d", text(&run)];
        let ended = &Peer::run_python("archive_peer.py", &import)[0];

        let errors = ended["errors"].as_str().unwrap().split_whitespace().collect::<Vec<_>>();
        assert!(ended["code"] == 1 && errors.join(" ").contains(words), "{file}: {ended}");
        assert!(ended["mib"].as_u64().unwrap() < 400, "{file}: {ended}");
    }
}
