//! The supervisor: starts the nodes of a plan in dependency order, each on a host, and restarts those that fail.
//!
//! One thread (the caller's) owns all state. Signals and the events of host supervisors arrive on one channel.

mod hosts;
mod node;
mod stop;

use std::collections::VecDeque;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{Receiver, unbounded};
use tidewire_graph::ReadyWhen;
use tidewire_resources::Step;
use tidewire_resources::report::Report as Latencies;

use super::file_staging::Folders;
use super::host_supervisor;
use super::link::LinkEvent;
use super::plan::{Plan, Program};
use super::protocol::{HostEvent, Management, Request, Start};
use crate::base::control::{self, FromNode, ToNode};
use crate::base::neighbour::Neighbourhood;
use crate::kinds::kind::{NodeRole, StopPhase};

pub use self::hosts::Host;
pub use self::node::{Node, State};

enum Event {
    /// From the host with this index.
    Of(usize, LinkEvent),
    /// SIGINT, SIGTERM or SIGHUP.
    Interrupted(i32),
}

/// How often recorders get the overview of all nodes.
const OVERVIEW_INTERVAL: Duration = Duration::from_secs(1);

const MAX_SHOWN_STEPS: usize = 40;

/// File of all steps, in the folder of the run.
pub const STEPS: &str = "steps.jsonl";

pub struct Supervisor {
    /// By full name, in the order of the plan.
    pub nodes: Vec<Node>,
    /// Our own first.
    pub hosts: Vec<Host>,
    /// The last steps, the newest first.
    pub steps: VecDeque<Step>,
    /// Those that were made after their node's first one.
    pub changes: u64,
    pub latencies: Latencies,
    folders: Folders,
    events: Receiver<Event>,
    overview_sent: Instant,
    got_sigterm: bool,
    local_supervisor: Option<JoinHandle<()>>,
}

