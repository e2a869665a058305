//! All integration tests in one binary, since each binary would link DataFusion.

mod common;

mod aggregates;
mod borders;
mod conformance;
mod continuous;
mod distributed;
mod errors;
mod fields;
mod fixed;
mod float_order;
mod frames;
mod functions;
mod influxql;
mod instances;
mod killed;
mod leaves;
mod lists;
mod manual;
mod memory;
mod metadata;
mod order;
mod parameters;
mod parity;
mod patterns;
mod recordings;
mod rollups;
mod rows;
mod series;
mod shards;
mod shortcuts;
mod sql;
mod syntax;
mod times;
mod wide;
mod workarounds;
