//! The kinds of nodes that both programs have, and the list to which the full one adds its own. The
//! same code runs under `tidewire up` and as a subcommand.

pub mod kind;
pub mod params;
pub mod shared;

pub mod bridge;
pub mod ingress;
pub mod python;
pub mod record;
pub mod replay;

use std::sync::OnceLock;

use anyhow::{Context, bail};
use tidewire_graph::{Command, KindSchema, Node};

use self::kind::{NodeKind, ParamMap};
use self::params::InvalidParams;
use crate::base::{Counts, NodeSpec, Remedy, Stop, Usage, edition};

/// The names of the full program's kinds. The small one tells by them what it lacks from a typo.
pub const NAMES: [&str; 15] = [
    "pump", "arm", "gateway", "csv", "record", SERVE, "replay", "detect", "forecast", "stream",
    "alert", "bridge", "python", "ingress", "view",
];

/// The one kind without a participant. It serves the dashboards that outlast a run.
pub const SERVE: &str = "serve";

static OF_EDGE: &[&NodeKind] =
    &[&record::KIND, &replay::KIND, &bridge::KIND, &python::KIND, &ingress::KIND];

static INSTALLED: OnceLock<&[&NodeKind]> = OnceLock::new();

/// Replaces the kinds of the small program. Only the first call counts.
pub fn install(kinds: &'static [&'static NodeKind]) {
    INSTALLED.get_or_init(|| kinds);
}

fn all() -> &'static [&'static NodeKind] {
    INSTALLED.get().copied().unwrap_or(OF_EDGE)
}

/// All kinds, for the parser of launch files. Those that this program lacks are among them, since a
/// condition may leave their nodes out.
pub fn schemas() -> Vec<KindSchema> {
    let schema = |name| find(name).map_or_else(|| KindSchema::unchecked(name), NodeKind::schema);
    NAMES.into_iter().map(schema).collect()
}

/// Fails for a node that only the full program can run. The launcher may be that program, and place
/// the node on a host that has the small one.
pub fn require_supported(spec: &NodeSpec) -> anyhow::Result<()> {
    if !edition::is_edge() {
        return Ok(());
    }
    if find(&spec.kind).is_none() {
        bail!(edition::lacks(&format!("the node kind `{}`", spec.kind)));
    }
    if spec.kind == record::KIND.name {
        params::parse::<record::Params>(spec)?.refuse_full_only_keys()?;
    }
    Ok(())
}

pub fn find(name: &str) -> Option<&'static NodeKind> {
    all().iter().copied().find(|kind| kind.name == name)
}

/// Whether nodes of this kind have a participant.
pub fn joins_bus(kind: &str) -> bool {
    kind != SERVE
}

/// Whether nodes of this kind publish nothing that a robot would act on.
pub fn only_listens(kind: &str) -> bool {
    kind == record::KIND.name
}

/// Runs a node until it ends or `stop` is set.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    crate::base::memory::manage(spec.resources.memory);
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
