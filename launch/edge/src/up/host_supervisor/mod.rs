//! The host supervisor: runs the nodes of one host at the launcher's request, and assigns their CPU
//! and memory.
//!
//! One thread owns all state. Nodes are children of this very thread: the kernel ends them with it
//! (`PR_SET_PDEATHSIG`).
//!
//! The resource [`Manager`] takes a "reading" of the load, the controller in its own process
//! decides on it, and the manager applies the decision. Each change to a node's setting is a
//! "step". "Orphans" are the processes that an external program has left behind.

mod controller;
mod event;
mod process;
pub mod session;
mod socket;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Context;
use crossbeam_channel::{Receiver, Sender, select, unbounded};
use rustix::process::Signal;
use tidewire_resources::{Act, Demand, Manager};

use self::controller::ControllerHandle;
use self::event::{LocalEvent, ProcessEvent};
pub use self::process::program_exists;
use self::process::{NodeProcess, Orphans};
use self::socket::ControlSocket;
use super::audit::{Audit, QueryFailure};
use super::file_staging;
use super::protocol::{End, HostConfig, HostEvent, Management, Request, Start};
use crate::base::control::{FromNode, ToNode};

/// How often memory use, orphans and logs are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const READING_INTERVAL: Duration = Duration::from_secs(1);

/// Both intervals are this many times as long while the nodes have nothing to do.
const QUIET_SLOWDOWN: u32 = 10;

/// The first reading comes early, because it tells the launcher the free capacity of this host.
const FIRST_READING_DELAY: Duration = Duration::from_millis(200);

/// How long the shutdown waits for nodes that it has killed.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often the shutdown checks whether the orphans are gone.
const ORPHAN_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long the controller may take to leave its buses cleanly.
const CONTROLLER_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The end of a node, which is held back until its orphans are gone: the node's next process may
/// need their ports.
struct PendingEnd {
    orphans: Orphans,
    event: HostEvent,
}

pub struct HostSupervisor {
    config: HostConfig,
    /// When the run began, by this host's clock.
    begun_ns: i64,
    /// Sends an event to the launcher.
    emit: Box<dyn Fn(HostEvent) + Send>,
    /// The current process of each node, by the node's full name.
    processes: BTreeMap<String, NodeProcess>,
    pending_ends: Vec<PendingEnd>,
    manager: Manager,
    /// There is none if resources are not managed.
    controller: Option<ControllerHandle>,
    socket: ControlSocket,
    events: Receiver<LocalEvent>,
    event_sender: Sender<LocalEvent>,
}

impl HostSupervisor {
    /// Listens for nodes, but starts none yet.
    pub fn new(
        config: HostConfig,
        emit: impl Fn(HostEvent) + Send + 'static,
    ) -> anyhow::Result<Self> {
        let logs = &config.logs;
        std::fs::create_dir_all(logs)
            .with_context(|| format!("cannot create {}", logs.display()))?;

        let (event_sender, events) = unbounded();
        let socket = ControlSocket::open(event_sender.clone())?;
        let is_managed = config.management != Management::Off;
        let controller = is_managed.then(|| ControllerHandle::new(&config, event_sender.clone()));
        let manager = Manager::new();
        Ok(Self {
            config,
            begun_ns: tidewire_bus::now_ns(),
            emit: Box::new(emit),
            processes: BTreeMap::new(),
            pending_ends: Vec::new(),
            manager,
            controller,
            socket,
            events,
            event_sender,
        })
    }

    /// Handles requests until the channel closes. No node outlives that.
    pub fn run(mut self, requests: &Receiver<Request>) {
        (self.emit)(HostEvent::Hello(self.manager.abilities().clone()));

        let mut polled_at = Instant::now();
        let mut read_at = Instant::now() + FIRST_READING_DELAY - READING_INTERVAL;
        loop {
            let next_poll = polled_at + POLL_INTERVAL * self.slowdown();
            select! {
                recv(requests) -> request => match request {
                    Ok(request) => self.handle_request(request),
                    Err(_) => break,
                },
                recv(self.events) -> event => {
                    if let Ok(event) = event {
                        self.handle_event(event);
                    }
                }
                default(next_poll.saturating_duration_since(Instant::now())) => {}
            }

            let now = Instant::now();
            let slowdown = self.slowdown();
            if now >= polled_at + POLL_INTERVAL * slowdown {
                polled_at = now;
                self.poll(slowdown);
            }
            if now >= read_at + READING_INTERVAL * slowdown {
                read_at = now;
                self.take_reading();
            }
            self.apply_manager_actions();
        }
        self.shut_down();
    }

    fn slowdown(&self) -> u32 {
        // A launcher on another host is sent the nodes' logs as they grow.
        let is_local = self.config.timeout.is_none();
        let is_quiet = is_local && self.pending_ends.is_empty() && self.manager.is_quiet();
        if is_quiet { QUIET_SLOWDOWN } else { 1 }
    }

