//! Trains a model of windows, such as an autoencoder, from a recording.
//!
//! The healthy rows of each series are read into memory, a window is chosen to suit their rate, and
//! the model is fitted to the windows. A source is *sparse* if its samples may lack fields, as the
//! lines of a table do. A missing field then keeps its last value.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_idl::TypeRegistry;
use tidewire_models::{Kind, Model, ModelError, ModelSpec, Progress, TrainingSet};
use tidewire_replay::Source;
use tidewire_stream::{
    Carry, Extractor, Reorder, Resample, Row, SeriesKey, SeriesProfile, WindowSpec, Windows,
};

use crate::fields::fixed_extractor;
use crate::recording::Recording;
use crate::training_input::{read_healthy_rows, source_extractor};
use crate::{DetectError, TrainOptions};

/// Rows that are later than this in a recording are not learned.
const MAX_LATENESS_NS: i64 = 1_000_000_000;

/// Lines with one timestamp may arrive this far apart, if the series is slow.
const MAX_LINE_SPREAD_NS: i64 = 1_000_000_000;

/// The default window, and how many hops it takes to move by one window.
const WINDOW_ROWS: usize = 64;
const HOPS_PER_WINDOW: usize = 4;

/// A series with more time than this between its rows is slow, and gets shorter windows and hops.
const SLOW_PERIOD_NS: i64 = 20_000_000;
const SLOW_WINDOW_ROWS: usize = 32;
const SLOW_HOPS_PER_WINDOW: usize = 16;

/// Rows may come in bursts. So a pause breaks a window only if it is several times this quantile of
/// the intervals, and also many periods.
const LONG_INTERVAL_QUANTILE: f64 = 0.999;
const GAP_LONG_INTERVALS: f64 = 4.0;
const MIN_GAP_PERIODS: f64 = 20.0;

/// A trained model, and how much of its input was damaged.
#[derive(Debug)]
pub struct Trained {
    /// The model, which is not saved yet.
    pub model: Model,
    /// Damaged parts of the recording that were left out; a warning named each.
    pub damaged: u64,
}

/// Trains a model on a topic or table of a recording, which is assumed to be normal operation.
///
/// # Errors
/// When the recording cannot be read, lacks the topic or its type, or holds too little of it.
pub fn train(
    dir: &Path,
    types: &TypeRegistry,
    options: &TrainOptions,
    progress: &mut dyn FnMut(Progress),
) -> Result<Model, DetectError> {
    learn(dir, types, options, progress).map(|trained| trained.model)
}

/// Like [`train`], and also reports how much of the recording was damaged.
///
/// # Errors
/// It fails in the same cases as [`train`].
pub fn learn(
    dir: &Path,
    types: &TypeRegistry,
    options: &TrainOptions,
    progress: &mut dyn FnMut(Progress),
) -> Result<Trained, DetectError> {
    let mut recording = Recording::open(dir, types)?;
    let source = recording.find(&options.topic, None)?.clone();
    let topic = source.name();
    let mut extractor =
        source_extractor(&mut recording, &source, &options.fields, fixed_extractor)?;
    let series = read_series(&mut recording, dir, source, &mut extractor, options)?;
    let fields = extractor.fields().to_vec();
    if options.fields.is_empty() {
        warn_of_counters(&fields, &series);
    }

    let mut options = options.clone();
    if let Some(file) = &options.from {
        let base = Model::load(file)?;
        start_from(&base, fields.len(), &mut options)?;
    }
    let window = choose_window(&options, &series, extractor.is_sparse());
    let set = cut_into_windows(series, fields, &window)?;

    let id = match options.id.as_str() {
        "" => format!("{topic}-{}", options.kind),
        id => id.to_string(),
    };
    let spec = ModelSpec {
        id,
        topic,
        type_name: extractor.type_name().into(),
        kind: options.kind,
        window,
    };
    let model = Model::train(spec, &set, &options.fit, progress)?;
    Ok(Trained { model, damaged: recording.damage.count() })
}

/// Reads the series that have at least one row with all fields. It is an error if there is none.
fn read_series(
    recording: &mut Recording<'_>,
    dir: &Path,
    source: Source,
    extractor: &mut Extractor,
    options: &TrainOptions,
) -> Result<BTreeMap<SeriesKey, SeriesRows>, DetectError> {
    let topic = source.name();
    let is_sparse = extractor.is_sparse();
    let mut series = BTreeMap::new();
    let skipped = read_healthy_rows(recording, source, extractor, options, |key, row| {
        series.entry(key).or_insert_with(|| SeriesRows::new(is_sparse)).push(row);
    })?;
    series.values_mut().for_each(SeriesRows::finish);

    let found = series.len();
    series.retain(|_, series| !series.rows.is_empty());
    let incomplete = found - series.len();
    if is_sparse && incomplete > 0 {
        let fields = extractor.fields().to_vec();
        if series.is_empty() {
            return Err(DetectError::NoWholeRow { dir: dir.into(), table: topic, fields });
        }
        tracing::warn!(
            table = topic,
            ?fields,
            "{incomplete} series lack a field and are excluded from training"
        );
    }
    if series.is_empty() {
        return Err(DetectError::NothingToLearn { dir: dir.into(), topic, skipped });
    }
    Ok(series)
}

