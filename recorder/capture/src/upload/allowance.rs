//! Decides which triggered snapshots are uploaded by themselves. The others are only announced, and
//! can be [requested](super::requests).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_text::duration::saturating_nanos;

use crate::snapshots::{LeftOut, ListedSnapshot};

const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// The limits on uploads that nobody has asked for.
#[derive(Clone, Copy, Debug, Default)]
pub struct UploadLimits {
    /// The payload bytes of a day of UTC.
    pub bytes_per_day: Option<u64>,
    /// After a snapshot was uploaded, those with the same cause are left out for this long.
    pub cool_down: Duration,
}

/// What was uploaded lately.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Allowance {
    /// In days since 1970.
    day: i64,
    bytes: u64,
    /// The end of the last uploaded snapshot of each cause.
    ends: BTreeMap<String, i64>,
}

impl Allowance {
    /// Books a snapshot of which `bytes` would be sent, or says why it is left out.
    pub fn book(
        &mut self,
        limits: UploadLimits,
        snapshot: &ListedSnapshot,
        bytes: u64,
        now_ns: i64,
    ) -> Result<(), LeftOut> {
        // A warning may come late and a clock may be set back, so the distance counts both ways.
        let cool_down_ns = saturating_nanos(limits.cool_down).unsigned_abs();
        self.ends.retain(|_, end_ns| end_ns.abs_diff(snapshot.trigger.time_ns) < cool_down_ns);
        if self.ends.contains_key(&snapshot.cause) {
            return Err(LeftOut::CoolDown);
        }

        let today = now_ns.div_euclid(NANOS_PER_DAY);
        if self.day != today {
            (self.day, self.bytes) = (today, 0);
        }
        if limits.bytes_per_day.is_some_and(|limit| self.bytes + bytes > limit) {
            return Err(LeftOut::Budget);
        }

        self.bytes += bytes;
        // A snapshot that somebody has asked for has no cause.
        if !snapshot.cause.is_empty() {
            self.ends.insert(snapshot.cause.clone(), snapshot.end_ns);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshots::{Snapshot, Trigger};

    #[test]
    fn each_cause_cools_down_and_each_day_has_its_bytes() {
        let limits = UploadLimits { bytes_per_day: Some(30), cool_down: Duration::from_nanos(100) };
        let mut allowance = Allowance::default();
        for (cause, time_ns, now_ns, expected) in [
            ("lidar", 1000, 0, Ok(())),
            ("lidar", 1090, 0, Err(LeftOut::CoolDown)),
            ("motor", 1090, 0, Ok(())),
            ("lidar", 1110, 0, Ok(())),
            ("wheel", 1120, 0, Err(LeftOut::Budget)),
            ("wheel", 1130, NANOS_PER_DAY, Ok(())),
        ] {
            let trigger = Trigger { topic: None, time_ns };
            let snapshot =
                ListedSnapshot { cause: cause.into(), ..Snapshot::new(time_ns, trigger).into() };
            assert_eq!(
                allowance.book(limits, &snapshot, 10, now_ns),
                expected,
                "{cause} {time_ns}"
            );
        }
    }
}
