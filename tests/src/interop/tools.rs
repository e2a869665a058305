//! Scenarios in which the commands of `tidewire` list, echo, record and replay the vendor's topics.

use std::path::Path;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_idl::Encoding;
use tidewire_store::StoreReader;

use super::exchange::assert_bytes;
use super::{Model, Vendor, assert_same, by_instance};
use crate::{Child, cli, root, text, tidewire, until, wait_for};

/// The payload of every recorded sample of a topic, in time order.
///
/// # Panics
/// The recording is damaged.
pub fn recorded(dir: &Path, topic: &str) -> Vec<Vec<u8>> {
    let Ok(reader) = StoreReader::open(dir) else { return Vec::new() };
    let Ok(samples) = reader.merged(&[topic], None, None) else { return Vec::new() };
    samples.map(|sample| sample.expect("a readable sample").1.payload.to_vec()).collect()
}

/// Starts recording a topic.
pub fn record(domain: u16, topic: &str, dir: &Path, types: Option<&Path>) -> Child {
    let domain = domain.to_string();
    let mut args = vec!["record", topic, "-o", text(dir), "--domain", &domain];
    if let Some(types) = types {
        args.extend(["--types", text(types)]);
    }
    Child::spawn(&mut tidewire(&args))
}

/// Lists, describes and prints a topic that only the vendor's program uses, given its IDL.
///
/// # Panics
/// A tool does not see what is there.
pub fn the_tools_list_and_echo_their_topics(vendor: Vendor, vendor_name: &str) {
    let domain = free_domain();
    let Some(peer) = vendor.start(domain) else { return };
    let model = Model::of("Valve");
    let domain_id = domain.to_string();
    let types = root().join("tests/interop/works.idl");
    let bus_options = ["--domain", &domain_id, "--types", text(&types)];
    let run_json =
        |args: &[&str]| cli(&[args, &bus_options, &["--json"]].concat()).succeeds().json();
    peer.request("writer w works/valve Valve transient_local", "created");

    // Discovery may take longer than the tools wait.
    let listed = wait_for("the topic is listed", || {
        let list = run_json(&["topic", "list"]);
        list.as_array()?.iter().find(|topic| topic["topic"] == "works/valve").cloned()
    });
    assert_eq!(listed["type"], "works::Valve");
    assert_eq!(listed["keyed"], true);
    assert_eq!(listed["type_known"], true);
    assert_eq!(listed["writers"], 1);

    let info = wait_for("its writer is listed", || {
        let info = run_json(&["topic", "info", "works/valve"]);
        info["writers"][0].is_object().then_some(info)
    });
    let qos = &info["writers"][0]["qos"];
    assert!(qos["reliability"].to_string().to_lowercase().contains("reliable"), "{info}");
    assert!(qos["durability"].to_string().to_lowercase().contains("local"), "{info}");

    let nodes = wait_for("its participant is listed", || {
        let nodes = cli(&["node", "list", "--domain", &domain_id, "--json"]).succeeds().json();
        nodes.get(0).is_some().then_some(nodes)
    });
    let vendors: Vec<&Value> =
        nodes.as_array().into_iter().flatten().map(|node| &node["vendor"]).collect();
    assert_eq!(vendors, [vendor_name], "{nodes}");

    let echo = ["topic", "echo", "works/valve", "-n", "20", "--json"];
    let echo = Child::spawn(tidewire(&echo).args(bus_options));
    peer.request("write w 0 20", "written");
    let values = (0..20).map(|_| echo.json_line()["value"].take());
    let expected = by_instance(&model, (0..20).map(|i| model.json(i, 0)));
    assert_same(&by_instance(&model, values), &expected);
    peer.quit();
}

fn from_hex(hex: &str) -> Vec<u8> {
    let octet = |offset| u8::from_str_radix(&hex[offset..offset + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(octet).collect()
}

/// Records a topic of an unknown type from the vendor's program, and replays it to another one.
///
/// # Panics
/// A byte differs.
pub fn unknown_types_are_recorded_and_replayed(vendor: Vendor, alias: &'static str) {
    const COUNT: u32 = 100;
    let domain = free_domain();
    let Some(peer) = vendor.start(domain) else { return };
    let model = Model::of(alias);
    let scratch = tempfile::tempdir().expect("the temporary directory can be written");
    let dir = scratch.path().join("recording");

    let mut recorder = record(domain, "works", &dir, None);
    peer.request(&format!("writer w works {alias}"), "created");
    peer.request("await w 1", "matched");
    // The recorder creates its reader for a writer that it has discovered, so it gets the first
    // sample. That shows that both sides are ready for a burst.
    peer.request("write w 0 1", "written");
    until("the first sample is recorded", || !recorded(&dir, "works").is_empty());
    peer.request(&format!("write w 1 {}", COUNT - 1), "written");
    until("all samples are recorded", || recorded(&dir, "works").len() >= COUNT as usize);
    peer.quit();
    recorder.stop(libc::SIGINT);
    cli(&["verify", text(&dir)]).succeeds();

    let expected = by_instance(&model, (0..COUNT).map(|i| model.json(i, 0)));
    let kept = recorded(&dir, "works");
    // Their exit unregisters instances, which is recorded too.
    let kept: Vec<Value> =
        kept.iter().take(COUNT as usize).map(|payload| model.decode(payload)).collect();
    assert_same(&by_instance(&model, kept), &expected);

    // A second program, in a new domain, receives the replay.
    let domain = free_domain();
    let Some(peer) = vendor.start(domain) else { return };
    peer.request(&format!("reader r works {alias}"), "created");
    let domain = domain.to_string();
    cli(&["replay", text(&dir), "--domain", &domain, "--rate", "10", "--wait", "20"]).succeeds();

    let printed = peer.received(COUNT as usize);
    let got = by_instance(&model, printed.iter().map(|line| line["value"].clone()));
    assert_same(&got, &expected);
    for line in &printed {
        let i = (0..COUNT).find(|i| model.json(*i, 0) == line["value"]).expect("compared above");
        let hex = line["bytes"].as_str().expect("the peer shows bytes");
        let got = from_hex(hex);
        assert_bytes(&model, &got, &model.payload(i, 0, Encoding::XCDR1), i);
    }
    peer.quit();
}
