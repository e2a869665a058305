//! `tidewire-edge` on what `tidewire` has stored. The small program recognises tiers and clusters
//! without their libraries, so these tests keep it in step with their files.

use std::path::Path;
use std::process::Command;

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, CommandOutput, TIMEOUT, cli, cluster, edge_binary, make_recording, query, recorded,
    scratch, text, tidewire, until,
};

fn edge(args: &[&str]) -> Command {
    let mut command = Command::new(edge_binary());
    command.args(args);
    command
}

fn verify_with_edge(dir: &Path) -> CommandOutput {
    CommandOutput::of(&mut edge(&["verify", "-d", text(dir)]))
}

#[test]
fn a_recording_is_refused_while_it_has_data_in_a_tier() {
    let folder = scratch();
    let dir = make_recording(&folder);
    let tier = folder.path().join("tier");

    cli(&["tier", "-d", text(&dir), "--to", text(&tier), "--older", "1d"]).succeeds();
    verify_with_edge(&dir).fails_with(1, &["lacks tiers"]);

    cli(&["tier", "-d", text(&dir), "--back"]).succeeds();
    verify_with_edge(&dir).succeeds();
}

#[test]
fn the_folder_of_a_cluster_is_refused() {
    let folders = [scratch()];
    let mut nodes = cluster(None, &folders, &[]);
    until("the cluster accepts writes", || nodes[0].endpoint().write("first", "load value=1"));
    nodes[0].kill();

    verify_with_edge(&nodes[0].dir).fails_with(1, &["lacks clusters"]);
}

#[test]
fn each_program_continues_the_recording_of_the_other() {
    let folder = scratch();
    let dir = folder.path().join("recording");
    let domain = free_domain().to_string();
    let record = ["record", "-d", text(&dir), "--domain", &domain];
    let with_rollups = || tidewire(&[&record[..], &["--rollup", "1s"]].concat());

    for (round, mut program) in (1..).zip([with_rollups(), edge(&record), with_rollups()]) {
        let mut recorder = Child::spawn(&mut program);
        let sample = json!({ "point": "oven", "celsius": round }).to_string();
        let publish = ["topic", "pub", "heat", "tidewire::sensor::Temperature", &sample, "--once"];
        let timeout = format!("{}s", TIMEOUT.as_secs());
        CommandOutput::of(edge(&publish).args(["--timeout", &timeout, "--domain", &domain]))
            .succeeds();
        until("the sample is recorded", || recorded::count(&dir, "heat") == round);
        recorder.stop(libc::SIGINT);
    }

    verify_with_edge(&dir).succeeds();
    assert_eq!(query(&dir, "SELECT sum(celsius) AS total FROM heat"), json!([{ "total": 6.0 }]));
}
