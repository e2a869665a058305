//! The messages of a simulated robot. They are the same in every process that generates them.

use rand::rngs::StdRng;
use rand::{Rng, RngCore, SeedableRng};
use serde_json::json;
use tidewire_bus::RawTopic;
use tidewire_idl::{Encoding, Value};

use super::Fallible;

const SECONDS: u64 = 4;

/// A topic of large messages repeats this many in turn. No compressor's window reaches that far
/// back. Topics above the rate have small messages, which all differ.
const VARIANTS: usize = 2;
const MAX_REPEATING_HZ: u64 = 100;

const PICTURE_WIDTH: usize = 1920;
const PICTURE_HEIGHT: usize = 1080;
const PICTURE_ROW_BYTES: usize = 3 * PICTURE_WIDTH;
const CLOUD_POINTS: u32 = 65_536;

pub struct RobotLoad {
    pub topics: Vec<RobotTopic>,
    /// The messages of all topics, in the order of their times.
    pub schedule: Vec<ScheduledMessage>,
}

pub struct RobotTopic {
    pub raw: RawTopic,
    hz: u64,
    variants: Vec<Vec<u8>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduledMessage {
    /// The time since the start of the run.
    pub time_ns: u64,
    /// An index into [`RobotLoad::topics`].
    pub topic: usize,
    variant: usize,
}

/// A message's members as JSON, and apart from them the bytes of its member `data`.
type Members = (serde_json::Value, Vec<u8>);

impl RobotLoad {
    pub fn generate() -> Fallible<Self> {
        let rng = &mut StdRng::seed_from_u64(1);
        let topics = vec![
            RobotTopic::new("rt/left", "sensor_msgs/msg/Image", 30, || picture(rng))?,
            RobotTopic::new("rt/right", "sensor_msgs/msg/Image", 30, || picture(rng))?,
            RobotTopic::new("rt/points", "sensor_msgs/msg/PointCloud2", 10, || cloud(rng))?,
            RobotTopic::new("rt/imu", "sensor_msgs/msg/Imu", 200, || imu(rng))?,
        ];

        let mut schedule = Vec::new();
        for (index, topic) in topics.iter().enumerate() {
            schedule.extend((0..topic.hz * SECONDS).map(|number| ScheduledMessage {
                time_ns: number * 1_000_000_000 / topic.hz,
                topic: index,
                variant: number as usize % topic.variants.len(),
            }));
        }
        schedule.sort_unstable();
        Ok(Self { topics, schedule })
    }

    pub fn payload(&self, message: &ScheduledMessage) -> &[u8] {
        &self.topics[message.topic].variants[message.variant]
    }
}

impl RobotTopic {
    fn new(
        name: &str,
        type_name: &str,
        hz: u64,
        mut generate: impl FnMut() -> Members,
    ) -> Fallible<Self> {
        let ty = tidewire_types::registry().get(type_name).ok_or("the type is not shipped")?;
        let count = if hz > MAX_REPEATING_HZ { (hz * SECONDS) as usize } else { VARIANTS };
        let mut variants = Vec::new();
        for _ in 0..count {
            let (json, data) = generate();
            let mut value = Value::from_json(&ty, &json)?;
            if let Value::Struct(members) = &mut value
                && let Some((_, member)) = members.iter_mut().find(|(name, _)| name == "data")
            {
                *member = Value::Bytes(data);
            }
            variants.push(tidewire_idl::encode(&ty, &value, Encoding::XCDR1)?);
        }
        Ok(Self { raw: RawTopic::new(name, &ty.name, false), hz, variants })
    }
}

/// Generates a gradient with two bits of noise.
fn picture(rng: &mut StdRng) -> Members {
    let mut data = vec![0; PICTURE_HEIGHT * PICTURE_ROW_BYTES];
    rng.fill_bytes(&mut data);
    for (y, row) in data.chunks_mut(PICTURE_ROW_BYTES).enumerate() {
        for (x, byte) in row.iter_mut().enumerate() {
            let gradient = (x / 48 + y / 16 + x % 3 * 20) as u8;
            *byte = gradient + (*byte & 0b11);
        }
    }
    let members = json!({
        "width": PICTURE_WIDTH, "height": PICTURE_HEIGHT, "step": PICTURE_ROW_BYTES,
        "encoding": "rgb8",
    });
    (members, data)
}

/// Generates points on a circle, each with x, y, z and an intensity, padded to 32 bytes.
fn cloud(rng: &mut StdRng) -> Members {
    let points = (0..CLOUD_POINTS).flat_map(|point| {
        let range = rng.random_range(7.99..8.01_f32);
        let (sin, cos) = (point as f32 / 163.0).sin_cos();
        let intensity = f32::from(rng.random_range(20..60_u8));
        [range * cos, range * sin, range / 10.0, 0.0, intensity, 0.0, 0.0, 0.0]
    });
    let data = points.flat_map(f32::to_le_bytes).collect();
    (json!({"width": CLOUD_POINTS, "height": 1, "point_step": 32}), data)
}

fn imu(rng: &mut StdRng) -> Members {
    let x: f64 = rng.random();
    let y: f64 = rng.random();
    (json!({"linear_acceleration": {"x": x, "y": y, "z": 9.81}}), Vec::new())
}
