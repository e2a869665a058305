//! What was recorded comes back: the same bytes, keys and order, under the names asked for.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawReader, RawTopic, Transports, now_ns, testing};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_idl::{InstanceState, KeyHash, Sample, TypeSupport};
use tidewire_qos::{DataRepresentation, History, Qos, Reliability};
use tidewire_replay::{Progress, ReplayError, ReplayOptions, Summary};
use tidewire_store::{Store, TopicMeta};
use tidewire_types::market::Quote;

const TIMEOUT: Duration = Duration::from_secs(20);
const BOTH: Transports = Transports { dds: true, shm: true };
const DDS: Transports = Transports { dds: true, shm: false };

fn participant(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

fn all() -> Qos {
    let mut qos = Qos::reliable();
    qos.history = History::KeepAll;
    qos
}

fn take(reader: &RawReader, count: usize) -> Vec<Sample> {
    let deadline = Instant::now() + TIMEOUT;
    let mut samples = Vec::new();
    while samples.len() < count && Instant::now() < deadline {
        samples.extend(reader.recv_timeout(Duration::from_millis(200)).unwrap());
    }
    samples
}

/// Two topics, `a` and `b/x`, with a sample each per ms for 100 ms, numbered in the last byte.
fn recording(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let meta = |name: &str| TopicMeta {
        qos: serde_json::to_value(Qos::reliable()).unwrap(),
        ..TopicMeta::raw(name, "Number")
    };
    for name in ["a", "b/x"] {
        let topic = store.register_topic(&meta(name)).unwrap();
        for i in 0..100u8 {
            let time = 1_000_000_000 + i64::from(i) * 1_000_000;
            store.append(topic, &sample(i, time)).unwrap();
        }
    }
    store.close().unwrap();
}

fn sample(i: u8, source_time: i64) -> Sample {
    crate::common::sample("test", i.into(), source_time, vec![0, 1, 0, 0, i])
}

fn number(name: &str) -> RawTopic {
    RawTopic::new(name, "Number", false)
}

fn run(bus: &Participant, options: &ReplayOptions) -> Result<Summary, ReplayError> {
    tidewire_replay::run(bus, options, &AtomicBool::new(false), &mut |_| ())
}

fn played(summary: &Summary) -> Vec<(&str, u64)> {
    summary.topics.iter().map(|t| (t.topic.as_str(), t.samples)).collect()
}

/// Topic, point and folder have names beyond ASCII where the topic has one.
fn round_trip(transports: Transports, name: &str) {
    let domain = testing::free_domain();
    let exchange = participant(domain, "exchange", transports);
    let office = participant(domain, "desk", transports);
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join(name);
    let store = Store::open(&dir, Default::default()).unwrap();
    let types = tidewire_types::registry();
    let recorder = Recorder::start(&office, store, CaptureOptions::default(), types).unwrap();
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
    let deadline = Instant::now() + TIMEOUT;
    while recorder.stats().recorded() < 306 {
        assert!(Instant::now() < deadline, "{:#?}", recorder.stats());
        std::thread::sleep(Duration::from_millis(5));
    }
    recorder.stop(TIMEOUT).unwrap();
    drop((writer, exchange));

    let reader = tidewire_store::StoreReader::open(&dir).unwrap();
    let recorded: Vec<Sample> =
        reader.merged(&[name], None, None).unwrap().map(|item| item.unwrap().1).collect();
    assert_eq!(recorded.len(), 306);
    assert_eq!(*recorded[0].info.point, *format!("gateway/{name}"));

    // A raw reader that knows the type distinguishes instances over DDS too. A domain of their own: RustDDS ends a
    // writer a while after it is dropped, and meanwhile still offers its samples to new readers.
    let elsewhere = testing::free_domain();
    let ear = participant(elsewhere, "ear", transports);
    let topic = RawTopic::new(name, Quote::TYPE_NAME, true);
    let listener = ear.raw_reader_of(&topic, &Quote::descriptor(), &all()).unwrap();
    let player = participant(elsewhere, "player", transports);
    let options =
        ReplayOptions { rate: 20.0, keep_timestamps: true, wait: 10.0, ..ReplayOptions::new(&dir) };
    let summary = run(&player, &options).unwrap();
    assert_eq!(played(&summary), [(name, 306)]);
    assert!(summary.acknowledged);
    let received = take(&listener, 306);
    assert_eq!(received.len(), 306);
    for (received, recorded) in received.iter().zip(&recorded) {
        assert_eq!(received.payload, recorded.payload);
        assert_eq!(received.info.key, recorded.info.key);
        assert_eq!(received.info.state, recorded.info.state);
        if recorded.info.state == InstanceState::Alive {
            assert_eq!(received.info.source_time, recorded.info.source_time);
        }
    }
    // The player is gone: its instances may be unregistered, but there is no further sample.
    while let Some(extra) = listener.take().unwrap() {
        assert_ne!(extra.info.state, InstanceState::Alive, "{extra:?}");
    }
}

#[test]
fn bytes_keys_and_order_come_back_over_shared_memory() {
    round_trip(BOTH, "quotes");
}

#[test]
fn bytes_keys_and_order_come_back_over_dds() {
    round_trip(DDS, "Kurse/Börse °C");
}

/// Samples of two writers, XCDR2 and XCDR1 in turn, the last of each an end; the QoS kept is that of
/// the latter.
fn mixed(dir: &Path) -> Vec<Sample> {
    let store = Store::open(dir, Default::default()).unwrap();
    let qos = serde_json::to_value(Qos::reliable()).unwrap();
    let meta = TopicMeta { keyed: true, qos, ..TopicMeta::raw("mixed", "Number") };
    let topic = store.register_topic(&meta).unwrap();
    let samples: Vec<Sample> = (0..40u8)
        .map(|i| {
            let mut sample = sample(i, 1_000_000 * i64::from(i));
            sample.info.key = KeyHash([i + 1; 16]);
            sample.info.state = if i < 38 { InstanceState::Alive } else { InstanceState::Disposed };
            sample.payload = vec![0, [7, 1][i as usize % 2], 0, 0, i, 0, 0, 0].into();
            sample
        })
        .collect();
    samples.iter().for_each(|sample| _ = store.append(topic, sample).unwrap());
    store.close().unwrap();
    samples
}

/// A writer announces its representation, and remote readers refuse another one.
#[test]
fn samples_of_both_representations_reach_readers_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let recorded = mixed(dir.path());
    // A profile says nothing of the representation; the last one is durable.
    for profile in [None, Some("Reliable"), Some("Event")] {
        let domain = testing::free_domain();
        let ear = participant(domain, "ear", DDS);
        let listener = |accepted: &[DataRepresentation]| {
            let qos = Qos { data_representation: accepted.to_vec(), ..all() };
            ear.raw_reader(&RawTopic::new("mixed", "Number", true), &qos).unwrap()
        };
        let both = listener(&[DataRepresentation::Xcdr1, DataRepresentation::Xcdr2]);
        let second = listener(&[DataRepresentation::Xcdr2]);
        let player = participant(domain, "player", DDS);
        let options = ReplayOptions {
            rate: f64::INFINITY,
            wait: 20.0,
            qos: profile.map(str::to_owned),
            ..ReplayOptions::new(dir.path())
        };
        let summary = run(&player, &options).unwrap();
        assert_eq!(played(&summary), [("mixed", 40)], "{profile:?}");
        assert_eq!(summary.topics[0].readers, 2, "{profile:?}");
        // Two writers: each has its own order.
        let received = |reader: &RawReader, count: usize| {
            let mut received: Vec<_> =
                take(reader, count).into_iter().map(|s| (s.info.state, s.payload)).collect();
            received.sort_by_key(|(_, payload)| payload[4]);
            received
        };
        let expected = |step: usize| -> Vec<_> {
            recorded.iter().step_by(step).map(|s| (s.info.state, s.payload.clone())).collect()
        };
        assert_eq!(received(&both, 40), expected(1), "{profile:?}");
        assert_eq!(received(&second, 20), expected(2), "{profile:?}");
    }
}

