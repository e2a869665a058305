//! The settings of ROS 2 in a launch file. Each node obeys those of its own environment; this is what the launcher adds.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use serde_json::Value;
use tidewire_graph::{Graph, LOCAL, Node};
use tidewire_ros::settings::Settings;

use super::plan::{Plan, Program};
use crate::base::{output, ros};
use crate::kinds;

/// The domain of nodes for which the file names none: `ROS_DOMAIN_ID`, if some node writes for ROS 2.
pub fn default_domain(graph: &Graph) -> Option<u16> {
    // An invalid value is reported by `check`.
    let domain = Settings::of_process().domain().ok()??;
    graph.nodes.iter().any(writes_for_ros).then_some(domain)
}

fn writes_for_ros(node: &Node) -> bool {
    let Some((kind, params)) = kinds::of(node) else { return false };
    if kind.name != kinds::replay::KIND.name {
        return params.get("ros") == Some(&Value::Bool(true));
    }
    let others = params.get("with").and_then(Value::as_array).into_iter().flatten();
    let mut dirs = params.get("dir").into_iter().chain(others).filter_map(Value::as_str);
    dirs.any(|dir| ros::may_have_ros_topics(Path::new(dir)))
}

/// Fails before any node starts if one of this host could not honour its settings, and else says what they change.
pub fn check(graph: &Graph, plan: &Plan) -> anyhow::Result<()> {
    if graph.nodes.iter().any(writes_for_ros) {
        ros::domain()?;
    }
    let mut notes = BTreeSet::new();
    for node in plan.nodes.iter().filter(|node| node.hosts.iter().any(|host| host == LOCAL)) {
        let Program::Builtin(spec) = &node.program else { continue };
        if !kinds::joins_bus(&spec.kind) {
            continue;
        }
        let variables = node.env.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let settings = Settings::of_process().with(variables);
        let choices = ros::choices(&spec.network, spec.qos.as_deref())?;
        let resolved = ros::with_remedy(settings.resolve(choices))
            .with_context(|| format!("node `{}` cannot obey the variables of ROS 2", node.name))?;
        notes.extend(ros::unusual_reach(&resolved, choices).map(|reach| format!("note: {reach}")));
        notes.extend(resolved.warnings.iter().map(|warning| format!("warning: {warning}")));
    }
    for note in notes {
        output::note(&note);
    }
    Ok(())
}
