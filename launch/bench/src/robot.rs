//! `tidewire record` beside the `mcap` crate, on the messages of a robot: two 1080p cameras at 30 Hz, a lidar at 10 Hz and an IMU at
//! 200 Hz, 395 MB a second.
//!
//! Each side is a process of its own. The recorder gets the messages from this process over shared memory, at their pace, and makes
//! them durable as they come. It then runs on until it has compressed what it had no time for. The other side has the messages in
//! memory, writes them with zstd as fast as it can, and syncs once. Pictures are gradients with two bits of noise. Not measured: DDS
//! between hosts, and rosbag2 itself.

use std::error::Error;
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, RngCore, SeedableRng};
use serde_json::json;
use tidewire_bus::testing::Domain;
use tidewire_bus::{Participant, RawTopic, now_ns};
use tidewire_idl::{Encoding, Value};
use tidewire_qos::Qos;
use tidewire_store::StoreReader;

use crate::figure::interleaved;
use crate::{BenchError, Figure, disk};

const BENCH: &str = "robot";
const SECONDS: u64 = 4;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The recorder has caught up once its files have not changed for this long.
const SETTLED_AFTER: Duration = Duration::from_secs(3);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);

const MEMORY_INTERVAL: Duration = Duration::from_millis(5);

/// Distinct messages of a topic, which alternate. No compressor's window reaches that far back.
const VARIANTS: usize = 2;

type Fallible<T> = Result<T, Box<dyn Error>>;

struct Topic {
    raw: RawTopic,
    hz: u64,
    messages: Vec<Vec<u8>>,
}

/// What one side has achieved in one run.
struct Outcome {
    messages: u64,
    /// Writes that failed, because the recorder held up the writer for longer than its QoS allows.
    refused: u64,
    /// Until the last message was taken. It exceeds [`SECONDS`] if the recorder has held up the writers.
    intake: Duration,
    /// Until the files had their final size.
    total: Duration,
    bytes: u64,
    usage: Usage,
}

impl Outcome {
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
            self.usage.own_peak_mib,
            self.usage.peak_mib,
        )
    }
}

struct Usage {
    cpu_seconds: f64,
    /// The peak of the resident memory, in MiB.
    peak_mib: f64,
    /// The same without shared memory, which belongs to the writers.
    own_peak_mib: f64,
}

fn topic(
    name: &str,
    ty: &str,
    hz: u64,
    mut fields: impl FnMut() -> (serde_json::Value, Vec<u8>),
) -> Fallible<Topic> {
    let ty = tidewire_types::registry().get(ty).ok_or("the type is not shipped")?;
    let message = |_| -> Fallible<Vec<u8>> {
        let (json, data) = fields();
        let mut value = Value::from_json(&ty, &json)?;
        if let Value::Struct(members) = &mut value
            && let Some((_, own)) = members.iter_mut().find(|(name, _)| name == "data")
        {
            *own = Value::Bytes(data);
        }
        Ok(tidewire_idl::encode(&ty, &value, Encoding::XCDR1)?)
    };
    let count = if hz > 100 { (hz * SECONDS) as usize } else { VARIANTS };
    Ok(Topic {
        raw: RawTopic::new(name, &ty.name, false),
        hz,
        messages: (0..count).map(message).collect::<Fallible<_>>()?,
    })
}

/// The time in ns, the topic and the number of each message.
type Schedule = Vec<(u64, usize, usize)>;

