//! What ROS 2 adds to DDS, as far as a recorder and a player need it.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Graph`] knows which node an endpoint belongs to, [`describe`] asks a node for the definition of a type, [`Descriptions`] does so
//! in the background, and [`Node`] makes our own writers a node. Names are in `tidewire_qos::names`.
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

pub use description::describe;
pub use descriptions::{Described, Descriptions};
pub use graph::Graph;
pub use node::Node;
