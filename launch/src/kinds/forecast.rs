//! What topics are expected to do next, as a node.

use std::sync::Arc;

use tidewire_detect::{AheadOptions, DetectStats};
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};
use tidewire_types::event::Forecast;

use crate::base::node::{Counts, Stop};
use crate::kinds;
use crate::base::bus;
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// Parameters of a `forecast` node.
pub type Params = AheadOptions;

/// What a launch file may say of one.
pub fn schema() -> KindSchema {
    let optional = ParamSpec::optional;
    let strings = ParamType::List(&ParamType::String);
    KindSchema {
        name: "forecast",
        help: "says what live topics are expected to do next",
        params: vec![
            ParamSpec::required("topics", strings, "topics, or patterns"),
            optional("fields", strings, "only these fields"),
            optional("steps", ParamType::Int, "how many values are foretold"),
            optional(
                "every_ms",
                ParamType::Int,
                "means of so many ms are taken where samples come more often",
            ),
            optional("output", ParamType::String, "topic that the forecasts go to"),
            optional("depth", ParamType::Int, "samples a reader holds before it drops the oldest"),
        ],
        reads: vec![],
        writes: vec![TopicHint::ParamOr("output", "forecast")],
    }
}

/// Foretells until stopped.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    tell: impl FnMut(&Forecast),
) -> anyhow::Result<()> {
    let mut options: Params = kinds::params(spec)?;
    for topic in options.topics.iter_mut().chain([&mut options.output]) {
        if let Some(name) = spec.remap.get(topic) {
            topic.clone_from(name);
        }
    }
    let types = bus::registry(&spec.types)?;
    let participant = bus::join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref())?;
    let stats = Arc::new(DetectStats::default());
    counts.provide({
        let (stats, output) = (stats.clone(), options.output.clone());
        let (participant, topics) = (participant.clone(), options.topics.join(", "));
        move || {
            let s = stats.snapshot();
            let written = s.opened.saturating_sub(s.unpublished);
            let count = TopicReport { written, refused: s.unpublished, ..TopicReport::default() };
            let own = participant.topics();
            let ready = own.iter().flat_map(|topic| &topic.readers).any(|reader| reader.own);
            let mut notes = Vec::new();
            if !ready {
                notes.push(format!("waiting for a writer of {topics}"));
            }
            if s.lost > 0 {
                notes.push(format!("{} samples lost on the way", s.lost));
            }
            // Others may wait for it before they write.
            Report {
                ready: true,
                topics: [(output.clone(), count)].into(),
                note: notes.join(", "),
                ..Report::default()
            }
        }
    });
    tidewire_detect::foretell(&participant, &types, &options, stop.flag(), &stats, tell)?;
    Ok(())
}
