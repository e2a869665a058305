//! Receivers of notifications: webhooks and Alertmanagers over HTTP, each with its own thread, and
//! a topic of the bus.

mod alertmanager;
mod post;
mod sender;
mod topic;
mod webhook;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::alert::Alert;
use crate::error::AlertError;
use crate::rules::{Endpoint, Rules};
use crate::status::ReceiverStatus;

use alertmanager::ResendQueue;
use post::Post;
pub use sender::Pauses;
use sender::Sender;
pub(crate) use topic::Topic;
use webhook::Queue;

/// All HTTP receivers.
pub(crate) struct Receivers {
    webhooks: Vec<(String, Sender<Queue>)>,
    alertmanagers: Vec<Sender<ResendQueue>>,
}

impl Receivers {
    /// Starts a thread per receiver. `waiting` is an earlier result of [`Receivers::waiting`].
    pub fn start(
        rules: &Rules,
        pauses: Pauses,
        mut waiting: BTreeMap<String, Vec<Alert>>,
        firing: &[Alert],
    ) -> Result<Self, AlertError> {
        let webhook = |endpoint: &Endpoint| {
            let queue = Queue::new(waiting.remove(&name(endpoint)).unwrap_or_default(), firing);
            Ok((name(endpoint), Sender::start(queue, Post::to(endpoint, ""), pauses)?))
        };
        let webhooks = rules.webhooks.iter().map(webhook).collect::<Result<_, AlertError>>()?;
        let alertmanager = |endpoint: &Endpoint| {
            let post = Post::to(endpoint, alertmanager::PATH);
            Sender::start(ResendQueue::default(), post, pauses)
        };
        let alertmanagers = rules.alertmanagers.iter().map(alertmanager);
        Ok(Self { webhooks, alertmanagers: alertmanagers.collect::<Result<_, _>>()? })
    }

    /// Queues notifications for alerts that started firing or were resolved.
    pub fn notify(&self, changed: &[Alert]) {
        for (_, webhook) in &self.webhooks {
            webhook.change(|queue| changed.iter().for_each(|alert| queue.push(alert.clone())));
        }
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|queue| queue.notify(changed));
        }
    }

    /// Updates the firing alerts that are resent to Alertmanagers.
    pub fn refresh(&self, firing: impl Iterator<Item = Alert>) {
        if self.alertmanagers.is_empty() {
            return;
        }
        let firing: Vec<Alert> = firing.collect();
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|queue| queue.refresh(&firing));
        }
    }

    /// The notifications that webhooks have not received yet.
    pub fn waiting(&self) -> BTreeMap<String, Vec<Alert>> {
        let webhooks = self.webhooks.iter();
        let waiting =
            webhooks.map(|(name, webhook)| (name.clone(), webhook.inspect(Queue::waiting)));
        waiting.filter(|(_, alerts)| !alerts.is_empty()).collect()
    }

    /// A counter of changes to the webhooks' queues.
    pub fn changes(&self) -> u64 {
        self.webhooks.iter().map(|(_, webhook)| webhook.inspect(|queue| queue.changes)).sum()
    }

    pub fn status(&self) -> Vec<ReceiverStatus> {
        let webhooks = self.webhooks.iter().map(|(_, webhook)| webhook.status());
        webhooks.chain(self.alertmanagers.iter().map(Sender::status)).collect()
    }

    /// Makes a last attempt to deliver pending notifications, for at most `timeout`.
    pub fn close(&self, timeout: Duration) {
        let until = Instant::now() + timeout;
        self.webhooks.iter().for_each(|(_, webhook)| webhook.stop());
        self.alertmanagers.iter().for_each(Sender::stop);
        self.webhooks.iter().for_each(|(_, webhook)| webhook.wait(until));
        self.alertmanagers.iter().for_each(|alertmanager| alertmanager.wait(until));
    }
}

/// A webhook's key in the state file: its URL may be a secret.
fn name(endpoint: &Endpoint) -> String {
    let url = [("url".to_owned(), endpoint.url.to_string())];
    Alert { labels: url.into(), ..Alert::default() }.id()
}
