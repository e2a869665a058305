//! The fixture of the detector's tests: simulated pumps, recordings of them, and trained models.
//!
//! A pump gives one row of vibration each millisecond, so the number of a row is also its time in
//! milliseconds since [`START`]. A worn pump knocks.

use std::ops::Range;
use std::path::{Path, PathBuf};

use tidewire_detect::{DetectOptions, TrainOptions, train};
use tidewire_idl::{Encoding, Sample, SampleInfo, TypeSupport};
use tidewire_models::{FitOptions, Kind};
use tidewire_store::{Store, StoreOptions, TopicId, TopicMeta};
use tidewire_types::event::FaultTruth;
use tidewire_types::sensor::Vibration;

/// A millisecond in nanoseconds.
pub const MS: i64 = 1_000_000;
/// The time of the first row.
pub const START: i64 = 1_700_000_000_000_000_000;

/// The bounds of a scan that has neither a start nor an end.
pub const ALL_TIME: (Option<i64>, Option<i64>) = (None, None);

pub fn time_of_row(row: usize) -> i64 {
    START + row as i64 * MS
}

/// Small deterministic noise source (xorshift), roughly normal with unit deviation.
pub struct Noise(u64);

impl Noise {
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    pub fn draw(&mut self) -> f64 {
        // The sum of twelve uniform numbers has the mean 6 and the variance 1.
        let mut sum = -6.0;
        for _ in 0..12 {
            self.0 ^= self.0 << 13;
            self.0 ^= self.0 >> 7;
            self.0 ^= self.0 << 17;
            sum += (self.0 >> 11) as f64 / (1_u64 << 53) as f64;
        }
        sum
    }
}

/// Simulates a shaft at 24 Hz, which knocks 90 times a second in the rows where it is worn.
pub fn vibration(
    point: &str,
    seconds: usize,
    seed: u64,
    is_worn_at: impl Fn(usize) -> bool,
) -> Vec<Vibration> {
    let mut noise = Noise::new(seed);
    let mut phase = seed as f64;
    // Each knock makes the housing ring with this amplitude, which then decays.
    let mut ring = 0.0_f64;
    (0..seconds * 1000)
        .map(|row| {
            phase += std::f64::consts::TAU * (24.0 + 0.05 * noise.draw()) / 1000.0;
            ring *= 0.9;
            if is_worn_at(row) && row % 11 == 0 {
                ring = 4.0 + 0.4 * noise.draw();
            }
            let knock = ring * (1.9 * row as f64).sin();

            let mut axis = |gain: f64, knock: f64| {
                (gain * (phase.sin() + 0.3 * (2.0 * phase).sin()) + 0.2 * noise.draw() + knock)
                    as f32
            };
            let x = axis(1.0, knock);
            let y = axis(0.6, 0.5 * knock);
            let z = axis(0.8, 0.8 * knock) + 9.81;
            Vibration { point: point.into(), x, y, z }
        })
        .collect()
}

pub fn payload<T: TypeSupport>(value: &T) -> Vec<u8> {
    let mut out = Vec::new();
    value.encode(Encoding::default(), &mut out);
    out
}

pub fn sample<T: TypeSupport>(value: &T, point: &str, time: i64, sequence: u64) -> Sample {
    let info = SampleInfo {
        source_time: time,
        reception_time: time,
        writer: Default::default(),
        sequence,
        key: value.key_hash(),
        state: Default::default(),
        point: point.into(),
    };
    Sample { info, payload: payload(value).into() }
}

/// The sample of a pump's row. Sequence numbers count from 1.
pub fn sample_of_row(value: &Vibration, point: &str, row: usize) -> Sample {
    sample(value, point, time_of_row(row), row as u64 + 1)
}

pub fn register_topic<T: TypeSupport>(store: &Store, name: &str) -> TopicId {
    let meta = TopicMeta {
        keyed: T::KEYED,
        descriptor: Some(T::descriptor().as_ref().clone()),
        ..TopicMeta::raw(name, T::TYPE_NAME)
    };
    store.register_topic(&meta).unwrap()
}

/// What [`record`] simulates.
#[derive(Clone, Copy)]
pub struct TwoPumps<'a> {
    pub seconds: usize,
    pub seed: u64,
    /// The rows in which `pump1` is worn. `pump2` is always healthy.
    pub faults: &'a [Range<usize>],
}

/// Records the pumps on the topic `vibration`, and their faults on the topic `truth`.
pub fn record(dir: &Path, TwoPumps { seconds, seed, faults }: TwoPumps<'_>) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
    let id = register_topic::<Vibration>(&store, "vibration");
    for (pump, point) in ["pump1", "pump2"].into_iter().enumerate() {
        let worn = |row: usize| pump == 0 && faults.iter().any(|fault| fault.contains(&row));
        for (row, value) in vibration(point, seconds, seed + pump as u64, worn).iter().enumerate() {
            store.append(id, &sample_of_row(value, point, row)).unwrap();
        }
    }

    let id = register_topic::<FaultTruth>(&store, "truth");
    for (index, truth) in truths(faults).iter().enumerate() {
        store.append(id, &sample(truth, "pump1", truth.end_ns, index as u64 + 1)).unwrap();
    }
    store.close().unwrap();
}

/// Describes the faults of `pump1` as the ground truth that detections are compared with.
pub fn truths(faults: &[Range<usize>]) -> Vec<FaultTruth> {
    let truth = |(index, rows): (usize, &Range<usize>)| FaultTruth {
        point: "pump1".into(),
        topic: "vibration".into(),
        kind: "bearing".into(),
        id: index as u32 + 1,
        start_ns: time_of_row(rows.start),
        end_ns: time_of_row(rows.end),
        detail: String::new(),
    };
    faults.iter().enumerate().map(truth).collect()
}

/// The options for a short training on the topic `vibration`.
pub fn train_options(kind: Kind) -> TrainOptions {
    TrainOptions {
        topic: "vibration".into(),
        kind,
        fit: FitOptions { epochs: 4, windows: 512, ..FitOptions::default() },
        ..TrainOptions::default()
    }
}

/// Records healthy pumps in `dir/normal`, trains a model on them, and returns the model's file.
pub fn train_and_save(dir: &Path, kind: Kind) -> PathBuf {
    let recording = dir.join("normal");
    record(&recording, TwoPumps { seconds: 20, seed: 1, faults: &[] });
    let types = tidewire_types::registry();
    let model = train(&recording, &types, &train_options(kind), &mut |_| {}).unwrap();
    let file = dir.join("vibration.twm");
    model.save(&file).unwrap();
    file
}

/// The options for a detector with this one model.
pub fn detect_options(file: PathBuf) -> DetectOptions {
    DetectOptions { models: vec![file.into()], ..DetectOptions::default() }
}
