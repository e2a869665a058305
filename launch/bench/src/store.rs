//! The recorder's store beside an MCAP file, both durable at the same interval.
//!
//! The load: 3-axis vibration samples of 100 collection points, interleaved as they come from a
//! bus, each with its own slowly wandering noise. Both sides append one sample at a time on one
//! thread and make what they have durable (`fdatasync`) every 10 ms; the clock stops when the last
//! sample is durable and the file or shards are complete. Compression: ours as shipped; MCAP with
//! zstd at its default level in its default chunks. Not measured: reading back, query, replay.
//!
//! ```
//! let load = tidewire_bench::store::Load::new(1000, 1);
//! assert_eq!(load.samples.len(), 1000);
//! assert!(load.payload_bytes() > 1000 * 12);
//! ```

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::{Encoding, Guid, InstanceState, KeyHash, Sample, SampleInfo, TypeSupport};
use tidewire_store::{Store, StoreOptions, TopicMeta};
use tidewire_types::sensor::Vibration;

use crate::figure::{OURS, interleaved};
use crate::{BenchError, Figure, disk};

const POINTS: usize = 100;
const SYNC_INTERVAL: Duration = Duration::from_millis(10);

/// What both sides record.
pub struct Load {
    /// The samples are in the order in which they arrive.
    pub samples: Vec<Sample>,
}

impl Load {
    /// Generates `count` samples, the same for the same seed.
    pub fn new(count: usize, seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let points: Vec<Arc<str>> =
            (0..POINTS).map(|index| format!("plant/pump{index:02}").into()).collect();
        let mut vibrations = [[0.0_f32; 3]; POINTS];
        let samples = (0..count)
            .map(|index| {
                let point = index % POINTS;
                for axis in &mut vibrations[point] {
                    *axis = *axis * 0.9 + rng.random_range(-0.5..0.5);
                }
                let [x, y, z] = vibrations[point];
                let data = Vibration { point: points[point].to_string(), x, y, z };
                let mut payload = Vec::with_capacity(64);
                data.encode(Encoding::default(), &mut payload);

                // Samples are 10 µs apart, with up to 3 µs of jitter.
                let time =
                    1_790_000_000_000_000_000 + index as i64 * 10_000 + rng.random_range(0..3000);
                let mut writer = [7; 16];
                writer[0] = point as u8;
                Sample {
                    info: SampleInfo {
                        source_time: time,
                        reception_time: time + 30_000,
                        writer: Guid(writer),
                        sequence: (index / POINTS) as u64 + 1,
                        key: KeyHash(writer),
                        state: InstanceState::Alive,
                        point: points[point].clone(),
                    },
                    payload: payload.into(),
                }
            })
            .collect();
        Self { samples }
    }

    pub fn payload_bytes(&self) -> usize {
        self.samples.iter().map(|sample| sample.payload.len()).sum()
    }
}

/// Runs both sides `runs` times over `count` samples, in a folder below `scratch`. `progress` is
/// called before each run.
///
/// # Errors
/// The scratch folder cannot be used.
pub fn run(
    scratch: &Path,
    count: usize,
    runs: usize,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let load = Load::new(count, 42);
    let mut rates = [Vec::new(), Vec::new()];
    let mut sizes = [Vec::new(), Vec::new()];
    for (round, side) in interleaved(runs) {
        progress(&format!("run {} of {runs}: {}", round + 1, ["tidewire", "mcap"][side]));
        let dir = disk::temp_dir(scratch).map_err(fail)?;
        let start = Instant::now();
        let bytes = if side == OURS {
            write_store(&load, dir.path())?
        } else {
            write_mcap(&load, dir.path())?
        };
        rates[side].push(count as f64 / start.elapsed().as_secs_f64());
        sizes[side].push(bytes as f64 / count as f64);
    }
    let figure = |name, unit, [ours, theirs]: &[Vec<f64>; 2]| {
        Figure::of_runs(name, unit, ours, "mcap", theirs)
    };
    Ok(vec![
        figure("recorded samples, durable every 10 ms", "1/s", &rates),
        figure("bytes per sample on disk", "B", &sizes),
    ])
}

/// Records the load, and returns its bytes on disk.
fn write_store(load: &Load, dir: &Path) -> Result<u64, BenchError> {
    let dir = dir.join("recording");
    let options = StoreOptions { commit_interval: SYNC_INTERVAL, ..StoreOptions::default() };
    let store = Store::open(&dir, options).map_err(fail)?;
    let topic = TopicMeta {
        name: "vibration".into(),
        type_name: Vibration::TYPE_NAME.into(),
        keyed: true,
        descriptor: Some((*Vibration::descriptor()).clone()),
        qos: serde_json::Value::Null,
    };
    let topic = store.register_topic(&topic).map_err(fail)?;
    for sample in &load.samples {
        store.append(topic, sample).map_err(fail)?;
    }
    store.close().map_err(fail)?;
    Ok(disk::size(&dir))
}

/// Writes the load with a channel for each collection point, and returns the file's length.
fn write_mcap(load: &Load, dir: &Path) -> Result<u64, BenchError> {
    let path = dir.join("recording.mcap");
    let file = File::create(&path).map_err(fail)?;
    let sync_handle = file.try_clone().map_err(fail)?;
    let mut writer = mcap::WriteOptions::new()
        .compression(Some(mcap::Compression::Zstd))
        .create(BufWriter::new(file))
        .map_err(fail)?;
    let schema =
        writer.add_schema(Vibration::TYPE_NAME, "omgidl", b"struct Vibration").map_err(fail)?;
    let mut channels = Vec::with_capacity(POINTS);
    for point in 0..POINTS {
        let topic = format!("vibration/{point}");
        channels
            .push(writer.add_channel(schema, &topic, "cdr", &Default::default()).map_err(fail)?);
    }

    let mut last_sync = Instant::now();
    for (index, sample) in load.samples.iter().enumerate() {
        let header = mcap::records::MessageHeader {
            channel_id: channels[index % POINTS],
            sequence: sample.info.sequence as u32,
            log_time: sample.info.reception_time as u64,
            publish_time: sample.info.source_time as u64,
        };
        writer.write_to_known_channel(&header, &sample.payload).map_err(fail)?;
        if last_sync.elapsed() >= SYNC_INTERVAL {
            writer.flush().map_err(fail)?;
            sync_handle.sync_data().map_err(fail)?;
            last_sync = Instant::now();
        }
    }

    writer.finish().map_err(fail)?;
    drop(writer);
    sync_handle.sync_data().map_err(fail)?;
    std::fs::metadata(&path).map(|meta| meta.len()).map_err(fail)
}

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "store", what: what.to_string() }
}