impl Supervisor {
    /// Listens for signals and connects to all hosts; starts no node yet.
    pub fn new(plan: Plan, management: Management) -> anyhow::Result<Self> {
        let (send, events) = unbounded();
        let interrupted = send.clone();
        let mut signals = signal_hook::iterator::Signals::new([
            signal_hook::consts::SIGINT,
            signal_hook::consts::SIGTERM,
            signal_hook::consts::SIGHUP,
        ])?;
        thread::Builder::new().name("signals".into()).spawn(move || {
            signals
                .forever()
                .try_for_each(|signal| interrupted.send(Event::Interrupted(signal)).ok())
        })?;
        let (hosts, local_supervisor) = hosts::call(&plan, management, &send)?;
        let mut latencies = Latencies::default();
        for node in &plan.nodes {
            node.demand
                .resources
                .deadline
                .inspect(|deadline| latencies.expect(&node.name, *deadline));
        }
        Ok(Self {
            nodes: plan.nodes.into_iter().map(Node::new).collect(),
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

    /// Starts the nodes that are due, and handles events for at most `timeout`. Returns `true` when the user asked to stop.
    pub fn turn(&mut self, timeout: Duration) -> bool {
        self.look_for_ready();
        self.start_due();
        self.send_overview();
        let deadline = Instant::now() + timeout;
        while let Ok(event) = self.events.recv_deadline(deadline) {
            if self.take(event) {
                return true;
            }
            self.start_due();
            // A backlog of events must not hold up the clock.
            if Instant::now() >= deadline {
                break;
            }
        }
        false
    }

    /// Sends the overview of all nodes to recorders that have a dashboard.
    fn send_overview(&mut self) {
        if self.overview_sent.elapsed() < OVERVIEW_INTERVAL {
            return;
        }
        self.overview_sent = Instant::now();
        let nodes = self
            .nodes
            .iter()
            .map(|node| node.neighbour(node.host.map(|at| &self.hosts[at])))
            .collect();
        let all = Neighbourhood { nodes, steps: self.steps.iter().cloned().collect() };
        let hears = |node: &&Node| {
            matches!(node.plan.program, Program::Builtin(_)) && node.page().is_some()
        };
        for node in self.nodes.iter().filter(hears) {
            self.request(node, |name| Request::Forward(name, ToNode::Nodes(all.clone())));
        }
    }

    /// Sends a request about a running node to its host supervisor.
    fn request(&self, node: &Node, request: impl FnOnce(String) -> Request) {
        if let Some(host) = node.host.filter(|_| node.alive) {
            self.hosts[host].request(request(node.plan.name.clone()));
        }
    }

    /// Checks readiness by time and by log lines, and readiness timeouts.
    fn look_for_ready(&mut self) {
        for index in 0..self.nodes.len() {
            let node = &self.nodes[index];
            // Its files may still be on their way to its host.
            let (State::Starting, Some(started)) = (node.state, node.started) else { continue };
            let ready = match &node.plan.readiness.when {
                ReadyWhen::Started => true,
                ReadyWhen::After(pause) => started.elapsed() >= *pause,
                ReadyWhen::Log(pattern) => match regex::Regex::new(pattern) {
                    Ok(pattern) => std::fs::read(self.log(&node.plan.name))
                        .is_ok_and(|log| pattern.is_match(&String::from_utf8_lossy(&log))),
                    // Checked when the file was read; a pattern we cannot judge must not hang.
                    Err(_) => true,
                },
                ReadyWhen::Signal => false,
            };
            if ready {
                self.works(index);
            } else if started.elapsed() >= node.plan.readiness.timeout {
                tracing::error!(node = node.plan.name, "is not ready in time; killed");
                self.request(node, Request::Kill);
                self.nodes[index].crashes("it was not ready in time");
                self.nodes[index].state = State::Failed;
            }
        }
    }

    fn works(&mut self, index: usize) {
        self.nodes[index].works();
        self.request(&self.nodes[index], Request::Ready);
    }

    /// Whether every node is ready or has ended.
    pub fn all_up(&self) -> bool {
        self.nodes.iter().all(|n| matches!(n.state, State::Ready | State::Done | State::Failed))
    }

    pub fn failed(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| n.state == State::Failed)
    }

    /// Whether some source still works: a graph whose sources all ended is done.
    pub fn has_sources(&self) -> bool {
        let mut sources =
            self.nodes.iter().filter(|n| n.plan.phase == StopPhase::Source).peekable();
        sources.peek().is_none() || sources.any(|n| !matches!(n.state, State::Done | State::Failed))
    }

    /// Log file of a node, also of one on another host.
    pub fn log(&self, node: &str) -> PathBuf {
        host_supervisor::log(&self.logs(), node)
    }

    /// The folder with the logs of all nodes.
    pub fn logs(&self) -> PathBuf {
        self.folders.output.join("logs")
    }

    pub fn last_lines(&self, node: &str, lines: usize) -> Vec<String> {
        last_lines(&self.log(node), lines)
    }

    /// Samples of a topic written at a site so far.
    pub fn written(&self, site: &str, topic: &str) -> u64 {
        self.nodes.iter().filter(|n| n.plan.site == site).map(|n| n.topic(topic).written).sum()
    }

    fn start_due(&mut self) {
        let now = Instant::now();
        for index in 0..self.nodes.len() {
            let due = match self.nodes[index].state {
                State::Waiting => self.nodes[index].plan.needs.iter().all(|need| {
                    // A node that did its work and ended is as good as ready.
                    self.nodes.iter().any(|n| {
                        n.plan.name == *need && matches!(n.state, State::Ready | State::Done)
                    })
                }),
                State::Backoff(until) => now >= until,
                _ => false,
            };
            if let Some(host) = due.then(|| self.place(index)).flatten() {
                self.start(index, host);
            }
        }
    }

    fn start(&mut self, index: usize, host: usize) {
        let node = &mut self.nodes[index];
        if let Some(from) = node.host.filter(|from| *from != host && node.restarts > 0) {
            tracing::warn!(
                node = node.plan.name,
                from = self.hosts[from].name,
                to = self.hosts[host].name,
                "moves"
            );
        }
        node.starts(host);
        let mut plan = node.plan.clone();
        if let Program::Builtin(spec) = &mut plan.program {
            for name in &mut spec.wait_for {
                let far =
                    self.nodes.iter().find(|it| it.plan.name == *name && it.host != Some(host));
                if let Some(prefix) = far.and_then(|it| it.report.details["prefix"].as_str()) {
                    *name = format!("{name}@{prefix}");
                }
            }
        }
        let mut start = Start {
            node: plan.name,
            program: plan.program,
            env: plan.env,
            demand: plan.demand,
            bus: plan.bus,
            files: Vec::new(),
        };
        match if host == hosts::OWN { Ok(()) } else { self.folders.pack(&mut start) } {
            Ok(()) => self.hosts[host].request(Request::Start(Box::new(start))),
            Err(error) => self.refused(index, host, &format!("{error:#}")),
        }
    }

    /// Handles one event; `true` for an interrupt.
    fn take(&mut self, event: Event) -> bool {
        match event {
            Event::Interrupted(signal) => {
                self.got_sigterm = signal == signal_hook::consts::SIGTERM;
                return true;
            }
            Event::Of(host, LinkEvent::Open(requests)) => self.hosts[host].open(requests),
            Event::Of(host, LinkEvent::Lost(why)) => self.lose(host, why),
            Event::Of(host, LinkEvent::HostEvent(event)) => self.handle_host_event(host, event),
        }
        false
    }

    fn handle_host_event(&mut self, host: usize, event: HostEvent) {
        let at = |name: &str| {
            self.nodes
                .iter()
                .position(|it| it.plan.name == name && it.alive && it.host == Some(host))
        };
        match event {
            HostEvent::Hello(abilities) => self.hosts[host].abilities = abilities,
            HostEvent::Read(reading) => self.hosts[host].reading = Some(reading),
            HostEvent::Audited(audits) => self.hosts[host].audited = Some(audits),
            HostEvent::Steps(steps) => self.note(host, steps),
            HostEvent::Logged(name, text) => append(&self.log(&name), text.as_bytes()),
            HostEvent::Started(name) => at(&name)
                .into_iter()
                .for_each(|index| self.nodes[index].started = Some(Instant::now())),
            HostEvent::Refused(name, why) => {
                at(&name).into_iter().for_each(|index| self.refused(index, host, &why))
            }
            HostEvent::Message(name, message) => at(&name)
                .into_iter()
                .for_each(|index| self.handle_node_message(index, message.clone())),
            HostEvent::Ended(name, end) => {
                let log = self.log(&name);
                at(&name).into_iter().for_each(|index| self.nodes[index].ended(&end, &log));
            }
            HostEvent::Heartbeat => {}
        }
    }

    fn handle_node_message(&mut self, index: usize, message: FromNode) {
        match message {
            FromNode::Ready(true) if self.nodes[index].state == State::Starting => {
                self.works(index)
            }
            FromNode::Stats(report) | FromNode::Final(report) => {
                (self.nodes[index].report, self.nodes[index].reported) = (report, Instant::now());
            }
            FromNode::Latency(all) => {
                let node = &self.nodes[index].plan;
                // Rows of windows carry the time of their window, so their age is not a latency.
                let streams = || {
                    self.nodes.iter().filter(|it| {
                        it.has_role(NodeRole::WritesWindows) && it.plan.site == node.site
                    })
                };
                let is_old =
                    |topic: &String| streams().any(|it| it.topics().any(|own| own == topic));
                all.iter()
                    .filter(|it| !is_old(&it.topic))
                    .for_each(|it| self.latencies.add(&node.name, it));
            }
            FromNode::Ready(_) | FromNode::Hello { .. } => {}
        }
    }

    fn note(&mut self, host: usize, steps: Vec<Step>) {
        let mut lines = Vec::new();
        for step in steps {
            let mut line = serde_json::json!(step);
            line["host"] = self.hosts[host].name.clone().into();
            let _ = control::send(&mut lines, &line);
            if !step.before.is_empty() {
                self.changes += 1;
                self.steps.push_front(step);
            }
        }
        self.steps.truncate(MAX_SHOWN_STEPS);
        append(&self.folders.output.join(STEPS), &lines);
    }
}

impl Drop for Supervisor {
    /// No node outlives its launcher: a host supervisor ends its nodes when its request channel closes.
    fn drop(&mut self) {
        self.hosts.clear();
        // Unread events may still hold request channels.
        self.events = crossbeam_channel::never();
        let _ = self.local_supervisor.take().map(JoinHandle::join);
    }
}

/// A full disk does not end the run.
fn append(file: &Path, bytes: &[u8]) {
    let open = File::options().create(true).append(true).open(file);
    let written = open
        .and_then(|mut it| it.write_all(bytes))
        .with_context(|| format!("cannot write {}", file.display()));
    written.unwrap_or_else(|error| tracing::warn!("{error:#}"));
}

pub fn last_lines(log: &Path, lines: usize) -> Vec<String> {
    let text = std::fs::read(log).map(|b| String::from_utf8_lossy(&b).into_owned());
    let text = text.unwrap_or_default();
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].iter().map(|l| (*l).to_owned()).collect()
}
