//! Validation rules on each way into a recording: HTTP, imports and the bus, and their dry run.
//!
//! A row or sample that breaks a rule goes to the table `quarantine`, with the reason.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_idl::{TypeSupport, decode};
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, Peer, Server, TIMEOUT, cli, participant, query, text, tidewire, until,
};
use tidewire_types::sensor::Temperature;

const PUMP_RULES: &str = "
rules:
  - {table: pump, field: temperature, convert: {from: °F, to: °C}}
  - {table: pump, field: temperature, range: {max: 150}}
  - {table: pump, field: temperature, rate: {max: 10, per: 1s}}
  - {table: pump, lookup: {file: pumps.csv, tag: pump}}
";

/// The lookup table of [`PUMP_RULES`], as Excel saves it in most of Europe.
const PUMPS: &str = "\u{feff}pump;site\r\n7;Malmö\r\n8;Oslo\r\n";

const IMPORT_RULES: &str = "\
rules:
- {table: tank, field: level, range: {max: 9}}
- {topic: rt/place, field: position.x, range: {max: 7}}
";

/// A sample that is too hot is rejected. One that jumps is only flagged, and is recorded.
const OVEN_RULES: &str = "\
rules:
- {topic: oven, field: celsius, range: {max: 300}}
- topic: oven
  else: flag
  script: |
    let before = memo.last;
    memo.last = celsius;
    if abs(celsius - before) > 50 { fail(`${point} jumps`); }
- {table: tank, field: level, range: {max: 9}}
";

fn select_csv(server: &Server, sql: &str) -> String {
    let (status, body) = Server::get_csv(&server.http, sql).unwrap();
    assert_eq!(status, 200, "{body}");
    body
}

#[test]
fn a_server_quarantines_invalid_rows_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let run = dir.path().join("run");
    let rules = dir.path().join("rules.yaml");
    std::fs::write(dir.path().join("pumps.csv"), PUMPS).unwrap();

    std::fs::write(&rules, PUMP_RULES.replace("range", "rnage")).unwrap();
    let serve = ["serve", "-d", text(&run), "--http", "127.0.0.1:0", "--rules", text(&rules)];
    cli(&serve).fails_with(1, &["rules.yaml:4:", "did you mean `range`?"]);
    assert!(!run.exists(), "invalid rules create no directory");
    std::fs::write(&rules, PUMP_RULES).unwrap();

    // 212 °F is valid, 500 °F is out of range, and "hot" has the wrong type.
    let start = || Server::serve_with(&run, &["--http", "127.0.0.1:0", "--rules", text(&rules)]);
    let server = start();
    let lines = "pump,pump=7 temperature=212 1000000000\npump,pump=7 temperature=500 2000000000\n\
                 pump,pump=8 temperature=\"hot\" 2000000000\nfan speed=3 1000000000";
    server.write_lines(lines);

    let stored = "SELECT site, pump, temperature FROM pump ORDER BY time";
    assert_eq!(select_csv(&server, stored), "site,pump,temperature\nMalmö,7,100\n");
    let failed = "SELECT \"table\", rule, reason, row FROM quarantine ORDER BY time";
    let found = select_csv(&server, failed);
    assert!(
        found.contains("pump,range of temperature,\"temperature is 260, above 150\""),
        "{found}"
    );
    assert!(found.contains("\"pump,pump=7 temperature=500 2000000000\""), "{found}");
    assert!(found.contains("pump,type,\"temperature is a string here"), "{found}");

    let (_, metrics) = Server::client(&server.http).get("/metrics", &[("", ""); 0]).unwrap();
    let metrics = String::from_utf8(metrics).unwrap();
    assert!(
        metrics.contains("tidewire_rule_failed_total{rule=\"range of temperature\"} 1"),
        "{metrics}"
    );

    // After a kill, the rule on the rate still knows the last stored value.
    server.process.signal(libc::SIGKILL);
    drop(server);
    let server = start();
    let lines = "pump,pump=7 temperature=284 3000000000\npump,pump=7 temperature=221 4000000000";
    server.write_lines(lines);
    assert_eq!(select_csv(&server, stored), "site,pump,temperature\nMalmö,7,100\nMalmö,7,105\n");
    let found = select_csv(&server, failed);
    assert!(found.contains("went from 100 to 140 in 2s"), "{found}");

    server.process.signal(libc::SIGTERM);
    let summary: Value = serde_json::from_str(&server.process.rest(TIMEOUT).concat()).unwrap();
    assert_eq!(
        summary["rules"][2],
        json!({"rule": "rate of temperature", "changed": 0, "failed": 1})
    );
}

