//! The built-in kinds of nodes. The same code runs under `tidewire up` and as a subcommand.
//!
//! To add a kind, write a file with a [`params::declare!`](params) struct and a [`NodeKind`] value
//! called `KIND`, and list it below. Then run the crate's tests with `TIDEWIRE_BLESS=1` to
//! regenerate the reference page and the JSON Schema.

pub mod kind;
pub mod params;
#[cfg(test)]
mod reference;
pub mod shared;

pub mod alert;
pub mod arm;
pub mod bridge;
pub mod csv;
pub mod detect;
pub mod forecast;
pub mod gateway;
pub mod ingress;
pub mod pump;
pub mod python;
pub mod record;
pub mod replay;
pub mod serve;
pub mod stream;
pub mod view;

use std::sync::LazyLock;

use anyhow::Context;
use tidewire_graph::{Command, KindSchema, Node};

use self::kind::{NodeKind, ParamMap};
use self::params::InvalidParams;
use crate::base::{Counts, NodeSpec, Remedy, Stop, Usage};

/// All kinds, in the order of the reference page.
pub static ALL: &[&NodeKind] = &[
    &pump::KIND,
    &arm::KIND,
    &gateway::KIND,
    &csv::KIND,
    &record::KIND,
    &serve::KIND,
    &replay::KIND,
    &detect::KIND,
    &forecast::KIND,
    &stream::KIND,
    &alert::KIND,
    &bridge::KIND,
    &python::KIND,
    &ingress::KIND,
    &view::KIND,
];

/// All kinds, for the parser of launch files.
pub static SCHEMAS: LazyLock<Vec<KindSchema>> =
    LazyLock::new(|| ALL.iter().map(|kind| kind.schema()).collect());

pub fn find(name: &str) -> Option<&'static NodeKind> {
    ALL.iter().copied().find(|kind| kind.name == name)
}

/// Whether nodes of this kind have a participant.
pub fn joins_bus(kind: &str) -> bool {
    kind != serve::KIND.name
}

/// Whether nodes of this kind publish nothing that a robot would act on.
pub fn only_listens(kind: &str) -> bool {
    kind == record::KIND.name
}

/// Runs a node until it ends or `stop` is set.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    crate::base::memory::manage_queues(spec.resources.memory);
    // Joining the bus imposes these settings too, but bridges and viewers build their participants
    // themselves.
    if joins_bus(&spec.kind) {
        crate::base::ros::impose(&spec.network, spec.qos.as_deref())?;
    }
    dispatch(spec, stop, counts).with_context(|| format!("node `{}` ({})", spec.name, spec.kind))
}

fn dispatch(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let Some(kind) = find(&spec.kind) else {
        return Err(Usage(format!("`{}` is not a built-in kind of node", spec.kind)).into());
    };
    match (kind.run)(spec, stop, counts) {
        Err(error) if error.is::<InvalidParams>() => Err(error).remedy(kind.help_hint()),
        result => result,
    }
}

/// The kind and parameters of a node in a launch file; `None` for an external program.
pub fn of(node: &Node) -> Option<(&'static NodeKind, &ParamMap)> {
    let Command::Builtin { kind, params } = &node.command else { return None };
    Some((find(kind)?, params))
}
