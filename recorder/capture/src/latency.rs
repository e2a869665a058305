//! Latency histograms.

pub use tidewire_bus::latency::{Histogram, Latency};
