//! The protocol between two sites. In each direction a `sender` reads `batch`es from the logs and sends them in `message`s, at the
//! rate that its `pacer` allows. The `receiver` appends them to its logs and acknowledges. `transport` carries both over zenoh.

pub mod batch;
pub mod message;
mod pacer;
pub mod receiver;
pub mod sender;
mod track;
pub mod transport;
