//! The `pump` kind: runs the pump simulator of `tidewire_sim`.
//!
//! [`Params`] only declares the options and keys; the node reads their values as [`pump::Options`].
//! The topic `truth` announces the faults that it injects.

use tidewire_edge::base::{Counts, NodeSpec, Stop};
use tidewire_edge::kinds::kind::{NodeKind, Placement, ResourceProfile, StopPhase, UrgentThread};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, TopicHint};
use tidewire_sim::pump;

use super::shared::simulator::{self, Simulator};

pub static KIND: NodeKind = NodeKind {
    name: "pump",
    summary: "Simulates a pump: vibration 1 kHz, current 100 Hz, temperature 10 Hz",
    command: Some("sim pump"),
    params: Params::keys,
    takes_types: false,
    check: params::check_as::<pump::Options>,
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Control, UrgentThread::Main),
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
    simulator::run(spec, stop, counts, pump::run)
}
