//! A live detector with a model: its state across restarts, and the samples that it has missed.
//!
//! The model has never seen the simulated pump, so the detector calibrates itself on the first
//! rows. It keeps that calibration in `learned.bin` in its state folder. So does a detector without
//! a model, with the faults that are going on.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use crate::common::*;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Transports, Writer, now_ns};
use tidewire_detect::incident::Notice;
use tidewire_detect::{DetectOptions, DetectStats, LiveOptions, Phase, StateDir, run_with};
use tidewire_models::Kind;
use tidewire_qos::Qos;
use tidewire_skip::until;
use tidewire_types::event::Anomaly;
use tidewire_types::sensor::Vibration;

/// The pump gives a row each millisecond, and is worn from this row on.
const FIRST_WORN_ROW: usize = 12_000;

/// The writer waits for the detector after this many rows.
const BATCH_ROWS: usize = 500;

fn join(domain: u16, name: &str) -> Participant {
    let transports = Transports { dds: false, shm: true };
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// A pump whose writer outlives the detectors that watch it.
struct Pump {
    domain: u16,
    writer: Writer<Vibration>,
    values: Vec<Vibration>,
}

/// What a detector reported between its start and its stop.
#[derive(Debug, PartialEq)]
struct Report {
    anomalies: Vec<Anomaly>,
    lost_samples: u64,
}

const NOTHING_TO_REPORT: Report = Report { anomalies: Vec::new(), lost_samples: 0 };

impl Pump {
    fn write(&self, rows: Range<usize>) {
        for row in rows {
            self.writer.write_at(&self.values[row], time_of_row(row)).unwrap();
        }
    }

    /// Writes the rows no faster than the detector with these statistics takes them.
    fn feed(&self, rows: Range<usize>, stats: &DetectStats) {
        until("a reader", || stats.live(now_ns()).inputs == 1);
        self.writer.wait_for_readers(1, Duration::from_secs(20)).unwrap();
        for first in rows.clone().step_by(BATCH_ROWS) {
            self.write(first..first + BATCH_ROWS);
            let written = (first + BATCH_ROWS - rows.start) as u64;
            until("the samples", || stats.snapshot().samples >= written);
        }
    }

    /// Starts a detector on the folder `state`, feeds it the rows, and stops it.
    fn run_detector(&self, options: &DetectOptions, state: &Path, rows: Range<usize>) -> Report {
        let stop = AtomicBool::new(false);
        let stats = Arc::new(DetectStats::default());
        let live = LiveOptions::default().with_state(StateDir::lock(state).unwrap()).unwrap();
        let participant = join(self.domain, "detector");
        let types = tidewire_types::registry();
        let mut anomalies = Vec::new();
        let collect = |notice: &Notice| match notice {
            Notice::Anomaly { detection, .. } if detection.phase == Phase::Opened => {
                anomalies.push(detection.anomaly.clone());
            }
            _ => {}
        };

        std::thread::scope(|scope| {
            scope.spawn(|| {
                run_with(&participant, &types, options, live, &stop, &stats, collect).unwrap()
            });
            // The scope waits for the detector, so it must be stopped even if feeding panics.
            let feed = || self.feed(rows, &stats);
            let fed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(feed));
            stop.store(true, Relaxed);
            fed.unwrap();
        });
        until("the reader to leave", || self.writer.matched_readers() == 0);

        Report { anomalies, lost_samples: stats.snapshot().lost }
    }
}

fn copy_calibration_with_a_flipped_bit(from: &Path, to: &Path) {
    let mut learned = std::fs::read(from.join("learned.bin")).unwrap();
    *learned.last_mut().unwrap() ^= 1;
    std::fs::create_dir(to).unwrap();
    std::fs::write(to.join("learned.bin"), learned).unwrap();
}

#[test]
fn a_calibration_survives_a_restart_and_the_downtime_raises_no_alarm() {
    let dir = tempfile::tempdir().unwrap();
    let options = detect_options(train_and_save(dir.path(), Kind::Pca));
    let domain = free_domain();
    let plant = join(domain, "plant");
    let writer = plant.writer::<Vibration>("vibration", &Qos::reliable()).unwrap();
    let values = vibration("pump9", 16, 5, |row| row >= FIRST_WORN_ROW);
    let pump = Pump { domain, writer, values };
    let intact_state = dir.path().join("kept");
    let damaged_state = dir.path().join("damaged");

    // The first detector calibrates itself on the healthy pump.
    assert_eq!(pump.run_detector(&options, &intact_state, 0..7_000), NOTHING_TO_REPORT);
    copy_calibration_with_a_flipped_bit(&intact_state, &damaged_state);

    // The second starts after five seconds of downtime, and sees only the worn pump.
    pump.write(7_000..FIRST_WORN_ROW);
    let report = pump.run_detector(&options, &intact_state, FIRST_WORN_ROW..14_000);
    assert_eq!(report.lost_samples, 5_000);
    assert_eq!(report.anomalies.len(), 1, "{report:?}");
    assert!(report.anomalies[0].model.ends_with("/pca"), "{report:?}");
    assert!(report.anomalies[0].start_ns >= time_of_row(FIRST_WORN_ROW), "{report:?}");

    // A detector without the calibration takes the worn pump for normal.
    assert_eq!(pump.run_detector(&options, &damaged_state, 14_000..16_000), NOTHING_TO_REPORT);
}

#[test]
fn a_fault_that_outlasts_a_long_downtime_is_the_same_anomaly_and_one_that_has_ended_is_none() {
    let dir = tempfile::tempdir().unwrap();
    let options = DetectOptions { topics: vec!["vibration".into()], ..DetectOptions::default() };
    let domain = free_domain();
    let plant = join(domain, "plant");
    let writer = plant.writer::<Vibration>("vibration", &Qos::reliable()).unwrap();
    let mut values = vibration("pump9", 40, 5, |_| false);
    values[3_000..25_000].iter_mut().for_each(|axes| axes.x += 30.0);
    let pump = Pump { domain, writer, values };

    let first = pump.run_detector(&options, dir.path(), 0..4_000).anomalies;
    pump.write(4_000..20_000);
    let second = pump.run_detector(&options, dir.path(), 20_000..21_000).anomalies;
    pump.write(21_000..30_000);
    let third = pump.run_detector(&options, dir.path(), 30_000..33_000).anomalies;

    // The anomaly has the start of the fault, and so joins its incident.
    let starts = |anomalies: &[Anomaly]| {
        Vec::from_iter(anomalies.iter().map(|anomaly| (anomaly.start_ns - START) / (100 * MS)))
    };
    assert_eq!((starts(&first), starts(&second)), (vec![30], vec![30]), "{first:?} {second:?}");
    assert_eq!(third, []);
}
