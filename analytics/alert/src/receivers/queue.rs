//! The *changes*, alerts that have fired or ended, that wait for one receiver.
//!
//! The receiver's sender thread takes them in order, a batch for each request. A change stays in the
//! queue until the receiver has accepted it, or until a later change of its alert has outdated it.
//! Changes that the receiver has rejected are set aside and tried again, so that one message which
//! it will never take does not hold up the others. The changes of one alert keep their order.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use super::message::{Message, MessageContext};
use super::sender::{LeadCheck, Outbox, Pauses};
use super::{email, slack, teams, webhook};
use crate::alert::Labels;
use crate::notification::Notification;

/// Beyond this length, the oldest changes that are outdated are dropped.
const MAX_QUEUED_ALERTS: usize = 1_000;

const MAX_BATCH_ALERTS: usize = 64;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum MessageFormat {
    Webhook,
    Email,
    Slack,
    Teams,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// The alerts of rules. They are sent once they are saved, and in a cluster by its leader.
    Shared,
    /// What this recorder says about itself. It is sent at once.
    Own,
}

struct WaitingChange {
    change: Notification,
    lane: Lane,
    /// The version of the queue that first had it.
    version: u64,
    is_in_flight: bool,
    rejections: u32,
    /// The receiver may take the alert to be firing already, so it must be told when it ends.
    may_be_known: bool,
}

pub(super) struct ChangeQueue {
    format: MessageFormat,
    context: MessageContext,
    waiting: Vec<WaitingChange>,
    /// This is incremented whenever the queue changes, so that it is saved again.
    pub version: u64,
    saved_version: u64,
    /// The alerts whose latest delivery is not saved yet, each with the version that has it. Their
    /// next changes wait for that, so that a crash cannot make an alert fire again after its end.
    unsaved_deliveries: BTreeMap<Labels, u64>,
    pub lead_check: Option<LeadCheck>,
    retries: Retries,
    dropped: u64,
    /// The dropped alerts that no accepted request has reported.
    unreported_drops: u64,
    /// How many of those the request in flight reports. More may be dropped before it is answered.
    drops_in_flight: u64,
    /// The firing alerts of each rule, by the changes that have left the queue. A webhook's
    /// `status` depends on them.
    firing: BTreeMap<String, BTreeSet<Labels>>,
}

/// When the rejected changes are tried again, and how many at once.
struct Retries {
    pauses: Pauses,
    rejections_in_a_row: u32,
    due: Option<Instant>,
    /// This shrinks with each rejection, which singles out a change that spoils its batch.
    batch_size: usize,
}

impl Retries {
    fn note_rejection(&mut self, rejected_count: usize, now: Instant) {
        self.due = Some(now + self.pauses.after(self.rejections_in_a_row));
        self.rejections_in_a_row = self.rejections_in_a_row.saturating_add(1);
        self.batch_size = rejected_count.div_ceil(2).max(1);
    }

    fn note_acceptance(&mut self) {
        self.due = None;
        self.rejections_in_a_row = 0;
        self.batch_size = MAX_BATCH_ALERTS.min(self.batch_size * 2);
    }
}

impl ChangeQueue {
    pub fn new(format: MessageFormat, context: MessageContext, pauses: Pauses) -> Self {
        Self {
            format,
            context,
            waiting: Vec::new(),
            version: 0,
            saved_version: 0,
            unsaved_deliveries: BTreeMap::new(),
            lead_check: None,
            retries: Retries {
                pauses,
                rejections_in_a_row: 0,
                due: None,
                batch_size: MAX_BATCH_ALERTS,
            },
            dropped: 0,
            unreported_drops: 0,
            drops_in_flight: 0,
            firing: BTreeMap::new(),
        }
    }

    /// Replaces the changes of a lane. `firing` holds the alerts that were firing when `changes`
    /// were saved.
    pub fn restore(&mut self, lane: Lane, changes: Vec<Notification>, firing: &[Notification]) {
        if lane == Lane::Shared {
            self.firing.clear();
            for alert in firing {
                self.set_firing(alert, true);
            }
            // Rewind to the state before the first queued change.
            for change in changes.iter().rev() {
                self.set_firing(change, change.is_reminder || !change.fires());
            }
        }
        self.waiting.retain(|waiting| waiting.lane != lane);
        self.append(lane, changes, true);
    }

