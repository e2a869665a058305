//! The WebSocket protocol of Foxglove and Lichtblick: topics as they are recorded, or a recording
//! played with seeking.
//!
//! Each client has a thread that reads the store, and hands frames to its connection through a
//! short queue. So a slow client slows its own playback, and misses live samples.

pub mod fuzzing;
mod live;
mod playback;
mod protocol;
mod session;

pub use protocol::{ClientRequest, PROTOCOLS};
pub use session::{SessionMode, run};
