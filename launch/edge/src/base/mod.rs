//! What all other layers use: output, errors, bus options, and the types that connect a node with
//! its launcher.

pub mod bus;
pub mod control;
pub mod counts;
pub mod edition;
pub mod error;
mod format;
pub(crate) mod health;
pub mod late_network;
mod logging;
pub mod memory;
pub mod neighbour;
pub mod node_trouble;
pub mod output;
pub(crate) mod owner;
pub mod process;
pub mod progress;
pub(crate) mod report_pace;
pub mod ros;
pub mod screen;
pub mod shards;
pub mod spec;
pub mod stdio;
pub mod stop;
pub mod table;
pub mod tables;
pub mod time;
pub mod wrap;

pub use bus::Bus;
pub use control::{Report, TopicReport};
pub use counts::Counts;
pub use error::{AlreadyReported, Remedy, Usage};
pub use progress::{Activity, Progress};
pub use screen::Screen;
pub use spec::{BusSpec, NodeSpec};
pub use stop::{STOP_SIGNALS, Stop};
