//! MQTT messages with QoS 1 survive kills and restarts of the ingress, the recorder and the broker.
//!
//! A [`Plant`] runs mosquitto. The ingress subscribes to it and publishes rows on the bus, from
//! where a recorder stores them.

use serde_json::json;
use tidewire_qos::Qos;
use tidewire_tests::{Child, TIMEOUT, participant, recorded, tidewire};
use tidewire_types::line::Row;

use super::Plant;

/// The number of messages that are sent around each fault.
const ROUND_SIZE: u64 = 4000;

/// The processes that are killed in a round.
struct Victims {
    ingress: bool,
    recorder: bool,
}

fn kill(child: &mut Child) {
    child.signal(libc::SIGKILL);
    child.wait(TIMEOUT);
}

fn kills_lose_and_double_nothing(version: &str) {
    let mut plant = Plant::started();
    let start_ingress = |plant: &Plant| plant.start_ingress("trades", &["--mqtt-version", version]);
    let start_recorder = |plant: &Plant| plant.start_recorder(&["--events", "trades"]);
    let mut ingress = start_ingress(&plant);
    plant.send_trades(0..ROUND_SIZE);
    let mut recorder = start_recorder(&plant);

    let rounds = [
        Victims { ingress: true, recorder: false },
        Victims { ingress: false, recorder: true },
        Victims { ingress: true, recorder: true },
    ];
    for (round, victims) in (1..).zip(rounds) {
        plant.await_rows("trades", round * ROUND_SIZE);

        // The victims die with messages in flight.
        let first = round * ROUND_SIZE;
        let half = ROUND_SIZE / 2;
        plant.send_trades(first..first + half);
        if victims.ingress {
            kill(&mut ingress);
        }
        if victims.recorder {
            kill(&mut recorder);
        }
        plant.send_trades(first + half..first + ROUND_SIZE);

        if victims.ingress {
            ingress = start_ingress(&plant);
        }
        if victims.recorder {
            recorder = start_recorder(&plant);
        }
    }

    // The broker restarts with messages that the ingress has not acknowledged.
    ingress.signal(libc::SIGSTOP);
    plant.send_trades(4 * ROUND_SIZE..5 * ROUND_SIZE);
    plant.stop_broker();
    ingress.signal(libc::SIGCONT);
    plant.await_log("not connected, and retrying");
    plant.start_broker("allow_anonymous true");

    plant.await_distinct_trades(5 * ROUND_SIZE);
    ingress.finish(libc::SIGINT);
    plant.assert_each_trade_once_in_order(5 * ROUND_SIZE);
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
    plant.await_rows("kept", 1);
    recorder.finish(libc::SIGINT);
    plant.publish("kept", &["-l"], large.as_bytes());
    plant.await_log("messages wait at the broker");
    let _recorder = plant.start_recorder(&["kept"]);
    plant.await_rows("kept", 301);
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
    plant.await_rows("level", 1);
    first.stop(libc::SIGINT);

    plant.send("p/level", "2");
    let mut second = up("second");
    plant.await_rows("level", 2);
    second.stop(libc::SIGINT);

    let values = recorded::columns(&plant.path("recording"), "level", &["value"]);
    assert_eq!(values, json!([{"value": 1}, {"value": 2}]));
}
