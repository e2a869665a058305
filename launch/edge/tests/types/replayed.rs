//! A replay announces the type that the recorded writer announced, or none, and readers that DDS
//! refuses are reported.
//!
//! The fixture is a recording of one `Temperature`, made by a recorder whose IDL may differ from
//! the writer's type.

use std::path::Path;
use std::sync::Arc;

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, RawTopic, Transports};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::{Durability, Qos};
use tidewire_store::{Store, StoreReader, TopicMeta};
use tidewire_tests::{Child, CommandOutput, Recording, TIMEOUT, text, tidewire, until};
use tidewire_types::sensor::Temperature;

const TOPIC: &str = "warm";

/// Joins as a program of another vendor would: without shared memory.
fn join_over_dds(domain: u16, name: &str) -> Participant {
    let builder = Participant::builder().domain(domain).name(name).dds(Backend::Cyclone);
    builder.transports(Transports { dds: true, shm: false }).build().unwrap()
}

/// Returns `Temperature` with its member renamed. The bytes are the same, but DDS refuses it.
fn with_renamed_member() -> TypeHandle {
    temperature_variant("degrees", 63)
}

/// Returns `Temperature` with a lower bound on its key, which DDS accepts.
fn with_shorter_key() -> TypeHandle {
    temperature_variant("celsius", 31)
}

fn temperature_variant(member: &str, bound: u32) -> TypeHandle {
    let members = format!("@key string<{bound}> point; double {member};");
    let idl = format!(
        "module tidewire {{ module sensor {{ @final struct Temperature {{ {members} }}; }}; }};"
    );
    let mut types = TypeRegistry::new();
    types.add_str("variant.idl", &idl).unwrap();
    types.get(Temperature::TYPE_NAME).unwrap()
}

fn recorded_sample() -> Temperature {
    Temperature { point: "pump".into(), celsius: 20.5 }
}

/// Records one sample of a typed writer, with `ty` as the recorder's IDL.
fn record(dir: &Path, ty: TypeHandle) {
    let domain = free_domain();
    let mut types = TypeRegistry::new();
    types.insert(ty);
    let store = Recording::open(dir);
    let recorder = Recorder::start(
        &join_over_dds(domain, "recorder"),
        store,
        CaptureOptions::default(),
        types,
    )
    .unwrap();

    let bus = join_over_dds(domain, "plant");
    let writer = bus.writer::<Temperature>(TOPIC, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&recorded_sample()).unwrap();
    until("the sample is recorded", || recorder.stats().recorded() == 1);
    recorder.stop(TIMEOUT).unwrap();
}

fn run_on_cyclone(domain: u16, args: &[&str]) -> CommandOutput {
    CommandOutput::of(
        tidewire(args).args(["--domain", &domain.to_string()]).env("TIDEWIRE_DDS", "cyclone"),
    )
}

/// Plays the recording to a typed reader, and returns the replay's log.
fn replay_to_typed_reader(dir: &Path) -> String {
    let domain = free_domain();
    let bus = join_over_dds(domain, "plant");
    let reader = bus.reader::<Temperature>(TOPIC, &Qos::reliable()).unwrap();

    let replay = run_on_cyclone(domain, &["replay", "-d", text(dir), "--wait", "20"]).succeeds();

    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect(&replay.err);
    assert_eq!(sample.data, recorded_sample());
    replay.err
}

#[test]
fn a_program_reads_its_replay_whatever_idl_the_recorder_had() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), with_renamed_member());

    let log = replay_to_typed_reader(dir.path());

    assert!(!log.contains("refuses"), "{log}");
}

#[test]
fn a_type_that_the_writer_announced_is_announced_again() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), Temperature::descriptor());
    let domain = free_domain();

    let args = ["replay", "-d", text(dir.path()), "--wait", "60", "--domain", &domain.to_string()];
    let _replay = Child::spawn(tidewire(&args).env("TIDEWIRE_DDS", "cyclone"));

    let bus = join_over_dds(domain, "tool");
    until("the writer is found", || bus.topics().iter().any(|topic| topic.name == TOPIC));
    assert_eq!(bus.discovered_type(TOPIC, TIMEOUT).unwrap(), Temperature::descriptor());
}

#[test]
fn a_refused_type_is_withdrawn_if_the_recording_does_not_say_what_was_announced() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), with_renamed_member());
    // Earlier releases recorded only the QoS.
    let meta = Arc::unwrap_or_clone(StoreReader::open(dir.path()).unwrap().topics().remove(0).meta);
    let store = Store::open(dir.path(), Default::default()).unwrap();
    store.register_topic(&TopicMeta { qos: serde_json::json!(Qos::reliable()), ..meta }).unwrap();
    store.close().unwrap();

    let log = replay_to_typed_reader(dir.path());

    assert!(log.contains(r#"DDS refuses a reader of "plant", whose definition"#), "{log}");
    assert!(log.contains("played without announcing its type"), "{log}");
}

#[test]
fn a_replay_names_a_reader_that_requests_more_than_was_recorded() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), Temperature::descriptor());
    let domain = free_domain();
    let bus = join_over_dds(domain, "plant");
    let latched = Qos { durability: Durability::TransientLocal, ..Qos::reliable() };
    let _refused = bus.reader::<Temperature>(TOPIC, &latched).unwrap();
    let _served = bus.reader::<Temperature>(TOPIC, &Qos::reliable()).unwrap();

    let replay =
        run_on_cyclone(domain, &["replay", "-d", text(dir.path()), "--wait", "20"]).succeeds();

    replay.stderr_contains(&[r#"DDS refuses a reader of "plant" (DURABILITY: offered VOLATILE"#]);
}

#[test]
fn why_tells_a_type_that_is_refused_from_one_that_only_differs() {
    let domain = free_domain();
    let topic = RawTopic::new(TOPIC, Temperature::TYPE_NAME, true);
    let [renamed, shorter, plant] =
        ["renamed", "shorter", "plant"].map(|name| join_over_dds(domain, name));
    let _refused = renamed.raw_writer_of(&topic, &with_renamed_member(), &Qos::reliable()).unwrap();
    let accepted = shorter.raw_writer_of(&topic, &with_shorter_key(), &Qos::reliable()).unwrap();
    let _reader = plant.reader::<Temperature>(TOPIC, &Qos::reliable()).unwrap();
    accepted.wait_for_readers(1, TIMEOUT).unwrap();

    let why = tidewire_tests::wait_for("both writers are found", || {
        let why = run_on_cyclone(domain, &["why", TOPIC, "--json"]);
        (why.json()["writers"] == 2).then_some(why)
    });

    assert_eq!(why.code, Some(1));
    for pair in why.json()["pairs"].as_array().unwrap() {
        let is_refused = pair["writer"]["participant"] == "renamed";
        assert_eq!(pair["match"], !is_refused, "{pair}");
        assert_eq!(
            pair["reasons"][0]["what"] == "TYPE_CONSISTENCY_ENFORCEMENT",
            is_refused,
            "{pair}"
        );
    }
}
