//! Tests that a replay sends what was recorded, with the same bytes, keys and order, and that its
//! options select, rename, cut and repeat it.
//!
//! The round trips use a real recorder. The other tests write their recordings directly, with
//! samples that carry one byte as their number.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawReader, RawTopic, Transports, now_ns, testing};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, TypeSupport};
use tidewire_qos::{DataRepresentation, Qos, Reliability};
use tidewire_replay::{Progress, ReplayOptions, Summary};
use tidewire_store::{Store, TopicMeta};
use tidewire_types::market::Quote;

use crate::common::{
    MS, TIMEOUT, keep_all, listen, number_in, number_payload, participant, play,
    stop_after_recording,
};

const SECOND: i64 = 1_000_000_000;
const DDS_AND_SHM: Transports = Transports { dds: true, shm: true };
const DDS: Transports = Transports { dds: true, shm: false };

/// Returns the next `count` samples, or fewer after the timeout.
fn receive(reader: &RawReader, count: usize) -> Vec<Sample> {
    let deadline = Instant::now() + TIMEOUT;
    let mut samples = Vec::new();
    while samples.len() < count && Instant::now() < deadline {
        samples.extend(reader.recv_timeout(Duration::from_millis(200)).unwrap());
    }
    samples
}

/// Records the topics `a` and `b/x`, each with the numbers 0 to 99, a millisecond apart.
fn record_two_topics(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let meta = |name: &str| TopicMeta {
        qos: serde_json::to_value(Qos::reliable()).unwrap(),
        ..TopicMeta::raw(name, "Number")
    };
    for name in ["a", "b/x"] {
        let topic = store.register_topic(&meta(name)).unwrap();
        for i in 0..100u8 {
            let time = SECOND + i64::from(i) * MS;
            store.append(topic, &sample(i, time)).unwrap();
        }
    }
    store.close().unwrap();
}

fn sample(number: u8, source_time: i64) -> Sample {
    crate::common::sample("test", number.into(), source_time, number_payload(number))
}

fn numbers_of(samples: &[Sample]) -> Vec<u8> {
    samples.iter().map(|sample| number_in(&sample.payload)).collect()
}

fn samples_per_topic(summary: &Summary) -> Vec<(&str, u64)> {
    summary.topics.iter().map(|topic| (topic.topic.as_str(), topic.samples)).collect()
}

/// A round trip has 300 quotes, and a dispose after every fiftieth.
const QUOTES_AND_DISPOSES: usize = 306;

