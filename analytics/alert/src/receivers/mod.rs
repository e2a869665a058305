//! The receivers of notifications.
//!
//! E-mail, Slack, Teams and webhooks get each *change*, an alert that fires or ends, in order.
//! An Alertmanager instead gets the firing alerts again and again. Each of these receivers
//! has a sender thread of its own, so one that is down delays neither the rules nor the others. The
//! bus, [`AlertTopic`], is written without a thread.

mod alertmanager;
mod email;
mod message;
mod oauth;
mod post;
mod queue;
mod secrets;
mod sender;
mod slack;
mod smtp;
mod teams;
mod topic;
mod webhook;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::alert::{Labels, fingerprint};
use crate::error::AlertError;
use crate::notification::Notification;
use crate::rules::{Destinations, LabelMatcher};
use crate::status::ReceiverStatus;

use alertmanager::ResendQueue;
use email::Mailer;
use message::MessageContext;
use post::HttpPost;
pub(crate) use queue::Lane;
use queue::{ChangeQueue, MessageFormat};
pub(crate) use sender::LeadCheck;
pub use sender::Pauses;
use sender::{Outbox, SenderThread};
pub(crate) use topic::AlertTopic;

/// This tells the keys of receivers with one address apart.
const TWIN_MARK: char = '+';

/// What each receiver has been told of, by its key.
pub(crate) type Subscriptions = BTreeMap<String, LabelMatcher>;

/// All receivers but the bus.
#[derive(Default)]
pub(crate) struct Receivers {
    queued: Vec<Receiver<ChangeQueue>>,
    alertmanagers: Vec<Receiver<ResendQueue>>,
}

struct Receiver<O> {
    /// This identifies the receiver in the saved state.
    key: String,
    matcher: LabelMatcher,
    sender: SenderThread<O>,
}

impl<O: Outbox> Receiver<O> {
    fn matching(&self, alerts: &[Notification]) -> Vec<Notification> {
        alerts.iter().filter(|alert| self.matcher.matches(&alert.labels)).cloned().collect()
    }

    fn keyed_status(&self) -> (&String, ReceiverStatus) {
        (&self.key, self.sender.status())
    }
}

impl Receivers {
    /// Starts a thread per receiver.
    pub fn start(send: &Destinations, pauses: Pauses) -> Result<Self, AlertError> {
        let context = MessageContext { dashboard: send.dashboard_url(), zone: send.zone() };
        let queue = |format| ChangeQueue::new(format, context.clone(), pauses);
        let mut receivers = Self::default();

        for (format, endpoints) in [
            (MessageFormat::Webhook, &send.webhooks),
            (MessageFormat::Slack, &send.slack),
            (MessageFormat::Teams, &send.teams),
        ] {
            for endpoint in endpoints {
                let sender =
                    SenderThread::start(queue(format), HttpPost::to(endpoint, ""), pauses)?;
                let receiver = receivers.named(endpoint.url.to_string(), &endpoint.matcher, sender);
                receivers.queued.push(receiver);
            }
        }

        for settings in &send.emails {
            for recipient in &settings.to {
                let mailer = Mailer::new(settings, recipient);
                let sender = SenderThread::start(queue(MessageFormat::Email), mailer, pauses)?;
                let receiver = receivers.named(
                    format!("mailto:{}", recipient.email),
                    &settings.matcher,
                    sender,
                );
                receivers.queued.push(receiver);
            }
        }

        for endpoint in &send.alertmanagers {
            let post = HttpPost::to(endpoint, alertmanager::PATH);
            let sender = SenderThread::start(ResendQueue::new(&context.dashboard), post, pauses)?;
            let receiver = receivers.named(endpoint.url.to_string(), &endpoint.matcher, sender);
            receivers.alertmanagers.push(receiver);
        }
        Ok(receivers)
    }

    /// A receiver's key is a hash, because its URL may be a secret.
    fn named<O>(
        &self,
        url: String,
        matcher: &LabelMatcher,
        sender: SenderThread<O>,
    ) -> Receiver<O> {
        let mut key = fingerprint(&Labels::from([("url".to_owned(), url)]));
        // Two receivers may differ only in their headers, their matchers or their mail servers.
        while self.statuses().any(|(known, _)| *known == key) {
            key.push(TWIN_MARK);
        }
        Receiver { key, matcher: matcher.clone(), sender }
    }

    /// Replaces the changes of a lane by an earlier result of [`Self::waiting`]. `firing` has the
    /// alerts that were firing then.
    pub fn restore(
        &self,
        lane: Lane,
        mut waiting: BTreeMap<String, Vec<Notification>>,
        firing: &[Notification],
    ) {
        for receiver in &self.queued {
            let changes = waiting.remove(&receiver.key).unwrap_or_default();
            receiver
                .sender
                .change(|queue| queue.restore(lane, changes, &receiver.matching(firing)));
        }
    }

    /// Forgets the failures of an earlier duty, and what Alertmanagers were to be sent again.
    pub fn start_afresh(&self) {
        for receiver in &self.queued {
            receiver.sender.forget_trouble();
        }
        for receiver in &self.alertmanagers {
            receiver.sender.change(ResendQueue::forget_firing);
            receiver.sender.forget_trouble();
        }
    }

    pub fn set_lead_check(&self, check: Option<LeadCheck>) {
        for receiver in &self.queued {
            receiver.sender.change(|queue| queue.lead_check.clone_from(&check));
        }
    }

