//! Tests that what is written on the bus is recorded once, with its bytes, key, point and time.
//!
//! Each test runs a recorder and writers in a domain of its own, waits for the recorder's counters,
//! stops it, and reads the recording.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidewire_bus::{Participant, RawTopic, Transports, Writer, now_ns, testing};
use tidewire_capture::{CaptureOptions, CaptureStats, Recorder, SnapshotOptions};
use tidewire_idl::{
    Encoding, Guid, InstanceState, KeyHash, KeyReader, Sample, TypeRegistry, TypeSupport,
};
use tidewire_qos::Qos;
use tidewire_store::{Scan, Store, StoreReader};
use tidewire_types::sensor::{Temperature, Vibration};

use crate::common::*;

/// A recorder that knows no type.
fn untyped_recorder(bus: &Participant, dir: &Path, options: CaptureOptions) -> Recorder {
    let store = Store::open(dir, Default::default()).unwrap();
    Recorder::start(bus, store, options, TypeRegistry::new()).unwrap()
}

/// Reads the samples of a topic, by source time.
fn stored(dir: &Path, topic: &str) -> Vec<Sample> {
    let reader = StoreReader::open(dir).unwrap();
    let mut samples = Vec::new();
    for chunk in reader.scan(&Scan::topic(topic)).unwrap() {
        samples.extend(chunk.unwrap().samples().unwrap());
    }
    samples.sort_by_key(|sample| (sample.info.source_time, sample.info.sequence));
    samples
}

fn encoded<T: TypeSupport>(data: &T) -> Vec<u8> {
    let mut payload = Vec::new();
    data.encode(Encoding::default(), &mut payload);
    payload
}

fn stored_celsius(dir: &Path, topic: &str) -> Vec<f64> {
    let decode = |sample: &Sample| Temperature::decode(&sample.payload).unwrap().celsius;
    stored(dir, topic).iter().map(decode).collect()
}

fn write_celsius(writer: &Writer<Temperature>, point: &str, celsius: i32) {
    writer.write(&Temperature { point: point.into(), celsius: celsius.into() }).unwrap();
}

fn received_on(stats: &CaptureStats, topic: &str) -> u64 {
    stats.topic(topic).map_or(0, |topic| topic.received)
}

fn recorded_on(stats: &CaptureStats, topic: &str) -> u64 {
    stats.topic(topic).map_or(0, |topic| topic.recorded)
}

/// Compares the recorded vibrations with those that were written, each with its source time.
fn assert_vibrations_are_stored(dir: &Path, written: &[(i64, Vibration)], writer: Guid) {
    let found = stored(dir, "plant/vibration");
    assert_eq!(found.len(), written.len());
    for (found, (time, data)) in found.iter().zip(written) {
        assert_eq!(found.info.source_time, *time);
        assert_eq!(*found.info.point, *data.point);
        assert_eq!(found.info.key, data.key_hash());
        assert_eq!(found.payload, encoded(data));
        assert_eq!(found.info.writer, writer);
    }
}

/// The length of a blob after its CDR header. RTPS pads payloads to whole words (RTPS 2.5, 9.4.1),
/// so only such lengths come back as they were sent.
fn blob_body_len(index: usize) -> usize {
    index % 16 * 4
}

/// A sample of an unknown type is recorded at the point that its participant names.
fn assert_blobs_are_stored(dir: &Path, transports: Transports) {
    let blobs = stored(dir, "plant/blob");
    assert_eq!(blobs.len(), 500);
    for (i, found) in blobs.iter().enumerate() {
        assert_eq!(found.payload.len(), 4 + blob_body_len(i));
        if transports.shm {
            assert_eq!(&*found.info.point, "plant");
        } else {
            // The DDS backend announces no participant names: digits of the GUID stand in.
            assert_eq!(u32::from_str_radix(&found.info.point, 16).err(), None);
        }
    }
}

fn assert_vibration_topic_is_described(dir: &Path) {
    let reader = StoreReader::open(dir).unwrap();
    let topics: BTreeMap<_, _> =
        reader.topics().into_iter().map(|topic| (topic.meta.name.clone(), topic)).collect();
    let meta = &topics["plant/vibration"].meta;
    assert_eq!(meta.descriptor.as_ref(), Some(&*Vibration::descriptor()));
    assert!(meta.keyed);
    let qos: Qos = serde_json::from_value(meta.qos.clone()).unwrap();
    assert_eq!(qos.reliability, blocking_qos().reliability);
    assert_eq!(topics["plant/vibration"].points, ["pump1", "pump2", "pump3"]);
}

