//! Scenarios about the life of instances: history for readers that join late, and disposes.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_bus::{InstanceState, KeyHash, now_ns};
use tidewire_idl::{Encoding, KeyReader};
use tidewire_qos::{Durability, History, Qos};

use super::exchange::write;
use super::{Model, Session, Vendor, assert_same, by_instance, take};
use crate::TIMEOUT;

/// The number of samples that are written before the reader joins.
const WRITTEN: u32 = 60;
/// The number of samples that a writer keeps of each instance.
const DEPTH: usize = 3;

fn durable(depth: usize) -> Qos {
    Qos {
        durability: Durability::TransientLocal,
        history: History::KeepLast(depth as u32),
        ..Qos::reliable()
    }
}

/// The last `DEPTH` samples of each instance.
fn history(model: &Model) -> BTreeMap<String, Vec<Value>> {
    let mut instances = by_instance(model, (0..WRITTEN).map(|i| model.json(i, 0)));
    for samples in instances.values_mut() {
        samples.drain(..samples.len() - DEPTH);
    }
    instances
}

/// TRANSIENT_LOCAL history, both ways. From them exactly KEEP_LAST of each instance; from us at
/// least that (RustDDS keeps more), and always the newest.
///
/// # Panics
/// History differs.
pub fn late_joiners_get_history(vendor: Vendor, alias: &'static str) {
    let Some(session) = Session::with(vendor) else { return };
    let model = Model::of(alias);
    let expected = history(&model);
    let kept = expected.values().map(Vec::len).sum::<usize>();
    let peer = &session.peer;

    // The vendor's program writes, and we join late.
    peer.request(&format!("writer w past {alias} transient_local keep_last={DEPTH}"), "created");
    peer.request(&format!("write w 0 {WRITTEN}"), "written");
    let reader = session.reader(&model, "past", &durable(WRITTEN as usize));
    let samples = take(&reader, kept);
    let got = by_instance(&model, samples.iter().map(|sample| model.decode(&sample.payload)));
    assert_same(&got, &expected);

    // Live samples follow the history.
    peer.request(&format!("write w {WRITTEN} 1"), "written");
    let next = take(&reader, 1).remove(0);
    assert_eq!(model.decode(&next.payload), model.json(WRITTEN, 0));

    // We write, and the vendor's program joins late.
    let writer = session.writer(&model, "our_past", &durable(DEPTH));
    for i in 0..WRITTEN {
        write(&writer, &model.payload(i, 0, Encoding::XCDR1));
    }
    peer.request(&format!("reader late our_past {alias} transient_local"), "created");
    writer.wait_for_readers(1, TIMEOUT).expect("their reader is found");
    assert_peer_receives_history(&session, &model);
    session.peer.quit();
}

/// Asserts that the peer receives the newest samples of each instance, at least [`DEPTH`] of them.
fn assert_peer_receives_history(session: &Session, model: &Model) {
    let peer = &session.peer;
    let instances = by_instance(model, (0..WRITTEN).map(|i| model.json(i, 0)));

    // A reader may receive one instance after the other; each ends with its newest sample.
    let mut printed = BTreeMap::<String, Vec<Value>>::new();
    let has_newest = |printed: &BTreeMap<String, Vec<Value>>| {
        instances
            .iter()
            .all(|(key, written)| printed.get(key).and_then(|got| got.last()) == written.last())
    };
    while !has_newest(&printed) {
        let value = peer.received(1)[0]["value"].clone();
        printed.entry(model.key(&value)).or_default().push(value);
    }

    for (key, got) in printed {
        let written = &instances[&key];
        assert!(got.len() >= DEPTH, "{} of {key}", got.len());
        assert_eq!(got, written[written.len() - got.len()..], "{key}");
    }
}

/// Which instance Tidewire disposes.
#[derive(PartialEq)]
enum Disposed {
    WrittenEarlier,
    WrittenLast,
}

/// Disposing and unregistering instances, both ways, by key.
///
/// # Panics
/// A dispose is missed, or names another instance.
pub fn disposes_go_both_ways(vendor: Vendor, alias: &'static str) {
    let Some(session) = Session::with(vendor) else { return };
    let model = Model::of(alias);
    check_their_disposes(&session, &model);
    check_our_disposes(&session, &model, Disposed::WrittenEarlier);
    session.peer.quit();
}

/// The same, but Tidewire disposes only the instance it wrote last.
///
/// # Panics
/// A dispose is missed, or names another instance.
pub fn disposes_of_the_last_instance_go_both_ways(vendor: Vendor, alias: &'static str) {
    let Some(session) = Session::with(vendor) else { return };
    let model = Model::of(alias);
    check_their_disposes(&session, &model);
    check_our_disposes(&session, &model, Disposed::WrittenLast);
    session.peer.quit();
}

fn check_their_disposes(session: &Session, model: &Model) {
    let peer = &session.peer;
    let alias = model.alias;
    let reader = session.reader(model, "theirs", &Qos::reliable());
    peer.request(&format!("writer w theirs {alias}"), "created");
    peer.request("await w 1", "matched");
    reader.wait_for_writers(1, TIMEOUT).expect("their writer is found");
    peer.request("write w 0 3 size=0", "written");
    let hashes: BTreeMap<String, KeyHash> = take(&reader, 3)
        .iter()
        .map(|sample| (model.key(&model.decode(&sample.payload)), sample.info.key))
        .collect();

    for (command, i) in [("dispose", 1), ("unregister", 2)] {
        peer.request(&format!("{command} w {i}"), "written");
        let gone = take(&reader, 1).remove(0);
        assert_ne!(gone.info.state, InstanceState::Alive, "{command}");
        assert_eq!(gone.info.key, hashes[&model.key(&model.json(i, 0))], "{command}");
    }

    // A disposed instance becomes alive again.
    peer.request("write w 1 1 size=0", "written");
    let back = take(&reader, 1).remove(0);
    assert_eq!(back.info.state, InstanceState::Alive);
    assert_eq!(model.decode(&back.payload), model.json(1, 0));
}

fn check_our_disposes(session: &Session, model: &Model, instance: Disposed) {
    let peer = &session.peer;
    let keys = KeyReader::new(&model.ty).expect("a type with a key");
    let writer = session.writer(model, "ours", &Qos::reliable());
    peer.request(&format!("reader r ours {}", model.alias), "created");
    writer.wait_for_readers(1, TIMEOUT).expect("their reader is found");
    peer.request("await r 1", "matched");

    for i in 0..3 {
        write(&writer, &model.payload(i, 0, Encoding::XCDR1));
    }
    let payload = model.payload(1, 0, Encoding::XCDR1);
    peer.received(3);
    if instance == Disposed::WrittenLast {
        write(&writer, &payload);
        peer.received(1);
    }

    let key = keys.key_payload(&payload).expect("a key");
    let hash = keys.key_hash(&payload).expect("a key hash");
    writer.dispose(&key, Some(hash), now_ns()).expect("disposed");
    let gone = peer.expect_event("gone", TIMEOUT);
    assert_eq!(gone["state"], "disposed", "{gone}");
    assert_eq!(model.key(&gone["key"]), model.key(&model.json(1, 0)), "{gone}");

    // A disposed instance becomes alive again.
    write(&writer, &payload);
    assert_eq!(peer.received(1)[0]["value"], model.json(1, 0));
}
