//! Waiting for the graph of ROS 2.

use std::time::Instant;

use tidewire_bus::{Participant, TopicInfo};
use tidewire_ros::Graph;

use crate::base::Stop;

/// The ROS 2 nodes of a domain, once every ROS 2 participant has listed its own. There may be none.
pub fn read_graph(
    participant: &Participant,
    topics: &[TopicInfo],
    stop: &Stop,
) -> anyhow::Result<Graph> {
    let mut graph = Graph::default();
    await_graph(&mut graph, participant, topics, stop).map(|()| graph)
}

/// As [`read_graph`], for a graph that is already being updated.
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
