//! The supervisor: starts the nodes of a plan in dependency order, each on a host, and restarts
//! those that fail.
//!
//! It owns no process itself. It sends requests to the host supervisor of each host, whose events
//! arrive on one channel together with the signals. One thread, the caller's, owns all state and
//! drives it with [`Supervisor::turn`].
//!
//! Hosts and nodes are named by their indices. A "step" is a change that a host's resource manager
//! has made to a node's setting.

mod hosts;
mod node;
mod placement;
mod stop;

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, unbounded};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use tidewire_graph::ReadyWhen;
use tidewire_resources::Step;
use tidewire_resources::report::Report as Latencies;

pub use self::hosts::SupervisedHost;
pub use self::node::{FailureCount, NodeState, SupervisedNode};
use super::file_staging::Folders;
use super::link::LinkEvent;
use super::memory_share::{MemoryClaim, MemoryShare};
use super::plan::{NodePlan, Plan, Program};
use super::protocol::{End, HostEvent, Management, Request, Start};
use super::{demand, logs};
use crate::base::control::{self, FromNode, ToNode};
use crate::base::neighbour::Neighbourhood;
use crate::kinds::kind::{NodeRole, StopPhase};

enum SupervisorEvent {
    /// Something has happened on a host, or to the link to it.
    Link { host: usize, event: LinkEvent },
    /// SIGINT, SIGTERM or SIGHUP.
    Interrupted(i32),
}

/// How often recorders get the overview of all nodes.
const OVERVIEW_INTERVAL: Duration = Duration::from_secs(1);

/// This many steps are kept for the status table and the dashboards.
const MAX_SHOWN_STEPS: usize = 40;

/// File of all steps, in the folder of the run.
pub const STEPS: &str = "steps.jsonl";

pub struct Supervisor {
    /// The nodes are in the order of the plan.
    pub nodes: Vec<SupervisedNode>,
    /// The launcher's own host comes first.
    pub hosts: Vec<SupervisedHost>,
    /// The latest steps that changed a setting after its first value, the newest first.
    pub steps: VecDeque<Step>,
    /// How many such steps there have been in all.
    pub changes: u64,
    pub latencies: Latencies,
    folders: Folders,
    events: Receiver<SupervisorEvent>,
    overview_sent: Instant,
    /// Whether the last signal was SIGTERM, which a service manager may have sent to the nodes too.
    got_sigterm: bool,
    local_supervisor: Option<JoinHandle<()>>,
}

impl Supervisor {
    /// Listens for signals and connects to all hosts; starts no node yet.
    pub fn new(plan: Plan, management: Management) -> anyhow::Result<Self> {
        let (event_sender, events) = unbounded();
        forward_signals(event_sender.clone())?;
        let (hosts, local_supervisor) = hosts::connect(&plan, management, &event_sender)?;

        let mut latencies = Latencies::default();
        for node in &plan.nodes {
            if let Some(deadline) = node.demand.resources.deadline {
                latencies.expect(&node.name, deadline);
            }
        }
        Ok(Self {
            nodes: plan.nodes.into_iter().map(SupervisedNode::new).collect(),
            hosts,
            steps: VecDeque::new(),
            changes: 0,
            latencies,
            folders: plan.folders,
            events,
            overview_sent: Instant::now(),
            got_sigterm: false,
            local_supervisor: Some(local_supervisor),
        })
    }

    /// Starts the nodes that are due, and handles events for at most `timeout`, or until a node
    /// changes its state. Returns `true` when the user asked to stop.
    pub fn turn(&mut self, timeout: Duration) -> bool {
        self.check_readiness();
        self.start_due();
        self.send_overview();

        let deadline = Instant::now() + timeout;
        let states = self.states();
        while let Ok(event) = self.events.recv_deadline(deadline) {
            let is_interrupt = self.handle_event(event);
            if is_interrupt {
                return true;
            }
            self.start_due();
            // A backlog of events must not hold up the clock.
            if Instant::now() >= deadline || self.states() != states {
                break;
            }
        }
        false
    }

    fn states(&self) -> Vec<NodeState> {
        self.nodes.iter().map(|node| node.state).collect()
    }

