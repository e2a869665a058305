//! Subscriptions: what comes in, for everybody who watches, at the price of one.

mod changes;
mod frames;
mod hub;

pub use changes::Changes;
pub use frames::Form;
pub use hub::{Hub, Message, check_patterns};