    /// Queues changes for the receivers that get each one once.
    pub fn enqueue(&self, lane: Lane, changes: &[Notification]) {
        if changes.is_empty() {
            return;
        }
        // That a recorder cannot watch must reach someone, whatever labels the receivers ask for.
        let is_for_all = lane == Lane::Own
            && self.queued.iter().all(|receiver| receiver.matching(changes).is_empty());
        for receiver in &self.queued {
            let changes = if is_for_all { changes.to_vec() } else { receiver.matching(changes) };
            receiver.sender.change(|queue| queue.push(lane, changes));
        }
    }

    pub fn send_test(&self, test: Notification) {
        for receiver in &self.queued {
            receiver.sender.change(|queue| queue.push(Lane::Own, vec![test.clone()]));
        }
    }

    /// Tells each receiver the state of the alerts that it matches now but did not `before`, and
    /// withdraws those that it no longer matches.
    pub fn update_subscriptions(&self, before: &Subscriptions, alerts: &[Notification], now: i64) {
        for receiver in &self.queued {
            let address = receiver.key.trim_end_matches(TWIN_MARK);
            let twins = self.queued.iter().filter(|other| other.key.starts_with(address));
            let mut changes = Vec::new();
            for alert in alerts {
                let is_known =
                    before.get(&receiver.key).is_some_and(|matcher| matcher.matches(&alert.labels));
                if !is_known && receiver.matcher.matches(&alert.labels) {
                    changes.push(alert.clone());
                } else if is_known && !twins.clone().any(|twin| twin.matcher.matches(&alert.labels))
                {
                    let mut withdrawal = alert.clone();
                    withdrawal.alert.ends = Some(now);
                    withdrawal.withdrawn = Some("It no longer goes to this receiver.".to_owned());
                    changes.push(withdrawal);
                }
            }
            receiver.sender.change(|queue| queue.repeat(changes));
        }
    }

    pub fn subscriptions(&self) -> Subscriptions {
        self.queued
            .iter()
            .map(|receiver| (receiver.key.clone(), receiver.matcher.clone()))
            .collect()
    }

    /// Whether there are receivers, but none for an alert with these labels.
    pub fn leave_out(&self, labels: &Labels) -> bool {
        let queued = self.queued.iter().map(|receiver| &receiver.matcher);
        let mut matchers =
            queued.chain(self.alertmanagers.iter().map(|receiver| &receiver.matcher)).peekable();
        matchers.peek().is_some() && !matchers.any(|matcher| matcher.matches(labels))
    }

    pub fn notify_alertmanagers(&self, changes: &[Notification]) {
        if changes.is_empty() {
            return;
        }
        for receiver in &self.alertmanagers {
            receiver.sender.change(|queue| queue.notify(&receiver.matching(changes)));
        }
    }

    /// Updates the firing alerts that are resent to Alertmanagers.
    pub fn refresh(&self, firing: impl Iterator<Item = Notification>) {
        if self.alertmanagers.is_empty() {
            return;
        }
        let firing: Vec<Notification> = firing.collect();
        for receiver in &self.alertmanagers {
            receiver.sender.change(|queue| queue.refresh(&receiver.matching(&firing)));
        }
    }

    /// The notifications of a lane that receivers have not taken yet.
    pub fn waiting(&self, lane: Lane) -> BTreeMap<String, Vec<Notification>> {
        let waiting = self.queued.iter().map(|receiver| {
            (receiver.key.clone(), receiver.sender.inspect(|queue| queue.waiting(lane)))
        });
        waiting.filter(|(_, alerts)| !alerts.is_empty()).collect()
    }

    /// A counter of changes for each queue.
    pub fn versions(&self) -> Vec<u64> {
        self.queued.iter().map(|receiver| receiver.sender.inspect(|queue| queue.version)).collect()
    }

    /// Says that the queues have been saved as of these [`Self::versions`].
    pub fn release(&self, versions: &[u64]) {
        for (receiver, version) in self.queued.iter().zip(versions) {
            receiver.sender.change(|queue| queue.release(*version));
        }
    }

    fn statuses(&self) -> impl Iterator<Item = (&String, ReceiverStatus)> {
        let queued = self.queued.iter().map(Receiver::keyed_status);
        queued.chain(self.alertmanagers.iter().map(Receiver::keyed_status))
    }

    /// Why deliveries fail, by each receiver's key.
    pub fn troubles(&self) -> BTreeMap<String, String> {
        self.statuses().filter_map(|(key, status)| Some((key.clone(), status.trouble?))).collect()
    }

    /// `of_leader` has the [`Self::troubles`] of the recorder that sends in this one's place.
    pub fn status(&self, of_leader: Option<&BTreeMap<String, String>>) -> Vec<ReceiverStatus> {
        let statuses = self.statuses().map(|(key, status)| {
            let trouble = status.trouble.or_else(|| of_leader?.get(key).cloned());
            ReceiverStatus { trouble, ..status }
        });
        statuses.collect()
    }

    /// How many messages each has accepted, in the order of [`Self::status`].
    pub fn sent(&self) -> impl Iterator<Item = u64> {
        let queued = self.queued.iter().map(|receiver| receiver.sender.sent());
        queued.chain(self.alertmanagers.iter().map(|receiver| receiver.sender.sent()))
    }

    /// Makes a last attempt to deliver pending notifications, for at most `timeout`.
    pub fn close(&self, timeout: Duration) {
        let until = Instant::now() + timeout;

        // All are told to stop before any is awaited, so that their last attempts run side by side.
        for receiver in &self.queued {
            receiver.sender.stop();
        }
        for receiver in &self.alertmanagers {
            receiver.sender.stop();
        }

        for receiver in &self.queued {
            receiver.sender.wait(until);
        }
        for receiver in &self.alertmanagers {
            receiver.sender.wait(until);
        }
    }
}
