//! Notices when a model of windows no longer fits a series: most of its windows have been above the
//! threshold for a long time. The machine has then probably changed, and is not at fault. Nor does
//! it fit rows at another rate, since its windows count rows.

use tidewire_models::Header;
use tidewire_novelty::Cadence;
use tidewire_stream::SeriesKey;

use crate::short_number;

/// Rows are at another rate if it differs by this factor, for so many rows in succession.
const OTHER_RATE_FACTOR: f64 = 1.5;
const OTHER_RATE_ROWS: u32 = 30;

/// Drift is judged over at least this many windows and this time, since a real fault is repaired
/// sooner.
const HORIZON_WINDOWS: u32 = 500;
const HORIZON_NS: i64 = 3_600_000_000_000;

/// A model is unfit once more than this share of the windows is above the threshold.
const UNFIT_SHARE: f64 = 0.5;
/// The model fits again once the share is below this.
const FIT_SHARE: f64 = 0.2;

pub(super) enum FitChange {
    Lost,
    Regained,
}

#[derive(Default)]
pub(super) struct ModelDrift {
    /// The event time of the first window.
    since: Option<i64>,
    windows: u32,
    /// The share of the recent windows that were above the threshold.
    share_above: f64,
    is_unfit: bool,
}

impl ModelDrift {
    pub fn is_unfit(&self) -> bool {
        self.is_unfit
    }

    /// Takes the time of a window, and whether it was above the threshold.
    pub fn push(&mut self, time: i64, is_above: bool) -> Option<FitChange> {
        let since = *self.since.get_or_insert(time);
        self.windows = self.windows.saturating_add(1);
        let memory = f64::from(self.windows.min(HORIZON_WINDOWS));
        self.share_above += (f64::from(is_above) - self.share_above) / memory;

        let has_seen_enough =
            self.windows >= HORIZON_WINDOWS && time.saturating_sub(since) >= HORIZON_NS;
        if !self.is_unfit && has_seen_enough && self.share_above > UNFIT_SHARE {
            self.is_unfit = true;
            Some(FitChange::Lost)
        } else if self.is_unfit && self.share_above < FIT_SHARE {
            self.is_unfit = false;
            Some(FitChange::Regained)
        } else {
            None
        }
    }
}

#[derive(Default)]
pub(super) struct RateCheck {
    cadence: Cadence,
    rows_at_other_rate: u32,
}

impl RateCheck {
    /// Takes the time of a row, and warns once if the series has another rate than the model.
    pub fn push(&mut self, series: &SeriesKey, time: i64, model: &Header) {
        let Some(period) = model.window.period else { return };
        if self.rows_at_other_rate == OTHER_RATE_ROWS {
            return;
        }
        self.cadence.push(time);
        let trained = 1e9 / period as f64;
        let rate = self.cadence.steady_rate().unwrap_or(trained);
        let differs = (rate / trained).max(trained / rate) >= OTHER_RATE_FACTOR;
        self.rows_at_other_rate = if differs { self.rows_at_other_rate + 1 } else { 0 };
        if self.rows_at_other_rate == OTHER_RATE_ROWS {
            tracing::warn!(
                %series,
                model = model.id,
                "a model of windows cannot judge {} rows a second, since it was trained on {}: its findings are unreliable until it is trained at this rate",
                short_number(rate),
                short_number(trained)
            );
        }
    }
}
