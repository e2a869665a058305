//! Samples of a type that Tidewire knows only from discovery are echoed and recorded value by
//! value. A [`Publisher`] on Cyclone DDS reports each value that it writes.

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_idl::xtypes::{Relation, TypeObjects};
use tidewire_tests::interop::discovered::{
    COUNT, Publisher, on_cyclone, peer_type, run, start_recorder,
};
use tidewire_tests::interop::tools::recorded;
use tidewire_tests::recorded::rows;
use tidewire_tests::{Child, TIMEOUT, until};

/// Checks `topic echo` and `topic info` on a type for which they have no IDL.
fn check_echo_without_idl(ty: &str) {
    let domain = free_domain();
    let topic = format!("works/{ty}");
    let domain_text = domain.to_string();
    let count = COUNT.to_string();
    let echo = ["topic", "echo", &topic, "-n", &count, "--json", "--domain", &domain_text];
    let mut echo = Child::spawn(&mut on_cyclone(&echo));

    let publisher = Publisher::start(domain, &topic, ty, &[]);
    let sent = publisher.await_values();

    for expected in &sent {
        let line = echo.json_line();
        assert_eq!(line["value"], *expected, "{line}");
    }
    assert!(echo.wait(TIMEOUT).success());

    let info = run(&["topic", "info", &topic, "--json", "--domain", &domain_text]).json();
    let peer_type = peer_type(ty);
    assert_eq!(info["type_known"], false);
    assert_eq!(info["type_announced"]["name"], format!("works::{ty}"));
    let hash = TypeObjects::of(&peer_type)
        .ok()
        .map(|objects| objects.hash(Relation::Complete).to_string());
    assert_eq!(info["type_hash"], json!(hash), "{info}");
    publisher.leave();
}

#[test]
fn an_appendable_type_with_a_bit_of_everything_is_echoed_value_by_value() {
    check_echo_without_idl("Machine");
}

#[test]
fn a_mutable_type_with_a_key_is_echoed_value_by_value() {
    check_echo_without_idl("Batch");
}

#[test]
fn a_type_with_typedefs_is_echoed_value_by_value() {
    check_echo_without_idl("Gauge");
}

/// The topic's key is known from discovery alone, and ownership is decided by instance.
#[test]
fn an_exclusive_topic_of_an_unknown_type_is_recorded_from_its_owner() {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");
    let topic = "works/drive";
    let mut recorder = start_recorder(domain, topic, &dir);
    let publish = |strength: &str| Publisher::start(domain, topic, "Drive", &[strength]);
    let mut expected = Vec::new();
    let mut await_recorded = |publisher: &Publisher| {
        expected.extend(publisher.await_values());
        until("its samples are recorded", || recorded(&dir, topic).len() >= expected.len());
    };

    // The first writer owns the instances, until a stronger one comes.
    let weak = publish("strength=1");
    await_recorded(&weak);
    let strong = publish("strength=5");
    await_recorded(&strong);

    // The instances have a stronger owner that is alive, so this writer's samples are dropped.
    let late = publish("strength=3");
    late.await_values();
    late.leave();

    // Once the owners have left, a weaker writer inherits the instances.
    weak.leave();
    strong.leave();
    let heir = publish("strength=2");
    let sent = heir.await_values();
    // The ends of instances are recorded, too, but are no rows.
    let recorded_counts = || {
        let all = rows(&dir, topic);
        all.into_iter().map(|row| row["count"].clone()).collect::<Vec<_>>()
    };
    expected.extend(sent);
    let expected: Vec<Value> =
        expected.into_iter().map(|mut value| value["count"].take()).collect();
    until("the new owner's samples are recorded", || recorded_counts().len() >= expected.len());
    recorder.stop(libc::SIGINT);
    heir.leave();

    assert_eq!(recorded_counts(), expected);
}
