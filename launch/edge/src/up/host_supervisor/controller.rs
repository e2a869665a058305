//! Runs the resource controller in a separate process, so that no failure of it or of its buses
//! ends a node.
//!
//! The controller answers each "reading" of the host's load with a decision, and publishes the
//! resulting "steps" on the bus. Readings come once a second, and also serve as the clock for
//! killing a controller that hangs and restarting one that has ended.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Stdio};

use anyhow::Context;
use crossbeam_channel::{Sender, unbounded};
use rustix::process::Signal;
use tidewire_resources::{Reading, Step};

use super::event::LocalEvent;
use super::process;
use crate::base::{BusSpec, control};
use crate::up::controller_process::{LatestSteps, ToController};
use crate::up::logs;
use crate::up::protocol::{HostConfig, Management};

/// A controller is killed if this many readings pass while it owes an answer.
const MAX_MISSED_READINGS: u32 = 30;

/// This many readings pass before a controller that has ended is restarted.
const RESTART_AFTER_READINGS: u32 = 3;

pub(super) struct ControllerHandle {
    config: HostConfig,
    events: Sender<LocalEvent>,
    /// The process, while there is one.
    pid: Option<u32>,
    /// Dropping this closes the standard input of the process, which then ends.
    input: Option<Sender<ToController>>,
    is_dismissed: bool,
    /// The readings since the unanswered one, or since the process ended. `None` while nothing is
    /// awaited.
    missed_readings: Option<u32>,
    /// A participant takes memory and is woken by discovery, so the controller joins no bus while
    /// all nodes run as they were started.
    has_news: bool,
    // These two are replayed to a restarted controller.
    buses: Vec<BusSpec>,
    latest_steps: LatestSteps,
}

impl ControllerHandle {
    /// The process starts only with the first reading.
    pub fn new(config: &HostConfig, events: Sender<LocalEvent>) -> Self {
        Self {
            config: config.clone(),
            events,
            pid: None,
            input: None,
            is_dismissed: false,
            missed_readings: None,
            has_news: false,
            buses: Vec::new(),
            latest_steps: LatestSteps::default(),
        }
    }

    pub fn is_running(&self) -> bool {
        self.pid.is_some()
    }

    /// Submits one reading at a time: a decision on a stale reading would undo newer changes.
    pub fn submit(&mut self, reading: &Reading) {
        if self.is_dismissed {
            return;
        }
        let Some(pid) = self.pid else {
            self.start_if_due();
            return;
        };
        match &mut self.missed_readings {
            Some(MAX_MISSED_READINGS) => process::signal(pid, Signal::KILL),
            Some(missed) => *missed += 1,
            // With frozen resources the controller decides nothing, and only publishes steps.
            None if self.config.management == Management::Frozen => {}
            None => {
                self.missed_readings = Some(0);
                self.send(ToController::Read(reading.clone()));
            }
        }
    }

    pub fn handle_answer(&mut self) {
        self.missed_readings = None;
    }

    pub fn handle_exit(&mut self) {
        self.pid = None;
        self.input = None;
        self.missed_readings = Some(0);
    }

    /// Lets the process end, and does not restart it.
    pub fn dismiss(&mut self) {
        self.input = None;
        self.is_dismissed = true;
    }

    pub fn is_dismissed(&self) -> bool {
        self.is_dismissed
    }

    /// Has steps published in the domain of `bus` too.
    pub fn join(&mut self, bus: &BusSpec) {
        if self.buses.iter().all(|known| known.domain != bus.domain) {
            self.buses.push(bus.clone());
            if self.has_news {
                self.send(ToController::Join(bus.clone()));
            }
        }
    }

    /// Has the steps published from now on, beginning with the current settings.
    pub fn begin_publishing(&mut self) {
        if !std::mem::replace(&mut self.has_news, true) {
            self.send_buses();
        }
    }

    fn send_buses(&self) {
        for bus in &self.buses {
            self.send(ToController::Join(bus.clone()));
        }
    }

    pub fn publish(&mut self, steps: &[Step]) {
        if steps.iter().any(|step| !step.before.is_empty()) {
            self.begin_publishing();
        }
        for step in steps {
            self.latest_steps.insert(step.clone());
        }
        self.send(ToController::Publish(steps.to_vec()));
    }

    fn send(&self, message: ToController) {
        if let Some(input) = &self.input {
            // If the process has ended, an event reports that.
            let _ = input.send(message);
        }
    }

    fn start_if_due(&mut self) {
        if let Some(missed) = &mut self.missed_readings
            && *missed < RESTART_AFTER_READINGS
        {
            *missed += 1;
            return;
        }
        match self.start() {
            Ok(()) => self.missed_readings = None,
            Err(error) => {
                tracing::warn!("no controller: {error:#}");
                self.missed_readings = Some(0);
            }
        }
    }

    fn start(&mut self) -> anyhow::Result<()> {
        let log = logs::path(&self.config.logs, "@controller");
        let mut command = process::node_command(&self.config, &log)?;
        command.args(["control", "--", &self.config.host]).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let pid = child.id();
        let mut stdin = child.stdin.take().context("it has no pipes")?;
        let stdout = child.stdout.take().context("it has no pipes")?;

        // A separate thread writes, so that a controller that does not read blocks nothing else.
        let thread = || std::thread::Builder::new().name("controller".into());
        let (input, messages) = unbounded();
        thread().spawn(move || {
            messages.iter().try_for_each(|message| control::send(&mut stdin, &message))
        })?;
        let events = self.events.clone();
        thread().spawn(move || forward_decisions(child, stdout, &events))?;
        self.pid = Some(pid);
        self.input = Some(input);

        self.send(ToController::Publish(self.latest_steps.iter().cloned().collect()));
        if self.has_news {
            self.send_buses();
        }
        Ok(())
    }
}

impl Drop for ControllerHandle {
    fn drop(&mut self) {
        if let Some(pid) = self.pid {
            process::signal(pid, Signal::KILL);
        }
    }
}

/// Reports each answer of the controller, and then its end. Sending fails only once the host
/// supervisor has ended.
fn forward_decisions(mut child: Child, stdout: ChildStdout, events: &Sender<LocalEvent>) {
    for line in BufReader::new(stdout).lines().map_while(Result::ok) {
        if let Ok(decision) = serde_json::from_str(&line) {
            let _ = events.send(LocalEvent::Decided(decision));
        }
    }
    let _ = child.wait();
    let _ = events.send(LocalEvent::ControllerEnded);
}
