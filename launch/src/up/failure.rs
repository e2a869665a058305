//! The nodes that failed during a run, also those that were restarted.

use serde::Serialize;

use super::supervisor::{Node, Supervisor};
use crate::base::output;

#[derive(Debug, Serialize)]
pub struct Failure {
    pub node: String,
    /// How many of its processes failed.
    pub times: u32,
    /// How the last one ended.
    pub reason: String,
    /// Whether it was restarted, and did not keep failing.
    pub restarted: bool,
    /// Whether the launcher ended it each time: for its memory use, a lost host, or a slow shutdown.
    pub forced: bool,
    /// A line for the summary.
    #[serde(skip)]
    pub text: String,
}

pub fn all(supervisor: &Supervisor) -> Vec<Failure> {
    supervisor.nodes.iter().filter_map(|node| of(supervisor, node)).collect()
}

fn of(supervisor: &Supervisor, node: &Node) -> Option<Failure> {
    let is_broken = node.is_broken();
    let last = node.crashed.as_ref().or(node.forced.as_ref());
    if last.is_none() && !is_broken {
        return None;
    }
    let name = &node.plan.name;
    let log = supervisor.log(name);
    let times = |count: u32| output::number(count.into(), "time");
    let mut lines = Vec::new();
    if let Some((why, count)) = &node.forced {
        lines.push(format!("{name} was stopped {}: {why}", times(*count)));
    }
    if is_broken {
        // An error, why, and what to do about it.
        let words = supervisor.last_lines(name, 3);
        let words = words.iter().map(|line| line.trim()).collect::<Vec<_>>().join("; ");
        let words = last.filter(|_| words.is_empty()).map_or(words, |(how, _)| how.clone());
        lines.push(format!("{name} failed: {words} (log: {})", log.display()));
    } else if let Some((how, count)) = &node.crashed {
        lines.push(format!("{name} failed {}: {how} (log: {})", times(*count), log.display()));
    }
    let count = node.crashed.iter().chain(&node.forced).map(|(_, count)| count).sum::<u32>();
    Some(Failure {
        node: name.clone(),
        times: count.max(1),
        reason: last.map_or("it did not start", |(how, _)| how).to_owned(),
        restarted: !is_broken && node.restarts > 0,
        forced: !is_broken && node.crashed.is_none(),
        text: lines.join("\n"),
    })
}
