//! `/api/v3`: routes compatible with InfluxDB 3.

pub mod write_lp;
