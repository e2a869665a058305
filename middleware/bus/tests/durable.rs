//! Late readers of TRANSIENT topics get the history first, and each sample once.
//!
//! The history comes from a [`FakeService`]. The participant `plant` writes, `console` reads, and
//! `server` hosts the service. Samples are told apart by their `celsius` value.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};

use tidewire_bus::{
    DurabilityService, Guid, InstanceState, KeyHash, Participant, RawReader, Reader, Sample,
    SampleInfo, Transports, Writer, now_ns, testing,
};
use tidewire_idl::{Encoding, TypeSupport};
use tidewire_qos::Qos;
use tidewire_qos::policy::{DestinationOrder, Durability, History};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const NOTHING: [f64; 0] = [];
const NEVER_EXPIRES: i64 = 0;

fn transient_qos() -> Qos {
    let mut qos = Qos { durability: Durability::Transient, ..lossless_qos() };
    qos.durability_service.history = History::KeepAll;
    qos
}

fn temperature(pump: usize, celsius: f64) -> Temperature {
    Temperature { point: format!("pump{pump}"), celsius }
}

/// A sample that a departed writer has left. Its value is also its sequence number.
fn stored_sample(value: Temperature, source_time: i64) -> Sample {
    let mut payload = Vec::new();
    value.encode(Encoding::default(), &mut payload);
    let info = SampleInfo {
        source_time,
        reception_time: source_time,
        writer: Guid([9; 16]),
        sequence: value.celsius as u64,
        key: value.key_hash(),
        state: InstanceState::Alive,
        point: "gone".into(),
    };
    Sample { info, payload: payload.into() }
}