/// A model of windows does not turn counters into rates, so the user has to leave them out.
fn warn_of_counters(fields: &[String], series: &BTreeMap<SeriesKey, SeriesRows>) {
    for (index, field) in fields.iter().enumerate() {
        if series.values().all(|series| series.only_rises(index)) {
            tracing::warn!(
                field,
                "it only rises, so later values will be anomalies: leave it out with --field"
            );
        }
    }
}

/// Changes the options so that training starts from the weights of another model.
fn start_from(base: &Model, fields: usize, options: &mut TrainOptions) -> Result<(), ModelError> {
    if options.kind != Kind::Autoencoder {
        return Err(ModelError::NoStart {
            id: base.header().id.clone(),
            what: format!("a {} has no network", options.kind),
        });
    }

    // A network is trained for one window length, so the base's window is the default.
    let base_window = &base.header().window;
    if options.window == 0 {
        options.window = base_window.length;
    }
    if options.decimate == 0
        && let Resample::Decimate(rows) = base_window.resample
    {
        options.decimate = rows;
    }
    options.fit.from = Some(base.weights_for(fields, options.window)?);
    Ok(())
}

fn cut_into_windows(
    series: BTreeMap<SeriesKey, SeriesRows>,
    fields: Vec<String>,
    spec: &WindowSpec,
) -> Result<TrainingSet, DetectError> {
    let mut set = TrainingSet { fields, length: spec.length, ..TrainingSet::default() };
    for (key, SeriesRows { rows, profile, .. }) in series {
        let mut operator = Windows::new(spec.clone())?;
        let mut windows = Vec::new();
        for row in rows {
            let arrival = row.time;
            operator.push(&key, row, arrival, &mut windows);
        }
        operator.flush(&mut windows);

        set.profiles.insert(key.clone(), profile);
        set.windows.insert(key, windows);
    }
    Ok(set)
}

/// Collects the rows of one series in time order.
struct SeriesRows {
    reorder: Reorder,
    /// A reused buffer for the rows that `reorder` has just released.
    released: Vec<Row>,
    rows: Vec<Row>,
    profile: SeriesProfile,
    /// This is set if rows may lack fields.
    carry: Option<Carry>,
}

impl SeriesRows {
    fn new(is_sparse: bool) -> Self {
        Self {
            reorder: Reorder::new(MAX_LATENESS_NS),
            released: Vec::new(),
            rows: Vec::new(),
            profile: SeriesProfile::default(),
            carry: is_sparse.then(Carry::default),
        }
    }

    fn push(&mut self, row: Row) {
        let usable = self.carry.is_some() || row.is_finite();
        if usable && self.reorder.push(row, &mut self.released).is_ok() {
            self.keep_released();
        }
    }

    fn finish(&mut self) {
        self.reorder.flush(&mut self.released);
        self.keep_released();
    }

    /// Whether a field never falls, and ends higher than it began.
    fn only_rises(&self, field: usize) -> bool {
        let values = || self.rows.iter().map(|row| row.values[field]);
        values().is_sorted() && values().next() < values().next_back()
    }

    fn keep_released(&mut self) {
        if let Some(carry) = &mut self.carry {
            carry.fill(&mut self.released);
        }
        for row in self.released.drain(..) {
            self.profile.observe(&row);
            self.rows.push(row);
        }
    }
}

/// Chooses window length, hop and gap from the typical rate of the series.
fn choose_window(
    options: &TrainOptions,
    series: &BTreeMap<SeriesKey, SeriesRows>,
    is_sparse: bool,
) -> WindowSpec {
    let profiles = || series.values().map(|series| &series.profile);
    let mut periods: Vec<i64> = profiles().filter_map(SeriesProfile::period).collect();
    periods.sort_unstable();
    let period = periods.get(periods.len() / 2).map_or(1, |&median| median.max(1));
    let long_intervals = profiles().filter_map(|profile| profile.interval(LONG_INTERVAL_QUANTILE));
    let long_interval = long_intervals.max().unwrap_or(period);

    let decimate = options.decimate.max(1);
    let is_slow = period.saturating_mul(decimate as i64) > SLOW_PERIOD_NS;
    let length = match options.window {
        0 if is_slow && options.kind != Kind::Shock => SLOW_WINDOW_ROWS,
        0 => WINDOW_ROWS,
        chosen => chosen,
    };
    let hop = match options.hop {
        0 if is_slow => (length / SLOW_HOPS_PER_WINDOW).max(1),
        0 => (length / HOPS_PER_WINDOW).max(1),
        chosen => chosen,
    };

    let mut lateness = WindowSpec::default().lateness;
    if is_sparse {
        // A row waits for the other lines of its time.
        lateness = (period / 10).clamp(lateness, MAX_LINE_SPREAD_NS);
    }
    WindowSpec {
        length,
        hop,
        resample: if decimate > 1 { Resample::Decimate(decimate) } else { Resample::None },
        period: Some(period),
        gap_factor: (GAP_LONG_INTERVALS * long_interval as f64 / period as f64)
            .max(MIN_GAP_PERIODS),
        lateness,
        carry: is_sparse,
    }
}
