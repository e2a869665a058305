//! The `gateway` kind: runs the trading-gateway simulator of `tidewire_sim`.
//!
//! [`Params`] only declares the options and keys; the node reads their values as
//! [`gateway::Options`]. The topic `truth` announces the faults that it injects.

use tidewire_edge::base::{Counts, NodeSpec, Stop};
use tidewire_edge::kinds::kind::{NodeKind, Placement, ResourceProfile, StopPhase, UrgentThread};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, TopicHint};
use tidewire_sim::gateway;

use super::shared::simulator::{self, Simulator};

pub static KIND: NodeKind = NodeKind {
    name: "gateway",
    summary: "Simulates a trading gateway: quotes and trades of 20 symbols",
    command: Some("sim gateway"),
    params: Params::keys,
    takes_types: false,
    check: params::check_as::<gateway::Options>,
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Control, UrgentThread::Main),
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::Named("quotes"), TopicHint::Named("trades"), TopicHint::Named("truth")],
    hooks: simulator::HOOKS,
};

params::declare! {
    /// Parameters of a `gateway` node.
    pub struct Params {
        /// Mean events per second
        #[arg(short, long, value_name = "HZ", default_value_t = 2000.0)]
        pub rate: f64 => optional(Float),
        /// Fraction of events that are trades [default: 0.15]
        #[arg(skip)]
        pub trades: Option<f64> => optional(Float),
        #[command(flatten)]
        #[serde(flatten)]
        pub simulator: Simulator => group(),
    }
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    simulator::run(spec, stop, counts, gateway::run)
}
