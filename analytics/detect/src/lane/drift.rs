//! Notices when a model of windows no longer fits a series: most of its windows have been above the
//! threshold for a long time. The machine has then probably changed, and is not at fault.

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
