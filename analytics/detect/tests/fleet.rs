//! Robots with equal names behind a bridge: each has its own series, and its own diagnostics.
//!
//! Each robot is a site. The tests stand in for the bridge: they publish simulated vibration
//! through proxy writers, and read the ROS diagnostics that the detector sends to each site.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tidewire_bus::origin::{Origin, any_point_at};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter};
use tidewire_detect::{
    DetectError, DetectOptions, DetectStats, LiveOptions, Phase, StateDir, TrainOptions, run_with,
    scan, train,
};
use tidewire_idl::{Codec, Encoding, Sample, SampleInfo, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_models::Kind;
use tidewire_qos::Qos;
use tidewire_skip::until;
use tidewire_store::{Store, StoreOptions, TopicMeta};
use tidewire_types::event::{Anomaly, Incident};
use tidewire_types::sensor::Vibration;

use crate::common::*;

const TIMEOUT: Duration = Duration::from_secs(60);

// The levels of a ROS `DiagnosticStatus`.
const OK: u64 = 0;
const WARN: u64 = 1;
const ERROR: u64 = 2;
const STALE: u64 = 3;

/// A ROS 2 type that the detector's registry lacks.
const MOTOR_IDL: &str = "module rover { module msg { module dds_ {
    @final struct Motor_ { float x; float y; float z; };
}; }; };";

/// A live detector with diagnostics, on a thread.
struct Detector {
    stop: Arc<AtomicBool>,
    stats: Arc<DetectStats>,
    thread: JoinHandle<Result<(), DetectError>>,
}

impl Detector {
    fn start(domain: u16, options: DetectOptions) -> Self {
        Self::start_with(domain, options, LiveOptions::default())
    }

    fn start_with(domain: u16, options: DetectOptions, live: LiveOptions) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stats = Arc::new(DetectStats::default());
        let thread = std::thread::spawn({
            let stop = stop.clone();
            let stats = stats.clone();
            move || {
                let participant = join(domain, "detector");
                let live = live.with_ros(true);
                let types = tidewire_types::registry();
                run_with(&participant, &types, &options, live, &stop, &stats, |_| {})
            }
        });
        Self { stop, stats, thread }
    }

    /// Writes the payloads 1 ms apart in event time, never far ahead of the detector.
    fn feed(&self, writer: &RawWriter, payloads: &[Vec<u8>]) {
        self.feed_from(0, writer, payloads);
    }

    fn feed_from(&self, first_row: usize, writer: &RawWriter, payloads: &[Vec<u8>]) {
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        let before = self.stats.snapshot().samples;
        for (row, payload) in payloads.iter().enumerate() {
            writer.write(payload, time_of_row(first_row + row), None).unwrap();
            if row % 200 == 199 {
                until("the detector has the samples", || {
                    self.stats.snapshot().samples > before + row as u64
                });
            }
        }
    }

    fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap().unwrap();
    }
}

/// Reads one topic of diagnostics.
struct DiagnosticsReader {
    reader: RawReader,
    codec: Codec,
}

impl DiagnosticsReader {
    fn new(participant: &Participant, topic: &str) -> Self {
        let ty = tidewire_types::registry().get("diagnostic_msgs/msg/DiagnosticArray").unwrap();
        let topic = RawTopic::new(topic, &ty.name, false);
        let reader = participant.raw_reader_of(&topic, &ty, &Qos::reliable()).unwrap();
        until("the detector has a writer before any anomaly", || reader.matched_writers() > 0);
        Self { reader, codec: Codec::new(&ty).unwrap() }
    }

    /// Waits for the next message and returns its first status.
    fn next(&self) -> Json {
        self.status_of(&self.reader.recv_timeout(TIMEOUT).unwrap().expect("a diagnostic"))
    }

    fn take(&self) -> Option<Json> {
        self.reader.take().unwrap().map(|sample| self.status_of(&sample))
    }

    fn status_of(&self, sample: &Sample) -> Json {
        self.codec.decode(&sample.payload).unwrap().to_json()["status"][0].take()
    }

    fn is_empty(&self) -> bool {
        self.reader.take().unwrap().is_none()
    }
}

fn join(domain: u16, name: &str) -> Participant {
    Participant::builder().domain(domain).name(name).build().unwrap()
}

/// Creates a writer that publishes on behalf of a point at another site.
fn proxy_writer(
    bridge: &Participant,
    topic: &RawTopic,
    ty: &TypeHandle,
    site: &str,
    point: &str,
) -> RawWriter {
    let origin = Origin { site: site.into(), point: point.into() };
    bridge.proxy_writer(topic, Some(ty), &Qos::reliable(), &origin).unwrap()
}

/// Three seconds of `pump1`. If it is worn, that begins with the last second and does not end.
fn pump(is_worn: bool) -> Vec<Vibration> {
    vibration("pump1", 3, 21, |row| is_worn && row >= 2_000)
}

