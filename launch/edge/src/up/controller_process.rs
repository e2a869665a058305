//! The process of a host's resource controller, `tidewire node control`.
//!
//! The host supervisor writes "readings" of the host's load to its standard input, and gets a
//! decision for each on its standard output. The process also publishes the "steps", the resulting
//! changes to the nodes' settings, in each domain where the host has nodes.

use std::collections::BTreeMap;
use std::io;

use crossbeam_channel::{Receiver, unbounded};
use serde::{Deserialize, Serialize};
use tidewire_bus::{Participant, STEPS_TOPIC, Writer};
use tidewire_qos::{Durability, History, Qos};
use tidewire_resources::{Controller, Reading, Step};
use tidewire_types::event;

use crate::base::{BusSpec, bus, control, ros};

/// A message from a host supervisor to its controller, which replies to a reading with a
/// [`Decision`](tidewire_resources::Decision) or `null`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ToController {
    Read(Reading),
    /// Publish steps in this domain too.
    Join(BusSpec),
    Publish(Vec<Step>),
}

/// The latest step for each setting of each node. Together they tell the current settings.
#[derive(Default)]
pub struct LatestSteps {
    by_node_and_setting: BTreeMap<(String, String), Step>,
}

impl LatestSteps {
    pub fn insert(&mut self, step: Step) {
        self.by_node_and_setting.insert((step.node.clone(), step.setting.clone()), step);
    }

    pub fn iter(&self) -> impl Iterator<Item = &Step> {
        self.by_node_and_setting.values()
    }
}

/// Works until its standard input ends.
pub fn run(host: &str) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        // Joining a bus takes a while, and decisions must not wait for it. The thread ends when
        // this closure drops the sender.
        let (to_publisher, messages) = unbounded();
        scope.spawn(move || publish(host, &messages));

        let mut controller = Controller::default();
        for line in io::stdin().lines() {
            match serde_json::from_str(&line?)? {
                ToController::Read(reading) => {
                    control::send(io::stdout(), &controller.decide(&reading))?;
                }
                other => to_publisher.send(other)?,
            }
        }
        Ok(())
    })
}

fn publish(host: &str, messages: &Receiver<ToController>) {
    let mut publishers = Vec::new();
    let mut latest = LatestSteps::default();
    for message in messages {
        match message {
            ToController::Join(bus) => match StepPublisher::join(host, &bus) {
                Ok(publisher) => {
                    for step in latest.iter() {
                        publisher.write(host, step);
                    }
                    publishers.push(publisher);
                }
                Err(error) => {
                    tracing::warn!("no steps are published in domain {}: {error:#}", bus.domain)
                }
            },
            ToController::Publish(steps) => {
                for step in steps {
                    for publisher in &publishers {
                        publisher.write(host, &step);
                    }
                    latest.insert(step);
                }
            }
            // The main thread answers readings, and does not pass them on.
            ToController::Read(_) => {}
        }
    }
}

/// Publishes steps in one domain.
struct StepPublisher {
    writer: Writer<event::Step>,
    _participant: Participant,
}

impl StepPublisher {
    fn join(host: &str, spec: &BusSpec) -> anyhow::Result<Self> {
        if spec.obeys_ros {
            ros::obey();
        }
        let participant = bus::join(
            spec.domain,
            &format!("{host}/resources"),
            &spec.network,
            spec.qos.as_deref(),
        )?;
        // A late joiner gets the current settings.
        let qos = Qos {
            durability: Durability::TransientLocal,
            history: History::KeepLast(4),
            ..Qos::reliable()
        };
        let writer = participant.writer(STEPS_TOPIC, &qos)?;
        Ok(Self { writer, _participant: participant })
    }

    fn write(&self, host: &str, step: &Step) {
        let Step { time_ns, node, setting, before, after, reason } = step.clone();
        let sample = event::Step { point: host.to_owned(), node, setting, before, after, reason };
        if let Err(error) = self.writer.write_at(&sample, time_ns) {
            tracing::warn!(%error, "a step is not published");
        }
    }
}