/// Records 500 samples each of a type that the recorder knows and of one that it does not.
fn record_known_and_unknown_type(transports: Transports) {
    let domain = testing::free_domain();
    let site = participant(domain, "plant", transports);
    let office = participant(domain, "desk", transports);
    let dir = tempfile::tempdir().unwrap();
    let recorder = start_recorder(&office, dir.path(), CaptureOptions::default());

    let vibration = site.writer::<Vibration>("plant/vibration", &blocking_qos()).unwrap();
    let raw = RawTopic::new("plant/blob", "vendor::Blob", false);
    let blob = site.raw_writer(&raw, &blocking_qos()).unwrap();
    vibration.wait_for_readers(1, TIMEOUT).unwrap();
    blob.wait_for_readers(1, TIMEOUT).unwrap();

    let start = now_ns();
    let mut written = Vec::new();
    for i in 0..500i64 {
        let point = ["pump1", "pump2", "pump3"][i as usize % 3];
        let data = Vibration { point: point.into(), x: i as f32, ..Default::default() };
        vibration.write_at(&data, start + i).unwrap();
        written.push((start + i, data));

        let body = (0..blob_body_len(i as usize)).map(|byte| byte as u8);
        let bytes: Vec<u8> = [0, 1, 0, 0].into_iter().chain(body).collect();
        blob.write(&bytes, start + i, None).unwrap();
    }
    until_stats(&recorder, "1000 samples", |stats| stats.recorded() == 1000);
    let stats = recorder.stop(TIMEOUT).unwrap();

    assert_vibrations_are_stored(dir.path(), &written, vibration.guid());
    assert_blobs_are_stored(dir.path(), transports);
    for (topic, known) in [("plant/vibration", true), ("plant/blob", false)] {
        let stats = stats.topic(topic).unwrap();
        assert_eq!((stats.received, stats.recorded, stats.acknowledged), (500, 500, 500));
        assert_eq!((stats.lost, stats.rejected, stats.malformed), (0, 0, 0));
        assert_eq!(stats.known_type, known);
        assert_eq!(stats.latency.count, 500);
    }
    assert_vibration_topic_is_described(dir.path());
}

