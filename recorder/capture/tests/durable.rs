//! Tests the recorder as a durability service, which keeps samples for readers that join late.
//!
//! TRANSIENT samples outlive their writer, and PERSISTENT samples also outlive the service.
//! The writers and services that get killed are child processes of this test binary.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;

use tidewire_bus::{Change, InstanceState, Participant, Reader, Transports, testing};
use tidewire_capture::{CaptureOptions, DurableOptions, Recorder};
use tidewire_qos::Qos;
use tidewire_qos::policy::{Durability, History};
use tidewire_skip::{ChildProgram, KillOnDrop, until};
use tidewire_types::bench::{Block64, KeyedSeq};
use tidewire_types::sensor::Temperature;

use crate::common::*;

const NOTHING: [u8; 0] = [];

/// The QoS of a writer or a reader. `depth` is how many samples of an instance the service keeps.
fn durable_qos(durability: Durability, depth: u32) -> Qos {
    let mut qos = Qos { durability, ..Qos::event() };
    qos.durability_service.history = History::KeepLast(depth);
    qos
}

/// Starts a recorder that is also a durability service.
fn start_service(bus: &Participant, dir: &Path, depth: Option<u32>) -> Recorder {
    let durable = Some(DurableOptions { depth });
    start_recorder(bus, dir, CaptureOptions { durable, ..CaptureOptions::default() })
}

fn temperature(pump: usize, celsius: f64) -> Temperature {
    Temperature { point: format!("pump{pump}"), celsius }
}

/// Takes all samples that the reader has, and lists each pump's values in their order.
fn take_values(reader: &Reader<Temperature>) -> BTreeMap<String, Vec<f64>> {
    let mut values: BTreeMap<String, Vec<f64>> = BTreeMap::new();
    while let Some(sample) = reader.take().unwrap() {
        values.entry(sample.data.point).or_default().push(sample.data.celsius);
    }
    values
}

fn values_by_pump<const N: usize>(pumps: [(usize, &[f64]); N]) -> BTreeMap<String, Vec<f64>> {
    pumps.into_iter().map(|(pump, values)| (format!("pump{pump}"), values.to_vec())).collect()
}

/// Creates a reader with the given durability.
fn temperature_reader(
    bus: &Participant,
    topic: &str,
    durability: Durability,
) -> Reader<Temperature> {
    bus.reader(topic, &durable_qos(durability, 1)).unwrap()
}

/// Starts a child process that runs [`serve_or_write`].
fn spawn_child(
    program: &ChildProgram,
    task: &str,
    domain: u16,
    transports: Transports,
    dir: &Path,
) -> KillOnDrop {
    KillOnDrop::spawn(
        program
            .command()
            .env("TIDEWIRE_TEST_TASK", task)
            .env("TIDEWIRE_TEST_DOMAIN", domain.to_string())
            .env("TIDEWIRE_TEST_SHM", transports.shm.to_string())
            .env("TIDEWIRE_TEST_DIR", dir)
            .stdout(Stdio::null()),
    )
}

/// Sends SIGKILL, and waits for the end of the process.
fn kill(KillOnDrop(child): &mut KillOnDrop) {
    child.kill().unwrap();
    child.wait().unwrap();
}

/// The child process, which runs until it is killed. Its task is `service`, or to write ten samples
/// to the topic `transient` or `persistent` with that durability.
fn serve_or_write() {
    let task = std::env::var("TIDEWIRE_TEST_TASK").unwrap();
    let var = |name: &str| std::env::var(name).unwrap();
    let domain = var("TIDEWIRE_TEST_DOMAIN").parse().unwrap();
    let transports = Transports { shm: var("TIDEWIRE_TEST_SHM") == "true", ..DDS };
    let bus = participant(domain, &format!("plant/{task}"), transports);
    let dir = var("TIDEWIRE_TEST_DIR");

    // The service or the writer has to stay alive while the process is parked.
    let _recorder;
    let _writer;
    if task == "service" {
        _recorder = start_service(&bus, Path::new(&dir), None);
    } else {
        let durability =
            if task == "transient" { Durability::Transient } else { Durability::Persistent };
        let writer = bus.writer::<Temperature>(&task, &durable_qos(durability, 2)).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        for i in 0..10 {
            writer.write(&temperature(i % 2, i as f64)).unwrap();
        }
        _writer = writer;
    }
    loop {
        std::thread::park();
    }
}

/// The last two values that the child process writes for each pump.
fn last_values_of_child() -> BTreeMap<String, Vec<f64>> {
    values_by_pump([(0, &[6.0, 8.0]), (1, &[7.0, 9.0])])
}

