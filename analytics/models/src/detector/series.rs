//! What a detector with a control chart remembers of one series between its windows.
//!
//! To score a series, the detector needs its *baseline*: what its values and their statistics
//! usually are. A series that training has seen starts with the trained baseline, and a start-up
//! check tests whether that still holds. Any other series is *calibrated* on its first windows.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_stream::Window;

use crate::Normaliser;
use crate::chart::{Base, Track};

/// The start-up check takes both this many windows and this time: a transient is no change.
const STARTUP_WINDOWS: usize = 8;
const STARTUP_NS: i64 = 3_000_000_000;

#[derive(Debug)]
pub(crate) enum SeriesState {
    /// These windows are collected for a baseline.
    Calibrating(Vec<Window>),
    Known {
        normaliser: Arc<Normaliser>,
        base: Arc<Base>,
        /// The chart's moving averages.
        track: Track,
        /// `None` once the check is passed, or if the baseline is not from training.
        startup: Option<StartupCheck>,
    },
}

/// What a detector has learned about a series since training, as its saved state holds it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Baseline(Normaliser, Base, Track);

impl Baseline {
    pub(crate) fn fields(&self) -> usize {
        let Self(normaliser, ..) = self;
        normaliser.fields.len()
    }
}

impl SeriesState {
    pub(super) fn known(normaliser: Normaliser, base: Base, startup: Option<StartupCheck>) -> Self {
        Self::Known {
            normaliser: normaliser.into(),
            base: base.into(),
            track: Track::default(),
            startup,
        }
    }

    /// `None` until the series is calibrated and has passed its start-up check.
    pub(crate) fn baseline(&self) -> Option<Baseline> {
        let Self::Known { normaliser, base, track, startup: None } = self else { return None };
        Some(Baseline(Normaliser::clone(normaliser), Base::clone(base), track.clone()))
    }
}

impl From<Baseline> for SeriesState {
    fn from(Baseline(normaliser, base, track): Baseline) -> Self {
        Self::Known { normaliser: normaliser.into(), base: base.into(), track, startup: None }
    }
}

/// The first windows of a series known from training. If hardly any matches the baseline, the
/// machine was remounted or runs at another speed, and the series is recalibrated.
#[derive(Debug, Default)]
pub(crate) struct StartupCheck {
    first_window_end: Option<i64>,
    windows: usize,
    anomalous_windows: usize,
}

pub(super) enum StartupVerdict {
    Undecided,
    AsTrained,
    /// At least three quarters of the windows were anomalous.
    Changed,
}

impl StartupCheck {
    /// Takes the next window, which ends at the time `end`.
    pub(super) fn push(&mut self, end: i64, is_anomalous: bool) -> StartupVerdict {
        let begun = *self.first_window_end.get_or_insert(end);
        self.windows += 1;
        self.anomalous_windows += usize::from(is_anomalous);

        if self.windows < STARTUP_WINDOWS || end.saturating_sub(begun) < STARTUP_NS {
            StartupVerdict::Undecided
        } else if 4 * self.anomalous_windows >= 3 * self.windows {
            StartupVerdict::Changed
        } else {
            StartupVerdict::AsTrained
        }
    }
}
