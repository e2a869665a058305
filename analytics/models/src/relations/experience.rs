//! What a model of relations keeps of each series that it was trained on, in the model file.
//!
//! One part adapts the model's residuals (prediction errors) to this machine. It has an entry for
//! each *track*: one field by one predictor. The other part spares the *detector without training*,
//! the [`Watch`] that runs beside the model, its warm-up.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_novelty::{KnownBands, TICK_NS, Watch};

use super::TimedRow;
use super::calibration::Calibration;
use super::candidate::MachineFit;
use super::fit::last_rows;
use super::rate::{Intervals, thinned};
use super::signals::{Signal, are_valid_for};

/// The detector without training remembers no more rows than this.
const MAX_KEPT_ROWS: usize = 4000;
/// Fewer rows would spare it no warm-up.
const MIN_KEPT_ROWS: usize = 100;
/// The kept rows stay fresh for the duration of the training rows divided by this. Later, the
/// machine's levels may have moved.
const FRESH_PARTS: i64 = 20;

/// A time in ns, and the values. JSON has no NaN, so a missing value is `None`.
type StoredRow = (i64, Vec<Option<f64>>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Experience {
    /// The mean residual of each track.
    pub offsets: Vec<f32>,
    /// The slope and the size of the residuals of each track.
    #[serde(default)]
    pub calibrations: Vec<Calibration>,
    /// How the machine's fields are standardised, if it is of another size than its fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals: Option<Vec<Signal>>,
    /// The mean of each standardised signal.
    #[serde(default)]
    pub means: Vec<f32>,
    /// The frequency bands of the fast signals, by field.
    pub bands: BTreeMap<usize, KnownBands>,
    /// The last healthy rows. They are kept in place of the detector's state, which changes with
    /// every release. A row without values stands for an outage.
    rows: Vec<StoredRow>,
    /// How long after the last kept row its levels still hold.
    fresh_for_ns: i64,
}

impl Experience {
    /// Sums up a series, and keeps at most `max_rows` of its last ticks.
    pub fn new(rows: &[TimedRow], machine: MachineFit, max_rows: usize) -> Self {
        let duration_ns = match rows {
            [(first, _), .., (last, _)] => last.saturating_sub(*first),
            _ => 0,
        };
        let ticks = thinned(rows, TICK_NS);
        let count = ticks.len().min(max_rows).min(MAX_KEPT_ROWS);
        let has_values = ticks.iter().flat_map(|(_, row)| row).any(|value| value.is_finite());
        let is_worth_keeping = count >= MIN_KEPT_ROWS && has_values;
        let kept = if is_worth_keeping { last_rows(&ticks, count) } else { &[] };

        Self {
            offsets: machine.offsets,
            calibrations: machine.calibrations,
            signals: None,
            means: machine.means,
            bands: known_bands(rows),
            rows: kept.iter().map(to_stored).collect(),
            fresh_for_ns: duration_ns / FRESH_PARTS,
        }
    }

    /// Whether all parts are for this many fields and tracks. Older files have no calibrations or
    /// means.
    pub fn is_valid_for(&self, fields: usize, tracks: usize) -> bool {
        self.offsets.len() == tracks
            && (self.calibrations.is_empty() || self.calibrations.len() == tracks)
            && self.signals.as_ref().is_none_or(|signals| are_valid_for(signals, fields))
            && (self.means.is_empty() || self.means.len() == fields)
            && self.bands.keys().all(|field| *field < fields)
            && self.rows.iter().all(|(_, values)| values.is_empty() || values.len() == fields)
    }

    /// Forgets the rows of outages, which the detector without training would otherwise learn as a
    /// mode.
    pub fn forget(&mut self, outages: &[RangeInclusive<i64>]) {
        for (time, values) in &mut self.rows {
            if outages.iter().any(|outage| outage.contains(time)) {
                values.clear();
            }
        }
        // One empty row is enough to mark an outage.
        self.rows.dedup_by(|(_, next), (_, previous)| previous.is_empty() && next.is_empty());
    }

    /// The kept rows before the time `first`, if they are fresh and have the rate of training.
    pub fn fresh_rows(&self, first: i64, trained: Intervals) -> Vec<TimedRow> {
        let earlier = self.rows_before(first);
        let is_fresh = earlier
            .last()
            .is_some_and(|(last, _)| first.saturating_sub(*last) <= self.fresh_for_ns);
        // The kept rows are ticks, of which there are ten a second at most.
        let has_rate = trained.longest >= 0.9 * TICK_NS as f64;
        let healthy =
            earlier.iter().filter(|(_, values)| is_fresh && has_rate && !values.is_empty());
        healthy.map(from_stored).collect()
    }

    fn rows_before(&self, time: i64) -> &[StoredRow] {
        &self.rows[..self.rows.partition_point(|(earlier, _)| *earlier < time)]
    }

    /// Teaches a new watch the kept rows before the time `first`. If they are long before it, their
    /// levels are not taught.
    pub fn teach(&self, watch: &mut Watch, first: i64) {
        let earlier = self.rows_before(first);
        let Some((last, _)) = earlier.last() else { return };
        let rows: Vec<TimedRow> = earlier.iter().map(from_stored).collect();
        let is_fresh = first.saturating_sub(*last) <= self.fresh_for_ns;

        for (number, healthy) in rows.split(|(_, values)| values.is_empty()).enumerate() {
            if number > 0 {
                watch.lost_rows();
            }
            if is_fresh {
                watch.teach(healthy);
            } else {
                watch.teach_pauses(healthy);
            }
        }

        // The pause between training and detection is no silence.
        watch.leave();
    }
}

/// The frequency bands of each field that has any.
fn known_bands(rows: &[TimedRow]) -> BTreeMap<usize, KnownBands> {
    let fields = rows.first().map_or(0, |(_, row)| row.len());
    let mut by_field = BTreeMap::new();
    for field in 0..fields {
        let values = rows.iter().map(|(time, row)| (*time, row[field]));
        if let Some(bands) = KnownBands::of(values) {
            by_field.insert(field, bands);
        }
    }
    by_field
}

fn to_stored((time, values): &TimedRow) -> StoredRow {
    (*time, values.iter().map(|value| value.is_finite().then_some(*value)).collect())
}

fn from_stored((time, values): &StoredRow) -> TimedRow {
    (*time, values.iter().map(|value| value.unwrap_or(f64::NAN)).collect())
}