/// Writes the quotes once a reader has matched. Returns the writer, to keep it alive.
fn write_quotes(exchange: &Participant, name: &str) -> tidewire_bus::Writer<Quote> {
    let max_blocking_time = tidewire_qos::Duration::from_secs(20);
    let reliability = Reliability::Reliable { max_blocking_time };
    let blocking_qos = Qos { reliability, ..Qos::reliable() };
    let writer = exchange.writer::<Quote>(name, &blocking_qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for i in 0..300u32 {
        let data = Quote {
            point: format!("gateway/{name}"),
            symbol: format!("S{}", i % 20),
            bid: 100.0 + f64::from(i),
            bid_size: i,
            ..Default::default()
        };
        writer.write(&data).unwrap();
        if i % 50 == 49 {
            writer.dispose(&data).unwrap();
        }
    }
    writer
}

fn assert_same_samples(received: &[Sample], recorded: &[Sample]) {
    assert_eq!(received.len(), recorded.len());
    for (received, recorded) in received.iter().zip(recorded) {
        assert_eq!(received.payload, recorded.payload);
        assert_eq!(received.info.key, recorded.info.key);
        assert_eq!(received.info.state, recorded.info.state);
        if recorded.info.state == InstanceState::Alive {
            assert_eq!(received.info.source_time, recorded.info.source_time);
        }
    }
}

/// Records quotes from the bus, replays them, and compares what arrives with the recording.
/// `name` is used for the topic, the point and the folder.
fn round_trip(transports: Transports, name: &str) {
    let domain = testing::free_domain();
    let exchange = participant(domain, "exchange", transports);
    let desk = participant(domain, "desk", transports);
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join(name);
    let store = Store::open(&dir, Default::default()).unwrap();
    let types = tidewire_types::registry();
    let recorder = Recorder::start(&desk, store, CaptureOptions::default(), types).unwrap();
    let writer = write_quotes(&exchange, name);
    stop_after_recording(recorder, QUOTES_AND_DISPOSES as u64);
    drop((writer, exchange));

    let reader = tidewire_store::StoreReader::open(&dir).unwrap();
    let recorded: Vec<Sample> =
        reader.merged(&[name], None, None).unwrap().map(|item| item.unwrap().1).collect();
    assert_eq!(recorded.len(), QUOTES_AND_DISPOSES);
    assert_eq!(*recorded[0].info.point, *format!("gateway/{name}"));

    // The replay needs a domain of its own: RustDDS ends a writer a while after it is dropped, and
    // meanwhile still offers its samples to new readers.
    let replay_domain = testing::free_domain();
    let listener = participant(replay_domain, "ear", transports);
    let topic = RawTopic::new(name, Quote::TYPE_NAME, true);
    // A raw reader that knows the type distinguishes instances over DDS too.
    let replay_reader = listener.raw_reader_of(&topic, &Quote::descriptor(), &keep_all()).unwrap();
    let player = participant(replay_domain, "player", transports);
    let options =
        ReplayOptions { rate: 20.0, keep_timestamps: true, wait: 10.0, ..ReplayOptions::new(&dir) };

    let summary = play(&player, &options).unwrap();

    assert_eq!(samples_per_topic(&summary), [(name, QUOTES_AND_DISPOSES as u64)]);
    assert!(summary.acknowledged);
    assert_same_samples(&receive(&replay_reader, QUOTES_AND_DISPOSES), &recorded);
    // The player is gone: its instances may be unregistered, but there is no further sample.
    while let Some(extra) = replay_reader.take().unwrap() {
        assert_ne!(extra.info.state, InstanceState::Alive, "{extra:?}");
    }
}

#[test]
fn bytes_keys_and_order_come_back_over_shared_memory() {
    round_trip(DDS_AND_SHM, "quotes");
}

#[test]
fn bytes_keys_and_order_come_back_over_dds() {
    round_trip(DDS, "Kurse/Börse °C");
}

/// Records and returns 40 samples: even numbers in XCDR2, odd ones in XCDR1. The last of each kind
/// is a dispose. The recorded QoS is that of an XCDR1 writer.
fn record_both_representations(dir: &Path) -> Vec<Sample> {
    // The second byte of the CDR header names the representation.
    const XCDR1: u8 = 1;
    const XCDR2: u8 = 7;

    let store = Store::open(dir, Default::default()).unwrap();
    let qos = serde_json::to_value(Qos::reliable()).unwrap();
    let meta = TopicMeta { keyed: true, qos, ..TopicMeta::raw("mixed", "Number") };
    let topic = store.register_topic(&meta).unwrap();

    let samples: Vec<Sample> = (0..40u8)
        .map(|i| {
            let mut sample = sample(i, 1_000_000 * i64::from(i));
            sample.info.key = KeyHash([i + 1; 16]);
            sample.info.state = if i < 38 { InstanceState::Alive } else { InstanceState::Disposed };
            let representation = if i % 2 == 0 { XCDR2 } else { XCDR1 };
            sample.payload = vec![0, representation, 0, 0, i, 0, 0, 0].into();
            sample
        })
        .collect();
    for sample in &samples {
        store.append(topic, sample).unwrap();
    }
    store.close().unwrap();
    samples
}

/// Returns states and payloads, sorted by number: samples of two writers have no common order.
fn sorted_contents(samples: &[Sample]) -> Vec<(InstanceState, Vec<u8>)> {
    let mut contents: Vec<_> =
        samples.iter().map(|sample| (sample.info.state, sample.payload.to_vec())).collect();
    contents.sort_by_key(|(_, payload)| number_in(payload));
    contents
}

/// A writer announces its representation, and remote readers refuse another one.
#[test]
fn samples_of_both_representations_reach_readers_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let recorded = record_both_representations(dir.path());
    let recorded_xcdr2: Vec<Sample> = recorded.iter().step_by(2).cloned().collect();

    // A QoS profile does not choose a representation. `Event` is a durable one.
    for profile in [None, Some("Reliable"), Some("Event")] {
        let domain = testing::free_domain();
        let listener = participant(domain, "ear", DDS);
        let reader_accepting = |accepted: &[DataRepresentation]| {
            let qos = Qos { data_representation: accepted.to_vec(), ..keep_all() };
            listener.raw_reader(&RawTopic::new("mixed", "Number", true), &qos).unwrap()
        };
        let both = reader_accepting(&[DataRepresentation::Xcdr1, DataRepresentation::Xcdr2]);
        let xcdr2_only = reader_accepting(&[DataRepresentation::Xcdr2]);
        let player = participant(domain, "player", DDS);
        let options = ReplayOptions {
            rate: f64::INFINITY,
            wait: 20.0,
            qos: profile.map(str::to_owned),
            ..ReplayOptions::new(dir.path())
        };

        let summary = play(&player, &options).unwrap();

        assert_eq!(samples_per_topic(&summary), [("mixed", 40)], "{profile:?}");
        assert_eq!(summary.topics[0].readers, 2, "{profile:?}");
        assert_eq!(sorted_contents(&receive(&both, 40)), sorted_contents(&recorded), "{profile:?}");
        let received_xcdr2 = receive(&xcdr2_only, 20);
        assert_eq!(
            sorted_contents(&received_xcdr2),
            sorted_contents(&recorded_xcdr2),
            "{profile:?}"
        );
    }
}

