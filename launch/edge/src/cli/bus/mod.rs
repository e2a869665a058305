//! Commands that inspect the bus, write to it, or connect it with other systems.

pub mod bridge;
pub mod idl;
pub mod ingress;
pub mod node;
pub mod qos;
pub mod ros;
pub mod topic;
pub mod type_outline;
pub mod why;
pub mod written;
