//! The life cycle of a node, as the launcher tracks it over all of the node's processes.
//!
//! ```text
//! Waiting → Starting → Ready → Stopping → Done
//!              ↑         ↓
//!              └─ Backoff        (or Done or Failed, if it is not restarted)
//! ```
//!
//! A process has "crashed" if it failed by itself. It was "forced" if it was ended for its memory
//! use, with its host, or in a shutdown before it had finished.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_graph::RespawnPolicy;

use super::SupervisedHost;
use crate::base::neighbour::{Detector, Neighbour};
use crate::base::node_trouble::NodeTrouble;
use crate::base::report_pace::ReportPace;
use crate::base::{Report, TopicReport};
use crate::kinds::kind::NodeRole;
use crate::up::logs;
use crate::up::plan::{NodePlan, Program};
use crate::up::protocol::End;

/// A node counts as held up when its next report is this late.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The warning about a restart quotes this many lines of the node's log.
const QUOTED_LOG_LINES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// The nodes that it needs are not ready yet.
    Waiting,
    /// A host was asked to start it, and it is not ready yet.
    Starting,
    Ready,
    /// It has ended, and restarts at this time.
    Backoff(Instant),
    /// The run is ending, and the node was asked to stop.
    Stopping,
    /// It has ended and is not restarted.
    Done,
    /// It has failed and is not restarted.
    Failed,
}

/// How often a node has failed in one way.
pub struct FailureCount {
    pub times: u32,
    pub last_reason: String,
}

impl FailureCount {
    fn add(count: &mut Option<Self>, reason: &str) {
        let earlier = count.as_ref().map_or(0, |count| count.times);
        *count = Some(Self { times: earlier + 1, last_reason: reason.to_owned() });
    }
}

pub struct SupervisedNode {
    pub plan: NodePlan,
    pub state: NodeState,
    /// The index of the host where it runs, or ran last.
    pub host: Option<usize>,
    pub restarts: u32,
    /// Why it was last killed, and how often that happened.
    pub forced: Option<FailureCount>,
    /// How it last failed by itself, and how often that happened.
    pub crashed: Option<FailureCount>,
    pub was_ever_ready: bool,
    /// It was failing when the run was stopped, or failed to stop.
    pub broken: bool,
    /// The last report of the current process.
    pub report: Report,
    /// The sum of the counts of the earlier processes.
    pub earlier: Report,
    /// The time that restarts have taken, without the current outage.
    pub downtime: Duration,
    /// This holds from the request to start a process until its end or refusal is reported.
    pub(super) has_process: bool,
    /// How many processes in a row have exited with an error code by themselves.
    pub(super) errors_in_a_row: u32,
    /// The hosts that could not start the node since its last process ended.
    pub(super) refused_by: Vec<usize>,
    /// When its host reported the start of its process.
    pub(super) started: Option<Instant>,
    /// The offset in its log at which the output of the current process begins.
    pub(super) log_start: u64,
    pub(super) stop_requested: Instant,
    /// When its last report arrived.
    pub(super) reported: Instant,
    pub(super) report_pace: ReportPace,
    /// The back-off grows with this, and the respawn policy limits it.
    restarts_in_a_row: u32,
    down_since: Option<Instant>,
}

impl SupervisedNode {
    pub(super) fn new(plan: NodePlan) -> Self {
        Self {
            plan,
            state: NodeState::Waiting,
            host: None,
            restarts: 0,
            forced: None,
            crashed: None,
            was_ever_ready: false,
            broken: false,
            report: Report::default(),
            earlier: Report::default(),
            downtime: Duration::ZERO,
            has_process: false,
            errors_in_a_row: 0,
            refused_by: Vec::new(),
            started: None,
            log_start: 0,
            stop_requested: Instant::now(),
            reported: Instant::now(),
            report_pace: ReportPace::new(),
            restarts_in_a_row: 0,
            down_since: None,
        }
    }

    /// Counts on a topic over all its processes.
    pub fn counts_on(&self, topic: &str) -> TopicReport {
        let mut sum = self.report.topics.get(topic).cloned().unwrap_or_default();
        if let Some(earlier) = self.earlier.topics.get(topic) {
            sum.add(earlier);
        }
        sum
    }

