//! Interoperability with Cyclone DDS: its topics are listed, echoed, recorded and replayed, with
//! and without knowing their types, and our types reach its readers, sample by sample.
//!
//! The other side is `tests/interop/peer.py`, which prints each payload in hexadecimal. Its types
//! `Valve`, which has a key, and `Tick` are in `tests/interop/works.idl`.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_bus::testing::free_domain;
use tidewire_tests::interop::tools::{self, record};
use tidewire_tests::{Child, Peer, TIMEOUT, cli, recorded, root, text, tidewire, until};

use crate::pump::Pump;

/// The number of samples that the peer writes or reads.
const COUNT: usize = 200;

/// The CDR of every recorded sample of a topic, in hex, in time order.
fn recorded_payloads(dir: &Path, topic: &str) -> Vec<String> {
    tools::recorded(dir, topic).iter().map(|payload| hex(payload)).collect()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The payloads in the peer's next `COUNT` events of a kind, in hex.
fn payloads(peer: &Child, event: &str) -> Vec<String> {
    let next = |_| peer.event(event, TIMEOUT)["bytes"].as_str().expect("hex").to_owned();
    (0..COUNT).map(next).collect()
}

/// Records what Cyclone publishes, and returns the payloads that the peer reports as sent.
fn record_from_cyclone(ty: &str, topic: &str, dir: &Path, types: Option<&Path>) -> Vec<String> {
    let domain = free_domain();
    let mut recorder = record(domain, topic, dir, types);
    let mut publisher = Peer::cyclone("pub", domain, topic, ty, COUNT);
    let sent = payloads(&publisher, "sent");
    publisher.event("done", TIMEOUT);
    until("all samples are recorded", || recorded_payloads(dir, topic).len() >= COUNT);

    publisher.close_stdin();
    publisher.wait(TIMEOUT);
    recorder.stop(libc::SIGINT);
    sent
}

/// Replays a recording, and returns the payloads of the data samples that Cyclone receives.
fn replay_to_cyclone(ty: &str, topic: &str, dir: &Path) -> Vec<String> {
    let domain = free_domain();
    let subscriber = Peer::cyclone("sub", domain, topic, ty, COUNT);
    subscriber.event("ready", TIMEOUT);
    let domain = domain.to_string();
    cli(&["replay", text(dir), "--domain", &domain, "--rate", "10", "--wait", "20"]).succeeds();
    payloads(&subscriber, "received")
}

/// RTPS aligns a payload to 4 bytes (RTPS 2.5, 9.4.5.4): what Cyclone puts on the wire.
fn padded(sample: &str) -> String {
    format!("{sample:0<width$}", width = sample.len().next_multiple_of(8))
}

/// Groups samples by their key, since DDS promises an order only within an instance.
fn by_instance(samples: &[String], key_of: impl Fn(&str) -> String) -> Vec<(String, Vec<String>)> {
    let mut instances = BTreeMap::<String, Vec<String>>::new();
    for sample in samples {
        instances.entry(key_of(sample)).or_default().push(sample.clone());
    }
    instances.into_iter().collect()
}

fn valve_key(sample: &str) -> String {
    // The 16 bytes after the header: the length 7, "line-0\0", padding, and the number.
    sample[8..40].to_owned()
}

/// Records from Cyclone, replays to it, and compares the bytes at both steps. Returns the folder
/// that holds `recording`.
fn round_trip(
    ty: &str,
    topic: &str,
    types: Option<&Path>,
    key: impl Fn(&str) -> String,
) -> tempfile::TempDir {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");

    let sent = record_from_cyclone(ty, topic, &dir, types);
    // The peer's exit unregisters its instances, which is recorded after the data.
    let kept: Vec<String> = recorded_payloads(&dir, topic).into_iter().take(COUNT).collect();
    let wire: Vec<String> = sent.iter().map(|sample| padded(sample)).collect();
    assert_eq!(by_instance(&kept, &key), by_instance(&wire, &key), "recorded bytes differ");
    cli(&["verify", text(&dir)]).succeeds();

    let played = replay_to_cyclone(ty, topic, &dir);
    assert_eq!(by_instance(&played, &key), by_instance(&sent, &key), "replayed bytes differ");
    scratch
}

#[test]
fn a_keyed_topic_of_an_unknown_type_is_recorded_and_replayed_byte_for_byte() {
    round_trip("Valve", "works/valve", None, valve_key);
}

#[test]
fn a_topic_without_key_is_recorded_and_replayed_byte_for_byte() {
    round_trip("Tick", "works/tick", None, |_| String::new());
}

#[test]
fn a_keyed_topic_of_a_known_type_is_replayed_byte_for_byte_and_has_its_fields() {
    let types = root().join("tests/interop/works.idl");
    let scratch = round_trip("Valve", "works/valve", Some(&types), valve_key);
    let dir = scratch.path().join("recording");

    let mut positions = BTreeMap::<String, Vec<f64>>::new();
    for row in recorded::rows(&dir, "works/valve") {
        let line = row["line"].as_str().unwrap().to_owned();
        positions.entry(line).or_default().push(row["position"].as_f64().unwrap());
    }

    assert_eq!(positions.len(), 3, "{positions:?}");
    // Every third sample is of this line, and sample `i` has the position `i / 4`.
    assert_eq!(positions["line-0"].len(), 67);
    assert_eq!(positions["line-0"].last(), Some(&(198.0 * 0.25)));
}

#[test]
fn topic_tools_see_a_foreign_topic() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let types = root().join("tests/interop/works.idl");
    let echo = ["topic", "echo", "works/valve", "-n", "3", "--json", "--domain", &domain_id];
    let echo = Child::spawn(tidewire(&echo).args(["--types", text(&types)]));
    let publisher = Peer::cyclone("pub", domain, "works/valve", "Valve", COUNT);
    publisher.event("matched", TIMEOUT);

    let first = echo.json_line();
    let data = &first["value"];
    assert!(data["line"].as_str().is_some_and(|line| line.starts_with("line-")), "{first}");

    let listed = cli(&["topic", "list", "--json", "--domain", &domain_id]).succeeds().out;
    assert!(listed.contains("works/valve"), "{listed}");
    assert!(listed.contains("works::Valve"), "{listed}");
}

#[test]
fn our_types_reach_a_cyclone_reader_with_the_bytes_we_record() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");
    let domain = free_domain();
    let mut recorder = record(domain, "vibration", &dir, None);
    let pump = Pump::start(domain, "plant/pump1");
    // The subscriber could otherwise have all its samples before the recorder has found the pump.
    until("the pump is recorded", || recorded::count(&dir, "vibration") > 0);

    let subscriber = Peer::cyclone("sub", domain, "vibration", "Vibration", COUNT);
    subscriber.event("ready", TIMEOUT);
    let received = payloads(&subscriber, "received");
    pump.finish();
    recorder.stop(libc::SIGINT);

    // Both sides joined a running writer, each at its own time: the runs must overlap exactly.
    let kept = recorded_payloads(&dir, "vibration");
    assert_overlap_is_equal(&kept, &received);
}

/// Asserts that one run begins within the other, and that they agree from there until one ends.
fn assert_overlap_is_equal(kept: &[String], received: &[String]) {
    let (earlier, later) =
        if kept.contains(&received[0]) { (kept, received) } else { (received, kept) };
    let start = earlier.iter().position(|bytes| Some(bytes) == later.first());
    let start = start.expect("one side's first sample is among the other's");
    let overlap = later.len().min(earlier.len() - start);
    assert_eq!(earlier[start..start + overlap], later[..overlap]);
}
