//! What ROS 2 adds to DDS, as far as a recorder and a player need it.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Graph`] knows which node an endpoint belongs to, [`describe`] asks a node for the definition
//! of a type, [`Descriptions`] does so in the background, and [`Node`] makes our own endpoints
//! nodes. [`rosbag2`] offers the services of a recorder and a player. [`settings`] reads the
//! variables of ROS 2. Names are in `tidewire_qos::names`.
//!
//! ```
//! use tidewire_bus::{Participant, testing};
//!
//! let bus = Participant::builder().domain(testing::free_domain()).build()?;
//! let mut graph = tidewire_ros::Graph::default();
//! graph.take(&bus, &bus.topics())?;
//! assert!(graph.is_complete(), "no node is there");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod description;
mod descriptions;
mod entities;
mod graph;
mod node;
pub mod rosbag2;
mod service;
pub mod settings;
mod type_patterns;

pub use description::describe;
pub use descriptions::{Described, Descriptions};
pub use entities::NodeEntry;
pub use graph::Graph;
pub use node::Node;
pub use type_patterns::names_type;
