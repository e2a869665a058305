//! Simulates a day of a plant in a few minutes. Rows are written, tiered, downsampled and expired, while memory, disk use and
//! write latency must stay flat.
//!
//! All durations are scaled by one factor: a row is tiered after one simulated hour and expires after four. Each row stands for
//! several.
//!
//! The verdict must not depend on the machine's speed. So each hour has the same number of rows, and begins only when the tier and
//! the rollups have the hour before the last. Written without a limit, rows outrun that work on a slow machine: then the server's
//! buffers and cache fill to their limits for most of the run, which looks like a leak.

mod period;
mod write;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_store::Rollup;
use tidewire_store::store::disk_bytes;
use tidewire_store::volumes::Volumes;
use tidewire_tests::{Server, binary, memory_kib, text};

use period::Period;
use write::Writer;

/// Seconds in a day.
const DAY: u64 = 86_400;

/// Samples per simulated second.
const RATE: u64 = 10_000;

/// Reporting periods in the day.
const PERIODS: usize = 24;

/// Rows written for each second that the run is to take.
const ROWS_PER_SECOND: u64 = 400_000;

/// How often memory and disk are sampled.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);

/// A tier or a rollup that makes no progress for so long has stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// On a slow machine the flushed rows can expire before the tier moves them. It then waits for the next flush.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);

/// Simulates a day of 10,000 samples a second in a few minutes.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Minimum duration, in seconds
    #[arg(long = "for", value_name = "SECONDS", default_value_t = 360, value_parser = clap::value_parser!(u64).range(30..))]
    seconds: u64,
    /// Empty directory for the recording [default: a temporary one]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// More options of `tidewire serve`
    #[arg(last = true, value_name = "OPTION")]
    options: Vec<String>,
}

/// The final report.
#[derive(Serialize)]
struct Report {
    stretches: Vec<Period>,
    /// Rows that were written.
    samples: u64,
    /// Rows that a real day would have had.
    of: u64,
    memory: Trend,
    disk: Trend,
    /// Size of the tier.
    archive: Trend,
    write: Trend,
}

/// The highest value of the second third, and that of the last one.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Trend {
    from: f64,
    to: f64,
    is_flat: bool,
}

impl Trend {
    /// `slack` is the normal fluctuation, which does not count as growth.
    fn of(values: &[f64], slack: f64) -> Self {
        let peak = |part: &[f64]| part.iter().copied().fold(0.0, f64::max);
        let third = values.len() / 3;
        let (from, to) = (peak(&values[third..third * 2]), peak(&values[third * 2..]));
        Self { from, to, is_flat: to <= from * 1.1 + slack }
    }
}

