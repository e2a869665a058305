//! Waits for the *graph* of ROS 2, which says to which ROS 2 node each writer and reader belongs.
//!
//! DDS discovery knows only participants. Each ROS 2 participant lists its nodes on a topic, and
//! those samples arrive a little later.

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
    await_graph(&mut graph, participant, topics, stop)?;
    Ok(graph)
}

/// Updates a graph until it is complete, [`Graph::TIMEOUT`] has passed, or `stop` is set.
pub fn await_graph(
    graph: &mut Graph,
    participant: &Participant,
    topics: &[TopicInfo],
    stop: &Stop,
) -> anyhow::Result<()> {
    let start = Instant::now();
    let mut outcome = graph.take(participant, topics);
    stop.wait_or(|| {
        if outcome.is_err() || graph.is_complete() || start.elapsed() >= Graph::TIMEOUT {
            return true;
        }
        outcome = graph.take(participant, topics);
        false
    });
    Ok(outcome?)
}
