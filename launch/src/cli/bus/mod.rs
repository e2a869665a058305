//! Commands that write simulated or recorded signals to the bus.

mod csv_preview;
pub mod sim;
