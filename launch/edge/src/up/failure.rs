//! Lists the nodes that failed during a run, also those that were restarted.
//!
//! A process has "crashed" if it failed by itself, and was "forced" if the launcher ended it. A
//! node is "broken" if restarts did not help.

use serde::Serialize;

use super::supervisor::{FailureCount, SupervisedNode, Supervisor};
use crate::base::output;

/// A failed command ends its log with the error, its cause and its remedy.
const ERROR_LINES: usize = 3;

#[derive(Debug, Serialize)]
pub struct Failure {
    pub node: String,
    /// How many of its processes failed.
    pub times: u32,
    /// How the last one ended.
    pub reason: String,
    /// Whether it was restarted, and did not keep failing.
    pub restarted: bool,
    /// Whether the launcher ended it each time: for its memory use, a lost host, or a slow
    /// shutdown.
    pub forced: bool,
    /// A line for the summary.
    #[serde(skip)]
    pub text: String,
}

pub fn list(supervisor: &Supervisor) -> Vec<Failure> {
    supervisor.nodes.iter().filter_map(|node| failure_of(supervisor, node)).collect()
}

fn failure_of(supervisor: &Supervisor, node: &SupervisedNode) -> Option<Failure> {
    let is_broken = node.is_broken();
    let failures = node.crashed.as_ref().or(node.forced.as_ref());
    let reason = failures.map(|failures| failures.last_reason.as_str());
    if reason.is_none() && !is_broken {
        return None;
    }

    let times: u32 = node.crashed.iter().chain(&node.forced).map(|failures| failures.times).sum();
    Some(Failure {
        node: node.plan.name.clone(),
        // A node that never had a process has still failed once.
        times: times.max(1),
        reason: reason.unwrap_or("it did not start").to_owned(),
        restarted: !is_broken && node.restarts > 0,
        forced: !is_broken && node.crashed.is_none(),
        text: describe(supervisor, node, reason),
    })
}

/// The lines for the summary. A broken node is described by the end of its log, or by `reason` if
/// that is empty.
fn describe(supervisor: &Supervisor, node: &SupervisedNode, reason: Option<&str>) -> String {
    let name = &node.plan.name;
    let log = supervisor.log(name);
    let mut lines = Vec::new();
    if let Some(forced) = &node.forced {
        lines.push(format!("{name} was stopped {}", how_often_and_why(forced)));
    }

    if node.is_broken() {
        let tail = supervisor.last_lines(name, ERROR_LINES);
        let tail = tail.iter().map(|line| line.trim()).collect::<Vec<_>>().join("; ");
        let why = if tail.is_empty() { reason.unwrap_or_default() } else { &tail };
        lines.push(format!("{name} failed: {why} (log: {})", log.display()));
    } else if let Some(crashed) = &node.crashed {
        lines.push(format!(
            "{name} failed {} (log: {})",
            how_often_and_why(crashed),
            log.display()
        ));
    }
    lines.join("\n")
}

fn how_often_and_why(failures: &FailureCount) -> String {
    format!("{}: {}", output::number(failures.times.into(), "time"), failures.last_reason)
}
