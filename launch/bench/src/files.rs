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

use crate::figure::{OURS, interleaved};
use crate::{BenchError, Figure, disk};

const FILE_PAYLOAD_BYTES: u64 = 1 << 30;
/// Points of a scan: x, y, z and intensity, four bytes each.
const POINTS: usize = 16_384;
const POINT_BYTES: usize = 16;
/// This is `PointField.FLOAT32` of ROS 2.
const FLOAT32: u8 = 7;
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
    let dir = disk::temp_dir(scratch).map_err(fail)?;
    let file = dir.path().join("drive.mcap");
    progress("writing a file of 1 GiB");
    let messages = write_recording(&file)?;
    let mut rates = [Vec::new(), Vec::new()];
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let start = Instant::now();
        let read =
            if side == OURS { import_file(&file, dir.path())? } else { read_with_mcap(&file)? };
        if read != messages {
            return Err(fail(format!("{read} messages instead of {messages}")));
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
/// default compression. Returns the number of messages.
fn write_recording(path: &Path) -> Result<u64, BenchError> {
    let file = File::create(path).map_err(fail)?;
    let mut writer = mcap::Writer::new(BufWriter::new(file)).map_err(fail)?;
    let scans = add_channel(&mut writer, "/scan", "PointCloud2")?;
    let imus = add_channel(&mut writer, "/imu", "Imu")?;

    let mut rng = StdRng::seed_from_u64(42);
    let mut bytes = 0;
    let mut messages = 0;
    while bytes < FILE_PAYLOAD_BYTES {
        let is_scan = messages % (IMU_PER_SCAN + 1) == 0;
        let (channel, codec) = if is_scan { &scans } else { &imus };
        let value = if is_scan { scan(codec, &mut rng) } else { imu(codec, &mut rng) };
        let payload = value.and_then(|value| codec.encode(&value, Encoding::default()));
        let payload = payload.map_err(fail)?;
        let time = 1_790_000_000_000_000_000 + messages * 5_000_000;
        let header = MessageHeader {
            channel_id: *channel,
            sequence: messages as u32,
            log_time: time + 30_000,
            publish_time: time,
        };
        writer.write_to_known_channel(&header, &payload).map_err(fail)?;
        bytes += payload.len() as u64;
        messages += 1;
    }
    writer.finish().map_err(fail)?;
    Ok(messages)
}

/// Adds a topic with a type of `sensor_msgs`. Returns its channel's id and the type's codec.
fn add_channel(
    writer: &mut mcap::Writer<BufWriter<File>>,
    topic: &str,
    type_name: &str,
) -> Result<(u16, Codec), BenchError> {
    let ty =
        tidewire_types::registry().get(&format!("sensor_msgs/{type_name}")).expect("it is shipped");
    let text = ty.to_ros().expect("it is a message of ROS 2");
    let schema_name = format!("sensor_msgs/msg/{type_name}");
    let schema = writer.add_schema(&schema_name, "ros2msg", text.as_bytes()).map_err(fail)?;
    let channel = writer.add_channel(schema, topic, "cdr", &Default::default()).map_err(fail)?;
    Ok((channel, Codec::new(&ty).map_err(fail)?))
}

fn scan(codec: &Codec, rng: &mut StdRng) -> Result<Value, tidewire_idl::CdrError> {
    let fields = [("x", 0), ("y", 4), ("z", 8), ("intensity", 12)].map(
        |(name, offset)| json!({"name": name, "offset": offset, "datatype": FLOAT32, "count": 1}),
    );

    let mut data = Vec::with_capacity(POINTS * POINT_BYTES);
    let mut range = 20.0_f32;
    for point in 0..POINTS {
        range = (range + rng.random_range(-0.05..0.05)).clamp(1.0, 80.0);
        let (sin, cos) = (point as f32 * 0.003).sin_cos();
        for value in [range * cos, range * sin, (point % 64) as f32 * 0.05] {
            // Sensors give whole millimetres.
            data.extend(((value * 1000.0).round() / 1000.0).to_le_bytes());
        }
        data.extend(f32::from(rng.random_range(0..100_u8)).to_le_bytes());
    }
    let value = codec.value_from_json(&json!({
        "header": {"frame_id": "lidar"}, "height": 1, "width": POINTS, "fields": fields,
        "point_step": POINT_BYTES, "row_step": POINTS * POINT_BYTES, "is_dense": true,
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

fn import_file(file: &Path, dir: &Path) -> Result<u64, BenchError> {
    let dir = tempfile::tempdir_in(dir).map_err(fail)?;
    let store = Store::open(dir.path(), StoreOptions::default()).map_err(fail)?;
    let report = import(file, &store, None, &mut |_| {}).map_err(fail)?;
    store.close().map_err(fail)?;
    Ok(report.messages)
}

fn read_with_mcap(file: &Path) -> Result<u64, BenchError> {
    let file = BufReader::with_capacity(1 << 20, File::open(file).map_err(fail)?);
    let mut messages = 0;
    for message in MessageReader::new(file) {
        black_box(message.map_err(fail)?);
        messages += 1;
    }
    Ok(messages)
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "files", what: what.to_string() }
}
