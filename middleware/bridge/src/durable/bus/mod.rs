//! Between the logs and this site: `intake` reads the bus, with `thin` where a rate is set and with `past` for what it has missed.
//! An `outlet` writes a feed of another site onto the bus.

pub mod intake;
pub mod outlet;
pub mod past;
mod thin;