    fn handle_request(&mut self, request: Request) {
        match request {
            Request::Start(start) => match self.start_node(&start) {
                Ok(()) => (self.emit)(HostEvent::Started(start.node)),
                Err(error) => (self.emit)(HostEvent::Refused(start.node, format!("{error:#}"))),
            },
            Request::Ready(node) => self.manager.ready(&node),
            Request::Forward(node, message) => self.send_to_node(&node, &message),
            Request::Stop(node) => self.stop_node(&node),
            Request::Kill(node) => {
                if let Some(process) = self.processes.get(&node) {
                    process.signal(Signal::KILL);
                }
            }
            Request::Freeze => self.dismiss_controller(),
            Request::Audit(dir, tables) => {
                let audit = Audit::open(&dir, &tables, self.begun_ns);
                (self.emit)(HostEvent::Audited(audit.map_err(QueryFailure::from)));
            }
            Request::Heartbeat => {}
        }
    }

    fn start_node(&mut self, start: &Start) -> anyhow::Result<()> {
        let is_managed = self.config.management != Management::Off;
        if let Some(why) = self.manager.refusal()
            && is_managed
        {
            anyhow::bail!(
                "{why}: free some, since a node that starts now would make the host swap"
            );
        }
        file_staging::unpack(&start.files)?;

        let mut demand = start.demand.clone();
        if !is_managed {
            demand = Demand { pin: demand.pin, nice: demand.nice, ..Demand::default() };
        }
        // The process waits at the gate until it has its priority, so that all its threads and
        // children inherit that.
        let (process, gate) =
            NodeProcess::start(start, &self.config, self.socket.path(), &self.event_sender)?;
        if start.is_guest {
            self.manager.admit_as_guest(&start.node, process.pid, demand);
        } else {
            self.manager.admit(&start.node, process.pid, demand);
        }
        drop(gate);

        self.processes.insert(start.node.clone(), process);
        if let Some(controller) = &mut self.controller
            && let Some(bus) = &start.bus
        {
            controller.join(bus);
            if !start.is_guest {
                controller.begin_publishing();
            }
        }
        Ok(())
    }

    fn send_to_node(&mut self, node: &str, message: &ToNode) {
        if let Some(process) = self.processes.get_mut(node) {
            process.send(message);
        }
    }

    fn stop_node(&mut self, node: &str) {
        // The node is no longer throttled, so that it ends quickly.
        self.manager.release(node);
        if let Some(process) = self.processes.get_mut(node) {
            process.stop();
        }
    }

    fn dismiss_controller(&mut self) {
        if let Some(controller) = &mut self.controller {
            controller.dismiss();
        }
    }

    fn handle_event(&mut self, event: LocalEvent) {
        match event {
            LocalEvent::Process { node, pid, event } => self.handle_process_event(node, pid, event),
            LocalEvent::Decided(decision) => {
                if let Some(controller) = &mut self.controller {
                    controller.handle_answer();
                }
                self.manager.obey(decision);
            }
            LocalEvent::ControllerEnded => {
                let Some(controller) = &mut self.controller else { return };
                controller.handle_exit();
                if !controller.is_dismissed() {
                    self.manager.fall_back();
                }
            }
        }
    }

    fn handle_process_event(&mut self, node: String, pid: u32, event: ProcessEvent) {
        // Events of a replaced process, or of an unknown one, are ignored.
        let Some(process) = self.processes.get_mut(&node).filter(|process| process.pid == pid)
        else {
            return;
        };
        match event {
            ProcessEvent::Connected(stream) => process.set_connected(stream),
            ProcessEvent::Message(message) => {
                match &message {
                    FromNode::Stats(report) => self.manager.lags(&node, report.lag_ms),
                    FromNode::Latency(measured) => self.manager.timed(&node, measured),
                    _ => {}
                }
                (self.emit)(HostEvent::Message(node.clone(), message));
            }
            ProcessEvent::Disconnected => process.set_disconnected(),
            ProcessEvent::Exited(status) => process.set_exited(status),
        }

        // Messages and the exit arrive on different threads, and the final counts must come first.
        // So either the exit or the disconnection may complete the end.
        if let Some(end) = process.end() {
            let orphans = process.terminate_orphans();
            self.remove_node(node, end, orphans);
        }
    }

    /// Forgets a node's process, and reports its end after its last log lines and steps.
    fn remove_node(&mut self, node: String, mut end: End, orphans: Option<Orphans>) {
        self.forward_logs();
        self.processes.remove(&node);
        if let Some(memory_problem) = self.manager.dismiss(&node) {
            end.how = memory_problem;
            end.is_forced = true;
        }
        self.apply_manager_actions();

        let event = HostEvent::Ended(node, end);
        match orphans {
            Some(orphans) => self.pending_ends.push(PendingEnd { orphans, event }),
            None => (self.emit)(event),
        }
    }

    /// `intervals` is how many of [`POLL_INTERVAL`] this one stands for.
    fn poll(&mut self, intervals: u32) {
        self.release_pending_ends();
        if self.config.management != Management::Off {
            // This checks the memory use of all nodes.
            self.manager.guard_after(intervals);
        }
        self.forward_logs();
    }

