//! Tests a detector on a real bus: a simulated pump's samples go in, and an anomaly comes out.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::common::*;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Transports};
use tidewire_detect::{DetectStats, run};
use tidewire_idl::TypeSupport;
use tidewire_models::Kind;
use tidewire_qos::Qos;
use tidewire_types::event::Anomaly;
use tidewire_types::sensor::Vibration;

/// Runs a detector with the model in `file`, and publishes a pump that wears out on `topic`.
/// `convert` turns each row of vibration into the samples to publish.
///
/// Checks where and when the first anomaly begins, and returns it with the detector's statistics.
pub fn detect_live<T: TypeSupport>(
    file: PathBuf,
    transports: Transports,
    topic: &str,
    convert: impl Fn(&Vibration) -> Vec<T>,
) -> (Anomaly, Arc<DetectStats>) {
    let domain = free_domain();
    let join = |name: &str| {
        Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
    };
    let plant = join("plant");
    let writer = plant.writer::<T>(topic, &Qos::reliable()).unwrap();
    let reader = plant.reader::<Anomaly>("anomaly", &Qos::event()).unwrap();

    let stop = Arc::new(AtomicBool::new(false));
    let stats = Arc::new(DetectStats::default());
    let detector = std::thread::spawn({
        let stop = stop.clone();
        let stats = stats.clone();
        let participant = join("detector");
        move || run(&participant, &tidewire_types::registry(), &detect_options(file), &stop, &stats)
    });
    writer.wait_for_readers(1, Duration::from_secs(20)).unwrap();

    // The pump is worn in the last of three seconds, which are sent faster than real time.
    for (row, value) in vibration("pump1", 3, 21, |row| row >= 2_000).iter().enumerate() {
        for sample in convert(value) {
            writer.write_at(&sample, time_of_row(row)).unwrap();
        }
        if row % 50 == 0 {
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    let deadline = Instant::now() + Duration::from_secs(20);
    let mut anomalies = Vec::new();
    while anomalies.is_empty() && Instant::now() < deadline {
        anomalies.extend(reader.recv_timeout(Duration::from_millis(200)).unwrap());
    }
    stop.store(true, Ordering::Relaxed);
    detector.join().unwrap().unwrap();

    let first = anomalies.into_iter().next().expect("an anomaly within 20 s").data;
    assert_eq!((first.point.as_str(), first.topic.as_str()), ("pump1", topic));
    assert!((first.start_ns - START) / MS >= 1_950, "{first:?}");
    (first, stats)
}

#[test]
fn a_worn_pump_on_the_bus_becomes_an_anomaly_on_the_bus() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Autoencoder);
    let transports = Transports { dds: true, shm: true };

    let (first, stats) = detect_live(file, transports, "vibration", |value| vec![value.clone()]);

    assert_eq!(first.model, "vibration-autoencoder/autoencoder");
    let counts = stats.snapshot();
    assert!(counts.opened >= 1 && counts.samples > 2_000, "{counts:?}");
    assert_eq!(counts.unpublished, 0);
}