#[test]
fn topics_are_chosen_and_renamed() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player", BOTH);
    let base =
        || ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let list = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
    let summary = run(&bus, &ReplayOptions { topics: list(&["a"]), ..base() }).unwrap();
    assert_eq!(played(&summary), [("a", 100)]);
    let summary = run(&bus, &ReplayOptions { regex: Some("^b/".into()), ..base() }).unwrap();
    assert_eq!(played(&summary), [("b/x", 100)]);
    let summary = run(&bus, &ReplayOptions { exclude: list(&["b/*"]), ..base() }).unwrap();
    assert_eq!(played(&summary), [("a", 100)]);

    let reader = bus.raw_reader(&number("test/a"), &all()).unwrap();
    let remap = vec!["a:=test/a".parse().unwrap()];
    // More than a clock can hold.
    let wait = f64::MAX;
    let summary = run(&bus, &ReplayOptions { remap, wait, topics: list(&["a"]), ..base() });
    assert_eq!(played(&summary.unwrap()), [("test/a", 100)]);
    let received: Vec<u8> = take(&reader, 100).iter().map(|s| s.payload[4]).collect();
    assert_eq!(received, (0..100).collect::<Vec<u8>>());
}

#[test]
fn offsets_cut_the_recording() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player", BOTH);
    let options = ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset: 0.020,
        end_offset: Some(0.029),
        topics: vec!["a".into()],
        ..ReplayOptions::new(dir.path())
    };
    let reader = bus.raw_reader(&number("a"), &all()).unwrap();
    let before = now_ns();
    assert_eq!(run(&bus, &options).unwrap().samples, 10);
    let received = take(&reader, 10);
    assert_eq!(
        received.iter().map(|s| s.payload[4]).collect::<Vec<_>>(),
        (20..30).collect::<Vec<_>>()
    );
    assert!(received.iter().all(|s| s.info.source_time >= before), "stamped as they are written");
}