    /// Appends changes. A reminder is left out while the receiver has yet to get news of its alert.
    pub fn push(&mut self, lane: Lane, mut changes: Vec<Notification>) {
        if changes.iter().any(|change| change.is_reminder) {
            let waiting: BTreeSet<&Labels> =
                self.waiting.iter().map(|waiting| &waiting.change.labels).collect();
            changes.retain(|change| !change.is_reminder || !waiting.contains(&change.labels));
        }
        self.append(lane, changes, false);
    }

    /// Appends changes that the receiver may have got from elsewhere.
    pub fn repeat(&mut self, changes: Vec<Notification>) {
        self.append(Lane::Shared, changes, true);
    }

    fn append(&mut self, lane: Lane, changes: Vec<Notification>, may_be_known: bool) {
        if changes.is_empty() {
            return;
        }
        self.version += 1;
        self.waiting.extend(changes.into_iter().map(|change| WaitingChange {
            may_be_known: may_be_known || change.is_reminder,
            change,
            lane,
            version: self.version,
            is_in_flight: false,
            rejections: 0,
        }));
        self.drop_outdated();
    }

    /// Shortens a full queue. What remains leaves the receiver with the right state of each alert.
    fn drop_outdated(&mut self) {
        let excess = self.waiting.len().saturating_sub(MAX_QUEUED_ALERTS);
        if excess == 0 {
            return;
        }
        let mut dropped = BTreeSet::new();
        for (index, next) in self.successors() {
            if dropped.len() >= excess {
                break;
            }
            let outdated = &self.waiting[index];
            if outdated.is_in_flight || !dropped.insert(index) {
                continue;
            }
            let is_unheard_of = outdated.change.fires() && !outdated.may_be_known;
            if is_unheard_of && !self.waiting[next].change.fires() {
                dropped.insert(next);
            } else {
                self.waiting[next].may_be_known = true;
            }
        }

        for index in dropped.iter().rev() {
            self.waiting.remove(*index);
        }
        self.dropped += dropped.len() as u64;
        self.unreported_drops += dropped.len() as u64;
    }

    /// The index of each change whose alert has a later one, with the index of that.
    fn successors(&self) -> BTreeMap<usize, usize> {
        let mut latest: BTreeMap<&Labels, usize> = BTreeMap::new();
        let indexed = self.waiting.iter().enumerate();
        indexed
            .filter_map(|(index, waiting)| {
                Some((latest.insert(&waiting.change.labels, index)?, index))
            })
            .collect()
    }

    /// Says that the queue has been saved as of this version.
    pub fn release(&mut self, version: u64) {
        self.saved_version = self.saved_version.max(version);
        self.unsaved_deliveries.retain(|_, delivered| *delivered > version);
    }