fn motor_payloads(ty: &TypeHandle, vibrations: &[Vibration]) -> Vec<Vec<u8>> {
    let codec = Codec::new(ty).unwrap();
    let encode = |axes: &Vibration| {
        let value =
            codec.value_from_json(&json!({ "x": axes.x, "y": axes.y, "z": axes.z })).unwrap();
        codec.encode(&value, Encoding::XCDR1).unwrap()
    };
    vibrations.iter().map(encode).collect()
}

fn record_healthy_motors(recording: &Path, ty: &TypeHandle) {
    let store = Store::open(recording, StoreOptions::default()).unwrap();
    let descriptor = Some(ty.as_ref().clone());
    let meta = TopicMeta { descriptor, ..TopicMeta::raw("rt/motor", &*ty.name) };
    let id = store.register_topic(&meta).unwrap();
    for (seed, point) in [(1, "robot1/base"), (2, "robot2/base")] {
        let payloads = motor_payloads(ty, &vibration("", 20, seed, |_| false));
        for (row, payload) in payloads.into_iter().enumerate() {
            let time = time_of_row(row);
            let info = SampleInfo {
                source_time: time,
                reception_time: time,
                writer: Default::default(),
                sequence: row as u64 + 1,
                key: Default::default(),
                state: Default::default(),
                point: point.into(),
            };
            store.append(id, &Sample { info, payload: payload.into() }).unwrap();
        }
    }
    store.close().unwrap();
}

/// Records healthy motors of two robots, and returns options with a model of them.
fn motor_model(dir: &Path, ty: &TypeHandle) -> DetectOptions {
    let recording = dir.join("normal");
    record_healthy_motors(&recording, ty);

    let training = TrainOptions { topic: "/motor".into(), ..train_options(Kind::Autoencoder) };
    let model = train(&recording, &tidewire_types::registry(), &training, &mut |_| {}).unwrap();
    assert_eq!(model.header().training.series, ["robot1/base", "robot2/base"]);

    let file = dir.join("motor.twm");
    model.save(&file).unwrap();
    detect_options(file)
}

/// Checks that the next status is that of a new anomaly, and returns it.
fn expect_new_anomaly(listener: &DiagnosticsReader, point: &str) -> Json {
    let status = listener.next();
    assert!([WARN, ERROR].contains(&status["level"].as_u64().unwrap()), "{status}");
    assert_eq!(status["hardware_id"], point);
    status
}

#[test]
fn a_model_of_a_type_that_only_the_bridge_announces_tells_the_faulty_robot() {
    let dir = tempfile::tempdir().unwrap();
    let mut types = TypeRegistry::new();
    types.add_str("motor.idl", MOTOR_IDL).unwrap();
    let ty = types.get("rover/msg/Motor").unwrap();
    let domain = free_domain();
    let detector = Detector::start(domain, motor_model(dir.path(), &ty));

    let bridge = join(domain, "bridge");
    let topic = RawTopic::new("rt/motor", &ty.name, false);
    let long_point = format!("robot2/{}base", "namespace/".repeat(7));
    let _idle = proxy_writer(&bridge, &topic, &ty, "robot1", "robot1/base");
    let faulty = proxy_writer(&bridge, &topic, &ty, "robot2", &long_point);
    let [local, robot1, robot2] =
        ["rt/diagnostics", "rt/robot1/diagnostics", "rt/robot2/diagnostics"]
            .map(|topic| DiagnosticsReader::new(&bridge, topic));
    let anomalies = bridge.reader::<Anomaly>("anomaly", &Qos::event()).unwrap();
    let incidents = bridge.reader::<Incident>("incident", &Qos::event()).unwrap();

    detector.feed(&faulty, &motor_payloads(&ty, &pump(true)));

    let status = expect_new_anomaly(&robot2, &long_point);
    let anomaly = anomalies.recv_timeout(TIMEOUT).unwrap().expect("an anomaly").data;
    let incident = incidents.recv_timeout(TIMEOUT).unwrap().expect("an incident").data;
    assert!(anomaly.point.starts_with("robot2/namespace/"), "{anomaly:?}");
    assert_eq!(incident.point, anomaly.point);
    let values = status["values"].as_array().unwrap();
    assert!(values.contains(&json!({ "key": "topic", "value": "/motor" })), "{status}");
    assert!(values.contains(&json!({ "key": "incident", "value": incident.id })), "{status}");

    // A node that starts later hears of it too.
    expect_new_anomaly(&DiagnosticsReader::new(&bridge, "rt/robot2/diagnostics"), &long_point);

    // The fault lasts, so the robot must not be told that it is over.
    detector.stop();
    while robot2.next()["level"] != STALE {}
    assert!(local.is_empty() && robot1.is_empty());
}

