//! What an Alertmanager is told: all that fires, again and again, and once what is over. So does Prometheus.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::courier::Outbox;
use crate::alert::{Alert, Labels};

/// API v2, which Alertmanager has since 0.16.
pub(super) const PATH: &str = "/api/v2/alerts";

/// How often an alert is told again.
const AGAIN: Duration = Duration::from_secs(60);

/// An alert of which nothing is heard any more is over after this, in ns.
const LASTS: i64 = 4 * 60 * 1_000_000_000;

/// Alerts in a request at most.
const BATCH: usize = 64;

#[derive(Default)]
pub(super) struct Standing {
    alerts: BTreeMap<Labels, Told>,
    /// Those on their way, and whether they fired when they were sent.
    sending: Vec<(Labels, bool)>,
    dropped: u64,
    /// A request with other names was refused: before 0.27, names of annotations have only letters, digits and `_`.
    needs_classic_names: bool,
}

struct Told {
    alert: Alert,
    /// When it is told next; nothing: now.
    next: Option<Instant>,
}

impl Standing {
    /// Takes what has begun and what is over.
    pub fn tell(&mut self, changed: &[Alert]) {
        for alert in changed {
            self.alerts.insert(alert.labels.clone(), Told { alert: alert.clone(), next: None });
        }
    }

    /// Takes what fires in the words of now.
    pub fn refresh(&mut self, firing: &[Alert]) {
        for alert in firing {
            let told = self.alerts.entry(alert.labels.clone());
            let told = told.or_insert_with(|| Told { alert: alert.clone(), next: None });
            told.alert.clone_from(alert);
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

impl Outbox for Standing {
    fn next(&mut self, now: Instant) -> Option<Vec<u8>> {
        let due = self.alerts.iter().filter(|(_, told)| told.next.is_none_or(|next| next <= now));
        let due: Vec<_> = due.take(BATCH).collect();
        let until = tidewire_bus::now_ns().saturating_add(LASTS);
        let encode = |alert: &Alert| match self.needs_classic_names {
            true => with_classic_names(alert).to_alertmanager(until),
            false => alert.to_alertmanager(until),
        };
        let body: Vec<Value> = due.iter().map(|(_, told)| encode(&told.alert)).collect();
        self.sending =
            due.into_iter().map(|(labels, told)| (labels.clone(), told.alert.fires())).collect();
        (!body.is_empty()).then(|| Value::Array(body).to_string().into_bytes())
    }

    fn wakes(&self) -> Option<Instant> {
        self.alerts.values().filter_map(|told| told.next).min()
    }

    fn settle(&mut self, taken: bool, now: Instant) {
        let sent = std::mem::take(&mut self.sending);
        let has_other_names = |(labels, _): &(Labels, bool)| {
            let mut names =
                self.alerts.get(labels).into_iter().flat_map(|told| told.alert.annotations.keys());
            names.any(|name| classic(name) != *name)
        };
        if !taken && !self.needs_classic_names && sent.iter().any(has_other_names) {
            // They stay due.
            self.needs_classic_names = true;
            return;
        }
        for (labels, fired) in sent {
            self.dropped += u64::from(!taken);
            let Some(told) = self.alerts.get_mut(&labels) else { continue };
            match (fired, told.alert.fires()) {
                (true, true) => told.next = Some(now + AGAIN),
                (false, false) => drop(self.alerts.remove(&labels)),
                // It has changed meanwhile.
                _ => {}
            }
        }
    }

    /// What waits has not been told since it changed.
    fn counts(&self) -> (usize, u64) {
        (self.alerts.values().filter(|told| told.next.is_none()).count(), self.dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alert(point: &str, text: &str, ends: Option<i64>) -> Alert {
        let map = |name: &str, value: &str| Labels::from([(name.to_owned(), value.to_owned())]);
        let (labels, annotations) = (map("point", point), map("summary", text));
        Alert { labels, annotations, ends, ..Alert::default() }
    }

    fn texts(standing: &mut Standing, now: Instant) -> Vec<String> {
        let body = standing.next(now).unwrap_or_else(|| b"[]".to_vec());
        let alerts: Vec<Value> = serde_json::from_slice(&body).unwrap();
        alerts.iter().map(|a| a["annotations"]["summary"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn what_fires_is_told_every_minute_and_what_is_over_once() {
        let (mut standing, begin) = (Standing::default(), Instant::now());
        standing.tell(&[alert("p1", "91", None), alert("p2", "95", None)]);
        assert_eq!(texts(&mut standing, begin), ["91", "95"]);
        // One of them ends while the request is on its way.
        standing.tell(&[alert("p2", "over", Some(1))]);
        standing.settle(true, begin);
        standing.refresh(&[alert("p1", "92", None)]);
        assert_eq!(standing.counts(), (1, 0));
        assert_eq!(texts(&mut standing, begin), ["over"]);
        standing.settle(true, begin);
        assert!(texts(&mut standing, begin).is_empty());
        assert_eq!(standing.wakes(), Some(begin + AGAIN));
        assert_eq!(texts(&mut standing, begin + AGAIN), ["92"]);
    }
}
