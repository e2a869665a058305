//! Samples of a type that Tidewire knows only from discovery are echoed, recorded and queried value
//! by value.
//!
//! The publisher is `tests/interop/peer.py`, on Cyclone DDS. It prints each value that it writes,
//! and the tests compare Tidewire's output with those.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_idl::xtypes::{Relation, TypeObjects};
use tidewire_tests::interop::tools::recorded;
use tidewire_tests::{Child, CommandOutput, Peer, TIMEOUT, text, tidewire, until};

use crate::types::{COUNT, peer_type};

fn on_cyclone(args: &[&str]) -> Command {
    let mut command = tidewire(args);
    command.env("TIDEWIRE_DDS", "cyclone");
    command
}

fn run(args: &[&str]) -> CommandOutput {
    CommandOutput::of(&mut on_cyclone(args)).succeeds()
}

/// A publisher that begins when it has found a reader, and the values it writes.
struct Publisher(Child);

impl Publisher {
    fn start(domain: u16, topic: &str, ty: &str, policies: &[&str]) -> Self {
        let args = ["pub", &domain.to_string(), topic, ty, &COUNT.to_string()].map(str::to_owned);
        Self(Child::spawn(Peer::python("peer.py").args(args).args(policies)))
    }

    /// Waits until the publisher has written all its values, and returns them.
    fn await_values(&self) -> Vec<Value> {
        let sent = (0..COUNT).map(|_| self.0.event("sent", TIMEOUT)["value"].take()).collect();
        self.0.event("done", TIMEOUT);
        sent
    }

    fn leave(mut self) {
        self.0.close_stdin();
        assert!(self.0.wait(TIMEOUT).success());
    }
}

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

/// Records a topic without its IDL.
fn start_recorder(domain: u16, topic: &str, dir: &Path) -> Child {
    let domain = domain.to_string();
    Child::spawn(&mut on_cyclone(&["record", topic, "-o", text(dir), "--domain", &domain]))
}

fn rows(dir: &Path, sql: &str) -> Vec<Value> {
    let rows = run(&["query", "-d", text(dir), "--format", "json", sql]).json();
    rows.as_array().expect("an array of rows").clone()
}

/// Records all that a publisher of `ty` writes, and returns its values.
fn record_published(topic: &str, ty: &str, dir: &Path) -> Vec<Value> {
    let domain = free_domain();
    let mut recorder = start_recorder(domain, topic, dir);
    let publisher = Publisher::start(domain, topic, ty, &[]);
    let sent = publisher.await_values();
    until("all samples are recorded", || recorded(dir, topic).len() >= COUNT);
    recorder.stop(libc::SIGINT);
    publisher.leave();
    sent
}

#[test]
fn a_recording_of_an_unknown_type_has_its_columns() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");

    let sent = record_published("works/drive", "Drive", &dir);

    run(&["verify", text(&dir)]);

    let sql = "SELECT number, count, torque, speed, mode, \"axes[0]\", \"axes[1]\", \"axes[2]\" \
               FROM \"works/drive\" ORDER BY count";
    let expected: Vec<Value> = sent
        .iter()
        .map(|value| {
            json!({
                "number": value["number"], "count": value["count"], "torque": value["torque"],
                "speed": value["speed"], "mode": value["mode"], "axes[0]": value["axes"][0],
                "axes[1]": value["axes"][1], "axes[2]": value["axes"][2],
            })
        })
        .collect();
    assert_eq!(rows(&dir, sql), expected);

    let sql = "SELECT mode, count(*) AS n, max(torque) AS top FROM \"works/drive\" \
               WHERE number = 1 GROUP BY mode";
    let top = sent
        .iter()
        .filter(|value| value["number"] == 1)
        .filter_map(|value| value["torque"].as_f64());
    let top = top.fold(0.0, f64::max);
    assert_eq!(rows(&dir, sql), [json!({ "mode": "running", "n": COUNT / 3, "top": top })]);
}

#[test]
fn nested_and_optional_members_of_an_unknown_type_can_be_queried() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");

    let sent = record_published("works/batch", "Batch", &dir);

    let ty = peer_type("Batch");
    let kept = recorded(&dir, "works/batch");
    let kept: Vec<Value> = kept
        .iter()
        .take(COUNT)
        .map(|payload| tidewire_idl::decode(&ty, payload).expect("a sample").to_json())
        .collect();
    assert_eq!(kept, sent);

    let sql = "SELECT number, count(*) AS n FROM \"works/batch\" WHERE done GROUP BY number \
               ORDER BY number";
    let count = |number: i64| {
        let fits = |value: &&Value| value["number"] == number && value["done"] == true;
        json!({ "number": number, "n": sent.iter().filter(fits).count() })
    };
    assert_eq!(rows(&dir, sql), [-1, 0, 1].map(count));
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
    // The ends of instances are recorded, too.
    let recorded_counts = || {
        let sql = "SELECT count FROM \"works/drive\" WHERE count IS NOT NULL ORDER BY time";
        let all = rows(&dir, sql);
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