/// Runs the simulation and returns whether all measurements stayed flat.
pub fn run(args: &Args, json: bool) -> anyhow::Result<bool> {
    let temporary;
    let dir = match &args.dir {
        Some(dir) => dir,
        None => {
            temporary = tempfile::tempdir().context("cannot make a folder")?;
            temporary.path()
        }
    };
    let scaled = |seconds: u64| (seconds * 1000 * args.seconds / DAY).max(1000);
    let (keep, rollup) =
        (format!("{}ms", scaled(4 * 3600)), format!("*={}ms:{}ms", scaled(60), scaled(6 * 3600)));
    let archive = tempfile::tempdir().context("cannot make a folder")?;
    let tier = format!("{}={}ms", text(archive.path()), scaled(3600));
    let mut command = std::process::Command::new(binary());
    command.args(["serve", "-d", text(dir), "--json", "--http", "127.0.0.1:0"]);
    command.args(["--keep", &keep, "--rollup", &rollup, "--tier", &tier]).args(&args.options);
    let server = Server::start(&mut command);
    if !json {
        println!("{}", Period::HEAD);
    }
    let mut writer = Writer::new(&server.http);
    let hour = Duration::from_secs(args.seconds) / PERIODS as u32;
    let writes = args.seconds * ROWS_PER_SECOND / PERIODS as u64 / write::ROWS;
    let mut stretches = Vec::new();
    let mut previous_end = i64::MIN;
    for number in 0..PERIODS {
        let (begun, mut now) = (Instant::now(), Period::default());
        let mut sampled = begun;
        let mut sample = |now: &mut Period| -> anyhow::Result<()> {
            if sampled.elapsed() >= SAMPLE_INTERVAL {
                sampled = Instant::now();
                now.saw(memory(server.process.pid())?, disk_bytes(dir), disk_bytes(archive.path()));
            }
            Ok(())
        };
        for _ in 0..writes {
            now.wrote(write::ROWS, writer.write()?);
            sample(&mut now)?;
        }
        let written = Instant::now();
        let mut flushed = written;
        loop {
            sample(&mut now)?;
            if begun.elapsed() >= hour && processed_until(dir) >= previous_end {
                break;
            }
            ensure!(
                written.elapsed() < hour + STALL_TIMEOUT,
                "the tier or the rollups have stalled"
            );
            writer.heartbeat()?;
            if flushed.elapsed() > hour + FLUSH_INTERVAL {
                writer.flush()?;
                flushed = Instant::now();
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }
        previous_end = writer.last_time();
        let done = now.end(number);
        if !json {
            println!("{done}");
        }
        stretches.push(done);
    }
    let sizes = |of: fn(&Period) -> u64| -> Vec<f64> {
        stretches.iter().map(|own| of(own) as f64).collect()
    };
    let writes: Vec<f64> = stretches.iter().map(|own| own.p50_ms).collect();
    let report = Report {
        samples: stretches.iter().map(|own| own.samples).sum(),
        of: DAY * RATE,
        memory: Trend::of(&sizes(|own| own.memory), 32e6),
        disk: Trend::of(&sizes(|own| own.disk), 32e6),
        archive: Trend::of(&sizes(|own| own.archive), 32e6),
        write: Trend::of(&writes, 2.0),
        stretches,
    };
    if json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        report.print();
    }
    Ok([report.memory, report.disk, report.archive, report.write].iter().all(|trend| trend.is_flat))
}

impl Report {
    fn print(&self) {
        println!(
            "\n{} of {} million samples were written: each stands for {:.0}",
            self.samples / 1_000_000,
            self.of / 1_000_000,
            self.of as f64 / self.samples.max(1) as f64
        );
        let all = [
            ("memory", self.memory, 1e6, "MB"),
            ("disk", self.disk, 1e6, "MB"),
            ("the tier", self.archive, 1e6, "MB"),
            ("a write", self.write, 1.0, "ms"),
        ];
        for (what, Trend { from, to, is_flat }, unit, name) in all {
            let verdict = if is_flat { "flat" } else { "GROWS" };
            let (from, to) = (from / unit, to / unit);
            println!(
                "{what:8} {verdict}: at most {from:.1} {name} in the second third of the day, {to:.1} {name} in the last"
            );
        }
    }
}

/// The time before which all rows are in the tier and in the rollups, in ns since the Unix epoch. The tier counts from its
/// first volume on: it has nothing to move until the server has flushed once.
fn processed_until(dir: &Path) -> i64 {
    fn read<T: DeserializeOwned + Default>(file: PathBuf) -> T {
        let read = std::fs::read(file).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        read.unwrap_or_default()
    }
    let moved = read::<Volumes>(dir.join("volumes.json"));
    let rolled_up = read::<Vec<Rollup>>(dir.join("rollups.json")).into_iter().map(|it| it.until);
    let moved = moved.iter().map(|it| it.away.map_or(i64::MIN, |_| it.until)).max();
    rolled_up.min().unwrap_or(i64::MIN).min(moved.unwrap_or(i64::MAX))
}

/// Anonymous memory of a process, in bytes. Mapped files do not count, since the kernel can reclaim them.
fn memory(pid: i32) -> anyhow::Result<u64> {
    let kib = memory_kib(pid, "RssAnon");
    kib.map(|kib| kib * 1024)
        .with_context(|| format!("cannot read the memory size of process {pid}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sawtooth_is_flat_and_a_leak_is_not() {
        let saw: Vec<f64> = (0..90).map(|at| 100.0 + f64::from(at % 13)).collect();
        assert!(Trend::of(&saw, 0.0).is_flat);
        let leak: Vec<f64> = (0..90).map(|at| 100.0 + f64::from(at % 13 + at)).collect();
        assert!(!Trend::of(&leak, 0.0).is_flat);
    }
}
