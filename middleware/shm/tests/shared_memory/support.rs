//! The fixtures of these tests: a domain for each test, and samples that can be checked on arrival.
//!
//! A participant or an endpoint has a small `id`, which fills its GUID prefix or its GUID.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use tidewire_idl::Guid;
use tidewire_qos::{Qos, Reliability};
use tidewire_shm::{ShmDomain, ShmError, ShmOptions, ShmReader, ShmSample, ShmWriter};
pub use tidewire_skip::until;
use tidewire_transport::{EndpointSpec, SampleMeta};

/// The length of a payload whose size does not matter.
pub const SMALL_LEN: usize = 64;

/// A root directory and a domain id of the test's own.
pub struct TestDomain {
    pub root: PathBuf,
    pub domain: u16,
    _dir: TempDir,
}

impl TestDomain {
    pub fn new() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        let dir = tempfile::Builder::new().prefix("shm-test").tempdir().unwrap();
        let domain = NEXT.fetch_add(1, Ordering::Relaxed) + 300;
        Self { root: dir.path().join("root"), domain, _dir: dir }
    }

    pub fn options(&self) -> ShmOptions {
        ShmOptions { root: Some(self.root.clone()), ..ShmOptions::default() }
    }

    pub fn join(&self, id: u8, name: &str) -> ShmDomain {
        ShmDomain::join(self.domain, prefix(id), name, &self.options()).unwrap()
    }

    /// The files of this domain that exist: its root directory and its segments in `/dev/shm`.
    pub fn residue(&self) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        if self.root.exists() {
            paths.push(self.root.clone());
        }

        let domain_mark = format!("_{}_", self.domain);
        let root_mark = self.root_mark();
        for entry in std::fs::read_dir("/dev/shm").unwrap().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.starts_with("tidewire_")
                && name.contains(&domain_mark)
                && name.contains(&root_mark)
            {
                paths.push(entry.path());
            }
        }
        paths
    }

    #[track_caller]
    pub fn assert_no_residue(&self) {
        assert_eq!(self.residue(), Vec::<PathBuf>::new());
    }

    /// The part of iceoryx2's file names that stands for the root directory: the low 32 bits of the
    /// 128-bit FNV-1a hash of its path and the path's length.
    fn root_mark(&self) -> String {
        use std::os::unix::ffi::OsStrExt;
        let bytes = self.root.as_os_str().as_bytes();
        let mut hash = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d_u128;
        for byte in bytes.iter().copied().chain((bytes.len() as u64).to_le_bytes()) {
            hash = (hash ^ u128::from(byte)).wrapping_mul(0x0100_0000_0000_0000_0000_013b);
        }
        format!("_{:08x}_", hash as u32)
    }
}

impl Drop for TestDomain {
    /// Cleans up after killed processes, as the next participant would.
    fn drop(&mut self) {
        let _ = ShmDomain::join(self.domain, prefix(255), "last", &self.options());
    }
}

pub fn prefix(id: u8) -> [u8; 12] {
    [id; 12]
}

pub fn guid(id: u8) -> Guid {
    Guid([id; 16])
}

/// A RELIABLE endpoint, whose writes block for at most `wait`.
pub fn reliable(topic: &str, wait: Duration) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "test::Type", false);
    spec.qos = Qos::reliable();
    spec.qos.resource_limits.max_samples = None;
    spec.qos.reliability = Reliability::Reliable { max_blocking_time: wait.into() };
    spec
}

/// BEST_EFFORT, KEEP_LAST(5).
pub fn best_effort(topic: &str) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "test::Type", false);
    spec.qos = Qos::sensor_data();
    spec
}

pub fn meta(writer: Guid, sequence: u64) -> SampleMeta {
    SampleMeta { writer, sequence, source_time: 1_000, ..SampleMeta::default() }
}

/// A payload of `len` bytes, but at least 12: an XCDR1 header, `sequence`, and a fill made from it.
pub fn payload(sequence: u64, len: usize) -> Vec<u8> {
    let mut bytes = vec![sequence as u8; len.max(12)];
    bytes[..4].copy_from_slice(&[0, 1, 0, 0]);
    bytes[4..12].copy_from_slice(&sequence.to_le_bytes());
    bytes
}

/// Sends a small sample as the writer with id 1, and returns how many readers it has reached.
pub fn send_small(writer: &mut ShmWriter, sequence: u64) -> Result<usize, ShmError> {
    Ok(writer.send(&meta(guid(1), sequence), &payload(sequence, SMALL_LEN))?.readers)
}

/// Takes and checks the samples that have arrived so far, and returns their sequence numbers.
pub fn drain_sequences(reader: &mut ShmReader) -> Vec<u64> {
    std::iter::from_fn(|| reader.take().unwrap()).map(|sample| checked_sequence(&sample)).collect()
}

/// The sequence number of a sample whose payload is as it was sent.
pub fn checked_sequence(sample: &ShmSample) -> u64 {
    let sequence = sample.meta().sequence;
    assert_eq!(&sample[..], payload(sequence, sample.len()));
    sequence
}
