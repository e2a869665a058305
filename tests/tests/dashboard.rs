//! The dashboard's routes where they meet the bus, the launcher, backups and clusters.
//!
//! The tests call `/api/v1` of real processes, without a browser. A review gives an incident a
//! verdict and a note; it is "confirmed" if a running detector has taken it over.

use std::path::Path;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, Groups, Server, TIMEOUT, cli, free_address, participant, scratch, text, tidewire, until,
    wait_for,
};
use tidewire_types::event::Incident;
use tidewire_types::sensor::Temperature;

const BOARD: &str = "charts: [{table: heat, fields: celsius}]";

/// Starts a command that serves HTTP at an address.
fn start_serving(args: &[&str], dir: &Path, http: String) -> Server {
    let process = Child::spawn(tidewire(args).arg("--json").current_dir(dir));
    until("it listens", || std::net::TcpStream::connect(&http).is_ok());
    Server { process, http }
}

fn start_recorder(dir: &Path, domain: u16) -> Server {
    let http = free_address();
    let args = ["record", "-d", "run", "--domain", &domain.to_string(), "--http", &http];
    start_serving(&args, dir, http.clone())
}

/// Sends a request below `/api/v1` that must succeed.
#[track_caller]
fn call(server: &Server, method: &str, path: &str, body: &str) -> Value {
    let (status, response) = server.call(&format!("{method} /api/v1/{path}"), &[], body);
    assert_eq!(status, 200, "{path}: {response}");
    serde_json::from_str(&response).unwrap()
}

#[track_caller]
fn get(server: &Server, path: &str) -> Value {
    call(server, "GET", path, "")
}

fn review(server: &Server, id: &str, verdict: &str, note: &str) -> Value {
    let body = json!({"id": id, "verdict": verdict, "note": note}).to_string();
    call(server, "POST", "incidents/review", &body)
}

fn verdict_and_note(server: &Server, id: &str) -> Value {
    let incident = get(server, &format!("incidents?id={id}"))["incidents"][0].take();
    json!([incident["verdict"], incident["note"]])
}

fn find<'a>(list: &'a Value, key: &str, value: &str) -> Option<&'a Value> {
    list.as_array().unwrap().iter().find(|item| item[key] == value)
}

/// The process whose command line contains `marker`.
fn process_with_argument(marker: &str) -> Option<Pid> {
    std::fs::read_dir("/proc").unwrap().find_map(|entry| {
        let path = entry.ok()?.path();
        let command_line = std::fs::read_to_string(path.join("cmdline")).ok()?;
        if !command_line.contains(marker) {
            return None;
        }
        Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)
    })
}

/// A metric of the detector `watch` at the site `plant`.
fn detector_metric(launcher: &Server, name: &str) -> f64 {
    let prefix = format!("tidewire_detector_{name}{{site=\"plant\",node=\"watch\"}} ");
    let metrics = launcher.call("GET /metrics", &[], "").1;
    let value = metrics.lines().find_map(|line| line.strip_prefix(&prefix));
    value.unwrap_or_else(|| panic!("{prefix}: {metrics}")).parse::<f64>().unwrap()
}

#[test]
fn a_detector_confirms_a_review_and_reviews_and_boards_outlast_the_run() {
    let scratch = scratch();
    let domain = free_domain();
    let mut recorder = start_recorder(scratch.path(), domain);
    let domain_id = domain.to_string();
    let bus = ["--json", "--domain", &domain_id];
    let mut detector = Child::spawn(tidewire(&["detect", "--live", "heat"]).args(bus));
    let plant = participant(domain, "plant");
    let writer = plant.writer("heat", &Qos::reliable()).unwrap();
    writer.wait_for_readers(2, TIMEOUT).unwrap();

    // The temperature jumps by 9 degrees at row 700.
    crate::incidents::write(&writer, 0..1_000, &[(700, 9.0)]);
    let found =
        wait_for("an incident", || get(&recorder, "incidents")["incidents"].get(0).cloned());
    let id = found["id"].as_str().unwrap();
    assert_eq!(found["point"], "oven");
    assert_eq!(found["verdict"], "unreviewed");
    assert_eq!(found["fields"][0]["name"], "celsius", "{found}");

    // The dashboard and the command line see each other's reviews.
    assert_eq!(review(&recorder, id, "normal", "door open")["confirmed"], true);
    let listed = cli(&[&["incident", "list"], &bus[..]].concat()).succeeds().json();
    assert_eq!(find(&listed, "id", id).unwrap()["note"], "door open");
    cli(&[&["incident", "ack", id], &bus[..]].concat()).succeeds();
    until("the later review counts", || {
        verdict_and_note(&recorder, id) == json!(["acknowledged", "door open"])
    });

    // Without a detector the review is only stored.
    detector.stop(libc::SIGINT);
    assert_eq!(review(&recorder, id, "normal", "alone")["confirmed"], false);
    call(&recorder, "PUT", "boards?name=oven", BOARD);
    recorder.process.stop(libc::SIGINT);

    let [run, backups, restored] =
        ["run", "backups", "restored"].map(|name| scratch.path().join(name));
    cli(&["backup", "-d", text(&run), "--to", text(&backups)]).succeeds();
    cli(&["restore", "--from", text(&backups), "-d", text(&restored)]).succeeds();
    for dir in [run, restored] {
        let server = Server::serve(&dir);
        assert_eq!(verdict_and_note(&server, id), json!(["normal", "alone"]));
        assert_eq!(get(&server, "boards")[0]["name"], "oven");
    }
}

