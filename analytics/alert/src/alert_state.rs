//! The life cycle of alerts: pending, firing, resolved.
//!
//! Each evaluation of a rule gives *findings*, one for each set of labels that meets its condition.
//! A new finding starts a *pending* alert, which *fires* once it has been found for long enough,
//! and is *resolved* when it is no longer found. An alert is *withdrawn* if it ends for another
//! reason, such as the removal of its rule. Times are in ns since the Unix epoch.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry::{Occupied, Vacant};

use serde::{Deserialize, Serialize};

use crate::alert::{Alert, Labels};
use crate::find::Finding;
use crate::notification::Notification;

/// The source of an alert: a rule, its failure, or its series that have stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AlertOrigin {
    pub rule: String,
    /// The alert reports that the rule cannot be evaluated.
    pub failure: bool,
    /// The alert reports that a series has stopped.
    #[serde(default)]
    pub no_data: bool,
}

impl AlertOrigin {
    /// The origin of a rule's own alerts.
    pub fn of(rule: &str) -> Self {
        Self { rule: rule.to_owned(), failure: false, no_data: false }
    }
}

/// Prometheus's `for` and `keep_firing_for`, in ns.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AlertTiming {
    pub pending_for: i64,
    pub keep_firing_for: i64,
}

/// All alerts that are pending or firing, by their labels.
#[derive(Debug, Default)]
pub(crate) struct ActiveAlerts {
    entries: BTreeMap<Labels, ActiveAlert>,
    /// This is incremented whenever something changes that should survive a restart.
    pub changes: u64,
}

/// An alert that is pending or firing. The state file holds it under these field names.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct ActiveAlert {
    origin: AlertOrigin,
    /// When its condition was first met.
    since: i64,
    /// When it was last met.
    seen: i64,
    /// When it began to fire. `None` while it is pending.
    fired: Option<i64>,
    /// When receivers were last reminded of it.
    #[serde(default)]
    reminded: Option<i64>,
    /// Why it is no longer found, if that is no sign of recovery.
    #[serde(default)]
    lost_because: Option<String>,
    /// Within [`ActiveAlerts::step`], this marks the entries that the evaluation has found.
    #[serde(skip)]
    met: bool,
    /// The latest finding.
    finding: Finding,
}

impl ActiveAlert {
    fn notification(&self, starts: i64, ends: Option<i64>) -> Notification {
        let Finding { labels, annotations, values, place, .. } = self.finding.clone();
        Notification {
            alert: Alert { labels, annotations, values, starts, ends },
            place,
            withdrawn: ends.and_then(|_| self.lost_because.clone()),
            is_reminder: false,
        }
    }
}

impl ActiveAlerts {
    /// Applies all findings of one origin at `now`. Alerts that fire or resolve go into `out`.
    pub fn step(
        &mut self,
        origin: &AlertOrigin,
        timing: AlertTiming,
        findings: Vec<Finding>,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        for finding in findings {
            self.mark_met(origin, timing, finding, now, out);
        }
        self.end_unmet(origin, timing, now, out);
    }

    /// Starts or renews the alert of a finding, and fires it if it has been pending for long
    /// enough.
    fn mark_met(
        &mut self,
        origin: &AlertOrigin,
        timing: AlertTiming,
        finding: Finding,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        let entry = match self.entries.entry(finding.labels.clone()) {
            Occupied(slot) => {
                let entry = slot.into_mut();
                entry.finding = finding;
                entry.seen = now;
                entry.lost_because = None;
                entry.met = true;
                entry
            }
            Vacant(slot) => {
                self.changes += 1;
                slot.insert(ActiveAlert {
                    origin: origin.clone(),
                    since: now,
                    seen: now,
                    fired: None,
                    reminded: None,
                    lost_because: None,
                    met: true,
                    finding,
                })
            }
        };

        if entry.fired.is_none() && now.saturating_sub(entry.since) >= timing.pending_for {
            entry.fired = Some(now);
            self.changes += 1;
            out.push(entry.notification(now, None));
        }
    }

