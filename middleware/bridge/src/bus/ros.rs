//! Finds the ROS 2 node of a local writer, and asks that node for the writer's type.
//!
//! The node becomes the collection point of the writer's samples. Both answers come some time after
//! the writer is discovered, so the intake asks again while the writer `awaits_ros`.

use std::sync::Arc;
use std::time::Duration;

use tidewire_bus::{EndpointInfo, TopicInfo};
use tidewire_idl::TypeHandle;
use tidewire_ros::{Described, Descriptions, Graph};

use super::Bus;
use super::writer::LocalWriter;

/// How long a writer on a topic of ROS 2 may take to turn out to be a node's.
const NODE_DISCOVERY_TIME: Duration = Duration::from_millis(500);

/// Why a writer's samples have to cross without their type.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct UndescribedType(String);

/// What ROS 2 has told about its nodes and types.
#[derive(Default)]
pub struct RosDiscovery {
    pub graph: Graph,
    descriptions: Descriptions,
}

impl RosDiscovery {
    /// Whether a list of nodes has arrived, or the description of a type is about to.
    pub fn expects_news(&self) -> bool {
        self.graph.has_news() || self.descriptions.is_asking()
    }

    /// Gives a writer its node, and the type that the node describes, as far as they are known by
    /// now. The node is set even if the type cannot be had.
    pub fn describe(
        &mut self,
        bus: &Bus,
        topic: &str,
        endpoint: &EndpointInfo,
        writer: &mut LocalWriter,
    ) -> Result<(), UndescribedType> {
        let node = self.graph.node_of(&endpoint.guid).cloned();
        // The writer on which a participant lists its nodes may be discovered after its other
        // writers.
        let may_be_node = !endpoint.local && writer.age() < NODE_DISCOVERY_TIME;
        let awaits_node = node.is_none() && (may_be_node || self.graph.expects(&endpoint.guid));
        if node != writer.node {
            writer.mark_outdated();
        }
        writer.node = node;

        // The topic's other writers may have another type, so only this one is named.
        let topic = TopicInfo {
            name: topic.to_owned(),
            type_name: endpoint.type_name.clone(),
            keyed: endpoint.guid.is_keyed(),
            writers: vec![endpoint.clone()],
            readers: Vec::new(),
        };
        let described =
            self.descriptions.of(&topic, writer.ty.as_ref(), &self.graph, &bus.participant);
        writer.awaits_ros = awaits_node || matches!(described, Described::Pending);

        match described {
            Described::Type(ty) if !has_type(writer, &ty) => {
                writer.ty = Some(ty);
                writer.mark_outdated();
                Ok(())
            }
            Described::Failed(why) if writer.ty.is_none() && !awaits_node => {
                Err(UndescribedType(why))
            }
            _ => Ok(()),
        }
    }
}

fn has_type(writer: &LocalWriter, ty: &TypeHandle) -> bool {
    writer.ty.as_ref().is_some_and(|known| Arc::ptr_eq(known, ty) || known.is_same(ty))
}
