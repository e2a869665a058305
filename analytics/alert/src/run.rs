//! Rules at work until told to stop: queries when they are due, anomalies as they come.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tidewire_bus::{Participant, now_ns};
use tidewire_qos::{Profile, Qos};

use crate::alert::Alert;
use crate::anomalies::Anomalies;
use crate::error::AlertError;
use crate::receivers::{Pauses, Receivers, Topic};
use crate::rules::Rules;
use crate::state::{Saved, StateFile};
use crate::status::{AlertStats, Status};
use crate::watch::Watch;

/// How long a stop or an anomaly may go unseen.
const TICK: Duration = Duration::from_millis(50);

/// How long receivers may take at the end.
const LAST_WORDS: Duration = Duration::from_secs(2);

/// What to watch, and who is told besides those that the rules name.
#[derive(Clone, Debug)]
pub struct Options {
    /// The rules.
    pub rules: Rules,
    /// Folder of the recording that queries are about. Another process may write it.
    pub dir: Option<PathBuf>,
    /// Topic for [`tidewire_types::event::Alert`] samples.
    pub output: Option<String>,
    /// A file that keeps alerts over a restart, so that nobody is told of them again.
    pub state: Option<PathBuf>,
    /// `FILE[::PROFILE]` or a shipped QoS profile, for what is read and written on the bus.
    pub qos: Option<String>,
    /// Between tries to reach a receiver.
    pub pauses: Pauses,
}

impl Options {
    /// These rules, and nothing else.
    pub fn new(rules: Rules) -> Self {
        Self { rules, dir: None, output: None, state: None, qos: None, pauses: Pauses::default() }
    }
}

/// Watches until `stop` is set. `tell` hears of each alert when it begins to fire and when it is over.
///
/// # Errors
/// When rules lack a recording or the bus, when the bus refuses an endpoint, or when the state file is none. Later
/// failures are alerts.
pub fn run(
    options: &Options,
    participant: Option<&Participant>,
    stop: &AtomicBool,
    stats: &AlertStats,
    mut tell: impl FnMut(&Alert),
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
    let mut watch = Watch::new(rules.clone(), options.dir.as_deref());
    let mut changed = Vec::new();
    let is_known = |name: &str| rules.rules.iter().any(|rule| rule.name == name);
    watch.book.restore(saved.alerts, is_known, now_ns(), &mut changed);
    // Whoever reads the topic has lost what the last process wrote.
    let standing: Vec<Alert> = watch.book.firing().collect();
    topic.iter_mut().for_each(|topic| topic.tell(&standing));
    let receivers = Receivers::start(&rules, options.pauses, saved.waiting, &standing)?;

    let mut kept = None;
    while !stop.load(Relaxed) {
        let epoch = participant.map(Participant::epoch);
        for anomalies in &mut anomalies {
            let states = participant.map(|p| anomalies.take(p)).unwrap_or_default();
            for state in states {
                watch.found(anomalies.topic(), &state, now_ns(), &mut changed);
            }
        }
        let asked = watch.turn(now_ns(), &mut changed);
        if asked || !changed.is_empty() {
            receivers.tell(&changed);
            receivers.refresh(watch.book.firing());
            topic.iter_mut().for_each(|topic| topic.tell(&changed));
            changed.drain(..).for_each(|alert| tell(&alert));
        }
        let changes = Some((watch.book.changes, receivers.changes()));
        if kept != changes {
            kept = changes;
            file.iter_mut().for_each(|file| file.save(&to_save(&watch, &receivers)));
        }
        stats.set(status(&watch, &receivers, topic.as_ref()));
        match (participant, epoch) {
            (Some(participant), Some(epoch)) => drop(participant.wait_since(epoch, TICK)),
            _ => std::thread::sleep(TICK),
        }
    }
    receivers.close(LAST_WORDS);
    file.iter_mut().for_each(|file| file.save(&to_save(&watch, &receivers)));
    stats.set(status(&watch, &receivers, topic.as_ref()));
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

fn to_save(watch: &Watch, receivers: &Receivers) -> Saved {
    Saved { alerts: watch.book.entries(), waiting: receivers.waiting() }
}

fn status(watch: &Watch, receivers: &Receivers, topic: Option<&Topic>) -> Status {
    let (pending, firing) = watch.book.counts();
    let failing = watch.troubles().map(|(rule, why)| (rule.to_owned(), why.to_owned()));
    Status {
        ready: true,
        rules: watch.rules.rules.len(),
        pending,
        firing,
        failing: failing.collect(),
        written: topic.map_or(0, |topic| topic.written),
        refused: topic.map_or(0, |topic| topic.refused),
        receivers: receivers.status(),
    }
}
