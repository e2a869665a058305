//! `tidewire serve --mqtt`, which subscribes without a separate ingress, and `ingress --dry-run`.
//!
//! A [`Plant`] provides mosquitto and the folder of the recording.

use serde_json::json;
use tidewire_tests::{Server, TIMEOUT, cli, text, until};

use super::Plant;

fn start_server(plant: &Plant, extra_options: &[&str]) -> Server {
    let url = plant.url("");
    let options = [&["--http", "127.0.0.1:0", "--mqtt", &url], extra_options].concat();
    Server::serve_with(&plant.path("recording"), &options)
}

/// Publishes numbered trades. All have one time, which only an event table keeps apart.
fn send_trades(plant: &Plant, numbers: std::ops::Range<u32>) {
    let lines: String = numbers.map(|n| format!("{{\"ts\": 1777636800, \"n\": {n}}}\n")).collect();
    plant.publish("trades", &["-l"], lines.as_bytes());
}

#[test]
fn a_killed_server_has_each_message_once() {
    let plant = Plant::started();
    let mut server = start_server(&plant, &["--events", "trades"]);
    send_trades(&plant, 0..1000);
    plant.await_recorded("count(*) FROM trades", 1);

    server.process.signal(libc::SIGKILL);
    server.process.wait(TIMEOUT);
    send_trades(&plant, 1000..2000);
    let server = start_server(&plant, &["--events", "trades"]);

    until("all are stored", || server.sql("SELECT count(DISTINCT n) FROM trades") == "2000");
    assert_eq!(server.sql("SELECT count(*), count(DISTINCT time) FROM trades"), "2000,1");
    let (_, metrics) = server.call("GET /metrics", &[], "");
    assert!(metrics.contains("tidewire_mqtt_up{"), "{metrics}");
    server.stop();
}

#[test]
fn a_dry_run_shows_what_the_server_stores_and_leaves_it_alone() {
    let plant = Plant::started();
    let mapping = plant.path("mapping.yaml");
    std::fs::write(&mapping, "topics: [{topic: 'plc/{line}', table: ovens, zone: '+02:00'}]")
        .unwrap();
    let options = ["--mapping", text(&mapping), "--client-id", "historian"];
    let mut server = start_server(&plant, &options);
    let mut dry_run = plant.start_ingress("", &[&options[..], &["--dry-run"]].concat());

    // The second value has a bad quality, so it goes to the column `heat_bad`.
    let values = [(170, true), (0, false), (190, true)]
        .map(|(value, is_good)| json!({"id": "heat", "v": value, "q": is_good}));
    plant.send("plc/one", &json!({"time": "2026-05-01T14:00:00", "values": values}).to_string());

    assert_eq!(
        dry_run.json_line(),
        json!({
            "topic": "plc/one",
            "table": "ovens",
            "time": "2026-05-01T12:00:00Z",
            "tags": {"line": "one"},
            "fields": {"heat": 170},
        })
    );
    dry_run.stop(libc::SIGINT);
    assert!(!plant.path("state").exists());

    // The dry run had the server's client id, but took neither its message nor its connection.
    plant.await_recorded("count(*) FROM ovens", 3);
    assert_eq!(
        server.sql("SELECT min(heat), sum(heat), min(coalesce(heat, heat_bad)) FROM ovens"),
        "170,360,0"
    );
    assert_eq!(server.process.finish(libc::SIGINT)["endpoints"][0]["connections"], 1);
}

#[test]
fn a_wrong_option_is_refused_before_the_recording_exists() {
    let plant = Plant::new();
    let dir = plant.path("recording");

    for (options, message) in [
        (&["--zone", "UTC"][..], "name a broker"),
        (&["--mqtt", "127.0.0.1"], "mqtt://HOST"),
        (&["--mqtt", &plant.url(""), "--zone", "Mars"], "Europe/Berlin"),
    ] {
        cli(&[&["serve", "-d", text(&dir)], options].concat()).fails_with(2, &[message]);
        assert!(!dir.exists());
    }
}
