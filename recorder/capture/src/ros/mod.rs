//! What a recorder learns from ROS 2 itself: the nodes of writers, the definitions of types, and the simulated time.

mod clock;

use tidewire_bus::{Sample, now_ns};
use tidewire_ros::Graph;

pub(crate) use clock::SimClock;
pub(crate) use tidewire_ros::{Described, Descriptions};

pub(crate) struct Ros {
    pub graph: Graph,
    pub descriptions: Descriptions,
    /// With `use_sim_time`.
    pub clock: Option<SimClock>,
}

impl Ros {
    /// Whether the name of a sample's node, or else the definition of its type, may still come.
    pub fn is_awaited(&self, sample: &Sample, lacks_type: bool) -> bool {
        let writer = &sample.info.writer;
        (lacks_type || self.graph.node_of(writer).is_none() && self.graph.expects(writer))
            && now_ns().saturating_sub(sample.info.reception_time)
                < Graph::TIMEOUT.as_nanos() as i64
    }
}
