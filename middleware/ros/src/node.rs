//! Makes Tidewire's own endpoints appear as nodes of ROS 2, by listing them on
//! `ros_discovery_info`.

use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread::JoinHandle;

use tidewire_bus::{DiscoveryTimer, Guid, Participant, RawWriter, Waker, now_ns};
use tidewire_qos::History;
use tidewire_qos::names::ROS_GRAPH;

use crate::entities::{self, GidLayout, NodeEntry};

/// Lists the nodes of a participant, until it is dropped.
///
/// It waits for a participant of ROS 2 first: the message has another layout until Humble, and
/// neither release can read the other's.
pub struct Node {
    /// Nothing is ever sent. Dropping it tells the thread to end.
    stop: Option<Sender<()>>,
    waker: Waker,
    thread: Option<JoinHandle<()>>,
}

impl Node {
    /// Lists one node that has only writers. `name` has letters, digits and `_`.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start(
        participant: &Participant,
        name: &str,
        writers: Vec<Guid>,
    ) -> std::io::Result<Self> {
        let node = NodeEntry { name: name.to_owned(), writers, readers: Vec::new() };
        Self::start_all(participant, vec![node])
    }

    /// Lists all nodes of a participant. A second list would replace the first.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn start_all(participant: &Participant, nodes: Vec<NodeEntry>) -> std::io::Result<Self> {
        let (stop, stopped) = channel();
        let waker = participant.waker();
        let participant = participant.clone();
        let run = move || list_until_stopped(&participant, &nodes, &stopped);
        let thread = std::thread::Builder::new().name("tidewire-ros-node".into()).spawn(run)?;
        Ok(Self { stop: Some(stop), waker, thread: Some(thread) })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.stop.take());
        self.waker.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn list_until_stopped(participant: &Participant, nodes: &[NodeEntry], stopped: &Receiver<()>) {
    let mut discovery = DiscoveryTimer::default();
    let format = loop {
        let epoch = participant.epoch();
        if discovery.poll(participant)
            && let Some(format) = GraphFormat::discover(participant)
        {
            break format;
        }
        if stopped.try_recv() != Err(TryRecvError::Empty) {
            return;
        }
        participant.doze(epoch, discovery.time_left());
    };

    match announce(participant, &format, nodes) {
        Ok(_writer) => {
            // The writer has to live on, to serve the list to participants that join later.
            let _ = stopped.recv();
        }
        Err(error) => tracing::warn!(%error, "ROS 2 does not list this program as a node"),
    }
}

/// How the participants of ROS 2 list their nodes.
struct GraphFormat {
    /// The hash of the message's type. Hashes came with the newer layout.
    type_hash: Option<String>,
}

impl GraphFormat {
    /// `None` while no participant lists nodes.
    fn discover(participant: &Participant) -> Option<Self> {
        let topics = participant.topics();
        let writers = &topics.iter().find(|topic| topic.name == ROS_GRAPH)?.writers;
        let type_hash = writers.iter().find_map(|writer| writer.qos.ros_type_hash());
        (!writers.is_empty()).then(|| Self { type_hash: type_hash.map(str::to_owned) })
    }

    fn gid_layout(&self) -> GidLayout {
        if self.type_hash.is_some() { GidLayout::SinceIron } else { GidLayout::UntilHumble }
    }
}

/// Writes the list of nodes, and returns its writer.
fn announce(
    participant: &Participant,
    format: &GraphFormat,
    nodes: &[NodeEntry],
) -> Result<RawWriter, Box<dyn std::error::Error>> {
    let (topic, mut qos) = entities::topic();
    qos.history = History::KeepLast(1);

    // Without the hash, another of our programs, which finds only this writer, would take the
    // domain for one of Humble.
    if let Some(hash) = &format.type_hash
        && participant.announces_data()
    {
        qos.set_ros_type_hash(hash);
    }

    let writer = participant.raw_writer(&topic, &qos)?;
    let message = entities::encode(format.gid_layout(), writer.guid().prefix(), nodes);
    writer.write(&message.ok_or("its message cannot be encoded")?, now_ns(), None)?;
    Ok(writer)
}
