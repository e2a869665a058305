//! The `arm` kind: runs the robot-arm simulator of `tidewire_sim`.
//!
//! [`Params`] only declares the options and keys; the node reads their values as [`arm::Options`].
//! The topic `truth` announces the faults that it injects.

use tidewire_edge::base::{Counts, NodeSpec, Stop};
use tidewire_edge::kinds::kind::{NodeKind, Placement, ResourceProfile, StopPhase, UrgentThread};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, TopicHint};
use tidewire_sim::arm;

use super::shared::simulator::{self, Simulator};

pub static KIND: NodeKind = NodeKind {
    name: "arm",
    summary: "Simulates a six-joint robot arm: IMU 200 Hz, joint states 100 Hz",
    command: Some("sim arm"),
    params: Params::keys,
    takes_types: false,
    check: params::check_as::<arm::Options>,
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Control, UrgentThread::Main),
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::Named("imu"), TopicHint::Named("joint_states"), TopicHint::Named("truth")],
    hooks: simulator::HOOKS,
};

params::declare! {
    /// Parameters of an `arm` node.
    pub struct Params {
        #[command(flatten)]
        #[serde(flatten)]
        pub simulator: Simulator => group(),
    }
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    simulator::run(spec, stop, counts, arm::run)
}