/// Two programs announce their state once, a third again and again, a fourth takes its one back.
#[test]
fn topics_that_are_not_played_cause_no_wait() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let year = 365 * 86_400 * 1_000_000_000;
    for (name, first) in [("data", year), ("report", 2 * year)] {
        let topic = store.register_topic(&TopicMeta::raw(name, "Number")).unwrap();
        for i in 0..10 {
            store.append(topic, &sample(i, first + i64::from(i) * 1_000_000)).unwrap();
        }
    }
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "player", BOTH);
    for topic in ["data", "report"] {
        let topics = vec![topic.into()];
        let options = ReplayOptions { wait: 0.0, topics, ..ReplayOptions::new(dir.path()) };
        let mut last = Progress::default();
        let stop = AtomicBool::new(false);
        let summary = tidewire_replay::run(&bus, &options, &stop, &mut |now| last = now).unwrap();
        assert_eq!((summary.samples, last.duration_ns), (10, 9_000_000), "{topic}");
    }
}

#[test]
fn what_durable_topics_held_at_the_offset_comes_first() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let mut topics = Vec::new();
    for (name, qos) in [("mounts", Qos::event()), ("gauge", Qos::reliable())] {
        let qos = serde_json::to_value(qos).unwrap();
        let meta = TopicMeta { qos, keyed: true, ..TopicMeta::raw(name, "Number") };
        topics.push(store.register_topic(&meta).unwrap());
    }
    let write = |topic: usize, writer: u8, key: u8, second: i64, number: u8, state| {
        let mut sample = sample(number, second * 1_000_000_000);
        sample.info.writer = tidewire_idl::Guid([writer; 16]);
        sample.info.key = KeyHash([key; 16]);
        sample.info.state = state;
        store.append(topics[topic], &sample).unwrap();
    };
    use InstanceState::{Alive, Disposed, Unregistered};
    write(0, 1, 6, 1, 10, Alive);
    write(0, 2, 6, 2, 20, Alive);
    write(0, 2, 6, 2, 0, Unregistered);
    for second in 1..8 {
        write(0, 3, 7, second, 30 + second as u8, Alive);
        write(1, 9, 5, second, 90 + second as u8, Alive);
    }
    write(0, 4, 8, 1, 40, Alive);
    write(0, 4, 8, 3, 0, Disposed);
    store.close().unwrap();

    let bus = participant(testing::free_domain(), "player", BOTH);
    let listeners = ["mounts", "gauge"]
        .map(|name| bus.raw_reader(&RawTopic::new(name, "Number", true), &all()).unwrap());
    let received = |reader: &RawReader, count: usize| -> Vec<u8> {
        take(reader, count).iter().map(|sample| sample.payload[4]).collect()
    };
    let options = |start_offset| ReplayOptions {
        rate: f64::INFINITY,
        wait: 5.0,
        start_offset,
        ..ReplayOptions::new(dir.path())
    };
    assert_eq!(played(&run(&bus, &options(4.0)).unwrap()), [("mounts", 9), ("gauge", 3)]);
    // All that their writers kept, in the order of their times.
    assert_eq!(received(&listeners[0], 9), [10, 31, 20, 32, 33, 34, 35, 36, 37]);
    assert_eq!(received(&listeners[1], 3), [95, 96, 97]);
    // From the beginning nothing is played twice.
    assert_eq!(played(&run(&bus, &options(0.0)).unwrap()), [("mounts", 12), ("gauge", 7)]);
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
    let bus = participant(testing::free_domain(), "player", BOTH);
    let options =
        ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let mut last = Progress::default();
    let play = tidewire_replay::run(&bus, &options, &AtomicBool::new(false), &mut |p| last = p);
    assert_eq!(played(&play.unwrap()), [("a", 3)]);
    assert_eq!((last.position_ns, last.duration_ns), (i64::MAX, i64::MAX));
}

