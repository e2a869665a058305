//! Requests for a *rebirth*, at which a Sparkplug edge node declares all its metrics again with
//! their present values. That interrupts its data for every host, so requests must be rare.

use std::time::{Duration, Instant};

use prost::Message;
use tidewire_text::duration::Backoff;

use super::proto::{Metric, Payload, Value, datatype};
use crate::Precision;

const HOUR: Duration = Duration::from_secs(3600);

/// Values are lost until the birth comes, so these requests begin quickly and never end.
const UNREADABLE_BACKOFF: Backoff = Backoff { initial: Duration::from_secs(5), max: HOUR };

/// New values are still readable, so these requests can wait longer.
const MISSED_BACKOFF: Backoff = Backoff { initial: Duration::from_secs(60), max: HOUR };

/// Gaps that outlast so many births have another cause, such as access rights that hide a device.
const MAX_REQUESTS_FOR_MISSED: u32 = 3;

/// After this long without a reason to ask, earlier requests are forgotten.
const RECOVERY_TIME: Duration = HOUR;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RebirthReason {
    /// Metrics cannot be read without a birth.
    Unreadable,
    /// All is readable, but a change may have been missed.
    Missed,
}

/// The requests to one edge node.
#[derive(Default)]
pub(super) struct RebirthSchedule {
    /// The number of requests since the node last recovered.
    requests: u32,
    requested_at: Option<Instant>,
    /// When there last was a reason to ask, whether or not a request followed.
    needed_at: Option<Instant>,
}

impl RebirthSchedule {
    /// Notes a reason to ask, and returns whether to do so now. The request then counts as sent.
    pub fn try_request(&mut self, reason: RebirthReason, now: Instant) -> bool {
        if self.needed_at.is_some_and(|needed_at| now - needed_at >= RECOVERY_TIME) {
            *self = Self::default();
        }
        self.needed_at = Some(now);

        let backoff = match reason {
            RebirthReason::Unreadable => UNREADABLE_BACKOFF,
            RebirthReason::Missed if self.requests >= MAX_REQUESTS_FOR_MISSED => return false,
            RebirthReason::Missed => MISSED_BACKOFF,
        };
        if self
            .requested_at
            .is_some_and(|requested_at| now - requested_at < backoff.delay(self.requests - 1))
        {
            return false;
        }

        self.requests += 1;
        self.requested_at = Some(now);
        true
    }
}

/// Encodes the command that asks for a rebirth. `now` is in ns since the Unix epoch.
pub(super) fn encode_request(now: i64) -> Vec<u8> {
    let timestamp = u64::try_from(now / Precision::Ms.nanos()).ok();
    let metric = Metric {
        name: Some("Node Control/Rebirth".into()),
        timestamp,
        datatype: datatype::BOOLEAN,
        value: Some(Value::Boolean(true)),
        ..Metric::default()
    };
    Payload { timestamp, metrics: vec![metric], ..Payload::default() }.encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a node is asked that gives a reason in each of `seconds`.
    fn requests(reason: RebirthReason, seconds: impl Iterator<Item = u64>) -> Vec<u64> {
        let start = Instant::now();
        let mut schedule = RebirthSchedule::default();
        seconds
            .filter(|second| schedule.try_request(reason, start + Duration::from_secs(*second)))
            .collect()
    }

    #[test]
    fn requests_back_off() {
        assert_eq!(requests(RebirthReason::Unreadable, 0..200), [0, 5, 15, 35, 75, 155]);
    }

    #[test]
    fn lasting_gaps_end_the_requests_until_the_node_has_recovered() {
        let seconds = (0..20_000).chain([30_000]);
        assert_eq!(requests(RebirthReason::Missed, seconds), [0, 60, 180, 30_000]);
    }
}
