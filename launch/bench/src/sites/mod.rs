//! Two sites on this host: bridges beside raw zenoh, and a durable bridge that catches up over a
//! slow link.

mod catch_up;
pub(crate) mod link;
mod ours;

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bridge::bare::Pair;

use crate::{BenchError, Figure, median};
use ours::BridgedSites;

const TIMEOUT: Duration = Duration::from_secs(60);

/// With these options, a bridge keeps its log on disk.
const DURABLE: &[&str] = &["--durable", "log"];

/// A payload begins with this encapsulation header: CDR in little endian.
const CDR_HEADER: [u8; 4] = [0, 1, 0, 0];

const LATENCY_SAMPLES: usize = 500;

struct SampleSize {
    name: &'static str,
    bytes: usize,
    /// A rate is measured over this many samples.
    count: usize,
}

const SIZES: [SampleSize; 2] = [
    SampleSize { name: "64 B", bytes: 64, count: 100_000 },
    SampleSize { name: "64 KB", bytes: 64 << 10, count: 4000 },
];

/// The arguments of [`run`].
struct SitesBench<'a> {
    program: &'a Path,
    scratch: &'a Path,
    runs: usize,
    only: &'a str,
    progress: &'a mut dyn FnMut(&str),
}

/// A transport from one site to another.
trait Way: Sync {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError>;
    /// Waits for the next sample.
    fn receive(&self) -> Result<(), BenchError>;
}

impl Way for Pair {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError> {
        self.put(payload).map_err(fail)
    }

    fn receive(&self) -> Result<(), BenchError> {
        let has_come = self.take(TIMEOUT).map_err(fail)?;
        if has_come { Ok(()) } else { Err(fail("zenoh has lost a sample")) }
    }
}

/// Runs the measurements whose name contains `only`, `runs` times. `program` is `tidewire`; logs
/// lie below `scratch`.
///
/// # Errors
/// A bridge cannot be started, or samples do not arrive.
pub fn run(
    program: &Path,
    scratch: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let mut bench = SitesBench { program, scratch, runs, only, progress };
    let mut figures = Vec::new();
    for (kind, options) in [("durable", DURABLE), ("plain", &[])] {
        for size in &SIZES {
            figures.extend(compare_with_zenoh(&mut bench, kind, options, size)?);
        }
    }
    figures.extend(catch_up::measure(&mut bench)?);
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}

fn compare_with_zenoh(
    bench: &mut SitesBench<'_>,
    kind: &str,
    options: &[&str],
    size: &SampleSize,
) -> Result<Vec<Figure>, BenchError> {
    let latency_name = format!("{kind} bridge, one way, {}", size.name);
    let rate_name = format!("{kind} bridge, samples, {}", size.name);
    if !latency_name.contains(bench.only) && !rate_name.contains(bench.only) {
        return Ok(Vec::new());
    }

    let ours = BridgedSites::start(bench.program, bench.scratch, options, None)?;
    let theirs = Pair::start(free_port()?, TIMEOUT).map_err(fail)?;
    let transports: [&dyn Way; 2] = [&ours.topic("bench")?, &theirs];
    let payloads = payloads(size.bytes);

    let mut latencies = [Vec::new(), Vec::new()];
    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..bench.runs {
        let step = format!("{kind} bridge, {}: run {} of {}", size.name, round + 1, bench.runs);
        (bench.progress)(&step);
        // The sides take turns to go first.
        for side in [round % 2, 1 - round % 2] {
            latencies[side].push(one_way(transports[side], &payloads)?);
            rates[side].push(rate(transports[side], &payloads, size.count)?);
        }
    }
    Ok(vec![
        Figure::of_runs(latency_name, "µs", &latencies[0], "zenoh", &latencies[1]),
        Figure::of_runs(rate_name, "1/s", &rates[0], "zenoh", &rates[1]),
    ])
}

fn payload(bytes: usize) -> Vec<u8> {
    CDR_HEADER.into_iter().chain(std::iter::repeat_with(rand::random)).take(bytes).collect()
}

/// Different payloads to send in turn. A bridge would compress one that is repeated to nothing.
fn payloads(bytes: usize) -> Vec<Vec<u8>> {
    // This is far more than a batch and the history that it is compressed against.
    const TOTAL_BYTES: usize = 256 << 10;
    std::iter::repeat_with(|| payload(bytes)).take(TOTAL_BYTES.div_ceil(bytes)).collect()
}

/// Returns the median latency of samples that go one by one, in µs.
fn one_way(transport: &dyn Way, payloads: &[Vec<u8>]) -> Result<f64, BenchError> {
    let mut latencies = Vec::with_capacity(LATENCY_SAMPLES);
    for payload in payloads.iter().cycle().take(LATENCY_SAMPLES) {
        std::thread::sleep(Duration::from_millis(1));
        let begun = Instant::now();
        transport.send(payload)?;
        transport.receive()?;
        latencies.push(begun.elapsed().as_secs_f64() * 1e6);
    }
    Ok(median(&latencies))
}

/// Samples a second, until the last one has arrived.
fn rate(transport: &dyn Way, payloads: &[Vec<u8>], count: usize) -> Result<f64, BenchError> {
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let mut to_send = payloads.iter().cycle().take(count);
        let sending = scope.spawn(move || to_send.try_for_each(|payload| transport.send(payload)));
        (0..count).try_for_each(|_| transport.receive())?;
        sending.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    Ok(count as f64 / begun.elapsed().as_secs_f64())
}

fn free_port() -> Result<u16, BenchError> {
    crate::port::free_port().map_err(fail)
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "sites", what: what.to_string() }
}
