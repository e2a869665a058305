//! The Alertmanager receiver. Like Prometheus, it resends firing alerts periodically and sends
//! resolved ones once.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::sender::Outbox;
use crate::alert::{Alert, Labels};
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
    alerts: BTreeMap<Labels, Scheduled>,
    /// The alerts in flight, and whether each was firing when it was sent.
    sending: Vec<(Labels, bool)>,
    dropped: u64,
    /// Set after a rejection: before 0.27, annotation names may have only letters, digits and `_`.
    needs_classic_names: bool,
}

struct Scheduled {
    alert: Notification,
    /// When it is sent next; `None` means now.
    next: Option<Instant>,
}

impl ResendQueue {
    pub fn new(dashboard: &str) -> Self {
        Self { dashboard: dashboard.to_owned(), ..Self::default() }
    }

    /// Queues alerts that started firing or were resolved.
    pub fn notify(&mut self, changed: &[Notification]) {
        for alert in changed {
            self.alerts
                .insert(alert.labels.clone(), Scheduled { alert: alert.clone(), next: None });
        }
    }

    /// Updates the annotations and values of firing alerts.
    pub fn refresh(&mut self, firing: &[Notification]) {
        for alert in firing {
            let scheduled = self.alerts.entry(alert.labels.clone());
            let scheduled =
                scheduled.or_insert_with(|| Scheduled { alert: alert.clone(), next: None });
            scheduled.alert.clone_from(alert);
        }
    }
}

/// `runbook-url` becomes `runbook_url`.
fn classic(name: &str) -> String {
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    if name.starts_with(|c: char| !c.is_ascii_digit()) { name } else { format!("_{name}") }
}

fn with_classic_names(alert: &Alert) -> Alert {
    let annotations = alert.annotations.iter().map(|(name, text)| (classic(name), text.clone()));
    Alert { annotations: annotations.collect(), ..alert.clone() }
}

impl Outbox for ResendQueue {
    fn next(&mut self, now: Instant) -> Option<Vec<u8>> {
        let due = self
            .alerts
            .iter()
            .filter(|(_, scheduled)| scheduled.next.is_none_or(|next| next <= now));
        let due: Vec<_> = due.take(MAX_BATCH_ALERTS).collect();
        let until = tidewire_bus::now_ns().saturating_add(RESOLVE_TIMEOUT_NS);
        let encode = |alert: &Notification| {
            let chart_url = alert.chart_url(&self.dashboard);
            if self.needs_classic_names {
                with_classic_names(alert).to_alertmanager(until, &chart_url)
            } else {
                alert.to_alertmanager(until, &chart_url)
            }
        };
        let body: Vec<Value> = due.iter().map(|(_, scheduled)| encode(&scheduled.alert)).collect();
        self.sending = due
            .into_iter()
            .map(|(labels, scheduled)| (labels.clone(), scheduled.alert.fires()))
            .collect();
        (!body.is_empty()).then(|| Value::Array(body).to_string().into_bytes())
    }

    fn next_due(&self) -> Option<Instant> {
        self.alerts.values().filter_map(|scheduled| scheduled.next).min()
    }

    fn acknowledge(&mut self, accepted: bool, now: Instant) {
        let sent = std::mem::take(&mut self.sending);
        let has_other_names = |(labels, _): &(Labels, bool)| {
            let mut names = self
                .alerts
                .get(labels)
                .into_iter()
                .flat_map(|scheduled| scheduled.alert.annotations.keys());
            names.any(|name| classic(name) != *name)
        };
        if !accepted && !self.needs_classic_names && sent.iter().any(has_other_names) {
            // They stay due.
            self.needs_classic_names = true;
            return;
        }
        for (labels, fired) in sent {
            self.dropped += u64::from(!accepted);
            let Some(scheduled) = self.alerts.get_mut(&labels) else { continue };
            match (fired, scheduled.alert.fires()) {
                (true, true) => scheduled.next = Some(now + RESEND_INTERVAL),
                (false, false) => drop(self.alerts.remove(&labels)),
                // It has changed meanwhile.
                _ => {}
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
