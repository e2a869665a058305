//! The receivers of notifications.
//!
//! E-mail, Slack, Teams and webhooks get each *change*, an alert that fires or ends, once and in
//! order. An Alertmanager instead gets the firing alerts again and again. Each of these receivers
//! has a sender thread of its own, so one that is down delays neither the rules nor the others. The
//! bus, [`AlertTopic`], is written without a thread.

mod alertmanager;
mod email;
mod message;
mod post;
mod queue;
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
use crate::rules::Destinations;
use crate::status::ReceiverStatus;

use alertmanager::ResendQueue;
use email::Mailer;
use post::HttpPost;
use queue::{ChangeQueue, MessageFormat};
pub use sender::Pauses;
use sender::SenderThread;
pub(crate) use topic::AlertTopic;

/// All receivers but the bus.
#[derive(Default)]
pub(crate) struct Receivers {
    queued: Vec<QueuedReceiver>,
    alertmanagers: Vec<SenderThread<ResendQueue>>,
}

/// A receiver that gets each change once.
struct QueuedReceiver {
    /// This identifies the receiver in the state file.
    key: String,
    sender: SenderThread<ChangeQueue>,
}

impl QueuedReceiver {
    fn enqueue(&self, changes: &[Notification]) {
        self.sender.change(|queue| {
            for change in changes {
                queue.push(change.clone());
            }
        });
    }
}

impl Receivers {
    /// Starts a thread per receiver. `waiting` is an earlier result of [`Receivers::waiting`], and
    /// `firing` has the alerts that were firing then.
    pub fn start(
        send: &Destinations,
        pauses: Pauses,
        mut waiting: BTreeMap<String, Vec<Notification>>,
        firing: &[Notification],
    ) -> Result<Self, AlertError> {
        let dashboard = send.dashboard_url();
        let mut receivers = Self::default();
        let mut restored_queue = |format, key: &str| {
            ChangeQueue::new(format, &dashboard, waiting.remove(key).unwrap_or_default(), firing)
        };

        for (format, endpoints) in [
            (MessageFormat::Webhook, &send.webhooks),
            (MessageFormat::Slack, &send.slack),
            (MessageFormat::Teams, &send.teams),
        ] {
            for endpoint in endpoints {
                let key = state_key(endpoint.url.to_string());
                let sender = SenderThread::start(
                    restored_queue(format, &key),
                    HttpPost::to(endpoint, ""),
                    pauses,
                )?;
                receivers.queued.push(QueuedReceiver { key, sender });
            }
        }

        for settings in &send.emails {
            for recipient in &settings.to {
                let key = state_key(format!("mailto:{}", recipient.email));
                let mailer = Mailer { settings: settings.clone(), recipient: recipient.clone() };
                let sender = SenderThread::start(
                    restored_queue(MessageFormat::Email, &key),
                    mailer,
                    pauses,
                )?;
                receivers.queued.push(QueuedReceiver { key, sender });
            }
        }

        for endpoint in &send.alertmanagers {
            let post = HttpPost::to(endpoint, alertmanager::PATH);
            let sender = SenderThread::start(ResendQueue::new(&dashboard), post, pauses)?;
            receivers.alertmanagers.push(sender);
        }
        Ok(receivers)
    }

    /// Queues changes for the receivers that get each one once.
    pub fn enqueue(&self, changes: &[Notification]) {
        if changes.is_empty() {
            return;
        }
        for receiver in &self.queued {
            receiver.enqueue(changes);
        }
    }

    /// Tells the receivers that were added since the last run what is firing already.
    pub fn enqueue_for_new(&self, known_keys: &[String], firing: &[Notification]) {
        for receiver in &self.queued {
            if !known_keys.contains(&receiver.key) {
                receiver.enqueue(firing);
            }
        }
    }

    /// The keys of the queued receivers, by which the next run can tell the new ones.
    pub fn keys(&self) -> Vec<String> {
        self.queued.iter().map(|receiver| receiver.key.clone()).collect()
    }

    pub fn notify_alertmanagers(&self, changes: &[Notification]) {
        if changes.is_empty() {
            return;
        }
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|queue| queue.notify(changes));
        }
    }

    /// Updates the firing alerts that are resent to Alertmanagers.
    pub fn refresh(&self, firing: impl Iterator<Item = Notification>) {
        if self.alertmanagers.is_empty() {
            return;
        }
        let firing: Vec<Notification> = firing.collect();
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|queue| queue.refresh(&firing));
        }
    }

    /// The notifications that receivers have not taken yet.
    pub fn waiting(&self) -> BTreeMap<String, Vec<Notification>> {
        let waiting = self
            .queued
            .iter()
            .map(|receiver| (receiver.key.clone(), receiver.sender.inspect(ChangeQueue::waiting)));
        waiting.filter(|(_, alerts)| !alerts.is_empty()).collect()
    }

    /// A counter of changes to the queues.
    pub fn changes(&self) -> u64 {
        self.queued.iter().map(|receiver| receiver.sender.inspect(|queue| queue.changes)).sum()
    }

    pub fn status(&self) -> Vec<ReceiverStatus> {
        let queued = self.queued.iter().map(|receiver| receiver.sender.status());
        queued.chain(self.alertmanagers.iter().map(SenderThread::status)).collect()
    }

    /// How many messages each has accepted, in the order of [`Self::status`].
    pub fn sent(&self) -> impl Iterator<Item = u64> {
        self.queued
            .iter()
            .map(|receiver| receiver.sender.sent())
            .chain(self.alertmanagers.iter().map(SenderThread::sent))
    }

    /// Makes a last attempt to deliver pending notifications, for at most `timeout`.
    pub fn close(&self, timeout: Duration) {
        let until = Instant::now() + timeout;

        // All are told to stop before any is awaited, so that their last attempts run side by side.
        for receiver in &self.queued {
            receiver.sender.stop();
        }
        for alertmanager in &self.alertmanagers {
            alertmanager.stop();
        }

        for receiver in &self.queued {
            receiver.sender.wait(until);
        }
        for alertmanager in &self.alertmanagers {
            alertmanager.wait(until);
        }
    }
}

/// A receiver's key in the state file is a hash, because its URL may be a secret.
fn state_key(url: String) -> String {
    fingerprint(&Labels::from([("url".to_owned(), url)]))
}