fn load() -> Fallible<(Vec<Topic>, Schedule)> {
    let mut random = StdRng::seed_from_u64(1);
    let mut picture = || {
        let mut data = vec![0; 1080 * 5760];
        random.fill_bytes(&mut data);
        for (y, row) in data.chunks_mut(5760).enumerate() {
            row.iter_mut()
                .enumerate()
                .for_each(|(x, it)| *it = (x / 48 + y / 16 + x % 3 * 20) as u8 + (*it & 3));
        }
        (json!({"width": 1920, "height": 1080, "step": 5760, "encoding": "rgb8"}), data)
    };
    let mut topics = vec![
        topic("rt/left", "sensor_msgs/msg/Image", 30, &mut picture)?,
        topic("rt/right", "sensor_msgs/msg/Image", 30, &mut picture)?,
    ];
    topics.push(topic("rt/points", "sensor_msgs/msg/PointCloud2", 10, || {
        let point = |at: u32| {
            let (range, (sin, cos)) =
                (random.random_range(7.99..8.01_f32), (at as f32 / 163.0).sin_cos());
            [
                range * cos,
                range * sin,
                range / 10.0,
                0.0,
                f32::from(random.random_range(20..60_u8)),
                0.0,
                0.0,
                0.0,
            ]
        };
        let data = (0..65_536).flat_map(point).flat_map(f32::to_le_bytes).collect();
        (json!({"width": 65_536, "height": 1, "point_step": 32}), data)
    })?);
    topics.push(topic("rt/imu", "sensor_msgs/msg/Imu", 200, || {
        (json!({"linear_acceleration": {"x": random.random::<f64>(), "y": random.random::<f64>(), "z": 9.81}}), Vec::new())
    })?);
    let of_topic = |(at, topic): (usize, &Topic)| {
        let (hz, variants) = (topic.hz, topic.messages.len());
        (0..hz * SECONDS)
            .map(move |number| (number * 1_000_000_000 / hz, at, number as usize % variants))
    };
    let mut schedule: Vec<_> = topics.iter().enumerate().flat_map(of_topic).collect();
    schedule.sort_unstable();
    Ok((topics, schedule))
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
    measure(tidewire, scratch, runs, progress).map_err(|error| BenchError::of(BENCH)(&error))
}

fn measure(
    tidewire: &Path,
    scratch: &Path,
    runs: usize,
    progress: &mut dyn FnMut(&str),
) -> Fallible<Vec<Figure>> {
    let (topics, schedule) = load()?;
    let mut outcomes: [Vec<Outcome>; 2] = Default::default();
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let dir = disk::temp_dir(scratch)?;
        let mut command = Command::new(tidewire);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let outcome = if side == 0 {
            record(command, &dir.path().join("run"), &topics, &schedule)?
        } else {
            run_mcap(command, dir.path(), schedule.len() as u64)?
        };
        progress(&outcome.summary());
        outcomes[side].push(outcome);
    }
    let figure = |name, unit, value: fn(&Outcome) -> f64| {
        let [ours, theirs] = outcomes.each_ref().map(|runs| Vec::from_iter(runs.iter().map(value)));
        Figure::of_runs(name, unit, &ours, "mcap", &theirs)
    };
    Ok(vec![
        figure("messages recorded", "1", |it| it.messages as f64),
        figure("time to take them", "s", |it| it.intake.as_secs_f64()),
        figure("time until all is compressed", "s", |it| it.total.as_secs_f64()),
        figure("CPU time", "s", |it| it.usage.cpu_seconds),
        figure("size on disk, once all is compressed", "MB", |it| it.bytes as f64 / 1e6),
        figure("peak memory without shared memory", "MiB", |it| it.usage.own_peak_mib),
        figure("peak memory", "MiB", |it| it.usage.peak_mib),
    ])
}

fn run_mcap(mut command: Command, dir: &Path, messages: u64) -> Fallible<Outcome> {
    let began = Instant::now();
    command.args(["bench", BENCH, "--far-end"]).arg(dir.join("run.mcap"));
    let usage = Watched::spawn(&mut command)?.wait()?;
    let total = began.elapsed();
    Ok(Outcome { messages, refused: 0, intake: total, total, bytes: disk::size(dir), usage })
}