#[test]
fn rules_test_is_a_dry_run() {
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("rules.yaml");
    let rows = dir.path().join("pump.csv");
    std::fs::write(&rules, "rules: [{table: pump, field: level, range: {max: 9}}]").unwrap();
    std::fs::write(
        &rows,
        "time;pump;level\n2026-01-02 03:04:05;7;1,5\n2026-01-02 03:04:06;7;12,5\n",
    )
    .unwrap();
    let test = ["rules", "test", text(&rules), text(&rows), "--tags", "pump"];

    let output = cli(&[&test[..], &["--json"]].concat()).succeeds().json();
    let row = "pump,pump=7 level=12.5 1767323046000000000";
    let failures = json!([{"rule": "range of level", "reason": "level is 12.5, above 9"}]);
    assert_eq!(output["rows"], json!([{"before": row, "after": null, "failures": failures}]));
    assert_eq!(output["read"], 2);
    assert_eq!(output["touched"], 1);

    let output = cli(&test).succeeds();
    assert!(output.out.contains(row) && output.out.contains("is not stored"), "{}", output.out);
}

/// Writes a valid and an invalid row of `tank` in each of four formats, and an MCAP file with ten
/// messages of which two are invalid.
fn write_import_files(dir: &Path) {
    let path = |name: &str| dir.join(name);
    let write = |name: &str, content: &str| std::fs::write(path(name), content).unwrap();
    write("a.csv", "time,way,level\n2026-01-02T00:00:00Z,csv,5\n2026-01-02T00:00:01Z,csv,50\n");
    write(
        "b.jsonl",
        "{\"time\": \"2026-01-02T00:00:00Z\", \"way\": \"json\", \"level\": 5}\n\
         {\"time\": \"2026-01-02T00:00:01Z\", \"way\": \"json\", \"level\": 50}\n",
    );
    write(
        "c.lp",
        "tank,way=lines level=5 1767312000000000000\ntank,way=lines level=50 1767312001000000000\n",
    );
    let written = Peer::python("mcap_peer.py").args(["write", text(&path("d.mcap"))]).status();
    assert!(written.unwrap().success());

    // The Parquet file is the CSV file, imported without rules and exported.
    let plain = path("plain");
    let csv = path("a.csv");
    let parquet = path("e.parquet");
    cli(&["import", text(&csv), "-d", text(&plain), "--table", "tank"]).succeeds();
    cli(&["export", "-d", text(&plain), "--table", "tank", "-o", text(&parquet)]).succeeds();
}

#[test]
fn imports_have_the_same_rules() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    std::fs::write(path("rules.yaml"), IMPORT_RULES).unwrap();
    write_import_files(dir.path());
    let run = path("run");
    let rules = path("rules.yaml");
    let lines = path("c.lp");

    let mut import = vec!["import", "-d", text(&run), "--rules", text(&rules)];
    cli(&[&import[..], &[text(&lines)]].concat())
        .succeeds()
        .stderr_contains(&["the rules found 1 error"]);

    let files = ["a.csv", "b.jsonl", "d.mcap", "e.parquet"].map(path);
    import.extend(["--table", "tank", "--tag", "way"]);
    import.extend(files.iter().map(|file| text(file)));
    cli(&import).succeeds().stderr_contains(&["the rules found 5 errors", "FROM quarantine"]);

    let select = |sql: &str| query(&run, sql);
    let result = select("SELECT DISTINCT CAST(level AS DOUBLE) AS level FROM tank");
    assert_eq!(result, json!([{"level": 5.0}]));
    let result = select(r#"SELECT max("position.x") AS x, count(*) AS n FROM "rt/place""#);
    assert_eq!(result, json!([{"x": 7.0, "n": 8}]));
    let result = select("SELECT \"table\", count(*) AS n FROM quarantine GROUP BY 1 ORDER BY 1");
    assert_eq!(result, json!([{"table": "rt/place", "n": 2}, {"table": "tank", "n": 4}]));

    // The rules can be tried on a recording, too.
    let script_rules =
        "rules: [{topic: rt/place, script: 'if position.x < 3 { fail(\"slow\"); }'}]";
    std::fs::write(&rules, script_rules).unwrap();
    let output = cli(&["rules", "test", text(&rules), text(&run), "--json"]).succeeds().json();
    assert_eq!(output["read"], 8, "{output}");
    assert_eq!(output["touched"], 3, "{output}");
    assert_eq!(output["rows"][0]["failures"], json!([{"rule": "script", "reason": "slow"}]));
}

