//! Commands that inspect the bus, write to it, or connect it with other systems.

pub mod bridge;
mod csv_preview;
pub mod idl;
pub mod ingress;
pub mod node;
pub mod qos;
pub mod ros;
pub mod sim;
pub mod topic;
mod type_outline;
pub mod why;
mod written;
