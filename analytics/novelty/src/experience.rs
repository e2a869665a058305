//! What a [`Watch`] takes over from rows that are known to be healthy: how far to raise its
//! thresholds, and the normal spectrum of a fast signal. Training computes both, and model files
//! hold them.

use serde::{Deserialize, Serialize};

use crate::cadence::Cadence;
use crate::channel::MAX_MAGNITUDE;
use crate::finding::{Finding, Kind};
use crate::quantile::quantile;
use crate::spectrum::{KnownBands, Spectrum};
use crate::{DEFAULT_SENSITIVITY, FieldOptions, Watch};

/// Healthy rows raise a threshold at most this much, since they may hide a real fault.
const MAX_TOLERANCE: f64 = 3.0;
/// A threshold is raised to this quantile of the false alarms' scores.
const TOLERATED_SHARE: f64 = 0.97;
/// Fewer false alarms of one kind are no habit of the machine.
const MIN_FALSE_ALARMS: usize = 3;
/// Rows are scored in batches, which is faster and gives the same findings.
const BATCH_ROWS: usize = 256;

/// Factors on the thresholds, for a machine whose healthy rows reach them.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tolerance {
    /// The factor for unusual values of one field.
    pub events: f64,
    /// The factor for unusual levels or relations of all fields together.
    pub states: f64,
}

impl Default for Tolerance {
    fn default() -> Self {
        Self { events: 1.0, states: 1.0 }
    }
}

impl Tolerance {
    /// Runs the detector on healthy rows, and tolerates most of what it finds in them.
    pub fn of(rows: &[(i64, Vec<f64>)]) -> Self {
        Self::with(rows, |_| {})
    }

    /// Works like [`Self::of`] with a watch that is prepared for the fields.
    #[doc(hidden)]
    pub fn with(rows: &[(i64, Vec<f64>)], prepare: impl FnOnce(&mut Watch)) -> Self {
        // At first everything is new to the detector, so the first quarter of the rows does not
        // count.
        let Some((warm_up_end, row)) = rows.get(rows.len() / 4) else { return Self::default() };
        let mut watch =
            Watch::new(row.len(), FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY);
        prepare(&mut watch);

        let mut false_alarms = Vec::new();
        for batch in rows.chunks(BATCH_ROWS) {
            watch.push_all(batch, |_, ended, _| false_alarms.extend(ended));
        }
        false_alarms.extend(watch.end());

        // Far stronger findings are new operating modes, which no tolerance would cover.
        false_alarms
            .retain(|finding| finding.start >= *warm_up_end && finding.score <= MAX_TOLERANCE);
        Self {
            events: tolerated_score(&false_alarms, Kind::Event),
            states: tolerated_score(&false_alarms, Kind::State),
        }
    }
}

/// The factor on the threshold that silences most of the false alarms of one kind.
fn tolerated_score(false_alarms: &[Finding], kind: Kind) -> f64 {
    let of_kind = false_alarms.iter().filter(|finding| finding.kind == kind);
    let mut scores: Vec<f64> = of_kind.map(|finding| finding.score).collect();
    if scores.len() < MIN_FALSE_ALARMS {
        return 1.0;
    }
    quantile(&mut scores, TOLERATED_SHARE)
}

impl KnownBands {
    /// Learns the bands from healthy values with their times. Returns `None` if the signal is too
    /// slow or too short.
    pub fn of(values: impl Iterator<Item = (i64, f64)>) -> Option<Self> {
        let mut cadence = Cadence::default();
        let mut spectrum = Spectrum::default();
        for (time, value) in values.filter(|(_, value)| value.is_finite()) {
            if cadence.push(time).is_gap {
                spectrum.splice();
            }
            // With an infinite threshold nothing is a tone, so every frame counts as normal.
            spectrum.push(value.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE), &cadence, f64::INFINITY);
        }
        spectrum.known().cloned()
    }
}
