//! The protocol between two sites. In each direction a `sender` reads `batch`es from the logs and sends them in `message`s, at the
//! rate that its `pacer` allows. The `receiver` appends them to its logs and acknowledges. `transport` carries both over zenoh,
//! where `programs` may put samples, too, and `outdated` bridges are told to upgrade.

pub mod batch;
pub mod connect;
mod dedup;
pub mod message;
mod outdated;
mod pacer;
mod programs;
mod receiver;
mod sender;
mod track;
pub mod transport;
