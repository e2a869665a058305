//! Silences, and the notifications that they hold back.
//!
//! A silenced alert is evaluated as usual, but its *changes*, that it fires or ends, are withheld.
//! When the silence ends, receivers are told only if the alert's state is not the one they know.

use std::collections::BTreeMap;

use crate::alert::{Labels, has_label};
use crate::notification::Notification;

/// Keeps the alerts that match it from being sent, for a time.
#[derive(Clone, Debug, PartialEq)]
pub struct Silence {
    /// An alert matches if it has all of these. `alertname` also matches the alerts about that
    /// rule.
    pub labels: Labels,
    /// The silence ends at this time, in ns since the Unix epoch.
    pub until: i64,
}

impl Silence {
    fn matches(&self, labels: &Labels) -> bool {
        self.labels.iter().all(|(name, value)| has_label(labels, name, value))
    }
}

#[derive(Debug, Default)]
pub(crate) struct Silencer {
    pub silences: Vec<Silence>,
    /// The changes that receivers have not been told. They are due when their silence ends.
    withheld: BTreeMap<Labels, Notification>,
}

impl Silencer {
    pub fn restore(&mut self, withheld: Vec<Notification>) {
        self.withheld =
            withheld.into_iter().map(|change| (change.labels.clone(), change)).collect();
    }

    pub fn is_withheld(&self, labels: &Labels) -> bool {
        self.withheld.contains_key(labels)
    }

    pub fn withheld(&self) -> Vec<Notification> {
        self.withheld.values().cloned().collect()
    }

    pub fn is_silenced(&self, labels: &Labels, now: i64) -> bool {
        is_silenced(&self.silences, labels, now)
    }

    /// Takes new changes, and returns those to send now: first the withheld ones whose silence has
    /// ended, then the new ones that are not silenced.
    pub fn pass(&mut self, changes: &[Notification], now: i64) -> Vec<Notification> {
        let released =
            self.withheld.extract_if(.., |labels, _| !is_silenced(&self.silences, labels, now));
        let mut due: Vec<Notification> = released.map(|(_, change)| change).collect();

        for change in changes {
            if !self.is_silenced(&change.labels, now) {
                due.push(change.clone());
                continue;
            }
            // Two changes of one alert cancel out: it is again as receivers know it.
            if self.withheld.remove(&change.labels).is_none() {
                self.withheld.insert(change.labels.clone(), change.clone());
            }
        }
        due
    }
}

fn is_silenced(silences: &[Silence], labels: &Labels, now: i64) -> bool {
    silences.iter().any(|silence| now < silence.until && silence.matches(labels))
}
