//! Tests the list of snapshots in a recording.
//!
//! In snapshot mode a recorder holds samples in memory until a trigger. It then stores them,
//! records for a set time more, and adds the snapshot to the list that `finished` reads.

use std::path::Path;
use std::time::Duration;

use tidewire_bus::origin::Origin;
use tidewire_bus::{Participant, RawTopic, Writer, now_ns, testing};
use tidewire_capture::snapshots::{SnapshotState, finished};
use tidewire_capture::upload::Outbox;
use tidewire_capture::{CaptureOptions, Recorder, SnapshotOptions, StartOptions};
use tidewire_skip::until;
use tidewire_store::checkpoint::Checkpoint;
use tidewire_store::{Store, StoreOptions};
use tidewire_types::event::Anomaly;
use tidewire_types::sensor::Temperature;

use crate::common::*;

const DAY_NS: i64 = 86_400_000_000_000;

/// A snapshot that continues this long stays open until the test ends.
const HOUR: Duration = Duration::from_secs(3600);

/// Starts a recorder whose snapshots are triggered by the topic `alarm` and continue for `after`.
pub fn snapshot_recorder(bus: &Participant, dir: &Path, after: Duration) -> Recorder {
    let snapshot = SnapshotOptions { on: vec!["alarm".into()], ..SnapshotOptions::default() };
    let options = CaptureOptions { snapshot: Some(snapshot), ..CaptureOptions::default() };
    let mut start_options = StartOptions::default();
    start_options.snapshot_after = after;
    let store = Store::open(dir, Default::default()).unwrap();
    Recorder::start_with_options(bus, store, options, tidewire_types::registry(), start_options)
        .unwrap()
}

fn matched_writer(bus: &Participant, topic: &str) -> Writer<Temperature> {
    let writer = bus.writer(topic, &blocking_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer
}

fn write_samples(writer: &Writer<Temperature>, count: usize) {
    for _ in 0..count {
        writer.write(&Temperature { point: "p".into(), celsius: 20.0 }).unwrap();
    }
}

#[test]
fn a_snapshot_is_listed_when_its_time_is_up_and_checkpoints_have_the_list() {
    let bus = participant(testing::free_domain(), "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let recorder = snapshot_recorder(&bus, dir.path(), Duration::from_millis(50));
    let speed = matched_writer(&bus, "speed");

    write_samples(&speed, 5);
    until_stats(&recorder, "buffered", |stats| {
        stats.snapshot.is_some_and(|snapshot| snapshot.held == 5)
    });
    write_samples(&matched_writer(&bus, "alarm"), 1);
    until("the list", || !finished(dir.path()).unwrap().is_empty());
    // These samples come too late for the snapshot.
    write_samples(&speed, 3);
    recorder.stop(TIMEOUT).unwrap();

    let [snapshot] = &finished(dir.path()).unwrap()[..] else { panic!("not one snapshot") };
    assert_eq!(snapshot.state, SnapshotState::Finished);
    assert_eq!(snapshot.trigger.topic.as_deref(), Some("alarm"));
    assert!((snapshot.start_ns..=snapshot.end_ns).contains(&snapshot.trigger.time_ns));
    assert_eq!(snapshot.topics["speed"].samples, 5);

    let scratch = tempfile::tempdir().unwrap();
    let checkpoint = Checkpoint::take(dir.path(), scratch.path(), &|_| false).unwrap();
    assert!(checkpoint.files.iter().any(|file| file.name == "snapshots.jsonl"));
}

/// Starts a recorder whose store syncs nothing by itself, beyond its first commit.
fn recorder_without_syncs(bus: &Participant, dir: &Path, options: CaptureOptions) -> Recorder {
    let never = 1_000_000 * HOUR;
    let store = Store::open(dir, StoreOptions { block_age: HOUR, ..Default::default() }).unwrap();
    store.sync_every(never);
    let mut start_options = StartOptions::default();
    start_options.snapshot_after = HOUR;
    Recorder::start_with_options(bus, store, options, tidewire_types::registry(), start_options)
        .unwrap()
}

#[test]
fn a_snapshot_does_not_wait_for_the_sync_interval() {
    let bus = participant(testing::free_domain(), "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let options = CaptureOptions { snapshot: Some(Default::default()), ..Default::default() };
    let recorder = recorder_without_syncs(&bus, dir.path(), options);
    let speed = matched_writer(&bus, "speed");

    recorder.snapshot();
    for count in 1..=3 {
        write_samples(&speed, 1);
        until_stats(&recorder, "the sync", |stats| stats.acknowledged() == count);
    }
}

#[test]
fn an_anomaly_has_the_samples_before_it_synced() {
    let bus = participant(testing::free_domain(), "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let recorder = recorder_without_syncs(&bus, dir.path(), CaptureOptions::default());
    let speed = matched_writer(&bus, "speed");
    let anomalies = bus.writer::<Anomaly>("anomaly", &blocking_qos()).unwrap();
    anomalies.wait_for_readers(1, TIMEOUT).unwrap();

    write_samples(&speed, 1);
    until_stats(&recorder, "the first commit", |stats| stats.acknowledged() == 1);
    write_samples(&speed, 1);
    until_stats(&recorder, "the sample", |stats| stats.topic("speed").unwrap().recorded == 2);
    assert_eq!(recorder.stats().acknowledged(), 1);

    anomalies.write(&Anomaly::default()).unwrap();
    until_stats(&recorder, "the sync", |stats| stats.acknowledged() == 3);
}

#[test]
fn a_recorder_that_stops_lists_its_open_snapshot_as_interrupted() {
    let bus = participant(testing::free_domain(), "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let recorder = snapshot_recorder(&bus, dir.path(), HOUR);
    let speed = matched_writer(&bus, "speed");

    write_samples(&speed, 5);
    recorder.snapshot();
    until_stats(&recorder, "the time before", |stats| stats.acknowledged() == 5);
    write_samples(&speed, 7);
    until_stats(&recorder, "the time after", |stats| stats.acknowledged() == 12);
    assert!(finished(dir.path()).unwrap().is_empty());
    recorder.stop(TIMEOUT).unwrap();

    let [snapshot] = &finished(dir.path()).unwrap()[..] else { panic!("not one snapshot") };
    assert_eq!((snapshot.state, snapshot.samples()), (SnapshotState::Interrupted, 12));
    assert_eq!(snapshot.trigger.topic, None);
}

#[test]
fn a_trigger_from_a_site_with_a_slow_clock_counts_and_is_not_uploaded_back() {
    let bus = participant(testing::free_domain(), "bridge", SHM);
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("robot");
    let recorder = snapshot_recorder(&bus, &recording, Duration::ZERO);
    let origin = Origin { site: "office".into(), point: "office/detect".into() };
    let topic = RawTopic::new("alarm", "Alarm", false);
    let alarm = bus.proxy_writer(&topic, None, &blocking_qos(), &origin).unwrap();
    alarm.wait_for_readers(1, TIMEOUT).unwrap();

    alarm.write(&[0, 1, 0, 0], now_ns() - DAY_NS, None).unwrap();
    until("the list", || !finished(&recording).unwrap().is_empty());
    recorder.stop(TIMEOUT).unwrap();

    assert!(finished(&recording).unwrap()[0].other_sites.contains("office"));
    let mut outbox = Outbox::new(recording, dir.path().join("cursor"), Box::new(|_| true));
    assert_eq!(outbox.next_chunk().unwrap(), None);
}
