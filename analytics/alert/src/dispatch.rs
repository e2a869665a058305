//! The work that the alert node and the server share: evaluate, silence, send, and save.
//!
//! Both call [`Dispatcher::round`] in a loop. A *change* is an alert that has begun to fire or has
//! ended. In a cluster every recorder evaluates the rules, but only one sends: the others are on
//! *standby*, ready to take over.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, now_ns};
use tidewire_qos::{Profile, Qos};

use crate::anomalies::AnomalyReader;
use crate::error::AlertError;
use crate::evaluator::Evaluator;
use crate::notification::Notification;
use crate::receivers::{Pauses, Receivers};
use crate::recording::Recording;
use crate::rules::Rules;
use crate::silence::Silencer;
use crate::state::{SavedAlertState, StateFile};
use crate::status::Status;

/// How long receivers get for their last notifications.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A recorder that takes over sends the changes of this time again, since the former sender may
/// have died before it could.
const HANDOVER_TIME: Duration = Duration::from_secs(30);

/// The history keeps this many of the latest changes.
const MAX_HISTORY: usize = 100;

pub(crate) struct Dispatcher {
    pub evaluator: Evaluator,
    pub silencer: Silencer,
    pub receivers: Receivers,
    /// The latest changes, the newest first.
    pub history: VecDeque<Notification>,
    /// Another recorder of the cluster sends the notifications.
    pub is_standby: bool,
    /// The changes of the last [`HANDOVER_TIME`] that were not sent on standby, with their times.
    left_to_others: VecDeque<(Instant, Notification)>,
    /// The readers of anomalies, by topic.
    anomalies: BTreeMap<String, AnomalyReader>,
    /// The changes that arose outside a round, when rules were removed. The next round sends them.
    changes: Vec<Notification>,
    file: Option<StateFile>,
    /// The sum of all counters of changes when the file was last written. `None` forces a write.
    saved_version: Option<u64>,
}

impl Dispatcher {
    /// Starts the receivers, and resumes from the contents of a state file, if there is one.
    pub fn start(
        rules: Arc<Rules>,
        recording: Recording,
        pauses: Pauses,
        state: Option<(StateFile, SavedAlertState)>,
    ) -> Result<Self, AlertError> {
        let (file, saved) = state.unzip();
        let saved = saved.unwrap_or_default();

        let mut changes = Vec::new();
        let mut evaluator = Evaluator::new(rules.clone(), recording);
        evaluator.restore(saved.alerts, saved.series, now_ns(), &mut changes);

        let mut firing: Vec<Notification> = evaluator.alert_state.firing().collect();
        let receivers = Receivers::start(&rules.send, pauses, saved.waiting, &firing)?;
        if let Some(known) = &saved.receivers {
            // A withheld alert reaches all receivers when its silence ends.
            firing.retain(|alert| {
                saved.withheld.iter().all(|withheld| withheld.labels != alert.labels)
            });
            receivers.enqueue_for_new(known, &firing);
        }
        Ok(Self {
            receivers,
            evaluator,
            silencer: Silencer::new(saved.withheld),
            history: saved.history,
            is_standby: false,
            left_to_others: VecDeque::new(),
            anomalies: BTreeMap::new(),
            changes,
            file,
            saved_version: None,
        })
    }

    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        self.evaluator.set_rules(rules, now_ns(), &mut self.changes);
    }

    /// Keeps a reader for each topic of anomalies that the rules name.
    pub fn subscribe(
        &mut self,
        participant: &Participant,
        profile: Option<&Profile>,
    ) -> Result<(), AlertError> {
        let topics: Vec<&str> =
            self.evaluator.rules.rules.iter().filter_map(|rule| rule.topic()).collect();
        self.anomalies.retain(|topic, _| topics.contains(&topic.as_str()));
        for topic in topics {
            if !self.anomalies.contains_key(topic) {
                let qos = profile.map_or_else(Qos::event, |profile| profile.reader_qos(topic));
                self.anomalies
                    .insert(topic.to_owned(), AnomalyReader::new(participant, topic, &qos)?);
            }
        }
        Ok(())
    }

    /// Reads the anomalies with another participant from now on.
    pub fn move_to(&mut self, participant: &Participant) -> Result<(), AlertError> {
        self.anomalies.values_mut().try_for_each(|reader| reader.move_to(participant))
    }

    /// Does what is due. Returns the alerts that have fired or ended, or `None` if nothing was due.
    pub fn round(&mut self, participant: Option<&Participant>) -> Option<Vec<Notification>> {
        let mut changes = std::mem::take(&mut self.changes);
        if let Some(participant) = participant {
            self.evaluate_anomalies(participant, &mut changes);
        }
        let has_evaluated = self.evaluator.evaluate_due(now_ns(), &mut changes);
        let has_news = has_evaluated || !changes.is_empty();

        let due = self.silencer.pass(&changes, now_ns());
        if !due.is_empty() {
            // The silencer may have released changes, and has no counter that would show it.
            self.saved_version = None;
        }
        self.send(due);
        if has_news {
            let firing = self.evaluator.alert_state.firing();
            let unsilenced =
                firing.filter(|alert| !self.silencer.is_silenced(&alert.labels, now_ns()));
            self.receivers.refresh(unsilenced);
        }

        for change in &changes {
            self.history.push_front(change.clone());
        }
        self.history.truncate(MAX_HISTORY);
        self.save_if_changed();
        has_news.then_some(changes)
    }

    fn evaluate_anomalies(&mut self, participant: &Participant, changes: &mut Vec<Notification>) {
        for reader in self.anomalies.values_mut() {
            for open in reader.take(participant) {
                self.evaluator.evaluate_topic(reader.topic(), &open, now_ns(), changes);
            }
        }
    }

    fn send(&mut self, due: Vec<Notification>) {
        // Alertmanager drops the duplicates of several senders itself.
        self.receivers.notify_alertmanagers(&due);

        self.left_to_others.retain(|(since, _)| since.elapsed() < HANDOVER_TIME);
        if self.is_standby {
            self.left_to_others.extend(due.into_iter().map(|change| (Instant::now(), change)));
        } else {
            let taken_over = self.left_to_others.drain(..).map(|(_, change)| change);
            self.receivers.enqueue(&Vec::from_iter(taken_over.chain(due)));
        }
    }

    fn save_if_changed(&mut self) {
        let version = self.evaluator.alert_state.changes + self.receivers.changes();
        if self.saved_version == Some(version) {
            return;
        }
        self.saved_version = Some(version);

        if let Some(file) = &mut self.file {
            file.save(&SavedAlertState {
                alerts: self.evaluator.alert_state.entries(),
                waiting: self.receivers.waiting(),
                receivers: Some(self.receivers.keys()),
                series: self.evaluator.watched.clone(),
                withheld: self.silencer.withheld(),
                history: self.history.clone(),
            });
        }
    }

    /// Gives the receivers a moment to deliver, and then saves what they have left.
    pub fn close(&mut self) {
        self.receivers.close(SHUTDOWN_TIMEOUT);
        self.saved_version = None;
        self.save_if_changed();
    }

    pub fn status(&self) -> Status {
        let (pending, firing) = self.evaluator.alert_state.counts();
        let failing =
            self.evaluator.failures().map(|(rule, why)| (rule.to_owned(), why.to_owned()));
        Status {
            ready: true,
            rules: self.evaluator.rules.rules.len(),
            pending,
            firing,
            failing: failing.collect(),
            receivers: self.receivers.status(),
            ..Status::default()
        }
    }
}
