//! ROS 2 on the bus: how its middleware names topics and types, and which node an endpoint belongs
//! to.

mod environment;
mod graph;
mod names;

pub use environment::with_environment;
pub use graph::{await_graph, read_graph};
pub use names::Names;
pub use tidewire_ros::Graph;
