//! How far a live input has read each writer, and what it hands to the detector.
//!
//! A writer numbers its samples, so a jump in the numbers shows that some are missing. The number 0
//! means that a sample has none.

use serde::{Deserialize, Serialize};
use tidewire_idl::{Sample, SampleInfo};

use crate::arrivals::{Delivery, Loss};

/// What a subscription delivers, in order.
pub(super) enum InputItem<'a> {
    Sample(&'a Sample, Delivery),
    Loss(Loss<'a>),
}

/// What became of the samples that a subscription has missed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MissedSamples {
    /// These were neither received nor read from the recording.
    pub lost: u64,
    /// These were read from the recording.
    pub recovered: u64,
}

/// The last delivered sample of a writer. It is saved, in the order of these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WriterCursor {
    /// The sample's sequence number, or 0 if that is unknown.
    pub sequence: u64,
    /// The sample's source time.
    pub time: i64,
    /// Samples up to this time were read from the recording.
    pub recorded_until: Option<i64>,
}

impl WriterCursor {
    /// The cursor of a writer that has not been seen.
    pub const UNKNOWN: Self = Self { sequence: 0, time: i64::MIN, recorded_until: None };

    /// The number of samples that are missing before this one. It is `None` if there is no gap, and
    /// 0 for a gap of unknown size.
    pub fn gap_before(&self, info: &SampleInfo) -> Option<u64> {
        let is_next = info.sequence == 0 || info.sequence == self.sequence.wrapping_add(1);
        if is_next || self.was_read_from_recording(info) {
            return None;
        }
        if self.sequence == 0 {
            return Some(0);
        }
        Some(info.sequence.saturating_sub(self.sequence).saturating_sub(1))
    }

    pub fn was_read_from_recording(&self, info: &SampleInfo) -> bool {
        self.recorded_until.is_some_and(|until| info.source_time <= until)
    }

    pub fn advance(&mut self, info: &SampleInfo) {
        self.time = info.source_time;
        if info.sequence != 0 {
            self.sequence = info.sequence;
        }
    }
}