    /// Ends the origin's alerts that are not marked as met, and clears the marks of the others.
    fn end_unmet(
        &mut self,
        origin: &AlertOrigin,
        timing: AlertTiming,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        self.entries.retain(|_, entry| {
            if entry.origin != *origin {
                return true;
            }
            if entry.met {
                entry.met = false;
                return true;
            }

            // A pending alert ends at once, and no receiver has heard of it.
            if let Some(fired) = entry.fired {
                if now.saturating_sub(entry.seen) < timing.keep_firing_for {
                    return true;
                }
                out.push(entry.notification(fired, Some(now)));
            }
            self.changes += 1;
            false
        });
    }

    pub fn firing(&self) -> impl Iterator<Item = Notification> {
        self.entries.values().filter_map(|entry| Some(entry.notification(entry.fired?, None)))
    }

    pub fn contains(&self, labels: &Labels) -> bool {
        self.entries.contains_key(labels)
    }

    pub fn is_firing(&self, labels: &Labels) -> bool {
        self.entries.get(labels).is_some_and(|entry| entry.fired.is_some())
    }

    /// The firing alerts of a rule that receivers have not heard of for `interval`.
    pub fn remind(&mut self, rule: &str, interval: i64, now: i64) -> Vec<Notification> {
        let mut reminders = Vec::new();
        for entry in self.entries.values_mut().filter(|entry| entry.origin.rule == rule) {
            let Some(fired) = entry.fired else { continue };
            // The clock may have been set back.
            if now.saturating_sub(entry.reminded.unwrap_or(fired)).abs() >= interval {
                entry.reminded = Some(now);
                self.changes += 1;
                reminders
                    .push(Notification { is_reminder: true, ..entry.notification(fired, None) });
            }
        }
        reminders
    }

    /// Makes an alert end as withdrawn for this reason, unless it is found again in time.
    pub fn mark_lost(&mut self, labels: &Labels, reason: &str) {
        if let Some(entry) = self.entries.get_mut(labels) {
            entry.lost_because = Some(reason.to_owned());
        }
    }

    /// The pending alerts. Each starts when its condition was first met.
    pub fn pending(&self) -> impl Iterator<Item = Notification> {
        self.entries
            .values()
            .filter(|entry| entry.fired.is_none())
            .map(|entry| entry.notification(entry.since, None))
    }

    /// The latest findings of an origin's firing alerts.
    pub fn firing_of(&self, origin: &AlertOrigin) -> impl Iterator<Item = &Finding> {
        self.entries
            .values()
            .filter(move |entry| entry.origin == *origin && entry.fired.is_some())
            .map(|entry| &entry.finding)
    }

    /// Ends alerts whose condition can no longer be known. `reason` is a sentence for those who
    /// were notified.
    pub fn withdraw(
        &mut self,
        should_end: impl Fn(&AlertOrigin, &Finding) -> bool,
        reason: &str,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        let withdrawn =
            self.entries.extract_if(.., |_, entry| should_end(&entry.origin, &entry.finding));
        for (_, entry) in withdrawn {
            self.changes += 1;
            if let Some(fired) = entry.fired {
                let ended = entry.notification(fired, Some(now));
                out.push(Notification { withdrawn: Some(reason.to_owned()), ..ended });
            }
        }
    }

    /// The numbers of pending and of firing alerts.
    pub fn counts(&self) -> (usize, usize) {
        let firing = self.entries.values().filter(|entry| entry.fired.is_some()).count();
        (self.entries.len() - firing, firing)
    }

    /// A snapshot for [`ActiveAlerts::restore`].
    pub fn entries(&self) -> Vec<ActiveAlert> {
        self.entries.values().cloned().collect()
    }

