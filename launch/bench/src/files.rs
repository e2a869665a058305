//! An import of an MCAP file beside the `mcap` crate that reads the same messages and keeps none.

use std::fs::File;
use std::hint::black_box;
use std::io::{BufReader, BufWriter};
use std::path::Path;
use std::time::Instant;

use mcap::io::MessageReader;
use mcap::records::MessageHeader;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::json;
use tidewire_files::import;
use tidewire_idl::{Codec, Encoding, Value};
use tidewire_store::{Store, StoreOptions};

use crate::figure::interleaved;
use crate::{BenchError, Figure, disk};

const BENCH: &str = "files";
const FILE_PAYLOAD_BYTES: u64 = 1 << 30;
/// Points of a scan: x, y, z and intensity, four bytes each.
const POINTS: usize = 16_384;
const IMU_PER_SCAN: u64 = 20;

/// Runs both sides `runs` times over the same file, in a folder below `scratch`. `progress` is
/// called before each run.
///
/// # Errors
/// The scratch folder cannot be used.
pub fn run(
    scratch: &Path,
    runs: usize,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let fail = BenchError::of(BENCH);
    let dir = disk::temp_dir(scratch).map_err(|e| fail(&e))?;
    let file = dir.path().join("drive.mcap");
    progress("writing a file of 1 GiB");
    let messages = write(&file)?;
    let mut rates = [Vec::new(), Vec::new()];
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let start = Instant::now();
        let read = if side == 0 { ours(&file, dir.path())? } else { theirs(&file)? };
        if read != messages {
            return Err(fail(&format!("{read} messages instead of {messages}")));
        }
        rates[side].push(FILE_PAYLOAD_BYTES as f64 / 1e6 / start.elapsed().as_secs_f64());
    }
    let [ours, theirs] = &rates;
    Ok(vec![Figure::of_runs(
        "MCAP into a recording, 1 GiB",
        "MB/s",
        ours,
        "mcap, reading alone",
        theirs,
    )])
}

/// Writes a robot's recording: scans, and twenty times as many IMU messages, with the crate's
/// default compression.
fn write(path: &Path) -> Result<u64, BenchError> {
    let fail = BenchError::of(BENCH);
    let file = File::create(path).map_err(|e| fail(&e))?;
    let mut writer = mcap::Writer::new(BufWriter::new(file)).map_err(|e| fail(&e))?;
    let types = tidewire_types::registry();
    let mut channels = Vec::new();
    for (topic, package, name) in
        [("/scan", "sensor_msgs", "PointCloud2"), ("/imu", "sensor_msgs", "Imu")]
    {
        let ty = types.get(&format!("{package}/{name}")).expect("it is shipped");
        let text = ty.to_ros().expect("it is a message of ROS 2");
        let schema =
            writer.add_schema(&format!("{package}/msg/{name}"), "ros2msg", text.as_bytes());
        let schema = schema.map_err(|e| fail(&e))?;
        let channel = writer.add_channel(schema, topic, "cdr", &Default::default());
        channels.push((channel.map_err(|e| fail(&e))?, Codec::new(&ty).map_err(|e| fail(&e))?));
    }
    let mut rng = StdRng::seed_from_u64(42);
    let (mut bytes, mut messages) = (0, 0);
    while bytes < FILE_PAYLOAD_BYTES {
        let is_scan = messages % (IMU_PER_SCAN + 1) == 0;
        let (channel, codec) = &channels[usize::from(!is_scan)];
        let value = if is_scan { scan(codec, &mut rng) } else { imu(codec, &mut rng) };
        let payload = value.and_then(|value| codec.encode(&value, Encoding::default()));
        let payload = payload.map_err(|e| fail(&e))?;
        let time = 1_790_000_000_000_000_000 + messages * 5_000_000;
        let (channel_id, sequence) = (*channel, messages as u32);
        let head =
            MessageHeader { channel_id, sequence, log_time: time + 30_000, publish_time: time };
        writer.write_to_known_channel(&head, &payload).map_err(|e| fail(&e))?;
        bytes += payload.len() as u64;
        messages += 1;
    }
    writer.finish().map_err(|e| fail(&e))?;
    Ok(messages)
}

fn scan(codec: &Codec, rng: &mut StdRng) -> Result<Value, tidewire_idl::CdrError> {
    let field = |(at, name): (usize, &str)| json!({"name": name, "offset": at * 4, "datatype": 7, "count": 1});
    let fields: Vec<_> = ["x", "y", "z", "intensity"].into_iter().enumerate().map(field).collect();
    let mut data = Vec::with_capacity(POINTS * 16);
    let mut range = 20.0_f32;
    for at in 0..POINTS {
        // Millimetres, as sensors give them.
        range = (range + rng.random_range(-0.05..0.05)).clamp(1.0, 80.0);
        let (sin, cos) = (at as f32 * 0.003).sin_cos();
        for value in [range * cos, range * sin, (at % 64) as f32 * 0.05] {
            data.extend(((value * 1000.0).round() / 1000.0).to_le_bytes());
        }
        data.extend(f32::from(rng.random_range(0..100_u8)).to_le_bytes());
    }
    let value = codec.value_from_json(&json!({
        "header": {"frame_id": "lidar"}, "height": 1, "width": POINTS, "fields": fields,
        "point_step": 16, "row_step": POINTS * 16, "is_dense": true,
    }))?;
    let Value::Struct(mut members) = value else { return Ok(value) };
    members.retain(|(name, _)| name != "data");
    members.push(("data".to_owned(), Value::Bytes(data)));
    Ok(Value::Struct(members))
}

fn imu(codec: &Codec, rng: &mut StdRng) -> Result<Value, tidewire_idl::CdrError> {
    let mut vector = || {
        let [x, y, z]: [f64; 3] = std::array::from_fn(|_| rng.random_range(-1.0..1.0));
        json!({"x": x, "y": y, "z": z})
    };
    codec.value_from_json(&json!({
        "header": {"frame_id": "imu"},
        "angular_velocity": vector(), "linear_acceleration": vector(),
    }))
}

fn ours(file: &Path, dir: &Path) -> Result<u64, BenchError> {
    let fail = BenchError::of(BENCH);
    let dir = tempfile::tempdir_in(dir).map_err(|e| fail(&e))?;
    let store = Store::open(dir.path(), StoreOptions::default()).map_err(|e| fail(&e))?;
    let taken = import(file, &store, None, &mut |_| {}).map_err(|e| fail(&e))?;
    store.close().map_err(|e| fail(&e))?;
    Ok(taken.messages)
}

fn theirs(file: &Path) -> Result<u64, BenchError> {
    let fail = BenchError::of(BENCH);
    let file = BufReader::with_capacity(1 << 20, File::open(file).map_err(|e| fail(&e))?);
    let mut messages = 0;
    for message in MessageReader::new(file) {
        black_box(message.map_err(|e| fail(&e))?);
        messages += 1;
    }
    Ok(messages)
}
