//! The `gateway` simulator.

use tidewire_graph::{Class, TopicHint};
use tidewire_sim::gateway;

use super::kind::{Kind, Phase, Placement, Profile, UrgentThread};
use super::params::{self, Declared};
use super::shared::simulator::{self, Simulator};
use crate::base::{Counts, NodeSpec, Stop};

pub static KIND: Kind = Kind {
    name: "gateway",
    summary: "Simulates a trading gateway: quotes and trades of 20 symbols",
    command: Some("sim gateway"),
    params: Params::keys,
    takes_types: false,
    check: |params| params::check::<gateway::Options>(params).map(drop),
    run,
    stop_phase: Phase::Source,
    resources: Profile::new(Class::Control, UrgentThread::Main),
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
    let (participant, wiring, stats) = simulator::connect(spec, counts)?;
    Ok(gateway::run(&participant, &params::parse(spec)?, &wiring, stop.flag(), &stats)?)
}
