//! The thread of an [`AlertService`](super::AlertService).
//!
//! It sleeps until the server has any use for alerts. From then on it takes turns between a round
//! of the [`Dispatcher`], which evaluates rules and sends notifications, and the service's
//! commands.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};

use super::overview::{Overview, SavedRule};
use super::{ServiceContext, ServiceOptions};
use crate::alert::{Alert, NAME_LABEL, SUMMARY};
use crate::cluster::ClusterMember;
use crate::dispatch::Dispatcher;
use crate::notification::Notification;
use crate::recording::Recording;
use crate::rules::Rules;
use crate::silence::Silence;
use crate::state::{SavedAlertState, StateFile};

/// InfluxQL recurses on the caller's thread.
pub(super) const STACK_BYTES: usize = 16 << 20;

/// The worker waits this long for a command between two rounds.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// This file in the recording keeps the alerts across restarts.
const STATE_FILE: &str = "alerts.json";

pub(super) enum WorkerCommand {
    Configure { rules: BTreeMap<String, String>, silences: Vec<Silence> },
    SendTest,
    Stop,
}

pub(super) struct AlertWorker {
    context: Arc<ServiceContext>,
    commands: Receiver<WorkerCommand>,
    /// The rules that were saved through the server, by name. They apply beside those of its file.
    saved: BTreeMap<String, SavedRule>,
    /// The test notifications that were asked for before the receivers had started. A server
    /// answers requests while it is still reading its saved rules.
    early_tests: usize,
}

impl AlertWorker {
    pub fn new(context: Arc<ServiceContext>, commands: Receiver<WorkerCommand>) -> Self {
        Self { context, commands, saved: BTreeMap::new(), early_tests: 0 }
    }

    pub fn run(mut self, options: ServiceOptions) {
        let state_file = options.dir.join(STATE_FILE);
        let Some(silences) = self.wait_until_needed(&state_file) else { return };

        let recording =
            Recording::of_server(&options.dir, options.open_engine, self.context.stop.clone());
        let state = open_state(&state_file);
        let member = options.cluster.map(ClusterMember::new);
        let started =
            Dispatcher::start(self.rules(), recording, options.pauses, Some(state), member);
        let mut dispatcher = match started {
            Ok(dispatcher) => dispatcher,
            Err(error) => {
                tracing::error!("alert rules are not evaluated: {error}");
                return;
            }
        };
        let mut participant = options.participant;
        self.reconfigure(&mut dispatcher, silences, participant.as_ref());
        for _ in 0..self.early_tests {
            send_test(&dispatcher);
        }

        loop {
            match dispatcher.round(participant.as_ref()) {
                Some(changes) => {
                    changes.iter().for_each(log);
                    self.publish_overview(&dispatcher);
                }
                None => self.context.overview.lock().update_troubles(&dispatcher),
            }
            if let Some(participant) = &mut participant
                && participant.follow_successor()
                && let Err(error) = dispatcher.move_to(participant)
            {
                tracing::error!("alert rules cannot read anomalies on the new network: {error}");
            }
            if !self.handle_commands(&mut dispatcher, participant.as_ref()) {
                dispatcher.close();
                return;
            }
        }
    }

    /// A server without alerts neither polls nor writes a state file. Returns the silences of the
    /// first configuration that needs the worker, or `None` if the server stops first.
    fn wait_until_needed(&mut self, state_file: &Path) -> Option<Vec<Silence>> {
        loop {
            match self.commands.recv().ok()? {
                WorkerCommand::Configure { rules, silences } => {
                    self.read_rules(rules);
                    let is_configured = !self.saved.is_empty() || !self.context.file.is_empty();
                    // A state file may hold alerts of removed rules, which have to be withdrawn.
                    if is_configured || state_file.exists() {
                        return Some(silences);
                    }
                }
                WorkerCommand::SendTest => self.early_tests += 1,
                WorkerCommand::Stop => return None,
            }
        }
    }

    /// Waits a moment, and carries out all commands that have come. Returns whether to go on.
    fn handle_commands(
        &mut self,
        dispatcher: &mut Dispatcher,
        participant: Option<&Participant>,
    ) -> bool {
        let mut wait = POLL_INTERVAL;
        loop {
            match self.commands.recv_timeout(wait) {
                Ok(WorkerCommand::Configure { rules, silences }) => {
                    self.read_rules(rules);
                    self.reconfigure(dispatcher, silences, participant);
                }
                Ok(WorkerCommand::SendTest) => send_test(dispatcher),
                Err(RecvTimeoutError::Timeout) => return true,
                Ok(WorkerCommand::Stop) | Err(RecvTimeoutError::Disconnected) => return false,
            }
            // Only the first command is waited for.
            wait = Duration::ZERO;
        }
    }

    /// Replaces the saved rules, and parses only those whose text has changed.
    fn read_rules(&mut self, texts: BTreeMap<String, String>) {
        let mut known = std::mem::take(&mut self.saved);
        for (name, text) in texts {
            let rule = match known.remove(&name) {
                Some(unchanged) if unchanged.text == text => unchanged,
                _ => SavedRule { parsed: self.context.read_rule(&name, &text), text },
            };
            self.saved.insert(name, rule);
        }
    }

    /// The rules of the file, and the saved ones that this server can evaluate.
    fn rules(&self) -> Arc<Rules> {
        let mut rules = self.context.file.clone();
        rules
            .rules
            .extend(self.saved.values().filter_map(|rule| rule.parsed.as_ref().ok()).cloned());
        Arc::new(rules)
    }

    fn reconfigure(
        &self,
        dispatcher: &mut Dispatcher,
        silences: Vec<Silence>,
        participant: Option<&Participant>,
    ) {
        dispatcher.silencer.silences = silences;
        dispatcher.set_rules(self.rules());
        if let Some(participant) = participant
            && let Err(error) = dispatcher.subscribe(participant, None)
        {
            tracing::error!("alert rules cannot read their anomalies: {error}");
        }
        self.publish_overview(dispatcher);
    }

    fn publish_overview(&self, dispatcher: &Dispatcher) {
        *self.context.overview.lock() = Overview::of(dispatcher, &self.context.file, &self.saved);
    }
}

/// A damaged state must not keep a database from starting. At worst, alerts are sent again.
fn open_state(path: &Path) -> (StateFile, SavedAlertState) {
    StateFile::open(path).unwrap_or_else(|_| {
        tracing::warn!(
            "{} is unreadable, so alerts that still fire are sent again",
            path.display()
        );
        (StateFile::at(path), SavedAlertState::default())
    })
}

fn log(change: &Notification) {
    tracing::info!(
        rule = change.rule(),
        machine = change.place.name(),
        text = change.text(),
        "alert {}",
        change.state()
    );
}

fn send_test(dispatcher: &Dispatcher) {
    let alert = Alert {
        labels: [(NAME_LABEL.to_owned(), "Test".to_owned())].into(),
        annotations: [(SUMMARY.to_owned(), "This is a test from Tidewire's dashboard.".to_owned())]
            .into(),
        starts: now_ns(),
        ..Alert::default()
    };
    dispatcher.receivers.send_test(alert.into());
}
