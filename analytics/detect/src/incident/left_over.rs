//! The last incident of each machine from before a restart, until the machine has been seen again.
//!
//! The saved state may be older than a fault, which then seems to begin with the restart. And a
//! fault may have ended meanwhile, which nobody has been told.

use tidewire_types::event::Anomaly;

use super::Incident;

/// A fault that is still there shows within this event time after the restart.
const RESUME_NS: i64 = 10_000_000_000;

#[derive(Debug)]
pub(super) struct LeftOver {
    /// As it was saved. Only a crash leaves it ongoing.
    pub incident: Incident,
    /// The event time of its topic when that was first known, which may be that of the saved state.
    first_time: Option<i64>,
    /// The event time at which new rows had come.
    resumed_ns: Option<i64>,
}

impl LeftOver {
    /// The last incident of each machine. `history` has the oldest first.
    pub fn among<'a>(history: impl DoubleEndedIterator<Item = &'a Incident>) -> Vec<Self> {
        let mut machines = std::collections::HashSet::new();
        let latest = history.rev().filter(|incident| machines.insert(incident.machine()));
        latest
            .map(|incident| Self { incident: incident.clone(), first_time: None, resumed_ns: None })
            .collect()
    }

    /// Takes the event time of a topic at a collection point. Returns whether its rows have come for
    /// so long that the fault would have shown.
    pub fn advance(&mut self, newest: impl Fn(&str, &str) -> i64) -> bool {
        let Some(field) = self.incident.fields.first() else { return true };
        let now = newest(&field.topic, &self.incident.point);
        // These stand for a topic without rows, and one without writers.
        if now == i64::MIN || now == i64::MAX {
            return false;
        }
        if *self.first_time.get_or_insert(now) == now {
            return false;
        }
        now.saturating_sub(*self.resumed_ns.get_or_insert(now)) >= RESUME_NS
    }

    /// Whether an anomaly goes on with this incident, which a crash has interrupted.
    pub fn is_continued_by(&self, anomaly: &Anomaly) -> bool {
        let mut fields = self.incident.fields.iter().filter(|field| field.topic == anomaly.topic);
        self.incident.ongoing && fields.any(|field| anomaly.fields.first() == Some(&field.name))
    }
}