#[test]
fn topics_are_chosen_and_renamed() {
    let dir = tempfile::tempdir().unwrap();
    record_two_topics(dir.path());
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let base =
        || ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir.path()) };

    let summary = play(&bus, &ReplayOptions { topics: vec!["a".into()], ..base() }).unwrap();
    assert_eq!(samples_per_topic(&summary), [("a", 100)]);

    let summary = play(&bus, &ReplayOptions { regex: Some("^b/".into()), ..base() }).unwrap();
    assert_eq!(samples_per_topic(&summary), [("b/x", 100)]);

    let summary = play(&bus, &ReplayOptions { exclude: vec!["b/*".into()], ..base() }).unwrap();
    assert_eq!(samples_per_topic(&summary), [("a", 100)]);

    let reader = listen(&bus, "test/a");
    let remap = vec!["a:=test/a".parse().unwrap()];
    // A wait for readers that is longer than a clock can hold must not overflow.
    let wait = f64::MAX;
    let summary = play(&bus, &ReplayOptions { remap, wait, topics: vec!["a".into()], ..base() });
    assert_eq!(samples_per_topic(&summary.unwrap()), [("test/a", 100)]);
    let received = numbers_of(&receive(&reader, 100));
    assert_eq!(received, (0..100).collect::<Vec<u8>>());
}

#[test]
fn offsets_cut_the_recording() {
    let dir = tempfile::tempdir().unwrap();
    record_two_topics(dir.path());
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let options = ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset: 0.020,
        end_offset: Some(0.029),
        topics: vec!["a".into()],
        ..ReplayOptions::new(dir.path())
    };
    let reader = listen(&bus, "a");
    let before = now_ns();

    let summary = play(&bus, &options).unwrap();

    assert_eq!(summary.samples, 10);
    let received = receive(&reader, 10);
    assert_eq!(numbers_of(&received), (20..30).collect::<Vec<_>>());
    assert!(received.iter().all(|s| s.info.source_time >= before), "stamped as they are written");
}

