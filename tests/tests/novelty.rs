//! Anomaly detection and forecasts without a trained model: in CSV files, on live topics and in
//! recordings.
//!
//! The fixtures are generated CSV files with known faults, most of all that of [`write_tank`].

use std::fmt::Write;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, cli, text, tidewire};

/// The tank overflows in row 900, at 15:00 on the first day.
const OVERFLOW_NS: i64 = 1_772_377_200_000_000_000;
const MINUTE_NS: i64 = 60_000_000_000;

/// The Unix time at which the files of the ovens and of the gap begin.
const START_SECONDS: u64 = 1_772_377_200;

/// Writes a row a minute of a tank that fills and empties every 24 minutes, and overflows once. Its
/// pump stands still after row 1200. The file has semicolons and decimal commas.
fn write_tank(dir: &Path) -> PathBuf {
    let file = dir.join("tank.csv");
    let mut table = "time;level;pump;note\n".to_owned();
    for row in 0..1500_i32 {
        let level = if row == 900 { 99 } else { row % 24 };
        let pump = if row > 1200 { 7 } else { row * 31 % 17 };
        let hour = row / 60;
        let minute = row % 60;
        let day = 1 + hour / 24;
        writeln!(table, "2026-03-{day:02} {:02}:{minute:02}:00;{level};{pump},5;ok", hour % 24)
            .unwrap();
    }
    std::fs::write(&file, table).unwrap();
    file
}

#[test]
fn anomalies_are_detected_in_a_csv_file_without_a_model() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_tank(dir.path());

    let found = cli(&["detect", text(&file), "--json"]).succeeds().json();
    let kinds: Vec<&str> =
        found.as_array().unwrap().iter().map(|entry| entry["kind"].as_str().unwrap()).collect();
    assert_eq!(kinds[0], "unusual", "{found}");
    assert!(kinds.contains(&"stuck"), "{found}");
    assert_eq!(found[0]["fields"][0], "level");
    assert_eq!(found[0]["start_ns"], OVERFLOW_NS);
    assert_eq!(found[0]["peak_ns"], found[0]["start_ns"]);

    let output = cli(&["detect", text(&file)])
        .succeeds()
        .stderr_contains(&["text columns are ignored: note"]);
    assert!(
        output.out.contains("2026-03-01T15:00:00.000Z") && output.out.contains("1,500 rows"),
        "{}",
        output.out
    );

    let page = dir.path().join("found.html");
    let output =
        cli(&["detect", text(&file), "--plot", "--html", text(&page), "--sensitivity", "0.01"]);
    assert!(output.succeeds().out.contains('▲'));
    let page = std::fs::read_to_string(page).unwrap();
    assert!(page.contains("<svg") && page.contains("nearest match"), "{page}");

    cli(&["detect"]).fails_with(2, &["--live TOPIC"]);
    cli(&["detect", text(&file), "--sensitivity", "often"]).fails_with(2, &["such as 1 or 0.1"]);
    cli(&["detect", text(&file), "--field", "levl"]).fails_with(1, &["choose from: level, pump"]);
    cli(&["detect", text(&file), text(&file)]).fails_with(1, &["one CSV file at a time"]);
    std::fs::write(&file, "time;note\n2026-03-01;a\n2026-03-02;b\n").unwrap();
    cli(&["detect", text(&file)]).fails_with(1, &["no numeric column"]);
}

