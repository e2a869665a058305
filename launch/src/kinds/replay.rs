//! The player of a recording as a node.

use std::sync::Arc;

use anyhow::ensure;
use parking_lot::Mutex;
use tidewire_replay::{Progress, ReplayOptions, Summary};

use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::bus;
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Plays until the end, or until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut options: ReplayOptions = kinds::params(spec)?;
    options.qos = spec.qos.clone().or(options.qos);
    ensure!(
        !options.start_paused || options.control.is_some(),
        "`start_paused`: nobody could end the pause; add `control: TOPIC`"
    );
    let seen: Arc<Mutex<Option<Progress>>> = Arc::default();
    counts.provide({
        let seen = seen.clone();
        move || {
            let progress = seen.lock();
            let note =
                progress.as_ref().map(|p| format!("{} samples", p.samples)).unwrap_or_default();
            Report { ready: progress.is_some(), note, ..Report::default() }
        }
    });
    let participant = bus::join(spec.domain, &spec.name, &spec.network, options.qos.as_deref())?;
    let summary = tidewire_replay::run(&participant, &options, stop.flag(), &mut |progress| {
        *seen.lock() = Some(progress);
    })?;
    let report = report(&summary);
    counts.provide(move || report.clone());
    Ok(())
}

fn report(summary: &Summary) -> Report {
    let note = match summary.damaged {
        0 => String::new(),
        n => format!("{n} damaged parts of the recording left out"),
    };
    let mut report = Report { ready: true, note, ..Report::default() };
    for topic in &summary.topics {
        report
            .topics
            .entry(topic.topic.clone())
            .or_default()
            .add(&TopicReport { written: topic.samples, ..TopicReport::default() });
    }
    report
}
