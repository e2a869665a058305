//! `train`, `detect` and `forecast` treat each machine as a series of its own: in a file and over
//! HTTP, with and without a model.
//!
//! The fixtures are generated tables in which one column names the machine. Most tests use the two
//! pumps of [`write_pumps`].

use std::ops::Range;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Server, TIMEOUT, binary, cli, text, tidewire, until};

/// The Unix time of row 0: 2026-09-21T14:13:20Z.
const START_SECONDS: u64 = 1_790_000_000;

/// Returns a repeatable pseudo-random number between 0 and 1, by the sine hash that shaders use.
fn noise(row: u64, field: u64) -> f64 {
    ((row as f64 * 12.9898 + field as f64 * 78.233).sin() * 43_758.545).rem_euclid(1.0)
}

/// Writes a row a minute for two pumps whose flow is a tenth of their speed: about 120 for `p1` and
/// 220 for `p2`. The second leaks from row 600 on.
fn write_pumps(file: &Path, rows: Range<u64>) {
    let mut table = "time,pump,seq,rpm,flow\n".to_owned();
    for (row, pump) in rows.flat_map(|row| [(row, 1), (row, 2)]) {
        let rpm = 1000.0 * pump as f64 + 400.0 * noise(row, pump);
        let leak = if pump == 2 && row >= 600 { 25.0 } else { 0.0 };
        let flow = rpm / 10.0 + noise(row, pump + 2) - leak;
        table += &format!("{},p{pump},{row},{rpm:.1},{flow:.2}\n", START_SECONDS + 60 * row);
    }
    std::fs::write(file, table).unwrap();
}

/// Writes a row a second for two tanks, which both surge in the rows 3000 to 3199.
fn write_tanks(file: &Path, rows: Range<u64>) {
    let mut table = "time,tank,level\n".to_owned();
    for (row, tank) in rows.flat_map(|row| [(row, 1), (row, 2)]) {
        let surge = if (3000..3200).contains(&row) { 30.0 } else { 0.0 };
        let level = 20.0 + noise(row, tank) + surge;
        table += &format!("{},t{tank},{level:.3}\n", START_SECONDS + row);
    }
    std::fs::write(file, table).unwrap();
}

#[test]
fn the_pumps_of_a_file_are_learned_and_forecast_apart_and_a_leak_is_explained() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("pumps.csv");
    let model = dir.path().join("pumps.twm");
    write_pumps(&file, 0..450);

    let forecasts = cli(&["forecast", text(&file), "--field", "flow", "--json"]).succeeds().json();
    let hundreds = |pump: usize| (forecasts[pump]["values"][0].as_f64().unwrap() / 100.0).floor();
    assert_eq!([hundreds(0), hundreds(1)], [1.0, 2.0]);

    // A single field has no other to follow.
    let train = ["train", "-d", text(&file), "--topic", "pumps", "-o", text(&model)];
    let single_field = cli(&[&train[..], &["--field", "rpm"]].concat()).succeeds().out;
    assert!(single_field.contains("adds nothing"), "{single_field}");

    let trained =
        cli(&[&train[..], &["--json"]].concat()).succeeds().stderr_contains(&["seq"]).json();
    assert_eq!(trained["model"]["kind"], "relations");
    assert_eq!(trained["report"]["held_back"]["trained"]["alarms"], 0, "{trained}");

    write_pumps(&file, 450..650);
    let found = cli(&["detect", text(&model), "-d", text(&file), "--json", "--incidents"])
        .succeeds()
        .json();

    let [incident] = &found.as_array().unwrap()[..] else { panic!("{found}") };
    let sentence = regex::Regex::new(r"pump=p2/flow is 2\d\.\d below what rpm predicts").unwrap();
    assert!(sentence.is_match(&incident["explanations"].to_string()), "{incident}");
    assert_eq!(incident["kind"], "state");
}

