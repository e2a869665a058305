//! Forecasts by the time of day, and with a pretrained model: of files, recordings and live topics.
//!
//! The load of [`write_plant_csv`] peaks at 8:00 in Berlin, four hours after its last row. A
//! forecast in UTC misses the start of summer time, and expects the peak an hour later.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, cli, text, tidewire};

/// 2024-03-31 04:00 in Berlin, in ns.
const LAST_ROW: i64 = 1_711_850_400_000_000_000;

/// Hourly rows in Berlin time with a peak at 8:00. They have a gap on the last day, and end just
/// after summer time has begun.
fn write_plant_csv(dir: &Path) -> PathBuf {
    // Hours are counted as 24 times the day of March, plus the hour on a clock in Berlin.
    let gap = 30 * 24 + 14..30 * 24 + 21;
    let skipped_by_summer_time = 31 * 24 + 2;

    let mut table = "time,load\n".to_owned();
    for index in 20 * 24..=31 * 24 + 4 {
        if gap.contains(&index) || index == skipped_by_summer_time {
            continue;
        }
        let day = index / 24;
        let hour = index % 24;
        let offset = if index < skipped_by_summer_time { 1 } else { 2 };
        let noise = index % 5 / 4;
        let load = if hour == 8 { 100 } else { 20 } + noise;
        table += &format!("2024-03-{day}T{hour:02}:00:00+0{offset}:00,{load}\n");
    }

    let file = dir.join("plant.csv");
    std::fs::write(&file, table).unwrap();
    file
}

/// How many steps ahead the forecast has its peak.
fn steps_to_peak(forecast: &Value) -> usize {
    let values = forecast["values"].as_array().unwrap();
    1 + values.iter().position(|value| value.as_f64().unwrap() > 85.0).expect("a peak")
}

fn pretrained_model() -> PathBuf {
    let dir = tidewire_skip::venv().join("models/chronos-bolt-tiny");
    assert!(dir.is_dir(), "{} is missing: run make setup-test", dir.display());
    dir
}

#[test]
fn files_and_recordings_are_forecast_in_their_time_zone() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_plant_csv(dir.path());
    let run = dir.path().join("run");
    let forecast = |args: &[&str]| {
        cli(&[&["forecast", "--steps", "8", "--json"], args].concat()).succeeds().json()[0].clone()
    };

    let from_file = forecast(&[text(&file)]);
    assert_eq!(steps_to_peak(&from_file), 4);
    assert_eq!(from_file["made_ns"].as_i64(), Some(LAST_ROW));
    assert_eq!(steps_to_peak(&forecast(&[text(&file), "--zone", "UTC"])), 5);

    // A recording is forecast in UTC unless a zone is given.
    cli(&["import", text(&file), "-d", text(&run)]).succeeds();
    assert_eq!(steps_to_peak(&forecast(&["-d", text(&run)])), 5);
    let recorded = forecast(&["-d", text(&run), "--zone", "Europe/Berlin"]);
    assert_eq!(recorded["values"], from_file["values"]);
    cli(&["forecast", "-d", text(&run), "--zone", "Berlin"]).fails_with(1, &["Europe/Berlin"]);
}

#[test]
fn a_pretrained_model_gives_a_band_from_the_first_rows() {
    let model = pretrained_model();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("new.csv");
    let run = dir.path().join("run");
    let rows = (0..7).map(|minute| format!("2024-01-01 00:0{minute}:00,{}\n", 500 + minute % 3));
    std::fs::write(&file, "time,bar\n".to_owned() + &rows.collect::<String>()).unwrap();
    cli(&["import", text(&file), "-d", text(&run)]).succeeds();

    for input in [&[text(&file)][..], &["-d", text(&run)]] {
        let args = [&["forecast", "--steps", "100", "--json"], input].concat();
        // Seven rows are too few for a band without the model.
        assert_eq!(cli(&args).succeeds().json()[0]["low"], serde_json::json!([]));

        let forecast = &cli(&[&args[..], &["--model", text(&model)]].concat()).succeeds().json()[0];
        let [low, high] = ["low", "high"].map(|end| forecast[end][0].as_f64().unwrap());
        assert!(490.0 < low && low < 501.0 && 501.0 < high && high < 512.0, "{forecast}");
        assert_eq!(forecast["low"].as_array().unwrap().len(), 100);
        assert_eq!(forecast["method"], "chronos-bolt-tiny");
    }

    cli(&["forecast", text(&file), "--model", "nobody/nothing"])
        .fails_with(1, &["tidewire model pull"]);
}

#[test]
fn a_live_topic_is_forecast_in_its_zone_and_with_a_model() {
    let model = pretrained_model();
    let dir = tempfile::tempdir().unwrap();
    let file = write_plant_csv(dir.path());
    let idl = dir.path().join("row.idl");
    cli(&["sim", "csv", text(&file), "--head", "--idl-out", text(&idl)]).succeeds();
    let domain = free_domain().to_string();
    let bus = ["--domain", &domain, "--types", text(dir.path()), "--json"];
    let args = ["forecast", "--live", "plant", "--steps", "8", "--zone", "Europe/Berlin"];
    let mut live = Child::spawn(tidewire(&args).args(["--model", text(&model)]).args(bus));

    let play = ["sim", "csv", text(&file), "--topic", "plant", "--speed", "0", "--domain", &domain];
    CommandOutput::of(tidewire(&play).args(["--wait-for", "forecast"])).succeeds();

    let last = live.line_where(TIMEOUT, |line| {
        assert!(!line.contains("\"low\":[]"), "every forecast has a band: {line}");
        line.contains(&format!("\"made_ns\":{LAST_ROW}"))
    });
    assert_eq!(steps_to_peak(&serde_json::from_str(&last).unwrap()), 4, "{last}");
    live.stop(libc::SIGINT);
}
