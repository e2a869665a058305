use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tidewire_idl::Encoding;
use tidewire_store::StoreReader;

use super::exchange::assert_bytes;
use super::{Model, Vendor, assert_same, by_instance};
use crate::{Child, cli, root, text, tidewire, until};
use tidewire_bus::testing::free_domain;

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
pub fn the_tools_list_and_echo_their_topics(vendor: Vendor, name: &str) {
    let domain = free_domain();
    let Some(peer) = vendor.start(domain) else { return };
    let model = Model::of("Valve");
    let number = domain.to_string();
    let types = root().join("tests/interop/works.idl");
    let on = ["--domain", &number, "--types", text(&types)];
    let json = |args: &[&str]| cli(&[args, &on, &["--json"]].concat()).succeeds().json();
    peer.request("writer w works/valve Valve transient_local", "created");

    // Discovery may take longer than the tools wait.
    let mut listed = Value::Null;
    until("the topic is listed", || {
        let list = json(&["topic", "list"]);
        let mut topics = list.as_array().into_iter().flatten();
        listed = topics.find(|t| t["topic"] == "works/valve").cloned().unwrap_or_default();
        !listed.is_null()
    });
    assert_eq!(listed["type"], "works::Valve");
    assert_eq!(listed["keyed"], true);
    assert_eq!(listed["type_known"], true);
    assert_eq!(listed["writers"], 1);

    let mut info = Value::Null;
    until("its writer is listed", || {
        info = json(&["topic", "info", "works/valve"]);
        info["writers"][0].is_object()
    });
    let qos = &info["writers"][0]["qos"];
    assert!(qos["reliability"].to_string().to_lowercase().contains("reliable"), "{info}");
    assert!(qos["durability"].to_string().to_lowercase().contains("local"), "{info}");

    let mut nodes = Value::Null;
    until("its participant is listed", || {
        nodes = cli(&["node", "list", "--domain", &number, "--json"]).succeeds().json();
        nodes.as_array().is_some_and(|nodes| !nodes.is_empty())
    });
    let vendors: Vec<&Value> =
        nodes.as_array().into_iter().flatten().map(|n| &n["vendor"]).collect();
    assert_eq!(vendors, [name], "{nodes}");

    let echo = ["topic", "echo", "works/valve", "-n", "20", "--json"];
    let echo = Child::spawn(tidewire(&echo).args(on));
    peer.request("write w 0 20", "written");
    let values = (0..20).map(|_| echo.json_line()["value"].take());
    let expected = by_instance(&model, (0..20).map(|i| model.json(i, 0)));
    assert_same(&by_instance(&model, values), &expected);
    peer.quit();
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
    // The recorder's side may match a moment later than theirs.
    std::thread::sleep(Duration::from_millis(500));
    peer.request(&format!("write w 0 {COUNT}"), "written");
    until("all samples are recorded", || recorded(&dir, "works").len() >= COUNT as usize);
    peer.quit();
    recorder.stop(libc::SIGINT);
    cli(&["verify", text(&dir)]).succeeds();

    let expected = by_instance(&model, (0..COUNT).map(|i| model.json(i, 0)));
    let kept = recorded(&dir, "works");
    // Their exit unregisters instances, which is recorded too.
    let kept: Vec<Value> = kept.iter().take(COUNT as usize).map(|p| model.decode(p)).collect();
    assert_same(&by_instance(&model, kept), &expected);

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
        let octet = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
        let got: Vec<u8> = (0..hex.len()).step_by(2).map(octet).collect();
        assert_bytes(&model, &got, &model.payload(i, 0, Encoding::XCDR1), i);
    }
    peer.quit();
}