#[test]
fn a_csv_file_is_forecast() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_tank(dir.path());

    let forecasts = cli(&["forecast", text(&file), "--steps", "12", "--json"]).succeeds().json();
    // The level of the last row is 11, so it continues with 12.
    let level: Vec<f64> = serde_json::from_value(forecasts[0]["values"].clone()).unwrap();
    assert!(
        level.iter().zip(12..).all(|(value, truth)| (value - f64::from(truth)).abs() < 3.0),
        "{forecasts}"
    );
    assert_eq!(forecasts[0]["field"], "level");
    assert_eq!(forecasts[0]["step_ns"], MINUTE_NS);
    assert_eq!(forecasts[0]["low"].as_array().unwrap().len(), 12);

    let page = dir.path().join("next.html");
    let output =
        cli(&["forecast", text(&file), "--field", "pump", "--plot", "--html", text(&page)]);
    assert!(output.succeeds().out.contains("2026-03-02T01:00:00.000Z"));
    assert!(std::fs::read_to_string(page).unwrap().contains("class=\"ahead\""));

    cli(&["forecast"]).fails_with(2, &["--live TOPIC"]);
    cli(&["forecast", text(&file), "--steps", "0"]).fails_with(2, &["1..=1000"]);
}

/// Whether an anomaly compares 24 levels that end with the overflow to 24 earlier ones.
fn shows_overflow(anomaly: &Value) -> bool {
    let comparison = &anomaly["like"];
    comparison["field"] == "level"
        && comparison["now"][23] == 99.0
        && comparison["then"].as_array().is_some_and(|then| then.len() == 24)
}

fn assert_live_anomalies(detect: &Child) {
    let begins =
        detect.line_where(TIMEOUT, |line| line.contains("begins") && line.contains("level"));
    let begins: Value = serde_json::from_str(&begins).unwrap();
    assert_eq!(begins["topic"], "tank");
    assert_eq!(begins["start_ns"], OVERFLOW_NS);
    assert!(shows_overflow(&begins), "{begins}");

    detect.line_where(TIMEOUT, |line| line.contains("novelty/stuck") && line.contains("pump"));
}

/// Checks the forecast that is made at the time of the tank's last row.
fn assert_last_live_forecast(forecast: &Child) {
    let last =
        forecast.line_where(TIMEOUT, |line| line.contains("\"made_ns\":1772413140000000000"));
    let last: Value = serde_json::from_str(&last).unwrap();
    assert_eq!(last["step_ns"], MINUTE_NS);
    assert_eq!(last["values"].as_array().unwrap().len(), 5);
}

#[test]
fn detect_and_forecast_work_on_a_live_topic_and_on_its_recording() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_tank(dir.path());
    let idl = dir.path().join("row.idl");
    let run = dir.path().join("run");
    cli(&["sim", "csv", text(&file), "--head", "--idl-out", text(&idl)]).succeeds();
    let domain = free_domain().to_string();
    let bus = ["--domain", &domain, "--types", text(dir.path()), "--json"];
    let start = |args: &[&str]| Child::spawn(tidewire(args).args(bus));
    let mut detect = start(&["detect", "--live", "tan*"]);
    let mut forecast = start(&["forecast", "--live", "tank", "--steps", "5"]);
    let mut record = start(&["record", "-o", text(&run)]);

    let wait_for_nodes =
        ["detect", "forecast", "record"].into_iter().flat_map(|name| ["--wait-for", name]);
    let play = ["sim", "csv", text(&file), "--topic", "tank", "--speed", "0", "--domain", &domain];
    CommandOutput::of(tidewire(&play).args(wait_for_nodes)).succeeds();

    assert_live_anomalies(&detect);
    assert_last_live_forecast(&forecast);
    for node in [&mut detect, &mut forecast, &mut record] {
        node.stop(libc::SIGINT);
    }

    // The recording gives the same results.
    let found = cli(&["detect", "-d", text(&run), "--json"]).succeeds().json();
    let found = found.as_array().unwrap();
    let overflow = found.iter().find(|anomaly| anomaly["start_ns"] == OVERFLOW_NS);
    assert!(overflow.is_some_and(shows_overflow), "{found:?}");
    let forecasts =
        cli(&["forecast", "-d", text(&run), "--topic", "tank", "--field", "level", "--json"])
            .succeeds()
            .json();
    assert!((forecasts[0]["values"][0].as_f64().unwrap() - 12.0).abs() < 2.0, "{forecasts}");
    cli(&["detect", "-d", text(&run), "--topic", "tnk"])
        .fails_with(1, &["no topic or table tnk", "tank"]);
}

