//! A recorder under malformed datagrams, a full disk and SIGKILL: no corruption, and no
//! acknowledged sample is lost.
//!
//! The recorder is a process, and most samples come from a [`Pump`] that writes `vibration`.
//! Tests of a full disk mount a small file system, and are skipped where that is not permitted.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Guid, Participant, Transports};
use tidewire_qos::Qos;
use tidewire_store::StoreReader;
use tidewire_tests::{
    Child, Datagrams, Launched, SmallDisk, TIMEOUT, cli, memory_kib, recorded, rtps_ports, text,
    tidewire, until,
};
use tidewire_types::sensor::Temperature;

use crate::pump::Pump;

fn sample_count(dir: &Path, topic: &str) -> u64 {
    let Ok(reader) = StoreReader::open(dir) else { return 0 };
    reader
        .topics()
        .iter()
        .find(|recorded| recorded.meta.name == topic)
        .map_or(0, |recorded| recorded.samples)
}

/// Waits until a topic has this many samples in the recording.
fn await_samples(dir: &Path, topic: &str, count: u64) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = sample_count(dir, topic);
        if found >= count {
            return;
        }
        assert!(Instant::now() < deadline, "{topic}: only {found} of {count} samples are recorded");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A command whose standard error goes to a file.
struct LoggedProcess {
    child: Child,
    log: tempfile::NamedTempFile,
}

impl LoggedProcess {
    fn start(args: &[&str], domain: u16) -> Self {
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = tidewire(args);
        command.args(["--domain", &domain.to_string()]).stderr(log.reopen().unwrap());
        Self { child: Child::spawn(&mut command), log }
    }

    fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Sends SIGINT, and returns the exit code.
    fn interrupt(&mut self) -> Option<i32> {
        self.child.signal(libc::SIGINT);
        self.child.wait(TIMEOUT).code()
    }

    /// Asserts that it exits cleanly on SIGINT, and returns its output.
    fn finish(mut self) -> String {
        let code = self.interrupt();
        let log = self.log();
        assert_eq!(code, Some(0), "{log}");
        assert!(!log.contains("panicked"), "{log}");
        self.child.rest(TIMEOUT).concat()
    }
}

/// This many of [`rtps_ports`], at the start, are for multicast.
const MULTICAST_PORTS: usize = 2;

const DATAGRAM_SEED: u64 = 2026;

/// Sends datagrams to every port the domain's participants listen on.
struct Flood {
    socket: UdpSocket,
    ports: Vec<u16>,
    datagrams: Datagrams,
    sent: u64,
}

impl Flood {
    fn new(domain: u16, datagrams: Datagrams) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        // What goes to a group stays on this host.
        rustix::net::sockopt::set_ip_multicast_if(&socket, &std::net::Ipv4Addr::LOCALHOST).unwrap();
        Self { socket, ports: rtps_ports(domain, 4), datagrams, sent: 0 }
    }

    fn send(&mut self, count: usize) {
        for datagram in self.datagrams.by_ref().take(count) {
            for (index, port) in self.ports.iter().enumerate() {
                if self.socket.send_to(&datagram, ("127.0.0.1", *port)).is_ok() {
                    self.sent += 1;
                }
                if index < MULTICAST_PORTS {
                    // A host without multicast refuses this.
                    self.socket.send_to(&datagram, ("239.255.0.1", *port)).ok();
                }
            }
        }
    }
}

#[test]
fn malformed_datagrams_disturb_no_participant() {
    record_under_flood(Datagrams::new(DATAGRAM_SEED));
}

#[test]
fn fragments_of_oversized_samples_disturb_no_participant() {
    record_under_flood(Datagrams::fragments(DATAGRAM_SEED));
}