#[test]
fn a_robot_is_told_of_a_fault_that_has_ended_while_the_detector_was_down() {
    let state = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let start = || {
        let options = DetectOptions { topics: vec!["vibration".into()], ..Default::default() };
        let live = LiveOptions::default().with_state(StateDir::lock(state.path()).unwrap());
        Detector::start_with(domain, options, live.unwrap())
    };
    let robot = join(domain, "robot");
    let topic = RawTopic::new("vibration", Vibration::TYPE_NAME, true);
    let writer = robot.raw_writer_of(&topic, &Vibration::descriptor(), &Qos::reliable()).unwrap();
    let mut values = vibration("pump1", 60, 5, |_| false);
    values[3_000..8_000].iter_mut().for_each(|axes| axes.x += 30.0);
    let payloads: Vec<Vec<u8>> = values.iter().map(payload).collect();

    let detector = start();
    let listener = DiagnosticsReader::new(&robot, "rt/diagnostics");
    detector.feed(&writer, &payloads[..6_000]);
    expect_new_anomaly(&listener, "pump1");
    detector.stop();
    while listener.next()["level"] != STALE {}
    until("the reader to leave", || writer.matched_readers() == 0);
    for (row, payload) in payloads.iter().enumerate().take(10_000).skip(6_000) {
        writer.write(payload, time_of_row(row), None).unwrap();
    }

    let detector = start();
    // The detector looks at the event time only twice a second, and needs to see it pass.
    let mut first_row = 10_000;
    let mut status = None;
    until("a status", || {
        if let Some(rows) = payloads.get(first_row..first_row + 200) {
            detector.feed_from(first_row, &writer, rows);
            first_row += 200;
        }
        // This keeps the rows from running out between two looks.
        std::thread::sleep(Duration::from_millis(20));
        status = listener.take();
        status.is_some()
    });
    detector.stop();
    let status = status.unwrap();
    assert_eq!(status["level"], OK, "{status}");
}

/// Where a proxy writer says that its samples come from, and how their anomaly is reported.
struct OriginCase {
    site: &'static str,
    writer_point: String,
    diagnostics_topic: &'static str,
    reported_point: &'static str,
}

#[test]
fn a_point_from_a_key_gets_the_diagnostics_of_its_writers_site() {
    let dir = tempfile::tempdir().unwrap();
    let model = train_and_save(dir.path(), Kind::Autoencoder);
    let topic = RawTopic::new("vibration", Vibration::TYPE_NAME, true);
    let worn: Vec<Vec<u8>> = pump(true).iter().map(payload).collect();
    let cases = [
        OriginCase {
            site: "robot2",
            writer_point: any_point_at("robot2"),
            diagnostics_topic: "rt/robot2/diagnostics",
            reported_point: "robot2/pump1",
        },
        OriginCase {
            site: "robot2",
            writer_point: "robot2/driver".to_owned(),
            diagnostics_topic: "rt/robot2/diagnostics",
            reported_point: "pump1",
        },
        // A replay of the robot's samples has no site, so it is reported locally.
        OriginCase {
            site: "",
            writer_point: any_point_at("robot2"),
            diagnostics_topic: "rt/diagnostics",
            reported_point: "robot2/pump1",
        },
    ];
    for OriginCase { site, writer_point, diagnostics_topic, reported_point } in cases {
        let domain = free_domain();
        let detector = Detector::start(domain, detect_options(model.clone()));
        let bridge = join(domain, "bridge");
        let writer = proxy_writer(&bridge, &topic, &Vibration::descriptor(), site, &writer_point);
        let listener = DiagnosticsReader::new(&bridge, diagnostics_topic);

        detector.feed(&writer, &worn);

        expect_new_anomaly(&listener, reported_point);
        detector.stop();
    }
}

#[test]
fn equal_keys_of_two_sites_are_two_series_in_a_recording() {
    let dir = tempfile::tempdir().unwrap();
    let model = train_and_save(dir.path(), Kind::Autoencoder);
    let recording = dir.path().join("office");
    let store = Store::open(&recording, StoreOptions::default()).unwrap();
    let id = register_topic::<Vibration>(&store, "vibration");
    for (point, is_worn) in [("robot1/pump1", false), ("robot2/pump1", true)] {
        for (row, value) in pump(is_worn).iter().enumerate() {
            store.append(id, &sample_of_row(value, point, row)).unwrap();
        }
    }
    store.close().unwrap();

    let mut points = Vec::new();
    let types = tidewire_types::registry();
    scan(&recording, &types, &detect_options(model), ALL_TIME, &Arc::default(), |detection| {
        if detection.phase == Phase::Opened {
            points.push(detection.anomaly.point.clone());
        }
    })
    .unwrap();

    assert_eq!(points, ["robot2/pump1"]);
}