    /// Sends the overview of all nodes to recorders that have a dashboard.
    fn send_overview(&mut self) {
        if self.overview_sent.elapsed() < OVERVIEW_INTERVAL {
            return;
        }
        self.overview_sent = Instant::now();

        let nodes = self.nodes.iter().map(|node| {
            let host = node.host.map(|index| &self.hosts[index]);
            node.neighbour(host)
        });
        let overview =
            Neighbourhood { nodes: nodes.collect(), steps: self.steps.iter().cloned().collect() };
        for node in &self.nodes {
            if node.is_builtin() && node.dashboard_url().is_some() {
                self.request(node, |name| Request::Forward(name, ToNode::Nodes(overview.clone())));
            }
        }
    }

    /// Sends a request about a node to its host, if the node has a process. `request` builds it
    /// from the node's name.
    fn request(&self, node: &SupervisedNode, request: impl FnOnce(String) -> Request) {
        if node.has_process
            && let Some(host) = node.host
        {
            self.hosts[host].request(request(node.plan.name.clone()));
        }
    }

    /// Checks readiness by time and by log lines, and readiness timeouts.
    fn check_readiness(&mut self) {
        for index in 0..self.nodes.len() {
            let node = &self.nodes[index];
            if node.state != NodeState::Starting {
                continue;
            }
            // Its files may still be on their way to its host.
            let Some(started) = node.started else { continue };

            if self.meets_ready_condition(node, started) {
                self.mark_ready(index);
            } else if started.elapsed() >= node.plan.readiness.timeout {
                tracing::error!(node = node.plan.name, "is not ready in time; killed");
                self.request(node, Request::Kill);
                self.nodes[index].count_crash("it was not ready in time");
                self.nodes[index].state = NodeState::Failed;
            }
        }
    }

    fn meets_ready_condition(&self, node: &SupervisedNode, started: Instant) -> bool {
        match &node.plan.readiness.when {
            ReadyWhen::Started => true,
            ReadyWhen::After(pause) => started.elapsed() >= *pause,
            ReadyWhen::Log(pattern) => {
                // The pattern was checked when the file was read. One that we cannot judge must not
                // hang the start.
                let Ok(pattern) = regex::Regex::new(pattern) else { return true };
                logs::read_from(&self.log(&node.plan.name), node.log_start)
                    .is_ok_and(|output| pattern.is_match(&output))
            }
            // Such a node says so itself, in a message.
            ReadyWhen::Signal => false,
        }
    }

    fn mark_ready(&mut self, index: usize) {
        self.nodes[index].mark_ready();
        self.request(&self.nodes[index], Request::Ready);
    }

    /// Whether every node is ready or has ended.
    pub fn all_up(&self) -> bool {
        self.nodes.iter().all(|node| node.state == NodeState::Ready || node.has_ended())
    }

    pub fn failed(&self) -> impl Iterator<Item = &SupervisedNode> {
        self.nodes.iter().filter(|node| node.state == NodeState::Failed)
    }

    /// Whether the run has sources and all of them have ended, which ends the run.
    pub fn sources_have_ended(&self) -> bool {
        let mut sources =
            self.nodes.iter().filter(|node| node.plan.phase == StopPhase::Source).peekable();
        sources.peek().is_some() && sources.all(SupervisedNode::has_ended)
    }

    pub fn nodes_at(&self, site: &str) -> impl Iterator<Item = &SupervisedNode> {
        self.nodes.iter().filter(move |node| node.plan.site == site)
    }

    /// Log file of a node, also of one on another host.
    pub fn log(&self, node: &str) -> PathBuf {
        logs::path(&self.logs(), node)
    }

    /// The folder with the logs of all nodes.
    pub fn logs(&self) -> PathBuf {
        self.folders.logs()
    }

    pub fn last_lines(&self, node: &str, lines: usize) -> Vec<String> {
        logs::last_lines(&self.log(node), lines)
    }

    /// Samples of a topic written at a site so far.
    pub fn written(&self, site: &str, topic: &str) -> u64 {
        self.nodes_at(site).map(|node| node.counts_on(topic).written).sum()
    }

