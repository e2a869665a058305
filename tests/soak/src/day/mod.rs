//! Simulates a day of a plant in a few minutes. Rows are written, tiered, downsampled and expired,
//! while memory, disk use and write latency must stay flat.
//!
//! All durations are scaled by one factor: a row is tiered after one simulated hour and expires
//! after four. Each row stands for several.
//!
//! The verdict must not depend on the machine's speed. So each hour has the same number of rows,
//! and begins only when the tier and the rollups have the hour before the last. Written without a
//! limit, rows outrun that work on a slow machine: then the server's buffers and cache fill to
//! their limits for most of the run, which looks like a leak.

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
use write::{ROWS_PER_WRITE, Writer};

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

/// On a slow machine the flushed rows can expire before the tier moves them. It then waits for the
/// next flush.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);

/// The normal fluctuation of sizes and of write latency.
const SIZE_SLACK_BYTES: f64 = 32e6;
const LATENCY_SLACK_MS: f64 = 2.0;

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
    /// The hours of the day.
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
    /// `slack` is the normal fluctuation, which does not count as growth. Nor does a rise of 10 %.
    fn of(values: &[f64], slack: f64) -> Self {
        let peak = |part: &[f64]| part.iter().copied().fold(0.0, f64::max);
        let third = values.len() / 3;
        let from = peak(&values[third..third * 2]);
        let to = peak(&values[third * 2..]);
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
    let archive = tempfile::tempdir().context("cannot make a folder")?;
    let server = start_server(args, dir, archive.path());

    if !json {
        println!("{}", Period::TABLE_HEADER);
    }
    let mut simulation = Simulation {
        writer: Writer::new(&server.http),
        server_pid: server.process.pid(),
        dir,
        archive: archive.path(),
        hour: Duration::from_secs(args.seconds) / PERIODS as u32,
        writes_per_hour: args.seconds * ROWS_PER_SECOND / PERIODS as u64 / ROWS_PER_WRITE,
        previous_hour_end: i64::MIN,
        sampled_at: Instant::now(),
    };
    let mut periods = Vec::new();
    for number in 0..PERIODS {
        let period = simulation.run_hour(number)?;
        if !json {
            println!("{period}");
        }
        periods.push(period);
    }

    let report = Report::new(periods);
    if json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        report.print();
    }
    Ok([report.memory, report.disk, report.archive, report.write].iter().all(|trend| trend.is_flat))
}

/// Starts `tidewire serve`, with durations that are scaled to the run but last at least a second.
fn start_server(args: &Args, dir: &Path, archive: &Path) -> Server {
    let scaled_ms = |seconds: u64| (seconds * 1000 * args.seconds / DAY).max(1000);
    let keep = format!("{}ms", scaled_ms(4 * 3600));
    let rollup = format!("*={}ms:{}ms", scaled_ms(60), scaled_ms(6 * 3600));
    let tier = format!("{}={}ms", text(archive), scaled_ms(3600));

    let mut command = std::process::Command::new(binary());
    command.args(["serve", "-d", text(dir), "--json", "--http", "127.0.0.1:0"]);
    command.args(["--keep", &keep, "--rollup", &rollup, "--tier", &tier]).args(&args.options);
    Server::start(&mut command)
}

/// Loads and measures the server, hour by hour.
struct Simulation<'a> {
    writer: Writer,
    server_pid: i32,
    /// The recording's folder.
    dir: &'a Path,
    /// The tier's folder.
    archive: &'a Path,
    /// The least real time that a simulated hour takes.
    hour: Duration,
    writes_per_hour: u64,
    /// No row of the previous hour is later, in ns since the Unix epoch.
    previous_hour_end: i64,
    sampled_at: Instant,
}

