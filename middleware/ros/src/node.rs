//! Our own writers as a node of ROS 2.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_bus::{Guid, Participant, RawWriter, now_ns};
use tidewire_qos::History;
use tidewire_qos::names::ROS_GRAPH;

use crate::entities;

/// How often to check for a ROS 2 participant.
const INTERVAL: Duration = Duration::from_millis(50);

/// Lists some writers as those of one node, until it is dropped.
///
/// It waits for a participant of ROS 2 first: the message has another layout until Humble, and neither release can read the other's.
pub struct Node {
    stop: Option<Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    /// `name` has letters, digits and `_`.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(
        participant: &Participant,
        name: &str,
        writers: Vec<Guid>,
    ) -> std::io::Result<Self> {
        let ((stop, stopped), participant, name) =
            (channel(), participant.clone(), name.to_owned());
        let run = move || {
            let form = loop {
                if let Some(form) = form(&participant) {
                    break form;
                }
                if stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    return;
                }
            };
            match announce(&participant, form, &name, &writers) {
                Ok(_writer) => _ = stopped.recv(),
                Err(error) => tracing::warn!(%error, "ROS 2 does not list the node /{name}"),
            }
        };
        let thread = std::thread::Builder::new().name("tidewire-ros-node".into()).spawn(run)?;
        Ok(Self { stop: Some(stop), thread: Some(thread) })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.stop.take());
        self.thread.take().map(JoinHandle::join);
    }
}

/// The layout that the participants of ROS 2 use, if there is one. Type hashes came with the new one.
fn form(participant: &Participant) -> Option<usize> {
    let topics = participant.topics();
    let writers = &topics.iter().find(|topic| topic.name == ROS_GRAPH)?.writers;
    let has_hashes = writers.iter().any(|writer| writer.qos.ros_type_hash().is_some());
    (!writers.is_empty()).then_some(usize::from(!has_hashes))
}

fn announce(
    participant: &Participant,
    form: usize,
    name: &str,
    writers: &[Guid],
) -> Result<RawWriter, Box<dyn std::error::Error>> {
    let (topic, mut qos) = entities::topic();
    qos.history = History::KeepLast(1);
    let writer = participant.raw_writer(&topic, &qos)?;
    let message = entities::encode(form, writer.guid().prefix(), name, writers);
    writer.write(&message.ok_or("its message cannot be encoded")?, now_ns(), None)?;
    Ok(writer)
}
