//! The work that the alert node and the server share: evaluate, silence, save, and send.
//!
//! Both call [`Dispatcher::round`] in a loop. A *change* is an alert that has begun to fire or has
//! ended. It is saved before it is sent, or a crash could leave a receiver with an alert that nobody
//! will ever resolve. In a cluster, [`ClusterMember`] says what this recorder's [`Duty`] is.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};
use tidewire_qos::{Profile, Qos};
use tidewire_text::duration::saturating_nanos;

use crate::alert_state::{ActiveAlerts, AlertOrigin, AlertTiming};
use crate::anomalies::AnomalyReader;
use crate::cluster::{ClusterMember, Duty, NO_LEADER_PENDING_PERIOD};
use crate::error::AlertError;
use crate::evaluator::{Evaluator, RuleReport};
use crate::notification::Notification;
use crate::receivers::{Lane, Pauses, Receivers, Subscriptions};
use crate::recording::Recording;
use crate::rules::Rules;
use crate::silence::Silencer;
use crate::state::{LeaderReport, OwnAlerts, SavedAlertState, StateFile};
use crate::status::{ReceiverStatus, Status};

/// How long receivers get for their last notifications.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// The history keeps this many of the latest changes.
const MAX_HISTORY: usize = 100;

pub(crate) struct Dispatcher {
    pub evaluator: Evaluator,
    /// The alerts about this recorder itself.
    pub own_alerts: ActiveAlerts,
    pub silencer: Silencer,
    pub receivers: Receivers,
    /// The latest changes, the newest first.
    pub history: VecDeque<Notification>,
    member: Option<ClusterMember>,
    duty: Duty,
    /// The receivers that know the alerts. The state of an earlier release does not tell.
    known_receivers: Option<Subscriptions>,
    is_sent_by_others: bool,
    /// The report that the leader has last committed.
    leader_report: LeaderReport,
    /// The readers of anomalies, by topic.
    anomalies: BTreeMap<String, AnomalyReader>,
    file: Option<StateFile>,
    /// The sum of all counters of changes when the state was last saved. `None` forces a save.
    saved_version: Option<u64>,
    saved_series_changes: u64,
}

impl Dispatcher {
    /// Starts the receivers, and resumes from the contents of a state file, if there is one.
    pub fn start(
        rules: Arc<Rules>,
        recording: Recording,
        pauses: Pauses,
        state: Option<(StateFile, SavedAlertState)>,
        member: Option<ClusterMember>,
    ) -> Result<Self, AlertError> {
        let (file, saved) = state.unzip();
        let mut saved = saved.unwrap_or_default();
        let mut dispatcher = Self {
            receivers: Receivers::start(&rules.send, pauses)?,
            evaluator: Evaluator::new(rules, recording),
            own_alerts: ActiveAlerts::default(),
            silencer: Silencer::default(),
            history: VecDeque::new(),
            duty: if member.is_some() { Duty::Mirrors } else { Duty::Sends },
            member,
            known_receivers: None,
            is_sent_by_others: false,
            leader_report: LeaderReport::default(),
            anomalies: BTreeMap::new(),
            file,
            saved_version: None,
            saved_series_changes: 0,
        };

        let own = std::mem::take(&mut saved.own);
        dispatcher.resume(saved);
        dispatcher.own_alerts.restore(own.alerts, now_ns());
        dispatcher.receivers.restore(Lane::Own, own.waiting, &[]);
        Ok(dispatcher)
    }

    /// Replaces all but this recorder's own alerts by a saved state.
    fn resume(&mut self, mut saved: SavedAlertState) {
        self.evaluator.restore(saved.alerts, saved.series, now_ns());
        self.silencer.restore(saved.withheld);
        self.history = saved.history;
        let with_matcher = |key| {
            let matcher = saved.matchers.remove(&key).unwrap_or_default();
            (key, matcher)
        };
        self.known_receivers =
            saved.receivers.map(|keys| keys.into_iter().map(with_matcher).collect());
        self.is_sent_by_others = saved.is_sent_by_others;
        self.leader_report = saved.report;
        self.saved_version = None;

        if self.duty == Duty::Evaluates {
            saved.waiting.clear();
            self.is_sent_by_others = true;
        }
        let mut firing: Vec<Notification> = self.evaluator.alert_state.firing().collect();
        self.receivers.restore(Lane::Shared, saved.waiting, &firing);

        if self.duty == Duty::Sends {
            // A withheld alert reaches all receivers when its silence ends.
            firing.retain(|alert| !self.silencer.is_withheld(&alert.labels));
            self.inform_receivers(firing);
        }
    }

