//! Trains a model from a recording.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_models::{Kind, Model, ModelError, ModelSpec, Progress, TrainingSet};
use tidewire_replay::{Selection, Source};
use tidewire_stream::{
    Carry, Extractor, Reorder, Resample, Row, SeriesKey, SeriesProfile, StreamError, WindowSpec,
    Windows,
};
use tidewire_types::event::FaultTruth;
use tidewire_types::line;

use crate::recording::Recording;
use crate::{DetectError, TrainOptions, point};

/// Rows that are later than this in a recording are not learned.
const MAX_LATENESS_NS: i64 = 1_000_000_000;

/// The time after an excluded fault that is excluded too, while its effects fade.
const FAULT_AFTERMATH_NS: i64 = 2_000_000_000;

/// Lines with one timestamp may arrive this far apart, if the series is slow.
const MAX_LINE_SPREAD_NS: i64 = 1_000_000_000;

/// A trained model, and how much of its input was damaged.
#[derive(Debug)]
pub struct Trained {
    /// Ready to be saved.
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
/// As [`train`].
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
        extractor(&mut recording, &source, &options.fields, crate::fields::extractor)?;
    let is_sparse = extractor.is_sparse();
    let mut series: BTreeMap<SeriesKey, SeriesRows> = BTreeMap::new();
    let skipped =
        read_healthy_rows(&mut recording, source, &mut extractor, options, |key, row| {
            series.entry(key).or_insert_with(|| SeriesRows::new(is_sparse)).push(row);
        })?;
    for gathering in series.values_mut() {
        gathering.finish();
    }
    let found = series.len();
    series.retain(|_, g| !g.rows.is_empty());
    let (without, fields) = (found - series.len(), extractor.fields().to_vec());
    if series.is_empty() {
        let dir = dir.to_path_buf();
        return Err(match extractor.is_sparse() && without > 0 {
            true => DetectError::NoWholeRow { dir, table: topic, fields },
            false => DetectError::NothingToLearn { dir, topic, skipped },
        });
    }
    if extractor.is_sparse() && without > 0 {
        tracing::warn!(
            table = topic,
            ?fields,
            "{without} series lack a field and are excluded from training"
        );
    }

    for (at, field) in fields.iter().enumerate().filter(|_| options.fields.is_empty()) {
        if series.values().all(|own| own.only_rises(at)) {
            tracing::warn!(
                field,
                "it only rises, so later values will be anomalies: leave it out with --field"
            );
        }
    }
    let other = options.from.as_deref().map(Model::load).transpose()?;
    if let Some(other) = other.as_ref().filter(|_| options.kind != Kind::Autoencoder) {
        let (id, what) = (other.header().id.clone(), format!("a {} has no network", options.kind));
        return Err(ModelError::NoStart { id, what }.into());
    }
    let (mut chosen, mut fit) = (options.clone(), options.fit.clone());
    if let Some(other) = &other {
        // A network is trained for one window length.
        let own = &other.header().window;
        let decimate = if let Resample::Decimate(rows) = own.resample { rows } else { 0 };
        let or = |wanted, own| if wanted == 0 { own } else { wanted };
        (chosen.window, chosen.decimate) =
            (or(options.window, own.length), or(options.decimate, decimate));
        fit.from = Some(other.weights_for(fields.len(), chosen.window)?);
    }
    let window = choose_window(&chosen, &series, extractor.is_sparse());
    let mut set = TrainingSet { fields, length: window.length, ..TrainingSet::default() };
    for (key, gathering) in series {
        let mut windows = Windows::new(window.clone())?;
        let mut cut = Vec::new();
        for row in gathering.rows {
            let arrival = row.time;
            windows.push(&key, row, arrival, &mut cut);
        }
        windows.flush(&mut cut);
        set.profiles.insert(key.clone(), gathering.profile);
        set.windows.insert(key, cut);
    }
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
    let model = Model::train(spec, &set, &fit, progress)?;
    Ok(Trained { model, damaged: recording.damage.count() })
}

