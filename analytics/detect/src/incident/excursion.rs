//! How far the fields of a series have moved during an anomaly, in their own units.
//!
//! Scores are compressed and their thresholds adapt, so they do not say which of two faults is
//! larger.

/// The level of a field is its mean over about this many calm rows.
const LEVEL_ROWS: f64 = 64.0;

/// An anomaly opens some rows after it began, so a calm row's excursion fades by this factor a row.
const FADE: f64 = 0.9;

#[derive(Clone, Copy, Debug)]
struct FieldExcursion {
    /// The level stands still during an anomaly. It is NaN before the first value.
    level: f64,
    /// The excursion: the largest distance from the level.
    largest: f64,
}

#[derive(Debug, Default)]
pub(crate) struct Excursions {
    fields: Vec<FieldExcursion>,
    was_anomalous: bool,
}

impl Excursions {
    /// Takes the next row. `is_anomalous` says whether an anomaly was open before it.
    pub fn push(&mut self, row: &[f64], is_anomalous: bool) {
        self.fields.resize(row.len(), FieldExcursion { level: f64::NAN, largest: 0.0 });
        // The first calm row drops the excursion of an anomaly, so that the next does not inherit
        // it.
        let fade = if self.was_anomalous { 0.0 } else { FADE };
        self.was_anomalous = is_anomalous;

        for (FieldExcursion { level, largest }, value) in self.fields.iter_mut().zip(row) {
            if !value.is_finite() {
                continue;
            }
            if !level.is_finite() {
                *level = *value;
            }

            let distance = value - *level;
            if !is_anomalous {
                *level += distance / LEVEL_ROWS;
                *largest *= fade;
            }
            *largest = largest.max(distance.abs()).min(f64::MAX);
        }
    }

    /// The excursion of each field.
    pub fn iter(&self) -> impl Iterator<Item = f64> {
        self.fields.iter().map(|field| field.largest)
    }
}
