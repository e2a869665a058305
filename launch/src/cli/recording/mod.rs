//! Commands that write, replay, convert and maintain recordings.

pub mod backup;
pub mod compact;
pub mod delete;
pub mod export;
pub mod import;
pub mod import_cache;
mod import_report;
mod influxdb;
pub mod info;
mod interrupt;
mod keyboard;
mod period;
pub mod prune;
pub mod record;
mod record_report;
pub mod repair;
pub mod replay;
pub mod restore;
mod restore_into_server;
pub mod snapshot;
mod tables;
pub mod tier;
pub mod verify;