/// Collects a reader's values until `last` is among them.
fn receive_until(reader: &Reader<Temperature>, last: f64) -> Vec<f64> {
    let mut received = Vec::new();
    until("what is new", || {
        while let Some(sample) = reader.take().unwrap() {
            received.push(sample.data.celsius);
        }
        received.contains(&last)
    });
    received
}

fn writer_is_killed(transports: Transports) {
    let program = ChildProgram::new(serve_or_write);
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let host = participant(domain, "plant/keeper", transports);
    let recorder = start_service(&host, dir.path(), Some(2));
    let mut writer = spawn_child(&program, "transient", domain, transports, dir.path());
    until_stats(&recorder, "ten samples", |stats| stats.recorded() == 10);
    kill(&mut writer);

    // A reader that joins now gets what the service has kept.
    let office = participant(domain, "desk", transports);
    let late = temperature_reader(&office, "transient", Durability::Transient);
    assert!(late.wait_for_historical_data(TIMEOUT).unwrap());
    assert_eq!(take_values(&late), last_values_of_child());

    // The writer restarts. The next reader gets the last values of both its lives.
    let plant = participant(domain, "plant/again", transports);
    let restarted =
        plant.writer::<Temperature>("transient", &durable_qos(Durability::Transient, 2)).unwrap();
    restarted.wait_for_readers(2, TIMEOUT).unwrap();
    restarted.write(&temperature(1, 10.0)).unwrap();
    until_stats(&recorder, "the eleventh", |stats| stats.recorded() == 11);
    let later = temperature_reader(&office, "transient", Durability::Transient);
    assert!(later.wait_for_historical_data(TIMEOUT).unwrap());
    assert_eq!(take_values(&later), values_by_pump([(0, &[6.0, 8.0]), (1, &[9.0, 10.0])]));

    // Both readers get new samples from the writer, and not from the service as well.
    restarted.write(&temperature(0, 11.0)).unwrap();
    assert_eq!(receive_until(&late, 11.0), [10.0, 11.0], "and nothing twice");
    assert_eq!(receive_until(&later, 11.0), [11.0], "and nothing twice");

    // The service has sent two values of two pumps to each of two readers.
    until_stats(&recorder, "the twelfth", |stats| stats.recorded() == 12);
    let stats = recorder.stop(TIMEOUT).unwrap();
    let durable = stats.durable.unwrap();
    assert_eq!((durable.kept, durable.answered, durable.served), (4, 2, 8));
}

#[test]
fn what_a_killed_writer_left_is_served_over_dds() {
    writer_is_killed(DDS);
}

#[test]
fn what_a_killed_writer_left_is_served_over_shared_memory() {
    writer_is_killed(DDS_AND_SHM);
}

/// Kills the writers and the service. PERSISTENT samples are in the recording, whereas TRANSIENT
/// ones were served from memory.
fn service_is_killed(transports: Transports) {
    let program = ChildProgram::new(serve_or_write);
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let mut first_service = spawn_child(&program, "service", domain, transports, dir.path());
    let mut writers = ["transient", "persistent"]
        .map(|task| spawn_child(&program, task, domain, transports, dir.path()));
    until("twenty samples on disk", || {
        let reader = tidewire_store::StoreReader::open(dir.path());
        reader.is_ok_and(|reader| {
            reader.topics().iter().map(|topic| topic.samples).sum::<u64>() == 20
        })
    });
    writers.iter_mut().for_each(kill);
    kill(&mut first_service);

    // One reader joins before the next service starts, and two join afterwards.
    let office = participant(domain, "desk", transports);
    let early = temperature_reader(&office, "persistent", Durability::Persistent);
    let host = participant(domain, "plant/keeper", transports);
    let recorder = start_service(&host, dir.path(), Some(2));
    let late = temperature_reader(&office, "persistent", Durability::Persistent);
    let transient = temperature_reader(&office, "transient", Durability::Transient);
    for reader in [&early, &late, &transient] {
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
    }

    assert_eq!(take_values(&early), last_values_of_child());
    assert_eq!(take_values(&late), last_values_of_child());
    assert_eq!(take_values(&transient), BTreeMap::new(), "TRANSIENT ends with the service");
    assert_eq!(recorder.stop(TIMEOUT).unwrap().recorded(), 0, "what it served was not recorded");
}

#[test]
fn persistent_samples_outlive_the_service_over_dds() {
    service_is_killed(DDS);
}

#[test]
fn persistent_samples_outlive_the_service_over_shared_memory() {
    service_is_killed(DDS_AND_SHM);
}