    /// Tells the state of the alerts to the receivers that may not know it.
    fn inform_receivers(&mut self, mut alerts: Vec<Notification>) {
        let known = self.known_receivers.replace(self.receivers.subscriptions());
        if std::mem::take(&mut self.is_sent_by_others) {
            // What the other group had still to deliver is unknown here.
            let mut seen = BTreeSet::new();
            let last_changes = self.history.iter().filter(|change| seen.insert(&change.labels));
            alerts.extend(last_changes.filter(|change| !change.fires()).cloned());
            self.receivers.update_subscriptions(&Subscriptions::new(), &alerts, now_ns());
        } else if let Some(known) = known {
            self.receivers.update_subscriptions(&known, &alerts, now_ns());
        }
    }

    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        self.evaluator.set_rules(rules);
        if let Some(member) = &mut self.member {
            member.note_new_rules();
        }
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
        let mut has_news = self.take_turn();
        let own_changes = self.evaluate_own();
        let mut changes = Vec::new();
        self.read_anomalies(participant, &mut changes);

        let mut due = Vec::new();
        if self.duty != Duty::Mirrors {
            self.evaluator.forget_removed_rules(now_ns(), &mut changes);
            has_news |= self.evaluator.evaluate_due(now_ns(), &mut changes);
            due = self.enqueue(&changes);
        }
        has_news |= !changes.is_empty() || !own_changes.is_empty();

