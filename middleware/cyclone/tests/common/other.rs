//! A secured peer in a child process, because a process can have only one secured participant in a
//! domain. It takes commands on its standard input and answers with events in JSON:
//!
//! - `await` waits until its writer and its reader are matched, and answers `matched`.
//! - `write SIZE` writes a sample, and answers `written`.
//! - `count` answers `count`, with the numbers of its matches.
//!
//! It also prints `started` once, and `received` for each sample that it receives.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_cyclone::{DdsOptions, DdsParticipant};
use tidewire_idl::KeyHash;
use tidewire_qos::{Qos, Security};
use tidewire_skip::ChildProgram;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsSample, Sink};

use crate::common::{patterned_payload, payload_key, until};

const TIMEOUT: Duration = Duration::from_secs(30);
const FOLDER_VARIABLE: &str = "TIDEWIRE_TEST_KEYS";
const DOMAIN_VARIABLE: &str = "TIDEWIRE_TEST_DOMAIN";

/// A process that writes `to_us` and reads `to_them` on command.
pub struct ChildPeer {
    child: Child,
    input: ChildStdin,
    lines: Receiver<Value>,
}

impl ChildPeer {
    /// Starts `program`, which is [`run`], with the credentials in `folder`.
    pub fn start(program: &ChildProgram, domain: u16, folder: &Path) -> Self {
        let mut child = program
            .command()
            .env(FOLDER_VARIABLE, folder)
            .env(DOMAIN_VARIABLE, domain.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();

        let output = BufReader::new(child.stdout.take().unwrap());
        let (send, lines) = channel();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                // The test harness prints lines of its own, which are no JSON.
                if let Ok(value) = serde_json::from_str(&line) {
                    let _ = send.send(value);
                }
            }
        });

        let input = child.stdin.take().unwrap();
        let other = Self { child, input, lines };
        other.wait_for_event("started");
        other
    }

    pub fn command(&mut self, line: &str) {
        writeln!(self.input, "{line}").unwrap();
    }

    /// Waits for the next event of this name, and skips others.
    pub fn wait_for_event(&self, name: &str) -> Value {
        loop {
            let line = self.lines.recv_timeout(TIMEOUT);
            let line = line.unwrap_or_else(|error| panic!("waiting for {name}: {error}"));
            if line["event"] == name {
                return line;
            }
        }
    }

    /// Asserts that no event of this name is among those that have come so far.
    pub fn assert_no_event(&self, name: &str) {
        loop {
            match self.lines.recv_timeout(Duration::ZERO) {
                Ok(line) => assert_ne!(line["event"], name, "{line}"),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => panic!("the other side has ended"),
            }
        }
    }
}

impl Drop for ChildPeer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn emit(line: Value) {
    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "\n{line}");
    let _ = out.flush();
}

/// A checksum that distinguishes payloads.
pub fn checksum(payload: &[u8]) -> u64 {
    payload
        .iter()
        .fold(7, |checksum: u64, byte| checksum.wrapping_mul(31).wrapping_add(u64::from(*byte)))
}

struct PrintingSink;

impl Sink for PrintingSink {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        payload_key(payload)
    }
    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        payload_key(key_payload)
    }
    fn deliver(&self, sample: DdsSample) {
        emit(json!({
            "event": "got", "sequence": sample.sequence, "length": sample.payload.len(),
            "sum": checksum(&sample.payload), "state": format!("{:?}", sample.state),
        }));
    }
    fn flush(&self) {}
}

/// A RELIABLE endpoint of a keyed topic, as both sides use it.
pub fn spec(topic: &str) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "plant::Secret", true);
    spec.qos = Qos::reliable();
    spec
}

/// The child process obeys the commands on its standard input, and prints events as JSON.
pub fn run() {
    let folder = std::env::var_os(FOLDER_VARIABLE).unwrap();
    let domain = std::env::var(DOMAIN_VARIABLE).unwrap().parse().unwrap();
    let mut options = DdsOptions::new(domain, "other");
    options.security = Some(Security::in_folder(folder));
    let bus = DdsParticipant::start(options).unwrap();
    let writer = bus.writer(&spec("to_us")).unwrap();
    let reader = bus.reader(&spec("to_them"), Arc::new(PrintingSink)).unwrap();
    emit(json!({ "event": "started" }));

    for line in std::io::stdin().lines().map_while(Result::ok) {
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["await"] => {
                until("a match", || !writer.matched().is_empty() && !reader.matched().is_empty());
                emit(json!({ "event": "matched" }));
            }
            ["write", size] => {
                let sample = patterned_payload(size.parse().unwrap());
                let sequence = writer.write(sample.clone(), payload_key(&sample), 1).unwrap();
                emit(json!({ "event": "written", "sequence": sequence, "sum": checksum(&sample) }));
            }
            ["count"] => {
                let known = bus.discovered();
                emit(json!({
                    "event": "count", "readers": writer.matched().len(),
                    "writers": reader.matched().len(), "participants": known.participants.len(),
                }));
            }
            _ => panic!("what is {line}?"),
        }
    }
}