#[test]
fn the_graph_shows_a_qos_mismatch_and_an_incident_ends_with_its_writer() {
    let scratch = scratch();
    let domain = free_domain();
    let recorder = start_recorder(scratch.path(), domain);
    let [sensor, strict] = ["sensor", "strict"].map(|name| participant(domain, name));
    let writer = sensor.writer::<Temperature>("heat", &Qos::sensor_data()).unwrap();
    let _reader = strict.reader::<Temperature>("heat", &Qos::reliable()).unwrap();
    // For this one the recorder needs a second reader, which the first writer does not match.
    let _reliable = sensor.writer::<Temperature>("heat", &Qos::event()).unwrap();

    let incidents = strict.writer("incident", &Qos::event()).unwrap();
    incidents.write(&Incident { id: "a".into(), ongoing: true, ..Default::default() }).unwrap();
    let ongoing = || get(&recorder, "incidents")["incidents"][0]["ongoing"].clone();
    until("the incident is ongoing", || ongoing() == true);

    let graph = wait_for("the mismatch and a sample", || {
        writer.write(&Temperature::default()).unwrap();
        let graph = get(&recorder, "graph");
        let samples = find(&graph["topics"], "name", "heat")?["samples"].as_u64()?;
        (samples > 0 && graph["mismatches"] != json!([])).then_some(graph)
    });

    let id = |list: &str, name: &str| &find(&graph[list], "name", name).unwrap()["id"];
    let heat = id("topics", "heat");
    let sensor = id("nodes", "sensor");
    let strict = id("nodes", "strict");
    let [mismatch] = &graph["mismatches"].as_array().unwrap()[..] else { panic!("{graph}") };
    assert_eq!(
        ["topic", "writer", "reader", "policy"].map(|key| &mismatch[key]),
        [heat, sensor, strict, &json!("RELIABILITY")]
    );

    let recorder_node = &find(&graph["nodes"], "kind", "record").unwrap()["id"];
    for (from, to) in [(sensor, heat), (heat, strict), (heat, recorder_node)] {
        let mut edges = graph["edges"].as_array().unwrap().iter();
        assert!(
            edges.any(|edge| (&edge["from"], &edge["to"]) == (from, to)),
            "{from} {to}: {graph}"
        );
    }

    // A token that may read only `incident` sees only that topic and its nodes.
    let dir = scratch.path().join("run");
    let add = ["token", "add", "t", "-d", text(&dir), "--read", "incident", "--json"];
    let token = cli(&add).succeeds().json()["token"].take();
    let narrow = get(&recorder, &format!("graph?p={}", token.as_str().unwrap())).to_string();
    assert!(narrow.contains("strict") && !narrow.contains("heat") && !narrow.contains("sensor"));

    drop(incidents);
    until("nothing can continue the incident", || ongoing() == false);
}

