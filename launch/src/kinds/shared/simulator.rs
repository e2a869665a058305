//! What the simulators and the CSV player share: the options for injected faults, joining the bus,
//! and the report of what they have written.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};
use tidewire_bus::Participant;
use tidewire_edge::base::{Counts, NodeSpec, Report, Stop, TopicReport, bus, late_network, time};
use tidewire_edge::kinds::kind::KindHooks;
use tidewire_edge::kinds::params;
use tidewire_sim::{SimError, Stats, Wiring};

params::declare! {
    /// Parameters of every simulator.
    pub struct Simulator {
        /// Collection point
        #[arg(long)]
        pub point: Option<String> => optional(Text)
            .help("Collection point [default: the node's full name]"),
        /// Seed of noise and faults
        #[arg(long, default_value_t = 1)]
        pub seed: u64 => optional(Int),
        #[command(flatten)]
        pub faults: Faults => optional(Any)
            .help("Faults to inject: {kinds, first_s, every_s, lasts_s}; `kinds` as in `--faults`"),
    }
}

/// The options that make up the key `faults`.
#[derive(Clone, Debug, clap::Args, Serialize)]
pub struct Faults {
    /// Faults to inject, comma-separated; `none` for none [default: depends on the simulator]
    #[arg(long = "faults", value_delimiter = ',', value_name = "KIND")]
    #[serde(serialize_with = "without_none")]
    kinds: Option<Vec<FaultKind>>,
    /// Seconds before the first fault
    #[arg(long = "first-fault", default_value_t = 15.0, value_name = "S", value_parser = time::float_seconds)]
    first_s: f64,
    /// Mean seconds between faults
    #[arg(long = "fault-every", default_value_t = 30.0, value_name = "S", value_parser = time::float_seconds)]
    every_s: f64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[value(rename_all = "snake_case")]
#[serde(rename_all = "snake_case")]
enum FaultKind {
    None,
    Bearing,
    StuckCurrent,
    StuckTemperature,
    Drift,
    Collision,
    FlashCrash,
    StaleFeed,
}

/// Turns `--faults none` into an empty list. Without the option the result is null, which leaves
/// the simulator its default faults.
fn without_none<S: Serializer>(kinds: &Option<Vec<FaultKind>>, to: S) -> Result<S::Ok, S::Error> {
    let mut kinds = kinds.clone();
    if let Some(kinds) = &mut kinds {
        kinds.retain(|kind| *kind != FaultKind::None);
    }
    kinds.serialize(to)
}

/// In a launch file, a source's collection point is its full name by default.
pub const HOOKS: KindHooks =
    KindHooks { defaults: |launch, params| launch.default_point(params), ..KindHooks::NONE };

/// Runs a simulator, which starts over for a network that comes later.
pub fn run<O: DeserializeOwned>(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    simulate: fn(&Participant, &O, &Wiring, &AtomicBool, &Stats) -> Result<(), SimError>,
) -> anyhow::Result<()> {
    let options = params::parse(spec)?;
    let mut is_first_attempt = true;
    late_network::run(stop, counts, |attempt| {
        let participant = attempt.participant(|| spec.join())?;
        let (mut wiring, stats) = wire(spec, counts)?;
        if !is_first_attempt {
            // The readers that the launcher has named may have ended by now.
            wiring.wait_for.clear();
        }
        is_first_attempt = false;
        Ok(simulate(&participant, &options, &wiring, attempt.stop.flag(), &stats)?)
    })
}

/// Says how a source writes, and has `counts` report what it has written.
pub fn wire(spec: &NodeSpec, counts: &Counts) -> anyhow::Result<(Wiring, Stats)> {
    let wiring = Wiring {
        remap: spec.remap.clone(),
        profile: bus::profile(spec.qos.as_deref())?,
        wait_for: spec.wait_for.clone(),
        // Zero selects the default time to wait for those readers.
        patience: Duration::ZERO,
    };
    let stats = Stats::default();
    counts.provide({
        let stats = stats.clone();
        move || report(&stats)
    });
    Ok((wiring, stats))
}

fn report(stats: &Stats) -> Report {
    let topics = stats.topics().into_iter().map(|count| {
        let tidewire_sim::TopicCount { topic, written, refused, unread } = count;
        (topic, TopicReport { written, refused, unread, ..TopicReport::default() })
    });
    Report { ready: stats.is_ready(), topics: topics.collect(), ..Report::default() }
}
