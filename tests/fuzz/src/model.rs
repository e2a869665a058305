//! Fuzzes the files of trained models, `.twm`.
//!
//! An input is the JSON header, a line feed and the weights. The target adds the lengths and the
//! checksum, so that mutations get past them.

use std::sync::Arc;

use tidewire_models::{Model, Scorer};
use tidewire_stream::{SeriesKey, Window};

use crate::input::{derived_offset, split_first_line};
use crate::memory::bounded;

const MAGIC_AND_FORMAT: &[u8] = b"TWMODEL\n\x01\0\0\0";
const WEIGHT_BYTES: usize = size_of::<f32>();

/// Larger windows would only slow the fuzzer down.
const MAX_WINDOW_VALUES: usize = 10_000;
/// One more than it takes to calibrate a series, so that the last is scored.
const WINDOWS: usize = 25;

/// A model that loads can be saved and loaded again. Its file is refused if it is cut or changed.
pub fn round_trip(data: &[u8]) {
    let _ = load(data);
    let Some(model) = load(&to_file(data)) else { return };

    let mut saved = model.to_bytes().expect("it was loaded");
    match load(&saved) {
        Some(copy) => assert!(copy.to_bytes().expect("it was loaded") == saved),
        // Relations hold `f32`, so a large number becomes infinite, which JSON cannot express.
        None => assert!(model.relations().is_some(), "a saved model is refused"),
    }

    let offset = derived_offset(data, saved.len());
    assert!(load(&saved[..offset]).is_none(), "the file is cut at {offset}");
    saved[offset] ^= 0x40;
    assert!(load(&saved).is_none(), "byte {offset} is changed");
}

/// A model that loads gives scores or an error for data of the shape that its header states.
pub fn score(data: &[u8]) {
    let Some(model) = load(&to_file(data)) else { return };
    let model = Arc::new(model);
    // A series of the training is scored at once, while another is calibrated first.
    let trained = model.header().training.series.first().map_or("", String::as_str);
    for series in [trained, "unseen"] {
        bounded(data.len(), || score_series(&model, series));
    }
}

fn score_series(model: &Arc<Model>, series: &str) {
    let header = model.header();
    let fields = header.fields.len();
    if let Some(relations) = model.relations() {
        let rows: Vec<_> = (0..50).map(|row| (row * 10_000_000, wave(row, fields))).collect();
        let alarms_per_day = 1.0;
        let _ = relations.scan(series, &rows, alarms_per_day);
        return;
    }

    let values = header.window.length.saturating_mul(fields);
    if !(1..=MAX_WINDOW_VALUES).contains(&values) {
        return;
    }
    let window = Window {
        series: SeriesKey::new(&header.topic, series, ""),
        start: 0,
        end: 1_000_000_000,
        fields,
        values: wave(0, values),
        unchanged: vec![1; fields],
    };
    let mut scorer = Scorer::new(model.clone());
    let _ = scorer.silence(&window.series, window.end);
    for score in scorer.score(&vec![window; WINDOWS]).unwrap_or_default().into_iter().flatten() {
        assert!(score.leading().iter().all(|field| *field < fields), "{score:?}");
    }
}

fn wave(phase: i64, length: usize) -> Vec<f64> {
    (phase..).take(length).map(|step| (step as f64).sin()).collect()
}

fn load(file: &[u8]) -> Option<Model> {
    bounded(file.len(), || Model::from_bytes(file, "fuzz.twm")).ok()
}

fn to_file(input: &[u8]) -> Vec<u8> {
    let (header, weights) = split_first_line(input);
    let (weights, _) = weights.as_chunks::<WEIGHT_BYTES>();

    let mut file = MAGIC_AND_FORMAT.to_vec();
    file.extend((header.len() as u32).to_le_bytes());
    file.extend((weights.len() as u32).to_le_bytes());
    file.extend(header);
    file.extend(weights.as_flattened());
    file.extend(crc32fast::hash(&file).to_le_bytes());
    file
}

/// Reverses [`to_file`].
fn to_input(file: &[u8]) -> Option<Vec<u8>> {
    let (header_length, rest) = file.strip_prefix(MAGIC_AND_FORMAT)?.split_first_chunk()?;
    let (_weight_count, rest) = rest.split_first_chunk::<4>()?;
    let (rest, _checksum) = rest.split_last_chunk::<4>()?;
    let (header, weights) = rest.split_at(u32::from_le_bytes(*header_length) as usize);
    Some([header, b"\n", weights].concat())
}

pub const WORDS: &[&str] = &["null", "[]", "{}", "0,", "-", "e38", "4294967296", "\"pca\""];

/// The demo's models cover the kinds `pca`, `relations`, `shock`, `drift` and `autoencoder`.
pub fn seeds() -> Vec<Vec<u8>> {
    let files: [&[u8]; 5] = [
        include_bytes!("../../../launch/models/current.twm"),
        include_bytes!("../../../launch/models/joint_states.twm"),
        include_bytes!("../../../launch/models/quotes.twm"),
        include_bytes!("../../../launch/models/temperature.twm"),
        include_bytes!("../../../launch/models/vibration.twm"),
    ];
    let seeds = files.map(|file| to_input(file).expect("it is a model file"));
    assert!(seeds.iter().all(|seed| load(&to_file(seed)).is_some()));
    seeds.into()
}