/// Writes two ovens into one file, with eight rows for each whole second. The column `dead` ends
/// after 300 rows, and oven `b` has a spike in row 601.
fn write_ovens(dir: &Path) -> PathBuf {
    let mut table = "time,point,celsius,dead,price\n".to_owned();
    for row in 0..800 {
        let time = START_SECONDS + row / 8;
        let (point, base) = if row % 2 == 0 { ("a", 20) } else { ("b", 80) };
        let dead = if row < 300 { (row % 7).to_string() } else { String::new() };
        let spike = if row == 601 { 50 } else { 0 };
        let celsius = base + row / 2 % 9 + spike;
        let price_digits = 800 + row % 5;
        writeln!(table, "{time},{point},{celsius},{dead},1.0{price_digits:04}").unwrap();
    }
    let file = dir.join("ovens.csv");
    std::fs::write(&file, table).unwrap();
    file
}

/// Writes a row a second, with five minutes of silence after row 499.
fn write_gap(dir: &Path) -> PathBuf {
    let mut table = "time,celsius\n".to_owned();
    for row in 0..800 {
        let silence = if row >= 500 { 300 } else { 0 };
        writeln!(table, "{},{}", START_SECONDS + row + silence, row % 9).unwrap();
    }
    let file = dir.join("gap.csv");
    std::fs::write(&file, table).unwrap();
    file
}

#[test]
fn csv_files_with_several_series_and_gaps_are_understood() {
    let dir = tempfile::tempdir().unwrap();
    let ovens = write_ovens(dir.path());

    // Each oven has its own forecast, at about four rows a second.
    let output = cli(&["forecast", text(&ovens), "--steps", "4", "--json"]).succeeds();
    let forecasts = output.json();
    let forecast_of = |name: &str| {
        forecasts.as_array().unwrap().iter().find(|entry| entry["field"] == name).unwrap().clone()
    };
    assert!(forecast_of("a/celsius")["values"][0].as_f64().unwrap() < 30.0, "{forecasts}");
    assert!(forecast_of("b/celsius")["values"][0].as_f64().unwrap() > 79.0, "{forecasts}");
    assert_eq!(forecast_of("a/celsius")["step_ns"], 248_120_300);
    assert!(
        forecasts.as_array().unwrap().iter().all(|entry| entry["field"] != "a/dead"),
        "{forecasts}"
    );
    cli(&["forecast", text(&ovens)]).succeeds().stderr_contains(&["a/dead is skipped"]);

    // `--point` selects the anomalies of one oven.
    let found = cli(&["detect", text(&ovens), "--json", "--point", "b"]).succeeds().json();
    let found = found.as_array().unwrap();
    assert!(
        found.iter().any(|entry| entry["kind"] == "unusual" && entry["fields"][0] == "celsius"),
        "{found:?}"
    );
    assert!(
        found.iter().any(|entry| entry["kind"] == "stuck" && entry["fields"][0] == "dead"),
        "{found:?}"
    );
    cli(&["detect", text(&ovens), "--point", "c"]).fails_with(1, &["choose from: a, b"]);

    // A silence begins with the last row before the gap.
    let gap = write_gap(dir.path());
    let found = cli(&["detect", text(&gap), "--json"]).succeeds().json();
    let silent = found.as_array().unwrap().iter().find(|entry| entry["kind"] == "silent").unwrap();
    assert_eq!(silent["start_ns"], 1_772_377_699_000_000_000_i64);

    // A report never overwrites its input.
    for command in ["detect", "forecast"] {
        cli(&[command, text(&ovens), "--html", text(&ovens)]).fails_with(1, &["give another file"]);
    }
    assert!(std::fs::read_to_string(&ovens).unwrap().starts_with("time,point"));

    // The file's extension does not matter.
    let other = dir.path().join("ovens.dat");
    std::fs::copy(&ovens, &other).unwrap();
    cli(&["detect", text(&other)]).succeeds();
}