#[test]
fn a_loop_goes_round_until_stopped_and_keeps_the_pace() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player", BOTH);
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
    // 99 ms recorded take at least half of that, every full round.
    assert!(summary.elapsed_ns >= (summary.rounds - 1) * 49_000_000, "{summary:?}");
    assert_eq!(reports[0].duration_ns, 99_000_000);
    assert!(reports.iter().all(|p| p.position_ns <= p.duration_ns));
}

#[test]
fn errors_name_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player", BOTH);
    let base = || ReplayOptions { wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let failure = |options: ReplayOptions| run(&bus, &options).unwrap_err().to_string();
    let error = failure(ReplayOptions { topics: vec!["c".into()], ..base() });
    assert_eq!(error, "topics: no topic \"c\" in this recording; it has \"a\", \"b/x\"");
    let error = failure(ReplayOptions { remap: vec!["c:=d".parse().unwrap()], ..base() });
    assert!(error.starts_with("remap: no topic \"c\""), "{error}");
    let error = failure(ReplayOptions { exclude: vec!["*".into()], ..base() });
    assert!(error.starts_with("no recorded topic passes"), "{error}");
    assert!(failure(ReplayOptions { rate: 0.0, ..base() }).starts_with("rate: 0 is not above 0"));
    assert!(failure(ReplayOptions { regex: Some("(".into()), ..base() }).starts_with("regex: "));
    let error = failure(ReplayOptions { start_offset: 5.0, ..base() });
    assert!(error.contains("past the recording's end; it lasts 0.099 s"), "{error}");
    let error = failure(ReplayOptions { dir: dir.path().join("nothing"), ..base() });
    assert!(error.contains("not a recording"), "{error}");
    assert!("a=b".parse::<tidewire_replay::Remap>().is_err());
}