#[test]
fn samples_of_any_source_time_are_recorded() {
    let bus = participant(testing::free_domain(), "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let recorder = untyped_recorder(&bus, dir.path(), CaptureOptions::default());
    let writer =
        bus.raw_writer(&RawTopic::new("t", "vendor::Blob", false), &blocking_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let times = [i64::MIN, now_ns(), i64::MAX];
    for time in times {
        writer.write(&[0, 1, 0, 0, 7, 7, 7, 7], time, None).unwrap();
    }
    until_stats(&recorder, "three samples", |stats| stats.recorded() == 3);
    assert!(!recorder.has_ended());
    let stats = recorder.stop(TIMEOUT).unwrap();

    assert_eq!(stats.topics[0].latency.max_ns, Some(i64::MAX), "{stats:#?}");
    let found: Vec<i64> =
        stored(dir.path(), "t").iter().map(|sample| sample.info.source_time).collect();
    assert_eq!(found, times);
}

#[test]
fn everything_is_recorded_over_shared_memory() {
    record_known_and_unknown_type(DDS_AND_SHM);
}

#[test]
fn everything_is_recorded_over_dds() {
    record_known_and_unknown_type(DDS);
}

#[test]
fn writers_of_different_qos_on_one_topic_are_each_recorded_once() {
    let domain = testing::free_domain();
    let site = participant(domain, "plant", DDS_AND_SHM);
    let office = participant(domain, "desk", DDS_AND_SHM);

    // These samples are written before the recorder starts, so it has to ask for history.
    let early = site.writer::<Temperature>("t", &Qos::event()).unwrap();
    for i in 0..10 {
        write_celsius(&early, "early", i);
    }
    let dir = tempfile::tempdir().unwrap();
    let recorder = start_recorder(&office, dir.path(), CaptureOptions::default());
    until_stats(&recorder, "history", |stats| stats.recorded() == 10);

    let strict = site.writer::<Temperature>("t", &Qos::reliable()).unwrap();
    let mut loose_qos = Qos::sensor_data();
    loose_qos.history = tidewire_qos::policy::History::KeepLast(100);
    let loose = site.writer::<Temperature>("t", &loose_qos).unwrap();
    for writer in [&strict, &loose] {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
    }
    // The new writers' own readers are created once their QoS is discovered.
    until_stats(&recorder, "three writers", |stats| stats.topics[0].writers == 3);
    // The reliable writer also matches the reader for BEST_EFFORT writers, which has to ignore it.
    strict.wait_for_readers(2, TIMEOUT).unwrap();

    for i in 0..50 {
        for (writer, point) in [(&early, "early"), (&strict, "strict"), (&loose, "loose")] {
            write_celsius(writer, point, i);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    until_stats(&recorder, "160 samples", |stats| stats.recorded() >= 160);
    let stats = recorder.stop(TIMEOUT).unwrap();

    let mut counts = BTreeMap::new();
    for sample in stored(dir.path(), "t") {
        *counts.entry(sample.info.point.to_string()).or_insert(0) += 1;
    }
    let expected = [("early", 60), ("loose", 50), ("strict", 50)];
    assert_eq!(
        counts,
        expected.map(|(point, count)| (point.to_owned(), count)).into(),
        "{stats:#?}"
    );
}

#[test]
fn disposes_are_recorded_at_their_point() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant", DDS_AND_SHM);
    let dir = tempfile::tempdir().unwrap();
    let recorder = start_recorder(&bus, dir.path(), CaptureOptions::default());
    let writer = bus.writer::<Temperature>("t", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let data = Temperature { point: "pump1".into(), celsius: 20.0 };
    writer.write(&data).unwrap();
    writer.dispose(&data).unwrap();
    until_stats(&recorder, "two samples", |stats| stats.recorded() == 2);
    let stats = recorder.stop(TIMEOUT).unwrap();

    assert_eq!(stats.topics[0].disposes, 1);
    let found = stored(dir.path(), "t");
    let dispose = found.iter().find(|sample| sample.info.state == InstanceState::Disposed).unwrap();
    assert_eq!(&*dispose.info.point, "pump1");
    assert_eq!(dispose.info.key, data.key_hash());
    let keys = KeyReader::new(&Temperature::descriptor()).unwrap();
    assert_eq!(keys.key_hash_of_key(&dispose.payload).unwrap(), data.key_hash());
    assert_ne!(dispose.info.key, KeyHash::default());
}

#[test]
fn options_choose_topics_and_a_second_type_is_reported() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant", DDS_AND_SHM);
    let dir = tempfile::tempdir().unwrap();
    let options = CaptureOptions {
        topics: vec!["plant/*".into()],
        exclude: vec!["*/camera".into()],
        ..Default::default()
    };
    let recorder = untyped_recorder(&bus, dir.path(), options);
    let write = |topic: &str, ty: &str| {
        let writer = bus.raw_writer(&RawTopic::new(topic, ty, false), &Qos::event()).unwrap();
        writer.write(&[0, 1, 0, 0, 7], now_ns(), None).unwrap();
        writer
    };

    // Only the first of these topics is selected.
    let _writers = [
        write("plant/a", "A"),
        write("plant/camera", "Image"),
        write("_tidewire/plant", "A"),
        write("exchange/quote", "Quote"),
    ];
    until_stats(&recorder, "one sample", |stats| stats.recorded() == 1);
    let _second_type = write("plant/a", "B");
    until_stats(&recorder, "a problem", |stats| !stats.problems.is_empty());
    let stats = recorder.stop(TIMEOUT).unwrap();

    assert_eq!(stats.topics.len(), 1);
    assert_eq!(stats.topics[0].topic, "plant/a");
    assert!(stats.problems[0].contains("is recorded with type A"), "{:?}", stats.problems);
}

#[test]
fn a_restarted_recorder_records_no_history_twice() {
    let domain = testing::free_domain();
    let site = participant(domain, "plant", DDS_AND_SHM);
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");
    let writer = site.writer::<Temperature>("state", &Qos::event()).unwrap();
    let write = |i: i32| write_celsius(&writer, &format!("pump{}", i % 3), i);
    let options = CaptureOptions::default();

    (0..10).for_each(write);
    let first = participant(domain, "recorder", DDS_AND_SHM);
    let first_recorder = start_recorder(&first, &dir, options.clone());
    until_stats(&first_recorder, "history", |stats| recorded_on(stats, "state") == 10);
    first_recorder.stop(Duration::from_millis(200)).unwrap();
    drop(first);

    // The durable writer sends all 13 samples to the next recorder.
    (10..13).for_each(write);
    let second = participant(domain, "recorder", DDS_AND_SHM);
    let second_recorder = start_recorder(&second, &dir, options);
    until_stats(&second_recorder, "what came meanwhile", |stats| recorded_on(stats, "state") == 3);
    let stats = second_recorder.stop(Duration::from_millis(200)).unwrap();

    assert_eq!(stats.topics[0].repeated, 10);
    assert_eq!(stored_celsius(&dir, "state"), (0..13).map(f64::from).collect::<Vec<_>>());
}

#[test]
fn a_recording_stops_on_time_while_sources_keep_writing() {
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let office = participant(domain, "desk", DDS_AND_SHM);
    let recorder = start_recorder(&office, dir.path(), CaptureOptions::default());
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let site = participant(domain, "plant", DDS_AND_SHM);
            let writer = site.writer::<Temperature>("t", &blocking_qos()).unwrap();
            while !done.load(Ordering::Relaxed) {
                write_celsius(&writer, "pump1", 20);
                std::thread::sleep(Duration::from_micros(200));
            }
        });
        until_stats(&recorder, "samples", |stats| stats.recorded() > 100);

        let cutoff = now_ns() + 200_000_000;
        let stats = recorder.stop_by(cutoff);
        done.store(true, Ordering::Relaxed);

        let stats = stats.unwrap();
        let found = stored(dir.path(), "t");
        assert_eq!(found.len() as u64, stats.recorded());
        assert!(found.iter().all(|sample| sample.info.reception_time <= cutoff));
    });
}

