use crate::error::Problem;
use crate::policy::*;
use crate::xml::property::Properties;
use crate::{Duration, Qos};

/// A QoS under construction. Values that only one enum variant of [`Qos`] can carry are stored
/// separately, so that a base's depth survives an intermediate KEEP_ALL.
pub(crate) struct Draft {
    pub(super) qos: Qos,
    pub(super) max_blocking_time: Duration,
    pub(super) depth: u32,
    pub(super) service_depth: u32,
    properties: Properties,
}

impl Draft {
    pub(crate) fn new(qos: Qos) -> Self {
        let max_blocking_time = match qos.reliability {
            Reliability::Reliable { max_blocking_time } => max_blocking_time,
            Reliability::BestEffort => Reliability::DEFAULT_MAX_BLOCKING_TIME,
        };
        let depth = qos.history.depth().unwrap_or(1);
        let service_depth = qos.durability_service.history.depth().unwrap_or(1);
        Self { qos, max_blocking_time, depth, service_depth, properties: Properties::default() }
    }

    /// A participant's by name, or why it cannot have them.
    pub(crate) fn into_properties(self) -> Result<Vec<(String, String)>, Vec<Problem>> {
        let Properties { known, refused } = self.properties;
        if refused.is_empty() { Ok(known) } else { Err(refused) }
    }

    /// Inherited properties stay unless they are set again.
    pub(super) fn put_properties(&mut self, new: &Properties) {
        let Properties { known, refused } = &mut self.properties;
        known.retain(|(old, _)| new.known.iter().all(|(name, _)| name != old));
        known.extend_from_slice(&new.known);
        refused.extend_from_slice(&new.refused);
    }

    pub(crate) fn finish(mut self) -> Qos {
        if self.qos.reliability.is_reliable() {
            self.qos.reliability =
                Reliability::Reliable { max_blocking_time: self.max_blocking_time };
        }
        for (history, depth) in [
            (&mut self.qos.history, self.depth),
            (&mut self.qos.durability_service.history, self.service_depth),
        ] {
            if *history != History::KeepAll {
                *history = History::KeepLast(depth);
            }
        }
        self.qos
    }
}
