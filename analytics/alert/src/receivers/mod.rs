//! Receivers of notifications: e-mail, Slack, Teams, webhooks and Alertmanagers, each with its own thread, and a topic of the bus.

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

use crate::alert::Alert;
use crate::error::AlertError;
use crate::notification::Notification;
use crate::rules::Destinations;
use crate::status::ReceiverStatus;

use alertmanager::ResendQueue;
use email::Mailer;
use post::Post;
use queue::{Format, Queue};
pub use sender::Pauses;
use sender::Sender;
pub(crate) use topic::Topic;

/// All receivers but the bus.
#[derive(Default)]
pub(crate) struct Receivers {
    /// Those that get each change once, with their keys in the state file.
    queued: Vec<(String, Sender<Queue>)>,
    alertmanagers: Vec<Sender<ResendQueue>>,
}

impl Receivers {
    /// Starts a thread per receiver. `waiting` is an earlier result of [`Receivers::waiting`].
    pub fn start(
        send: &Destinations,
        pauses: Pauses,
        mut waiting: BTreeMap<String, Vec<Notification>>,
        firing: &[Notification],
    ) -> Result<Self, AlertError> {
        let dashboard = send.dashboard_url();
        let mut receivers = Self::default();
        let mut restored_queue = |format, key: &str| {
            Queue::new(format, &dashboard, waiting.remove(key).unwrap_or_default(), firing)
        };
        for (format, endpoints) in [
            (Format::Webhook, &send.webhooks),
            (Format::Slack, &send.slack),
            (Format::Teams, &send.teams),
        ] {
            for endpoint in endpoints {
                let key = state_key(endpoint.url.to_string());
                let sender =
                    Sender::start(restored_queue(format, &key), Post::to(endpoint, ""), pauses)?;
                receivers.queued.push((key, sender));
            }
        }
        for settings in &send.emails {
            for recipient in &settings.to {
                let key = state_key(format!("mailto:{}", recipient.email));
                let mailer = Mailer { settings: settings.clone(), recipient: recipient.clone() };
                let sender = Sender::start(restored_queue(Format::Email, &key), mailer, pauses)?;
                receivers.queued.push((key, sender));
            }
        }
        for endpoint in &send.alertmanagers {
            let post = Post::to(endpoint, alertmanager::PATH);
            receivers.alertmanagers.push(Sender::start(
                ResendQueue::new(&dashboard),
                post,
                pauses,
            )?);
        }
        Ok(receivers)
    }

    /// Queues changes for the receivers that get each one once.
    pub fn enqueue(&self, changes: &[Notification]) {
        if changes.is_empty() {
            return;
        }
        for (_, sender) in &self.queued {
            sender.change(|queue| changes.iter().for_each(|change| queue.push(change.clone())));
        }
    }

    /// Tells the receivers that were added since the last run what is firing already.
    pub fn enqueue_for_new(&self, known_keys: &[String], firing: &[Notification]) {
        for (_, sender) in self.queued.iter().filter(|(key, _)| !known_keys.contains(key)) {
            sender.change(|queue| firing.iter().for_each(|alert| queue.push(alert.clone())));
        }
    }

    pub fn keys(&self) -> Vec<String> {
        self.queued.iter().map(|(key, _)| key.clone()).collect()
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
        let queued = self.queued.iter();
        let waiting = queued.map(|(name, sender)| (name.clone(), sender.inspect(Queue::waiting)));
        waiting.filter(|(_, alerts)| !alerts.is_empty()).collect()
    }

    /// A counter of changes to the queues.
    pub fn changes(&self) -> u64 {
        self.queued.iter().map(|(_, sender)| sender.inspect(|queue| queue.changes)).sum()
    }

    pub fn status(&self) -> Vec<ReceiverStatus> {
        let queued = self.queued.iter().map(|(_, sender)| sender.status());
        queued.chain(self.alertmanagers.iter().map(Sender::status)).collect()
    }

    /// How many messages each has accepted, in the order of [`Self::status`].
    pub fn sent(&self) -> impl Iterator<Item = u64> {
        self.queued
            .iter()
            .map(|(_, sender)| sender.sent())
            .chain(self.alertmanagers.iter().map(Sender::sent))
    }

    /// Makes a last attempt to deliver pending notifications, for at most `timeout`.
    pub fn close(&self, timeout: Duration) {
        let until = Instant::now() + timeout;
        self.queued.iter().for_each(|(_, sender)| sender.stop());
        self.alertmanagers.iter().for_each(Sender::stop);
        self.queued.iter().for_each(|(_, sender)| sender.wait(until));
        self.alertmanagers.iter().for_each(|alertmanager| alertmanager.wait(until));
    }
}

/// A receiver's key in the state file: its URL may be a secret.
fn state_key(url: String) -> String {
    let url = [("url".to_owned(), url)];
    Alert { labels: url.into(), ..Alert::default() }.id()
}