/// A durability service that answers every request with the same samples, until it is dropped.
struct FakeService {
    stop: std::sync::Arc<AtomicBool>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl FakeService {
    /// Serves `kept` on a thread. If there is a `gate`, the first answer waits for a message on it.
    fn start(bus: &Participant, kept: Vec<Sample>, gate: Option<Receiver<()>>) -> Self {
        let service = DurabilityService::new(bus).unwrap();
        let stop = std::sync::Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let thread = std::thread::spawn(move || {
            let mut gate = gate;
            while !stopped.load(Ordering::Acquire) {
                std::thread::sleep(std::time::Duration::from_millis(5));
                let requests = service.requests();
                if requests.is_empty() {
                    continue;
                }
                if let Some(gate) = gate.take()
                    && gate.recv().is_err()
                {
                    return;
                }
                for request in &requests {
                    let history = kept.iter().map(|sample| (sample.clone(), NEVER_EXPIRES));
                    service.answer(request, history).unwrap();
                }
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for FakeService {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
        let ended = self.thread.take().unwrap().join();
        assert!(ended.is_ok() || std::thread::panicking());
    }
}

/// Asserts that a sample written now is the reader's next one. That shows the absence of duplicates
/// once no service is answering the reader.
#[track_caller]
fn assert_nothing_follows(reader: &Reader<Temperature>, writer: &Writer<Temperature>) {
    const MARKER: f64 = -1.0;
    writer.write(&temperature(9, MARKER)).unwrap();
    assert_eq!(take_celsius_up_to(reader, MARKER), [MARKER]);
}

#[test]
fn live_samples_wait_for_history_and_come_once() {
    for transports in [DDS, BOTH] {
        // Under KEEP_LAST, DDS samples are filtered on arrival. Other samples are filtered later.
        for (order, history) in [
            (DestinationOrder::ByReceptionTimestamp, History::KeepAll),
            (DestinationOrder::BySourceTimestamp, History::KeepAll),
            (DestinationOrder::BySourceTimestamp, History::KeepLast(6)),
        ] {
            check_history_comes_first(transports, order, history);
        }
    }
}

fn check_history_comes_first(transports: Transports, order: DestinationOrder, history: History) {
    let domain = testing::free_domain();
    let [plant, console, server] =
        ["plant", "console", "server"].map(|name| join(domain, name, transports));
    let qos = Qos { destination_order: order, ..transient_qos() };
    let writer = plant.writer::<Temperature>("pumps", &qos).unwrap();

    // The service has 1 to 4 from a departed writer, and 5 to 8 from the live one.
    let start = now_ns();
    let mut kept: Vec<Sample> = (1..=4)
        .map(|i| stored_sample(temperature(i % 2, i as f64), start - 100 + i as i64))
        .collect();
    let recorder = server.raw_reader(&pumps_topic(), &lossless_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    for i in 5..=8 {
        writer.write(&temperature(i % 2, i as f64)).unwrap();
    }
    until("the recorder", || {
        recorder.take_into(&mut kept, 10);
        kept.len() == 8
    });
    let (open_gate, gate) = channel();
    let _service = FakeService::start(&server, kept, Some(gate));
    until("the service to be found", || !console.durability_services().is_empty());

    // 9 to 12 are written while the reader waits for the service's answer.
    let reader = console.reader::<Temperature>("pumps", &Qos { history, ..qos.clone() }).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();
    for i in 9..=12 {
        writer.write(&temperature(i % 2, i as f64)).unwrap();
    }
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    wait_for_data(&reader);
    assert_eq!(drain_celsius(&reader), NOTHING, "{transports:?} {order:?}");

    open_gate.send(()).unwrap();
    assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
    let all: Vec<f64> = (1..=12).map(f64::from).collect();
    assert_eq!(take_celsius_up_to(&reader, 12.0), all, "{transports:?} {order:?}");
    assert_nothing_follows(&reader, &writer);
    assert_eq!(reader.lost(), 0);
}

fn pumps_topic() -> tidewire_bus::RawTopic {
    tidewire_bus::RawTopic::new("pumps", Temperature::TYPE_NAME, true)
}

#[test]
fn what_was_taken_before_a_service_came_is_not_followed_by_older_values() {
    let domain = testing::free_domain();
    let [plant, console, server] =
        ["plant", "console", "server"].map(|name| join(domain, name, BOTH));
    let keep_last_qos = Qos { history: History::KeepLast(1), ..transient_qos() };
    let readers = [&keep_last_qos, &transient_qos()]
        .map(|qos| console.reader::<Temperature>("pumps", qos).unwrap());
    let writer = plant.writer::<Temperature>("pumps", &transient_qos()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();
    let long_ago = now_ns() - 1_000_000_000;
    writer.write(&temperature(0, 50.0)).unwrap();
    for reader in &readers {
        assert_eq!(take_celsius_up_to(reader, 50.0), [50.0]);
    }

    let kept = vec![
        stored_sample(temperature(0, 1.0), long_ago),
        stored_sample(temperature(1, 2.0), long_ago + 1),
        stored_sample(temperature(1, 3.0), long_ago + 2),
    ];
    let _service = FakeService::start(&server, kept, None);
    let [keeps_last, keeps_all] = &readers;

    for reader in &readers {
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
    }
    assert_eq!(drain_celsius(keeps_last), [3.0], "the last of the other instance");
    assert_eq!(
        drain_celsius(keeps_all),
        [1.0, 2.0, 3.0],
        "a KEEP_ALL reader gets everything, if late"
    );
}

#[test]
fn a_departed_or_silent_service_blocks_no_reader_for_ever() {
    let domain = testing::free_domain();
    let [plant, console, server] =
        ["plant", "console", "server"].map(|name| join(domain, name, BOTH));
    let writer = plant.writer::<Temperature>("pumps", &transient_qos()).unwrap();
    let service = DurabilityService::new(&server).unwrap();
    until("the service to be found", || !console.durability_services().is_empty());

    // The service never answers, so the live sample is held until the request times out.
    let reader = console.reader::<Temperature>("pumps", &transient_qos()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&temperature(0, 1.0)).unwrap();
    wait_for_data(&reader);
    assert_eq!(drain_celsius(&reader), NOTHING);
    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("the request times out");
    assert_eq!(sample.data.celsius, 1.0);

    // A waiting reader is also released when the service leaves.
    let second = console.reader::<Temperature>("pumps", &transient_qos()).unwrap();
    wait_for_data(&second);
    assert_eq!(drain_celsius(&second), NOTHING, "it waits as the first did");
    drop(service);
    until("the service to be gone", || console.durability_services().is_empty());
    assert_eq!(take_celsius_up_to(&second, 1.0), [1.0]);
    assert_nothing_follows(&second, &writer);
    assert!(!second.wait_for_historical_data(std::time::Duration::from_millis(50)).unwrap());
}

#[test]
fn large_and_many_samples_of_unknown_type_come_back_whole() {
    for transports in [DDS, BOTH] {
        let domain = testing::free_domain();
        let [console, server] = ["console", "server"].map(|name| join(domain, name, transports));

        // These are more samples than RustDDS keeps for a reader that has not come yet.
        let mut kept: Vec<Sample> = (0..20_000)
            .map(|i| {
                let mut sample = stored_sample(temperature(0, f64::from(i)), i64::from(i));
                sample.payload = payload(&[i as u32]).into();
                sample.info.key = KeyHash::default();
                sample
            })
            .collect();
        let large = payload(&vec![7; 400_000]);
        kept[10_000].payload = large.clone().into();

        let _service = FakeService::start(&server, kept.clone(), None);
        let reader: RawReader =
            console.raw_reader(&unkeyed_topic("blob"), &transient_qos()).unwrap();
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
        let mut received = Vec::new();
        while reader.take_into(&mut received, 1000) > 0 {}

        assert_eq!(received.len(), kept.len(), "{transports:?}");
        for (received, kept) in received.iter().zip(&kept) {
            assert_eq!(received.payload, kept.payload);
            assert_eq!(received.info.source_time, kept.info.source_time);
            assert_eq!(
                (received.info.writer, received.info.sequence),
                (kept.info.writer, kept.info.sequence)
            );
        }
        assert_eq!(reader.lost(), 0);
    }
}

#[test]
fn two_services_and_readers_that_ask_for_less() {
    let domain = testing::free_domain();
    let [one, two, console] = ["one", "two", "console"].map(|name| join(domain, name, BOTH));

    // The two histories overlap in 4 and 5.
    let kept: Vec<Sample> =
        (1..=6).map(|i| stored_sample(temperature(i % 2, i as f64), i as i64)).collect();
    let _first = FakeService::start(&one, kept[..5].to_vec(), None);
    let _second = FakeService::start(&two, kept[3..].to_vec(), None);
    until("both services", || console.durability_services().len() == 2);

    let reader = console.reader::<Temperature>("pumps", &transient_qos()).unwrap();
    assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
    assert_eq!(drain_celsius(&reader), [1.0, 2.0, 3.0, 4.0, 5.0, 6.0]);

    // Readers below TRANSIENT get nothing from a service.
    let transient_local = Qos { durability: Durability::TransientLocal, ..transient_qos() };
    for qos in [transient_local, lossless_qos()] {
        let reader = console.reader::<Temperature>("pumps", &qos).unwrap();
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
        // The services have answered a reader that came later.
        let witness = console.reader::<Temperature>("pumps", &transient_qos()).unwrap();
        assert!(witness.wait_for_historical_data(TIMEOUT).unwrap());
        assert_eq!(drain_celsius(&reader), NOTHING);
    }

    // The response topics are hidden.
    assert!(console.topics().iter().all(|topic| topic.name == "pumps"), "{:?}", console.topics());
}

/// History arrives through a temporary reader. On Cyclone DDS, deleting that reader waits for
/// deliveries in progress, so those must not wait for a lock of the late reader.
#[test]
fn history_ends_while_writers_write_on() {
    let domain = testing::free_domain();
    let [plant, console, server] =
        ["plant", "console", "server"].map(|name| join(domain, name, DDS));
    let _service = FakeService::start(&server, vec![stored_sample(temperature(1, 1.0), 1)], None);
    until("the service to be found", || !console.durability_services().is_empty());
    let qos = Qos { history: History::KeepLast(1), ..transient_qos() };
    let writer = plant.writer::<Temperature>("pumps", &qos).unwrap();
    // The thread reports over a channel, because it could not be joined if it hung.
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for _ in 0..20 {
            let reader = console.reader::<Temperature>("pumps", &transient_qos()).unwrap();
            let mut received = Vec::new();
            until("history and what is written", || {
                received.extend(drain_celsius(&reader));
                received.contains(&1.0) && received.contains(&2.0)
            });
        }
        sender.send(()).unwrap();
    });

    let deadline = std::time::Instant::now() + 4 * TIMEOUT;
    while receiver.try_recv().is_err() {
        assert!(std::time::Instant::now() < deadline, "a late reader hangs");
        let _ = writer.write(&temperature(2, 2.0));
        std::thread::sleep(std::time::Duration::from_micros(50));
    }
}
