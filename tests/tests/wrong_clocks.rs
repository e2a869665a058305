//! A recorder keeps what a source with an unset clock has just sent, and names that source.
//!
//! The test is that source: a board that dates its samples in 1970. A retention that went by those
//! dates would delete them at once.

use std::fs::{self, File};
use std::path::Path;

use tidewire_bus::RawTopic;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_qos::names::ROS_CLOCK;
use tidewire_store::tables::{Retention, Rule};
use tidewire_tests::{Child, Recording, TIMEOUT, participant, query, text, tidewire, until};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::ros::CLOCK_TYPE;
use tidewire_types::sensor::Temperature;

/// 100 s after the start of a board without a clock battery.
const UNSET_TIME: i64 = 100_000_000_000;

#[test]
fn samples_and_rows_from_1970_outlive_a_retention_of_a_month() {
    record_and_expire(&[]);
}

#[test]
fn they_do_so_in_simulated_time_too() {
    record_and_expire(&["--use-sim-time"]);
}

/// Seals the recording, and expires what is older than 30 days.
fn apply_retention(dir: &Path) {
    let store = Recording::open(dir);
    let month = std::time::Duration::from_secs(30 * 86_400);
    let rules = vec![Rule { tables: "*".into(), age: month }];
    store.set_retention(Retention { rules, ..Retention::default() });
    store.seal().unwrap();
    store.maintain().unwrap();
    store.close().unwrap();
}

/// Records three samples and three rows of the board, and asserts that they outlive the retention.
fn record_and_expire(options: &[&str]) {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let log = scratch.path().join("log");
    let domain = free_domain();
    let mut record =
        tidewire(&["record", "-d", text(&dir), "--keep", "30d", "--domain", &domain.to_string()]);
    let mut recorder = Child::spawn(record.args(options).stderr(File::create(&log).unwrap()));

    // `--use-sim-time` needs a clock. Its message is a CDR header, the seconds and the nanoseconds.
    let bus = participant(domain, "board");
    let clock = RawTopic::new(ROS_CLOCK, CLOCK_TYPE, false);
    let clock = bus.raw_writer(&clock, &Qos::reliable()).unwrap();
    clock.wait_for_readers(1, TIMEOUT).unwrap();
    let five_seconds = [0, 1, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0];
    clock.write(&five_seconds, tidewire_bus::now_ns(), None).unwrap();

    let samples = bus.writer::<Temperature>("warm", &Qos::reliable()).unwrap();
    let rows = bus.writer::<Row>("cpu", &Qos::reliable()).unwrap();
    samples.wait_for_readers(1, TIMEOUT).unwrap();
    rows.wait_for_readers(1, TIMEOUT).unwrap();
    let fields = vec![Cell { name: "idle".into(), value: Scalar::Number(0.5) }];
    let row = Row { point: "board".into(), tags: String::new(), fields };
    for time in UNSET_TIME..UNSET_TIME + 3 {
        samples.write_at(&Temperature { point: "board".into(), celsius: 20.0 }, time).unwrap();
        rows.write_at(&row, time).unwrap();
    }

    let warnings =
        || fs::read_to_string(&log).unwrap().matches(r#"the samples of "board" are dated"#).count();
    until("the source is named for both topics", || warnings() >= 2);
    recorder.stop(libc::SIGINT);
    assert_eq!(warnings(), 2);

    apply_retention(&dir);

    for name in ["warm", "cpu"] {
        assert_eq!(query(&dir, &format!("SELECT count(*) AS n FROM {name}"))[0]["n"], 3, "{name}");
    }
}
