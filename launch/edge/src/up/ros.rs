//! Decides whether the nodes of a launch file obey the settings of ROS 2: the environment variables
//! that choose its domain, range of discovery and security.
//!
//! They apply if the file seems to deal with ROS 2. The launcher only passes that decision on, and
//! each node then reads its own environment.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use serde_json::Value;
use tidewire_graph::{Graph, LOCAL, Node};
use tidewire_ros::settings::Settings;

use super::plan::{Plan, Program};
use crate::base::control::OBEY_ROS_ENV;
use crate::base::{output, ros};
use crate::kinds;
use crate::kinds::kind::ParamMap;

/// In these parameters a name that begins with `/` is that of a ROS 2 topic.
const TOPIC_PARAMETERS: [&str; 4] = ["topics", "allow", "send", "receive"];

/// Whether the nodes of a launch file obey the settings. Either all do or none, so that they still
/// meet.
fn applies_to(graph: &Graph) -> bool {
    graph.nodes.iter().any(is_for_ros) || graph.files.iter().any(|file| uses_ros_domain(file))
}

fn is_for_ros(node: &Node) -> bool {
    let Some((kind, params)) = kinds::of(node) else { return false };
    params.get("ros") == Some(&Value::Bool(true))
        || names_ros_topic(params)
        || node.writes.iter().any(|topic| ros::is_ros_name(topic))
        || (kind.name == kinds::replay::KIND.name && replays_for_ros(params))
}

fn names_ros_topic(params: &ParamMap) -> bool {
    let named = TOPIC_PARAMETERS.into_iter().flat_map(|key| texts(params, key));
    let remaps = texts(params, "remap").into_iter().filter_map(|remap| remap.split_once(":="));
    let mut topics = named.chain(remaps.map(|(_, target)| target.trim()));
    topics.any(|topic| topic.starts_with('/') || ros::is_ros_name(topic))
}

/// Whether a `replay` node publishes the clock of ROS 2, or may play its topics.
fn replays_for_ros(params: &ParamMap) -> bool {
    let mut recordings = ["dir", "with"].into_iter().flat_map(|key| texts(params, key));
    params.contains_key("clock") || recordings.any(|dir| ros::may_have_ros_topics(Path::new(dir)))
}

/// The value of a parameter that is a text or a list of them.
fn texts<'p>(params: &'p ParamMap, key: &str) -> Vec<&'p str> {
    match params.get(key) {
        Some(Value::Array(list)) => list.iter().filter_map(Value::as_str).collect(),
        single => single.and_then(Value::as_str).into_iter().collect(),
    }
}

/// A file that only records a robot names no topic, but it takes the robot's domain from the
/// environment.
fn uses_ros_domain(file: &Path) -> bool {
    std::fs::read_to_string(file).is_ok_and(|text| text.contains("${env:ROS_DOMAIN_ID"))
}

/// The domain of nodes for which the file names none, if ROS 2 sets it.
pub fn default_domain(graph: &Graph) -> Option<u16> {
    // An invalid value is reported by `check`.
    let Ok(Some(domain)) = Settings::of_process().domain() else { return None };
    applies_to(graph).then_some(domain)
}

/// Tells the built-in nodes and the controllers to obey the settings, if those apply. Fails before
/// any node starts if one of this host could not honour them.
pub fn prepare(graph: &Graph, plan: &mut Plan) -> anyhow::Result<()> {
    if !applies_to(graph) {
        return Ok(());
    }
    for node in &mut plan.nodes {
        if matches!(node.program, Program::Builtin(_)) {
            node.env.push((OBEY_ROS_ENV.to_owned(), "1".to_owned()));
        }
        if let Some(bus) = &mut node.bus {
            bus.obeys_ros = true;
        }
    }
    check(plan)
}

/// Resolves the settings as each node of this host will, and tells the user what they change.
fn check(plan: &Plan) -> anyhow::Result<()> {
    // This fails if the domain's variable is invalid.
    ros::domain()?;

    // Most nodes give the same notes, which are printed once.
    let mut notes = BTreeSet::new();
    for node in plan.nodes.iter().filter(|node| node.hosts.iter().any(|host| host == LOCAL)) {
        let Program::Builtin(spec) = &node.program else { continue };
        if !kinds::joins_bus(&spec.kind) {
            continue;
        }

        let variables = node.env.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let settings = Settings::of_process().with(variables);
        let mut choices = ros::choices(&spec.network, spec.qos.as_deref())?;
        choices.only_listens = kinds::only_listens(&spec.kind);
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
