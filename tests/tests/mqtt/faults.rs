//! MQTT messages with QoS 1 survive kills and restarts of the ingress, the recorder and the broker.
//!
//! A [`Plant`] runs mosquitto. The ingress subscribes to it and publishes rows on the bus, from
//! where a recorder stores them.

use std::ops::Range;

use serde_json::json;
use tidewire_qos::Qos;
use tidewire_tests::{Child, SECRET, TIMEOUT, free_address, participant, tidewire};
use tidewire_types::line::Row;

use super::Plant;

/// The number of messages that are sent around each fault.
const ROUND_SIZE: u64 = 4000;

/// The processes that are killed in a round.
struct Victims {
    ingress: bool,
    recorder: bool,
}

/// Publishes numbered trades. All have one time, so that only an event table keeps them, and would
/// show any duplicate.
fn send_trades(plant: &Plant, numbers: Range<u64>) {
    let lines: String = numbers.map(|n| format!("{{\"ts\": 1777636800, \"n\": {n}}}\n")).collect();
    plant.publish("trades", &["-l"], lines.as_bytes());
}

fn kill(child: &mut Child) {
    child.signal(libc::SIGKILL);
    child.wait(TIMEOUT);
}

fn assert_each_trade_once_in_order(plant: &Plant, count: u64) {
    plant.await_recorded("count(DISTINCT n) FROM trades", count);
    let rows = plant.query("SELECT n FROM trades ORDER BY time");
    let numbers = rows.as_array().unwrap().iter().map(|row| row["n"].as_u64().unwrap());
    let first_misplaced = numbers.zip(0..).find(|(found, expected)| found != expected);
    assert_eq!(first_misplaced, None);
    assert_eq!(rows.as_array().unwrap().len() as u64, count);
}

fn kills_lose_and_double_nothing(version: &str) {
    let mut plant = Plant::started();
    let start_ingress = |plant: &Plant| plant.start_ingress("trades", &["--mqtt-version", version]);
    let start_recorder = |plant: &Plant| plant.start_recorder(&["--events", "trades"]);
    let mut ingress = start_ingress(&plant);
    send_trades(&plant, 0..ROUND_SIZE);
    let mut recorder = start_recorder(&plant);

    let rounds = [
        Victims { ingress: true, recorder: false },
        Victims { ingress: false, recorder: true },
        Victims { ingress: true, recorder: true },
    ];
    for (round, victims) in (1..).zip(rounds) {
        plant.await_recorded("count(*) FROM trades", round * ROUND_SIZE);

        // The victims die with messages in flight.
        let first = round * ROUND_SIZE;
        let half = ROUND_SIZE / 2;
        send_trades(&plant, first..first + half);
        if victims.ingress {
            kill(&mut ingress);
        }
        if victims.recorder {
            kill(&mut recorder);
        }
        send_trades(&plant, first + half..first + ROUND_SIZE);

        if victims.ingress {
            ingress = start_ingress(&plant);
        }
        if victims.recorder {
            recorder = start_recorder(&plant);
        }
    }

    // The broker restarts with messages that the ingress has not acknowledged.
    ingress.signal(libc::SIGSTOP);
    send_trades(&plant, 4 * ROUND_SIZE..5 * ROUND_SIZE);
    plant.stop_broker();
    ingress.signal(libc::SIGCONT);
    plant.await_log("not connected, and retrying");
    plant.start_broker("allow_anonymous true");

    plant.await_recorded("count(DISTINCT n) FROM trades", 5 * ROUND_SIZE);
    ingress.finish(libc::SIGINT);
    assert_each_trade_once_in_order(&plant, 5 * ROUND_SIZE);
}

#[test]
fn kills_lose_and_double_nothing_with_version_5() {
    kills_lose_and_double_nothing("5");
}

#[test]
fn kills_lose_and_double_nothing_with_version_3() {
    kills_lose_and_double_nothing("3.1.1");
}

#[test]
fn a_cluster_confirms_rows_over_dds() {
    let plant = Plant::started();
    let address = free_address();
    let mut record = tidewire(&["record", "--json", "--events", "trades", "--cluster", &address]);
    record.args(["--domain", &plant.domain, "-d"]).arg(plant.path("recording"));
    let mut ingress = plant.start_ingress("trades", &[]);

    send_trades(&plant, 0..1000);
    let _recorder = Child::spawn(record.env("TIDEWIRE_CLUSTER_SECRET", SECRET));
    send_trades(&plant, 1000..2000);

    assert_each_trade_once_in_order(&plant, 2000);
    let report = ingress.finish(libc::SIGINT);
    assert_eq!(report["details"]["mqtt"][0]["waiting_bytes"], 0, "{report}");
}

#[test]
fn a_full_buffer_drops_rows_only_if_they_never_had_a_recorder() {
    let plant = Plant::started();
    let mut ingress = plant.start_ingress("#", &["--buffer", "rows", "--buffer-size", "1MiB"]);
    // These 300 messages are about three times the size of the buffer.
    let large = format!("{}\n", "x".repeat(10_000)).repeat(300);

    // A topic that only a viewer reads keeps flowing.
    let bus = participant(plant.domain.parse().unwrap(), "viewer");
    let reader = bus.reader::<Row>("live", &Qos::reliable()).unwrap();
    plant.publish("live", &["-l"], large.as_bytes());
    for _ in 0..300 {
        assert!(reader.recv_timeout(TIMEOUT).unwrap().is_some());
    }
    plant.await_log("are dropped");

    // A topic that has had a recorder waits for its return.
    let mut recorder = plant.start_recorder(&["kept"]);
    plant.send("kept", "first");
    plant.await_recorded("count(*) FROM kept", 1);
    recorder.finish(libc::SIGINT);
    plant.publish("kept", &["-l"], large.as_bytes());
    plant.await_log("messages wait at the broker");
    let _recorder = plant.start_recorder(&["kept"]);
    plant.await_recorded("count(*) FROM kept", 301);
    ingress.finish(libc::SIGINT);
}

#[test]
fn a_launched_ingress_resumes_in_the_next_launch() {
    let plant = Plant::started();
    let file = format!(
        "domain: {}\nnodes:\n  recorder: {{kind: record, params: {{dir: recording}}}}\n  \
         broker: {{kind: ingress, needs: recorder, \
                   params: {{listen: ['{}'], mqtt_version: 5, patterns: ['p/{{table}}']}}}}\n",
        plant.domain,
        plant.url("")
    );
    std::fs::write(plant.path("plant.yaml"), file).unwrap();
    let up = |output: &str| {
        let mut command = tidewire(&["up", "--json", "plant.yaml", "-o", output]);
        Child::spawn(
            command.env("XDG_STATE_HOME", plant.path("state")).current_dir(plant.dir.path()),
        )
    };

    // The first message is retained, because nobody has subscribed yet.
    plant.publish("p/level", &["-r", "-m", "1"], b"");
    let mut first = up("first");
    plant.await_recorded("count(*) FROM level", 1);
    first.stop(libc::SIGINT);

    plant.send("p/level", "2");
    let mut second = up("second");
    plant.await_recorded("count(*) FROM level", 2);
    second.stop(libc::SIGINT);

    let values = plant.query("SELECT value FROM level ORDER BY time");
    assert_eq!(values, json!([{"value": 1}, {"value": 2}]));
}
