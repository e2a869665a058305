//! The process of a host's resource controller. It returns a decision for each reading, and publishes steps on the buses of its nodes.

use std::collections::BTreeMap;
use std::io;

use crossbeam_channel::{Receiver, unbounded};
use serde::{Deserialize, Serialize};
use tidewire_bus::{Participant, STEPS_TOPIC, Writer};
use tidewire_qos::{Durability, History, Qos};
use tidewire_resources::{Controller, Reading, Step};
use tidewire_types::event;

use crate::base::{BusSpec, bus, control, ros};

/// From a host supervisor to its controller, which replies to a reading with a [`Decision`](tidewire_resources::Decision) or `null`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToController {
    Read(Reading),
    Join(BusSpec),
    Publish(Vec<Step>),
}

/// Works until its standard input ends.
pub fn run(host: &str) -> anyhow::Result<()> {
    let (pass, messages) = unbounded();
    std::thread::scope(|scope| {
        // Joining a bus takes a while, and decisions do not wait for it.
        scope.spawn(move || publish(host, &messages));
        let (mut controller, pass) = (Controller::default(), pass);
        for line in io::stdin().lines() {
            match serde_json::from_str(&line?)? {
                ToController::Read(reading) => {
                    control::send(io::stdout(), &controller.decide(&reading))?
                }
                other => pass.send(other)?,
            }
        }
        Ok(())
    })
}

fn publish(host: &str, messages: &Receiver<ToController>) {
    let (mut buses, mut last) = (Vec::new(), BTreeMap::new());
    for message in messages {
        match message {
            ToController::Join(bus) => match join(host, &bus) {
                Ok((participant, writer)) => {
                    last.values().for_each(|step| write(&writer, host, step));
                    buses.push((writer, participant));
                }
                Err(error) => {
                    tracing::warn!("no steps are published in domain {}: {error:#}", bus.domain)
                }
            },
            ToController::Publish(steps) => {
                for step in steps {
                    buses.iter().for_each(|(writer, _)| write(writer, host, &step));
                    last.insert((step.node.clone(), step.setting.clone()), step);
                }
            }
            ToController::Read(_) => {}
        }
    }
}

fn join(host: &str, spec: &BusSpec) -> anyhow::Result<(Participant, Writer<event::Step>)> {
    if spec.obeys_ros {
        ros::obey();
    }
    let participant =
        bus::join(spec.domain, &format!("{host}/resources"), &spec.network, spec.qos.as_deref())?;
    // A late joiner gets the current settings.
    let qos = Qos {
        durability: Durability::TransientLocal,
        history: History::KeepLast(4),
        ..Qos::reliable()
    };
    let writer = participant.writer(STEPS_TOPIC, &qos)?;
    Ok((participant, writer))
}

fn write(writer: &Writer<event::Step>, host: &str, step: &Step) {
    let Step { time_ns, node, setting, before, after, reason } = step.clone();
    let sample = event::Step { point: host.to_owned(), node, setting, before, after, reason };
    writer
        .write_at(&sample, time_ns)
        .unwrap_or_else(|error| tracing::warn!(%error, "a step is not published"));
}
