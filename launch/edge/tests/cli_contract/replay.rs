//! The options of `replay`, checked by its summary and by what a reader receives.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{InstanceState, RawTopic, Sample};
use tidewire_idl::TypeSupport;
use tidewire_qos::Qos;
use tidewire_store::StoreReader;
use tidewire_tests::{Child, TIMEOUT, cli, make_recording, participant, scratch, text, tidewire};
use tidewire_types::sensor::{Temperature, Vibration};

/// Reads what a replay writes: vibrations under some name, and everything else it may write, so
/// that a replay finds a reader for each of its topics and begins at once.
struct Listener {
    domain_id: String,
    samples: Receiver<Sample>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    fn new(topic: &str) -> Self {
        let domain = free_domain();
        let bus = participant(domain, "listener");
        let read = |name: &str, type_name: &str| {
            bus.raw_reader(&RawTopic::new(name, type_name, true), &Qos::reliable()).unwrap()
        };
        let reader = read(topic, Vibration::TYPE_NAME);
        let other = read("plant/temperature", Temperature::TYPE_NAME);
        let (send, samples) = channel();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        // Take samples as they arrive: an exiting writer waits for its readers only for a limited
        // time.
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                bus.wait(Duration::from_millis(50));
                while let Some(sample) = reader.take().unwrap() {
                    if sample.info.state == InstanceState::Alive {
                        send.send(sample).ok();
                    }
                }
                while other.take().unwrap().is_some() {}
            }
        });
        Self { domain_id: domain.to_string(), samples, stop, thread: Some(thread) }
    }

    /// Replays a recording into the listener's domain, and returns the summary.
    fn replay(&self, recording: &Path, more: &[&str]) -> Value {
        let args =
            ["replay", text(recording), "--json", "--domain", &self.domain_id, "--wait", "20"];
        cli(&[&args, more].concat()).succeeds().json()
    }

    /// The data samples that came: `count` of them, and not one more.
    fn assert_receives(&self, count: usize) -> Vec<Sample> {
        let next = || self.samples.recv_timeout(TIMEOUT).ok();
        let received: Vec<Sample> = std::iter::from_fn(next).take(count).collect();
        assert_eq!(received.len(), count, "samples that came");
        let more = self.samples.recv_timeout(Duration::from_millis(200));
        assert!(more.is_err(), "more than {count} samples came");
        received
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

/// A topic in the summary of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Played<'a> {
    recorded_as: &'a str,
    written_as: &'a str,
    samples: u64,
}

fn played(summary: &Value) -> Vec<Played<'_>> {
    let topics = summary["topics"].as_array().unwrap();
    let mut played: Vec<_> = topics
        .iter()
        .map(|topic| Played {
            recorded_as: topic["recorded"].as_str().unwrap(),
            written_as: topic["topic"].as_str().unwrap(),
            samples: topic["samples"].as_u64().unwrap(),
        })
        .collect();
    played.sort_unstable();
    played
}

fn payloads(samples: &[Sample]) -> Vec<Vec<u8>> {
    samples.iter().map(|sample| sample.payload.to_vec()).collect()
}

#[test]
fn replay_chooses_topics_by_name_pattern_and_regex() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("vibration");
    let temperature =
        Played { recorded_as: "plant/temperature", written_as: "plant/temperature", samples: 10 };
    let vibration = Played { recorded_as: "vibration", written_as: "vibration", samples: 100 };
    let fast = ["--rate", "inf"];
    let play = |more: &[&str]| listener.replay(&recording, &[&fast[..], more].concat());

    assert_eq!(played(&play(&[])), [temperature, vibration]);
    listener.assert_receives(100);

    assert_eq!(played(&play(&["--topics", "vibration"])), [vibration]);
    listener.assert_receives(100);

    assert_eq!(played(&play(&["--topics", "plant/*"])), [temperature]);
    listener.assert_receives(0);

    assert_eq!(
        played(&play(&["--topics", "vibration", "plant/temperature"])),
        [temperature, vibration]
    );
    assert_eq!(played(&play(&["--regex", "^vib.*n$"])), [vibration]);
    assert_eq!(played(&play(&["--exclude", "vib*"])), [temperature]);
    assert_eq!(played(&play(&["--topics", "*", "--exclude", "plant/*"])), [vibration]);
}

#[test]
fn replay_renames_skips_and_keeps_bytes_order_and_time() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("test/v");
    let reader = StoreReader::open(&recording).unwrap();
    let recorded: Vec<_> =
        reader.merged(&["vibration"], None, None).unwrap().map(|s| s.unwrap().1).collect();

    let started = tidewire_bus::now_ns();
    let args = ["--topics", "vibration", "--remap", "vibration:=test/v", "--rate", "5"];
    let summary = listener.replay(&recording, &args);
    let renamed = Played { recorded_as: "vibration", written_as: "test/v", samples: 100 };
    assert_eq!(played(&summary), [renamed]);
    assert_eq!(summary["acknowledged"], true, "{summary}");
    let received = listener.assert_receives(100);
    assert!(payloads(&received) == payloads(&recorded), "replayed bytes differ from the recorded");
    assert!(received.iter().zip(&recorded).all(|(a, b)| a.info.key == b.info.key), "keys differ");
    // Samples get new timestamps, and are never played ahead of the recorded timing.
    assert!(received.iter().all(|sample| sample.info.source_time >= started));
    let elapsed = summary["elapsed_ns"].as_i64().unwrap();
    assert!(elapsed >= 99 * 5_000_000 / 5, "played in {elapsed} ns, faster than five times");

    let args = ["--topics", "vibration", "--remap", "vibration:=test/v", "--rate", "inf"];
    listener.replay(&recording, &[&args[..], &["--keep-timestamps"]].concat());
    let received = listener.assert_receives(100);
    assert!(received.iter().zip(&recorded).all(|(a, b)| a.info.source_time == b.info.source_time));

    let late = listener.replay(&recording, &[&args[..], &["--start-offset", "0.25"]].concat());
    assert_eq!(played(&late), [Played { samples: 50, ..renamed }]);
    assert!(payloads(&listener.assert_receives(50)) == payloads(&recorded[50..]));

    let middle = ["--start-offset", "0.1", "--end-offset", "0.2"];
    listener.replay(&recording, &[&args[..], &middle].concat());
    // From 100 to 200 ms, both ends included.
    assert!(payloads(&listener.assert_receives(21)) == payloads(&recorded[20..=40]));
}

#[test]
fn replay_loops_until_it_is_interrupted() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("vibration");
    let args = ["replay", text(&recording), "--loop", "--rate", "20", "--json"];
    let args = [&args[..], &["--domain", &listener.domain_id]].concat();
    let mut replay = Child::spawn(&mut tidewire(&args));

    for received in 0..250 {
        assert!(listener.samples.recv_timeout(TIMEOUT).is_ok(), "only {received} samples");
    }

    let summary = replay.finish(libc::SIGINT);
    assert!(summary["rounds"].as_u64() >= Some(3), "{summary}");
    assert!(summary["samples"].as_u64() >= Some(250), "{summary}");
}
