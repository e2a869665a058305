//! `tidewire serve --mqtt`, which subscribes without a separate ingress, `ingress --dry-run` beside
//! it, and an ingress that feeds a cluster.
//!
//! A [`Plant`] provides mosquitto and the folder of the recording.

use serde_json::json;
use tidewire_tests::mqtt::Plant;
use tidewire_tests::{Child, SECRET, Server, TIMEOUT, cli, free_address, text, tidewire, until};

fn start_server(plant: &Plant, extra_options: &[&str]) -> Server {
    let url = plant.url("");
    let options = [&["--http", "127.0.0.1:0", "--mqtt", &url], extra_options].concat();
    Server::serve_with(&plant.path("recording"), &options)
}

#[test]
fn a_killed_server_has_each_message_once() {
    let plant = Plant::started();
    let mut server = start_server(&plant, &["--events", "trades"]);
    plant.send_trades(0..1000);
    plant.await_rows("trades", 1);

    server.process.signal(libc::SIGKILL);
    server.process.wait(TIMEOUT);
    plant.send_trades(1000..2000);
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
    plant.await_rows("ovens", 3);
    assert_eq!(
        server.sql("SELECT min(heat), sum(heat), min(coalesce(heat, heat_bad)) FROM ovens"),
        "170,360,0"
    );
    assert_eq!(server.process.finish(libc::SIGINT)["endpoints"][0]["connections"], 1);
}

#[test]
fn a_wrong_option_is_refused_before_the_recording_exists() {
    let plant = Plant::without_broker();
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

#[test]
fn a_cluster_confirms_rows_over_dds() {
    let plant = Plant::started();
    let address = free_address();
    let mut record = tidewire(&["record", "--json", "--events", "trades", "--cluster", &address]);
    record.args(["--domain", &plant.domain, "-d"]).arg(plant.path("recording"));
    let mut ingress = plant.start_ingress("trades", &[]);

    plant.send_trades(0..1000);
    let _recorder = Child::spawn(record.env("TIDEWIRE_CLUSTER_SECRET", SECRET));
    plant.send_trades(1000..2000);

    plant.assert_each_trade_once_in_order(2000);
    let report = ingress.finish(libc::SIGINT);
    assert_eq!(report["details"]["mqtt"][0]["waiting_bytes"], 0, "{report}");
}
