//! One run of a launch file, in the launcher's main thread: starts the nodes, shows their status
//! while they work, stops them, and collects the outcome.
//!
//! The [`Supervisor`] has no thread of its own. It makes progress only while a loop here gives it
//! turns.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use parking_lot::Mutex;
use tidewire_graph::LOCAL;

pub use super::dashboard::Dashboard;
pub use super::display::RunDisplay;
use super::logs;
pub use super::outcome::Outcome;
use super::plan::{Plan, Program};
use super::protocol::Management;
use super::status_table::StatusTable;
use super::supervisor::{NodeState, SupervisedNode, Supervisor};
use crate::base::health::{Answering, Problem};
use crate::base::{Activity, owner};

// The length of one turn of the supervisor. Between turns, it checks which nodes are ready.
const STARTING_TURN: Duration = Duration::from_millis(20);
const RUNNING_TURN: Duration = Duration::from_millis(50);

/// While all nodes are up, only the status and the dashboards need a turn.
const STEADY_TURN: Duration = Duration::from_secs(1);

/// The error for a node that fails to start quotes this many lines of its log.
const QUOTED_LOG_LINES: usize = 12;

/// Announces `activity`, and runs `plan` until the activity's time limit, a signal, or the end of
/// all sources.
pub fn run(
    plan: Plan,
    management: Management,
    activity: &Activity,
    display: RunDisplay,
) -> anyhow::Result<Outcome> {
    owner::hand_over_at_exit(possible_paths(&plan));
    create_local_recording_dirs(&plan)?;
    let problem = Arc::new(Mutex::new(Some(Problem::NotReady)));
    let _health = Answering::with({
        let problem = problem.clone();
        move || *problem.lock()
    });
    if !display.links_first {
        activity.announce();
    }
    display.show_connecting(&plan);

    let mut run = ActiveRun {
        supervisor: Supervisor::new(plan, management)?,
        table: StatusTable::new(display, activity.limit),
        is_interrupted: false,
        problem,
    };
    let launched_at = Instant::now();
    run.is_interrupted = run.supervisor.await_hosts()?;

    if display.links_first {
        run.await_dashboards()?;
        display.show_dashboards(&run.supervisor);
        activity.announce();
    }
    run.await_all_nodes()?;
    if !run.is_interrupted {
        run.table.clear();
        display.show_hosts(&run.supervisor, management);
        if !display.links_first {
            display.show_dashboards(&run.supervisor);
        }
        display.show_viewers(&run.supervisor);
    }

    run.table.restart_clock();
    // If the start is interrupted, rates count from the launch.
    let began_at = if run.is_interrupted { launched_at } else { Instant::now() };
    run.supervise(began_at, activity.limit);
    let lasted = began_at.elapsed();

    // After the stop, a node that has ended by itself looks like all others.
    let ended_early = run.ended_nodes();
    run.stop();
    Ok(Outcome::collect(&mut run.supervisor, lasted, &ended_early))
}

/// The run's folder, and those parameters of built-in nodes that may be paths.
fn possible_paths(plan: &Plan) -> Vec<&Path> {
    let mut paths = vec![plan.folders.output.as_path()];
    for node in &plan.nodes {
        if let Program::Builtin(spec) = &node.program
            && let Some(params) = spec.params.as_object()
        {
            paths.extend(params.values().filter_map(|value| value.as_str()).map(Path::new));
        }
    }
    paths
}

fn problem_of(node: &SupervisedNode) -> Option<Problem> {
    match node.state {
        // A program that sends no reports is ready all the same.
        NodeState::Ready if node.report.ready => Problem::of(&node.report),
        NodeState::Ready | NodeState::Done => None,
        _ => Some(Problem::NodeDown),
    }
}

fn create_local_recording_dirs(plan: &Plan) -> anyhow::Result<()> {
    for node in plan.nodes.iter().filter(|node| node.hosts == [LOCAL]) {
        if let Some(dir) = &node.recording {
            std::fs::create_dir_all(dir)
                .with_context(|| format!("cannot create {}", dir.display()))?;
        }
    }
    Ok(())
}

struct ActiveRun {
    supervisor: Supervisor,
    table: StatusTable,
    /// The user has asked to stop, so all further waits are skipped.
    is_interrupted: bool,
    /// What health checks are told.
    problem: Arc<Mutex<Option<Problem>>>,
}

impl ActiveRun {
    /// Waits, without drawing the status, until every dashboard has its address.
    fn await_dashboards(&mut self) -> anyhow::Result<()> {
        while !self.is_interrupted && !self.supervisor.all_up() && self.lacks_a_dashboard() {
            self.is_interrupted = self.supervisor.turn(STARTING_TURN);
            self.stop_if_start_failed()?;
        }
        Ok(())
    }

    fn lacks_a_dashboard(&self) -> bool {
        let mut nodes = self.supervisor.nodes.iter();
        nodes.any(|node| node.plan.has_http() && node.dashboard_url().is_none())
    }

    fn await_all_nodes(&mut self) -> anyhow::Result<()> {
        while !self.is_interrupted && !self.supervisor.all_up() {
            self.is_interrupted = self.supervisor.turn(STARTING_TURN);
            self.stop_if_start_failed()?;
            self.table.draw(&self.supervisor);
        }
        Ok(())
    }

    /// Lets the nodes work. A `limit` of zero means none.
    fn supervise(&mut self, began_at: Instant, limit: Duration) {
        let has_time_left = || limit.is_zero() || began_at.elapsed() < limit;
        while !self.is_interrupted && has_time_left() && !self.supervisor.sources_have_ended() {
            *self.problem.lock() = self.supervisor.nodes.iter().find_map(problem_of);
            let mut turn = if self.supervisor.all_up() { STEADY_TURN } else { RUNNING_TURN };
            turn = turn.min(self.table.interval());
            if !limit.is_zero() {
                turn = turn.min(limit.saturating_sub(began_at.elapsed()));
            }
            self.is_interrupted = self.supervisor.turn(turn);
            self.table.draw(&self.supervisor);
        }
    }

    fn ended_nodes(&self) -> BTreeSet<String> {
        let ended = self.supervisor.nodes.iter().filter(|node| node.state == NodeState::Done);
        ended.map(|node| node.plan.name.clone()).collect()
    }

    fn stop_if_start_failed(&mut self) -> anyhow::Result<()> {
        let checked = check_start(&self.supervisor);
        if checked.is_err() {
            self.stop();
        }
        checked
    }

    fn stop(&mut self) {
        self.table.clear();
        self.supervisor.stop();
    }
}

/// Fails if a node has no reachable host, or has failed for good. The error then quotes the end of
/// that node's log.
fn check_start(supervisor: &Supervisor) -> anyhow::Result<()> {
    supervisor.check_hosts()?;
    let Some(failed) = supervisor.failed().next() else { return Ok(()) };
    let name = &failed.plan.name;

    // Each restart logs the same lines.
    let mut lines = supervisor.last_lines(name, QUOTED_LOG_LINES);
    let mut seen = BTreeSet::new();
    lines.retain(|line| seen.insert(line.clone()));

    let quoted = if lines.is_empty() { " nothing".to_owned() } else { logs::quote(&lines) };
    let log = supervisor.log(name);
    bail!("node `{name}` failed to start; its log {} ends with{quoted}", log.display())
}
