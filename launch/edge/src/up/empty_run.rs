//! Explains a run in which no sample reached a recorder: where the recorders listened, what became
//! of each source, and the likely cause.

use std::collections::BTreeSet;

use super::plan::Program;
use super::program_domain::DOMAIN_VARIABLES;
use super::supervisor::{SupervisedNode, Supervisor};
use crate::kinds::kind::{NodeRole, StopPhase};

/// A log's last line is cut to this length, since a program may print anything.
const MAX_QUOTED_CHARS: usize = 200;

/// The last line with text is looked for among this many.
const SEARCHED_LINES: usize = 10;

/// Returns the lines that say why, and where the logs are. `ended` names the nodes that ended
/// before the run was stopped.
pub fn explain(supervisor: &Supervisor, ended: &BTreeSet<String>) -> Vec<String> {
    let nodes = &supervisor.nodes;
    let recorders: Vec<&SupervisedNode> =
        nodes.iter().filter(|node| node.has_role(NodeRole::RecordsTopics)).collect();
    let sources: Vec<&SupervisedNode> =
        nodes.iter().filter(|node| node.plan.phase == StopPhase::Source).collect();

    let mut lines: Vec<String> = recorders.iter().copied().map(describe_recorder).collect();
    if recorders.is_empty() {
        lines
            .push("The launch file has no node of `kind: record`, so no topic is recorded.".into());
    } else if sources.is_empty() {
        lines.push(
            "The launch file has no source. `tidewire topic list --domain N` shows what other \
             programs publish."
                .into(),
        );
    }
    for source in sources {
        let name = &source.plan.name;
        let has_ended = ended.contains(name);
        lines.push(format!("{name} {}.", fate(source, has_ended)));
        // A short program can end before the supervisor has seen it ready.
        let has_run = source.was_ever_ready || has_ended;
        if !recorders.is_empty() && has_run && !source.is_broken() {
            let cause = likely_cause(source, has_ended, &recorders);
            lines.extend(cause.map(|cause| format!("  {cause}")));
        }
        lines.extend(describe_log(supervisor, name));
    }
    lines.push(format!("The logs of all nodes are in {}", supervisor.logs().display()));
    lines
}

fn describe_recorder(recorder: &SupervisedNode) -> String {
    let name = &recorder.plan.name;
    if !recorder.was_ever_ready {
        return format!("{name} was not ready before the run ended.");
    }
    let interfaces = match &recorder.plan.bus {
        Some(bus) if !bus.network.interfaces.is_empty() => {
            format!(" on {}", bus.network.interfaces.join(", "))
        }
        _ => String::new(),
    };
    let domain = domain_of(recorder);
    let listened = format!("{name} listened in domain {domain}{interfaces}, and received nothing.");
    match recorder.report.details["looked"].as_str() {
        Some(reach) => format!("{listened} It looked for writers {reach}."),
        None => listened,
    }
}

fn fate(source: &SupervisedNode, has_ended: bool) -> &'static str {
    if source.is_broken() {
        "failed"
    } else if has_ended {
        "ended by itself"
    } else if source.was_ever_ready {
        "ran until the run was stopped"
    } else {
        "was not ready before the run ended"
    }
}

fn likely_cause(
    source: &SupervisedNode,
    has_ended: bool,
    recorders: &[&SupervisedNode],
) -> Option<String> {
    let domain = domain_of(source);
    if recorders.iter().all(|recorder| domain_of(recorder) != domain) {
        return Some(format!(
            "It was in domain {domain}, where nothing records: give it the recorder's `domain` or `site`."
        ));
    }
    if has_ended && source.plan.needs.is_empty() {
        return Some(
            "It may have ended before the recorder was ready: name the recorder in its `needs`."
                .into(),
        );
    }
    match source.plan.program {
        Program::External { .. } => Some(format!(
            "Check that it publishes in domain {domain}, and waits for a reader before it writes."
        )),
        Program::Builtin(_) => None,
    }
}

/// Returns the domain that a node was given. It is text, because a variable may hold anything.
fn domain_of(node: &SupervisedNode) -> String {
    match &node.plan.program {
        Program::Builtin(spec) => spec.domain.to_string(),
        Program::External { domain: Some(domain), .. } => domain.to_string(),
        Program::External { domain: None, .. } => {
            let mut variables = node.plan.env.iter();
            match variables.find(|(name, _)| DOMAIN_VARIABLES.contains(&name.as_str())) {
                Some((_, value)) => value.clone(),
                None => inherited_domain(),
            }
        }
    }
}

/// The domain that a program inherits from the launcher's environment.
fn inherited_domain() -> String {
    let mut values = DOMAIN_VARIABLES.into_iter().filter_map(|name| std::env::var(name).ok());
    values.find(|value| !value.is_empty()).unwrap_or_else(|| "0".to_owned())
}

/// Quotes the end of a node's log. A node that was never started has none.
fn describe_log(supervisor: &Supervisor, node: &str) -> Option<String> {
    let log = supervisor.log(node);
    if !log.exists() {
        return None;
    }
    let tail = supervisor.last_lines(node, SEARCHED_LINES);
    let Some(last) = tail.iter().rfind(|line| !line.trim().is_empty()) else {
        return Some(format!("  Its log {} is empty.", log.display()));
    };
    let quoted: String = last.trim().chars().take(MAX_QUOTED_CHARS).collect();
    Some(format!("  Its log {} ends with: {quoted}", log.display()))
}