fn record(
    mut command: Command,
    dir: &Path,
    topics: &[Topic],
    schedule: &[(u64, usize, usize)],
) -> Fallible<Outcome> {
    let domain = Domain::borrow()?;
    let bus =
        Participant::builder().domain(domain.id()).interface("127.0.0.1".to_owned()).build()?;
    let writers = topics
        .iter()
        .map(|topic| bus.raw_writer(&topic.raw, &Qos::reliable()))
        .collect::<Result<Vec<_>, _>>()?;
    command.args(["record", "--interface", "127.0.0.1", "--domain", &domain.id().to_string()]);
    let recorder = Watched::spawn(command.arg("-o").arg(dir))?;
    for writer in &writers {
        writer.wait_for_readers(1, TIMEOUT)?;
    }
    let began = Instant::now();
    let mut refused = 0;
    for (time, topic, message) in schedule {
        std::thread::sleep(Duration::from_nanos(*time).saturating_sub(began.elapsed()));
        // A camera does not try again: a message whose write times out is lost.
        let written = writers[*topic].write(&topics[*topic].messages[*message], now_ns(), None);
        refused += u64::from(written.is_err());
    }
    let intake = began.elapsed();
    writers.iter().for_each(|writer| _ = writer.wait_until_taken(TIMEOUT));
    let total = await_last_change(dir)? - began;
    let process = rustix::process::Pid::from_child(&recorder.child);
    rustix::process::kill_process(process, rustix::process::Signal::INT)?;
    let usage = recorder.wait()?;
    let messages = StoreReader::open(dir)?.topics().iter().map(|topic| topic.alive).sum();
    Ok(Outcome { messages, refused, intake, total, bytes: disk::size(dir), usage })
}

/// Waits until a running recorder has stopped rewriting its files, and returns when it did. Nothing asks it to rewrite them.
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

/// A process whose memory is sampled from its start. Dropping it kills the process.
struct Watched {
    child: Child,
    sampler: Option<JoinHandle<[f64; 2]>>,
}

impl Watched {
    fn spawn(command: &mut Command) -> Fallible<Self> {
        let child = command.spawn()?;
        let process = child.id();
        Ok(Self { child, sampler: Some(std::thread::spawn(move || sample_memory(process))) })
    }

    fn wait(mut self) -> Fallible<Usage> {
        let sampled = self.sampler.take().and_then(|sampler| sampler.join().ok());
        let [peak_mib, own_peak_mib] = sampled.ok_or("the memory could not be measured")?;
        let cpu_before = cpu_seconds_of_children();
        let status = self.child.wait()?;
        if !status.success() {
            return Err(format!("a side ended with {status}").into());
        }
        Ok(Usage { cpu_seconds: cpu_seconds_of_children() - cpu_before, peak_mib, own_peak_mib })
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        // Both do nothing once the process has been waited for.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the peaks of a process with and without shared memory once it has ended, in MiB. Linux keeps only the first.
fn sample_memory(process: u32) -> [f64; 2] {
    let mut peaks = [0.0; 2];
    loop {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
        // A process that has ended has no such lines.
        let sizes = ["VmHWM:", "VmRSS:", "RssShmem:"].map(|key| mib_of(&status, key));
        let [Some(peak), Some(resident), Some(shared)] = sizes else { return peaks };
        peaks = [peak.max(peaks[0]), (resident - shared).max(peaks[1])];
        std::thread::sleep(MEMORY_INTERVAL);
    }
}

fn mib_of(status: &str, key: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(key))?;
    Some(line.split_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
}

/// The CPU time of all children that have been waited for.
fn cpu_seconds_of_children() -> f64 {
    // SAFETY: all zeros are a valid `rusage`, and the call writes to nothing else.
    let usage = unsafe {
        let mut usage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    let times = [usage.ru_utime, usage.ru_stime];
    times.iter().map(|it| it.tv_sec as f64 + it.tv_usec as f64 / 1e6).sum()
}

/// The peer's side: writes the MCAP file.
///
/// # Errors
/// The file cannot be written.
pub fn write_mcap(path: &Path) -> Result<(), BenchError> {
    let write = || -> Fallible<()> {
        let ((topics, schedule), file) = (load()?, File::create(path)?);
        let options = mcap::WriteOptions::new().compression(Some(mcap::Compression::Zstd));
        let mut writer = options.create(BufWriter::new(file.try_clone()?))?;
        let channel =
            |topic: &Topic| writer.add_channel(0, &topic.raw.name, "cdr", &Default::default());
        let channels = topics.iter().map(channel).collect::<Result<Vec<_>, _>>()?;
        for (time, topic, message) in schedule {
            let header = mcap::records::MessageHeader {
                channel_id: channels[topic],
                sequence: 0,
                log_time: time,
                publish_time: time,
            };
            writer.write_to_known_channel(&header, &topics[topic].messages[message])?;
        }
        writer.finish()?;
        drop(writer);
        Ok(file.sync_data()?)
    };
    write().map_err(|error| BenchError::of(BENCH)(&error))
}
