//! The outbox for Prometheus's Alertmanager: it decides what a sender thread posts next.
//!
//! Like Prometheus, it resends firing alerts periodically and sends resolved ones once. It
//! therefore keeps only the latest state of each alert, and not a queue of changes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::sender::Outbox;
use crate::alert::{Alert, Labels};
use crate::find::label_name;
use crate::notification::Notification;

/// API v2, which Alertmanager has since 0.16.
pub(super) const PATH: &str = "/api/v2/alerts";

const RESEND_INTERVAL: Duration = Duration::from_secs(60);

/// Alertmanager resolves an alert that has not been resent for this long.
const RESOLVE_TIMEOUT_NS: i64 = 4 * 60 * 1_000_000_000;

const MAX_BATCH_ALERTS: usize = 64;

#[derive(Default)]
pub(super) struct ResendQueue {
    dashboard: String,
    alerts: BTreeMap<Labels, ScheduledAlert>,
    /// The alerts of the request that is on its way.
    in_flight: Vec<SentAlert>,
    dropped: u64,
    /// This is set after a rejection. Before version 0.27, Alertmanager takes only *classic* names
    /// of annotations, which have letters, digits and `_`.
    needs_classic_names: bool,
}

struct ScheduledAlert {
    alert: Notification,
    /// When it is sent next; `None` means now.
    next: Option<Instant>,
}

impl ScheduledAlert {
    fn due_now(alert: &Notification) -> Self {
        Self { alert: alert.clone(), next: None }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.next.is_none_or(|next| next <= now)
    }
}

struct SentAlert {
    labels: Labels,
    was_firing: bool,
}

impl ResendQueue {
    pub fn new(dashboard: &str) -> Self {
        Self { dashboard: dashboard.to_owned(), ..Self::default() }
    }

    /// Queues alerts that started firing or were resolved.
    pub fn notify(&mut self, changed: &[Notification]) {
        for alert in changed {
            self.alerts.insert(alert.labels.clone(), ScheduledAlert::due_now(alert));
        }
    }

    /// Updates the annotations and values of firing alerts, without sending known ones any sooner.
    pub fn refresh(&mut self, firing: &[Notification]) {
        for alert in firing {
            let scheduled = self
                .alerts
                .entry(alert.labels.clone())
                .or_insert_with(|| ScheduledAlert::due_now(alert));
            scheduled.alert.clone_from(alert);
        }
    }

    /// Stops resending the firing alerts, which is another recorder's task now.
    pub fn forget_firing(&mut self) {
        self.alerts.retain(|_, scheduled| !scheduled.alert.fires());
    }

    fn encode(&self, alert: &Notification, until: i64) -> Value {
        let chart_url = alert.chart_url(&self.dashboard);
        if self.needs_classic_names {
            with_classic_names(alert).to_alertmanager(until, &chart_url)
        } else {
            alert.to_alertmanager(until, &chart_url)
        }
    }

    fn has_only_classic_names(&self, sent: &[SentAlert]) -> bool {
        sent.iter()
            .filter_map(|sent| self.alerts.get(&sent.labels))
            .flat_map(|scheduled| scheduled.alert.annotations.keys())
            .all(|name| classic_name(name) == *name)
    }
}

/// `runbook-url` becomes `runbook_url`.
fn classic_name(name: &str) -> String {
    if name.is_empty() { "_".to_owned() } else { label_name(name) }
}

fn with_classic_names(alert: &Alert) -> Alert {
    let annotations =
        alert.annotations.iter().map(|(name, text)| (classic_name(name), text.clone()));
    Alert { annotations: annotations.collect(), ..alert.clone() }
}

impl Outbox for ResendQueue {
    fn next(&mut self, now: Instant) -> Option<Vec<u8>> {
        let until = tidewire_bus::now_ns().saturating_add(RESOLVE_TIMEOUT_NS);
        let due = self.alerts.iter().filter(|(_, scheduled)| scheduled.is_due(now));

        self.in_flight.clear();
        let mut body = Vec::new();
        for (labels, ScheduledAlert { alert, .. }) in due.take(MAX_BATCH_ALERTS) {
            body.push(self.encode(alert, until));
            self.in_flight.push(SentAlert { labels: labels.clone(), was_firing: alert.fires() });
        }
        (!body.is_empty()).then(|| Value::Array(body).to_string().into_bytes())
    }

    fn next_due(&self) -> Option<Instant> {
        self.alerts.values().filter_map(|scheduled| scheduled.next).min()
    }

    fn acknowledge(&mut self, accepted: bool, now: Instant) {
        let sent = std::mem::take(&mut self.in_flight);
        if !accepted && !self.needs_classic_names && !self.has_only_classic_names(&sent) {
            // The alerts stay due, and get one more attempt with classic names.
            self.needs_classic_names = true;
            return;
        }

        for SentAlert { labels, was_firing } in sent {
            self.dropped += u64::from(!accepted);
            let Some(scheduled) = self.alerts.get_mut(&labels) else { continue };
            if scheduled.alert.fires() != was_firing {
                // The alert has changed while the request was on its way, so it stays due.
                continue;
            }
            if was_firing {
                scheduled.next = Some(now + RESEND_INTERVAL);
            } else {
                self.alerts.remove(&labels);
            }
        }
    }

    /// An alert counts as waiting if it has not been sent since it changed.
    fn counts(&self) -> (usize, u64) {
        (self.alerts.values().filter(|scheduled| scheduled.next.is_none()).count(), self.dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(point: &str, text: &str, ends: Option<i64>) -> Notification {
        let map = |name: &str, value: &str| Labels::from([(name.to_owned(), value.to_owned())]);
        let (labels, annotations) = (map("point", point), map("summary", text));
        Alert { labels, annotations, ends, ..Alert::default() }.into()
    }

    fn texts(outbox: &mut ResendQueue, now: Instant) -> Vec<String> {
        let body = outbox.next(now).unwrap_or_else(|| b"[]".to_vec());
        let alerts: Vec<Value> = serde_json::from_slice(&body).unwrap();
        alerts.iter().map(|a| a["annotations"]["summary"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn firing_alerts_are_resent_every_minute_and_resolved_ones_sent_once() {
        let (mut outbox, begin) = (ResendQueue::default(), Instant::now());
        outbox.notify(&[alert("p1", "91", None), alert("p2", "95", None)]);
        assert_eq!(texts(&mut outbox, begin), ["91", "95"]);
        // One of them ends while the request is on its way.
        outbox.notify(&[alert("p2", "over", Some(1))]);
        outbox.acknowledge(true, begin);
        outbox.refresh(&[alert("p1", "92", None)]);
        assert_eq!(outbox.counts(), (1, 0));
        assert_eq!(texts(&mut outbox, begin), ["over"]);
        outbox.acknowledge(true, begin);
        assert!(texts(&mut outbox, begin).is_empty());
        assert_eq!(outbox.next_due(), Some(begin + RESEND_INTERVAL));
        assert_eq!(texts(&mut outbox, begin + RESEND_INTERVAL), ["92"]);
    }
}
