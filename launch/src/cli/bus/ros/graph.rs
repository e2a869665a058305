//! Waiting for the graph of ROS 2.

use std::time::Instant;

use tidewire_bus::{Participant, TopicInfo};
use tidewire_ros::Graph;

use crate::base::stop::Stop;

/// The nodes of a domain, once every participant of ROS 2 has listed its own. None there is no error.
pub fn read_graph(
    participant: &Participant,
    topics: &[TopicInfo],
    stop: &Stop,
) -> anyhow::Result<Graph> {
    let mut graph = Graph::default();
    await_graph(&mut graph, participant, topics, stop).map(|()| graph)
}

/// The same for a graph that is being followed.
pub fn await_graph(
    graph: &mut Graph,
    participant: &Participant,
    topics: &[TopicInfo],
    stop: &Stop,
) -> anyhow::Result<()> {
    let (began, mut outcome) = (Instant::now(), graph.take(participant, topics));
    stop.wait_or(|| {
        if outcome.is_err() || graph.is_complete() || began.elapsed() >= Graph::TIMEOUT {
            return true;
        }
        outcome = graph.take(participant, topics);
        false
    });
    Ok(outcome?)
}
