//! Forecasts by the time of day, and with a pretrained model: of files, recordings and live topics.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, cli, text, tidewire};

/// 2024-03-31 04:00 in Berlin, in ns.
const LAST_ROW: i64 = 1_711_850_400_000_000_000;

/// Hourly rows in Berlin time with a peak at 8:00. They have a gap on the last day, and end just
/// after summer time has begun.
fn plant(dir: &Path) -> PathBuf {
    let mut table = "time,load\n".to_owned();
    for at in (20 * 24..=31 * 24 + 4).filter(|at| !(30 * 24 + 14..30 * 24 + 21).contains(at)) {
        let (day, hour) = (at / 24, at % 24);
        let offset = match at - 31 * 24 {
            ..2 => 1,
            2 => continue,
            _ => 2,
        };
        let load = if hour == 8 { 100 } else { 20 } + at % 5 / 4;
        table += &format!("2024-03-{day}T{hour:02}:00:00+0{offset}:00,{load}\n");
    }
    let file = dir.join("plant.csv");
    std::fs::write(&file, table).unwrap();
    file
}

/// How many steps ahead the forecast has its peak.
fn peak(forecast: &Value) -> usize {
    let values = forecast["values"].as_array().unwrap();
    1 + values.iter().position(|value| value.as_f64().unwrap() > 85.0).expect("a peak")
}

fn model() -> PathBuf {
    let dir = tidewire_skip::venv().join("models/chronos-bolt-tiny");
    assert!(dir.is_dir(), "{} is missing: run make setup-test", dir.display());
    dir
}

#[test]
fn files_and_recordings_are_forecast_in_their_time_zone() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run) = (plant(dir.path()), dir.path().join("run"));
    let forecast = |args: &[&str]| {
        cli(&[&["forecast", "--steps", "8", "--json"], args].concat()).succeeds().json()[0].clone()
    };
    let of_file = forecast(&[text(&file)]);
    assert_eq!((peak(&of_file), of_file["made_ns"].as_i64()), (4, Some(LAST_ROW)));
    assert_eq!(peak(&forecast(&[text(&file), "--zone", "UTC"])), 5);

    cli(&["import", text(&file), "-d", text(&run)]).succeeds();
    assert_eq!(peak(&forecast(&["-d", text(&run)])), 5);
    let recorded = forecast(&["-d", text(&run), "--zone", "Europe/Berlin"]);
    assert_eq!(recorded["values"], of_file["values"]);
    cli(&["forecast", "-d", text(&run), "--zone", "Berlin"]).fails_with(1, &["Europe/Berlin"]);
}

#[test]
fn a_pretrained_model_gives_a_band_from_the_first_rows() {
    let model = model();
    let dir = tempfile::tempdir().unwrap();
    let (file, run) = (dir.path().join("new.csv"), dir.path().join("run"));
    let rows = (0..7).map(|at| format!("2024-01-01 00:0{at}:00,{}\n", 500 + at % 3));
    std::fs::write(&file, "time,bar\n".to_owned() + &rows.collect::<String>()).unwrap();
    cli(&["import", text(&file), "-d", text(&run)]).succeeds();
    for input in [&[text(&file)][..], &["-d", text(&run)]] {
        let args = [&["forecast", "--steps", "100", "--json"], input].concat();
        assert_eq!(cli(&args).succeeds().json()[0]["low"], serde_json::json!([]));
        let next = &cli(&[&args[..], &["--model", text(&model)]].concat()).succeeds().json()[0];
        let [low, high] = ["low", "high"].map(|end| next[end][0].as_f64().unwrap());
        assert!(490.0 < low && low < 501.0 && 501.0 < high && high < 512.0, "{next}");
        assert_eq!(next["low"].as_array().unwrap().len(), 100);
        assert_eq!(next["method"], "chronos-bolt-tiny");
    }
    cli(&["forecast", text(&file), "--model", "nobody/nothing"])
        .fails_with(1, &["tidewire model pull"]);
}

#[test]
fn a_live_topic_is_forecast_in_its_zone_and_with_a_model() {
    let model = model();
    let dir = tempfile::tempdir().unwrap();
    let (file, idl) = (plant(dir.path()), dir.path().join("row.idl"));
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
    assert_eq!(peak(&serde_json::from_str(&last).unwrap()), 4, "{last}");
    live.stop(libc::SIGINT);
}
