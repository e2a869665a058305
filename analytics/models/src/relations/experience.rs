//! What a model keeps of each series that it was trained on.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use tidewire_novelty::{KnownBands, Watch};

use super::TimedRow;
use super::candidate::MachineFit;
use super::signals::Signal;
use super::sizes::Calibration;

/// The detector without training remembers no more rows than this.
const MAX_KEPT_ROWS: usize = 4000;
/// Fewer rows would spare it no warm-up.
const MIN_KEPT_ROWS: usize = 100;
/// At 100 rows a second, the warm-up is over before rows from a file would be of use. The margin allows for jitter.
const MIN_KEPT_INTERVAL_NS: i64 = 12_000_000;
/// The kept rows show the machine as it is for one part in so many of the time of training. Later, its levels may have moved.
const FRESH_PARTS: i64 = 20;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Experience {
    /// The mean of each kind of residual, in the order of the model's limits.
    pub offsets: Vec<f32>,
    /// What else sets its residuals apart, in the same order.
    #[serde(default)]
    pub calibrations: Vec<Calibration>,
    /// Its own signals, if it is of another size than its fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals: Option<Vec<Signal>>,
    /// The mean of each standardised signal.
    #[serde(default)]
    pub means: Vec<f32>,
    /// The bands of the fast signals, by field.
    pub bands: BTreeMap<usize, KnownBands>,
    /// The last healthy rows. They are kept in place of the detector's state, which changes with every release. A row without
    /// values stands for an outage.
    rows: Vec<(i64, Vec<Option<f64>>)>,
    fresh_for_ns: i64,
}

impl Experience {
    /// It keeps at most `max_rows` of the rows.
    pub fn of(rows: &[TimedRow], machine: MachineFit, max_rows: usize) -> Self {
        let fields = rows.first().map_or(0, |(_, row)| row.len());
        let bands = (0..fields).filter_map(|field| {
            Some((field, KnownBands::of(rows.iter().map(|(time, row)| (*time, row[field])))?))
        });
        let span =
            rows.first().zip(rows.last()).map_or(0, |(first, last)| last.0.saturating_sub(first.0));
        let mut count = rows.len().min(max_rows).min(MAX_KEPT_ROWS);
        if count < MIN_KEPT_ROWS || span / (rows.len() as i64 - 1) < MIN_KEPT_INTERVAL_NS {
            count = 0;
        }
        let kept = rows[rows.len() - count..].iter().map(|(time, row)| {
            (*time, row.iter().map(|value| value.is_finite().then_some(*value)).collect())
        });
        Self {
            offsets: machine.offsets,
            calibrations: machine.calibrations,
            signals: None,
            means: machine.means,
            bands: bands.collect(),
            rows: kept.collect(),
            fresh_for_ns: span / FRESH_PARTS,
        }
    }

    /// Forgets the rows of outages, which the detector without training would otherwise learn as a mode.
    pub fn forget(&mut self, outages: &[RangeInclusive<i64>]) {
        for (time, values) in &mut self.rows {
            if outages.iter().any(|outage| outage.contains(time)) {
                values.clear();
            }
        }
        self.rows.dedup_by(|(_, next), (_, one)| one.is_empty() && next.is_empty());
    }

    /// Teaches a new watch the kept rows before the time `first`. If they are long before it, their levels are not taught.
    pub fn teach(&self, watch: &mut Watch, first: i64) {
        let earlier = &self.rows[..self.rows.partition_point(|(time, _)| *time < first)];
        let Some((last, _)) = earlier.last() else { return };
        let rows = earlier.iter().map(|(time, row)| {
            (*time, row.iter().map(|value| value.unwrap_or(f64::NAN)).collect())
        });
        let rows: Vec<TimedRow> = rows.collect();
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
