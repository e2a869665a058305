//! Runs the resource controller in a separate process, so that no failure of it or of its buses ends a node.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use anyhow::Context;
use crossbeam_channel::{Sender, unbounded};
use rustix::process::Signal;
use tidewire_resources::{Reading, Step};

use super::{Event, process};
use crate::base::{BusSpec, control};
use crate::up::controller_process::ToController;
use crate::up::protocol::{HostConfig, Management};

/// The readings that it may leave unanswered, and those that pass before it is restarted.
const MAX_MISSED_READINGS: u32 = 30;
const RESTART_AFTER_READINGS: u32 = 3;

pub(super) struct Controller {
    config: HostConfig,
    events: Sender<Event>,
    pid: Option<u32>,
    /// It ends when this is dropped.
    input: Option<Sender<ToController>>,
    is_dismissed: bool,
    /// Readings since the unanswered one, or since it ended.
    missed_readings: Option<u32>,
    /// State that is replayed to a restarted controller.
    buses: Vec<BusSpec>,
    last: BTreeMap<(String, String), Step>,
}

impl Controller {
    /// It starts with the first reading.
    pub fn new(config: &HostConfig, events: Sender<Event>) -> Self {
        let (buses, last) = Default::default();
        Self {
            config: config.clone(),
            events,
            pid: None,
            input: None,
            is_dismissed: false,
            missed_readings: None,
            buses,
            last,
        }
    }

    pub fn runs(&self) -> bool {
        self.pid.is_some()
    }

    /// Submits one reading at a time: a decision on a stale reading would undo newer changes.
    pub fn submit(&mut self, reading: &Reading) {
        match (self.pid, &mut self.missed_readings) {
            _ if self.is_dismissed => {}
            (Some(pid), Some(MAX_MISSED_READINGS)) => process::signal(pid, Signal::KILL),
            (None, None | Some(RESTART_AFTER_READINGS)) => {
                self.missed_readings = self
                    .start()
                    .inspect_err(|error| tracing::warn!("no controller: {error:#}"))
                    .err()
                    .map(|_| 0);
            }
            (_, Some(count)) => *count += 1,
            (Some(_), None) if self.config.management == Management::Frozen => {}
            (Some(_), None) => {
                self.missed_readings = Some(0);
                self.send(ToController::Read(reading.clone()));
            }
        }
    }

    pub fn answered(&mut self) {
        self.missed_readings = None;
    }

    /// Returns whether it was still needed.
    pub fn ended(&mut self) -> bool {
        (self.pid, self.input, self.missed_readings) = (None, None, Some(0));
        !self.is_dismissed
    }

    pub fn dismiss(&mut self) {
        (self.input, self.is_dismissed) = (None, true);
    }

    pub fn join(&mut self, bus: &BusSpec) {
        if self.buses.iter().all(|known| known.domain != bus.domain) {
            self.buses.push(bus.clone());
            self.send(ToController::Join(bus.clone()));
        }
    }

    pub fn publish(&mut self, steps: &[Step]) {
        self.last
            .extend(steps.iter().map(|it| ((it.node.clone(), it.setting.clone()), it.clone())));
        self.send(ToController::Publish(steps.to_vec()));
    }

    fn send(&self, message: ToController) {
        // An event reports its end.
        let _ = self.input.as_ref().map(|input| input.send(message).is_ok());
    }

    fn start(&mut self) -> anyhow::Result<()> {
        let mut command =
            process::command(&self.config, &super::log(&self.config.logs, "@controller"))?;
        let mut child =
            command.args(["control", "--", &self.config.host]).stdout(Stdio::piped()).spawn()?;
        let (mut stdin, stdout) =
            child.stdin.take().zip(child.stdout.take()).context("it has no pipes")?;
        let (pid, (input, messages), events) = (child.id(), unbounded(), self.events.clone());
        let thread = || std::thread::Builder::new().name("controller".into());
        // A separate thread writes, so that a controller that does not read blocks nothing else.
        thread().spawn(move || {
            messages.iter().try_for_each(|message| control::send(&mut stdin, &message))
        })?;
        thread().spawn(move || {
            let answers = BufReader::new(stdout)
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| serde_json::from_str(&line).ok());
            // The receiver is gone once the host supervisor has ended.
            answers.for_each(|decision| drop(events.send(Event::Decided(decision))));
            let _ = (child.wait(), events.send(Event::ControllerEnded));
        })?;
        (self.pid, self.input) = (Some(pid), Some(input));
        self.send(ToController::Publish(self.last.values().cloned().collect()));
        self.buses.iter().for_each(|bus| self.send(ToController::Join(bus.clone())));
        Ok(())
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        self.pid.inspect(|pid| process::signal(*pid, Signal::KILL));
    }
}
