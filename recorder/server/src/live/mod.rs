//! Live subscriptions to tables, topics and query results.

mod frames;
mod hub;
mod query;

pub use frames::MessageFormat;
pub use hub::{Hub, Message, check_patterns};
pub use query::LiveQuery;
