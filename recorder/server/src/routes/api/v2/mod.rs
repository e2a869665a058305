//! `/api/v2`: routes compatible with InfluxDB 2.

pub mod query;
pub mod write;
