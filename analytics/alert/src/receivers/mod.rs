//! Who is told: webhooks and Alertmanagers over HTTP, each with a thread of its own, and a topic of the bus.

mod alertmanager;
mod courier;
mod post;
mod topic;
mod webhook;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::alert::Alert;
use crate::error::AlertError;
use crate::rules::{Endpoint, Rules};
use crate::status::ReceiverStatus;

use alertmanager::Standing;
use courier::Courier;
pub use courier::Pauses;
use post::Post;
pub(crate) use topic::Topic;
use webhook::Queue;

/// Everybody who is told over HTTP.
pub(crate) struct Receivers {
    webhooks: Vec<(String, Courier<Queue>)>,
    alertmanagers: Vec<Courier<Standing>>,
}

impl Receivers {
    /// Starts a thread for each. `waiting` is what webhooks had not been told when [`Receivers::waiting`] said so.
    pub fn start(
        rules: &Rules,
        pauses: Pauses,
        mut waiting: BTreeMap<String, Vec<Alert>>,
        firing: &[Alert],
    ) -> Result<Self, AlertError> {
        let webhook = |endpoint: &Endpoint| {
            let queue = Queue::new(waiting.remove(&name(endpoint)).unwrap_or_default(), firing);
            Ok((name(endpoint), Courier::start(queue, Post::to(endpoint, ""), pauses)?))
        };
        let webhooks = rules.webhooks.iter().map(webhook).collect::<Result<_, AlertError>>()?;
        let alertmanager = |endpoint: &Endpoint| {
            let post = Post::to(endpoint, alertmanager::PATH);
            Courier::start(Standing::default(), post, pauses)
        };
        let alertmanagers = rules.alertmanagers.iter().map(alertmanager);
        Ok(Self { webhooks, alertmanagers: alertmanagers.collect::<Result<_, _>>()? })
    }

    /// Tells of what has begun and what is over.
    pub fn tell(&self, changed: &[Alert]) {
        for (_, webhook) in &self.webhooks {
            webhook.change(|queue| changed.iter().for_each(|alert| queue.push(alert.clone())));
        }
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|standing| standing.tell(changed));
        }
    }

    /// What fires now, in the words of now: Alertmanagers are told again and again.
    pub fn refresh(&self, firing: impl Iterator<Item = Alert>) {
        if self.alertmanagers.is_empty() {
            return;
        }
        let firing: Vec<Alert> = firing.collect();
        for alertmanager in &self.alertmanagers {
            alertmanager.change(|standing| standing.refresh(&firing));
        }
    }

    /// What webhooks have not been told yet.
    pub fn waiting(&self) -> BTreeMap<String, Vec<Alert>> {
        let webhooks = self.webhooks.iter();
        let waiting = webhooks.map(|(name, webhook)| (name.clone(), webhook.look(Queue::waiting)));
        waiting.filter(|(_, alerts)| !alerts.is_empty()).collect()
    }

    /// Counts what was put into the webhooks' queues and taken out of them.
    pub fn changes(&self) -> u64 {
        self.webhooks.iter().map(|(_, webhook)| webhook.look(|queue| queue.changes)).sum()
    }

    /// How each does.
    pub fn status(&self) -> Vec<ReceiverStatus> {
        let webhooks = self.webhooks.iter().map(|(_, webhook)| webhook.status());
        webhooks.chain(self.alertmanagers.iter().map(Courier::status)).collect()
    }

    /// Tries once more to say what has not been said, for at most `patience`.
    pub fn close(&self, patience: Duration) {
        let until = Instant::now() + patience;
        self.webhooks.iter().for_each(|(_, webhook)| webhook.stop());
        self.alertmanagers.iter().for_each(Courier::stop);
        self.webhooks.iter().for_each(|(_, webhook)| webhook.wait(until));
        self.alertmanagers.iter().for_each(|alertmanager| alertmanager.wait(until));
    }
}

/// What a webhook is called in files: its URL may be a secret.
fn name(endpoint: &Endpoint) -> String {
    let url = [("url".to_owned(), endpoint.url.to_string())];
    Alert { labels: url.into(), ..Alert::default() }.id()
}