/// The two topics lie a year apart, and each lasts 9 ms.
#[test]
fn topics_that_are_not_played_cause_no_wait() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let year = 365 * 86_400 * SECOND;
    for (name, first) in [("data", year), ("report", 2 * year)] {
        let topic = store.register_topic(&TopicMeta::raw(name, "Number")).unwrap();
        for i in 0..10 {
            store.append(topic, &sample(i, first + i64::from(i) * MS)).unwrap();
        }
    }
    store.close().unwrap();

    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    for topic in ["data", "report"] {
        let topics = vec![topic.into()];
        let options = ReplayOptions { wait: 0.0, topics, ..ReplayOptions::new(dir.path()) };
        let mut last = Progress::default();
        let stop = AtomicBool::new(false);

        let summary =
            tidewire_replay::run(&bus, &options, &stop, &mut |progress| last = progress).unwrap();

        assert_eq!((summary.samples, last.duration_ns), (10, 9_000_000), "{topic}");
    }
}

/// A recorded writer of one instance. Its GUID and the key hash each repeat one byte.
struct InstanceWriter {
    guid: u8,
    key: u8,
}

impl InstanceWriter {
    fn value(&self, number: u8, time: i64) -> Sample {
        let mut sample = sample(number, time);
        sample.info.writer = Guid([self.guid; 16]);
        sample.info.key = KeyHash([self.key; 16]);
        sample
    }

    fn end(&self, state: InstanceState, time: i64) -> Sample {
        let mut sample = self.value(0, time);
        sample.info.state = state;
        sample
    }
}

/// Records seconds 1 to 7 of the durable topic `mounts` and the volatile topic `gauge`.
/// The tens digit of a number is its writer.
fn record_mounts_and_gauge(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let register = |name: &str, qos: Qos| {
        let qos = serde_json::to_value(qos).unwrap();
        let meta = TopicMeta { qos, keyed: true, ..TopicMeta::raw(name, "Number") };
        store.register_topic(&meta).unwrap()
    };
    let mounts = register("mounts", Qos::event());
    let gauge = register("gauge", Qos::reliable());

    // Two writers announce the same instance once, and one of them leaves.
    let staying = InstanceWriter { guid: 1, key: 6 };
    let leaving = InstanceWriter { guid: 2, key: 6 };
    store.append(mounts, &staying.value(10, SECOND)).unwrap();
    store.append(mounts, &leaving.value(20, 2 * SECOND)).unwrap();
    store.append(mounts, &leaving.end(InstanceState::Unregistered, 2 * SECOND)).unwrap();

    // On each topic, one writer reports every second.
    let repeating = InstanceWriter { guid: 3, key: 7 };
    let sensor = InstanceWriter { guid: 9, key: 5 };
    for second in 1..8 {
        store.append(mounts, &repeating.value(30 + second as u8, second * SECOND)).unwrap();
        store.append(gauge, &sensor.value(90 + second as u8, second * SECOND)).unwrap();
    }

    // The last writer takes its value back.
    let disposing = InstanceWriter { guid: 4, key: 8 };
    store.append(mounts, &disposing.value(40, SECOND)).unwrap();
    store.append(mounts, &disposing.end(InstanceState::Disposed, 3 * SECOND)).unwrap();
    store.close().unwrap();
}

