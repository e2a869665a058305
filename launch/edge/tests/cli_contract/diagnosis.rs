//! `why`, `node` and `doctor` show who is on the bus, and why samples do not arrive.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tidewire_bus::RawTopic;
use tidewire_bus::testing::free_domain;
use tidewire_qos::{Durability, Qos};
use tidewire_tests::{Child, cli, participant, scratch, text, tidewire, until};

#[test]
fn why_and_node_report_participants_and_qos_mismatches() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let join = |name| participant(domain, name);
    let pump = join("plant/pump1");
    let display = join("plant/display");
    let topic = RawTopic::new("vibration", "tidewire::sensor::Vibration", true);
    let _writer = pump.raw_writer(&topic, &Qos::sensor_data()).unwrap();
    let _reader = display.raw_reader(&topic, &Qos::sensor_data()).unwrap();
    let other = RawTopic::new("rt/state", "State", false);
    let _lonely = display.raw_reader(&other, &Qos::reliable()).unwrap();
    let run = |args: &[&str]| cli(&[args, &["--json", "--domain", &domain_id]].concat());

    let why = run(&["why", "vibration"]).succeeds().json();
    let pair = &why["pairs"][0];
    assert_eq!(pair["writer"]["participant"], "plant/pump1", "{why}");
    assert_eq!(pair["match"], true, "{why}");
    assert_eq!(pair["way"], "shm", "{why}");

    // A RELIABLE reader does not match the BEST_EFFORT writer.
    let strict = display.raw_reader(&topic, &Qos::reliable()).unwrap();
    let output = run(&["why", "vibration"]).fails(1);
    let why = output.json();
    let pairs = why["pairs"].as_array().unwrap();
    assert_eq!(pairs.iter().filter(|pair| pair["match"] == true).count(), 1, "{why}");
    let mismatched = pairs.iter().find(|pair| pair["match"] == false).unwrap();
    assert_eq!(mismatched["reasons"][0]["what"], "RELIABILITY", "{why}");
    assert!(
        mismatched["reasons"][0]["remedy"]
            .as_str()
            .is_some_and(|remedy| remedy.contains("RELIABLE"))
    );
    let output = cli(&["why", "vibration", "--domain", &domain_id]).fails(1).out;
    for words in
        ["no match plant/pump1 -> plant/display", "offered BEST_EFFORT", "by shared memory"]
    {
        assert!(output.contains(words), "{output}");
    }
    drop(strict);

    let output = cli(&["why", "rt/state", "--domain", &domain_id]).fails(1).out;
    assert!(output.contains("it has no writer"), "{output}");
    cli(&["why", "state", "--domain", &domain_id]).fails_with(1, &["there is `rt/state`"]);
    cli(&["why", "vibratoin", "--domain", &domain_id]).fails_with(1, &["`vibration`?"]);

    check_node_list_and_info(domain);
}

/// The domain has `plant/pump1` with one writer, and `plant/display` with two readers.
fn check_node_list_and_info(domain: u16) {
    let domain_id = domain.to_string();
    let run = |args: &[&str]| cli(&[args, &["--json", "--domain", &domain_id]].concat());
    let node =
        |name: &str, writers: u32| json!({ "node": name, "writers": writers, "vendor": "RustDDS" });
    let expected = [node("plant/display", 0), node("plant/pump1", 1)];
    // The vendor comes from discovery, which may take longer than the tool waits.
    let mut nodes = Value::Null;
    until("both nodes are listed with their vendor", || {
        nodes = run(&["node", "list"]).succeeds().json();
        let listed = nodes.as_array().unwrap().iter();
        let listed = listed.map(|node| {
            let name = &node["node"];
            json!({ "node": name, "writers": node["writers"], "vendor": node["vendor"] })
        });
        listed.eq(expected.iter().cloned())
    });

    let node = run(&["node", "info", "plant/display"]).succeeds().json();
    let read: BTreeSet<&str> = node["readers"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|reader| reader["topic"].as_str())
        .collect();
    assert_eq!(read, BTreeSet::from(["rt/state", "vibration"]), "{node}");

    let prefix = nodes[1]["prefix"].as_str().unwrap();
    let node = run(&["node", "info", prefix]).succeeds().json();
    assert_eq!(node["writers"][0]["topic"], "vibration", "{node}");
    run(&["node", "info", "plant/pump9"]).fails_with(1, &["`plant/pump9`", "plant/pump1"]);
}

#[test]
fn a_missing_durability_service_is_reported_with_the_remedy() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let run = |args: &[&str]| {
        cli(&[args, &["--json", "--domain", &domain_id]].concat()).succeeds().json()
    };
    let doctor = || -> Value {
        let checks = cli(&["doctor", "--json", "--domain", &domain_id]).json();
        let checks = checks.as_array().unwrap();
        checks.iter().find(|check| check["name"] == "durability").unwrap().clone()
    };
    let quiet = doctor();
    assert_eq!(quiet["verdict"], "ok", "{quiet}");

    // A TRANSIENT topic needs a service, and each tool says how to start one.
    let plant = participant(domain, "plant");
    let durable = |durability| Qos { durability, ..Qos::reliable() };
    let topic = |name: &str| RawTopic::new(name, "tidewire::sensor::Vibration", true);
    let level = plant.raw_writer(&topic("level"), &durable(Durability::Transient)).unwrap();
    let _display = plant.raw_reader(&topic("level"), &durable(Durability::Transient)).unwrap();
    // The writer keeps this history itself, so it needs no durability service.
    let _kept = plant.raw_writer(&topic("kept"), &durable(Durability::TransientLocal)).unwrap();

    let unserved = doctor();
    assert_eq!(unserved["verdict"], "warn", "{unserved}");
    assert!(unserved["found"].as_str().unwrap().contains("`level` (TRANSIENT)"), "{unserved}");
    assert!(!unserved["found"].as_str().unwrap().contains("kept"), "{unserved}");
    let remedy = "tidewire-edge record --durable";
    assert!(unserved["remedy"].as_str().unwrap().contains(remedy), "{unserved}");

    for command in [&["why", "level"][..], &["topic", "info", "level"]] {
        assert!(run(command)["unserved"].as_str().is_some_and(|hint| hint.contains(remedy)));
        let output = cli(&[command, &["--domain", &domain_id]].concat()).succeeds();
        assert!(output.out.contains(remedy), "{output}");
    }
    assert_eq!(run(&["topic", "info", "kept"])["unserved"], Value::Null);

    // The remedy works.
    let dir = scratch();
    let out = dir.path().join("recording");
    let record = ["record", "-o", text(&out), "--durable", "--json", "--domain", &domain_id];
    let mut service = Child::spawn(&mut tidewire(&record));
    until("the service comes", || !plant.durability_services().is_empty());
    // Each command is a new participant, and may exit before discovery is complete.
    until("the doctor finds the service", || doctor()["verdict"] == "ok");
    let served = doctor();
    assert!(served["found"].as_str().unwrap().contains("`level` (TRANSIENT)"), "{served}");
    for command in [&["topic", "info", "level"][..], &["why", "level"]] {
        until("the service is found", || run(command)["unserved"].is_null());
    }
    drop(level);
    service.finish(libc::SIGINT);
}
