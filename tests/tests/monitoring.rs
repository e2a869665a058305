//! What an operator sees of a server: its health, its metrics, and the alert rules on them.

use std::collections::BTreeSet;
use std::process::Command;

use regex::Regex;
use serde_json::Value;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Groups, Peer, Server, TIMEOUT, root, text, tidewire, until,
};

const RULES: &str = "deploy/prometheus/alerts.yml";

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

fn metrics(server: &Server) -> String {
    server.call("GET /metrics", &[], "").1.replace("{}", "")
}

fn value(server: &Server, series: &str) -> Option<f64> {
    let all = metrics(server);
    all.lines().find_map(|line| line.strip_prefix(&format!("tidewire_{series} "))?.parse().ok())
}

fn health(server: &Server) -> (u16, Value) {
    let (status, body) = server.call("GET /health", &[], "");
    (status, serde_json::from_str(&body).unwrap())
}

/// The metrics in a text, without their prefix and the suffixes of histograms.
fn names(text: &str) -> BTreeSet<String> {
    let name = Regex::new(r"tidewire_(\w+?)(?:_bucket|_count|_sum)?\b").unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(|line| name.captures_iter(line)).map(|found| found[1].to_owned()).collect()
}

#[test]
fn a_group_that_is_down_shows_without_a_request_that_needs_it() {
    let mut groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let west_is_up =
        |groups: &Groups| value(groups.nodes[0].web(), "cluster_group_up{group=\"west\"}");
    until("the other group is polled", || west_is_up(&groups) == Some(1.0));
    for series in ["has_leader", "is_leader", "voters", "reachable_voters"] {
        assert_eq!(
            value(groups.nodes[0].web(), &format!("cluster_{series}")),
            Some(1.0),
            "{series}"
        );
    }

    groups.nodes[1].kill();
    until("the health warns", || health(groups.nodes[0].web()).1["status"] == "warn");
    let (status, said) = health(groups.nodes[0].web());
    assert_eq!(status, 200);
    assert!(said["message"].as_str().unwrap().contains("group west is unavailable"), "{said}");
    assert_eq!(west_is_up(&groups), Some(0.0));

    groups.nodes[1].start();
    until("the health passes", || health(groups.nodes[0].web()).1["status"] == "pass");
}

#[test]
fn background_work_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve_with(dir.path(), &["--keep", "1d"]);
    server.write_lines(format!("old v=1 {}\nother v=1", EPOCH - 86_400_000_000_000 * 400));
    // A deletion flushes the rows that are in memory.
    server.call("POST /query?q=DELETE+FROM+other", &[], "");
    for work in ["journal_sync", "flush", "expiry"] {
        let bytes = format!("work_bytes_total{{work=\"{work}\"}}");
        until(&format!("{work} is counted"), || value(&server, &bytes) > Some(0.0));
    }
    assert_eq!(value(&server, "work_seconds_count{work=\"snapshot\"}"), Some(0.0));
}

#[test]
fn a_tier_that_cannot_be_written_or_read_shows() {
    let dir = tempfile::tempdir().unwrap();
    let (recording, tier) = (dir.path().join("recording"), dir.path().join("tier"));
    let server = Server::serve_with(&recording, &["--tier", &format!("{}=1s", text(&tier))]);
    let _ = std::fs::remove_dir_all(&tier);
    std::fs::write(&tier, "in the way").unwrap();
    server.write_lines(format!("old v=1 {EPOCH}\nother v=1"));
    server.call("POST /query?q=DELETE+FROM+other", &[], "");

    until("the health warns", || health(&server).1["status"] == "warn");
    assert_eq!(value(&server, "work_failing{work=\"tier_move\"}"), Some(1.0));
    std::fs::remove_file(&tier).unwrap();
    until("the rows move", || value(&server, "work_bytes_total{work=\"tier_move\"}") > Some(0.0));
    until("the health passes", || health(&server).1["status"] == "pass");

    let unmounted = dir.path().join("unmounted");
    std::fs::rename(&tier, &unmounted).unwrap();
    until("the health warns of lost objects", || health(&server).1["status"] == "warn");
    std::fs::rename(&unmounted, &tier).unwrap();
    until("the health passes again", || health(&server).1["status"] == "pass");
}

#[test]
fn a_bucket_that_is_down_shows_while_nothing_is_to_be_moved() {
    let dir = tempfile::tempdir().unwrap();
    let object_store = Child::spawn(Peer::python("object_peer.py").args(["serve", "archive"]));
    let mut serve =
        tidewire(&["serve", "-d", text(dir.path()), "--json", "--tier", "s3://archive/plant=1s"]);
    serve.env("AWS_ENDPOINT_URL", object_store.line(TIMEOUT));
    serve.envs([("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
    let server = Server::start(&mut serve);
    server.write_lines(format!("old v=1 {EPOCH}\nother v=1"));
    // Only rows in files move, and a deletion flushes them.
    server.call("POST /query?q=DELETE+FROM+other", &[], "");
    until("the row moves", || value(&server, "work_bytes_total{work=\"tier_move\"}") > Some(0.0));
    assert_eq!(health(&server).1["status"], "pass");

    drop(object_store);
    until("the health warns", || health(&server).1["status"] == "warn");
    let (status, said) = server.call("POST /api/v1/sql", &[], "SELECT v FROM old");
    assert_eq!(status, 503, "{said}");
    let (status, said) = server.call("GET /query?q=SELECT+v+FROM+old", &[], "");
    assert_eq!(status, 503, "{said}");
    let (status, said) = server.call("GET /api/v1/recording.rrd", &[], "");
    assert_eq!(status, 500, "{said}");
}

#[test]
fn the_guide_has_every_metric_of_a_cluster_and_of_the_rules() {
    let groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let server = groups.nodes[0].web();
    until("the other group is polled", || metrics(server).contains("cluster_group_up"));
    let guide = read("docs/guides/monitor.md");
    for name in names(&metrics(server)).union(&names(&read(RULES))) {
        assert!(guide.contains(&format!("`{name}`")), "the guide lacks {name}");
    }
}

#[test]
fn prometheus_accepts_the_rules_and_they_fire() {
    let Some(promtool) = Peer::program("promtool") else { return };
    let run =
        |args: &[&str]| CommandOutput::of(Command::new(&promtool).args(args).current_dir(root()));
    run(&["check", "rules", RULES]).succeeds();
    run(&["test", "rules", "deploy/prometheus/alerts.test.yml"]).succeeds();
}

#[test]
fn health_names_the_same_build_as_the_command() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve_with(dir.path(), &[]);
    let (_, health) = health(&server);
    let version = health["version"].as_str().unwrap();
    let commit = health["commit"].as_str().unwrap();

    let printed = tidewire(&["--version"]).output().unwrap().stdout;
    assert_eq!(String::from_utf8(printed).unwrap(), format!("tidewire {version} ({commit})\n"));

    // Only a build from a source archive may say `unknown`. HEAD may have moved since the build, so
    // any commit of the checkout will do.
    if root().join(".git").exists() {
        assert_ne!(commit, "unknown");
        let mut git = Command::new("git");
        git.current_dir(root()).args(["rev-parse", "--verify", &format!("{commit}^{{commit}}")]);
        CommandOutput::of(&mut git).succeeds();
    }
}
