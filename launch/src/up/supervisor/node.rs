//! The life cycle of a node: it waits, runs, fails and restarts.

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_graph::RespawnPolicy;

use super::{Host, last_lines};
use crate::base::neighbour::{Detector, Neighbour};
use crate::base::{Report, TopicReport};
use crate::kinds::kind::NodeRole;
use crate::up::plan::{NodePlan, Program};
use crate::up::protocol::End;

/// A node reports twice a second. After this time without a report it counts as held up.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Its needs are not ready yet.
    Waiting,
    /// Its process runs, and is not ready yet.
    Starting,
    Ready,
    /// It failed, and restarts at this time.
    Backoff(Instant),
    Stopping,
    /// It has ended and is not restarted.
    Done,
    /// It has failed and is not restarted.
    Failed,
}

pub struct Node {
    pub plan: NodePlan,
    pub state: State,
    /// The index of the host where it runs, or ran last.
    pub host: Option<usize>,
    pub restarts: u32,
    /// Why it was last killed, and how often that happened.
    pub forced: Option<(String, u32)>,
    /// How it last failed by itself, and how often that happened.
    pub crashed: Option<(String, u32)>,
    /// It has been ready at some time.
    pub has_worked: bool,
    /// It was failing when the run was stopped, or failed to stop.
    pub broken: bool,
    /// What it counts now.
    pub report: Report,
    /// What its earlier processes counted.
    pub earlier: Report,
    /// Its total downtime, without the current outage.
    pub down: Duration,
    /// It has a process.
    pub(super) alive: bool,
    /// How often in a row it ended with an error of its own.
    pub(super) errors: u32,
    /// Hosts that could not start it since it worked last.
    pub(super) refused_by: Vec<usize>,
    /// When its host reported the start of its process.
    pub(super) started: Option<Instant>,
    pub(super) stop_requested: Instant,
    /// When its last report arrived.
    pub(super) reported: Instant,
    /// Restarts in a row.
    streak: u32,
    down_since: Option<Instant>,
}

impl Node {
    pub(super) fn new(plan: NodePlan) -> Self {
        Self {
            plan,
            state: State::Waiting,
            host: None,
            restarts: 0,
            forced: None,
            crashed: None,
            has_worked: false,
            broken: false,
            report: Report::default(),
            earlier: Report::default(),
            down: Duration::ZERO,
            alive: false,
            errors: 0,
            refused_by: Vec::new(),
            started: None,
            stop_requested: Instant::now(),
            reported: Instant::now(),
            streak: 0,
            down_since: None,
        }
    }

    /// Counts on a topic over all its processes.
    pub fn topic(&self, topic: &str) -> TopicReport {
        let mut sum = self.report.topics.get(topic).cloned().unwrap_or_default();
        if let Some(earlier) = self.earlier.topics.get(topic) {
            sum.add(earlier);
        }
        sum
    }

