//! Fixtures that the tests of the Cyclone backend share: participants, payloads, Python peers, and
//! a reader that blocks its writer.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_cyclone::{DdsOptions, DdsParticipant, DdsWriter};
use tidewire_idl::KeyHash;
use tidewire_qos::{Qos, Reliability};
use tidewire_transport::dds::{DdsSample, Sink};

pub use crate::collect::{CollectingSink, XCDR1_LE, XCDR2_LE, payload, payload_key};
pub use crate::domain::domain;
pub use tidewire_skip::until;

/// Starts a participant in the test domain with this number.
pub fn participant(domain_number: u32, name: &str) -> DdsParticipant {
    DdsParticipant::start(DdsOptions::new(domain(domain_number), name)).unwrap()
}

/// Starts the participants `publisher` and `subscriber` in the test domain with this number.
pub fn participant_pair(domain_number: u32) -> (DdsParticipant, DdsParticipant) {
    (participant(domain_number, "a"), participant(domain_number, "b"))
}

/// Writes `sample` under the key that it begins with, and returns its sequence number.
#[track_caller]
pub fn write_keyed(writer: &DdsWriter, sample: &Bytes) -> u64 {
    let source_time = 1;
    writer.write(sample.clone(), payload_key(sample), source_time).unwrap()
}

/// Blocks the thread that delivers samples, so that its reader acknowledges nothing.
pub struct BlockingSink {
    entered: SyncSender<()>,
    released: Mutex<Receiver<()>>,
}

/// The test's end of a [`BlockingSink`]. Dropping it releases the sink too.
pub struct SinkGate {
    entered: Receiver<()>,
    release: Sender<()>,
}

impl BlockingSink {
    pub fn new() -> (Arc<Self>, SinkGate) {
        let (report_entry, entered) = sync_channel(1);
        let (release, released) = channel();
        let sink = Self { entered: report_entry, released: Mutex::new(released) };
        (Arc::new(sink), SinkGate { entered, release })
    }
}

impl SinkGate {
    /// Waits until a sample has reached the sink, and so blocks its thread.
    pub fn wait_until_entered(&self) {
        self.entered.recv_timeout(Duration::from_secs(30)).unwrap();
    }

    pub fn open(self) {
        drop(self.release);
    }
}

impl Sink for BlockingSink {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, _: DdsSample) {
        let _ = self.entered.try_send(());
        let _ = self.released.lock().recv();
    }
    fn flush(&self) {}
}

/// An XCDR1 sample of two `u32`: its key, `instance`, and `count`.
pub fn numbered(instance: u32, count: u32) -> Bytes {
    payload(XCDR1_LE, &[instance.to_le_bytes(), count.to_le_bytes()].concat())
}

/// RELIABLE, with a blocking time for slow machines.
pub fn reliable_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(30);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

/// A sample of `size` bytes with a pattern that a lost or duplicate fragment would break.
pub fn patterned_payload(size: usize) -> Bytes {
    let mut bytes = vec![0, 1, 0, 0];
    bytes.extend((4..size as u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8));
    bytes.into()
}

/// A command that runs `tests/interop/peer.py` on the Python package of Cyclone DDS.
pub fn peer(role: &str, domain: u16, topic: &str, ty: &str, count: usize) -> Command {
    let mut command = python();
    command.arg("peer.py").args([role, &domain.to_string(), topic, ty, &count.to_string()]);
    command.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/interop"));
    command
}

/// The Python that has this package, which `deploy/setup.sh test` installs.
pub fn python() -> Command {
    let python = tidewire_skip::venv().join("bin/python");
    assert!(python.exists(), "{} is missing; run deploy/setup.sh test", python.display());
    let mut command = Command::new(python);
    command.env("PYTHONUNBUFFERED", "1");
    command
}

/// Waits until `written` has stood still for a second, which is longer than a thread is likely to
/// be preempted. Returns its value.
fn wait_until_stalled(written: &AtomicUsize) -> usize {
    let mut last_count = 0;
    let mut since = Instant::now();
    until("the writer to block", || {
        let count = written.load(Ordering::Acquire);
        if count != last_count {
            last_count = count;
            since = Instant::now();
        }
        last_count > 0 && since.elapsed() > Duration::from_secs(1)
    });
    last_count
}

/// Blocks `writer` on its [`BlockingSink`] reader, runs `check`, and asserts that the writer stayed
/// blocked meanwhile.
pub fn while_blocked(writer: &DdsWriter, gate: SinkGate, check: impl FnOnce()) {
    let payload = patterned_payload(64 << 10);
    let write = || writer.write(payload.clone(), KeyHash::default(), 1);
    write().unwrap();
    gate.wait_until_entered();

    let written = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for _ in (0..1000).take_while(|_| write().is_ok()) {
                written.fetch_add(1, Ordering::AcqRel);
            }
        });
        let stalled_at = wait_until_stalled(&written);

        check();

        let is_blocked = !writing.is_finished() && written.load(Ordering::Acquire) == stalled_at;
        assert!(is_blocked, "the writer is still blocked");
        gate.open();
        writing.join().unwrap();
    });
}
