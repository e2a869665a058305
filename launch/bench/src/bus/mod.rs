//! Our typed path beside raw iceoryx2 (shared memory) and raw RustDDS (loopback).
//!
//! Two processes, each with its own participant or node and on half of the CPUs. They busy-poll; on
//! DDS, whose threads need the CPUs, they block for samples unless a row says otherwise. A sample
//! is filled byte by byte in place and read byte by byte, on both sides alike. Latency is half a
//! round trip, the median after a warm-up; throughput is what arrives while one process writes
//! unthrottled. Waiting readers block instead of polling, beside a bare futex, which carries no
//! data, and beside iceoryx2's event; in the wake-up rows each side waits until the other is
//! asleep. In the row on lossless rates we write unthrottled, and raw RustDDS, which then loses
//! samples, at the highest rate tried at which it does not, both on all CPUs. Not measured: many
//! readers, network cards.
//!
//! With the feature `cyclone` also our Cyclone backend beside raw Cyclone DDS; both block for
//! samples rather than poll, as Cyclone's receive threads need the CPUs.
//!
//! ```no_run
//! let far = |job: &str| {
//!     let mut command = std::process::Command::new("my-bench");
//!     command.arg(job); // a program that calls `tidewire_bench::bus::far_end` with it
//!     command
//! };
//! for figure in tidewire_bench::bus::run(5, "", &far, &mut |line| eprintln!("{line}"))? {
//!     println!("{} {:.2}", figure.name, figure.ratio);
//! }
//! # Ok::<(), tidewire_bench::BenchError>(())
//! ```

#[cfg(feature = "cyclone")]
mod cyclone;
mod far;
mod iceoryx;
mod job;
mod ours;
mod passthrough;
mod rustdds;
mod wake;

use std::process::Command;

pub use far::far_end;

use tidewire_bus::testing::Domain;

use crate::contender::Measure::{self, Latency, Throughput, Wake};
use crate::figure::interleaved;
use crate::process::fail;
use crate::{BenchError, Figure};
use job::{Job, KB, KB_64, MB, Transport};

const ROUNDS: usize = 20_000;
const DDS_ROUNDS: usize = 4_000;

/// Samples after which a batching raw Cyclone writer is flushed; divides the number sent.
#[cfg(feature = "cyclone")]
const BATCH_SAMPLES: usize = 32;

/// Contenders with a bounded queue or history all keep this many samples.
const QUEUE_SAMPLES: u16 = 256;

/// The timeout of one blocking wait for samples.
const WAIT_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(1);

/// Runs all contenders `runs` times, interleaved, for the measurements whose name contains `only`.
/// `far` starts the second process, which must call [`far_end`] with the text it is given.
///
/// # Errors
/// A contender cannot be set up.
pub fn run(
    runs: usize,
    only: &str,
    far: &dyn Fn(&str) -> Command,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    // The number names a run's shared memory, so another benchmark process must start elsewhere.
    let mut run_number = std::process::id();
    let mut figures = Vec::new();
    for (name, kinds, measure) in rows().into_iter().filter(|(name, ..)| name.contains(only)) {
        let unit = if matches!(measure, Throughput(_)) { "1/s" } else { "ns" };
        let mut values = [Vec::new(), Vec::new()];
        for (round, side) in interleaved(runs) {
            let contender = ["tidewire", kinds[1].name()][side];
            progress(&format!("{name}, run {} of {runs}: {contender}", round + 1));
            run_number = run_number.wrapping_add(1);
            let domain = Domain::borrow().map_err(fail)?;
            let job = Job { kind: kinds[side], measure, domain: domain.id(), run: run_number };
            values[side].push(match job.kind {
                Transport::RustDdsAll => far::best_paced(job, far)?,
                _ => far::measure(job, far)?,
            });
        }
        let [ours, theirs] = values;
        figures.push(Figure::of_runs(name, unit, &ours, kinds[1].name(), &theirs));
    }
    Ok(figures)
}

/// Returns the name of each row, our contender and the peer, and what is measured on them.
fn rows() -> Vec<(&'static str, [Transport; 2], Measure)> {
    let shm = |bytes| [Transport::Ours { bytes, dds: false }, Transport::Iceoryx { bytes }];
    let dds = [Transport::Ours { bytes: 64, dds: true }, Transport::RustDds { bytes: 64 }];
    let waits = |bytes| [Transport::OursWaits { bytes }, Transport::RustDdsWaits { bytes }];
    let keep_all = [Transport::OursAll, Transport::RustDdsAll];
    let keyed = [Transport::OursKeyed, Transport::RustDdsKeyed];
    let woken = |peer| [Transport::OursWoken, peer];
    vec![
        ("one-way latency, shared memory, 64 B", shm(64), Latency(10 * ROUNDS)),
        ("throughput, shared memory, 64 B", shm(64), Throughput(20 * ROUNDS)),
        ("one-way latency, shared memory, 64 KB", shm(KB_64), Latency(ROUNDS / 4)),
        ("one-way latency, shared memory, 1 MB", shm(MB), Latency(ROUNDS / 40)),
        ("one-way latency, waiting reader, 64 B", woken(Transport::Futex), Latency(ROUNDS / 8)),
        ("one-way latency, waiting reader, 64 B", woken(Transport::Events), Latency(ROUNDS / 8)),
        ("one-way wake-up, shared memory, 64 B", woken(Transport::Futex), Wake(ROUNDS / 8)),
        ("one-way wake-up, shared memory, 64 B", woken(Transport::Events), Wake(ROUNDS / 8)),
        ("one-way latency, DDS loopback, 64 B, polled", dds, Latency(DDS_ROUNDS)),
        ("one-way latency, DDS loopback, 64 B", waits(64), Latency(DDS_ROUNDS)),
        ("one-way latency, DDS loopback, 64 B with key", keyed, Latency(DDS_ROUNDS)),
        ("one-way latency, DDS loopback, 1 KB", waits(KB), Latency(DDS_ROUNDS)),
        ("one-way latency, DDS loopback, 64 KB", waits(KB_64), Latency(DDS_ROUNDS / 4)),
        ("one-way latency, DDS loopback, 1 MB", waits(MB), Latency(DDS_ROUNDS / 20)),
        ("lossless rate, DDS loopback, 64 B", keep_all, Throughput(2 * ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("one-way latency, Cyclone, 64 B", Transport::cyclone(64), Latency(3 * DDS_ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("one-way latency, Cyclone, 1 KB", Transport::cyclone(KB), Latency(3 * DDS_ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("one-way latency, Cyclone, 64 KB", Transport::cyclone(KB_64), Latency(DDS_ROUNDS / 2)),
        #[cfg(feature = "cyclone")]
        ("one-way latency, Cyclone, 1 MB", Transport::cyclone(MB), Latency(DDS_ROUNDS / 16)),
        #[cfg(feature = "cyclone")]
        ("throughput, Cyclone, 64 B", Transport::cyclone(64), Throughput(10 * ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("throughput, Cyclone, 64 B packed", Transport::packed(), Throughput(20 * ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("throughput, Cyclone, 1 KB", Transport::cyclone(KB), Throughput(5 * ROUNDS)),
        #[cfg(feature = "cyclone")]
        ("throughput, Cyclone, 64 KB", Transport::cyclone(KB_64), Throughput(ROUNDS / 4)),
        #[cfg(feature = "cyclone")]
        ("throughput, Cyclone, 1 MB", Transport::cyclone(MB), Throughput(ROUNDS / 80)),
    ]
}

/// Reads every byte.
fn sum(bytes: &[u8]) -> u64 {
    bytes.iter().map(|&byte| u64::from(byte)).sum()
}