#[test]
fn a_filter_records_part_of_a_topic_and_reports_when_it_cannot() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant", DDS_AND_SHM);
    let dir = tempfile::tempdir().unwrap();
    let options = CaptureOptions {
        filters: vec![
            "plant/vib*:=x >= 5 AND point = 'p'".parse().unwrap(),
            // The type of the next topic lacks the member, and that of the last is unknown.
            "plant/wrong:=speed > 3".parse().unwrap(),
            "plant/blob:=size > 3".parse().unwrap(),
        ],
        ..CaptureOptions::default()
    };
    let recorder = start_recorder(&bus, dir.path(), options);
    let writer = bus.writer::<Vibration>("plant/vibration", &Qos::event()).unwrap();
    let unfiltered = bus.writer::<Vibration>("plant/all", &Qos::event()).unwrap();
    let _wrong = bus.writer::<Vibration>("plant/wrong", &Qos::event()).unwrap();
    let raw = RawTopic::new("plant/blob", "vendor::Blob", false);
    let _blob = bus.raw_writer(&raw, &Qos::event()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    unfiltered.wait_for_readers(1, TIMEOUT).unwrap();

    for i in 0..10u8 {
        let sample = Vibration { point: "p".into(), x: f32::from(i), ..Default::default() };
        writer.write(&sample).unwrap();
        unfiltered.write(&sample).unwrap();
    }
    until_stats(&recorder, "all samples and problems", |stats| {
        let is_filter_done = stats
            .topic("plant/vibration")
            .is_some_and(|topic| topic.recorded + topic.filtered == 10);
        is_filter_done && recorded_on(stats, "plant/all") == 10 && stats.problems.len() == 2
    });
    let stats = recorder.stop(Duration::from_secs(5)).unwrap();

    let topic = stats.topic("plant/vibration").unwrap();
    assert_eq!((topic.recorded, topic.received, topic.filtered, topic.lost), (5, 5, 5, 0));
    assert_eq!(stored(dir.path(), "plant/vibration").len(), 5);

    // A topic whose filter cannot be applied is reported, and not recorded.
    let problems = stats.problems.join("\n");
    for expected in
        ["has no member `speed`", "plant/wrong", "vendor::Blob is not known", "add its IDL"]
    {
        assert!(problems.contains(expected), "{problems}");
    }
    assert!(stats.topic("plant/wrong").is_none() && stats.topic("plant/blob").is_none());

    // A filter needs a topic and a complete condition.
    for invalid in ["x > 3", ":=x > 3", "t:=x >"] {
        assert!(invalid.parse::<tidewire_capture::TopicFilter>().is_err(), "{invalid}");
    }
}

