//! Commands that write, replay and check recordings.

pub mod info;
mod keyboard;
pub mod notices;
pub mod period;
pub mod record;
mod record_report;
pub mod repair;
pub mod replay;
pub mod snapshot;
pub mod verify;
