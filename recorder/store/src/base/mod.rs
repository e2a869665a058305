//! What every layer uses: errors, options, the manifest, and the names in a recording's folder.

pub mod activity;
mod clock_steps;
pub mod error;
pub mod json;
pub mod layout;
pub mod manifest;
pub mod mount;
pub mod options;
pub mod problem;
mod steady_clock;
pub mod time;
mod worker;

pub(crate) use activity::{Activity, Work};
pub(crate) use clock_steps::{ClockReading, ClockStep, Stretch};
pub(crate) use error::StoreError;
pub(crate) use layout::{CLUSTER_IDENTITY, EXPIRY, INDEX, JOURNAL, MANIFEST, PARTS, disk_bytes};
pub(crate) use manifest::{
    FORMAT_VERSION, Manifest, NEWEST_FORMAT, WITH_EVENTS, WITH_EXCERPTS, WITH_TYPED_FIELDS,
    WITH_VOLUMES,
};
pub(crate) use options::{PartitionBy, StoreOptions};
pub(crate) use problem::{LIVE_COPY, Problem, UNLISTED};
pub(crate) use steady_clock::SteadyClock;
pub(crate) use time::{DAY, format_utc, now_ns, parse_utc};
pub(crate) use worker::{Refusal, WorkerStatus};