#[test]
fn a_model_of_the_fleet_finds_the_leak_in_another_file_of_one_pump() {
    let dir = tempfile::tempdir().unwrap();
    let january = dir.path().join("january.csv");
    let february = dir.path().join("february.csv");
    let model = dir.path().join("pumps.twm");
    write_pumps(&january, 0..450);

    cli(&["train", "-d", text(&january), "-o", text(&january)]).fails_with(2, &["another name"]);
    cli(&["train", "-d", text(&january), "-o", text(&model)]).succeeds();
    assert!(cli(&["model", "show", text(&model)]).succeeds().out.contains("FOLLOWS"));

    write_pumps(&february, 600..700);
    let scan = |point: &str| cli(&["detect", text(&model), text(&february), "--point", point]);
    assert!(scan("p1").succeeds().out.contains("0 incidents"));
    assert!(scan("p2").succeeds().out.contains("1 incident "));
    scan("p3").fails_with(1, &["p3", "--point"]);

    // Now the file has only the second pump, which leaks from the first row on and has a new
    // sensor.
    let both = std::fs::read_to_string(&february).unwrap();
    let rows = both.lines().filter(|line| line.contains("p2")).map(|line| format!("{line},0.5\n"));
    std::fs::write(&february, format!("time,pump,seq,rpm,flow,shake\n{}", String::from_iter(rows)))
        .unwrap();

    let found = cli(&["detect", text(&model), text(&february)]).succeeds();
    let found = found.stderr_contains(&["not in the model", "shake"]).out;
    assert!(found.contains("pump=p2/flow is"), "{found}");
}

#[test]
fn the_tanks_of_a_json_file_are_forecast_apart() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tanks.jsonl");
    let rows = (0..200).map(|row| {
        let (tank, level) = [("a", 20.5), ("b", 80.5)][row as usize % 2];
        let time = START_SECONDS + 60 * (row / 2);
        format!("{}\n", serde_json::json!({"time": time, "tank": tank, "level": level}))
    });
    std::fs::write(&file, String::from_iter(rows)).unwrap();

    let forecasts = cli(&["forecast", text(&file), "--json"]).succeeds().json();
    assert_eq!([&forecasts[0]["values"][0], &forecasts[1]["values"][0]], [20.5, 80.5]);
}

#[test]
fn a_frozen_sensor_is_stuck_with_a_model_too_and_no_other_is_blamed() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("fan.csv");
    let model = dir.path().join("fan.twm");
    // The flow follows the speed until its sensor freezes in row 600.
    let rows = (0..700).map(|row| {
        let rpm = 1000.0 + 400.0 * noise(row, 0);
        let flow = if row < 600 { rpm / 10.0 + noise(row, 1) } else { 120.0 };
        format!("{},{rpm:.1},{flow:.2}\n", START_SECONDS + 60 * row)
    });
    std::fs::write(&file, format!("time,rpm,flow\n{}", String::from_iter(rows))).unwrap();

    let training_end = "2026-09-21T22:00:00Z";
    cli(&["train", "-d", text(&file), "--topic", "fan", "--to", training_end, "-o", text(&model)])
        .succeeds();

    let detect = ["detect", text(&model), "-d", text(&file), "--from", training_end, "--json"];
    assert_eq!(cli(&detect).succeeds().json()[0]["kind"], "stuck");

    let found = cli(&[&detect[..], &["--incidents"]].concat()).succeeds().json();
    assert_eq!(found[0]["kind"], "stuck", "{found}");
    let explanations = found[0]["explanations"].as_array().unwrap();
    assert!(explanations.iter().map(|explanation| &explanation["field"]).eq(["flow"]), "{found}");
}

#[test]
fn the_pumps_of_a_pipe_are_forecast_apart() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("pumps.csv");
    write_pumps(&file, 0..100);

    let mut shell = Command::new("sh");
    shell.args(["-c", r#"cat "$1" | "$0" forecast /dev/stdin --field flow --json"#]);
    let forecasts = CommandOutput::of(shell.arg(binary()).arg(&file)).succeeds().json();

    assert_eq!([&forecasts[0]["field"], &forecasts[1]["field"]], ["p1/flow", "p2/flow"]);
}

#[test]
fn machines_that_the_rows_do_not_tell_apart_are_named_with_tag() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cells.csv");
    let model = dir.path().join("cells.twm");
    // The second cell follows the first one in time, so no timestamp occurs twice.
    let rows = (0..400).map(|row| {
        format!("{},c{},{:.3}\n", START_SECONDS + 60 * row, row / 200, 3.0 + noise(row, 0))
    });
    std::fs::write(&file, format!("time,cell,volts\n{}", String::from_iter(rows))).unwrap();

    cli(&["detect", text(&file)]).succeeds().stderr_contains(&["ignored: cell", "--tag"]);

    let forecasts = cli(&["forecast", text(&file), "--tag", "cell", "--json"]).succeeds().json();
    assert_eq!([&forecasts[0]["field"], &forecasts[1]["field"]], ["c0/volts", "c1/volts"]);

    let train = ["train", "-d", text(&file), "--topic", "cells", "-o", text(&model)];
    let trained = cli(&[&train[..], &["--tag", "cell", "--json"]].concat()).succeeds().json();
    assert!(trained["model"].to_string().contains("cell=c1"), "{trained}");

    cli(&["detect", text(&file), "--tag", "cel"])
        .fails(1)
        .stderr_contains(&["`cel`", "cell, volts"]);
    cli(&["detect", "--live", "cells", "--tag", "cell"]).fails(2).stderr_contains(&["for a file"]);
}

