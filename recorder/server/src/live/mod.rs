//! Live subscriptions, which clients reach over WebSocket or gRPC.
//!
//! The `hub` broadcasts the new rows of tables and topics. In each tick it makes a `selection` of
//! them, and encodes that as `frames`. A live `query` is instead run again for each of its
//! subscribers.

mod frames;
mod hub;
mod query;
mod selection;

pub use frames::MessageFormat;
pub use hub::{LiveHub, LiveMessage, check_patterns};
pub use query::{LiveQuery, LiveRows};
