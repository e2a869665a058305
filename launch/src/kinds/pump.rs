//! The `pump` simulator.

use tidewire_graph::{Class, TopicHint};
use tidewire_sim::pump;

use super::kind::{Kind, Phase, Placement, Profile, UrgentThread};
use super::params::{self, Declared};
use super::shared::simulator::{self, Simulator};
use crate::base::{Counts, NodeSpec, Stop};

pub static KIND: Kind = Kind {
    name: "pump",
    summary: "Simulates a pump: vibration 1 kHz, current 100 Hz, temperature 10 Hz",
    command: Some("sim pump"),
    params: Params::keys,
    takes_types: false,
    check: |params| params::check::<pump::Options>(params).map(drop),
    run,
    stop_phase: Phase::Source,
    resources: Profile::new(Class::Control, UrgentThread::Main),
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[
        TopicHint::Named("vibration"),
        TopicHint::Named("current"),
        TopicHint::Named("temperature"),
        TopicHint::Named("truth"),
    ],
    hooks: simulator::HOOKS,
};

params::declare! {
    /// Parameters of a `pump` node.
    pub struct Params {
        /// Nominal shaft frequency, Hz
        #[arg(long, default_value_t = 24.75)]
        pub shaft_hz: f64 => optional(Float),
        /// Mean load, 0 to 1
        #[arg(long, default_value_t = 0.7)]
        pub load: f64 => optional(Float),
        #[command(flatten)]
        #[serde(flatten)]
        pub simulator: Simulator => group(),
    }
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (participant, wiring, stats) = simulator::connect(spec, counts)?;
    Ok(pump::run(&participant, &params::parse(spec)?, &wiring, stop.flag(), &stats)?)
}