        let is_saved = self.save_if_changed();
        self.receivers.notify_alertmanagers(&own_changes);
        if !is_saved {
            return None;
        }
        self.receivers.notify_alertmanagers(&due);
        if has_news {
            self.refresh_alertmanagers();
        }
        changes.extend(own_changes);
        has_news.then_some(changes)
    }

    /// Follows the cluster's elections and its leader's commits. Returns whether there were any.
    fn take_turn(&mut self) -> bool {
        let Some(member) = &mut self.member else { return false };
        let Some(turn) = member.next_turn() else { return false };
        if turn.duty != self.duty {
            self.receivers.start_afresh();
        }
        self.receivers.set_lead_check(member.lead_check());
        self.duty = turn.duty;

        // Until the log has a state, that of this recorder's own file applies.
        let state = turn.state.unwrap_or_else(|| self.snapshot());
        self.resume(state);
        true
    }

    fn evaluate_own(&mut self) -> Vec<Notification> {
        let mut finding = self.member.as_ref().and_then(ClusterMember::lack_of_leader);
        finding.take_if(|finding| {
            let labels = &finding.labels;
            self.silencer.is_silenced(labels, now_ns()) && !self.own_alerts.is_firing(labels)
        });

        let timing = AlertTiming {
            pending_for: saturating_nanos(NO_LEADER_PENDING_PERIOD),
            keep_firing_for: 0,
        };
        let mut changes = Vec::new();
        self.own_alerts.step(
            &AlertOrigin::of(""),
            timing,
            Vec::from_iter(finding),
            now_ns(),
            &mut changes,
        );
        self.receivers.enqueue(Lane::Own, &changes);
        changes
    }

    fn read_anomalies(
        &mut self,
        participant: Option<&Participant>,
        changes: &mut Vec<Notification>,
    ) {
        let Some(participant) = participant else { return };
        for reader in self.anomalies.values_mut() {
            let mut news = reader.take(participant);
            if self.duty != Duty::Mirrors {
                self.evaluator.evaluate_topic(reader.topic(), news, now_ns(), changes);
            } else if let Some(open) = news.states.pop() {
                self.evaluator.set_anomalies(reader.topic(), open);
            }
        }
    }

    /// Queues the changes that are not silenced, and the reminders. Returns those changes.
    fn enqueue(&mut self, changes: &[Notification]) -> Vec<Notification> {
        for change in changes {
            self.history.push_front(change.clone());
        }
        self.history.truncate(MAX_HISTORY);

        let due = self.silencer.pass(changes, now_ns());
        if !due.is_empty() {
            // The silencer may have released changes, and has no counter that would show it.
            self.saved_version = None;
        }
        if self.duty == Duty::Sends {
            let mut reminders = self.evaluator.reminders(now_ns());
            reminders.retain(|alert| !self.silencer.is_silenced(&alert.labels, now_ns()));
            self.receivers.enqueue(Lane::Shared, &due);
            self.receivers.enqueue(Lane::Shared, &reminders);
        }
        due
    }

    fn refresh_alertmanagers(&self) {
        let evaluated = (self.duty != Duty::Mirrors).then(|| self.evaluator.alert_state.firing());
        let firing = evaluated.into_iter().flatten().chain(self.own_alerts.firing());
        self.receivers
            .refresh(firing.filter(|alert| !self.silencer.is_silenced(&alert.labels, now_ns())));
    }

    /// Saves the state, and then lets the receivers have what is in it. Returns `false` if this
    /// recorder has lost its lead, so that the changes do not count.
    fn save_if_changed(&mut self) -> bool {
        if self.member.is_some() && self.duty != Duty::Mirrors {
            let report = LeaderReport {
                rules: self.evaluator.reports(),
                receivers: self.receivers.troubles(),
            };
            if report != self.leader_report {
                self.leader_report = report;
                self.saved_version = None;
            }
        }
        let queue_versions = self.receivers.versions();
        let Evaluator { alert_state, series_changes, .. } = &self.evaluator;
        let series_changes = *series_changes;
        let version = alert_state.changes
            + series_changes
            + self.own_alerts.changes
            + queue_versions.iter().sum::<u64>();
        if self.saved_version == Some(version) {
            return true;
        }

        let state = self.snapshot();
        if let Some(member) = &mut self.member
            && self.duty != Duty::Mirrors
            && !member.commit(&state, series_changes != self.saved_series_changes)
        {
            return false;
        }
        if let Some(file) = &mut self.file {
            file.save(&state);
        }
        self.saved_version = Some(version);
        self.saved_series_changes = series_changes;
        if self.duty == Duty::Sends {
            self.receivers.release(&queue_versions);
        }
        true
    }

    fn snapshot(&self) -> SavedAlertState {
        SavedAlertState {
            alerts: self.evaluator.alert_state.entries(),
            waiting: self.receivers.waiting(Lane::Shared),
            receivers: self.known_receivers.as_ref().map(|known| known.keys().cloned().collect()),
            matchers: self.known_receivers.clone().unwrap_or_default(),
            series: self.evaluator.watched.clone(),
            withheld: self.silencer.withheld(),
            history: self.history.clone(),
            is_sent_by_others: self.is_sent_by_others,
            report: self.leader_report.clone(),
            own: OwnAlerts {
                alerts: self.own_alerts.entries(),
                waiting: self.receivers.waiting(Lane::Own),
            },
        }
    }

    /// Gives the receivers a moment to deliver, and then saves what they have left.
    pub fn close(&mut self) {
        if self.member.is_none() {
            // No further round would release what waits for an earlier delivery to be saved.
            self.receivers.release(&vec![u64::MAX; self.receivers.versions().len()]);
        }
        self.receivers.close(SHUTDOWN_TIMEOUT);
        if self.member.is_none() {
            // The series have newer times than were worth saving before.
            self.saved_version = None;
        }
        self.save_if_changed();
    }

    /// How each rule is doing, by its name. A follower passes on what its leader has committed.
    pub fn rule_reports(&self) -> BTreeMap<String, RuleReport> {
        let mut reports = self.evaluator.reports();
        let (Some(member), Duty::Mirrors) = (&self.member, self.duty) else { return reports };
        for (name, report) in &mut reports {
            let committed = self.leader_report.rules.get(name);
            *report = committed.cloned().unwrap_or_default();
            let is_evaluated = committed.is_some() && member.has_leader_taken_over();
            if !is_evaluated && member.is_takeover_due() {
                let why = "the cluster's leader does not have this rule; give every recorder the same --alerts";
                report.error = Some(why.to_owned());
            }
        }
        reports
    }

    pub fn receiver_statuses(&self) -> Vec<ReceiverStatus> {
        let of_leader = (self.duty == Duty::Mirrors).then_some(&self.leader_report.receivers);
        self.receivers.status(of_leader)
    }

    pub fn status(&self) -> Status {
        let (pending, firing) = self.evaluator.alert_state.counts();
        let reports = self.rule_reports().into_iter();
        let failing =
            reports.filter_map(|(rule, report)| Some((rule, report.error.or(report.warning)?)));
        Status {
            ready: true,
            rules: self.evaluator.rules.rules.len(),
            pending,
            firing,
            failing: failing.collect(),
            receivers: self.receiver_statuses(),
            ..Status::default()
        }
    }
}
