//! A server that subscribes itself, and the dry run.

use serde_json::json;
use tidewire_tests::{Server, TIMEOUT, cli, text, until};

use super::Plant;

fn serve(plant: &Plant, more: &[&str]) -> Server {
    let url = plant.url("");
    let options = [&["--http", "127.0.0.1:0", "--mqtt", &url], more].concat();
    Server::serve_with(&plant.at("recording"), &options)
}

#[test]
fn a_killed_server_has_each_message_once() {
    let plant = Plant::started();
    let send = |numbers: std::ops::Range<u32>| {
        let lines: String =
            numbers.map(|n| format!("{{\"ts\": 1777636800, \"n\": {n}}}\n")).collect();
        plant.publish("trades", &["-l"], lines.as_bytes());
    };
    let mut server = serve(&plant, &["--events", "trades"]);
    send(0..1000);
    plant.records("count(*) FROM trades", 1);
    server.process.signal(libc::SIGKILL);
    server.process.wait(TIMEOUT);
    send(1000..2000);
    let server = serve(&plant, &["--events", "trades"]);
    until("all are stored", || server.sql("SELECT count(DISTINCT n) FROM trades") == "2000");
    assert_eq!(server.sql("SELECT count(*), count(DISTINCT time) FROM trades"), "2000,1");
    let (_, metrics) = server.call("GET /metrics", &[], "");
    assert!(metrics.contains("tidewire_mqtt_up{"), "{metrics}");
    server.stop();
}

#[test]
fn a_dry_run_shows_what_the_server_stores_and_leaves_it_alone() {
    let plant = Plant::started();
    let mapping = plant.at("mapping.yaml");
    std::fs::write(&mapping, "topics: [{topic: 'plc/{line}', table: ovens, zone: '+02:00'}]")
        .unwrap();
    let options = ["--mapping", text(&mapping), "--client-id", "historian"];
    let mut server = serve(&plant, &options);
    let mut dry_run = plant.ingress("", &[&options[..], &["--dry-run"]].concat());
    let values =
        [(170, true), (0, false), (190, true)].map(|(v, q)| json!({"id": "heat", "v": v, "q": q}));
    plant.send("plc/one", &json!({"time": "2026-05-01T14:00:00", "values": values}).to_string());
    assert_eq!(
        dry_run.json_line(),
        json!({"topic": "plc/one", "table": "ovens", "time": "2026-05-01T12:00:00Z", "tags": {"line": "one"}, "fields": {"heat": 170}})
    );
    dry_run.stop(libc::SIGINT);
    assert!(!plant.at("state").exists());
    plant.records("count(*) FROM ovens", 3);
    assert_eq!(
        server.sql("SELECT min(heat), sum(heat), min(coalesce(heat, heat_bad)) FROM ovens"),
        "170,360,0"
    );
    assert_eq!(server.process.finish(libc::SIGINT)["endpoints"][0]["connections"], 1);
}

#[test]
fn a_wrong_option_is_refused_before_the_recording_exists() {
    let plant = Plant::new();
    let dir = plant.at("recording");
    for (options, words) in [
        (&["--zone", "UTC"][..], "name a broker"),
        (&["--mqtt", "127.0.0.1"], "mqtt://HOST"),
        (&["--mqtt", &plant.url(""), "--zone", "Mars"], "Europe/Berlin"),
    ] {
        cli(&[&["serve", "-d", text(&dir)], options].concat()).fails_with(2, &[words]);
        assert!(!dir.exists());
    }
}
