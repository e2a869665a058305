//! The alert node's main loop: runs queries when they are due, and reads anomalies as they arrive.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_qos::Profile;

use crate::alert::Alert;
use crate::dispatch::Dispatcher;
use crate::error::AlertError;
use crate::receivers::{AlertTopic, Pauses};
use crate::recording::Recording;
use crate::rules::Rules;
use crate::state::StateFile;
use crate::status::{AlertStats, Status};

/// How often the stop flag and the anomaly readers are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The rules, their inputs, and outputs besides the receivers that the rules name.
#[derive(Clone, Debug)]
pub struct Options {
    pub rules: Rules,
    /// Folder of the recording to query. Another process may write it.
    pub dir: Option<PathBuf>,
    /// Topic for [`tidewire_types::event::Alert`] samples.
    pub output: Option<String>,
    /// A file that keeps alerts across restarts, so that receivers are not notified twice.
    pub state: Option<PathBuf>,
    /// `FILE[::PROFILE]` or a shipped QoS profile, for what is read and written on the bus.
    pub qos: Option<String>,
    /// Delays between attempts to reach a receiver.
    pub pauses: Pauses,
}

impl Options {
    /// Default options for these rules.
    pub fn new(rules: Rules) -> Self {
        Self { rules, dir: None, output: None, state: None, qos: None, pauses: Pauses::default() }
    }
}

/// Evaluates the rules until `stop` is set. Calls `notify` when an alert fires or resolves.
///
/// # Errors
/// When rules lack a recording or the bus, when the bus refuses an endpoint, or when the state file
/// is invalid. Later failures become alerts.
pub fn run(
    options: &Options,
    participant: Option<&Participant>,
    stop: &AtomicBool,
    stats: &AlertStats,
    mut notify: impl FnMut(&Alert),
) -> Result<(), AlertError> {
    let rules = Arc::new(options.rules.clone());
    check_inputs(options, participant)?;

    let profile = options.qos.as_deref().map(load_profile).transpose()?;
    let mut topic = match (participant, &options.output) {
        (Some(participant), Some(output)) => {
            Some(AlertTopic::new(participant, output, profile.as_ref())?)
        }
        _ => None,
    };

    let state = options.state.as_deref().map(StateFile::open).transpose()?;
    let mut dispatcher = Dispatcher::start(
        rules,
        Recording::new(options.dir.as_deref()),
        options.pauses,
        state,
        None,
    )?;
    if let Some(participant) = participant
        && let Err(error) = dispatcher.subscribe(participant, profile.as_ref())
    {
        // The receivers' threads are already running.
        dispatcher.close();
        return Err(error);
    }
    // The samples of the previous process are gone from the topic: write them again.
    if let Some(topic) = &mut topic {
        topic.notify(&Vec::from_iter(dispatcher.evaluator.alert_state.firing()));
    }

    while !stop.load(Relaxed) {
        // The epoch is read before the round, so a sample that arrives during it ends the wait
        // below.
        let epoch = participant.map(Participant::epoch);
        let changes = dispatcher.round(participant).unwrap_or_default();
        if let Some(topic) = &mut topic {
            topic.notify(&changes);
        }
        for change in &changes {
            notify(change);
        }
        stats.set(status(&dispatcher, topic.as_ref()));

        if let (Some(participant), Some(epoch)) = (participant, epoch) {
            participant.wait_since(epoch, POLL_INTERVAL);
        } else {
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    dispatcher.close();
    stats.set(status(&dispatcher, topic.as_ref()));
    Ok(())
}

/// Checks that each rule has what it reads: a recording, or the bus.
fn check_inputs(options: &Options, participant: Option<&Participant>) -> Result<(), AlertError> {
    let rules = &options.rules.rules;
    if options.dir.is_none()
        && let Some(rule) = rules.iter().find(|rule| rule.topic().is_none())
    {
        return Err(AlertError::NoRecording { rule: rule.name.clone() });
    }
    if participant.is_none()
        && let Some(rule) = rules.iter().find(|rule| rule.topic().is_some())
    {
        return Err(AlertError::NoBus { rule: rule.name.clone() });
    }
    Ok(())
}

fn load_profile(spec: &str) -> Result<Profile, AlertError> {
    tidewire_qos::load(spec).map_err(|source| AlertError::Qos { spec: spec.to_owned(), source })
}

fn status(dispatcher: &Dispatcher, topic: Option<&AlertTopic>) -> Status {
    Status {
        written: topic.map_or(0, |topic| topic.written),
        refused: topic.map_or(0, |topic| topic.refused),
        ..dispatcher.status()
    }
}