impl Simulation<'_> {
    fn run_hour(&mut self, number: usize) -> anyhow::Result<Period> {
        let begun = Instant::now();
        let mut period = Period::default();
        self.sampled_at = begun;

        for _ in 0..self.writes_per_hour {
            period.record_write(ROWS_PER_WRITE, self.writer.write()?);
            self.sample_sizes_if_due(&mut period)?;
        }
        self.await_end_of_hour(begun, &mut period)?;

        self.previous_hour_end = self.writer.last_time();
        Ok(period.finish(number))
    }

    /// Waits until the hour is over, and the tier and the rollups have the previous one.
    fn await_end_of_hour(&mut self, begun: Instant, period: &mut Period) -> anyhow::Result<()> {
        let written_at = Instant::now();
        let mut flushed_at = written_at;
        loop {
            self.sample_sizes_if_due(period)?;
            if begun.elapsed() >= self.hour && processed_until(self.dir) >= self.previous_hour_end {
                return Ok(());
            }
            ensure!(
                written_at.elapsed() < self.hour + STALL_TIMEOUT,
                "the tier or the rollups have stalled"
            );

            self.writer.heartbeat()?;
            if flushed_at.elapsed() > self.hour + FLUSH_INTERVAL {
                self.writer.flush()?;
                flushed_at = Instant::now();
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }
    }

    fn sample_sizes_if_due(&mut self, period: &mut Period) -> anyhow::Result<()> {
        if self.sampled_at.elapsed() >= SAMPLE_INTERVAL {
            self.sampled_at = Instant::now();
            period.record_sizes(
                memory(self.server_pid)?,
                disk_bytes(self.dir),
                disk_bytes(self.archive),
            );
        }
        Ok(())
    }
}

impl Report {
    fn new(periods: Vec<Period>) -> Self {
        let trend = |value: fn(&Period) -> f64, slack| {
            let values: Vec<f64> = periods.iter().map(value).collect();
            Trend::of(&values, slack)
        };
        Self {
            samples: periods.iter().map(|period| period.samples).sum(),
            of: DAY * RATE,
            memory: trend(|period| period.memory as f64, SIZE_SLACK_BYTES),
            disk: trend(|period| period.disk as f64, SIZE_SLACK_BYTES),
            archive: trend(|period| period.archive as f64, SIZE_SLACK_BYTES),
            write: trend(|period| period.p50_ms, LATENCY_SLACK_MS),
            stretches: periods,
        }
    }

    fn print(&self) {
        println!(
            "\n{} of {} million samples were written: each stands for {:.0}",
            self.samples / 1_000_000,
            self.of / 1_000_000,
            self.of as f64 / self.samples.max(1) as f64
        );

        let trends = [
            ("memory", self.memory, 1e6, "MB"),
            ("disk", self.disk, 1e6, "MB"),
            ("the tier", self.archive, 1e6, "MB"),
            ("a write", self.write, 1.0, "ms"),
        ];
        for (what, Trend { from, to, is_flat }, divisor, unit) in trends {
            let verdict = if is_flat { "flat" } else { "GROWS" };
            let (from, to) = (from / divisor, to / divisor);
            println!(
                "{what:8} {verdict}: at most {from:.1} {unit} in the second third of the day, {to:.1} {unit} in the last"
            );
        }
    }
}

/// The time before which all rows are in the tier and in the rollups, in ns since the Unix epoch.
/// The tier counts from its first volume on: it has nothing to move until the server has flushed
/// once.
fn processed_until(dir: &Path) -> i64 {
    let volumes: Volumes = read_json_or_default(&dir.join("volumes.json"));
    let rollups: Vec<Rollup> = read_json_or_default(&dir.join("rollups.json"));

    let moved_until = volumes
        .iter()
        .map(|volume| if volume.away.is_some() { volume.until } else { i64::MIN })
        .max()
        .unwrap_or(i64::MAX);
    let rolled_up_until = rollups.iter().map(|rollup| rollup.until).min().unwrap_or(i64::MIN);
    moved_until.min(rolled_up_until)
}

fn read_json_or_default<T: DeserializeOwned + Default>(file: &Path) -> T {
    let Ok(bytes) = std::fs::read(file) else { return T::default() };
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// Anonymous memory of a process, in bytes. Mapped files do not count, since the kernel can reclaim
/// them.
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
        let saw: Vec<f64> = (0..90).map(|step| 100.0 + f64::from(step % 13)).collect();
        assert!(Trend::of(&saw, 0.0).is_flat);
        let leak: Vec<f64> = (0..90).map(|step| 100.0 + f64::from(step % 13 + step)).collect();
        assert!(!Trend::of(&leak, 0.0).is_flat);
    }
}
