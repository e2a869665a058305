//! What a [`Watch`] takes over from rows that are known to be healthy. Model files hold it.

use serde::{Deserialize, Serialize};

use crate::cadence::Cadence;
use crate::channel::MAX_MAGNITUDE;
use crate::finding::Kind;
use crate::quantile::quantile;
use crate::spectrum::{KnownBands, Spectrum};
use crate::{DEFAULT_SENSITIVITY, FieldOptions, Watch};

/// Healthy rows raise a threshold at most this much, since they may hide a real fault.
const MAX_TOLERANCE: f64 = 3.0;
/// A threshold is raised to this quantile of the false alarms' scores.
const TOLERATED_SHARE: f64 = 0.97;
/// Fewer false alarms of one kind are no habit of the machine.
const MIN_FALSE_ALARMS: usize = 3;
const BATCH_ROWS: usize = 256;

/// Factors on the thresholds, for a machine whose healthy rows reach them.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tolerance {
    pub events: f64,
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
        Self::with_directions(rows, &[])
    }

    /// The same for a detector that is given these [`Watch::expect_directions`].
    #[doc(hidden)]
    pub fn with_directions(rows: &[(i64, Vec<f64>)], turns: &[Option<f64>]) -> Self {
        let Some((settled, first)) = rows.get(rows.len() / 4) else { return Self::default() };
        let mut watch =
            Watch::new(first.len(), FieldOptions::default()).with_alarms(DEFAULT_SENSITIVITY);
        watch.expect_directions(turns);
        let mut found = Vec::new();
        for batch in rows.chunks(BATCH_ROWS) {
            watch.push_all(batch, |_, ended, _| found.extend(ended));
        }
        found.extend(watch.end());
        // At first everything is new to it. Far stronger findings are new modes, which no tolerance would cover.
        found.retain(|finding| finding.start >= *settled && finding.score <= MAX_TOLERANCE);

        let [events, states] = [Kind::Event, Kind::State].map(|kind| {
            let mut scores: Vec<f64> =
                found.iter().filter(|it| it.kind == kind).map(|it| it.score).collect();
            if scores.len() < MIN_FALSE_ALARMS {
                1.0
            } else {
                quantile(&mut scores, TOLERATED_SHARE)
            }
        });
        Self { events, states }
    }
}

impl KnownBands {
    /// The bands of healthy values with their times. `None` unless they are enough of a fast signal.
    pub fn of(values: impl Iterator<Item = (i64, f64)>) -> Option<Self> {
        let mut cadence = Cadence::default();
        let mut view = Spectrum::default();
        for (time, value) in values.filter(|(_, value)| value.is_finite()) {
            if cadence.push(time).is_gap {
                view.splice();
            }
            view.push(value.clamp(-MAX_MAGNITUDE, MAX_MAGNITUDE), &cadence, f64::INFINITY);
        }
        view.known().cloned()
    }
}
