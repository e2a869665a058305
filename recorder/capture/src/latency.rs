//! The latency histograms of the bus, re-exported because [`TopicStats`](crate::TopicStats) has a
//! [`Latency`].

pub use tidewire_bus::latency::{Histogram, Latency};
