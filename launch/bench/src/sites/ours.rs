//! Two buses, each with `tidewire bridge` as a process of its own.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter, WriteError, now_ns};
use tidewire_qos::Qos;

use super::link::Link;
use super::{CDR_HEADER, TIMEOUT, Way, fail, free_port};
use crate::{BenchError, disk};

const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// All probes have arrived once none has come for this long.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// Samples are written at the near site, and read at the far one.
pub struct BridgedSites {
    far: Site,
    near: Site,
    /// Otherwise a link lies between them, which begins closed.
    is_direct: bool,
}

struct Site {
    bus: Participant,
    bridge: Child,
    _dir: tempfile::TempDir,
}

/// A topic that is written at one site and read at the other.
pub struct BridgedTopic {
    writer: RawWriter,
    reader: RawReader,
}

impl BridgedSites {
    /// Starts both sites, and joins them directly or by a link.
    pub fn start(
        program: &Path,
        scratch: &Path,
        options: &[&str],
        link: Option<&Link>,
    ) -> Result<Self, BenchError> {
        let port = free_port()?;
        let (from, to) = link.map_or((port, port), |link| (link.from, link.to));
        Ok(Self {
            far: Site::start(program, scratch, "far", "--listen", to, options)?,
            near: Site::start(program, scratch, "near", "--connect", from, options)?,
            is_direct: link.is_none(),
        })
    }

    pub fn topic(&self, name: &str) -> Result<BridgedTopic, BenchError> {
        let raw = RawTopic::new(name, "Bytes", false);
        let qos = Qos::reliable();
        let reader = self.far.bus.raw_reader(&raw, &qos).map_err(fail)?;
        let writer = self.near.bus.raw_writer(&raw, &qos).map_err(fail)?;
        writer.wait_for_readers(1, TIMEOUT).map_err(fail)?;

        let topic = BridgedTopic { writer, reader };
        if self.is_direct {
            topic.await_crossing()?;
        }
        Ok(topic)
    }
}

impl Site {
    fn start(
        program: &Path,
        scratch: &Path,
        name: &str,
        endpoint_flag: &str,
        port: u16,
        options: &[&str],
    ) -> Result<Self, BenchError> {
        let dir = disk::temp_dir(scratch).map_err(fail)?;
        let domain = free_domain();
        let builder = Participant::builder().domain(domain).name("bench").loopback_only();
        let bus = builder.build().map_err(fail)?;

        let mut command = Command::new(program);
        command.args(["bridge", "--json", "--site", name]);
        command.args([endpoint_flag, &format!("tcp/127.0.0.1:{port}")]);
        command.args(["--domain", &domain.to_string(), "--interface", "lo"]).args(options);
        let bridge = command.current_dir(&dir).stdout(Stdio::null()).spawn().map_err(fail)?;
        Ok(Self { bus, bridge, _dir: dir })
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let pid = rustix::process::Pid::from_child(&self.bridge);
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        let _ = self.bridge.wait();
    }
}

impl BridgedTopic {
    /// Sends probes until one crosses, and then discards those that are still on their way.
    fn await_crossing(&self) -> Result<(), BenchError> {
        let begun = Instant::now();
        while self.take_latencies().is_empty() {
            if begun.elapsed() > TIMEOUT {
                return Err(fail("no sample crosses"));
            }
            self.send(&CDR_HEADER)?;
            std::thread::sleep(PROBE_INTERVAL);
        }
        while let Ok(Some(_)) = self.reader.recv_timeout(QUIET_TIME) {}
        Ok(())
    }

    /// Takes the samples that have arrived, and returns the latency of each in ns.
    pub fn take_latencies(&self) -> Vec<i64> {
        let mut samples = Vec::new();
        self.reader.take_into(&mut samples, usize::MAX);
        samples.iter().map(|sample| now_ns() - sample.info.source_time).collect()
    }
}

impl Way for BridgedTopic {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError> {
        let begun = Instant::now();
        loop {
            match self.writer.write(payload, now_ns(), None) {
                Err(WriteError::Timeout { .. }) if begun.elapsed() < TIMEOUT => {
                    self.writer.take_back();
                }
                written => return written.map_err(fail),
            }
        }
    }

    fn receive(&self) -> Result<(), BenchError> {
        let sample = self.reader.recv_timeout(TIMEOUT).map_err(fail)?;
        sample.map(drop).ok_or_else(|| fail("a sample has not crossed"))
    }
}
