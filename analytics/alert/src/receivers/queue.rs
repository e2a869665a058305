//! The *changes*, alerts that have fired or ended, that wait for one receiver.
//!
//! The receiver's sender thread takes them in order, a batch for each request. A batch stays in the
//! queue until it is accepted or rejected for good, so a retry or a restart finds it there.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use super::message::Message;
use super::sender::Outbox;
use super::{email, slack, teams, webhook};
use crate::alert::Labels;
use crate::notification::Notification;

/// When the queue is full, the oldest alerts are dropped.
const MAX_QUEUED_ALERTS: usize = 1_000;

const MAX_BATCH_ALERTS: usize = 64;

#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum MessageFormat {
    #[default]
    Webhook,
    Email,
    Slack,
    Teams,
}

#[derive(Default)]
pub(super) struct ChangeQueue {
    format: MessageFormat,
    /// The address that links in messages start with.
    dashboard: String,
    alerts: VecDeque<Notification>,
    /// How many alerts at the front are in flight.
    in_flight: usize,
    dropped: u64,
    /// The dropped alerts that no accepted request has reported.
    unreported_drops: u64,
    /// How many of those the request in flight reports. More may be dropped before it is answered.
    drops_in_flight: u64,
    /// The firing alerts of each rule, by the changes that have left the queue. A webhook's
    /// `status` depends on them.
    firing: BTreeMap<String, BTreeSet<Labels>>,
    /// This is incremented whenever the queue changes, so that the state file is written again.
    pub changes: u64,
}

impl ChangeQueue {
    /// Restores a queue. `firing` holds the alerts that were firing when `alerts` were saved.
    pub fn new(
        format: MessageFormat,
        dashboard: &str,
        alerts: Vec<Notification>,
        firing: &[Notification],
    ) -> Self {
        let mut queue = Self::default();
        for alert in firing {
            queue.set_firing(alert, true);
        }
        // Rewind to the state before the first queued alert.
        for alert in alerts.iter().rev() {
            queue.set_firing(alert, !alert.fires());
        }
        Self { format, dashboard: dashboard.to_owned(), alerts: alerts.into(), ..queue }
    }

    fn set_firing(&mut self, alert: &Notification, fires: bool) {
        let group = self.firing.entry(alert.rule().to_owned()).or_default();
        if fires {
            group.insert(alert.labels.clone());
        } else {
            group.remove(&alert.labels);
        }
    }

    /// A webhook's `status` for the *group* of all alerts of the batch's rule. A group fires while
    /// any of its alerts does, as in Alertmanager.
    fn status_after(&self, batch: &[&Notification]) -> &'static str {
        let is_in_batch = |labels: &Labels| batch.iter().any(|alert| alert.labels == *labels);
        let group = batch.first().and_then(|alert| self.firing.get(alert.rule()));
        let others_fire = group.is_some_and(|group| !group.iter().all(is_in_batch));
        if others_fire || batch.iter().any(|alert| alert.fires()) { "firing" } else { "resolved" }
    }

    /// Appends a change. A full queue drops its oldest change that is not in flight.
    pub fn push(&mut self, alert: Notification) {
        if self.alerts.len() >= MAX_QUEUED_ALERTS
            && let Some(oldest) = self.alerts.remove(self.in_flight)
        {
            self.set_firing(&oldest, oldest.fires());
            self.count_dropped(1);
        }
        self.alerts.push_back(alert);
        self.changes += 1;
    }

    pub fn waiting(&self) -> Vec<Notification> {
        self.alerts.iter().cloned().collect()
    }

    fn encode(&self, batch: &[&Notification]) -> String {
        let message = || Message::new(batch, self.unreported_drops, &self.dashboard);
        match self.format {
            MessageFormat::Webhook => {
                let status = self.status_after(batch);
                webhook::encode(batch, status, self.unreported_drops, &self.dashboard).to_string()
            }
            MessageFormat::Email => email::encode(&message()),
            MessageFormat::Slack => slack::encode(&message()).to_string(),
            MessageFormat::Teams => teams::encode(&message()).to_string(),
        }
    }

    fn count_dropped(&mut self, count: usize) {
        self.dropped += count as u64;
        self.unreported_drops += count as u64;
    }
}

/// Alerts of one rule that fire or end in the same way share a request.
fn can_share_request(first: &Notification, next: &Notification) -> bool {
    next.rule() == first.rule()
        && next.fires() == first.fires()
        && next.withdrawn == first.withdrawn
}

