//! A QoS under construction: it starts from the defaults, the settings of a profile's bases and of
//! the profile itself overwrite it field by field, and [`QosDraft::finish`] gives the result.

use crate::error::Problem;
use crate::policy::{History, Reliability};
use crate::security::SecurityProperty;
use crate::xml::property::ParticipantProperties;
use crate::{Duration, Qos};

/// Values that only one variant of a policy can carry are kept beside the [`Qos`], so that a base's
/// depth survives an intermediate KEEP_ALL, and its blocking time a BEST_EFFORT.
pub(crate) struct QosDraft {
    pub(super) qos: Qos,
    pub(super) max_blocking_time: Duration,
    pub(super) depth: u32,
    /// The depth of the durability service's history.
    pub(super) service_depth: u32,
    pub(super) properties: ParticipantProperties,
}

impl QosDraft {
    pub(crate) fn new(qos: Qos) -> Self {
        let max_blocking_time = match qos.reliability {
            Reliability::Reliable { max_blocking_time } => max_blocking_time,
            Reliability::BestEffort => Reliability::DEFAULT_MAX_BLOCKING_TIME,
        };
        let depth = qos.history.depth().unwrap_or(1);
        let service_depth = qos.durability_service.history.depth().unwrap_or(1);
        Self {
            qos,
            max_blocking_time,
            depth,
            service_depth,
            properties: ParticipantProperties::default(),
        }
    }

    /// The participant's properties of DDS Security, or the problems with unsupported ones.
    pub(crate) fn into_properties(self) -> Result<Vec<SecurityProperty>, Vec<Problem>> {
        let ParticipantProperties { supported, refused } = self.properties;
        if refused.is_empty() { Ok(supported) } else { Err(refused) }
    }

    /// Puts the values that were kept apart into the variants that can carry them.
    pub(crate) fn finish(mut self) -> Qos {
        if let Reliability::Reliable { max_blocking_time } = &mut self.qos.reliability {
            *max_blocking_time = self.max_blocking_time;
        }
        if let History::KeepLast(depth) = &mut self.qos.history {
            *depth = self.depth;
        }
        if let History::KeepLast(depth) = &mut self.qos.durability_service.history {
            *depth = self.service_depth;
        }
        self.qos
    }
}