#[test]
fn a_detector_that_is_held_up_shows_in_the_metrics_and_the_graph_has_other_sites() {
    let scratch = scratch();
    let http = free_address();
    let office_domain = free_domain();
    let plant_domain = free_domain();
    let bridge = free_address();
    let state = scratch.path().join("watch.state");
    let state = text(&state);
    let file = format!(
        "version: 1
sites: {{office: {{domain: {office_domain}}}, plant: {{domain: {plant_domain}}}}}
nodes:
  recorder: {{kind: record, site: office, params: {{http: '{http}'}}}}
  down: {{kind: bridge, site: office, params: {{listen: [tcp/{bridge}], allow: [temperature]}}}}
  up: {{kind: bridge, site: plant, params: {{connect: [tcp/{bridge}], allow: [temperature]}}}}
  pump: {{kind: pump, site: plant}}
  watch: {{kind: detect, site: plant, params: {{topics: [vibration], depth: 16, state: '{state}'}}}}
"
    );
    std::fs::write(scratch.path().join("a.yaml"), file).unwrap();
    let mut launcher = start_serving(&["up", "a.yaml", "--for", "0"], scratch.path(), http);

    until("the graph has the way from the plant", || {
        let edges = get(&launcher, "graph")["edges"].take();
        let has_edge = |from: &str, to: &str| {
            edges.as_array().unwrap().iter().any(|edge| edge["from"] == from && edge["to"] == to)
        };
        has_edge("topic:plant:vibration", "node:plant/watch")
            && has_edge("node:plant/pump", "topic:plant:temperature")
            && has_edge("node:plant/up", "node:office/down")
            && has_edge("topic:office:temperature", "node:office/recorder")
    });
    let nodes = get(&launcher, "graph")["nodes"].take();
    assert_eq!(nodes.as_array().unwrap().len(), 5, "{nodes}");

    // The detector is the only process that names its state file.
    let detector = process_with_argument(state).unwrap();
    let metric = |name: &str| detector_metric(&launcher, name);
    let lost = metric("lost_total");
    kill_process(detector, Signal::STOP).unwrap();
    until("it lags", || metric("lag_seconds") > 2.0);
    kill_process(detector, Signal::CONT).unwrap();
    until("it has caught up, with a loss", || {
        metric("lag_seconds") < 1.0 && metric("lost_total") > lost
    });

    launcher.process.signal(libc::SIGINT);
    launcher.process.wait(TIMEOUT);
}

#[test]
fn every_recorder_of_a_cluster_answers_for_all() {
    let mut groups = Groups::start(&[("a", 2)], &[]);
    let csv = "time,level\n2026-05-01T12:00:00Z,1.5\n2026-05-01T12:00:10Z,2.5\n";

    // Both the follower and the leader import a table, but a cluster imports no MCAP file.
    let leader = groups.leader("a");
    for index in [1 - leader, leader] {
        let imported = call(groups.nodes[index].web(), "POST", "import?name=tank.csv", csv);
        assert_eq!(imported["tables"], json!([{"name": "tank", "rows": 2}]), "{imported}");
    }
    let (status, body) =
        groups.nodes[0].web().call("POST /api/v1/import?name=a.mcap", &[], b"\x89MCAP0\r\n");
    assert!(status == 501 && body.contains("tidewire replay"), "{body}");

    // Each of two groups gets an incident and a table, and reviews the incident of the other.
    groups.add("b", 1, &[]);
    let in_a = groups.nodes[0].web();
    let in_b = groups.nodes[2].web();
    let time = 4_000_000_000_000_000_000;
    for group in ["a", "b"] {
        let point = &groups.points_of(group, time)[0];
        in_a.write_lines(format!(
            "incident,point={point},id={group} ongoing=f,start_ns=1i,end_ns=2i,verdict=\"UNREVIEWED\" {time}\n\
             only_{group},point={point},site=in-{group} v=1 {time}"
        ));
    }
    review(in_a, "b", "normal", "from a");
    review(in_b, "a", "acknowledged", "from b");
    call(in_b, "PUT", "boards?name=oven", BOARD);

    for server in groups.nodes.iter().map(|node| node.web()) {
        let tables = get(server, "schema")["tables"].take();
        let rows = ["tank", "only_a", "only_b"]
            .map(|table| &find(&tables, "name", table).unwrap()["rows"]);
        assert_eq!(rows, [2, 1, 1].map(Value::from).each_ref(), "{tables}");
        let sites = get(server, "schema/tags?search=IN-")["values"].take();
        assert_eq!([&sites[0]["value"], &sites[1]["value"]], ["in-a", "in-b"], "{sites}");
        assert_eq!(verdict_and_note(server, "a"), json!(["acknowledged", "from b"]));
        assert_eq!(verdict_and_note(server, "b"), json!(["normal", "from a"]));
        until("it has the board", || get(server, "boards")[0]["name"] == "oven");
    }

    assert_eq!(in_a.call("DELETE /api/v1/boards?name=oven", &[], "").0, 204);
    until("the board is gone", || get(in_b, "boards") == json!([]));

    // A sharded cluster imports no files.
    let (status, body) = in_b.call("POST /api/v1/import?name=tank.csv", &[], csv);
    assert!(status == 501 && body.contains("tidewire write"), "{body}");
}