/// Sends line protocol to an ingress, and waits until that closes the connection.
fn send_to_ingress(socket: &Path, lines: &[u8]) {
    until("the ingress", || UnixStream::connect(socket).is_ok());
    let mut stream = UnixStream::connect(socket).unwrap();
    stream.write_all(lines).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    let _ = stream.read_to_end(&mut Vec::new());
}

/// Asserts that the oven's rows in the quarantine are one rejected sample and one flagged sample.
fn assert_oven_quarantine(rows: &Value) {
    let rejected = &rows[0];
    assert_eq!(rejected["reason"], "celsius is 900, above 300");
    assert_eq!(rejected["row"], r#"{"point":"kiln","celsius":900.0}"#);
    assert_eq!(rejected["point"], "kiln");
    // The quarantine keeps the whole payload.
    let payload = STANDARD.decode(rejected["payload"].as_str().unwrap()).unwrap();
    let sample = decode(&Temperature::descriptor(), &payload).unwrap();
    assert_eq!(sample.get("celsius").and_then(|celsius| celsius.as_f64()), Some(900.0));

    let flagged = &rows[1];
    assert_eq!(flagged["reason"], "kiln jumps");
    assert_eq!(flagged["payload"], Value::Null);

    assert_eq!(rows[2], Value::Null);
}

/// What comes over the bus: samples of a type, and lines of an ingress.
#[test]
fn topics_are_recorded_as_they_are_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let run = path("run");
    let rules = path("rules.yaml");
    let socket = path("in.sock");
    std::fs::write(&rules, OVEN_RULES).unwrap();

    let domain = free_domain();
    let domain_text = domain.to_string();
    let mut record =
        tidewire(&["record", "--json", "--name", "recorder", "--domain", &domain_text]);
    let mut recorder = Child::spawn(record.args(["--rules", text(&rules), "-o", text(&run)]));
    let listen = format!("line+unix://{}", socket.display());
    let args = [
        "ingress",
        "--json",
        "--wait-for",
        "recorder",
        "--domain",
        &domain_text,
        "--listen",
        &listen,
    ];
    let mut ingress = Child::spawn(&mut tidewire(&args));
    let bus = participant(domain, "test");
    let writer = bus.writer::<Temperature>("oven", &Qos::event()).unwrap();
    until("a reader", || writer.matched_readers() > 0);

    let sample = |celsius| Temperature { point: "kiln".into(), celsius };
    for celsius in [20.0, 30.0, 900.0, 100.0, 110.0] {
        writer.write(&sample(celsius)).unwrap();
    }
    send_to_ingress(&socket, b"tank level=5 1\ntank level=50 2\n");
    let select = |sql: &str| cli(&["query", "-d", text(&run), sql, "--json"]);
    let count_quarantined = "SELECT count(*) AS n FROM quarantine";
    until("three in quarantine", || {
        let output = select(count_quarantined);
        output.code == Some(0) && output.json()[0]["n"] == 3
    });
    ingress.stop(libc::SIGINT);
    recorder.stop(libc::SIGINT);

    let result = select("SELECT celsius FROM oven ORDER BY time").succeeds().json();
    assert_eq!(
        result,
        json!([20.0, 30.0, 100.0, 110.0].map(|celsius| json!({"celsius": celsius})))
    );
    assert_eq!(select("SELECT level FROM tank").succeeds().json(), json!([{"level": 5.0}]));
    let failed =
        "SELECT reason, row, point, payload FROM quarantine WHERE \"table\" = 'oven' ORDER BY time";
    assert_oven_quarantine(&select(failed).succeeds().json());
}