    fn start_due(&mut self) {
        let now = Instant::now();
        for index in 0..self.nodes.len() {
            let node = &self.nodes[index];
            let is_due = match node.state {
                NodeState::Waiting => node.plan.needs.iter().all(|need| self.is_need_met(need)),
                NodeState::Backoff(until) => now >= until,
                _ => false,
            };
            if is_due && let Some(host) = self.choose_host(node) {
                self.start(index, host);
            }
        }
    }

    /// A node that has done its work and ended is as good as one that is ready.
    fn is_need_met(&self, name: &str) -> bool {
        self.nodes.iter().any(|node| {
            node.plan.name == name && matches!(node.state, NodeState::Ready | NodeState::Done)
        })
    }

    fn start(&mut self, index: usize, host: usize) {
        let log = self.log(&self.nodes[index].plan.name);
        let node = &mut self.nodes[index];
        if let Some(previous) = node.host
            && previous != host
            && node.restarts > 0
        {
            tracing::warn!(
                node = node.plan.name,
                from = self.hosts[previous].name,
                to = self.hosts[host].name,
                "moves"
            );
        }
        node.mark_starting(host, &log);

        match self.start_request(index, host) {
            Ok(start) => self.hosts[host].request(Request::Start(Box::new(start))),
            Err(error) => self.handle_refusal(index, host, &format!("{error:#}")),
        }
    }

    /// Fails if the node's files cannot be packed for another host.
    fn start_request(&self, index: usize, host: usize) -> anyhow::Result<Start> {
        let mut plan = self.nodes[index].plan.clone();
        if let Program::Builtin(spec) = &mut plan.program {
            // Between hosts a participant may have no name, so a recorder there is also identified
            // by its GUID prefix.
            for name in &mut spec.wait_for {
                if let Some(prefix) = self.guid_prefix_if_elsewhere(name, host) {
                    *name = format!("{name}@{prefix}");
                }
            }
        }

        let memory = self.memory_share(&plan, host);
        let mut start = Start {
            node: plan.name,
            program: plan.program,
            env: plan.env,
            demand: plan.demand,
            is_guest: !demand::asks_for_priority(&plan.declared_demand),
            memory: Some(memory),
            bus: plan.bus,
            files: Vec::new(),
        };
        if host != hosts::LOCAL_HOST {
            self.folders.pack(&mut start)?;
        }
        Ok(start)
    }

    /// Each node that may run on the host counts, since a limit cannot shrink when one moves there.
    fn memory_share(&self, node: &NodePlan, host: usize) -> MemoryShare {
        let plans = self.nodes.iter().map(|other| &other.plan);
        let neighbours = plans.filter(|other| other.hosts.contains(&self.hosts[host].name));
        MemoryShare {
            claim: MemoryClaim::of(node),
            all_claims: neighbours.map(MemoryClaim::of).collect(),
        }
    }

    fn guid_prefix_if_elsewhere(&self, recorder: &str, host: usize) -> Option<&str> {
        let node =
            self.nodes.iter().find(|node| node.plan.name == recorder && node.host != Some(host))?;
        node.report.details["prefix"].as_str()
    }

    /// Handles one event, and returns whether it was an interrupt.
    fn handle_event(&mut self, event: SupervisorEvent) -> bool {
        match event {
            SupervisorEvent::Interrupted(signal) => {
                self.got_sigterm = signal == SIGTERM;
                true
            }
            SupervisorEvent::Link { host, event } => {
                match event {
                    LinkEvent::Open(requests) => self.hosts[host].open(requests),
                    LinkEvent::Lost(why) => self.handle_lost_host(host, why),
                    LinkEvent::HostEvent(event) => self.handle_host_event(host, event),
                }
                false
            }
        }
    }