    fn release_pending_ends(&mut self) {
        for pending in self.pending_ends.extract_if(.., |pending| !pending.orphans.keep_waiting()) {
            (self.emit)(pending.event);
        }
    }

    fn forward_logs(&mut self) {
        for (node, process) in &mut self.processes {
            if let Some(text) = process.read_new_log() {
                (self.emit)(HostEvent::Logged(node.clone(), text));
            }
        }
    }

    fn take_reading(&mut self) {
        let reading = self.manager.read();
        if let Some(controller) = &mut self.controller
            && self.manager.needs_controller()
        {
            controller.submit(&reading);
        }
        (self.emit)(HostEvent::Read(reading));
    }

    /// Carries out what the manager cannot do itself, and reports its steps.
    fn apply_manager_actions(&mut self) {
        for (node, action) in self.manager.take_acts() {
            match action {
                Act::Tune(tuning) => self.send_to_node(&node, &ToNode::Tune(tuning)),
                Act::Tidy => self.send_to_node(&node, &ToNode::Tidy),
                // It is the launcher that restarts the node, once it learns of the forced end.
                Act::Restart => self.stop_node(&node),
                Act::Kill(pids) => {
                    for pid in pids {
                        process::signal(pid, Signal::KILL);
                    }
                }
            }
        }

        let steps = self.manager.take_steps();
        if !steps.is_empty() {
            if let Some(controller) = &mut self.controller {
                controller.publish(&steps);
            }
            (self.emit)(HostEvent::Steps(steps));
        }
    }

    /// Ends whatever still runs. A launcher that was lost has not stopped the nodes.
    fn shut_down(mut self) {
        // IMPORTANT: a launcher that received these ends would take them for normal exits, and not
        // restart the nodes.
        let emit = std::mem::replace(&mut self.emit, Box::new(drop));
        self.emit = Box::new(move |event| {
            if !matches!(event, HostEvent::Ended(..)) {
                emit(event);
            }
        });
        self.dismiss_controller();

        // The nodes may drain only as long as the launcher cannot have started them elsewhere. It
        // does that after `timeout`, half of which may have passed in noticing the silence.
        if let Some(timeout) = self.config.timeout {
            self.processes.values_mut().for_each(NodeProcess::stop);
            self.handle_events_until(timeout * 3 / 10, Self::has_no_nodes);
        }
        for process in self.processes.values() {
            process.signal(Signal::KILL);
        }
        self.handle_events_until(KILL_TIMEOUT, Self::has_no_nodes);

        while !self.pending_ends.is_empty() {
            for pending in &self.pending_ends {
                pending.orphans.kill();
            }
            std::thread::sleep(ORPHAN_POLL_INTERVAL);
            self.release_pending_ends();
        }
        self.handle_events_until(CONTROLLER_EXIT_TIMEOUT, Self::has_no_controller);
    }

    fn has_no_nodes(&self) -> bool {
        self.processes.is_empty()
    }

    fn has_no_controller(&self) -> bool {
        !self.controller.as_ref().is_some_and(ControllerHandle::is_running)
    }

    fn handle_events_until(&mut self, timeout: Duration, is_done: fn(&Self) -> bool) {
        let deadline = Instant::now() + timeout;
        while !is_done(self) {
            let Ok(event) = self.events.recv_deadline(deadline) else { return };
            self.handle_event(event);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;
    use std::os::unix::process::ExitStatusExt;
    use std::process::ExitStatus;

    use super::*;
    use crate::base::control::Report;

    #[test]
    fn final_counts_that_arrive_after_the_end_of_a_process_come_first() {
        let logs = tempfile::tempdir().unwrap();
        let (emit, event) = unbounded();
        let config = HostConfig {
            host: "local".into(),
            management: Management::Off,
            logs: logs.path().to_owned(),
            backend: String::new(),
            is_backend_default: true,
            timeout: None,
        };
        let mut local_supervisor =
            HostSupervisor::new(config, move |event| emit.send(event).unwrap()).unwrap();
        // No process has this id, so the test cannot signal one.
        let pid = u32::MAX;
        local_supervisor.processes.insert("pump1".into(), NodeProcess::with_pid(pid));
        let mut handle = |event| {
            local_supervisor.handle_event(LocalEvent::Process { node: "pump1".into(), pid, event })
        };

        let (stream, _other) = UnixStream::pair().unwrap();
        handle(ProcessEvent::Connected(stream));
        handle(ProcessEvent::Exited(ExitStatus::from_raw(0)));
        assert!(event.is_empty(), "it has not been heard out");

        handle(ProcessEvent::Message(FromNode::Final(Report::default())));
        handle(ProcessEvent::Disconnected);
        let all: Vec<HostEvent> = event.try_iter().collect();
        assert!(
            matches!(
                &all[..],
                [
                    HostEvent::Message(_, FromNode::Final(_)),
                    HostEvent::Ended(_, End { code: Some(0), .. })
                ]
            ),
            "{all:?}"
        );
    }
}
