//! The life cycle of alerts: pending, firing, resolved.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::alert::{Alert, Labels};
use crate::find::Finding;
use crate::notification::Notification;

/// The source of an alert: a rule, its failure, or its series that have stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub rule: String,
    /// The alert reports that the rule cannot be evaluated.
    pub failure: bool,
    /// The alert reports that a series has stopped.
    #[serde(default)]
    pub no_data: bool,
}

impl Origin {
    pub fn of(rule: &str) -> Self {
        Self { rule: rule.to_owned(), failure: false, no_data: false }
    }
}

/// Prometheus's `for` and `keep_firing_for`, in ns.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Timing {
    pub pending_for: i64,
    pub keep: i64,
}

/// All alerts that are pending or firing, by their labels.
#[derive(Debug, Default)]
pub(crate) struct ActiveAlerts {
    entries: BTreeMap<Labels, Entry>,
    /// Incremented whenever something changes that should survive a restart.
    pub changes: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    origin: Origin,
    /// When its condition was first met.
    since: i64,
    /// When it was last met.
    seen: i64,
    fired: Option<i64>,
    #[serde(skip)]
    met: bool,
    finding: Finding,
}

impl Entry {
    fn alert(&self, starts: i64, ends: Option<i64>) -> Notification {
        let Finding { labels, annotations, values, place, .. } = self.finding.clone();
        Notification {
            alert: Alert { labels, annotations, values, starts, ends },
            place,
            withdrawn: None,
        }
    }
}

impl ActiveAlerts {
    /// Applies all findings of one origin at `now`. Alerts that fire or resolve go into `out`.
    pub fn step(
        &mut self,
        origin: &Origin,
        timing: Timing,
        findings: Vec<Finding>,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        let Self { entries, changes } = self;
        for finding in findings {
            let entry = entries.entry(finding.labels.clone()).or_insert_with(|| {
                *changes += 1;
                Entry {
                    origin: origin.clone(),
                    since: now,
                    seen: now,
                    fired: None,
                    met: true,
                    finding: Finding::default(),
                }
            });
            (entry.finding, entry.seen, entry.met) = (finding, now, true);
            if entry.fired.is_none() && now.saturating_sub(entry.since) >= timing.pending_for {
                entry.fired = Some(now);
                *changes += 1;
                out.push(entry.alert(now, None));
            }
        }
        entries.retain(|_, entry| {
            if entry.origin != *origin || std::mem::take(&mut entry.met) {
                return true;
            }
            if entry.fired.is_some() && now.saturating_sub(entry.seen) < timing.keep {
                return true;
            }
            out.extend(entry.fired.map(|fired| entry.alert(fired, Some(now))));
            *changes += 1;
            false
        });
    }

    pub fn firing(&self) -> impl Iterator<Item = Notification> {
        self.entries.values().filter_map(|entry| Some(entry.alert(entry.fired?, None)))
    }

    /// Each starts when its condition was first met.
    pub fn pending(&self) -> impl Iterator<Item = Notification> {
        self.entries
            .values()
            .filter(|entry| entry.fired.is_none())
            .map(|entry| entry.alert(entry.since, None))
    }

    /// The latest findings of an origin's firing alerts.
    pub fn firing_of(&self, origin: &Origin) -> impl Iterator<Item = &Finding> {
        self.entries
            .values()
            .filter(move |entry| entry.origin == *origin && entry.fired.is_some())
            .map(|entry| &entry.finding)
    }

    /// Ends alerts whose condition can no longer be known. `reason` is a sentence for those who were notified.
    pub fn withdraw(
        &mut self,
        is_meant: impl Fn(&Origin, &Finding) -> bool,
        reason: &str,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        for (_, entry) in
            self.entries.extract_if(.., |_, entry| is_meant(&entry.origin, &entry.finding))
        {
            self.changes += 1;
            let ended = entry.fired.map(|fired| entry.alert(fired, Some(now)));
            out.extend(
                ended.map(|ended| Notification { withdrawn: Some(reason.to_owned()), ..ended }),
            );
        }
    }

    /// The numbers of pending and of firing alerts.
    pub fn counts(&self) -> (usize, usize) {
        let firing = self.entries.values().filter(|entry| entry.fired.is_some()).count();
        (self.entries.len() - firing, firing)
    }

    /// A snapshot for [`ActiveAlerts::restore`].
    pub fn entries(&self) -> Vec<Entry> {
        self.entries.values().cloned().collect()
    }

    /// Resumes from a snapshot. Alerts of rules that no longer exist are withdrawn.
    pub fn restore(
        &mut self,
        entries: Vec<Entry>,
        is_known: impl Fn(&str) -> bool,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        self.entries.extend(entries.into_iter().map(|entry| (entry.finding.labels.clone(), entry)));
        self.withdraw(|origin, _| !is_known(&origin.rule), "Its rule was removed.", now, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hot(point: &str) -> Finding {
        Finding { labels: Labels::from([("point".into(), point.into())]), ..Finding::default() }
    }

    /// A rule whose notifications are formatted as `firing p1 @ 3`.
    struct Rule(ActiveAlerts, Timing);

    impl Rule {
        fn step(&mut self, now: i64, points: &[&str]) -> Vec<String> {
            let origin = Origin::of("hot");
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
        let mut rule = Rule(ActiveAlerts::default(), Timing { pending_for: 30, keep: 0 });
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
        let mut rule = Rule(ActiveAlerts::default(), Timing { pending_for: 0, keep: 10 });
        assert_eq!(rule.step(5, &["p1"]), ["firing p1 @ 5"]);
        assert!(rule.step(5, &[]).is_empty() && rule.step(14, &[]).is_empty());
        assert!(rule.step(14, &["p1"]).is_empty() && rule.step(23, &[]).is_empty());
        assert_eq!(rule.step(24, &[]), ["resolved p1 @ 5"]);
    }

    #[test]
    fn alerts_are_restored_after_a_restart() {
        let mut rule = Rule(ActiveAlerts::default(), Timing { pending_for: 10, keep: 0 });
        rule.step(0, &["p1"]);
        rule.step(10, &["p1", "p2"]);
        let saved = serde_json::to_string(&rule.0.entries()).unwrap();
        let (mut out, mut next) = (Vec::new(), Rule(ActiveAlerts::default(), rule.1));
        next.0.restore(serde_json::from_str(&saved).unwrap(), |_| true, 15, &mut out);
        assert!(out.is_empty());
        assert_eq!(next.step(20, &["p1", "p2"]), ["firing p2 @ 20"]);
        let mut other = ActiveAlerts::default();
        other.restore(serde_json::from_str(&saved).unwrap(), |_| false, 15, &mut out);
        assert_eq!((out.len(), out[0].ends, other.counts()), (1, Some(15), (0, 0)));
    }
}
