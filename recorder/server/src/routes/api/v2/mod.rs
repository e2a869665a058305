//! `/api/v2`: routes compatible with InfluxDB 2.

pub mod query;
mod result_writer;
pub mod write;