    /// The topics on which any of its processes has counted. A topic may appear twice.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.report.topics.keys().chain(self.earlier.topics.keys())
    }

    /// The URL of its dashboard, if it has one.
    pub fn dashboard_url(&self) -> Option<&str> {
        self.report.details["url"].as_str()
    }

    /// Whether it failed permanently, or kept failing until the end.
    pub fn is_broken(&self) -> bool {
        self.broken || self.state == NodeState::Failed
    }

    /// The socket address of its HTTP server, if it has one.
    pub fn http_address(&self) -> Option<&str> {
        self.report.details["http"].as_str()
    }

    pub(super) fn is_builtin(&self) -> bool {
        matches!(self.plan.program, Program::Builtin(_))
    }

    pub(super) fn runs_on(&self, host: usize) -> bool {
        self.has_process && self.host == Some(host)
    }

    /// Whether it has ended and will not be restarted.
    pub(super) fn has_ended(&self) -> bool {
        matches!(self.state, NodeState::Done | NodeState::Failed)
    }

    pub(super) fn count_crash(&mut self, reason: &str) {
        FailureCount::add(&mut self.crashed, reason);
    }

    pub fn has_role(&self, role: NodeRole) -> bool {
        self.plan.kind.is_some_and(|kind| kind.hooks.role == role)
    }

    /// Describes the node for the overview that dashboards show.
    pub(super) fn neighbour(&self, host: Option<&SupervisedHost>) -> Neighbour {
        let NodePlan { name, site, program, demand, .. } = &self.plan;
        let kind = match program {
            Program::Builtin(spec) => spec.kind.clone(),
            Program::External { .. } => String::new(),
        };
        let reading = host.and_then(|host| host.reading_of(name));
        let writes = self.report.topics.iter().filter(|(_, counts)| counts.written > 0);
        Neighbour {
            site: site.clone(),
            name: name.strip_prefix(&format!("{site}/")).unwrap_or(name).to_owned(),
            kind,
            up: self.state == NodeState::Ready,
            ended: self.state == NodeState::Done,
            restarts: self.restarts,
            samples: self.report.topics.values().map(|topic| topic.written + topic.received).sum(),
            page: self.dashboard_url().map(|url| format!("{url}/")).unwrap_or_default(),
            host: host.map(|host| host.name.clone()).unwrap_or_default(),
            class: demand.resources.class,
            priority: reading.map(|reading| reading.priority.clone()).unwrap_or_default(),
            cpu: reading.map_or(0.0, |reading| reading.cpu),
            memory: reading.map_or(0, |reading| reading.memory),
            writes: writes.map(|(topic, counts)| (topic.clone(), counts.written)).collect(),
            reads: self.reads(),
            detector: self.has_role(NodeRole::WritesAnomalies).then(|| self.detector()),
            troubles: if self.state == NodeState::Ready {
                NodeTrouble::all_in(&self.report.details)
            } else {
                Vec::new()
            },
        }
    }

    /// The topics that it reads, each with the number of samples if it counts them.
    fn reads(&self) -> BTreeMap<String, Option<u64>> {
        let mut reads = BTreeMap::new();
        // A detector only names its topics.
        if let Some(topics) = self.report.details["reads"].as_array() {
            for topic in topics.iter().filter_map(|topic| topic.as_str()) {
                reads.insert(topic.to_owned(), None);
            }
        }
        for (topic, counts) in &self.report.topics {
            if counts.received > 0 {
                reads.insert(topic.clone(), Some(counts.received));
            }
        }
        reads
    }

    fn detector(&self) -> Detector {
        // A process that is held up cannot report its growing lag.
        let silence = self.report_pace.repeat_due(self.reported).elapsed();
        let unreported_lag_s = if silence > REPORT_TIMEOUT { silence.as_secs_f64() } else { 0.0 };
        let lag_s = match self.state {
            NodeState::Ready => self.report.lag_ms / 1e3 + unreported_lag_s,
            _ => 0.0,
        };
        Detector { lag_s, lost: self.report.details["lost"].as_u64().unwrap_or(0) }
    }

    pub(super) fn mark_starting(&mut self, host: usize, log: &Path) {
        self.state = NodeState::Starting;
        self.host = Some(host);
        self.has_process = true;
        self.started = None;
        self.log_start = log.metadata().map_or(0, |metadata| metadata.len());
    }

    pub(super) fn mark_ready(&mut self) {
        self.state = NodeState::Ready;
        self.was_ever_ready = true;
        self.reported = Instant::now();
        if let Some(since) = self.down_since.take() {
            self.downtime += since.elapsed();
        }
    }

    /// Takes note that the node's process has ended, and decides whether it restarts.
    pub(super) fn handle_end(&mut self, end: &End, log: &Path) {
        self.has_process = false;
        self.refused_by.clear();
        match self.state {
            NodeState::Stopping => self.finish_stopping(end),
            // The supervisor has given up on the node and killed it.
            NodeState::Failed => {}
            _ => {
                self.count_end(end, log);
                self.restart_or_give_up(end, log);
            }
        }
    }

    fn finish_stopping(&mut self, end: &End) {
        let was_killed = end.code.is_none();
        if was_killed && !self.report.topics.is_empty() && self.forced.is_none() {
            FailureCount::add(
                &mut self.forced,
                "it had not finished, so its last counts are missing",
            );
        }
        // External programs exit with any code when they are asked to stop.
        if self.is_builtin() && self.was_ever_ready && end.has_error_code() {
            self.count_crash(&end.how);
            self.broken = true;
        }
        self.state = NodeState::Done;
    }

    fn count_end(&mut self, end: &End, log: &Path) {
        if end.is_forced {
            FailureCount::add(&mut self.forced, &end.how);
            super::append_or_warn(log, format!("launcher: {}\n", end.how).as_bytes());
        } else if end.is_failure() {
            self.count_crash(&end.how);
        }

        // A node that worked for a while restarts its back-off.
        if self.started.is_some_and(|started| started.elapsed() > self.plan.respawn.max_backoff) {
            self.restarts_in_a_row = 0;
            self.errors_in_a_row = 0;
        }
        if !end.is_forced && end.has_error_code() {
            self.errors_in_a_row += 1;
        } else {
            self.errors_in_a_row = 0;
        }
    }

    fn restart_or_give_up(&mut self, end: &End, log: &Path) {
        let how = &end.how;
        let respawn = &self.plan.respawn;
        let wants_restart = match respawn.policy {
            RespawnPolicy::Always => true,
            RespawnPolicy::OnFailure => end.is_failure(),
            RespawnPolicy::Never => false,
        };
        let has_restarts_left = respawn.max.is_none_or(|max| self.restarts_in_a_row < max);

        if wants_restart && has_restarts_left {
            let pause = respawn.delay(self.restarts_in_a_row);
            // Each restart logs the same lines, so only the first failure prints them.
            let quoted = if self.errors_in_a_row == 1 {
                logs::quote(&logs::last_lines(log, QUOTED_LOG_LINES))
            } else {
                String::new()
            };
            tracing::warn!(node = self.plan.name, how, ?pause, "exited; restarting{quoted}");
            self.schedule_restart(pause);
        } else if end.is_failure() {
            tracing::error!(node = self.plan.name, how, "failed");
            self.state = NodeState::Failed;
        } else {
            self.state = NodeState::Done;
        }
    }

    fn schedule_restart(&mut self, pause: Duration) {
        // The next process reuses the address of the HTTP server, so that open dashboards
        // reconnect.
        if let Some(Ok(address)) = self.http_address().map(str::parse)
            && let Program::Builtin(spec) = &mut self.plan.program
        {
            spec.was_at = Some(address);
        }
        // The next process counts from zero.
        for (topic, report) in std::mem::take(&mut self.report).topics {
            self.earlier.topics.entry(topic).or_default().add(&report);
        }

        self.restarts_in_a_row += 1;
        self.restarts += 1;
        self.down_since.get_or_insert_with(Instant::now);
        self.state = NodeState::Backoff(Instant::now() + pause);
    }
}
