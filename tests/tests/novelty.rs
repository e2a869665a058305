//! Anomaly detection and forecasts without a trained model: in CSV files, on live topics and in recordings.

use std::fmt::Write;
use std::path::Path;

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, cli, text, tidewire};

/// A tank that fills and empties every 24 minutes, and overflows once. Its pump stands still from row 1200 on.
fn tank(dir: &Path) -> std::path::PathBuf {
    let file = dir.join("tank.csv");
    let mut table = "time;level;pump;note\n".to_owned();
    for at in 0..1500_i32 {
        let level = if at == 900 { 99 } else { at % 24 };
        let pump = if at > 1200 { 7 } else { at * 31 % 17 };
        let (hour, minute) = (at / 60, at % 60);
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
    let file = tank(dir.path());
    let found = cli(&["detect", text(&file), "--json"]).succeeds().json();
    let kinds: Vec<&str> =
        found.as_array().unwrap().iter().map(|it| it["kind"].as_str().unwrap()).collect();
    assert_eq!((kinds[0], kinds.contains(&"stuck")), ("unusual", true), "{found}");
    assert_eq!(found[0]["fields"][0], "level");
    // 15:00 on the first day.
    assert_eq!(found[0]["start_ns"], 1_772_377_200_000_000_000_i64);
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
    let file = tank(dir.path());
    let next = cli(&["forecast", text(&file), "--steps", "12", "--json"]).succeeds().json();
    // Row 1499 has 11, and pump stands at 7.5.
    let level: Vec<f64> = serde_json::from_value(next[0]["values"].clone()).unwrap();
    assert!(
        level.iter().zip(12..).all(|(value, truth)| (value - f64::from(truth)).abs() < 3.0),
        "{next}"
    );
    assert_eq!(
        (next[0]["field"].as_str(), next[0]["step_ns"].as_i64()),
        (Some("level"), Some(60_000_000_000))
    );
    assert_eq!(next[0]["low"].as_array().unwrap().len(), 12);
    let page = dir.path().join("next.html");
    let output =
        cli(&["forecast", text(&file), "--field", "pump", "--plot", "--html", text(&page)]);
    assert!(output.succeeds().out.contains("2026-03-02T01:00:00.000Z"));
    assert!(std::fs::read_to_string(page).unwrap().contains("class=\"ahead\""));
    cli(&["forecast"]).fails_with(2, &["--live TOPIC"]);
    cli(&["forecast", text(&file), "--steps", "0"]).fails_with(2, &["1..=1000"]);
}

#[test]
fn detect_and_forecast_work_on_a_live_topic_and_on_its_recording() {
    let dir = tempfile::tempdir().unwrap();
    let (file, idl, run) = (tank(dir.path()), dir.path().join("row.idl"), dir.path().join("run"));
    cli(&["sim", "csv", text(&file), "--head", "--idl-out", text(&idl)]).succeeds();
    let domain = free_domain().to_string();
    let bus = ["--domain", &domain, "--types", text(dir.path()), "--json"];
    let start = |args: &[&str]| Child::spawn(tidewire(args).args(bus));
    let mut detect = start(&["detect", "--live", "tan*"]);
    let mut forecast = start(&["forecast", "--live", "tank", "--steps", "5"]);
    let mut record = start(&["record", "-o", text(&run)]);
    let names = ["detect", "forecast", "record"].into_iter().flat_map(|name| ["--wait-for", name]);
    let play = ["sim", "csv", text(&file), "--topic", "tank", "--speed", "0", "--domain", &domain];
    let output = CommandOutput::of(tidewire(&play).args(names));
    output.succeeds();

    let begins =
        detect.line_where(TIMEOUT, |line| line.contains("begins") && line.contains("level"));
    let begins: serde_json::Value = serde_json::from_str(&begins).unwrap();
    // 15:00 on the first day.
    assert_eq!(
        (begins["topic"].as_str(), begins["start_ns"].as_i64()),
        (Some("tank"), Some(1_772_377_200_000_000_000))
    );
    let overflows = |found: &serde_json::Value| {
        let like = &found["like"];
        (like["field"].as_str(), like["now"][23].as_f64()) == (Some("level"), Some(99.0))
            && like["then"].as_array().is_some_and(|then| then.len() == 24)
    };
    assert!(overflows(&begins), "{begins}");
    detect.line_where(TIMEOUT, |line| line.contains("novelty/stuck") && line.contains("pump"));
    let last =
        forecast.line_where(TIMEOUT, |line| line.contains("\"made_ns\":1772413140000000000"));
    let last: serde_json::Value = serde_json::from_str(&last).unwrap();
    assert_eq!(
        (last["step_ns"].as_i64(), last["values"].as_array().unwrap().len()),
        (Some(60_000_000_000), 5)
    );
    for node in [&mut detect, &mut forecast, &mut record] {
        node.stop(libc::SIGINT);
    }

    let found = cli(&["detect", "-d", text(&run), "--json"]).succeeds().json();
    let found = found.as_array().unwrap();
    let same = |it: &&serde_json::Value| it["start_ns"] == begins["start_ns"];
    assert!(found.iter().find(same).is_some_and(overflows), "{found:?}");
    let next =
        cli(&["forecast", "-d", text(&run), "--topic", "tank", "--field", "level", "--json"])
            .succeeds()
            .json();
    assert!((next[0]["values"][0].as_f64().unwrap() - 12.0).abs() < 2.0, "{next}");
    cli(&["detect", "-d", text(&run), "--topic", "tnk"])
        .fails_with(1, &["no topic or table tnk", "tank"]);
}

#[test]
fn csv_files_with_several_series_and_gaps_are_understood() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, row: &dyn Fn(u64) -> String| {
        let file = dir.path().join(name);
        let rows: String = (0..800).map(|at| row(at) + "\n").collect();
        std::fs::write(&file, format!("{}\n{rows}", row(u64::MAX))).unwrap();
        file
    };
    // Two ovens in one file, in whole seconds.
    let ovens = write("ovens.csv", &|at| match at {
        u64::MAX => "time,point,celsius,dead,price".into(),
        at => {
            let (point, base) = if at % 2 == 0 { ("a", 20) } else { ("b", 80) };
            let dead = if at < 300 { (at % 7).to_string() } else { String::new() };
            let over = if at == 601 { 50 } else { 0 };
            format!(
                "{},{point},{},{dead},1.0{:04}",
                1_772_377_200 + at / 8,
                base + at / 2 % 9 + over,
                800 + at % 5
            )
        }
    });
    let output = cli(&["forecast", text(&ovens), "--steps", "4", "--json"]).succeeds();
    let next = output.json();
    let of = |name: &str| {
        next.as_array().unwrap().iter().find(|it| it["field"] == name).unwrap().clone()
    };
    assert!(of("a/celsius")["values"][0].as_f64().unwrap() < 30.0, "{next}");
    assert!(of("b/celsius")["values"][0].as_f64().unwrap() > 79.0, "{next}");
    assert_eq!(of("a/celsius")["step_ns"], 248_120_300);
    assert!(next.as_array().unwrap().iter().all(|it| it["field"] != "a/dead"), "{next}");
    cli(&["forecast", text(&ovens)]).succeeds().stderr_contains(&["a/dead is skipped"]);
    let found = cli(&["detect", text(&ovens), "--json", "--point", "b"]).succeeds().json();
    let found = found.as_array().unwrap();
    assert!(
        found.iter().any(|it| it["kind"] == "unusual" && it["fields"][0] == "celsius"),
        "{found:?}"
    );
    assert!(found.iter().any(|it| it["kind"] == "stuck" && it["fields"][0] == "dead"), "{found:?}");

    cli(&["detect", text(&ovens), "--point", "c"]).fails_with(1, &["choose from: a, b"]);
    let gap = write("gap.csv", &|at| match at {
        u64::MAX => "time,celsius".into(),
        at => format!("{},{}", 1_772_377_200 + at + if at >= 500 { 300 } else { 0 }, at % 9),
    });
    let found = cli(&["detect", text(&gap), "--json"]).succeeds().json();
    let silent = found.as_array().unwrap().iter().find(|it| it["kind"] == "silent").unwrap();
    assert_eq!(silent["start_ns"], 1_772_377_699_000_000_000_i64);

    for command in ["detect", "forecast"] {
        cli(&[command, text(&ovens), "--html", text(&ovens)]).fails_with(1, &["give another file"]);
    }
    assert!(std::fs::read_to_string(&ovens).unwrap().starts_with("time,point"));
    let other = dir.path().join("ovens.dat");
    std::fs::copy(&ovens, &other).unwrap();
    cli(&["detect", text(&other)]).succeeds();
}