/// Passes on the chosen rows in order of time, without those of known faults. Returns the number of samples that did not decode.
pub(crate) fn read_healthy_rows(
    recording: &mut Recording<'_>,
    source: Source,
    extractor: &mut Extractor,
    options: &TrainOptions,
    mut take: impl FnMut(SeriesKey, Row),
) -> Result<u64, DetectError> {
    let topic = source.name();
    let faults = Faults::read(recording, options)?;
    // The store selects a topic's points. The rows of a table may be chosen by their tags.
    let is_by_row = matches!(source, Source::Table(_)) && !options.points.is_empty();
    let points = (!options.points.is_empty() && !is_by_row).then(|| options.points.clone());
    let is_wanted = |name: &str| options.points.iter().any(|wanted| wanted == name);
    let selection =
        Selection { sources: vec![source], points, start: options.start, end: options.end };
    let mut skipped = 0;
    recording.each(&selection, |sample| {
        let Ok(row) = extractor.read(&sample.payload) else {
            skipped += 1;
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        let time = sample.info.source_time;
        let is_chosen = !is_by_row || point::is_chosen(&point, row.group, is_wanted);
        if row.concerned && is_chosen && !faults.overlap(&point, time) {
            let key = SeriesKey::new(&topic, &point, row.group);
            take(key, Row { time, sequence: sample.info.sequence, values: row.values.to_vec() });
        }
    })?;
    Ok(skipped)
}

/// An extractor for the chosen fields of a topic or table, or for all.
pub(crate) fn extractor(
    recording: &mut Recording<'_>,
    source: &Source,
    fields: &[String],
    of_type: fn(&TypeHandle, &[String]) -> Result<Extractor, StreamError>,
) -> Result<Extractor, DetectError> {
    let topic = match source {
        Source::Topic(topic) => topic,
        Source::Table(table) => {
            let fields = recording.fields(table, fields)?;
            return Ok(Extractor::new(&line::Row::descriptor(), Some(&fields))?);
        }
    };
    let recorded = recording.reader.topics().into_iter().find(|t| t.meta.name == *topic);
    let type_name = recorded.map(|t| t.meta.type_name.clone()).unwrap_or_default();
    let ty = recording.type_of(topic, &type_name);
    let ty = ty.ok_or_else(|| DetectError::UnknownType { topic: topic.clone(), type_name })?;
    Ok(of_type(&ty, fields)?)
}

/// Collects the rows of one series in time order.
struct SeriesRows {
    reorder: Reorder,
    ready: Vec<Row>,
    rows: Vec<Row>,
    profile: SeriesProfile,
    /// Set if rows may lack fields.
    carry: Option<Carry>,
}

impl SeriesRows {
    fn new(sparse: bool) -> Self {
        Self {
            reorder: Reorder::new(MAX_LATENESS_NS),
            ready: Vec::new(),
            rows: Vec::new(),
            profile: SeriesProfile::default(),
            carry: sparse.then(Carry::default),
        }
    }

    fn push(&mut self, row: Row) {
        let usable = self.carry.is_some() || row.is_finite();
        if usable && self.reorder.push(row, &mut self.ready).is_ok() {
            self.keep();
        }
    }

    fn finish(&mut self) {
        self.reorder.flush(&mut self.ready);
        self.keep();
    }

    fn only_rises(&self, field: usize) -> bool {
        let values = || self.rows.iter().map(|row| row.values[field]);
        values().is_sorted() && values().next() < values().next_back()
    }

    fn keep(&mut self) {
        if let Some(carry) = &mut self.carry {
            carry.fill(&mut self.ready);
        }
        for row in self.ready.drain(..) {
            self.profile.observe(&row);
            self.rows.push(row);
        }
    }
}

/// Chooses window length, hop and gap from the typical rate of the series.
fn choose_window(
    options: &TrainOptions,
    series: &BTreeMap<SeriesKey, SeriesRows>,
    sparse: bool,
) -> WindowSpec {
    let median = |mut values: Vec<i64>| {
        values.sort_unstable();
        values.get(values.len() / 2).copied()
    };
    let decimate = options.decimate.max(1);
    let period = median(series.values().filter_map(|g| g.profile.period()).collect());
    let period = period.unwrap_or(0).max(1);
    // Events come in bursts: the gap threshold follows from the longest usual intervals.
    let usual = series.values().filter_map(|g| g.profile.interval(0.999)).max().unwrap_or(period);
    let slow = period.saturating_mul(decimate as i64) > 20_000_000;
    let length = match options.window {
        0 if slow && options.kind != Kind::Shock => 32,
        0 => 64,
        n => n,
    };
    let hop = match options.hop {
        0 if slow => (length / 16).max(1),
        0 => (length / 4).max(1),
        n => n,
    };
    let lateness = WindowSpec::default().lateness;
    WindowSpec {
        length,
        hop,
        resample: if decimate > 1 { Resample::Decimate(decimate) } else { Resample::None },
        period: Some(period),
        gap_factor: (4.0 * usual as f64 / period as f64).max(20.0),
        lateness: if sparse { (period / 10).clamp(lateness, MAX_LINE_SPREAD_NS) } else { lateness },
        carry: sparse,
    }
}

/// The faulty time ranges of each point, from the ground-truth topic.
struct Faults(Vec<(String, i64, i64)>);

impl Faults {
    fn read(recording: &mut Recording<'_>, options: &TrainOptions) -> Result<Self, DetectError> {
        let Some(topic) = &options.exclude_faults else { return Ok(Self(Vec::new())) };
        let sources = vec![recording.find(topic, None)?.clone()];
        let mut faults = Vec::new();
        recording.each(&Selection { sources, ..Selection::default() }, |sample| {
            // Anything else on the truth topic has nothing to exclude.
            let Ok(fault) = FaultTruth::decode(&sample.payload) else { return };
            // The announcement of a start has no end yet; the update at its end has both.
            let end = if fault.end_ns > 0 { fault.end_ns } else { fault.start_ns };
            let point = point::of_sample(&sample.info, Some(&fault.point)).into_owned();
            faults.push((point, fault.start_ns, end.saturating_add(FAULT_AFTERMATH_NS)));
        })?;
        Ok(Self(faults))
    }

    fn overlap(&self, point: &str, time: i64) -> bool {
        self.0.iter().any(|(p, start, end)| p == point && (*start..=*end).contains(&time))
    }
}