#[test]
fn a_model_of_windows_gives_each_machine_its_incident() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("tanks.csv");
    let model = dir.path().join("tanks.twm");
    write_tanks(&file, 0..2000);
    cli(&["train", "-d", text(&file), "--topic", "tanks", "--kind", "drift", "-o", text(&model)])
        .succeeds();

    write_tanks(&file, 2000..3200);
    let detect = ["detect", text(&model), "-d", text(&file), "--sensitivity", "1"];
    let found = cli(&[&detect[..], &["--json", "--incidents"]].concat())
        .succeeds()
        .stderr_contains(&["whatever the sensitivity"])
        .json();

    let incidents =
        found.as_array().unwrap().iter().map(|incident| incident["first"].as_str().unwrap());
    let mut fields: Vec<&str> = incidents.collect();
    fields.sort_unstable();
    assert_eq!(fields, ["tank=t1/level", "tank=t2/level"], "{found}");
}

#[test]
fn a_live_detector_gives_each_machine_that_writes_over_http_its_incident() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let line = |kiln: &str, fields: &str, row: u64| {
        format!("kiln,name={kiln} {fields} {}000000000\n", START_SECONDS + 60 * row)
    };
    server.write_lines(line("east", "door=0", 0));

    let domain = free_domain().to_string();
    let mut detect = tidewire(&["-v", "detect", "--live", "kil*", "-d", text(dir.path())]);
    detect.args(["--domain", &domain, "--json", "--incidents"]);
    let log = tempfile::NamedTempFile::new().unwrap();
    let detector = Child::spawn(detect.stderr(log.reopen().unwrap()));
    until("it follows the table", || std::fs::read_to_string(log.path()).unwrap().contains("kiln"));

    // The field is new to the detector, and both kilns overheat in the same row.
    let rows = (1..400).flat_map(|row| {
        let celsius = 900.0 + noise(row, 0) + if row == 350 { 80.0 } else { 0.0 };
        ["east", "west"].map(|kiln| line(kiln, &format!("celsius={celsius}"), row))
    });
    server.write_lines(String::from_iter(rows));

    let incident_ids = ["east", "west"].map(|kiln| {
        let line =
            detector.line_where(TIMEOUT, |line| line.contains(&format!("name={kiln}/celsius")));
        serde_json::from_str::<Value>(&line).unwrap()["id"].clone()
    });
    assert_ne!(incident_ids[0], incident_ids[1]);
}

#[test]
fn a_played_file_is_read_by_the_model_of_its_recording_and_another_model_warns() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain().to_string();
    let command = |line: &str| {
        let mut command = tidewire(&Vec::from_iter(line.split(' ')));
        command.current_dir(&dir).env("TIDEWIRE_DOMAIN", &domain);
        command
    };
    let run = |line: &str| CommandOutput::of(&mut command(line)).succeeds();

    // Train one model on a recording of the played file, and one on the file itself.
    write_pumps(&dir.path().join("pumps.csv"), 0..300);
    let mut recorder = Child::spawn(&mut command("record -d run --name recorder --interface lo"));
    run("sim csv pumps.csv --topic pumps --rate inf --wait-for recorder --interface lo");
    recorder.stop(libc::SIGINT);
    run("train -d run --topic pumps -o recording.twm");
    run("train -d pumps.csv --topic pumps -o file.twm");

    // The player waits for the detector, so it ends only if the first model reads the topic.
    let play = "sim csv pumps.csv --topic pumps --interface lo --wait-for detector --rate";
    let _detector =
        Child::spawn(&mut command("detect recording.twm --name detector --interface lo"));
    run(&format!("{play} inf"));

    let log = dir.path().join("log");
    let _player = Child::spawn(&mut command(&format!("{play} 1")));
    let mut unfitting = command("detect file.twm --interface lo");
    let _unfitting = Child::spawn(unfitting.stderr(std::fs::File::create(&log).unwrap()));
    until("it warns", || std::fs::read_to_string(&log).unwrap().contains("reads nothing"));
}
