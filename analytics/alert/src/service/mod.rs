//! Alerting inside a server, whose rules and silences change while it runs.
//!
//! Rules come from the server's file, and from users who save them through its API. Receivers come
//! only from the file, so that no request can make the server call a new address. [`AlertService`]
//! sends commands to a worker thread, and reads the [`Overview`] that the worker publishes.

mod overview;
mod worker;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

pub use overview::{ListedAlert, Overview};
use parking_lot::Mutex;
use thiserror::Error;
use tidewire_bus::Participant;
use tidewire_cluster::View;
use worker::{AlertWorker, WorkerCommand};

use crate::error::{AlertError, RulesError};
use crate::receivers::Pauses;
pub use crate::recording::OpenEngine;
use crate::rules::{Rule, Rules};
pub use crate::silence::Silence;

pub struct ServiceOptions {
    /// The server's file of rules and receivers.
    pub file: Option<Rules>,
    /// The address of the dashboard, unless the file has another.
    pub dashboard: String,
    /// The recording's folder, which also keeps the alerts across restarts.
    pub dir: PathBuf,
    pub open_engine: OpenEngine,
    pub participant: Option<Participant>,
    /// The cluster whose log keeps the alerts, and whose leader sends them.
    pub cluster: Option<View>,
    /// Delays between attempts to reach a receiver.
    pub pauses: Pauses,
}

/// Why a server does not take a rule.
#[derive(Debug, Error)]
pub enum RuleRefusal {
    #[error(transparent)]
    Invalid(#[from] RulesError),
    #[error(
        "the server's file of alerts has a rule `{0}`: change it there, or choose another name"
    )]
    InFile(String),
    #[error(
        "the alert `{0}` reads anomalies from the bus, which this server has not joined: use `tidewire record --http`, or query the table `anomaly`"
    )]
    NoBus(String),
}

/// What the service and its thread share.
struct ServiceContext {
    file: Rules,
    has_bus: bool,
    overview: Mutex<Overview>,
    /// This ends a running query, during which the worker reads no commands.
    stop: Arc<AtomicBool>,
}

impl ServiceContext {
    fn read_rule(&self, name: &str, text: &str) -> Result<Rule, RuleRefusal> {
        if self.file.names().any(|known| known == name) {
            return Err(RuleRefusal::InFile(name.to_owned()));
        }
        let rule = Rule::parse(name, text)?;
        if rule.topic().is_some() && !self.has_bus {
            return Err(RuleRefusal::NoBus(name.to_owned()));
        }
        Ok(rule)
    }
}

/// Evaluates rules on a thread of its own, from the first [`Self::configure`] until [`Self::stop`].
pub struct AlertService {
    context: Arc<ServiceContext>,
    commands: Sender<WorkerCommand>,
    thread: Mutex<Option<JoinHandle<()>>>,
}

impl AlertService {
    /// # Errors
    /// No thread can be started.
    pub fn start(mut options: ServiceOptions) -> Result<Self, AlertError> {
        let file = options.file.take().unwrap_or_else(Rules::none);
        let context = Arc::new(ServiceContext {
            file: file.with_default_dashboard(&options.dashboard),
            has_bus: options.participant.is_some(),
            overview: Mutex::default(),
            stop: Arc::default(),
        });

        let (commands, received) = channel();
        let worker = AlertWorker::new(context.clone(), received);
        let thread = std::thread::Builder::new()
            .name("alert-rules".into())
            .stack_size(worker::STACK_BYTES)
            .spawn(move || worker.run(options))
            .map_err(AlertError::Thread)?;
        Ok(Self { context, commands, thread: Mutex::new(Some(thread)) })
    }

    /// Checks one rule, which is written as it would be under its name in a file.
    ///
    /// # Errors
    /// This server cannot evaluate it.
    pub fn check(&self, name: &str, text: &str) -> Result<(), RuleRefusal> {
        self.context.read_rule(name, text).map(drop)
    }

    /// Sets the rules that apply beside those of the file, by name, and the silences.
    pub fn configure(&self, rules: BTreeMap<String, String>, silences: Vec<Silence>) {
        self.send_command(WorkerCommand::Configure { rules, silences });
    }

    /// Sends each receiver but Alertmanager a notification that says it is a test.
    pub fn send_test(&self) {
        self.send_command(WorkerCommand::SendTest);
    }

    pub fn overview(&self) -> Overview {
        self.context.overview.lock().clone()
    }

    /// Ends a running query, and gives receivers a moment for their last notifications.
    pub fn stop(&self) {
        self.context.stop.store(true, Ordering::Relaxed);
        self.send_command(WorkerCommand::Stop);

        // The lock is held during the join, so that a second caller waits for the thread too.
        let mut thread = self.thread.lock();
        if let Some(handle) = thread.take() {
            // An error is a panic, which was already logged.
            let _ = handle.join();
        }
    }

    fn send_command(&self, command: WorkerCommand) {
        // It fails only once the thread has stopped.
        let _ = self.commands.send(command);
    }
}
