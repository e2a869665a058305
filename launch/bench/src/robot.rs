//! `tidewire record` beside the `mcap` crate, on the messages of a robot: two 1080p cameras at 30 Hz, a lidar at 10 Hz and an IMU at
//! 200 Hz, 395 MB a second.
//!
//! Each side is a process of its own. The recorder gets the messages from this process over shared memory, at their pace, and makes
//! them durable every 10 ms. The other side has them in memory, writes them with zstd as fast as it can, and syncs once. Pictures are
//! gradients with two bits of noise. Not measured: DDS between hosts, and rosbag2 itself.

use std::error::Error;
use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::process::{Child, Command, Stdio};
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

/// Distinct messages of a topic, which alternate. No compressor's window reaches that far back.
const VARIANTS: usize = 2;

type Fallible<T> = Result<T, Box<dyn Error>>;

struct Topic {
    raw: RawTopic,
    hz: u64,
    messages: Vec<Vec<u8>>,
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
    let mut results: [Vec<[f64; 4]>; 2] = Default::default();
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let dir = disk::temp_dir(scratch)?;
        let mut command = Command::new(tidewire);
        command.stdout(Stdio::null()).stderr(Stdio::null());
        let (messages, [cpu, memory]) = if side == 0 {
            record(command, &dir.path().join("run"), &topics, &schedule)?
        } else {
            let file = dir.path().join("run.mcap");
            (
                schedule.len() as u64,
                usage(command.args(["bench", BENCH, "--far-end"]).arg(file).spawn()?)?,
            )
        };
        results[side].push([messages as f64, cpu, disk::size(dir.path()) as f64 / 1e6, memory]);
    }
    let names = [
        ("messages recorded", "1"),
        ("CPU time", "s"),
        ("size on disk", "MB"),
        ("peak memory", "MiB"),
    ];
    let figure = |(at, (name, unit))| {
        let [ours, theirs] = results
            .each_ref()
            .map(|runs| runs.iter().map(|it: &[f64; 4]| it[at]).collect::<Vec<f64>>());
        Figure::of_runs(name, unit, &ours, "mcap", &theirs)
    };
    Ok(names.into_iter().enumerate().map(figure).collect())
}

fn record(
    mut command: Command,
    dir: &Path,
    topics: &[Topic],
    schedule: &[(u64, usize, usize)],
) -> Fallible<(u64, [f64; 2])> {
    let domain = Domain::borrow()?;
    let bus =
        Participant::builder().domain(domain.id()).interface("127.0.0.1".to_owned()).build()?;
    let writers = topics
        .iter()
        .map(|topic| bus.raw_writer(&topic.raw, &Qos::reliable()))
        .collect::<Result<Vec<_>, _>>()?;
    command.args([
        "record",
        "--interface",
        "127.0.0.1",
        "--domain",
        &domain.id().to_string(),
        "-o",
    ]);
    let recorder = command.arg(dir).spawn()?;
    let found = writers.iter().try_for_each(|writer| writer.wait_for_readers(1, TIMEOUT).map(drop));
    let began = Instant::now();
    for (time, topic, message) in schedule.iter().filter(|_| found.is_ok()) {
        std::thread::sleep(Duration::from_nanos(*time).saturating_sub(began.elapsed()));
        // A camera does not block: what the recorder has no capacity for is lost.
        let _ = writers[*topic].write(&topics[*topic].messages[*message], now_ns(), None);
    }
    writers.iter().for_each(|writer| _ = writer.wait_until_taken(TIMEOUT));
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&recorder),
        rustix::process::Signal::INT,
    )?;
    let usage = usage(recorder)?;
    found?;
    Ok((StoreReader::open(dir)?.topics().iter().map(|topic| topic.alive).sum(), usage))
}

/// Waits for a process, and returns its CPU time in s and its peak memory in MiB.
fn usage(mut child: Child) -> Fallible<[f64; 2]> {
    let cpu = || {
        // SAFETY: all zeros are a valid `rusage`, and the call writes to nothing else.
        let usage = unsafe {
            let mut usage = std::mem::zeroed();
            libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
            usage
        };
        [usage.ru_utime, usage.ru_stime]
            .iter()
            .map(|it| it.tv_sec as f64 + it.tv_usec as f64 / 1e6)
            .sum::<f64>()
    };
    let (before, path, mut peak) = (cpu(), format!("/proc/{}/status", child.id()), 0.0);
    loop {
        let status = std::fs::read_to_string(&path).unwrap_or_default();
        let kib = status
            .split("VmHWM:")
            .nth(1)
            .and_then(|rest| rest.split_whitespace().next()?.parse::<f64>().ok());
        peak = kib.map_or(peak, |kib| kib / 1024.0);
        match child.try_wait()? {
            Some(status) if status.success() => return Ok([cpu() - before, peak]),
            Some(status) => return Err(format!("a side ended with {status}").into()),
            None => std::thread::sleep(Duration::from_millis(10)),
        }
    }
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