#[test]
fn what_durable_topics_held_at_the_offset_comes_first() {
    let dir = tempfile::tempdir().unwrap();
    record_mounts_and_gauge(dir.path());
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let readers = ["mounts", "gauge"]
        .map(|name| bus.raw_reader(&RawTopic::new(name, "Number", true), &keep_all()).unwrap());
    let [mounts, gauge] = &readers;
    let starting_at = |start_offset| ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset,
        ..ReplayOptions::new(dir.path())
    };

    // The replay starts at second 5. What the durable writers kept from before comes first, in the
    // order of its times, without the disposed 40.
    assert_eq!(
        samples_per_topic(&play(&bus, &starting_at(4.0)).unwrap()),
        [("mounts", 9), ("gauge", 3)]
    );
    assert_eq!(numbers_of(&receive(mounts, 9)), [10, 31, 20, 32, 33, 34, 35, 36, 37]);
    assert_eq!(numbers_of(&receive(gauge, 3)), [95, 96, 97]);

    // From the beginning nothing is played twice.
    assert_eq!(
        samples_per_topic(&play(&bus, &starting_at(0.0)).unwrap()),
        [("mounts", 12), ("gauge", 7)]
    );
}

#[test]
fn samples_of_any_source_time_are_played() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("a", "Number")).unwrap();
    for (i, time) in [(0, i64::MIN), (1, 0), (2, i64::MAX)] {
        store.append(topic, &sample(i, time)).unwrap();
    }
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let options =
        ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir.path()) };

    let mut last = Progress::default();
    let summary = tidewire_replay::run(&bus, &options, &AtomicBool::new(false), &mut |progress| {
        last = progress
    });

    assert_eq!(samples_per_topic(&summary.unwrap()), [("a", 3)]);
    assert_eq!((last.position_ns, last.duration_ns), (i64::MAX, i64::MAX));
}

#[test]
fn a_loop_goes_round_until_stopped_and_keeps_the_pace() {
    let dir = tempfile::tempdir().unwrap();
    record_two_topics(dir.path());
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let options =
        ReplayOptions { loop_: true, rate: 2.0, wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let stop = AtomicBool::new(false);
    let mut reports: Vec<Progress> = Vec::new();

    let summary = tidewire_replay::run(&bus, &options, &stop, &mut |progress| {
        reports.push(progress);
        if progress.round >= 3 {
            stop.store(true, Ordering::Relaxed);
        }
    })
    .unwrap();

    assert!(summary.rounds >= 3 && summary.samples >= 400, "{summary:?}");
    // At double speed, each full round of 99 ms takes at least 49 ms.
    assert!(summary.elapsed_ns >= (summary.rounds - 1) * 49_000_000, "{summary:?}");
    assert_eq!(reports[0].duration_ns, 99_000_000);
    assert!(reports.iter().all(|progress| progress.position_ns <= progress.duration_ns));
}

#[test]
fn errors_name_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    record_two_topics(dir.path());
    let bus = participant(testing::free_domain(), "player", DDS_AND_SHM);
    let base = || ReplayOptions { wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let failure = |options: ReplayOptions| play(&bus, &options).unwrap_err().to_string();

    // The selection does not match the recording.
    let error = failure(ReplayOptions { topics: vec!["c".into()], ..base() });
    assert_eq!(error, "topics: no topic \"c\" in this recording; it has \"a\", \"b/x\"");
    let error = failure(ReplayOptions { remap: vec!["c:=d".parse().unwrap()], ..base() });
    assert!(error.starts_with("remap: no topic \"c\""), "{error}");
    let error = failure(ReplayOptions { exclude: vec!["*".into()], ..base() });
    assert!(error.starts_with("no recorded topic passes"), "{error}");

    // An option has an invalid value.
    assert!(failure(ReplayOptions { rate: 0.0, ..base() }).starts_with("rate: 0 is not above 0"));
    assert!(failure(ReplayOptions { regex: Some("(".into()), ..base() }).starts_with("regex: "));
    let error = failure(ReplayOptions { start_offset: 5.0, ..base() });
    assert!(error.contains("past the recording's end; it lasts 0.099 s"), "{error}");
    let error = failure(ReplayOptions { dir: dir.path().join("nothing"), ..base() });
    assert!(error.contains("not a recording"), "{error}");
    assert!("a=b".parse::<tidewire_replay::Remap>().is_err());
}
