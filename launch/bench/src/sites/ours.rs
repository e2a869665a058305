//! Two buses, each with `tidewire bridge` as a process of its own.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter, WriteError, now_ns};
use tidewire_qos::Qos;

use super::link::Link;
use super::{BENCH, TIMEOUT, Way, free_port};
use crate::{BenchError, disk};

pub struct Bridged {
    sites: Vec<Site>,
    is_linked: bool,
}

struct Site {
    bus: Participant,
    bridge: Child,
    _dir: tempfile::TempDir,
}

/// A topic that is written at one site and read at the other.
pub struct Topic {
    writer: RawWriter,
    reader: RawReader,
}

impl Bridged {
    /// Joined directly, or by a link.
    pub fn start(
        program: &Path,
        scratch: &Path,
        options: &[&str],
        link: Option<&Link>,
    ) -> Result<Self, BenchError> {
        let (fail, port) = (BenchError::of(BENCH), free_port()?);
        let (from, to) = link.map_or((port, port), |link| (link.from, link.to));
        let mut sites = Vec::new();
        for (name, side, port) in [("far", "--listen", to), ("near", "--connect", from)] {
            let dir = disk::temp_dir(scratch);
            let (dir, domain) = (dir.map_err(|error| fail(&error))?, free_domain());
            let bus = Participant::builder().domain(domain).name("bench").loopback_only().build();
            let bus = bus.map_err(|error| fail(&error))?;
            let mut command = Command::new(program);
            command.args([
                "bridge",
                "--json",
                "--site",
                name,
                side,
                &format!("tcp/127.0.0.1:{port}"),
            ]);
            command.args(["--domain", &domain.to_string(), "--interface", "lo"]).args(options);
            let bridge = command
                .current_dir(&dir)
                .stdout(Stdio::null())
                .spawn()
                .map_err(|error| fail(&error))?;
            sites.push(Site { bus, bridge, _dir: dir });
        }
        Ok(Self { sites, is_linked: link.is_none() })
    }

    pub fn topic(&self, name: &str) -> Result<Topic, BenchError> {
        let (fail, raw, qos) =
            (BenchError::of(BENCH), RawTopic::new(name, "Bytes", false), Qos::reliable());
        let reader = self.sites[0].bus.raw_reader(&raw, &qos).map_err(|error| fail(&error))?;
        let writer = self.sites[1].bus.raw_writer(&raw, &qos).map_err(|error| fail(&error))?;
        writer.wait_for_readers(1, TIMEOUT).map_err(|error| fail(&error))?;
        let (topic, begun) = (Topic { writer, reader }, Instant::now());
        // Wait until samples cross, and then until all of these probes have.
        while self.is_linked && topic.arrived().is_empty() {
            if begun.elapsed() > TIMEOUT {
                return Err(fail(&"no sample crosses"));
            }
            topic.send(&[0, 1, 0, 0])?;
            std::thread::sleep(std::time::Duration::from_millis(500));
        }
        while self.is_linked && matches!(topic.reader.recv_timeout(TIMEOUT / 60), Ok(Some(_))) {}
        Ok(topic)
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let pid = rustix::process::Pid::from_child(&self.bridge);
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        let _ = self.bridge.wait();
    }
}

impl Topic {
    /// The latency of each sample that has arrived, in ns.
    pub fn arrived(&self) -> Vec<i64> {
        let mut samples = Vec::new();
        self.reader.take_into(&mut samples, usize::MAX);
        samples.iter().map(|sample| now_ns() - sample.info.source_time).collect()
    }
}

impl Way for Topic {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError> {
        let begun = Instant::now();
        loop {
            match self.writer.write(payload, now_ns(), None) {
                Err(WriteError::Timeout { .. }) if begun.elapsed() < TIMEOUT => {
                    self.writer.take_back();
                }
                written => return written.map_err(|error| BenchError::of(BENCH)(&error)),
            }
        }
    }

    fn receive(&self) -> Result<(), BenchError> {
        let fail = BenchError::of(BENCH);
        let sample = self.reader.recv_timeout(TIMEOUT).map_err(|error| fail(&error))?;
        sample.map(drop).ok_or_else(|| fail(&"a sample has not crossed"))
    }
}