#[test]
fn a_snapshot_has_the_last_samples_and_the_state_from_before() {
    let domain = testing::free_domain();
    let bus = participant(domain, "plant", SHM);
    let dir = tempfile::tempdir().unwrap();
    let snapshot = SnapshotOptions { max_bytes: 60_000, on: vec!["alarm".into()], duration: None };
    let options = CaptureOptions {
        topics: vec!["speed".into(), "state".into()],
        snapshot: Some(snapshot),
        ..CaptureOptions::default()
    };
    let recorder = start_recorder(&bus, dir.path(), options);
    let writer = |topic: &str, qos: &Qos| bus.writer::<Temperature>(topic, qos).unwrap();
    let state = writer("state", &Qos::event());
    let speed = writer("speed", &blocking_qos());
    let alarm = writer("alarm", &blocking_qos());
    for writer in [&state, &speed, &alarm] {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
    }

    // Before a trigger, samples are only held in memory.
    write_celsius(&state, "p", -1);
    until_stats(&recorder, "the state", |stats| received_on(stats, "state") == 1);
    for i in 0..1000 {
        write_celsius(&speed, "p", i);
    }
    until_stats(&recorder, "all", |stats| received_on(stats, "speed") == 1000);
    assert_eq!(recorder.stats().recorded(), 0);

    // An alarm stores as many of the last samples as fit into `max_bytes`.
    write_celsius(&alarm, "p", 1);
    until_stats(&recorder, "a snapshot", |stats| recorded_on(stats, "alarm") == 1);
    let kept = recorded_on(&recorder.stats(), "speed") as i32;
    assert!((50..250).contains(&kept), "{kept} samples do not take 60 kB");

    // The next snapshot adds one speed. With the state and the alarm, that makes three more.
    write_celsius(&speed, "p", 1000);
    until_stats(&recorder, "one more", |stats| received_on(stats, "speed") == 1001);
    recorder.snapshot();
    until_stats(&recorder, "all of it", |stats| stats.recorded() == kept as u64 + 3);

    // A sample after the last snapshot is not stored.
    write_celsius(&speed, "p", 1001);
    recorder.stop(TIMEOUT).unwrap();

    assert_eq!(stored_celsius(dir.path(), "state"), [-1.0]);
    let expected: Vec<f64> = (1000 - kept..=1000).map(f64::from).collect();
    assert_eq!(stored_celsius(dir.path(), "speed"), expected);
}

#[test]
fn a_topic_takes_shared_memory_only_once_a_writer_uses_that() {
    let dir = tempfile::tempdir().unwrap();
    let domain = testing::free_domain();
    let bus = participant(domain, "recorder", DDS_AND_SHM);
    let recorder = start_recorder(&bus, dir.path(), CaptureOptions::default());
    let write = |bus: &Participant, celsius| {
        let writer = bus.writer::<Temperature>("oven", &blocking_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        write_celsius(&writer, "oven1", celsius);
        writer
    };
    // This participant sees only what is in shared memory.
    let local = participant(domain, "local", SHM);

    let foreign = participant(domain, "foreign", DDS);
    let _foreign_writer = write(&foreign, 1);
    until_stats(&recorder, "the first sample", |stats| received_on(stats, "oven") == 1);
    assert!(local.topics().iter().all(|topic| topic.name != "oven"));

    let _local_writer = write(&local, 2);
    until_stats(&recorder, "the second sample", |stats| received_on(stats, "oven") == 2);
    recorder.stop(Duration::ZERO).unwrap();
    assert_eq!(stored_celsius(dir.path(), "oven"), [1.0, 2.0]);
}
