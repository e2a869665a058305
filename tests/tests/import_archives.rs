//! Import of compressed files, archives, workbooks and decimals, compared with pandas, openpyxl and pyarrow.

use std::path::Path;

use serde_json::{Value, json};
use tidewire_tests::{CommandOutput, Peer, binary, query, text, tidewire};

/// A folder with the files that `archive_peer.py` writes, in which commands run.
struct Files(tempfile::TempDir);

impl Files {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn dir(&self) -> &Path {
        self.0.path()
    }

    fn peer(&self, how: &str) -> Vec<Value> {
        Peer::run_python("archive_peer.py", &[how, text(self.dir())])
    }

    fn run(&self, line: &str) -> CommandOutput {
        self.run_with(&line.split(' ').collect::<Vec<_>>())
    }

    fn run_with(&self, args: &[&str]) -> CommandOutput {
        let cache = self.dir().join("cache");
        CommandOutput::of(tidewire(args).current_dir(self.dir()).env("XDG_CACHE_HOME", cache))
    }

    fn query(&self, run: &str, sql: &str) -> Value {
        query(&self.dir().join(run), sql)
    }

    /// The import fails, and says so in its JSON.
    fn refuses(&self, file: &str, words: &str) {
        let report = self.run(&format!("import {file} -d refused --json")).fails(1).json();
        let error = report[0]["error"].as_str().unwrap_or_default();
        assert!(error.contains(words) && error.contains(file), "{file}: {report}");
        assert!(!error.contains("/proc/"), "{error}");
    }
}

fn sum(report: &Value, field: &str) -> u64 {
    report.as_array().unwrap().iter().map(|part| part[field].as_u64().unwrap()).sum()
}

#[test]
fn every_wrapping_gives_what_pandas_reads_and_doubles_nothing() {
    let files = Files::new();
    let (read, all) = (files.peer("wrapped"), "SELECT time, level, note FROM tank ORDER BY time");
    for (at, read) in read.iter().enumerate() {
        files.run(&format!("import {} -d run{at}", read["file"].as_str().unwrap())).succeeds();
        assert!(files.query(&format!("run{at}"), all) == read["rows"], "{}", read["file"]);
    }
    let others = "tank.csv tank.zst tank.parquet.gz tank.json tank.lp tank.tsv tank.xlsx nested.zip mixed.zip";
    let report = files.run(&format!("import {others} -d run0 --json")).succeeds().json();
    assert_eq!((sum(&report, "rows"), sum(&report, "known")), (0, 11 * 3000), "{report:#}");
    assert_eq!(report[7]["file"], "nested.zip/a.zip/../../tank.csv");

    for new in [3000, 0] {
        let report = files.run("import days.zip -d days --table tank --json").succeeds().json();
        assert_eq!(sum(&report, "rows"), new, "{report:#}");
        assert_eq!(report[0]["skipped"].as_array().unwrap().len(), 5, "{report:#}");
        assert!(files.query("days", all) == read[0]["rows"]);
    }
    for file in ["tank.zip", "tank.xlsx", "tank.parquet.gz"] {
        let count = ["query", "-d", file, "--json", "SELECT count(*) AS n FROM tank"];
        assert_eq!(files.run_with(&count).succeeds().json(), json!([{"n": 3000}]));
    }

    let partly = files.run("import partly.zip -d partly");
    assert!(partly.fails_with(1, &["partly.zip/a.csv", "day-first"]).out.contains("3,000 rows"));
    files.refuses("beside.zip", "this archive has no data; skipped beside.zip/README.txt");
    files.refuses("empty.zip", "this archive has no data");
    files.refuses("bzip2.zip", "compressed with Bzip2");
    files.refuses("encrypted.zip", "it is encrypted");
    files.refuses("flipped.zip", "checksum");
}

