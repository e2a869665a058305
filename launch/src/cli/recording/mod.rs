//! Commands that convert and maintain recordings.

pub mod backup;
pub mod compact;
pub mod delete;
pub mod export;
pub mod file_options;
pub mod import;
pub mod import_cache;
mod import_report;
mod influxdb;
mod interrupt;
pub mod prune;
pub mod restore;
mod restore_into_server;
pub mod tier;
