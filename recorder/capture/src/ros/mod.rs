//! What a recorder learns from ROS 2 itself: the nodes of writers, the definitions of types, and
//! the simulated time.
//!
//! A node's name becomes the collection point of its samples. Both the name and the type can arrive
//! after the first samples, which then wait for a while.

mod clock;

use tidewire_bus::{BusError, Participant, Sample, TopicInfo, now_ns};
use tidewire_idl::TypeHandle;
use tidewire_qos::names::ROS_CLOCK;
use tidewire_ros::Graph;

use crate::error::CaptureError;
pub(crate) use clock::SimClock;
pub(crate) use tidewire_ros::{Described, Descriptions};

pub(crate) struct RosContext {
    /// Knows which node each writer belongs to.
    pub graph: Graph,
    /// The types that were requested from nodes.
    descriptions: Descriptions,
    /// Only a recorder with `use_sim_time` has one.
    pub clock: Option<SimClock>,
}

impl RosContext {
    pub fn new(participant: &Participant, use_sim_time: bool) -> Result<Self, CaptureError> {
        let clock = if use_sim_time {
            let clock = SimClock::new(participant)
                .map_err(|source| CaptureError::Reader { topic: ROS_CLOCK.into(), source })?;
            Some(clock)
        } else {
            None
        };
        Ok(Self { graph: Graph::default(), descriptions: Descriptions::default(), clock })
    }

    /// Has another participant read the graph, and `/clock` unless that was found already.
    pub fn move_to(&mut self, participant: &Participant) -> Result<(), BusError> {
        if self.clock.as_ref().is_some_and(|clock| !clock.has_started()) {
            self.clock = Some(SimClock::new(participant)?);
        }
        self.graph.drop_reader();
        Ok(())
    }

    /// Asks a topic's node for its type, unless `known_type` is right. Returns how far that request
    /// has come.
    pub fn describe_type(
        &mut self,
        topic: &TopicInfo,
        known_type: Option<&TypeHandle>,
        participant: &Participant,
    ) -> Described {
        self.descriptions.of(topic, known_type, &self.graph, participant)
    }

    /// Whether a message has arrived that only a pass of discovery reads.
    pub fn has_news(&self) -> bool {
        self.graph.has_news() || self.clock.as_ref().is_some_and(SimClock::has_news)
    }

    /// Whether a node is being asked for a type.
    pub fn is_awaiting(&self) -> bool {
        self.descriptions.is_asking()
    }

    /// Whether the name of a sample's node, or the definition of its type, may still come.
    pub fn expects_details(&self, sample: &Sample, is_type_pending: bool) -> bool {
        let writer = &sample.info.writer;
        let is_incomplete =
            is_type_pending || (self.graph.node_of(writer).is_none() && self.graph.expects(writer));
        if !is_incomplete {
            return false;
        }

        let waited_ns = now_ns().saturating_sub(sample.info.reception_time);
        waited_ns < Graph::TIMEOUT.as_nanos() as i64
    }
}
