//! The protocol between two sites.
//!
//! - A `sender` reads `batch`es from the logs, and sends them in `message`s at the rate that its
//!   `pacer` allows. It has a `track` for each feed, with two streams of batches called *lanes*:
//!   one for live samples, and one for the backlog.
//! - The other site's `receiver` appends them to its logs, and acknowledges them.
//! - `transport` runs a sender and a receiver for each site, over the zenoh session that `connect`
//!   opens.
//! - A `note` tells a site's health, and what it asks of the other.
//! - Plain zenoh `programs` may put samples, too. `dedup` drops their repeats.
//! - Bridges that are `outdated` are told to upgrade.

pub mod batch;
pub mod connect;
mod dedup;
pub mod message;
pub mod note;
mod outdated;
mod pacer;
mod programs;
mod receiver;
mod runs;
mod sender;
mod track;
pub mod transport;