    pub fn waiting(&self, lane: Lane) -> Vec<Notification> {
        let of_lane = self.waiting.iter().filter(|waiting| waiting.lane == lane);
        of_lane.map(|waiting| waiting.change.clone()).collect()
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

    /// The indexes of the changes that may be sent, in the order in which they are tried: the least
    /// rejected first.
    fn sendable(&self, now: Instant) -> Vec<usize> {
        let is_retry_due = self.retries.due.is_none_or(|due| due <= now);
        let mut seen = BTreeSet::new();
        let mut sendable = Vec::new();
        for (index, waiting) in self.waiting.iter().enumerate() {
            let labels = &waiting.change.labels;
            let is_saved = waiting.version <= self.saved_version
                && self
                    .unsaved_deliveries
                    .get(labels)
                    .is_none_or(|version| *version <= self.saved_version);
            let is_due = waiting.rejections == 0 || is_retry_due;
            let is_first_of_alert = seen.insert(labels);
            if !is_saved && waiting.lane == Lane::Shared {
                continue;
            }
            if is_first_of_alert && is_due {
                sendable.push(index);
            }
        }
        sendable.sort_by_key(|index| self.waiting[*index].rejections);
        sendable
    }

    fn next_batch(&self, now: Instant) -> Option<Vec<usize>> {
        let mut batch = self.sendable(now);
        let first = &self.waiting[*batch.first()?];
        let mut size =
            if self.format == MessageFormat::Slack { slack::MAX_ALERTS } else { MAX_BATCH_ALERTS };
        if first.rejections > 0 {
            size = size.min(self.retries.batch_size);
        }
        let alike = batch
            .iter()
            .take(size)
            .take_while(|index| can_share_request(first, &self.waiting[**index]));
        batch.truncate(alike.count());
        Some(batch)
    }

    fn encode(&self, batch: &[usize]) -> String {
        let batch: Vec<&Notification> =
            batch.iter().map(|index| &self.waiting[*index].change).collect();
        let message = || Message::new(&batch, self.unreported_drops, &self.context);
        match self.format {
            MessageFormat::Webhook => {
                let status = self.status_after(&batch);
                webhook::encode(&batch, status, self.unreported_drops, &self.context.dashboard)
                    .to_string()
            }
            MessageFormat::Email => email::encode(&message()),
            MessageFormat::Slack => slack::encode(&message()).to_string(),
            MessageFormat::Teams => teams::encode(&message()).to_string(),
        }
    }

    fn in_flight(&self) -> impl Iterator<Item = &WaitingChange> {
        self.waiting.iter().filter(|waiting| waiting.is_in_flight)
    }
}

/// Alerts of one rule that fire or end in the same way share a request.
fn can_share_request(first: &WaitingChange, next: &WaitingChange) -> bool {
    let kind = |waiting: &WaitingChange| {
        (waiting.lane, waiting.change.fires(), waiting.change.is_reminder, waiting.rejections > 0)
    };
    kind(next) == kind(first)
        && next.change.rule() == first.change.rule()
        && next.change.withdrawn == first.change.withdrawn
}

impl Outbox for ChangeQueue {
    fn next(&mut self, now: Instant) -> Option<Vec<u8>> {
        self.retries.due.take_if(|due| *due <= now);
        self.waiting.iter_mut().for_each(|waiting| waiting.is_in_flight = false);
        let mut batch = self.next_batch(now)?;

        // Teams limits the size of a message, which is known only once it is encoded.
        let mut body = self.encode(&batch);
        while self.format == MessageFormat::Teams
            && body.len() > teams::MAX_BYTES
            && batch.len() > 1
        {
            batch.truncate(batch.len() / 2);
            body = self.encode(&batch);
        }
        for index in batch {
            self.waiting[index].is_in_flight = true;
            // A request may arrive although its answer does not.
            self.waiting[index].may_be_known = true;
        }
        self.drops_in_flight = self.unreported_drops;
        Some(body.into_bytes())
    }

    fn lead_check(&self) -> Option<LeadCheck> {
        let is_shared = self.in_flight().any(|waiting| waiting.lane == Lane::Shared);
        if is_shared { self.lead_check.clone() } else { None }
    }

    fn next_due(&self) -> Option<Instant> {
        self.retries.due
    }

    fn acknowledge(&mut self, accepted: bool, now: Instant) {
        if !accepted {
            self.retries.note_rejection(self.in_flight().count(), now);
            for waiting in self.waiting.iter_mut().filter(|waiting| waiting.is_in_flight) {
                waiting.rejections = waiting.rejections.saturating_add(1);
                waiting.is_in_flight = false;
            }
            return;
        }

        self.retries.note_acceptance();
        self.unreported_drops -= std::mem::take(&mut self.drops_in_flight);
        self.version += 1;
        let delivered: Vec<_> =
            self.waiting.extract_if(.., |waiting| waiting.is_in_flight).collect();
        for WaitingChange { change, .. } in delivered {
            self.set_firing(&change, change.fires());
            self.unsaved_deliveries.insert(change.alert.labels, self.version);
        }
    }

    fn counts(&self) -> (usize, u64) {
        (self.waiting.len(), self.dropped)
    }
}

#[cfg(test)]
mod tests;
