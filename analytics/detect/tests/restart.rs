//! A live detector with a model: its state across restarts, and the samples that it has missed.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use crate::common::*;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Transports, now_ns};
use tidewire_detect::incident::Notice;
use tidewire_detect::{DetectStats, LiveOptions, Phase, StateDir, run_with};
use tidewire_models::Kind;
use tidewire_qos::Qos;
use tidewire_skip::until;
use tidewire_types::event::Anomaly;
use tidewire_types::sensor::Vibration;

#[test]
fn a_calibration_survives_a_restart_and_the_downtime_raises_no_alarm() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(trained(dir.path(), Kind::Pca));
    let domain = free_domain();
    let join = |name: &str| {
        let transports = Transports { dds: false, shm: true };
        Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
    };
    let plant = join("plant");
    let writer = plant.writer::<Vibration>("vibration", &Qos::reliable()).unwrap();
    // The model has not seen this pump. It is worn from its 12th second on.
    let rows = vibration("pump9", 16, 5, |at| at >= 12_000);
    let write = |range: std::ops::Range<usize>| {
        range.for_each(|at| writer.write_at(&rows[at], START + at as i64 * MS).unwrap());
    };
    // Runs a detector while these rows are written. Returns its anomalies and its lost samples.
    let run = |state: &Path, range: std::ops::Range<usize>| {
        let (stop, stats) = (AtomicBool::new(false), Arc::new(DetectStats::default()));
        let live = LiveOptions::default().with_state(StateDir::lock(state).unwrap()).unwrap();
        let (participant, mut found) = (join("detector"), Vec::<Anomaly>::new());
        let collect = |notice: &Notice| match notice {
            Notice::Anomaly { detection, .. } if detection.phase == Phase::Opened => {
                found.push(detection.anomaly.clone());
            }
            _ => {}
        };
        std::thread::scope(|scope| {
            let (types, options) = (tidewire_types::registry(), &options);
            let (participant, stop, stats) = (&participant, &stop, &stats);
            scope.spawn(move || {
                run_with(participant, &types, options, live, stop, stats, collect).unwrap()
            });
            let feed = || {
                until("a reader", || stats.live(now_ns()).inputs == 1);
                writer.wait_for_readers(1, Duration::from_secs(20)).unwrap();
                for first in range.clone().step_by(500) {
                    write(first..first + 500);
                    let written = (first + 500 - range.start) as u64;
                    until("the samples", || stats.snapshot().samples >= written);
                }
            };
            let fed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(feed));
            stop.store(true, Relaxed);
            fed.unwrap();
        });
        until("the reader to leave", || writer.matched_readers() == 0);
        (found, stats.snapshot().lost)
    };
    let (kept, damaged) = (dir.path().join("kept"), dir.path().join("damaged"));
    assert_eq!(run(&kept, 0..7_000), (Vec::new(), 0));
    let mut learned = std::fs::read(kept.join("learned.bin")).unwrap();
    *learned.last_mut().unwrap() ^= 1;
    std::fs::create_dir(&damaged).unwrap();
    std::fs::write(damaged.join("learned.bin"), learned).unwrap();

    write(7_000..12_000);
    let (found, lost) = run(&kept, 12_000..14_000);
    assert_eq!(lost, 5_000);
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(
        found[0].model.ends_with("/pca") && found[0].start_ns >= START + 12_000 * MS,
        "{found:?}"
    );
    // A detector without the calibration takes the worn pump for normal.
    assert_eq!(run(&damaged, 14_000..16_000), (Vec::new(), 0));
}
