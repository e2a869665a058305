//! The alert node's main loop: runs queries when they are due, and reads anomalies as they arrive.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};
use tidewire_qos::{Profile, Qos};

use crate::alert::Alert;
use crate::anomalies::Anomalies;
use crate::error::AlertError;
use crate::evaluator::Evaluator;
use crate::receivers::{Pauses, Receivers, Topic};
use crate::rules::Rules;
use crate::state::{Saved, StateFile};
use crate::status::{AlertStats, Status};

/// How often the stop flag and the anomaly readers are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long receivers get for their last notifications.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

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
    let first = |on_bus| rules.rules.iter().find(|rule| rule.topic().is_some() == on_bus);
    if let (Some(rule), None) = (first(false), &options.dir) {
        return Err(AlertError::NoRecording { rule: rule.name.clone() });
    }
    if let (Some(rule), None) = (first(true), participant) {
        return Err(AlertError::NoBus { rule: rule.name.clone() });
    }
    let profile = options.qos.as_deref().map(|spec| {
        tidewire_qos::load(spec).map_err(|source| AlertError::Qos { spec: spec.to_owned(), source })
    });
    let profile = profile.transpose()?;
    let mut topic = match (participant, &options.output) {
        (Some(participant), Some(output)) => {
            Some(Topic::new(participant, output, profile.as_ref())?)
        }
        _ => None,
    };
    let mut anomalies =
        participant.map_or(Ok(Vec::new()), |p| read(&rules, p, profile.as_ref()))?;

    let (mut file, saved) = match options.state.as_deref().map(StateFile::open).transpose()? {
        Some((file, saved)) => (Some(file), saved),
        None => (None, Saved::default()),
    };
    let mut evaluator = Evaluator::new(rules.clone(), options.dir.as_deref());
    let mut changed = Vec::new();
    let is_known = |name: &str| rules.rules.iter().any(|rule| rule.name == name);
    evaluator.alert_state.restore(saved.alerts, is_known, now_ns(), &mut changed);
    // The samples of the previous process are gone from the topic: write them again.
    let restored: Vec<Alert> = evaluator.alert_state.firing().collect();
    topic.iter_mut().for_each(|topic| topic.notify(&restored));
    let receivers = Receivers::start(&rules, options.pauses, saved.waiting, &restored)?;

    let mut saved_changes = None;
    while !stop.load(Relaxed) {
        let epoch = participant.map(Participant::epoch);
        for anomalies in &mut anomalies {
            let states = participant.map(|p| anomalies.take(p)).unwrap_or_default();
            for state in states {
                evaluator.found(anomalies.topic(), &state, now_ns(), &mut changed);
            }
        }
        let evaluated = evaluator.evaluate_due(now_ns(), &mut changed);
        if evaluated || !changed.is_empty() {
            receivers.notify(&changed);
            receivers.refresh(evaluator.alert_state.firing());
            topic.iter_mut().for_each(|topic| topic.notify(&changed));
            changed.drain(..).for_each(|alert| notify(&alert));
        }
        let changes = Some((evaluator.alert_state.changes, receivers.changes()));
        if saved_changes != changes {
            saved_changes = changes;
            file.iter_mut().for_each(|file| file.save(&to_save(&evaluator, &receivers)));
        }
        stats.set(status(&evaluator, &receivers, topic.as_ref()));
        match (participant, epoch) {
            (Some(participant), Some(epoch)) => drop(participant.wait_since(epoch, POLL_INTERVAL)),
            _ => std::thread::sleep(POLL_INTERVAL),
        }
    }
    receivers.close(SHUTDOWN_TIMEOUT);
    file.iter_mut().for_each(|file| file.save(&to_save(&evaluator, &receivers)));
    stats.set(status(&evaluator, &receivers, topic.as_ref()));
    Ok(())
}

/// A reader for each topic of anomalies.
fn read(
    rules: &Rules,
    participant: &Participant,
    profile: Option<&Profile>,
) -> Result<Vec<Anomalies>, AlertError> {
    let mut topics: Vec<&str> = rules.rules.iter().filter_map(|rule| rule.topic()).collect();
    topics.sort_unstable();
    topics.dedup();
    let reader = |topic: &&str| {
        let qos = profile.map_or_else(Qos::event, |profile| profile.reader_qos(topic));
        Anomalies::new(participant, topic, &qos)
    };
    topics.iter().map(reader).collect()
}

fn to_save(evaluator: &Evaluator, receivers: &Receivers) -> Saved {
    Saved { alerts: evaluator.alert_state.entries(), waiting: receivers.waiting() }
}

fn status(evaluator: &Evaluator, receivers: &Receivers, topic: Option<&Topic>) -> Status {
    let (pending, firing) = evaluator.alert_state.counts();
    let failing = evaluator.failures().map(|(rule, why)| (rule.to_owned(), why.to_owned()));
    Status {
        ready: true,
        rules: evaluator.rules.rules.len(),
        pending,
        firing,
        failing: failing.collect(),
        written: topic.map_or(0, |topic| topic.written),
        refused: topic.map_or(0, |topic| topic.refused),
        receivers: receivers.status(),
    }
}
