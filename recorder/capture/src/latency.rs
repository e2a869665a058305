//! How long samples were under way.

pub use tidewire_bus::latency::{Histogram, Latency};