#[test]
fn a_dispose_is_served_until_its_instance_is_cleaned_up() {
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let host = participant(domain, "plant/keeper", DDS_AND_SHM);
    let recorder = start_service(&host, dir.path(), None);
    let mut transient = durable_qos(Durability::Transient, 4);
    let plant = participant(domain, "plant", DDS_AND_SHM);
    let writer = plant.writer::<Temperature>("pumps", &transient).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    writer.write(&temperature(0, 1.0)).unwrap();
    writer.write(&temperature(1, 2.0)).unwrap();
    writer.dispose(&temperature(0, 0.0)).unwrap();
    until_stats(&recorder, "both and the end of one", |stats| stats.recorded() == 3);

    let office = participant(domain, "desk", DDS_AND_SHM);
    transient.history = History::KeepAll;
    let changes_for_late_reader = || {
        let reader = office.reader::<Temperature>("pumps", &transient).unwrap();
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
        std::iter::from_fn(|| reader.take_change().unwrap()).collect::<Vec<_>>()
    };

    let changes = changes_for_late_reader();
    assert_eq!(changes.len(), 3, "{changes:?}");
    match changes.last() {
        Some(Change::Ended { info, key: Some(key) }) => {
            assert_eq!((info.state, key.point.as_str()), (InstanceState::Disposed, "pump0"));
            assert_eq!(info.writer, writer.guid(), "whose it is, not the service's");
        }
        other => panic!("no end: {other:?}"),
    }

    // Once its writer has left, the disposed instance is removed.
    drop(writer);
    until_stats(&recorder, "the clean-up", |stats| stats.durable.unwrap().kept == 1);
    let changes = changes_for_late_reader();
    assert_eq!(changes.len(), 1, "{changes:?}");
}

#[test]
fn a_topic_without_key_has_one_instance_and_readers_get_what_they_match() {
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let host = participant(domain, "plant/keeper", DDS_AND_SHM);
    let recorder = start_service(&host, dir.path(), Some(3));
    let plant = participant(domain, "plant", DDS_AND_SHM);
    let writer = plant.writer::<Block64>("blocks", &durable_qos(Durability::Transient, 3)).unwrap();
    let local =
        plant.writer::<Block64>("local", &durable_qos(Durability::TransientLocal, 3)).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    local.wait_for_readers(1, TIMEOUT).unwrap();

    for i in 0..9 {
        writer.write(&Block64 { data: [i; 64] }).unwrap();
        local.write(&Block64 { data: [i; 64] }).unwrap();
    }
    until_stats(&recorder, "all samples", |stats| stats.recorded() == 18);
    drop((writer, local));

    let office = participant(domain, "desk", DDS_AND_SHM);
    let history_of = |topic: &str, durability| {
        let reader = office.reader::<Block64>(topic, &durable_qos(durability, 1)).unwrap();
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
        let mut received = Vec::new();
        while let Some(sample) = reader.take().unwrap() {
            received.push(sample.data.data[0]);
        }
        received
    };

    assert_eq!(history_of("blocks", Durability::Transient), [6, 7, 8]);
    assert_eq!(history_of("blocks", Durability::Persistent), NOTHING, "more than was offered");
    assert_eq!(history_of("local", Durability::Transient), NOTHING, "the writer's alone");
    assert_eq!(history_of("unknown", Durability::Transient), NOTHING);
    drop(recorder);
}

/// The hash of key 0 is all zeros, which otherwise stands for the unknown key of an unknown type.
#[test]
fn the_instance_with_key_zero_is_kept_and_restored_like_others() {
    let domain = testing::free_domain();
    let dir = tempfile::tempdir().unwrap();
    let host = participant(domain, "plant/keeper", DDS_AND_SHM);
    let persistent = durable_qos(Durability::Persistent, 2);
    let recorder = start_service(&host, dir.path(), Some(2));
    let plant = participant(domain, "plant", DDS_AND_SHM);
    let writer = plant.writer::<KeyedSeq>("numbers", &persistent).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    for seq in 0..8 {
        writer.write(&KeyedSeq { seq, keyval: seq % 2, baggage: vec![] }).unwrap();
    }
    until_stats(&recorder, "all samples", |stats| stats.recorded() == 8);
    drop(writer);

    let office = participant(domain, "desk", DDS_AND_SHM);
    let history_by_key = || {
        let reader = office.reader::<KeyedSeq>("numbers", &persistent).unwrap();
        assert!(reader.wait_for_historical_data(TIMEOUT).unwrap());
        let mut received = [vec![], vec![]];
        while let Some(sample) = reader.take().unwrap() {
            received[sample.data.keyval as usize].push(sample.data.seq);
        }
        received
    };
    assert_eq!(history_by_key(), [[4, 6], [5, 7]]);

    recorder.stop(TIMEOUT).unwrap();
    let recorder = start_service(&host, dir.path(), Some(2));
    assert_eq!(history_by_key(), [[4, 6], [5, 7]], "of a service that has read the recording");
    assert_eq!(recorder.stop(TIMEOUT).unwrap().durable.unwrap().kept, 4);
}
