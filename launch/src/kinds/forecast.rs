//! The `forecast` kind: forecasts the fields of live topics, and publishes the forecasts.
//!
//! [`Params`] only declares the options and keys; [`parse`] reads their values.

use std::sync::Arc;

use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::Value;
use tidewire_bus::Participant;
use tidewire_csv::CsvError;
use tidewire_detect::{DetectStats, ForecastNodeOptions, ForecastSetup};
use tidewire_edge::base::late_network::{self, Attempt};
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, TopicReport, bus, time};
use tidewire_edge::kinds::kind::{KindHooks, NodeKind, Placement, ResourceProfile, StopPhase};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_forecast::{Pretrained, Zone};
use tidewire_graph::TopicHint;
use tidewire_models::bolt::Bolt;
use tidewire_types::event::Forecast;

pub static KIND: NodeKind = NodeKind {
    name: "forecast",
    summary: "Forecasts live topics",
    command: Some("forecast"),
    params: Params::keys,
    takes_types: false,
    check: |params| parse(params).map(drop),
    run: |spec, stop, counts| run(spec, stop, counts, |_| {}),
    stop_phase: StopPhase::Detector,
    resources: ResourceProfile::ANALYSIS,
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("output", "forecast")],
    hooks: KindHooks::NONE,
};

params::declare! {
    /// Parameters of a `forecast` node.
    pub struct Params {
        /// Live topic or pattern (repeatable)
        #[arg(long = "live", value_name = "TOPIC")]
        pub topics: Vec<String> => required(List(&Text)),
        /// Only this field (repeatable)
        #[arg(long = "field", value_name = "FIELD")]
        pub fields: Vec<String> => optional(List(&Text)),
        /// Number of values to forecast
        #[arg(long, value_name = "N", default_value_t = 24, value_parser = clap::value_parser!(u32).range(1..=1000))]
        pub steps: u32 => optional(Int),
        /// Average faster topics and recordings over intervals of this length
        #[arg(long = "every", value_name = "TIME", value_parser = time::millis, default_value = "1s")]
        pub every_ms: i64 => optional(Int).help("Average faster topics over this many ms [default: 1000]"),
        /// Pretrained model that competes with the other methods: a name such as chronos-bolt-tiny, or a folder
        #[arg(long, value_name = "NAME|DIR")]
        pub model: Option<String> => optional(InputFile),
        /// Time zone of the daily and weekly seasons, such as Europe/Berlin or +01:00 [default: UTC]
        #[arg(skip)]
        pub zone: Option<String> => optional(Text),
        /// Topic for the forecasts of live topics
        #[arg(long, default_value = "forecast")]
        pub output: String => optional(Text),
        /// History depth of the readers [default: 4096]
        #[arg(skip)]
        pub depth: Option<u32> => optional(Int),
    }
}

/// The parameters that name something to look up or load. [`ForecastNodeOptions`] has all others.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Setup {
    pub zone: String,
    pub model: Option<String>,
}

impl Setup {
    /// Looks up the zone, and loads the model.
    pub fn open(&self) -> anyhow::Result<ForecastSetup> {
        let zone = time_zone(&self.zone)?.map(Zone::from).unwrap_or_default();
        let model = self.model.as_deref().map(Bolt::open).transpose()?;
        Ok(ForecastSetup { zone, model: model.map(|model| Arc::new(model) as Arc<dyn Pretrained>) })
    }
}

/// The zone with this name or offset. `None` if the name is empty.
pub fn time_zone(name: &str) -> Result<Option<TimeZone>, CsvError> {
    tidewire_csv::Options { zone: name.into(), ..Default::default() }.time_zone()
}

/// Splits the parameters and checks the zone. The model is loaded only when the node runs.
fn parse(params: &Value) -> anyhow::Result<(ForecastNodeOptions, Setup)> {
    let mut rest = params.as_object().cloned().unwrap_or_default();
    let setup: Setup = params::from_json(&rest.clone().into())?;
    rest.retain(|key, _| key != "zone" && key != "model");
    time_zone(&setup.zone)?;
    Ok((params::from_json(&rest.into())?, setup))
}

/// Forecasts until stopped, and passes each forecast to `emit`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    mut emit: impl FnMut(&Forecast),
) -> anyhow::Result<()> {
    late_network::run(stop, counts, |attempt| run_once(spec, attempt, counts, &mut emit))
}

fn run_once(
    spec: &NodeSpec,
    attempt: &Attempt,
    counts: &Counts,
    emit: impl FnMut(&Forecast),
) -> anyhow::Result<()> {
    let (mut options, setup) = params::validated(spec, parse(&spec.params))?;
    let setup = setup.open()?;
    for topic in options.topics.iter_mut().chain([&mut options.output]) {
        *topic = spec.topic(topic);
    }

    let types = bus::registry(&spec.types)?;
    let participant = attempt.participant(|| spec.join())?;
    let stats = Arc::new(DetectStats::default());
    counts.provide({
        let participant = participant.clone();
        let stats = stats.clone();
        let inputs = options.topics.clone();
        let output = options.output.clone();
        move || report(&participant, &stats, &inputs, &output)
    });

    tidewire_detect::forecast_with(
        &participant,
        &types,
        &options,
        &setup,
        attempt.stop.flag(),
        &stats,
        emit,
    )?;
    Ok(())
}

fn report(
    participant: &Participant,
    stats: &DetectStats,
    inputs: &[String],
    output: &str,
) -> Report {
    // The counters are those of a detector. Here `opened` counts forecasts.
    let totals = stats.snapshot();
    let forecasts = TopicReport {
        written: totals.opened.saturating_sub(totals.unpublished),
        refused: totals.unpublished,
        ..TopicReport::default()
    };

    let discovered = participant.topics();
    let has_reader = discovered.iter().flat_map(|topic| &topic.readers).any(|reader| reader.own);
    let mut notes = Vec::new();
    if !has_reader {
        notes.push(format!("waiting for a writer of {}", inputs.join(", ")));
    }
    if totals.lost > 0 {
        notes.push(format!("{} samples lost on the way", totals.lost));
    }
    if totals.late > 0 {
        notes.push(format!("{} samples out of time order skipped", totals.late));
    }

    Report {
        // The node is always ready, since its sources may wait for it before they write.
        ready: true,
        topics: [(output.to_owned(), forecasts)].into(),
        note: notes.join(", "),
        ..Report::default()
    }
}