impl Outbox for ChangeQueue {
    fn next(&mut self, _: Instant) -> Option<Vec<u8>> {
        let first = self.alerts.front()?;
        let max_alerts =
            if self.format == MessageFormat::Slack { slack::MAX_ALERTS } else { MAX_BATCH_ALERTS };
        let mut batch: Vec<&Notification> = self
            .alerts
            .iter()
            .take(max_alerts)
            .take_while(|alert| can_share_request(first, alert))
            .collect();

        // Teams limits the size of a message, which is known only once it is encoded.
        let mut body = self.encode(&batch);
        while self.format == MessageFormat::Teams
            && body.len() > teams::MAX_BYTES
            && batch.len() > 1
        {
            batch.truncate(batch.len() / 2);
            body = self.encode(&batch);
        }
        self.in_flight = batch.len();
        self.drops_in_flight = self.unreported_drops;
        Some(body.into_bytes())
    }

    fn next_due(&self) -> Option<Instant> {
        None
    }

    fn acknowledge(&mut self, accepted: bool, _: Instant) {
        let sent = std::mem::take(&mut self.in_flight);
        for alert in self.alerts.drain(..sent).collect::<Vec<_>>() {
            self.set_firing(&alert, alert.fires());
        }
        self.changes += 1;

        if accepted {
            self.unreported_drops -= std::mem::take(&mut self.drops_in_flight);
        } else {
            self.count_dropped(sent);
        }
    }

    fn counts(&self) -> (usize, u64) {
        (self.alerts.len(), self.dropped)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::alert::Alert;

    fn alert(rule: &str, point: &str, ends: Option<i64>) -> Notification {
        let labels = [("alertname", rule), ("point", point)];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Alert { labels: labels.into(), ends, ..Alert::default() }.into()
    }

    fn next(queue: &mut ChangeQueue) -> Value {
        serde_json::from_slice(&queue.next(Instant::now()).expect("something waits")).unwrap()
    }

    #[test]
    fn changes_go_in_order_and_alike_ones_together() {
        let mut queue = ChangeQueue::default();
        for (rule, point, ends) in [
            ("hot", "p1", None),
            ("hot", "p2", None),
            ("hot", "p1", Some(1_500_000_000)),
            ("odd", "p1", None),
        ] {
            queue.push(alert(rule, point, ends));
        }
        let first = next(&mut queue);
        assert_eq!(first["status"], "firing");
        assert_eq!(first["commonLabels"], json!({"alertname": "hot"}));
        assert_eq!(first["alerts"].as_array().map(Vec::len), Some(2));
        // Not acknowledged yet: the same request again.
        assert_eq!(next(&mut queue), first);
        queue.acknowledge(true, Instant::now());
        let second = next(&mut queue);
        assert_eq!(second["status"], "firing", "p2 still does");
        assert_eq!(
            (&second["alerts"][0]["status"], &second["alerts"][0]["endsAt"]),
            (&json!("resolved"), &json!("1970-01-01T00:00:01.5Z"))
        );
        queue.acknowledge(true, Instant::now());
        assert_eq!(next(&mut queue)["groupLabels"]["alertname"], "odd");
        queue.acknowledge(false, Instant::now());
        assert!(queue.next(Instant::now()).is_none());
        assert_eq!(queue.counts(), (0, 1));
    }

    #[test]
    fn drops_during_a_request_are_reported_in_the_next() {
        let mut queue = ChangeQueue::default();
        queue.push(alert("first", "p", None));
        assert_eq!(next(&mut queue)["truncatedAlerts"], 0);
        for point in 0..MAX_QUEUED_ALERTS + 9 {
            queue.push(alert("hot", &format!("p{point}"), None));
        }
        queue.acknowledge(true, Instant::now());
        assert_eq!(next(&mut queue)["truncatedAlerts"], 10);
    }

    #[test]
    fn the_oldest_are_dropped_and_counted() {
        let mut queue = ChangeQueue::default();
        queue.push(alert("first", "p", None));
        next(&mut queue);
        (0..MAX_QUEUED_ALERTS + 9).for_each(|i| queue.push(alert("hot", &format!("p{i}"), None)));
        assert_eq!(queue.counts(), (MAX_QUEUED_ALERTS, 10));
        // Alerts in flight stay.
        let first = next(&mut queue);
        assert_eq!(
            (&first["groupLabels"]["alertname"], &first["truncatedAlerts"]),
            (&json!("first"), &json!(10))
        );
        queue.acknowledge(true, Instant::now());
        let second = next(&mut queue);
        assert_eq!(
            (&second["truncatedAlerts"], &second["alerts"][0]["labels"]["point"]),
            (&json!(0), &json!("p10"))
        );
    }
}
