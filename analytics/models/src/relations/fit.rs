//! Trains a model of relations on healthy rows.

use tidewire_novelty::Tolerance;

use super::examples::{Examples, MIN_ROWS};
use super::experience::Experience;
use super::limits::{HEALTHY_SHARE, Limits, statistics_of, unit_of};
use super::matrix::Matrix;
use super::outages::Outages;
use super::predictor::Predictor;
use super::rare_loads::UsualLoad;
use super::ridge::OwnPast;
use super::signals::Signal;
use super::{Fleet, Relations, TimedRow};
use crate::numeric::quantile;
use crate::{FitOptions, ModelError, Start};

/// The cost of the regressions grows with the cube of the fields.
pub const MAX_FIELDS: usize = 500;
/// There are two predictors, and the first is fitted again if the history has outages.
const MAX_FITS: f64 = 3.0;
/// This bounds the kept rows of all series, and so the file and the time that a detector takes to start.
const MAX_KEPT_VALUES: usize = 200_000;
/// The detector without training takes some seconds for so many values.
const MAX_WATCHED_VALUES: usize = 300_000;
/// A base model knows conditions that a short history lacks, so it is kept unless its errors are this many times as large.
const MAX_BASE_ERROR: f64 = 1.5;

/// Predictors, and what their residuals in the healthy rows are.
struct Candidate {
    signals: Vec<Signal>,
    spreads: Vec<f32>,
    predictors: [Predictor; 2],
    limits: Vec<Limits>,
    /// For each series its offsets; none if it had too few examples.
    offsets: Vec<Option<Vec<f32>>>,
    /// For each series the mean of each standardised signal.
    means: Vec<Vec<f32>>,
    outages: Option<Outages>,
}

impl Candidate {
    fn from_scratch(
        fleet: &Fleet,
        fields: usize,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let signals: Vec<Signal> = (0..fields).map(|field| Signal::fit(fleet, field)).collect();
        let mut examples = Examples::of(fleet, &signals)?;
        let mut finished = 0.0;
        let mut fit = |examples: &Examples, own_past| {
            let mut report = |done| progress((finished + done) / MAX_FITS);
            let fitted =
                Predictor::fit(&examples.inputs, &examples.ranges, own_past, options, &mut report);
            finished += 1.0;
            fitted
        };
        let (mut lasting, mut lasting_residuals) = fit(&examples, OwnPast::Hidden)?;
        let (outages, healthy) = Outages::find(&examples, &lasting_residuals).unzip();
        if let Some(healthy) = healthy {
            examples = healthy;
            (lasting, lasting_residuals) = fit(&examples, OwnPast::Hidden)?;
        }
        let (sudden, sudden_residuals) = fit(&examples, OwnPast::Seen)?;
        let residuals = [lasting_residuals, sudden_residuals];
        let candidate =
            Self::calibrate(signals, examples.spreads(), [lasting, sudden], &examples, residuals)?;
        Ok(Self { outages, ..candidate })
    }

    fn from_base(fleet: &Fleet, base: &Relations) -> Result<Self, ModelError> {
        let all = Examples::of(fleet, &base.signals)?;
        let [lasting, sudden] = &base.predictors;
        let centred = lasting.residuals(&all.inputs)?.centred(&all.ranges, base.signals.len());
        let (outages, healthy) = Outages::find(&all, &centred).unzip();
        let examples = healthy.unwrap_or(all);
        let residuals = [lasting.residuals(&examples.inputs)?, sudden.residuals(&examples.inputs)?];
        let mut candidate = Self::calibrate(
            base.signals.clone(),
            base.spreads.clone(),
            base.predictors.clone(),
            &examples,
            residuals,
        )?;
        candidate.outages = outages;
        for (own, of_base) in candidate.limits.iter_mut().zip(&base.limits) {
            own.adapt_to(*of_base);
        }
        Ok(candidate)
    }