    /// Topics it ever counted on.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        self.report.topics.keys().chain(self.earlier.topics.keys())
    }

    /// The URL of its dashboard, if it has one.
    pub fn page(&self) -> Option<&str> {
        self.report.details["url"].as_str()
    }

    /// Whether it failed permanently, or kept failing until the end.
    pub fn is_broken(&self) -> bool {
        self.broken || self.state == State::Failed
    }

    pub(super) fn crashes(&mut self, how: &str) {
        let times = self.crashed.as_ref().map_or(1, |(_, times)| times + 1);
        self.crashed = Some((how.to_owned(), times));
    }

    pub fn has_role(&self, role: NodeRole) -> bool {
        self.plan.kind.is_some_and(|kind| kind.hooks.role == role)
    }

    /// Its entry in the overview for dashboards.
    pub(super) fn neighbour(&self, host: Option<&Host>) -> Neighbour {
        let NodePlan { name, site, program, demand, .. } = &self.plan;
        let kind = match program {
            Program::Builtin(spec) => spec.kind.clone(),
            Program::External { .. } => String::new(),
        };
        let reading = host.and_then(|host| host.reading_of(name));
        let counts = || self.report.topics.iter();
        let writes = counts().filter(|(_, it)| it.written > 0);
        let uncounted = self.report.details["reads"].as_array().into_iter().flatten();
        let uncounted = uncounted.filter_map(|topic| Some((topic.as_str()?.to_owned(), None)));
        let reads = counts().filter(|(_, it)| it.received > 0);
        let reads = reads.map(|(topic, it)| (topic.clone(), Some(it.received)));
        Neighbour {
            site: site.clone(),
            name: name.strip_prefix(&format!("{site}/")).unwrap_or(name).to_owned(),
            kind,
            up: self.state == State::Ready,
            ended: self.state == State::Done,
            restarts: self.restarts,
            samples: self.report.topics.values().map(|topic| topic.written + topic.received).sum(),
            page: self.page().map(|url| format!("{url}/")).unwrap_or_default(),
            host: host.map(|host| host.name.clone()).unwrap_or_default(),
            class: demand.resources.class,
            priority: reading.map(|it| it.priority.clone()).unwrap_or_default(),
            cpu: reading.map_or(0.0, |it| it.cpu),
            memory: reading.map_or(0, |it| it.memory),
            writes: writes.map(|(topic, it)| (topic.clone(), it.written)).collect(),
            reads: uncounted.chain(reads).collect(),
            detector: self.has_role(NodeRole::WritesAnomalies).then(|| self.detector()),
        }
    }

    fn detector(&self) -> Detector {
        // A process that is held up cannot report its growing lag.
        let silence = Some(self.reported.elapsed()).filter(|it| *it > REPORT_TIMEOUT);
        let lag_s = match self.state {
            State::Ready => self.report.lag_ms / 1e3 + silence.unwrap_or_default().as_secs_f64(),
            _ => 0.0,
        };
        Detector { lag_s, lost: self.report.details["lost"].as_u64().unwrap_or(0) }
    }

    pub(super) fn starts(&mut self, host: usize) {
        (self.state, self.host, self.alive, self.started) =
            (State::Starting, Some(host), true, None);
    }

    pub(super) fn works(&mut self) {
        (self.state, self.has_worked) = (State::Ready, true);
        self.reported = Instant::now();
        if let Some(since) = self.down_since.take() {
            self.down += since.elapsed();
        }
    }

    pub(super) fn ended(&mut self, end: &End, log: &Path) {
        self.alive = false;
        self.refused_by.clear();
        match self.state {
            State::Stopping => {
                if end.code.is_none() && !self.report.topics.is_empty() {
                    self.forced.get_or_insert((
                        "it had not finished, so its last counts are missing".to_owned(),
                        1,
                    ));
                }
                // Programs exit with any code when they are asked to stop.
                let is_builtin = matches!(self.plan.program, Program::Builtin(_));
                if is_builtin && self.has_worked && end.code.is_some_and(|code| code != 0) {
                    self.crashes(&end.how);
                    self.broken = true;
                }
                return self.state = State::Done;
            }
            State::Failed => return,
            _ => {}
        }
        let (failed, how) = (end.is_forced || end.code != Some(0), &end.how);
        if end.is_forced {
            self.forced =
                Some((how.clone(), self.forced.as_ref().map_or(1, |(_, times)| times + 1)));
            super::append(log, format!("launcher: {how}\n").as_bytes());
        } else if failed {
            self.crashes(how);
        }
        // A node that worked for a while restarts its back-off.
        if self.started.is_some_and(|it| it.elapsed() > self.plan.respawn.max_backoff) {
            (self.streak, self.errors) = (0, 0);
        }
        let is_error = !end.is_forced && end.code.is_some_and(|code| code != 0);
        self.errors = if is_error { self.errors + 1 } else { 0 };
        let respawn = &self.plan.respawn;
        let wanted = match respawn.policy {
            RespawnPolicy::Always => true,
            RespawnPolicy::OnFailure => failed,
            RespawnPolicy::Never => false,
        };
        if wanted && respawn.max.is_none_or(|max| self.streak < max) {
            let pause = respawn.delay(self.streak);
            // Each restart logs the same lines, so only the first failure prints them.
            let words = if self.errors == 1 { last_lines(log, 3) } else { Vec::new() };
            let words = words.iter().map(|line| format!("\n    | {line}")).collect::<String>();
            tracing::warn!(node = self.plan.name, how, ?pause, "exited; restarting{words}");
            self.rest(pause);
        } else if failed {
            tracing::error!(node = self.plan.name, how, "failed");
            self.state = State::Failed;
        } else {
            self.state = State::Done;
        }
    }

    fn rest(&mut self, pause: Duration) {
        // Its next process reuses the address of the HTTP server.
        if let Program::Builtin(spec) = &mut self.plan.program {
            let http = self.report.details["http"].as_str().and_then(|http| http.parse().ok());
            spec.was_at = http.or(spec.was_at);
        }
        for (topic, report) in std::mem::take(&mut self.report).topics {
            self.earlier.topics.entry(topic).or_default().add(&report);
        }
        self.streak += 1;
        self.restarts += 1;
        self.down_since.get_or_insert_with(Instant::now);
        self.state = State::Backoff(Instant::now() + pause);
    }
}