    fn handle_host_event(&mut self, host: usize, event: HostEvent) {
        match event {
            HostEvent::Hello(abilities) => self.hosts[host].abilities = abilities,
            HostEvent::Read(reading) => self.hosts[host].reading = Some(reading),
            HostEvent::Audited(answer) => self.hosts[host].audited = Some(answer),
            HostEvent::Steps(steps) => self.record_steps(host, steps),
            HostEvent::Logged(name, text) => append_or_warn(&self.log(&name), text.as_bytes()),
            HostEvent::Started(name) => {
                let Some(index) = self.running_node(&name, host) else { return };
                self.nodes[index].started = Some(Instant::now());
            }
            HostEvent::Refused(name, why) => {
                let Some(index) = self.running_node(&name, host) else { return };
                self.handle_refusal(index, host, &why);
            }
            HostEvent::Message(name, message) => {
                let Some(index) = self.running_node(&name, host) else { return };
                self.handle_node_message(index, message);
            }
            HostEvent::Ended(name, end) => {
                let Some(index) = self.running_node(&name, host) else { return };
                self.end_node(index, &end);
            }
            HostEvent::Heartbeat => {}
        }
    }

    /// The index of the node that an event is about, unless the node has ended or moved meanwhile.
    fn running_node(&self, name: &str, host: usize) -> Option<usize> {
        self.nodes.iter().position(|node| node.plan.name == name && node.runs_on(host))
    }

    fn end_node(&mut self, index: usize, end: &End) {
        let log = self.log(&self.nodes[index].plan.name);
        self.nodes[index].handle_end(end, &log);
    }

    fn handle_node_message(&mut self, index: usize, message: FromNode) {
        match message {
            FromNode::Ready(true) if self.nodes[index].state == NodeState::Starting => {
                self.mark_ready(index);
            }
            FromNode::Stats(report) | FromNode::Final(report) => {
                self.nodes[index].report_pace.observe(&report);
                self.nodes[index].report = report;
                self.nodes[index].reported = Instant::now();
            }
            FromNode::Latency(measurements) => {
                let plan = &self.nodes[index].plan;
                for measured in &measurements {
                    if !self.carries_window_times(&plan.site, &measured.topic) {
                        self.latencies.add(&plan.name, measured);
                    }
                }
            }
            FromNode::Ready(_) | FromNode::Hello { .. } => {}
        }
    }

    /// The rows of a continuous query carry the time of their window, so their age is not a
    /// latency.
    fn carries_window_times(&self, site: &str, topic: &str) -> bool {
        let queries = self.nodes_at(site).filter(|node| node.has_role(NodeRole::WritesWindows));
        queries.flat_map(SupervisedNode::topics).any(|written| written == topic)
    }

    /// Appends all steps to the run's file, and keeps the latest changes for display.
    fn record_steps(&mut self, host: usize, steps: Vec<Step>) {
        let mut lines = Vec::new();
        for step in steps {
            let mut line = serde_json::json!(step);
            line["host"] = self.hosts[host].name.clone().into();
            // Writing JSON into memory cannot fail.
            let _ = control::send(&mut lines, &line);

            let is_first_value = step.before.is_empty();
            if !is_first_value {
                self.changes += 1;
                self.steps.push_front(step);
            }
        }
        self.steps.truncate(MAX_SHOWN_STEPS);
        append_or_warn(&self.folders.output.join(STEPS), &lines);
    }
}

impl Drop for Supervisor {
    /// No node outlives its launcher: a host supervisor ends its nodes when its request channel
    /// closes.
    fn drop(&mut self) {
        self.hosts.clear();
        // Unread events may still hold request channels.
        self.events = crossbeam_channel::never();
        if let Some(thread) = self.local_supervisor.take() {
            let _ = thread.join();
        }
    }
}

/// Starts a thread that turns the signals that end a run into events.
fn forward_signals(events: Sender<SupervisorEvent>) -> std::io::Result<()> {
    let mut signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM, SIGHUP])?;
    thread::Builder::new().name("signals".into()).spawn(move || {
        for signal in signals.forever() {
            if events.send(SupervisorEvent::Interrupted(signal)).is_err() {
                break;
            }
        }
    })?;
    Ok(())
}

/// A failure is only logged, since a full disk must not end the run.
fn append_or_warn(path: &Path, bytes: &[u8]) {
    let opened = File::options().create(true).append(true).open(path);
    if let Err(error) = opened.and_then(|mut file| file.write_all(bytes)) {
        tracing::warn!("cannot write {}: {error}", path.display());
    }
}