    fn calibrate(
        signals: Vec<Signal>,
        spreads: Vec<f32>,
        predictors: [Predictor; 2],
        examples: &Examples,
        unseen: [Matrix; 2],
    ) -> Result<Self, ModelError> {
        let fields = signals.len();
        let mut offsets: Vec<_> =
            examples.ranges.iter().map(|own| (own.len() >= MIN_ROWS).then(Vec::new)).collect();
        let means = examples.means();
        let mut limits = Vec::new();
        let mut highest_scores = vec![0.0f64; examples.inputs.height()];
        for (predictor, unseen) in predictors.iter().zip(&unseen) {
            let fitted = predictor.residuals(&examples.inputs)?;
            for field in 0..fields {
                let mut centred = Vec::new();
                let mut loads = Vec::new();
                for (series, range) in examples.ranges.iter().enumerate() {
                    let rows = || examples.with_value(field, range.clone());
                    let mean = unseen.mean_of(field, rows());
                    centred.extend(rows().map(|row| unseen.row(row)[field] - mean));
                    loads
                        .resize(centred.len(), UsualLoad::of(means[series][field], spreads[field]));
                    if let Some(offsets) = &mut offsets[series] {
                        offsets.push(fitted.mean_of(field, rows()));
                    }
                }
                let rows = || examples.with_value(field, 0..unseen.height());
                let unit = unit_of(&centred);
                for ((row, load), residual) in rows().zip(loads).zip(&mut centred) {
                    *residual = load.scale(examples.inputs.row(row)[field], *residual, unit);
                }
                let own = Limits::fit(&centred, examples.rows_per_day);
                for (row, statistics) in rows().zip(statistics_of(&centred)) {
                    highest_scores[row] =
                        highest_scores[row].max(own.excess(&statistics).score.into());
                }
                limits.push(own);
            }
        }
        // Each of many fields exceeds its limits now and then, but a healthy row should exceed none.
        let factor = quantile(&highest_scores, HEALTHY_SHARE).max(1.0);
        limits.iter_mut().for_each(|limits| limits.widen(factor as f32));
        for (track, limits) in limits.iter_mut().enumerate() {
            if let Some(step) = examples.flag_step(track % fields) {
                limits.allow_for_flag(step);
            }
        }
        Ok(Self { signals, spreads, predictors, limits, offsets, means, outages: None })
    }

    /// The geometric mean of the errors of the more exact predictor, each in the unit of its field.
    fn error(&self) -> f64 {
        let fields = self.signals.len();
        let errors = self.limits[fields..].iter().zip(&self.signals);
        let logarithms =
            errors.map(|(limits, signal)| (f64::from(limits.unit()) * signal.scale).ln());
        (logarithms.sum::<f64>() / fields as f64).exp()
    }
}

impl Relations {
    /// Learns healthy rows, which all have the same fields. A `base` model of such machines has them too. `progress` gets the share
    /// that is done.
    ///
    /// # Errors
    /// There are too few rows, or the tensor library fails.
    pub fn fit(
        fleet: &Fleet,
        base: Option<&Self>,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let longest = fleet.values().max_by_key(|rows| rows.len()).map_or(&[][..], Vec::as_slice);
        let fields = longest.first().map_or(0, |(_, row)| row.len());
        let mut chosen = Candidate::from_scratch(fleet, fields, options, progress)?;
        let mut start = None;
        if let Some(base) = base {
            let transferred = Candidate::from_base(fleet, base)?;
            let error = transferred.error();
            let own_error = chosen.error();
            let from_other = error <= MAX_BASE_ERROR * own_error;
            if from_other {
                chosen = transferred;
            }
            start = Some(Start { from_other, error, own_error });
        }

        let Candidate { signals, spreads, predictors, limits, offsets, means, outages } = chosen;
        let kept_rows = MAX_KEPT_VALUES / (fields * fleet.len());
        let series = fleet.iter().zip(offsets).zip(means);
        let series = series.filter_map(|(((name, rows), offsets), means)| {
            Some((name.clone(), Experience::of(rows, offsets?, means, kept_rows)))
        });
        let mut tolerance = Tolerance::of(last_rows(longest, MAX_WATCHED_VALUES / fields));
        if let Some(base) = base {
            // A short history has not shown what the fleet has taught the other detector to put up with.
            tolerance.events = tolerance.events.max(base.tolerance.events);
            tolerance.states = tolerance.states.max(base.tolerance.states);
        }
        Ok(Self {
            signals,
            spreads,
            predictors,
            limits,
            tolerance,
            series: series.collect(),
            start,
            outages,
        })
    }
}

pub fn last_rows(rows: &[TimedRow], count: usize) -> &[TimedRow] {
    &rows[rows.len().saturating_sub(count)..]
}
