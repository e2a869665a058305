//! What follows from the description of a topic: its writers' QoS, its schema for other programs, and its latched samples.

mod latched;
mod offers;
mod schema;

pub use latched::MAX_LATCHED_DEPTH;
pub use offers::Offers;
pub use schema::Schema;