#[test]
fn workbooks_give_what_openpyxl_reads() {
    let files = Files::new();
    for read in files.peer("workbooks") {
        let name = read["name"].as_str().unwrap();
        files.run(&format!("import {name}.xlsx -d run")).succeeds().stderr_contains(&["E11"]);
        let rows = files.query("run", &format!("SELECT * FROM \"{name}\" ORDER BY time"));
        let plain = |cell: &Value| cell.as_f64().map_or_else(|| cell.clone(), Value::from);
        let columns = ["time", "Level", "Twice", "Code", "On", "Note"];
        assert_eq!(rows.as_array().unwrap().len(), 40);
        for (row, read) in rows.as_array().unwrap().iter().zip(read["rows"].as_array().unwrap()) {
            let read: Vec<Value> = read.as_array().unwrap().iter().map(plain).collect();
            assert_eq!(columns.map(|column| plain(&row[column]))[..], read, "{name}");
        }
    }
    let import = files.run("import plant.xlsx -d run").succeeds();
    import.stderr_contains(&["skipped plant.xlsx[Sheet]", "[Old]: it is hidden", "no results"]);
    assert_eq!(
        files.query("run", r#"SELECT time, flow, runtime FROM "plant_South" WHERE flow > 2"#),
        json!([{"time": "2026-05-14T02:00:00.000000000Z", "flow": 2.1, "runtime": 108_000.0}])
    );
    let report = files.run("import plant.xlsx -d run --sheet north --json").succeeds().json();
    assert_eq!((sum(&report, "rows"), sum(&report, "known")), (0, 3));
    files.run("import plant.xlsx -d one --table flow --exact flow --zone +02:00").succeeds();
    assert_eq!(
        files.query("one", "SELECT min(time) AS first, CAST(sum(flow) AS TEXT) AS sum FROM flow"),
        json!([{"first": "2026-05-12T22:00:00.000000000Z", "sum": "6.6"}])
    );
    files.run("import plant.xlsx -d run --sheet East").fails_with(1, &["`North`, `South`"]);
    files.refuses("empty.xlsx", "no sheet of this workbook has data");

    files.run("import shifts.xlsx -d run").succeeds().stderr_contains(&["C2", "durations"]);
    assert_eq!(
        files.query("run", "SELECT sum(idle) AS idle, min(cost) AS cost FROM shifts_idle"),
        json!([{"idle": 64_800.0, "cost": 12.0}])
    );
    assert_eq!(
        files.query("run", r#"SELECT min(time) AS first FROM "shifts_Time""#),
        json!([{"first": "2026-05-01T06:00:00.000000000Z"}])
    );

    files.run("init mac.xlsx").succeeds();
    files.run("check mac.yaml").succeeds();
    files.run("init plant.xlsx").fails_with(1, &["tidewire import"]);
}

#[test]
fn decimals_stay_exact_through_import_and_export() {
    let files = Files::new();
    let columns = files.peer("decimals");
    let plain = |cell: &Value| {
        let cell = cell.as_str()?;
        let cell = if cell.contains('.') { cell.trim_end_matches('0') } else { cell };
        Some(cell.trim_end_matches('.').to_owned())
    };
    let check = |run: &str, table: &str, columns: &[Value]| {
        let cast = |column: &Value| format!("CAST({0} AS TEXT) AS {0}", column["name"]);
        let casts = columns.iter().map(cast).collect::<Vec<_>>().join(", ");
        let rows = files.query(run, &format!("SELECT {casts} FROM \"{table}\" ORDER BY time"));
        for column in columns {
            let name = column["name"].as_str().unwrap();
            let ours = [0, 1, 2].map(|row| plain(&rows[row][name]));
            assert_eq!(ours, [0, 1, 2].map(|row| plain(&column["values"][row])), "{table} {name}");
        }
    };
    files.run("import parquet arrow -d run").succeeds();
    check("run", "parquet", &columns[..columns.len() - 1]);
    check("run", "arrow", &columns);
    files.run("import huge -d run").fails_with(1, &["1 row rejected", "more than 38 digits"]);

    for format in ["parquet", "arrow", "csv", "json", "jsonl"] {
        let export = files.run(&format!("export -d run --table arrow -o out.{format}")).succeeds();
        let options = export.err.split_once("say").map_or("", |(_, options)| options);
        let line = format!("import out.{format} -d back.{format} {options}");
        files.run_with(&line.split_whitespace().collect::<Vec<_>>()).succeeds();
        check(&format!("back.{format}"), "out", &columns);
    }
    let export = files.run("export -d run --table arrow -o out.lp").succeeds();
    let export = export.stderr_contains(&["`long` is rounded", "--events"]);
    assert!(!export.err.contains("`d32`"), "{export}");
    files.run("import out.lp -d lines --events").succeeds();
    let rows = files.query("lines", "SELECT d32 FROM arrow ORDER BY time");
    assert_eq!(rows, json!([{"d32": -0.05}, {"d32": 1_234_567.89}, {"d32": 0.0}]));
}

#[test]
fn messages_are_found_in_any_wrapping_and_the_converter_for_ros_1_works() {
    let files = Files::new();
    Peer::run_python("bag_peer.py", &["bag", text(&files.dir().join("bag")), "torn"]);
    Peer::run_python("bag_peer.py", &["many", text(&files.dir().join("many.mcap"))]);
    files.peer("bags");
    let first = files.run("import bag.zip many.mcap.zst -d run --json").succeeds().json();
    assert_eq!(sum(&first, "messages"), 40_040, "{first:#}");
    let again = files.run("import bag many.mcap many.mcap.gz many.zip -d run --json").succeeds();
    assert_eq!((sum(&again.json(), "messages"), sum(&again.json(), "known")), (0, 120_040));

    files.refuses("old.bag.zst", "ROS 1 bag");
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
    files.peer("bombs");
    for (file, words) in [
        ("line.zst", "iB"),
        ("commas.zst", "iB"),
        ("quote.zst", "iB"),
        ("string.zst", "iB"),
        ("list.zst", "iB"),
        ("parquet.zst", "200 times"),
        ("members.zip", "200 times"),
        ("declared.zip", "200 times"),
        ("nested.zip", "nested"),
        ("strings.xlsx", "shared strings"),
        ("styles.xlsx", "styles"),
        ("cell.xlsx", "a cell"),
        ("used.xlsx", "200 times"),
        ("corners.xlsx", "corners.xlsx"),
    ] {
        let (program, path, run) = (binary(), files.dir().join(file), files.dir().join("run"));
        let import = ["peak", text(&program), "import", text(&path), "-d", text(&run)];
        let ended = &Peer::run_python("archive_peer.py", &import)[0];
        let errors = ended["errors"].as_str().unwrap().split_whitespace().collect::<Vec<_>>();
        assert!(ended["code"] == 1 && errors.join(" ").contains(words), "{file}: {ended}");
        assert!(ended["mib"].as_u64().unwrap() < 400, "{file}: {ended}");
    }
}
