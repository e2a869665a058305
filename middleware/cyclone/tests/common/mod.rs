//! What the tests share: a collecting sink, payloads and waits.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_cyclone::DdsWriter;
use tidewire_idl::KeyHash;
use tidewire_qos::{Qos, Reliability};
use tidewire_transport::dds::{DdsSample, Sink};

pub use crate::collect::{Collect, key};
pub use crate::domain::domain;
pub use tidewire_skip::until;

impl Collect {
    pub fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub fn samples(&self) -> Vec<DdsSample> {
        self.0.lock().clone()
    }
}

/// Keeps the thread that brings samples, so that its reader acknowledges nothing.
pub struct Slow(SyncSender<()>, Mutex<Receiver<()>>);

impl Slow {
    /// Returns the sink, a signal that a sample has arrived, and a sender whose drop releases the sink.
    pub fn new() -> (Arc<Self>, Receiver<()>, Sender<()>) {
        let ((entered, inside), (release, gate)) = (sync_channel(1), channel());
        (Arc::new(Self(entered, Mutex::new(gate))), inside, release)
    }
}

impl Sink for Slow {
    fn key_of(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn key_of_disposed(&self, _: &[u8]) -> KeyHash {
        KeyHash::default()
    }
    fn deliver(&self, _: DdsSample) {
        let _ = self.0.try_send(());
        let _ = self.1.lock().recv();
    }
    fn flush(&self) {}
}

pub fn payload(header: [u8; 2], body: &[u8]) -> Bytes {
    [&header[..], &[0, 0], body].concat().into()
}

/// An XCDR1 sample of instance `instance`, the `count`th.
pub fn numbered(instance: u32, count: u32) -> Bytes {
    payload([0, 1], &[instance.to_le_bytes(), count.to_le_bytes()].concat())
}

/// RELIABLE, with a blocking time for slow machines.
pub fn reliable_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(30);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}

/// A sample of `size` bytes with a pattern that a lost or duplicate fragment would break.
pub fn large(size: usize) -> Bytes {
    let mut bytes = vec![0, 1, 0, 0];
    bytes.extend((4..size as u32).map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8));
    bytes.into()
}

/// `tests/interop/peer.py` on the Python package of Cyclone DDS.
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

/// Blocks `writer` on its [`Slow`] reader, runs `check`, and asserts that the writer stayed blocked meanwhile.
pub fn while_blocked(
    writer: &DdsWriter,
    inside: &Receiver<()>,
    release: Sender<()>,
    check: impl FnOnce(),
) {
    let payload = large(64 << 10);
    let write = || writer.write(payload.clone(), KeyHash::default(), 1);
    write().unwrap();
    inside.recv_timeout(Duration::from_secs(30)).unwrap();
    let written = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            for _ in (0..1000).take_while(|_| write().is_ok()) {
                written.fetch_add(1, Ordering::AcqRel);
            }
        });
        // Longer than a thread is likely to be preempted.
        let (mut seen, mut since) = (0, Instant::now());
        until("the writer to block", || {
            let now = written.load(Ordering::Acquire);
            if now != seen {
                (seen, since) = (now, Instant::now());
            }
            seen > 0 && since.elapsed() > Duration::from_secs(1)
        });
        check();
        let is_blocked = !writing.is_finished() && written.load(Ordering::Acquire) == seen;
        assert!(is_blocked, "the writer is still blocked");
        drop(release);
        writing.join().unwrap();
    });
}
