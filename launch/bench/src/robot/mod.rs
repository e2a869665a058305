//! `tidewire record` beside the `mcap` crate, on the messages of a robot: two 1080p cameras at 30
//! Hz, a lidar at 10 Hz and an IMU at 200 Hz, 395 MB a second.
//!
//! Each side is a process of its own. The recorder gets the messages from this process over shared
//! memory, at their pace, and makes them durable as they come. It then runs on until it has
//! compressed what it had no time for. The other side has the messages in memory, writes them with
//! zstd as fast as it can, and syncs once. Pictures are gradients with two bits of noise. Not
//! measured: DDS between hosts, and rosbag2 itself.

mod load;
mod watched;

use std::error::Error;
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use tidewire_bus::testing::Domain;
use tidewire_bus::{Participant, now_ns};
use tidewire_qos::Qos;
use tidewire_store::StoreReader;

use crate::figure::{OURS, interleaved};
use crate::{BenchError, Figure, disk};
use load::RobotLoad;
use watched::{Usage, WatchedProcess};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The recorder has caught up once its files have not changed for this long.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);

type Fallible<T> = Result<T, Box<dyn Error>>;

/// What one side has achieved in one run.
struct RobotRun {
    messages: u64,
    /// Writes that failed, because the recorder held up the writer for longer than its QoS allows.
    refused: u64,
    /// The time until the last message was taken. It exceeds the load's duration if the recorder
    /// has held up the writers.
    intake: Duration,
    /// The time until the files had their final size.
    total: Duration,
    bytes: u64,
    usage: Usage,
}

impl RobotRun {
    /// A run takes half a minute, so each is reported.
    fn summary(&self) -> String {
        format!(
            "{} messages ({} writes timed out) in {:.1} s, {} MB after {:.1} s, {:.1} s of CPU, {:.0} MiB ({:.0} with shared memory)",
            self.messages,
            self.refused,
            self.intake.as_secs_f64(),
            self.bytes / 1_000_000,
            self.total.as_secs_f64(),
            self.usage.cpu_seconds,
            self.usage.memory.unshared_mib,
            self.usage.memory.resident_mib,
        )
    }
}

/// Runs both sides `runs` times in a folder below `scratch`. `tidewire` is the command.
///
/// # Errors
/// The folder cannot be used, or a side fails.
pub fn run(
    tidewire: &Path,
    scratch: &Path,
    runs: usize,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    measure(tidewire, scratch, runs, progress).map_err(fail)
}

fn measure(
    tidewire: &Path,
    scratch: &Path,
    runs: usize,
    progress: &mut dyn FnMut(&str),
) -> Fallible<Vec<Figure>> {
    let load = RobotLoad::generate()?;
    let mut outcomes: [Vec<RobotRun>; 2] = Default::default();
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let dir = disk::temp_dir(scratch)?;
        let mut command = Command::new(tidewire);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let outcome = if side == OURS {
            record(command, &dir.path().join("run"), &load)?
        } else {
            run_mcap(command, dir.path(), load.schedule.len() as u64)?
        };
        progress(&outcome.summary());
        outcomes[side].push(outcome);
    }
    let figure = |name, unit, value: fn(&RobotRun) -> f64| {
        let [ours, theirs] = outcomes.each_ref().map(|runs| Vec::from_iter(runs.iter().map(value)));
        Figure::of_runs(name, unit, &ours, "mcap", &theirs)
    };
    Ok(vec![
        figure("messages recorded", "1", |run| run.messages as f64),
        figure("time to take them", "s", |run| run.intake.as_secs_f64()),
        figure("time until all is compressed", "s", |run| run.total.as_secs_f64()),
        figure("CPU time", "s", |run| run.usage.cpu_seconds),
        figure("size on disk, once all is compressed", "MB", |run| run.bytes as f64 / 1e6),
        figure("peak memory without shared memory", "MiB", |run| run.usage.memory.unshared_mib),
        figure("peak memory", "MiB", |run| run.usage.memory.resident_mib),
    ])
}