    /// Replaces all alerts by those of a snapshot.
    pub fn restore(&mut self, entries: Vec<ActiveAlert>, now: i64) {
        // A snapshot is not renewed for each evaluation, so its alerts may have been found until now.
        let renewed = entries.into_iter().map(|entry| ActiveAlert { seen: now, ..entry });
        self.entries = renewed.map(|entry| (entry.finding.labels.clone(), entry)).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hot(point: &str) -> Finding {
        Finding { labels: Labels::from([("point".into(), point.into())]), ..Finding::default() }
    }

    /// A rule whose notifications are formatted as `firing p1 @ 3`.
    struct Rule(ActiveAlerts, AlertTiming);

    impl Rule {
        fn step(&mut self, now: i64, points: &[&str]) -> Vec<String> {
            let origin = AlertOrigin::of("hot");
            let (findings, mut out) = (points.iter().map(|point| hot(point)).collect(), Vec::new());
            self.0.step(&origin, self.1, findings, now, &mut out);
            let describe = |alert: &Notification| {
                format!("{} {} @ {}", alert.state(), alert.labels["point"], alert.starts)
            };
            out.iter().map(describe).collect()
        }
    }

    #[test]
    fn an_alert_is_pending_then_firing_then_resolved() {
        let mut rule =
            Rule(ActiveAlerts::default(), AlertTiming { pending_for: 30, keep_firing_for: 0 });
        assert!(rule.step(0, &["p1"]).is_empty());
        assert_eq!(rule.0.counts(), (1, 0));
        assert!(rule.step(29, &["p1", "p2"]).is_empty());
        assert_eq!(rule.step(30, &["p1", "p2"]), ["firing p1 @ 30"]);
        assert!(rule.step(40, &["p1", "p2"]).is_empty(), "it is notified once");
        // A flicker is no alert.
        assert!(rule.step(50, &["p1"]).is_empty());
        assert!(rule.step(60, &["p1", "p2"]).is_empty());
        assert_eq!(rule.0.counts(), (1, 1));
        assert_eq!(rule.step(70, &[]), ["resolved p1 @ 30"]);
        assert_eq!(rule.0.counts(), (0, 0));
    }

    #[test]
    fn an_alert_may_fire_for_longer_than_its_condition_holds() {
        let mut rule =
            Rule(ActiveAlerts::default(), AlertTiming { pending_for: 0, keep_firing_for: 10 });
        assert_eq!(rule.step(5, &["p1"]), ["firing p1 @ 5"]);
        assert!(rule.step(5, &[]).is_empty() && rule.step(14, &[]).is_empty());
        assert!(rule.step(14, &["p1"]).is_empty() && rule.step(23, &[]).is_empty());
        assert_eq!(rule.step(24, &[]), ["resolved p1 @ 5"]);
    }

    #[test]
    fn alerts_are_restored_after_a_restart() {
        let mut rule =
            Rule(ActiveAlerts::default(), AlertTiming { pending_for: 10, keep_firing_for: 0 });
        rule.step(0, &["p1"]);
        rule.step(10, &["p1", "p2"]);
        let saved = serde_json::to_string(&rule.0.entries()).unwrap();
        let mut next = Rule(ActiveAlerts::default(), AlertTiming { keep_firing_for: 10, ..rule.1 });
        next.0.restore(serde_json::from_str(&saved).unwrap(), 25);
        assert_eq!(next.step(30, &["p2"]), ["firing p2 @ 30"]);
        assert_eq!(next.step(35, &["p2"]), ["resolved p1 @ 10"]);
    }

    #[test]
    fn a_reminder_is_due_at_each_interval_while_an_alert_fires() {
        let mut rule = Rule(ActiveAlerts::default(), AlertTiming::default());
        rule.step(5, &["p1"]);
        let counts = [14, 15, 24, 25].map(|now| rule.0.remind("hot", 10, now).len());
        assert_eq!(counts, [0, 1, 0, 1]);
        assert!(rule.0.remind("other", 10, 99).is_empty());
    }
}