/// Records while every participant of the domain is flooded with datagrams.
fn record_under_flood(datagrams: Datagrams) {
    const ROUNDS: u32 = 40;
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");
    let domain = free_domain();
    let domain_id = domain.to_string();
    let recorder = LoggedProcess::start(&["record", "-o", text(&dir), "--json"], domain);
    let pump = Pump::start(domain, "plant/pump1");

    // Its samples come over DDS alone, through the flooded sockets.
    let transports = Transports { dds: true, shm: false };
    let outsider =
        Participant::builder().domain(domain).name("elsewhere/boiler").transports(transports);
    let outsider = outsider.build().unwrap();
    let writer = outsider.writer::<Temperature>("outside", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    await_samples(&dir, "vibration", 100);

    let datagrams = datagrams.with_guid_prefix(outsider.guid_prefix());
    let mut flood = Flood::new(domain, datagrams);
    for round in 0..ROUNDS {
        flood.send(100);
        let celsius = f64::from(round);
        writer.write(&Temperature { point: "elsewhere/boiler".into(), celsius }).unwrap();
    }
    assert!(flood.sent > 4_000, "only {} datagrams could be sent", flood.sent);

    let seen = sample_count(&dir, "vibration");
    await_samples(&dir, "vibration", seen + 500);
    await_samples(&dir, "outside", u64::from(ROUNDS));

    // A late joiner discovers everything too, though perhaps not in the first second.
    until("a late joiner finds both topics", || {
        let list = cli(&["topic", "list", "--json", "--domain", &domain_id]).succeeds().json();
        let topics = list.as_array().unwrap();
        let is_listed =
            |name: &str| topics.iter().any(|topic| topic["topic"] == name && topic["writers"] == 1);
        is_listed("vibration") && is_listed("outside")
    });
    let peak_mib = memory_kib(recorder.child.pid(), "VmHWM").unwrap() >> 10;
    assert!(peak_mib < 1024, "the recorder took {peak_mib} MiB");

    pump.finish();
    let summary: Value = serde_json::from_str(&recorder.finish()).unwrap();
    assert_eq!(summary["topics"]["outside"]["recorded"], ROUNDS);
    assert_eq!(summary["topics"]["vibration"]["recorded"], sample_count(&dir, "vibration"));
    assert!(summary["topics"]["vibration"]["lost"].is_null(), "{summary}");
    cli(&["verify", text(&dir)]).succeeds();
}

#[test]
fn a_full_disk_is_reported_and_recording_resumes_with_free_space() {
    let Some(disk) = SmallDisk::mount(160) else { return };
    let dir = disk.path().join("recording");
    let domain = free_domain();
    let recorder = LoggedProcess::start(&["record", "-o", text(&dir), "--json"], domain);
    let pump = Pump::start(domain, "plant/pump1");
    await_samples(&dir, "vibration", 500);

    let ballast = disk.fill();
    until("the full disk is reported", || recorder.log().contains("disk is full"));
    let log = recorder.log();
    assert!(log.contains(text(&dir)) && log.contains("free some space"), "{log}");
    let stored_before = sample_count(&dir, "vibration");
    cli(&["verify", text(&dir)]).succeeds();
    assert!(recorded::count(&dir, "vibration") as u64 >= stored_before);

    std::fs::remove_file(ballast).unwrap();
    await_samples(&dir, "vibration", stored_before + 1_000);

    pump.finish();
    let summary: Value = serde_json::from_str(&recorder.finish()).unwrap();
    assert_eq!(summary["topics"]["vibration"]["recorded"], sample_count(&dir, "vibration"));
    assert_eq!(summary["topics"]["vibration"]["received"], sample_count(&dir, "vibration"));
    cli(&["verify", text(&dir)]).succeeds();
}

#[test]
fn a_recorder_that_ends_on_a_full_disk_keeps_what_it_acknowledged() {
    let Some(disk) = SmallDisk::mount(160) else { return };
    let dir = disk.path().join("recording");
    let domain = free_domain();
    let mut recorder = LoggedProcess::start(&["record", "-o", text(&dir)], domain);
    let pump = Pump::start(domain, "plant/pump1");
    await_samples(&dir, "vibration", 500);

    let ballast = disk.fill();
    until("the full disk is reported", || recorder.log().contains("disk is full"));
    let stored_before = sample_count(&dir, "vibration");
    let code = recorder.interrupt();
    let log = recorder.log();

    assert_eq!(code, Some(1), "{log}");
    let final_error = log.rsplit("error: ").next().unwrap_or_default();
    assert!(final_error.contains(text(&dir)) && final_error.contains("disk is full"), "{log}");
    assert!(final_error.contains("free some space"), "no remedy: {log}");

    pump.finish();
    cli(&["verify", text(&dir)]).succeeds();
    assert!(
        sample_count(&dir, "vibration") >= stored_before,
        "{} of {stored_before}",
        sample_count(&dir, "vibration")
    );

    // With free space again, the recording continues.
    std::fs::remove_file(ballast).unwrap();
    cli(&["record", "-o", text(&dir), "--for", "100ms", "--domain", &domain.to_string()])
        .succeeds();
    cli(&["verify", text(&dir)]).succeeds();
    assert!(sample_count(&dir, "vibration") >= stored_before);
}

#[test]
fn a_recorder_that_ends_on_a_full_disk_counts_its_backlog_as_lost() {
    let Some(disk) = SmallDisk::mount(160) else { return };
    let dir = disk.path().join("recording");
    let domain = free_domain();
    let mut recorder = LoggedProcess::start(&["record", "-o", text(&dir), "--json"], domain);
    let transports = Transports { dds: true, shm: false };
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    let writer = bus.writer::<Temperature>("boiler", &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let mut written = 0;
    let mut write = || {
        writer.write(&Temperature { point: "boiler".into(), celsius: 80.0 }).unwrap();
        written += 1;
    };
    write();
    await_samples(&dir, "boiler", 1);

    let _ballast = disk.fill();
    until("samples wait", || {
        write();
        recorder.log().contains("recording is blocked")
    });
    for _ in 0..5_000 {
        write();
    }
    assert!(writer.wait_for_acknowledgments(TIMEOUT));

    assert_eq!(recorder.interrupt(), Some(1), "{}", recorder.log());
    let summary: Value = serde_json::from_str(&recorder.child.rest(TIMEOUT).concat()).unwrap();
    let count = |name: &str| summary["topics"]["boiler"][name].as_u64().unwrap();
    assert!(count("lost") > 5_000, "{summary}");
    assert_eq!(count("recorded") + count("lost"), written, "{summary}");
}

#[test]
fn a_disk_that_is_too_small_from_the_start_is_reported_at_once() {
    let Some(disk) = SmallDisk::mount(24) else { return };
    let dir = disk.path().join("recording");
    let domain = free_domain();
    let mut recorder = LoggedProcess::start(&["record", "-o", text(&dir)], domain);
    let pump = Pump::start(domain, "plant/pump1");

    until("the full disk is reported", || recorder.log().contains("disk is full"));
    assert!(recorder.log().contains(text(&dir)), "{}", recorder.log());
    until("samples wait", || recorder.log().contains("recording is blocked"));
    assert_eq!(recorder.interrupt(), Some(1), "{}", recorder.log());
    pump.finish();
    cli(&["verify", text(&dir)]).succeeds();
}

#[test]
fn killed_recorders_leave_everything_they_acknowledged() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("recording");
    let domain = free_domain();
    let pump = Pump::start(domain, "plant/pump1");

    let mut acknowledged = BTreeMap::<String, u64>::new();
    for round in 0..3u64 {
        let mut recorder = Launched::start(
            &json!({"name": "recorder", "kind": "record", "domain": domain, "params": {"dir": dir}}),
        );
        // Somewhere between a few commits and a sealed block or two.
        let enough = 200 + rand::random_range(0..2500);
        let recorded = |topic: &Value| topic["recorded"].as_u64().unwrap_or(0);
        let stats =
            recorder.receive("stats", |stats| recorded(&stats["topics"]["vibration"]) >= enough);
        recorder.child.signal(libc::SIGKILL);
        recorder.child.wait(TIMEOUT);
        for (topic, counts) in stats["topics"].as_object().unwrap() {
            *acknowledged.entry(topic.clone()).or_default() += recorded(counts);
        }

        cli(&["verify", text(&dir)]).succeeds();
        for (topic, count) in &acknowledged {
            let found = sample_count(&dir, topic);
            assert!(
                found >= *count,
                "round {round} (killed after {enough}): {found} of {count} {topic}"
            );
        }
    }

    pump.finish();
    assert!(acknowledged.contains_key("temperature"), "{acknowledged:?}");
    assert_runs(&dir, "vibration", 3);
}

/// Checks each writer's samples: no duplicates, and gaps only where no recorder ran.
fn assert_runs(dir: &Path, topic: &str, runs: usize) {
    let reader = StoreReader::open(dir).unwrap();
    let mut sequences = BTreeMap::<Guid, Vec<u64>>::new();
    for sample in reader.merged(&[topic], None, None).unwrap() {
        let info = sample.unwrap().1.info;
        sequences.entry(info.writer).or_default().push(info.sequence);
    }

    for (writer, mut numbers) in sequences {
        numbers.sort_unstable();
        let doubled = numbers.windows(2).filter(|pair| pair[0] == pair[1]).count();
        let holes = numbers.windows(2).filter(|pair| pair[1] > pair[0] + 1).count();
        assert_eq!(doubled, 0, "{writer}: samples recorded twice");
        assert!(holes < runs, "{writer}: {holes} holes in {runs} runs");
    }
}