fn run_mcap(mut command: Command, dir: &Path, messages: u64) -> Fallible<RobotRun> {
    let began = Instant::now();
    command.args(["bench", "robot", "--far-end"]).arg(dir.join("run.mcap"));
    let usage = WatchedProcess::spawn(&mut command)?.wait()?;
    let total = began.elapsed();
    Ok(RobotRun { messages, refused: 0, intake: total, total, bytes: disk::size(dir), usage })
}

fn record(mut command: Command, dir: &Path, load: &RobotLoad) -> Fallible<RobotRun> {
    let domain = Domain::borrow()?;
    let bus =
        Participant::builder().domain(domain.id()).interface("127.0.0.1".to_owned()).build()?;
    let writers = load
        .topics
        .iter()
        .map(|topic| bus.raw_writer(&topic.raw, &Qos::reliable()))
        .collect::<Result<Vec<_>, _>>()?;
    command.args(["record", "--interface", "127.0.0.1", "--domain", &domain.id().to_string()]);
    let recorder = WatchedProcess::spawn(command.arg("-o").arg(dir))?;
    for writer in &writers {
        writer.wait_for_readers(1, TIMEOUT)?;
    }
    let began = Instant::now();
    let mut refused = 0;
    for message in &load.schedule {
        std::thread::sleep(Duration::from_nanos(message.time_ns).saturating_sub(began.elapsed()));
        // A camera does not try again: a message whose write times out is lost.
        let written = writers[message.topic].write(load.payload(message), now_ns(), None);
        refused += u64::from(written.is_err());
    }
    let intake = began.elapsed();

    for writer in &writers {
        // Whatever is not taken in time is missing from the count of messages.
        let _ = writer.wait_until_taken(TIMEOUT);
    }
    let total = await_last_change(dir)? - began;

    recorder.interrupt()?;
    let usage = recorder.wait()?;
    let messages = StoreReader::open(dir)?.topics().iter().map(|topic| topic.alive).sum();
    Ok(RobotRun { messages, refused, intake, total, bytes: disk::size(dir), usage })
}

/// Waits until a running recorder has stopped rewriting its files, and returns when it did. Nothing
/// asks it to rewrite them.
fn await_last_change(dir: &Path) -> Fallible<Instant> {
    let began = Instant::now();
    let mut changed = began;
    let mut files = disk::files(dir);
    while changed.elapsed() < SETTLED_AFTER {
        if began.elapsed() > CATCH_UP_TIMEOUT {
            return Err("the recorder's compaction does not come to an end".into());
        }
        std::thread::sleep(Duration::from_millis(100));
        let now = disk::files(dir);
        if now != files {
            files = now;
            changed = Instant::now();
        }
    }
    Ok(changed)
}

/// The peer's side: writes the MCAP file.
///
/// # Errors
/// The file cannot be written.
pub fn write_mcap(path: &Path) -> Result<(), BenchError> {
    write_load(path).map_err(fail)
}

fn write_load(path: &Path) -> Fallible<()> {
    let load = RobotLoad::generate()?;
    let file = File::create(path)?;
    let options = mcap::WriteOptions::new().compression(Some(mcap::Compression::Zstd));
    let mut writer = options.create(BufWriter::new(file.try_clone()?))?;
    let mut channels = Vec::new();
    for topic in &load.topics {
        channels.push(writer.add_channel(0, &topic.raw.name, "cdr", &Default::default())?);
    }

    for message in &load.schedule {
        let header = mcap::records::MessageHeader {
            channel_id: channels[message.topic],
            sequence: 0,
            log_time: message.time_ns,
            publish_time: message.time_ns,
        };
        writer.write_to_known_channel(&header, load.payload(message))?;
    }
    writer.finish()?;
    drop(writer);
    Ok(file.sync_data()?)
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "robot", what: what.to_string() }
}
