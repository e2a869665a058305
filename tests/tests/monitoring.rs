//! What an operator sees of a server: its health, its metrics, and the alert rules on them.
//!
//! The tests run real servers, break a group or a storage tier, and watch `/health` and `/metrics`.

use std::collections::BTreeSet;
use std::process::Command;

use regex::Regex;
use serde_json::Value;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Groups, Peer, Server, TIMEOUT, root, text, tidewire, until,
};

const RULES: &str = "deploy/prometheus/alerts.yml";
const DAY_NS: i64 = 86_400_000_000_000;

fn read_repository_file(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

/// Returns the text of `/metrics`, without empty label sets.
fn metrics(server: &Server) -> String {
    server.call("GET /metrics", &[], "").1.replace("{}", "")
}

/// Returns the value of a series, which is named without the prefix `tidewire_`.
fn metric_value(server: &Server, series: &str) -> Option<f64> {
    let all = metrics(server);
    all.lines().find_map(|line| line.strip_prefix(&format!("tidewire_{series} "))?.parse().ok())
}

/// Returns the HTTP status and the body of `/health`.
fn health(server: &Server) -> (u16, Value) {
    let (status, body) = server.call("GET /health", &[], "");
    (status, serde_json::from_str(&body).unwrap())
}

/// Returns the verdict of `/health`, such as `pass` or `warn`.
fn health_verdict(server: &Server) -> Value {
    let (_, body) = health(server);
    body["status"].clone()
}

/// Makes the server write the rows in its memory to files, which is a side effect of deleting from
/// the table `other`. Only rows in files move to a tier.
fn flush_by_deleting(server: &Server) {
    server.call("POST /query?q=DELETE+FROM+other", &[], "");
}

fn has_moved_rows_to_tier(server: &Server) -> bool {
    metric_value(server, "work_bytes_total{work=\"tier_move\"}") > Some(0.0)
}

/// The metrics in a text, without their prefix and the suffixes of histograms.
fn metric_names(text: &str) -> BTreeSet<String> {
    let name = Regex::new(r"tidewire_(\w+?)(?:_bucket|_count|_sum)?\b").unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.flat_map(|line| name.captures_iter(line)).map(|found| found[1].to_owned()).collect()
}

#[test]
fn a_group_that_is_down_shows_without_a_request_that_needs_it() {
    let mut groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let west_is_up =
        |groups: &Groups| metric_value(groups.nodes[0].web(), "cluster_group_up{group=\"west\"}");
    until("the other group is polled", || west_is_up(&groups) == Some(1.0));
    for series in ["has_leader", "is_leader", "voters", "reachable_voters"] {
        assert_eq!(
            metric_value(groups.nodes[0].web(), &format!("cluster_{series}")),
            Some(1.0),
            "{series}"
        );
    }

    groups.nodes[1].kill();
    until("the health warns", || health_verdict(groups.nodes[0].web()) == "warn");
    let (status, body) = health(groups.nodes[0].web());
    assert_eq!(status, 200);
    assert!(body["message"].as_str().unwrap().contains("group west is unavailable"), "{body}");
    assert_eq!(west_is_up(&groups), Some(0.0));

    groups.nodes[1].start();
    until("the health passes", || health_verdict(groups.nodes[0].web()) == "pass");
}

#[test]
fn background_work_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve_with(dir.path(), &["--keep", "1d"]);
    server.write_lines(format!("old v=1 {}\nother v=1", EPOCH - 400 * DAY_NS));

    flush_by_deleting(&server);

    for work in ["journal_sync", "flush", "expiry"] {
        let bytes = format!("work_bytes_total{{work=\"{work}\"}}");
        until(&format!("{work} is counted"), || metric_value(&server, &bytes) > Some(0.0));
    }
    assert_eq!(metric_value(&server, "work_seconds_count{work=\"snapshot\"}"), Some(0.0));
}

#[test]
fn a_tier_that_cannot_be_written_or_read_shows() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("recording");
    let tier = dir.path().join("tier");
    let server = Server::serve_with(&recording, &["--tier", &format!("{}=1s", text(&tier))]);

    // A file in the place of the tier's folder makes every move fail.
    let _ = std::fs::remove_dir_all(&tier);
    std::fs::write(&tier, "in the way").unwrap();
    server.write_lines(format!("old v=1 {EPOCH}\nother v=1"));
    flush_by_deleting(&server);
    until("the health warns", || health_verdict(&server) == "warn");
    assert_eq!(metric_value(&server, "work_failing{work=\"tier_move\"}"), Some(1.0));

    std::fs::remove_file(&tier).unwrap();
    until("the rows move", || has_moved_rows_to_tier(&server));
    until("the health passes", || health_verdict(&server) == "pass");

    let unmounted = dir.path().join("unmounted");
    std::fs::rename(&tier, &unmounted).unwrap();
    until("the health warns of lost objects", || health_verdict(&server) == "warn");
    std::fs::rename(&unmounted, &tier).unwrap();
    until("the health passes again", || health_verdict(&server) == "pass");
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
    flush_by_deleting(&server);
    until("the row moves", || has_moved_rows_to_tier(&server));
    assert_eq!(health_verdict(&server), "pass");

    drop(object_store);

    until("the health warns", || health_verdict(&server) == "warn");
    let (status, body) = server.call("POST /api/v1/sql", &[], "SELECT v FROM old");
    assert_eq!(status, 503, "{body}");
    let (status, body) = server.call("GET /query?q=SELECT+v+FROM+old", &[], "");
    assert_eq!(status, 503, "{body}");
    let (status, body) = server.call("GET /api/v1/recording.rrd", &[], "");
    assert_eq!(status, 500, "{body}");
}

#[test]
fn the_guide_has_every_metric_of_a_cluster_and_of_the_rules() {
    let groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let server = groups.nodes[0].web();
    until("the other group is polled", || metrics(server).contains("cluster_group_up"));

    let guide = read_repository_file("docs/guides/monitor.md");
    for name in metric_names(&metrics(server)).union(&metric_names(&read_repository_file(RULES))) {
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
