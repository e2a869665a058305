//! The thread of an [`AlertService`](super::AlertService).

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};

use super::overview::{Overview, SavedRule};
use super::{ServiceContext, ServiceOptions};
use crate::alert::{Alert, NAME, SUMMARY};
use crate::dispatch::Dispatcher;
use crate::notification::Notification;
use crate::receivers::Pauses;
use crate::recording::Recording;
use crate::rules::Rules;
use crate::silence::Silence;
use crate::state::{Saved, StateFile};

/// InfluxQL recurses on the caller's thread.
pub(super) const STACK_BYTES: usize = 16 << 20;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// This file in the recording keeps the alerts across restarts.
const STATE_FILE: &str = "alerts.json";

pub(super) enum Command {
    Configure { rules: BTreeMap<String, String>, silences: Vec<Silence> },
    SendTest,
    Stop,
}

pub(super) struct Worker {
    context: Arc<ServiceContext>,
    commands: Receiver<Command>,
    saved: BTreeMap<String, SavedRule>,
}

impl Worker {
    pub fn new(context: Arc<ServiceContext>, commands: Receiver<Command>) -> Self {
        Self { context, commands, saved: BTreeMap::new() }
    }

    pub fn run(mut self, options: ServiceOptions) {
        let state_file = options.dir.join(STATE_FILE);
        let Some(silences) = self.wait_until_needed(&state_file) else { return };
        let recording =
            Recording::of_server(&options.dir, options.open_engine, self.context.stop.clone());
        let mut dispatcher = match Dispatcher::start(
            self.rules(),
            recording,
            Pauses::default(),
            Some(open_state(&state_file)),
        ) {
            Ok(dispatcher) => dispatcher,
            Err(error) => return tracing::error!("alert rules are not evaluated: {error}"),
        };
        let participant = options.participant.as_ref();
        self.apply(&mut dispatcher, silences, participant);
        loop {
            dispatcher.is_standby = (options.is_standby)();
            match dispatcher.round(participant) {
                Some(changes) => {
                    changes.iter().for_each(log);
                    self.publish(&dispatcher);
                }
                None => self.context.overview.lock().update_receivers(&dispatcher),
            }
            if !self.obey(&mut dispatcher, participant) {
                return dispatcher.close();
            }
        }
    }

    /// A server without alerts neither polls nor writes a state file. Returns `None` if it stops first.
    fn wait_until_needed(&mut self, state_file: &Path) -> Option<Vec<Silence>> {
        loop {
            match self.commands.recv().ok()? {
                Command::Configure { rules, silences } => {
                    self.read_rules(rules);
                    if !self.saved.is_empty()
                        || !self.context.file.is_empty()
                        || state_file.exists()
                    {
                        return Some(silences);
                    }
                }
                Command::SendTest => {}
                Command::Stop => return None,
            }
        }
    }

    /// Waits a moment, and carries out all commands that have come. Returns whether to go on.
    fn obey(&mut self, dispatcher: &mut Dispatcher, participant: Option<&Participant>) -> bool {
        let mut wait = POLL_INTERVAL;
        loop {
            match self.commands.recv_timeout(std::mem::take(&mut wait)) {
                Ok(Command::Configure { rules, silences }) => {
                    self.read_rules(rules);
                    self.apply(dispatcher, silences, participant);
                }
                Ok(Command::SendTest) => send_test(dispatcher),
                Err(RecvTimeoutError::Timeout) => return true,
                Ok(Command::Stop) | Err(RecvTimeoutError::Disconnected) => return false,
            }
        }
    }

    fn read_rules(&mut self, texts: BTreeMap<String, String>) {
        let mut known = std::mem::take(&mut self.saved);
        for (name, text) in texts {
            let unchanged = known.remove(&name).filter(|rule| rule.text == text);
            let rule = unchanged.unwrap_or_else(|| SavedRule {
                parsed: self.context.read_rule(&name, &text),
                text,
            });
            self.saved.insert(name, rule);
        }
    }

    fn rules(&self) -> Arc<Rules> {
        let mut rules = self.context.file.clone();
        rules.rules.extend(self.saved.values().flat_map(|rule| &rule.parsed).cloned());
        Arc::new(rules)
    }

    fn apply(
        &self,
        dispatcher: &mut Dispatcher,
        silences: Vec<Silence>,
        participant: Option<&Participant>,
    ) {
        dispatcher.silencer.silences = silences;
        dispatcher.set_rules(self.rules());
        if let Some(Err(error)) = participant.map(|it| dispatcher.subscribe(it, None)) {
            tracing::error!("alert rules cannot read their anomalies: {error}");
        }
        self.publish(dispatcher);
    }

    fn publish(&self, dispatcher: &Dispatcher) {
        *self.context.overview.lock() = Overview::of(dispatcher, &self.context.file, &self.saved);
    }
}

/// A damaged state must not keep a database from starting. At worst, alerts are sent again.
fn open_state(path: &Path) -> (StateFile, Saved) {
    StateFile::open(path).unwrap_or_else(|_| {
        tracing::warn!(
            "{} is unreadable, so alerts that still fire are sent again",
            path.display()
        );
        (StateFile::at(path), Saved::default())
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
        labels: [(NAME.to_owned(), "Test".to_owned())].into(),
        annotations: [(SUMMARY.to_owned(), "This is a test from Tidewire's dashboard.".to_owned())]
            .into(),
        starts: now_ns(),
        ..Alert::default()
    };
    dispatcher.receivers.enqueue(&[alert.into()]);
}
